"""The version of ganger and the revision of its rules, which every attempt and all advice in a log name.

Two programs with the same rules decide the same, whatever their versions (decision 46).
"""

import re

VERSION = "0.10.0"
RULES = 13
"""Raise it with each change after which a log of the last release would be decided differently.

Add a row for it to docs/incidents.md#the-revisions-of-the-rules.
"""

SCHEDULER = f"ganger {VERSION}, rules {RULES}"

_UNNUMBERED = "ganger 0.1.0"
"""Several builds with different rules have this name. Most of their decisions are those of revision 1."""
_NUMBERED = re.compile(r"ganger \S+, rules ([0-9]{1,9})")


def parse_rules_revision(scheduler: str) -> int | None:
    """Return N from `ganger VERSION, rules N`; 0 for `ganger 0.1.0`, and None for any other text."""
    if scheduler == _UNNUMBERED:
        return 0
    named = _NUMBERED.fullmatch(scheduler)
    return None if named is None else int(named[1])


def is_replayed_by_default(scheduler: str) -> bool:
    """Whether `replay` rechecks a ganger version's decisions by default: only if its rules are not newer.

    Few decisions differ between revisions, and `replay` marks those made under older rules. A version without
    a rules revision is not replayed.
    """
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules <= RULES


def has_earlier_rules(scheduler: str) -> bool:
    """Whether a logged ganger version used an older revision of the scheduling rules than this program."""
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules < RULES


def ends_disruptions(scheduler: str) -> bool:
    """Whether a logged ganger version ends the DisruptionTarget of a group that runs again (revision 11)."""
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules >= 11


def backs_off_after_stopped_search(scheduler: str) -> bool:
    """Whether a logged ganger version waits after a search that has reached its limit (revision 13)."""
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules >= 13


def predates_logged_holds(scheduler: str) -> bool:
    """Whether a logged ganger version held nodes without an event, as before revision 3."""
    rules = parse_rules_revision(scheduler)
    return rules is not None and rules < 3
