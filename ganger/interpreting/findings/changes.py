"""Changes of a cluster or of a job, and the blame: those changes without which a job could start."""

import enum
from collections.abc import Hashable
from typing import Any, NamedTuple

import msgspec

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.edits import Manifest


class ListItem(NamedTuple):
    """A step of a path that selects the item of a list with these values, such as a taint by its key."""

    identity: tuple[tuple[str, str], ...]


FieldPath = tuple[str | ListItem, ...]
DELETION_MARK: FieldPath = ("metadata", "deletionTimestamp")


class FieldChange(msgspec.Struct, frozen=True):
    """A field of a manifest, with its value before and after a change. None stands for an absent field."""

    path: FieldPath
    before: Any
    after: Any
    successors: tuple[ListItem, ...] = ()
    """For an item that left a list whose order matters: the items that came after it."""


class Action(enum.StrEnum):
    """What has happened to an object."""

    CREATED = "created"
    UPDATED = "updated"
    DELETED = "deleted"
    GREW = "grew"
    """A service came, or got more Pods. With a field, such as `requests.cpu`, its Pods got larger."""
    ROLLED_OUT = "rolledOut"
    """A service began to replace its Pods. The fields are those in which the new Pods differ."""
    RESUBMITTED = "resubmitted"
    """A job differs from its last run that started."""


class Change(msgspec.Struct, frozen=True, kw_only=True):
    """One change that can be undone by itself, logged at `position`, at the time `at` in microseconds."""

    action: Action
    kind: str
    """The kind as an edit names it: `Node`, `ClusterQueue.kueue.x-k8s.io`."""
    ref: Ref
    position: int
    at: int
    writer: str | None = None
    fields: tuple[FieldChange, ...] = ()
    """The changed field first, and then those that follow from it, such as the taint of a cordon."""
    manifest: Manifest | None = None
    """The object that was created or deleted."""
    pods: tuple[str, ...] = ()
    """The keys of the Pods by which a service grew, or that got larger, or that differ by a rollout."""
    rollout: tuple[tuple[str, int], ...] = ()
    """For larger Pods or a rollout: the nodes that got such a Pod, with the times, even if it is gone."""
    old_nodes: tuple[tuple[str, str], ...] = ()
    """For a rollout: the key of each Pod that it has moved, and the node of the old Pod."""
    surplus: tuple[str, ...] = ()
    """For an unfinished rollout: the keys of the new Pods that have replaced no old Pod."""
    pods_before: int = 0
    """How many Pods that service had before."""
    pods_after: int = 0
    """How many Pods it wanted then, with those that it has lost since or that got no node."""
    pool: str = ""
    """The label by which a node was like other nodes before the change, as `key=value`."""
    taken_back: int | None = None
    """For a change in an operation: the time at which it was taken back."""
    successor_taints: tuple[str, ...] = ()
    """For a deleted node that is blamed: the taints that keep the job off the node which replaced it."""
    bad_conditions: tuple[str, ...] = ()
    """For an updated node that is blamed: the problems that it reports, such as `GpuUnhealthy=True`."""
    meanwhile: tuple[Change, ...] = ()
    """For an updated node that is blamed: its other updates of that time."""
    last_run: Ref | None = None
    """The run from which a job differs."""
    is_last_run_good: bool = False
    """Whether runs that failed at their start were passed over in the search for that run."""
    bare_pods: tuple[str, ...] = ()
    """The keys of the Pods without a controller that differ from that run."""

    @property
    def is_of_service(self) -> bool:
        return self.action in (Action.GREW, Action.ROLLED_OUT)

    @property
    def adds_pods(self) -> bool:
        return self.action is Action.GREW and not self.fields

    @property
    def is_new_job(self) -> bool:
        """Whether a bare Pod or a gang was created. It may be in a job's way, but it is no change."""
        kinds = (POD.name, POD_GROUP.name, COMPOSITE_POD_GROUP.name)
        return self.adds_pods and not self.pods_before and self.ref.kind in kinds

    @property
    def enlarges_pods(self) -> bool:
        return self.action is Action.GREW and bool(self.fields)

    @property
    def identity(self) -> Hashable:
        """A key that is equal for the same change, whenever and for whichever job it was read."""
        if self.action is Action.ROLLED_OUT:  # the same edit can also add Pods
            return self.position, self.ref, self.action
        return self.position, self.ref, self.fields[0].path if self.fields else None


class Operation(msgspec.Struct, frozen=True):
    """What a person would call one change: equal `changes` of like objects, the oldest first."""

    changes: tuple[Change, ...]
    writer: str | None = None
    taken_back: int | None = None
    """The time at which the last of its changes was taken back; None if one is still in effect."""
    was_drained: bool = False
    """Whether the log shows that Pods were evicted from the nodes that it cordoned."""


SCHEDULER_CONFIGURATION = "KubeSchedulerConfiguration"
"""The `kind` of a change of the scheduler's configuration."""


class BlamedHarm(enum.StrEnum):
    """What would not have happened to a job without the blamed changes."""

    CANNOT_START = "cannotStart"
    WAITS = "waits"
    PREEMPTED = "preempted"


class Blame(msgspec.Struct, frozen=True):
    """The changes that stop a job, the oldest first. `limits` say why the search may have missed some."""

    changes: tuple[Change, ...] = ()
    limits: tuple[str, ...] = ()
    operations: tuple[Operation, ...] = ()
    """The whole operations to which `changes` belong."""
    harm: BlamedHarm = BlamedHarm.CANNOT_START
    needs_new_submission: bool = False
    """Whether the changes have left marks on the job, which only a new submission removes."""
    is_tested: bool = True
    """False if no trial can judge `changes`. They are then what differs since the job's last good run."""
    is_harm: bool = True
    """False for untested changes that are only named, since they need not be the cause."""
    contributors: tuple[Change, ...] = ()
    """Other changes that could be undone in the place of some of `changes`. Only `ganger changes` asks."""
