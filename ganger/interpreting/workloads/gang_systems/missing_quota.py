"""The quota that a gang lacks, parsed from Kueue's message about a Workload that it does not admit.

Where the ClusterQueues were not read, the message is all that is known of them.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Phrase, QuotedText, join_phrases
from ganger.domain.kube.readable_amounts import format_amount
from ganger.domain.kube.resources import parse_amounts

_TOO_SMALL: Final = re.compile(
    r"insufficient quota for (?P<resource>\S+) in flavor (?P<flavor>[^\s,]+), previously considered podsets "
    r"requests \((?P<before>[^()]+)\) \+ current podset request \((?P<more>[^()]+)\) > maximum capacity "
    r"\((?P<quota>[^()]+)\)"
)
_TOO_SMALL_UNTIL_0_14: Final = re.compile(
    r"insufficient quota for (?P<resource>\S+) in flavor (?P<flavor>[^\s,]+), request > maximum capacity "
    r"\((?P<more>[^()\s]+) > (?P<quota>[^()\s]+)\)"
)
_IN_USE: Final = re.compile(
    r"insufficient unused quota for (?P<resource>\S+) in flavor (?P<flavor>[^\s,]+), "
    r"(?P<missing>\S+) more needed"
)


class MissingQuota(NamedTuple):
    """The amount of Kueue quota that a gang lacks for one resource in one flavor, in base units.

    If the gang is too large for its queue, `quota` is the queue's maximum, borrowing included. If the quota
    is only in use by other jobs, `quota` is None.
    """

    resource: str
    flavor: str
    missing: int
    quota: int | None

    @property
    def text(self) -> str:
        """The shortage as a clause: `it needs 6 nvidia.com/gpu, and its queue allows 4`."""
        if self.quota is None:
            missing = format_amount(self.resource, self.missing)
            return f"it needs {missing} more {self.resource} than its queue has free"
        requested = format_amount(self.resource, self.quota + self.missing)
        most = format_amount(self.resource, self.quota)
        return f"it needs {requested} {self.resource}, and its queue allows {most}"

    @property
    def in_flavor(self) -> Phrase:
        return " in flavor ", QuotedText(self.flavor)

    @property
    def remedy(self) -> Phrase:
        """The remedy as an instruction: `raise the quota for nvidia.com/gpu in flavor h100 by 2`."""
        amount = format_amount(self.resource, self.missing)
        return f"raise the quota for {self.resource}", *self.in_flavor, f" by {amount}"


def parse_missing_quota(message: str) -> list[MissingQuota]:
    """Parse the quota shortages in a message of Kueue; empty if the message reports none."""
    return list(dict.fromkeys((*_parse_quota_too_small(message), *_parse_quota_in_use(message))))


def quota_clauses(lacking: Sequence[MissingQuota]) -> list[Phrase]:
    """Return a clause for each quota shortage, with its flavor if several flavors are short."""
    several = len({each.flavor for each in lacking}) > 1
    return [(each.text, *each.in_flavor) if several else (each.text,) for each in lacking]


def quota_remedies(lacking: Sequence[MissingQuota]) -> list[Phrase]:
    """Return one instruction to raise the quota for each flavor. Any one of them is enough."""
    flavors = dict.fromkeys(each.flavor for each in lacking)
    by_flavor = ([each.remedy for each in lacking if each.flavor == flavor] for flavor in flavors)
    return [join_phrases(remedies, " and ") for remedies in by_flavor]


def _parse_quota_too_small(message: str) -> Iterator[MissingQuota]:
    for found in (*_TOO_SMALL.finditer(message), *_TOO_SMALL_UNTIL_0_14.finditer(message)):
        resource = found["resource"]
        figures = {"before": "0", **found.groupdict()}
        before, more, quota = (_parse_amount(resource, figures[part]) for part in ("before", "more", "quota"))
        if before is not None and more is not None and quota is not None:
            yield MissingQuota(resource, found["flavor"], before + more - quota, quota)


def _parse_quota_in_use(message: str) -> Iterator[MissingQuota]:
    for found in _IN_USE.finditer(message):
        missing = _parse_amount(found["resource"], found["missing"])
        if missing is not None:
            yield MissingQuota(found["resource"], found["flavor"], missing, None)


def _parse_amount(resource: str, quantity: str) -> int | None:
    """Return `quantity` in base units; None if it is invalid."""
    try:
        return parse_amounts({resource: quantity})[resource]
    except ValueError:
        return None
