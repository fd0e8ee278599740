"""The stops of a job: the times at which it lost Pods that had nodes, against its will."""

import enum
from typing import Final

import msgspec

from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.finding import Quoted

SLOW_END_US: Final = 11 * 60 * SECOND
"""The time that a grace period may take, or that members may wait for a lost peer."""


class StopCause(enum.StrEnum):
    """Why a job was stopped."""

    PREEMPTED_BY_SCHEDULER = "preemptedByScheduler"
    PREEMPTED_BY_QUEUE = "preemptedByQueue"
    EVICTED_BY_QUEUE = "evictedByQueue"
    """A queue took the job's quota back for no other job, as after a timeout."""
    EVICTED_BY_KUBELET = "evictedByKubelet"
    DRAINED = "drained"
    """A Pod was evicted or deleted from a cordoned node."""
    SCALED_DOWN = "scaledDown"
    """An autoscaler evicted a Pod to remove its node."""
    EVICTED = "evicted"
    """A Pod was evicted in another way, or the source does not show by whom."""
    NODE_LOST = "nodeLost"
    PROBE_FAILED = "probeFailed"
    CONTAINER_FAILED = "containerFailed"
    RESTARTED_BY_OPERATOR = "restartedByOperator"
    DELETED = "deleted"
    """A Pod that the job needed was deleted, and nothing shows why."""


PREEMPTIONS: Final = (StopCause.PREEMPTED_BY_QUEUE, StopCause.PREEMPTED_BY_SCHEDULER)
FAILURES: Final = (StopCause.PROBE_FAILED, StopCause.CONTAINER_FAILED)
OWN_FAILURES: Final = (*FAILURES, StopCause.RESTARTED_BY_OPERATOR)
"""The causes that do not come from outside the job."""


class StopDetail(enum.StrEnum):
    """The values of `detail` that ganger defines. `describing/stop_words.py` has their words."""

    TAINT = "taint"
    """An eviction for a NoExecute taint. Only the node shows which taint it was."""
    DEVICE_TAINT = "deviceTaint"
    DELETION = "deletion"
    """A Pod was deleted without an eviction, as by `kubectl drain --disable-eviction`."""
    RELEASED = "released"
    """A scheduler ended a gang that stayed below its minimum."""
    RECLAIM = "reclaim"
    """Another queue took back the quota that the job had borrowed."""
    SHUFFLE = "shuffle"
    """Volcano evicted a Pod for no other job, as when it balances the nodes."""
    SHUTDOWN = "shutdown"
    REBOOT = "reboot"
    CRITICAL_POD = "criticalPod"
    POD_DEADLINE = "podDeadline"
    EMPTY_DIR_LIMIT = "emptyDirLimit"
    CONTAINER_STORAGE_LIMIT = "containerStorageLimit"
    POD_STORAGE_LIMIT = "podStorageLimit"
    ALL_CONTAINERS_RESTARTED = "allContainersRestarted"
    """An exit matched a rule RestartAllContainers. The status no longer shows whose exit it was."""


POD_LIMITS: Final = (
    StopDetail.POD_DEADLINE,
    StopDetail.EMPTY_DIR_LIMIT,
    StopDetail.CONTAINER_STORAGE_LIMIT,
    StopDetail.POD_STORAGE_LIMIT,
)
"""The limits in a Pod's own spec for which any kubelet evicts that Pod."""


class StopSign(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What one condition, Event, status or counter says about a stop. A stop can have several signs."""

    at: int
    """The time in microseconds. For a counter, it is only near that of the last stop, or 0."""
    cause: StopCause
    by: str = ""
    """The program that caused the stop, such as `kueue`; empty if the sign does not name it."""
    preemptor: tuple[str, ...] = ()
    """The subjects or uids by which the sign names what got the room."""
    detail: str = ""
    """What tells stops of one cause apart: a `StopDetail`, or a program's own code such as `OOMKilled`."""
    detail_names: tuple[str, ...] = ()
    """What the detail is about: the keys of taints, or the volume or container that exceeded its limit."""
    exit_code: int = 0
    container: str = ""
    node: str = ""
    """The Pod's node, if the sign names it."""
    named_pod: str = ""
    """The name of the Pod that a sign about a whole job gives as the first."""
    count: int = 1
    """How many such stops the object has had so far, including this one."""
    is_counter: bool = False
    """Whether the sign only recalls earlier stops, so that any other sign dates them better."""
    is_no_stop: bool = False
    """Whether the sign only qualifies others: a rejected new Pod, a refused eviction, or a silent node."""
    position: int = 0
    """The position of the log's first event with this sign, if its reader needs that."""
    said: Quoted | None = None


class Stop(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One stop of a job. Times are in microseconds. A field that the source does not show has its default."""

    at: int
    cause: StopCause
    by: str = ""
    """The program that caused the stop."""
    preemptor: str | None = None
    """The subject of the job that got the room."""
    detail: str = ""
    detail_names: tuple[str, ...] = ()
    exit_code: int = 0
    container: str = ""
    pod: str = ""
    """The name of the first Pod that ended."""
    pod_uid: str = ""
    node: str = ""
    """The node of that Pod."""
    bound: int | None = None
    """When that Pod got its node."""
    pods: tuple[str, ...] = ()
    """The names of all Pods that ended in this stop."""
    uids: tuple[str, ...] = ()
    """The uids of these Pods."""
    ended_uids: tuple[str, ...] = ()
    """The same without the Pods that only restarted a container."""
    member: str = ""
    """A name that the first Pod shares with the Pods that it replaced, and with its replacements."""
    nodes: tuple[str, ...] = ()
    """The nodes of all Pods that the same cause has hit."""
    is_in_place: bool = False
    """Whether the Pods stayed, and only restarted containers."""
    had_peers_elsewhere: bool = False
    """Whether other Pods of the job ran on other nodes at that time."""
    ran_for: int | None = None
    """How long the job had run since its last start."""
    position: int = 0
    """The position of the log's first event that shows the stop."""
    said: Quoted | None = None
    reaction: StopSign | None = None
    """The eviction with which a queue then took the job's other Pods. It is no further stop."""


def is_deletion(stop: Stop | StopSign) -> bool:
    """Whether a Pod was deleted without an eviction."""
    return stop.cause is StopCause.DELETED or stop.detail == StopDetail.DELETION


class JobStops(msgspec.Struct, frozen=True, kw_only=True):
    """All known stops of a job, the oldest first."""

    stops: tuple[Stop, ...] = ()
    undated: tuple[tuple[StopCause, int], ...] = ()
    """The numbers of further stops, which only a counter shows."""
    is_complete: bool = False
    """Whether the source has followed the job's whole life. If not, the job had at least these stops."""
    pods_deleted_since: int = 0
    """How many Pods got a node after the last stop, if any, and were deleted, as by a suspension."""
