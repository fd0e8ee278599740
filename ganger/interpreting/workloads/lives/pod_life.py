"""The life of a Pod: when it was created, got its node, ran and ended.

All times are in microseconds, and follow the rule of `SeenTime`. Where no recorder saw them, a Pod has its
node from its condition `PodScheduled` until its last `finishedAt`, and runs from its `startTime`.
"""

import enum
from typing import Final, NamedTuple

import msgspec

from ganger.domain.kube.taints import Toleration
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import TERMINAL_PHASES
from ganger.interpreting.findings.stops import FAILURES, StopDetail, StopSign

LOG_DELAY_US: Final = 2 * SECOND
"""The log's time of a change counts if it is at most so much later than the object's own timestamp."""


class SeenTime(NamedTuple):
    """The time when the log recorded a change, and the delay (`slack`) beyond which it counts as late."""

    at: int
    slack: int = LOG_DELAY_US

    def log_or_object_time(self, own: int | None) -> int:
        """Return the log's finer time, or the object's own timestamp if the log saw the change late."""
        return own if own is not None and own < self.at - self.slack else self.at


class LifeStage(enum.IntEnum):
    GATED = 0
    """A queue has not admitted the Pod."""
    PENDING = 1
    ASSUMED = 2
    """It has room on a node, but is not bound yet."""
    ON_NODE = 3
    LEAVING = 4
    """It is being deleted, and still has its room."""
    SUCCEEDED = 5
    OVER = 6
    """It has no room, and has failed or was deleted."""


class PodLife(msgspec.Struct, kw_only=True, omit_defaults=True, gc=False):
    """What the log shows of one Pod. A time is None if it has not come, or is unknown."""

    key: str
    uid: str = ""
    group: str | None = None
    """The key of its last PodGroup."""
    owner: str = ""
    """The name of its controller."""
    index: str = ""
    """Its completion index, if its Job has indexes."""
    is_daemon: bool = False
    """Whether it comes and goes with its node."""
    is_owned_by_pod: bool = False
    """Whether another Pod creates and deletes it at will, as a Spark driver does."""
    revision: str = ""
    """The hash of its template, if its controller rolls out new templates."""
    tolerations: tuple[tuple[Toleration, int | None], ...] = ()
    """Its tolerations of NoExecute taints, each with its `tolerationSeconds`."""
    position: int = 0
    """The position of the event that added it."""
    stage: LifeStage = LifeStage.PENDING
    phase: str = ""
    node: str = ""

    created: int = 0
    seen_late: int | None = None
    """When the log first saw it, if that was not at its creation."""
    ungated: int | None = None
    """Since when it has had no scheduling gates."""
    assigned: int | None = None
    """Since when it has had room on `node`. An assumed Pod has that before it is bound."""
    bound: int | None = None
    started: int | None = None
    """When its containers first ran."""
    start_position: int = 0
    """The position of the event whose phase showed that."""
    outages: tuple[int, ...] = ()
    """The times at which a main container or its node went down, and at which it ran again, in turn."""
    ended: int | None = None
    """When its deletion began, or when it failed or succeeded: the first of these."""
    left: int | None = None
    """When it gave back its room. None also if it was first seen after its end, without a `finishedAt`."""
    deadline: int | None = None
    """Its `deletionTimestamp`: when its grace period ends."""
    deletion_seen_late: int | None = None
    """When the log saw that its deletion had begun, if that was not at once."""
    removed: int | None = None
    """When the log saw that its object was gone."""

    was_deleted: bool = False
    """Whether a deletion ended it."""
    deletion_position: int = 0
    """The position at which it was deleted after its start, if that deletion alone may be a stop; else 0."""
    has_succeeded: bool = False
    """Whether its success ended it."""
    has_finish_time: bool = False
    """Whether `left` rests on a `finishedAt`. If not, the log may have seen the end late."""
    phase_seen: int = 0
    """When the log first saw a phase after Pending."""
    is_failing: bool = False
    """Whether a main container is down."""
    was_silent: bool = False
    """Whether an Event has said that its node is not ready. Only then does it go down with that node."""
    cannot_start: bool = False
    """Whether no main container has ever begun, whatever the phase says."""

    disrupted: int | None = None
    """Since when it has the condition DisruptionTarget."""
    preempted: int | None = None
    """When a scheduler chose it as a victim."""
    was_released: bool = False
    """Whether ganger has evicted it because its gang stayed below its minimum."""
    eviction_seen: int | None = None
    """When the log first saw an eviction or a deletion whose cause only the node shows."""
    was_cordoned: bool = False
    """Whether its node was cordoned at that eviction."""
    evicting_taints: tuple[str, ...] = ()
    """The keys of its node's NoExecute taints at that eviction, unless the node was down."""
    untolerated_taints: tuple[str, ...] = ()
    """The keys of the NoExecute taints that it did not tolerate any more at that eviction."""
    node_lost: int | None = None
    """If it ended with its node: when that node was deleted, or stopped being ready."""
    signs: tuple[StopSign, ...] = ()

    @property
    def name(self) -> str:
        return self.key.rpartition("/")[2]

    @property
    def is_down(self) -> bool:
        return len(self.outages) % 2 == 1

    @property
    def was_preempted(self) -> bool:
        """Volcano sets the condition of a preemption also when it evicts a Pod for no other job."""
        return self.preempted is not None and all(each.detail != StopDetail.SHUFFLE for each in self.signs)

    @property
    def is_unscheduled(self) -> bool:
        """Whether it is in its scheduler's queue. A terminating Pod stays there until it is gone."""
        return not self.node and self.removed is None and self.phase not in TERMINAL_PHASES

    @property
    def has_room(self) -> bool:
        return LifeStage.ASSUMED <= self.stage <= LifeStage.LEAVING

    @property
    def is_victim(self) -> bool:
        """Whether a scheduler has evicted it."""
        return self.preempted is not None or self.was_released

    @property
    def over(self) -> int | None:
        """Since when it has ended and has no room."""
        return None if self.has_room else self.left or self.ended

    def add_sign(self, sign: StopSign) -> None:
        """Keep a new sign, unless it is the exit code of a container that the Pod's deletion has killed."""
        follows_deletion = self.was_deleted and sign.at > (self.ended or 0) - SECOND
        if not (follows_deletion and sign.cause in FAILURES) and sign not in self.signs:
            self.signs = (*self.signs, sign)

    def end(self, at: int, *, was_deleted: bool = False, has_succeeded: bool = False) -> None:
        """Note the Pod's end, unless it has already ended."""
        if self.ended is None:
            self.ended = at
            self.was_deleted = was_deleted
            self.has_succeeded = has_succeeded
