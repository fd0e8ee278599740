"""The sentence about a time in which a recorder did not watch its cluster."""

from collections.abc import Mapping
from typing import Final

from ganger.domain.kube.times import rfc3339
from ganger.domain.log.events import GapCause, NotWatched

CAUSES: Final[Mapping[GapCause, str]] = {
    "expired": "the API server no longer had the changes",
    "forbidden": "the recorder was not allowed to",
    "listing": "the first list was not complete",
    "notServed": "the cluster no longer had this kind",
    "paused": "the recorder was suspended or overloaded",
    "restored": "the cluster was restored from a backup",
    "silent": "the connection to the API server was silent",
    "stopped": "the recorder did not run",
    "store": "the store could not be written",
    "unauthorized": "the recorder had no valid credentials",
    "undiscovered": "the kind was new, and the recorder had not found it yet",
    "unreachable": "the API server was not available",
}

_MOST_KINDS: Final = 3


def gap_sentence(gap: NotWatched) -> str:
    """What was not watched, when and why, and what that means for the log."""
    kinds = sorted(gap.kinds, key=lambda kind: (kind != "pods", kind != "nodes", kind))
    named = ", ".join(kinds)
    if len(kinds) > _MOST_KINDS:
        named = f"{kinds[0]}, {kinds[1]} and {len(kinds) - 2} more kinds"
    since, cause = rfc3339(gap.since), CAUSES[gap.cause]
    if gap.cause == "store" and gap.lost:  # an outage only delays changes
        cause = "the store went back, as after a failover or a restore"
    if gap.until is None:
        return f"{named} have not been watched since {since}: {cause}"
    changes = "only the result of their changes is known" if gap.lost else "their changes were recorded late"
    return f"{named} were not watched from {since} to {rfc3339(gap.until)}: {cause}; {changes}"
