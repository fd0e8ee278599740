"""The codes of the findings that are named outside their checks. docs/reference/causes.md has all codes."""

from typing import Final


class Code:
    """The stable codes of findings in the JSON output, each of the form `stage.cause`."""

    CONTROLLER_CHILD_FAILED: Final = "controller.childFailed"
    CONTROLLER_CHECK_FAILED: Final = "controller.checkFailed"
    CONTROLLER_CIRCLE: Final = "controller.circle"
    CONTROLLER_DEADLINE_EXCEEDED: Final = "controller.deadlineExceeded"
    CONTROLLER_DELETED: Final = "controller.deleted"
    CONTROLLER_FAILED: Final = "controller.failed"
    CONTROLLER_JOB_LOST: Final = "controller.jobLost"
    CONTROLLER_MANAGED_ELSEWHERE: Final = "controller.managedElsewhere"
    CONTROLLER_MISSED_RUNS: Final = "controller.missedRuns"
    CONTROLLER_NEVER_DUE: Final = "controller.neverDue"
    CONTROLLER_NO_JOB_YET: Final = "controller.noJobYet"
    CONTROLLER_NO_PODS: Final = "controller.noPods"
    CONTROLLER_NO_STATUS: Final = "controller.noStatus"
    CONTROLLER_NOT_READY: Final = "controller.notReady"
    CONTROLLER_NOT_RESUMED: Final = "controller.notResumed"
    CONTROLLER_NOT_UNDERSTOOD: Final = "controller.notUnderstood"
    CONTROLLER_OWNER_UNKNOWN: Final = "controller.ownerUnknown"
    CONTROLLER_PODS_FAILED: Final = "controller.podsFailed"
    CONTROLLER_PODS_NOT_MADE: Final = "controller.podsNotMade"
    CONTROLLER_PODS_NOT_READ: Final = "controller.podsNotRead"
    CONTROLLER_RESTARTS: Final = "controller.restarts"
    CONTROLLER_SCALED_TO_ZERO: Final = "controller.scaledToZero"
    CONTROLLER_SCHEDULE_UNKNOWN: Final = "controller.scheduleUnknown"
    CONTROLLER_STRAY_PODS: Final = "controller.strayPods"
    CONTROLLER_SUSPENDED: Final = "controller.suspended"
    CONTROLLER_WAITS: Final = "controller.waits"
    CONTROLLER_WARNS: Final = "controller.warns"

    QUEUE_ADMISSION_CHECK: Final = "queue.admissionCheck"
    QUEUE_BEHIND_ANOTHER: Final = "queue.behindAnother"
    QUEUE_BORROWING_BLOCKED: Final = "queue.borrowingBlocked"
    QUEUE_DEACTIVATED: Final = "queue.deactivated"
    QUEUE_FINISHED: Final = "queue.finished"
    QUEUE_HAS_QUOTA: Final = "queue.hasQuota"
    QUEUE_NO_FLAVOR: Final = "queue.noFlavor"
    QUEUE_NO_RECLAIM: Final = "queue.noReclaim"
    QUEUE_NOT_JUDGED: Final = "queue.notJudged"
    QUEUE_NOT_RELEASED: Final = "queue.notReleased"
    QUEUE_OVER_LIMIT: Final = "queue.overLimit"
    QUEUE_PREEMPTS: Final = "queue.preempts"
    QUEUE_QUOTA_EXCEEDED: Final = "queue.quotaExceeded"
    QUEUE_SENT_ELSEWHERE: Final = "queue.sentElsewhere"
    QUEUE_TOPOLOGY: Final = "queue.topology"
    QUEUE_UNUSABLE: Final = "queue.unusable"

    CREATION_DEADLOCK: Final = "creation.deadlock"
    CREATION_INVALID_TEMPLATE: Final = "creation.invalidTemplate"
    CREATION_LIMIT_RANGE: Final = "creation.limitRange"
    CREATION_POD_SECURITY: Final = "creation.podSecurity"
    CREATION_POLICY_DENIED: Final = "creation.policyDenied"
    CREATION_PRIORITY_CLASS_MISSING: Final = "creation.priorityClassMissing"
    CREATION_PRIORITY_MISMATCH: Final = "creation.priorityMismatch"
    CREATION_QUOTA_EXCEEDED: Final = "creation.quotaExceeded"
    CREATION_QUOTA_NEEDS_RESOURCES: Final = "creation.quotaNeedsResources"
    CREATION_REFUSED: Final = "creation.refused"
    CREATION_RUNTIME_CLASS_MISSING: Final = "creation.runtimeClassMissing"
    CREATION_SERVICE_ACCOUNT_MISSING: Final = "creation.serviceAccountMissing"
    CREATION_WEBHOOK_DENIED: Final = "creation.webhookDenied"
    CREATION_WEBHOOK_FAILED: Final = "creation.webhookFailed"

    SCHEDULING_AFFINITY: Final = "scheduling.affinity"
    SCHEDULING_CORDONS: Final = "scheduling.cordons"
    SCHEDULING_DEADLOCK: Final = "scheduling.deadlock"
    SCHEDULING_ERROR: Final = "scheduling.error"
    SCHEDULING_FITS: Final = "scheduling.fits"
    SCHEDULING_FITS_NOW: Final = "scheduling.fitsNow"
    SCHEDULING_GATES: Final = "scheduling.gates"
    SCHEDULING_EVICTED: Final = "scheduling.evicted"
    SCHEDULING_HELD_FOR_ANOTHER: Final = "scheduling.heldForAnother"
    SCHEDULING_HELD_BY_TERMINATING: Final = "scheduling.heldByTerminating"
    SCHEDULING_MEMBER_STUCK: Final = "scheduling.memberStuck"
    SCHEDULING_MEMBERS: Final = "scheduling.members"
    SCHEDULING_MINIMUM: Final = "scheduling.minimum"
    SCHEDULING_MISSING_CLAIM: Final = "scheduling.missingClaim"
    SCHEDULING_MISSING_GROUP: Final = "scheduling.missingGroup"
    SCHEDULING_NEEDED_MEMBER: Final = "scheduling.neededMember"
    SCHEDULING_NO_SCALE_UP: Final = "scheduling.noScaleUp"
    SCHEDULING_NO_SCHEDULER: Final = "scheduling.noScheduler"
    SCHEDULING_NODE_AVOIDED: Final = "scheduling.nodeAvoided"
    SCHEDULING_NODE_COMING: Final = "scheduling.nodeComing"
    SCHEDULING_NODES_CHOSEN: Final = "scheduling.nodesChosen"
    SCHEDULING_NOT_JUDGED: Final = "scheduling.notJudged"
    SCHEDULING_PLUGIN: Final = "scheduling.plugin"
    SCHEDULING_PORTS: Final = "scheduling.ports"
    SCHEDULING_PREEMPTION: Final = "scheduling.preemption"
    SCHEDULING_PREEMPTION_PAUSED: Final = "scheduling.preemptionPaused"
    SCHEDULING_REPORTED: Final = "scheduling.reported"
    SCHEDULING_RESOURCE_ABSENT: Final = "scheduling.resourceAbsent"
    SCHEDULING_RESOURCE_CLAIMS: Final = "scheduling.resourceClaims"
    SCHEDULING_RESOURCE_MISSPELT: Final = "scheduling.resourceMisspelt"
    SCHEDULING_RESOURCES: Final = "scheduling.resources"
    SCHEDULING_ROLLOUT: Final = "scheduling.rollout"
    SCHEDULING_ROOM: Final = "scheduling.room"
    SCHEDULING_ROOM_BY_PREEMPTION: Final = "scheduling.roomByPreemption"
    SCHEDULING_ROOM_KEPT: Final = "scheduling.roomKept"
    SCHEDULING_SHARED_DISK: Final = "scheduling.sharedDisk"
    SCHEDULING_TAINTS: Final = "scheduling.taints"
    SCHEDULING_TOPOLOGY: Final = "scheduling.topology"
    SCHEDULING_VOLUMES: Final = "scheduling.volumes"
    SCHEDULING_WOULD_NOT_BIND: Final = "scheduling.wouldNotBind"

    BINDING_WAITS_FOR_BINDER: Final = "binding.waitsForBinder"

    STARTUP_ATTACH_FAILED: Final = "startup.attachFailed"
    STARTUP_CRASHED: Final = "startup.crashed"
    STARTUP_EVICTED: Final = "startup.evicted"
    STARTUP_INIT_FAILED: Final = "startup.initFailed"
    STARTUP_LEADER_ENDED: Final = "startup.leaderEnded"
    STARTUP_NODE_GONE: Final = "startup.nodeGone"
    STARTUP_NODE_NOT_READY: Final = "startup.nodeNotReady"
    STARTUP_NODE_REBOOTED: Final = "startup.nodeRebooted"
    STARTUP_RUNTIME_FAILED: Final = "startup.runtimeFailed"


NOT_READ: Final = ".notRead"
"""The suffix after the name of a stage whose checks lack a kind of objects."""

QUOTA_CODES: Final = (Code.QUEUE_QUOTA_EXCEEDED, Code.QUEUE_OVER_LIMIT, Code.CREATION_QUOTA_EXCEEDED)
BEHIND_CODES: Final = (Code.QUEUE_BEHIND_ANOTHER, Code.QUEUE_BORROWING_BLOCKED)
"""The causes that a job would not have if no other job waited."""
BEFORE_NODES_CODES: Final = (*QUOTA_CODES, *BEHIND_CODES, Code.QUEUE_TOPOLOGY)
"""The causes before the scheduling stage that more quota or more nodes can lift."""
CONTENTION_CODES: Final = frozenset(
    (
        *BEFORE_NODES_CODES,
        Code.QUEUE_NO_RECLAIM,
        Code.SCHEDULING_AFFINITY,
        Code.SCHEDULING_CORDONS,
        Code.SCHEDULING_HELD_BY_TERMINATING,
        Code.SCHEDULING_HELD_FOR_ANOTHER,
        Code.SCHEDULING_NO_SCALE_UP,
        Code.SCHEDULING_NODE_AVOIDED,
        Code.SCHEDULING_PORTS,
        Code.SCHEDULING_RESOURCE_CLAIMS,
        Code.SCHEDULING_RESOURCES,
        Code.SCHEDULING_ROOM,
        Code.SCHEDULING_ROOM_BY_PREEMPTION,
        Code.SCHEDULING_TAINTS,
        Code.SCHEDULING_TOPOLOGY,
    )
)
"""The causes that the end of other jobs may lift. With a cordon or a taint, they may free other nodes."""
