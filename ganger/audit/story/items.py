"""The items of a story, as answers have them."""

import enum
from typing import NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from ganger.audit.periods.items import Life
from ganger.domain.answers import ItemPage, JsonFields
from ganger.domain.kube.phrase import Ref
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.describing.shown_stop import ShownStop
from ganger.interpreting.findings.shown import ShownFinding


class LineKind(enum.StrEnum):
    """What a line of a story is about."""

    EVENT = "event"
    """What happened to the job, its groups or its Pods."""
    STOP = "stop"
    """A stop of the job."""
    WAIT = "wait"
    """The length and the cause of a wait of the job."""
    SPARE_WAIT = "spareWait"
    """The same for Pods that the job can run without."""
    TEARDOWN = "teardown"
    """The same for the time between the loss of its Pods and its end, which is no wait."""
    QUOTE = "quote"
    """What a scheduler or another program said about the wait."""
    DETAIL = "detail"
    """A further fact of the cause."""
    REJECTIONS = "rejections"
    """How often it was rejected in the wait."""
    CHANGE = "change"
    """A change of the cluster that caused the wait."""
    VICTIMS = "victims"
    """The jobs that it preempted."""
    BLOCKERS = "blockers"
    """The jobs that were in its way, or overtook it."""
    END = "end"
    """What ended the wait."""
    NOTE = "note"
    """What the log or a search lacks."""

    @property
    def is_wait(self) -> bool:
        return self in (LineKind.WAIT, LineKind.SPARE_WAIT, LineKind.TEARDOWN)


class StoryLine(NamedTuple):
    kind: LineKind
    text: str


class StoryItem(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One or more events that say the same."""

    position: int
    """The log position of the first event."""
    time: str
    """The time of the first event, in RFC 3339. In a snapshot, a creation has its `creationTimestamp`."""
    type: str
    """The type of the first event, such as `GroupAttempted`."""
    count: int
    """How many events the item summarizes. 0 for a wait that began without an event of the job."""
    text: str
    """What happened, in words."""
    reason: str | UnsetType = UNSET
    """The outcome or reason in its first line, such as `Unschedulable`. Left out if there is none."""
    lines: tuple[str, ...] | UnsetType = UNSET
    """The facts of `text`, one by one. Left out if it has only one."""
    kinds: tuple[LineKind, ...] = (LineKind.EVENT,)
    """The kind of each of its `lines`, or of `text` if it has only one."""
    brief_wait: str | UnsetType = UNSET
    """Its last `wait` line, without what the story's `summary` says. Left out if they share nothing."""
    uid: str | None = None
    """The uid of the object in whose life this happened. A name that is used again has another uid."""
    message: str | UnsetType = UNSET
    """For a wait with attempts, what the first one said of the nodes: `0/3 nodes are available: …`."""
    details: str | UnsetType = UNSET
    """For a wait, the words of its first rejection if it has one, and some jobs that were in its way."""
    findings: tuple[ShownFinding, ...] | UnsetType = UNSET
    """For a wait or a failure, what `why` finds at its beginning. Empty if ganger cannot tell."""

    @property
    def facts(self) -> tuple[str, ...]:
        return self.lines or (self.text,)

    @property
    def typed_lines(self) -> list[StoryLine]:
        return list(map(StoryLine, self.kinds, self.facts, strict=False))


class StoryPage(ItemPage[StoryItem], msgspec.Struct, frozen=True, kw_only=True, tag=True, tag_field="kind"):
    """A page of a story."""

    summary: str | None = None
    """Words that follow the name of the newest Pod, group or job with this name. The first line says how it
    stands and why, and a second line how long it has waited and run."""
    life: Life | None = None
    """The periods of that Pod, group or job, up to `until`. Each page has all of them."""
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
        if not self.summary:
            return []
        standing, *further = f"{self.summary}.".split("\n")
        return [f"{title or format_subject(job.subject)} {standing}", *further]
