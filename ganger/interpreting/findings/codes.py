"""The codes of findings that are named outside their checks. docs/reference/causes.md has all codes.

What kind of cause a code is, is declared beside it. Other modules ask `finding.has(trait)`.
"""

import enum
from typing import Final


class Trait(enum.Enum):
    """What several causes have in common."""

    AWAITS_NEXT_TRY = enum.auto()
    """While its status is `waits`, the controller may be about to replace a failed Pod."""
    AWAITS_PROGRAM = enum.auto()
    """While its status is `waits`, only a program must act, which needs seconds if it is well."""
    BEHIND_OTHERS = enum.auto()
    """The job would not have this cause if no other job waited."""
    CRASH = enum.auto()
    """A container of the job fails."""
    DEADLOCK = enum.auto()
    """Jobs hold what the others need."""
    EXPLAINS_SHORTAGE = enum.auto()
    """It says why no node has a resource free, so the shortage of that resource ends with it."""
    FAILURE = enum.auto()
    """The job or a part of it has failed. Its Pods may have started well, and be gone."""
    FAULT_OF_NODE = enum.auto()
    """The node of a Pod has failed, through no fault of the job."""
    FAULT_OF_TEMPLATE = enum.auto()
    """No valid Pod follows from the job's template, so its room cannot be counted."""
    GATE = enum.auto()
    """The scheduler does not try the Pods, although it may have refused them before."""
    HIDES_START = enum.auto()
    """The source does not show whether the job has started."""
    IDLE = enum.auto()
    """The job does not try to start, so it is neither waiting nor stuck."""
    LACKS_ROOM_BEFORE_NODES = enum.auto()
    """More quota or more nodes can lift it, although it comes before the scheduling stage."""
    LIFTED_BY_NEW_NODES = enum.auto()
    """A scheduler refuses the Pods, and a new node can take them."""
    MAKES_NODES_USELESS = enum.auto()
    """The job's pending Pods would do no work on a node."""
    MAY_NEED_EXTENDER = enum.auto()
    """No node offers what the Pods request, but a scheduler extender may provide it."""
    NODE_IS_CHOSEN = enum.auto()
    """A scheduler has found room for the Pods, and they are not bound yet."""
    NOT_LIFTED_BY_ROOM = enum.auto()
    """More room does not lift it, although a copy of the cluster would then start the job."""
    OF_AUTOSCALER = enum.auto()
    """An autoscaler adds nodes for the job, or refuses to."""
    OF_CLAIMS = enum.auto()
    """The Pods cannot get their volumes or devices."""
    OF_GANG_QUEUE = enum.auto()
    """A Queue of Volcano or KAI refuses the job, before the room on the nodes matters."""
    ONLY_DELAYS = enum.auto()
    """The job will get nodes without a change, but not at once."""
    PARTLY_READ = enum.auto()
    """Only a part of the job was read."""
    PREEMPTS = enum.auto()
    """The job gets its nodes by preempting Pods."""
    RESTS_ON_ABSENT_PODS = enum.auto()
    """It is true only if the source has all Pods of the job."""
    ROOM_IS_COMING = enum.auto()
    """Nodes get room for the job without the end of another job."""
    RUNS_ELSEWHERE = enum.auto()
    """Another controller or cluster runs the job."""
    SEEMS_TO_FIT = enum.auto()
    """Another program has refused the job, but ganger finds room or quota for it."""
    SUGGESTS_A_RUN = enum.auto()
    """The job may have run, although no stop is known."""


_CODES_BY_TRAIT: Final[dict[Trait, tuple[str, ...]]] = dict.fromkeys(Trait, ())


def codes_with(trait: Trait) -> tuple[str, ...]:
    return _CODES_BY_TRAIT[trait]


def _declare(code: str, *traits: Trait) -> str:
    for trait in traits:
        _CODES_BY_TRAIT[trait] += (code,)
    return code


class Code:
    """The stable codes of findings in the JSON output, each of the form `stage.cause`."""

    CONTROLLER_BETWEEN_RUNS: Final = "controller.betweenRuns"
    CONTROLLER_CHILD_FAILED: Final = _declare(
        "controller.childFailed", Trait.FAILURE, Trait.IDLE, Trait.SUGGESTS_A_RUN
    )
    CONTROLLER_CHECK_FAILED: Final = "controller.checkFailed"
    CONTROLLER_CIRCLE: Final = "controller.circle"
    CONTROLLER_DEADLINE_EXCEEDED: Final = _declare("controller.deadlineExceeded", Trait.IDLE)
    CONTROLLER_DELETED: Final = _declare("controller.deleted", Trait.IDLE)
    CONTROLLER_FAILED: Final = _declare("controller.failed", Trait.FAILURE, Trait.IDLE)
    CONTROLLER_JOB_LOST: Final = _declare(
        "controller.jobLost", Trait.IDLE, Trait.MAKES_NODES_USELESS, Trait.SUGGESTS_A_RUN
    )
    CONTROLLER_MANAGED_ELSEWHERE: Final = _declare("controller.managedElsewhere", Trait.RUNS_ELSEWHERE)
    CONTROLLER_MISSED_RUNS: Final = "controller.missedRuns"
    CONTROLLER_NEVER_DUE: Final = _declare("controller.neverDue", Trait.IDLE)
    CONTROLLER_NO_JOB_YET: Final = _declare("controller.noJobYet", Trait.IDLE)
    CONTROLLER_NO_PODS: Final = _declare("controller.noPods", Trait.HIDES_START, Trait.RESTS_ON_ABSENT_PODS)
    CONTROLLER_NO_STATUS: Final = _declare("controller.noStatus", Trait.RESTS_ON_ABSENT_PODS)
    CONTROLLER_NOT_READY: Final = _declare("controller.notReady", Trait.AWAITS_PROGRAM)
    CONTROLLER_NOT_RESUMED: Final = "controller.notResumed"
    CONTROLLER_NOT_UNDERSTOOD: Final = "controller.notUnderstood"
    CONTROLLER_OBJECT_REFUSED: Final = "controller.objectRefused"
    CONTROLLER_OWNER_UNKNOWN: Final = _declare("controller.ownerUnknown", Trait.PARTLY_READ)
    CONTROLLER_PODS_FAILED: Final = "controller.podsFailed"
    CONTROLLER_PODS_NOT_MADE: Final = _declare(
        "controller.podsNotMade", Trait.AWAITS_NEXT_TRY, Trait.RESTS_ON_ABSENT_PODS
    )
    CONTROLLER_PODS_NOT_READ: Final = _declare("controller.podsNotRead", Trait.HIDES_START, Trait.PARTLY_READ)
    CONTROLLER_RESTARTS: Final = _declare("controller.restarts", Trait.AWAITS_NEXT_TRY, Trait.SUGGESTS_A_RUN)
    CONTROLLER_SCALED_TO_ZERO: Final = _declare("controller.scaledToZero", Trait.IDLE)
    CONTROLLER_SCHEDULE_UNKNOWN: Final = "controller.scheduleUnknown"
    CONTROLLER_STRAY_PODS: Final = _declare("controller.strayPods", Trait.MAKES_NODES_USELESS)
    CONTROLLER_SUSPENDED: Final = _declare("controller.suspended", Trait.IDLE)
    CONTROLLER_WAITS: Final = _declare("controller.waits", Trait.AWAITS_NEXT_TRY, Trait.AWAITS_PROGRAM)
    CONTROLLER_WARNS: Final = _declare("controller.warns", Trait.AWAITS_PROGRAM, Trait.RESTS_ON_ABSENT_PODS)

    QUEUE_ADMISSION_CHECK: Final = "queue.admissionCheck"
    QUEUE_BEHIND_ANOTHER: Final = _declare(
        "queue.behindAnother", Trait.BEHIND_OTHERS, Trait.LACKS_ROOM_BEFORE_NODES
    )
    QUEUE_BORROWING_BLOCKED: Final = _declare(
        "queue.borrowingBlocked", Trait.BEHIND_OTHERS, Trait.LACKS_ROOM_BEFORE_NODES
    )
    QUEUE_CONTROLLER_DOWN: Final = "queue.controllerDown"
    QUEUE_DEACTIVATED: Final = _declare("queue.deactivated", Trait.IDLE)
    QUEUE_FINISHED: Final = _declare("queue.finished", Trait.IDLE, Trait.SUGGESTS_A_RUN)
    QUEUE_HAS_QUOTA: Final = _declare("queue.hasQuota", Trait.SEEMS_TO_FIT)
    QUEUE_NO_FLAVOR: Final = "queue.noFlavor"
    QUEUE_NO_RECLAIM: Final = "queue.noReclaim"
    QUEUE_NOT_ADMITTED: Final = "queue.notAdmitted"
    QUEUE_NOT_JUDGED: Final = "queue.notJudged"
    QUEUE_NOT_RELEASED: Final = _declare("queue.notReleased", Trait.AWAITS_PROGRAM)
    QUEUE_OVER_LIMIT: Final = _declare("queue.overLimit", Trait.LACKS_ROOM_BEFORE_NODES, Trait.OF_GANG_QUEUE)
    QUEUE_PREEMPTION_LOOP: Final = "queue.preemptionLoop"
    QUEUE_PREEMPTS: Final = "queue.preempts"
    QUEUE_QUOTA_EXCEEDED: Final = _declare("queue.quotaExceeded", Trait.LACKS_ROOM_BEFORE_NODES)
    QUEUE_SENT_ELSEWHERE: Final = _declare("queue.sentElsewhere", Trait.HIDES_START, Trait.RUNS_ELSEWHERE)
    QUEUE_TOPOLOGY: Final = _declare("queue.topology", Trait.LACKS_ROOM_BEFORE_NODES)
    QUEUE_UNUSABLE: Final = _declare("queue.unusable", Trait.OF_GANG_QUEUE)

    CREATION_DEADLOCK: Final = _declare("creation.deadlock", Trait.DEADLOCK)
    CREATION_INVALID_TEMPLATE: Final = _declare("creation.invalidTemplate", Trait.FAULT_OF_TEMPLATE)
    CREATION_LIMIT_RANGE: Final = _declare("creation.limitRange", Trait.FAULT_OF_TEMPLATE)
    CREATION_POD_SECURITY: Final = "creation.podSecurity"
    CREATION_POLICY_DENIED: Final = "creation.policyDenied"
    CREATION_PRIORITY_CLASS_MISSING: Final = "creation.priorityClassMissing"
    CREATION_PRIORITY_MISMATCH: Final = "creation.priorityMismatch"
    CREATION_QUOTA_EXCEEDED: Final = _declare("creation.quotaExceeded", Trait.LACKS_ROOM_BEFORE_NODES)
    CREATION_QUOTA_NEEDS_RESOURCES: Final = "creation.quotaNeedsResources"
    CREATION_REFUSED: Final = "creation.refused"
    CREATION_RUNTIME_CLASS_MISSING: Final = "creation.runtimeClassMissing"
    CREATION_SERVICE_ACCOUNT_MISSING: Final = "creation.serviceAccountMissing"
    CREATION_WEBHOOK_DENIED: Final = "creation.webhookDenied"
    CREATION_WEBHOOK_FAILED: Final = "creation.webhookFailed"

    SCHEDULING_AFFINITY: Final = _declare("scheduling.affinity", Trait.LIFTED_BY_NEW_NODES)
    SCHEDULING_CORDONS: Final = _declare("scheduling.cordons", Trait.LIFTED_BY_NEW_NODES)
    SCHEDULING_DEADLOCK: Final = _declare("scheduling.deadlock", Trait.DEADLOCK, Trait.EXPLAINS_SHORTAGE)
    SCHEDULING_DEVICE_PLUGIN_GONE: Final = _declare("scheduling.devicePluginGone", Trait.EXPLAINS_SHORTAGE)
    SCHEDULING_DEVICES_UNHEALTHY: Final = _declare("scheduling.devicesUnhealthy", Trait.EXPLAINS_SHORTAGE)
    SCHEDULING_ERROR: Final = "scheduling.error"
    SCHEDULING_FITS: Final = _declare("scheduling.fits", Trait.AWAITS_PROGRAM)
    SCHEDULING_FITS_NOW: Final = _declare("scheduling.fitsNow", Trait.SEEMS_TO_FIT)
    SCHEDULING_GATES: Final = _declare("scheduling.gates", Trait.GATE)
    SCHEDULING_EVICTED: Final = "scheduling.evicted"
    SCHEDULING_HELD_FOR_ANOTHER: Final = "scheduling.heldForAnother"
    SCHEDULING_HELD_BY_TERMINATING: Final = "scheduling.heldByTerminating"
    SCHEDULING_MEMBER_STUCK: Final = _declare("scheduling.memberStuck", Trait.NOT_LIFTED_BY_ROOM)
    SCHEDULING_MEMBERS: Final = _declare("scheduling.members", Trait.RESTS_ON_ABSENT_PODS)
    SCHEDULING_MIN_RESOURCES: Final = "scheduling.minResources"
    SCHEDULING_MINIMUM: Final = _declare("scheduling.minimum", Trait.GATE, Trait.RESTS_ON_ABSENT_PODS)
    SCHEDULING_MISSING_CLAIM: Final = "scheduling.missingClaim"
    SCHEDULING_MISSING_GROUP: Final = _declare("scheduling.missingGroup", Trait.GATE)
    SCHEDULING_NEEDED_MEMBER: Final = _declare("scheduling.neededMember", Trait.NOT_LIFTED_BY_ROOM)
    SCHEDULING_NO_SCALE_UP: Final = _declare(
        "scheduling.noScaleUp", Trait.MAY_NEED_EXTENDER, Trait.OF_AUTOSCALER
    )
    SCHEDULING_NO_SCHEDULER: Final = "scheduling.noScheduler"
    SCHEDULING_NODE_AVOIDED: Final = "scheduling.nodeAvoided"
    SCHEDULING_NODE_COMING: Final = _declare(
        "scheduling.nodeComing", Trait.OF_AUTOSCALER, Trait.ONLY_DELAYS, Trait.ROOM_IS_COMING
    )
    SCHEDULING_NODE_POOL: Final = "scheduling.nodePool"
    SCHEDULING_NODES_CHOSEN: Final = "scheduling.nodesChosen"
    SCHEDULING_NOT_JUDGED: Final = "scheduling.notJudged"
    SCHEDULING_PLUGIN: Final = "scheduling.plugin"
    SCHEDULING_FEATURES: Final = _declare("scheduling.features", Trait.LIFTED_BY_NEW_NODES)
    SCHEDULING_PORTS: Final = _declare("scheduling.ports", Trait.LIFTED_BY_NEW_NODES)
    SCHEDULING_PREEMPTION: Final = _declare("scheduling.preemption", Trait.PREEMPTS)
    SCHEDULING_PREEMPTION_PAUSED: Final = _declare("scheduling.preemptionPaused", Trait.ONLY_DELAYS)
    SCHEDULING_REPORTED: Final = "scheduling.reported"
    SCHEDULING_RESOURCE_ABSENT: Final = _declare(
        "scheduling.resourceAbsent", Trait.EXPLAINS_SHORTAGE, Trait.LIFTED_BY_NEW_NODES
    )
    SCHEDULING_RESOURCE_CLAIMS: Final = _declare("scheduling.resourceClaims", Trait.OF_CLAIMS)
    SCHEDULING_RESOURCE_MISSPELT: Final = _declare(
        "scheduling.resourceMisspelt", Trait.EXPLAINS_SHORTAGE, Trait.MAY_NEED_EXTENDER
    )
    SCHEDULING_RESOURCES: Final = _declare("scheduling.resources", Trait.LIFTED_BY_NEW_NODES)
    SCHEDULING_ROLLOUT: Final = _declare("scheduling.rollout", Trait.ROOM_IS_COMING)
    SCHEDULING_ROOM: Final = "scheduling.room"
    SCHEDULING_ROOM_BY_PREEMPTION: Final = _declare("scheduling.roomByPreemption", Trait.PREEMPTS)
    SCHEDULING_ROOM_KEPT: Final = "scheduling.roomKept"
    SCHEDULING_SHARED_DISK: Final = _declare("scheduling.sharedDisk", Trait.NOT_LIFTED_BY_ROOM)
    SCHEDULING_TAINTS: Final = _declare("scheduling.taints", Trait.LIFTED_BY_NEW_NODES)
    SCHEDULING_TOPOLOGY: Final = _declare("scheduling.topology", Trait.LIFTED_BY_NEW_NODES)
    SCHEDULING_VOLUMES: Final = _declare("scheduling.volumes", Trait.OF_CLAIMS)
    SCHEDULING_WOULD_NOT_BIND: Final = _declare("scheduling.wouldNotBind", Trait.NOT_LIFTED_BY_ROOM)

    BINDING_BINDER_FAILED: Final = _declare("binding.binderFailed", Trait.NODE_IS_CHOSEN)
    BINDING_FAILED: Final = _declare("binding.failed", Trait.NODE_IS_CHOSEN)
    BINDING_WAITS_FOR_BINDER: Final = _declare("binding.waitsForBinder", Trait.NODE_IS_CHOSEN)

    STARTUP_ATTACH_FAILED: Final = "startup.attachFailed"
    STARTUP_CRASHED: Final = _declare("startup.crashed", Trait.CRASH)
    STARTUP_EVICTED: Final = "startup.evicted"
    STARTUP_INIT_FAILED: Final = _declare("startup.initFailed", Trait.CRASH)
    STARTUP_LEADER_ENDED: Final = _declare("startup.leaderEnded", Trait.MAKES_NODES_USELESS)
    STARTUP_NODE_GONE: Final = _declare("startup.nodeGone", Trait.FAULT_OF_NODE)
    STARTUP_NODE_NOT_READY: Final = _declare("startup.nodeNotReady", Trait.FAULT_OF_NODE)
    STARTUP_NODE_REBOOTED: Final = _declare("startup.nodeRebooted", Trait.FAULT_OF_NODE)
    STARTUP_RUNTIME_FAILED: Final = "startup.runtimeFailed"


NOT_READ: Final = ".notRead"
"""The suffix after the name of a stage whose checks lack a kind of objects."""
