"""All checks, by module and class. Of equally grave findings, the first is the headline."""

from functools import cache
from importlib import import_module
from typing import Final

from ganger.domain.findings.finding import Stage
from ganger.why.checks.check import Check

_CHECKS: Final[dict[Stage, tuple[str, ...]]] = {
    Stage.CONTROLLER: (
        "deleted.DeletedCheck",
        "ended.EndedCheck",
        "suspended.SuspendedCheck",
        "scaled_to_zero.ScaledToZeroCheck",
        "missed_runs.MissedRunsCheck",
        "no_job_yet.NoJobYetCheck",
        "managed_elsewhere.ManagedElsewhereCheck",
        "not_understood.NotUnderstoodCheck",
        "circle.CircleCheck",
        "scheduling_blocked.SchedulingBlockedCheck",
        "operator_status.OperatorStatusCheck",
        "reports_fault.ReportsFaultCheck",
        "warns.WarnsCheck",
        "no_operator.NoOperatorCheck",
        "pods_not_made.PodsNotMadeCheck",
        "no_pods.NoPodsCheck",
    ),
    Stage.QUEUE: (
        "kueue.elsewhere.WorkloadElsewhereCheck",
        "kueue.stops.QueueStopsCheck",
        "kueue.leftover.LeftoverWorkloadCheck",
        "kueue.topology.QueueTopologyCheck",
        "kueue.turn.QueueTurnCheck",
        "kueue.coverage.QueueCoverageCheck",
        "kueue.limits.QueueLimitsCheck",
        "kueue.reserved.QueueReservedCheck",
        "volcano.VolcanoQueueCheck",
        "kai.KaiQueueCheck",
        "held.HeldByQueue",
    ),
    Stage.CREATION: (
        "namespace_terminating.NamespaceTerminating",
        "service_account.ServiceAccountMissing",
        "priority_class.PriorityClassMissing",
        "priority_mismatch.PriorityMismatch",
        "runtime_class.RuntimeClassMissing",
        "invalid_template.InvalidTemplate",
        "limit_range.OutsideLimitRange",
        "pod_security.PodSecurity",
        "webhooks.RefusedByWebhook",
        "quota_needs_resources.QuotaNeedsResources",
        "quota_deadlock.QuotaDeadlock",
        "quota_exceeded.QuotaExceeded",
        "unknown_refusal.UnknownRefusal",
    ),
    Stage.SCHEDULING: (
        "scheduler_name.UnservedScheduler",
        "rollout.Rollout",
        "deadlock.Deadlock",
        "class_resources.ClassResources",
        "missing_resource.MissingResource",
        "gpu_memory.GpuMemory",
        "kai_eviction.KaiEviction",
        "stuck_holders.StuckHolders",
        "not_tried.NotTried",
        "withheld_preemption.WithheldPreemption",
        "kept_off.KeptOff",
        "no_room.NoRoom",
        "avoided_nodes.AvoidedNodes",
        "stuck_members.StuckMembers",
        "own_room.OwnRoom",
        "failing_nodes.FailingNodes",
        "autoscaler.Autoscaler",
        "fits.FitsOrNotJudged",
        "room_ahead.RoomAhead",
    ),
    Stage.BINDING: (
        "claims.ClaimsNotReady",
        "failed.FailedBinding",
        "kai_binder.KaiBinder",
        "short_gang.ShortGang",
    ),
    Stage.STARTUP: (
        "rejected.RejectedByKubelet",
        "lost_node.LostNode",
        "image.ImageNotPulled",
        "configuration.MissingConfiguration",
        "mount.VolumeNotMounted",
        "runtime.RuntimeFails",
        "crash.CrashAtStart",
        "ended_leader.EndedLeader",
        "init_waits.InitContainerRuns",
        "under_way.UnderWay",
    ),
}


@cache
def checks_of(stage: Stage, *, with_kueue: bool = True) -> tuple[Check, ...]:
    """Return the checks of `stage`. They are imported late, since most commands need few of them."""
    names = (name for name in _CHECKS[stage] if with_kueue or not name.startswith("kueue."))
    return tuple(_check_named(f"{__package__}.{stage}.{name}") for name in names)


@cache
def _check_named(path: str) -> Check:
    module, _, name = path.rpartition(".")
    check: Check = getattr(import_module(module), name)()
    return check
