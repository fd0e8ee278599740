"""The kinds of remedy, each with its harm. `harm.py` orders remedies by it."""

import enum
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final


class Harm(enum.IntEnum):
    """How disruptive a remedy is, from least to most."""

    AS_MEANT = enum.auto()
    """A mistake is corrected, so the job becomes what its user meant."""
    NOTHING = enum.auto()
    GIVES_UP = enum.auto()
    """The job does without a topology level, or without its choice of nodes."""
    MORE_QUOTA = enum.auto()
    RECLAIMS = enum.auto()
    """A queue takes back the quota that it has lent. The borrowers ran on that condition."""
    MORE_NODES = enum.auto()
    OTHER_PLACE = enum.auto()
    """The job gets another queue or priority."""
    FEWER_PODS = enum.auto()
    RECREATES = enum.auto()
    OTHER_NODES = enum.auto()
    """The cluster gets a kind of node that it does not have."""
    OTHER_REQUESTS = enum.auto()
    FEWER_GROUPS = enum.auto()
    """A tree does without a whole group, so every cure of that group comes first."""
    FEWER_ROLES = enum.auto()
    """Likewise, but the groups are no replicas, so the others may be of no use without that group."""
    WRONG_HARDWARE = enum.auto()
    """A job without GPUs gets GPU nodes, or a node gets a label that misdescribes it."""
    LIFTS_POLICY = enum.auto()
    """A rule that protects a namespace or the cluster goes, for all later jobs too."""


@dataclass(frozen=True)
class RemedyKind:
    """A kind of remedy. Kinds with different harms can have the same `json_name`, and are not equal.

    The kind of a remedy with several parts has their kinds in `parts`.
    """

    json_name: str
    harm: Harm
    parts: tuple[RemedyKind, ...] = ()

    @classmethod
    def combined(cls, kinds: Iterable[RemedyKind]) -> RemedyKind:
        """Return the kind of a remedy with several parts. It counts as its worst part."""
        parts = tuple(part for kind in kinds for part in kind.single_kinds)
        if len(parts) == 1:
            return parts[0]
        json_name = "+".join(part.json_name for part in parts)
        return cls(json_name, max(part.harm for part in parts), parts)

    @property
    def single_kinds(self) -> tuple[RemedyKind, ...]:
        return self.parts or (self,)

    def includes(self, *kinds: RemedyKind) -> bool:
        """Return True if this kind, or one of its parts, is among `kinds`."""
        return any(part in kinds for part in self.single_kinds)


class Fix:
    """The kinds that ganger proposes. Pods that a remedy stops are counted apart, in `Remedy.loses`."""

    ACTIVATE: Final = RemedyKind("activate", Harm.NOTHING)
    ADD_NODES: Final = RemedyKind("addNodes", Harm.MORE_NODES)
    AGREE: Final = RemedyKind("agree", Harm.NOTHING)
    AS_LAST_RUN: Final = RemedyKind("asLastRun", Harm.AS_MEANT)
    ASK_ABOUT: Final = RemedyKind("askAbout", Harm.NOTHING)
    CHANGE_LIMIT_RANGE: Final = RemedyKind("changeLimitRange", Harm.LIFTS_POLICY)
    CHANGE_ORDER: Final = RemedyKind("changeOrder", Harm.RECREATES)
    CHANGE_POD_SECURITY: Final = RemedyKind("changePodSecurity", Harm.LIFTS_POLICY)
    CHANGE_QUEUE: Final = RemedyKind("changeQueue", Harm.NOTHING)
    CHANGE_QUEUE_POLICY: Final = RemedyKind("changeQueuePolicy", Harm.NOTHING)
    CHANGE_SCHEDULE: Final = RemedyKind("changeSchedule", Harm.NOTHING)
    CHANGE_SCHEDULER: Final = RemedyKind("changeScheduler", Harm.RECREATES)
    CHANGE_STRATEGY: Final = RemedyKind("changeStrategy", Harm.NOTHING)
    CHANGE_TEMPLATE: Final = RemedyKind("changeTemplate", Harm.RECREATES)
    CHECK_CONTROLLER: Final = RemedyKind("checkController", Harm.NOTHING)
    CHECK_JOB: Final = RemedyKind("checkJob", Harm.NOTHING)
    CHECK_POD: Final = RemedyKind("checkPod", Harm.NOTHING)
    CONFIGURE: Final = RemedyKind("configure", Harm.NOTHING)
    CORRECT_QUEUE: Final = RemedyKind("useQueue", Harm.AS_MEANT)
    CORRECT_VALUE: Final = RemedyKind("correctValue", Harm.AS_MEANT)
    COVER_RESOURCE: Final = RemedyKind("coverResource", Harm.NOTHING)
    CREATE: Final = RemedyKind("create", Harm.NOTHING)
    CREATE_BESIDE_JOB: Final = RemedyKind("create", Harm.RECREATES)
    CREATE_OBJECT: Final = RemedyKind("createObject", Harm.NOTHING)
    DELETE: Final = RemedyKind("delete", Harm.NOTHING)
    DELETE_MEMBERS: Final = RemedyKind("deleteMembers", Harm.NOTHING)
    DELETE_OBJECT: Final = RemedyKind("deleteObject", Harm.NOTHING)
    DELETE_POLICY: Final = RemedyKind("deletePolicy", Harm.LIFTS_POLICY)
    DROP_CONSTRAINT: Final = RemedyKind("dropConstraint", Harm.RECREATES)
    DROP_GROUPS: Final = RemedyKind("lowerMinimum", Harm.FEWER_GROUPS)
    DROP_MIN_RESOURCES: Final = RemedyKind("dropMinResources", Harm.GIVES_UP)
    DROP_ROLES: Final = RemedyKind("lowerMinimum", Harm.FEWER_ROLES)
    DROP_PLACEMENT: Final = RemedyKind("dropConstraint", Harm.GIVES_UP)
    DROP_REQUEST: Final = RemedyKind("dropRequest", Harm.OTHER_REQUESTS)
    FIX_BINDING: Final = RemedyKind("fixBinding", Harm.NOTHING)
    FIX_IMAGE: Final = RemedyKind("fixImage", Harm.NOTHING)
    FIX_MINIMUM: Final = RemedyKind("fixMinimum", Harm.FEWER_PODS)
    FIX_PROBE: Final = RemedyKind("fixProbe", Harm.NOTHING)
    FIX_TEMPLATE: Final = RemedyKind("fixTemplate", Harm.RECREATES)
    FIX_TOPOLOGY: Final = RemedyKind("fixTopology", Harm.NOTHING)
    FIX_VOLUME: Final = RemedyKind("fixVolume", Harm.NOTHING)
    LABEL_GPU_MEMORY: Final = RemedyKind("labelGpuMemory", Harm.NOTHING)
    LABEL_NODES: Final = RemedyKind("labelNodes", Harm.NOTHING)
    LIFT_HOLD: Final = RemedyKind("liftHold", Harm.NOTHING)
    LOWER_GPU_MEMORY: Final = RemedyKind("lowerGpuMemory", Harm.OTHER_REQUESTS)
    LOWER_MINIMUM: Final = RemedyKind("lowerMinimum", Harm.FEWER_PODS)
    LOWER_REQUEST: Final = RemedyKind("lowerRequest", Harm.OTHER_REQUESTS)
    MAKE_PREEMPTIBLE: Final = RemedyKind("makePreemptible", Harm.OTHER_PLACE)
    MATCH_SIZES: Final = RemedyKind("matchSizes", Harm.NOTHING)
    MOVE_SERVICE: Final = RemedyKind("moveService", Harm.NOTHING)
    NEXT_STEP: Final = RemedyKind("nextStep", Harm.NOTHING)
    PREEMPT_OTHERS: Final = RemedyKind("preemptOthers", Harm.LIFTS_POLICY)
    PROTECT_NODES: Final = RemedyKind("protectNodes", Harm.NOTHING)
    RAISE_MAX_PODS: Final = RemedyKind("raiseMaxPods", Harm.NOTHING)
    RAISE_PRIORITY: Final = RemedyKind("raisePriority", Harm.RECREATES)
    RAISE_QUOTA: Final = RemedyKind("raiseQuota", Harm.MORE_QUOTA)
    READ_LOGS: Final = RemedyKind("readLogs", Harm.NOTHING)
    READ_WARNING: Final = RemedyKind("readWarning", Harm.NOTHING)
    RECLAIM_QUOTA: Final = RemedyKind("changeQueuePolicy", Harm.RECLAIMS)
    RELEASE_SHORT_GANGS: Final = RemedyKind("releaseShortGangs", Harm.LIFTS_POLICY)
    REMOVE_GATES: Final = RemedyKind("removeGates", Harm.NOTHING)
    REMOVE_TAINT: Final = RemedyKind("removeTaint", Harm.NOTHING)
    RENAME_RESOURCE: Final = RemedyKind("renameResource", Harm.AS_MEANT)
    REORDER: Final = RemedyKind("reorder", Harm.RECREATES)
    REORDER_FLAVORS: Final = RemedyKind("reorderFlavors", Harm.NOTHING)
    REPAIR_DEVICES: Final = RemedyKind("repairDevices", Harm.NOTHING)
    REPAIR_NODE: Final = RemedyKind("repairNode", Harm.NOTHING)
    REPAIR_OTHER_JOB: Final = RemedyKind("repairOtherJob", Harm.NOTHING)
    REPAIR_WEBHOOK: Final = RemedyKind("repairWebhook", Harm.NOTHING)
    RESTORE_NODE: Final = RemedyKind("restoreNode", Harm.NOTHING)
    RESUBMIT: Final = RemedyKind("resubmit", Harm.RECREATES)
    RESUME: Final = RemedyKind("resume", Harm.NOTHING)
    RESUME_QUEUE: Final = RemedyKind("resumeQueue", Harm.NOTHING)
    RETRY: Final = RemedyKind("retry", Harm.NOTHING)
    RUN_NOW: Final = RemedyKind("runNow", Harm.NOTHING)
    SCALE: Final = RemedyKind("scale", Harm.NOTHING)
    ROLL_BACK: Final = RemedyKind("rollBack", Harm.NOTHING)
    SCALE_BACK: Final = RemedyKind("scaleBack", Harm.NOTHING)
    SCALE_UP: Final = RemedyKind("scaleUp", Harm.MORE_NODES)
    SELECT_NAMESPACE: Final = RemedyKind("selectNamespace", Harm.LIFTS_POLICY)
    SELECT_NEW_VALUE: Final = RemedyKind("selectNewValue", Harm.AS_MEANT)
    SHRINK_SERVICE: Final = RemedyKind("shrinkService", Harm.NOTHING)
    START_BINDER: Final = RemedyKind("startBinder", Harm.NOTHING)
    START_SCHEDULER: Final = RemedyKind("startScheduler", Harm.NOTHING)
    STOP_NEW_SERVICE: Final = RemedyKind("stopNewService", Harm.NOTHING)
    STOP_OVERTAKING: Final = RemedyKind("changeQueuePolicy", Harm.OTHER_PLACE)
    SWITCH_TO_POLICY_GPU: Final = RemedyKind("usePolicyGpu", Harm.NOTHING)
    TOLERATE: Final = RemedyKind("tolerate", Harm.RECREATES)
    TOLERATE_FOR_ALL: Final = RemedyKind("tolerate", Harm.LIFTS_POLICY)
    UNCORDON: Final = RemedyKind("uncordon", Harm.NOTHING)
    UNDO: Final = RemedyKind("undo", Harm.NOTHING)
    UNDO_PROTECTION: Final = RemedyKind("undo", Harm.LIFTS_POLICY)
    UNTAINT: Final = RemedyKind("untaint", Harm.NOTHING)
    UNTAINT_DEVICES: Final = RemedyKind("untaintDevices", Harm.NOTHING)
    USE_GANGS: Final = RemedyKind("useGangs", Harm.RECREATES)
    USE_OTHER_NODES: Final = RemedyKind("changeTemplate", Harm.GIVES_UP)
    USE_POLICY_GPU: Final = RemedyKind("usePolicyGpu", Harm.OTHER_PLACE)
    USE_PRIORITY_CLASS: Final = RemedyKind("usePriorityClass", Harm.OTHER_PLACE)
    USE_QUEUE: Final = RemedyKind("useQueue", Harm.OTHER_PLACE)
    WAIT: Final = RemedyKind("wait", Harm.NOTHING)
    WAIT_FOR_JOBS: Final = RemedyKind("waitForJobs", Harm.NOTHING)
    WAIT_FOR_RETRY: Final = RemedyKind("waitForRetry", Harm.NOTHING)
    WATCH_NAMESPACE: Final = RemedyKind("watchNamespace", Harm.NOTHING)
    WIDEN_TOPOLOGY: Final = RemedyKind("widenTopology", Harm.GIVES_UP)


FEWER_MEMBERS_KINDS: Final = (Fix.LOWER_MINIMUM, Fix.DROP_GROUPS, Fix.DROP_ROLES)
"""The kinds that lower the minimum of a group: its Pods, or its groups."""
FEWER_RULES_KINDS: Final = (Fix.DROP_CONSTRAINT, Fix.DROP_PLACEMENT, Fix.WIDEN_TOPOLOGY)
"""The kinds that remove or loosen a scheduling rule of a job."""
