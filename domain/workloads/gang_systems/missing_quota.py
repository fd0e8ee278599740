"""The quota that a gang lacks, parsed from Kueue's message about a Workload that it does not admit.

Where the ClusterQueues were not read, the message is all that is known of them.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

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
    """The Kueue quota that a gang lacks: `missing` more of `resource` in `flavor`, in base units.

    `quota` is the most that its queue can get, with all that it may borrow, if the gang is larger than that.
    It is None if others use it.
    """

    resource: str
    flavor: str
    missing: int
    quota: int | None

    @property
    def text(self) -> str:
        """The shortage as a clause: `its queue can get at most 4 nvidia.com/gpu, it requests 6`."""
        if self.quota is None:
            return (
                f"quota for {self.resource} is in use, "
                f"{format_amount(self.resource, self.missing)} more needed"
            )
        requested = format_amount(self.resource, self.quota + self.missing)
        most = format_amount(self.resource, self.quota)
        return f"its queue can get at most {most} {self.resource}, it requests {requested}"

    @property
    def remedy_text(self) -> str:
        """The remedy as an instruction: `raise the quota for nvidia.com/gpu in flavor h100 by 2`."""
        quota = f"raise the quota for {self.resource} in flavor {self.flavor}"
        return f"{quota} by {format_amount(self.resource, self.missing)}"


def parse_missing_quota(message: str) -> list[MissingQuota]:
    """Return the quota that a gang lacks by `message`; empty if that is about something else."""
    return list(dict.fromkeys((*_parse_quota_too_small(message), *_parse_quota_in_use(message))))


def quota_clauses(lacking: Sequence[MissingQuota]) -> list[str]:
    """One clause for each quota. They name their flavors if there are several."""
    several = len({each.flavor for each in lacking}) > 1
    return [f"in flavor {each.flavor}, {each.text}" if several else each.text for each in lacking]


def quota_remedies(lacking: Sequence[MissingQuota]) -> list[str]:
    """One remedy for each flavor, since either flavor is enough."""
    flavors = dict.fromkeys(each.flavor for each in lacking)
    return [" and ".join(each.remedy_text for each in lacking if each.flavor == flavor) for flavor in flavors]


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
