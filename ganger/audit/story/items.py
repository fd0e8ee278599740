"""The items of a story, as answers have them."""

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.describing.figures import format_subject
from ganger.interpreting.describing.shown_stop import ShownStop
from ganger.interpreting.findings.shown import ShownFinding


class StoryItem(msgspec.Struct, frozen=True, kw_only=True):
    """One or more events that say the same."""

    position: int
    """The log position of the first event."""
    time: str
    """The time of the first event, in RFC 3339. In a snapshot, a creation has its `creationTimestamp`."""
    type: str
    """The type of the first event, such as `GroupAttempted`."""
    count: int
    """How many events the item summarizes."""
    text: str
    """What happened, in words."""
    lines: tuple[str, ...] | UnsetType = UNSET
    """The facts of `text`, one by one. Left out if it has only one."""
    uid: str | None = None
    """The uid of the object in whose life this happened. A name that is used again has another uid."""
    message: str | UnsetType = UNSET
    """For a wait with attempts, what the first one said of the nodes: `0/3 nodes are available: …`."""
    details: str | UnsetType = UNSET
    """For a wait, the words of its first rejection, and the names of some jobs that were in its way."""
    findings: tuple[ShownFinding, ...] | UnsetType = UNSET
    """For a wait or a failure, what `why` finds when it has settled. Empty if that time was pruned."""

    @property
    def facts(self) -> tuple[str, ...]:
        return self.lines or (self.text,)


class StoryPage(msgspec.Struct, frozen=True, kw_only=True):
    """A page of a story."""

    summary: str | None = None
    """Words that follow the name of the newest Pod, group or job with this name. The first line says how it
    stands and why, and a second line how long it has waited and run."""
    items: tuple[StoryItem, ...]
    """The items, the oldest first unless the request asks for another order."""
    next: int | None
    """The `after` of the next page, or its `before` if the newest are first. None on the last page."""
    stops: tuple[ShownStop, ...] = ()
    """The stops of the newest object with this name, the oldest first. Each page has all of them."""
    notes: tuple[str, ...] | UnsetType = UNSET
    """What the answer lacks because the log is damaged. Left out if it lacks nothing."""

    def opening_lines(self, job: Ref, title: str = "") -> list[str]:
        """Return the summary as whole sentences, such as `Job ml/train succeeded.`; none if it has none."""
        return f"{title or format_subject(job.subject)} {self.summary}.".split("\n") if self.summary else []
