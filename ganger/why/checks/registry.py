"""All checks, by module and class. Of equally grave findings, the first is the headline."""

from functools import cache
from importlib import import_module
from typing import Final

from ganger.domain.findings.finding import Stage
from ganger.why.checks.check import Check

_CHECKS: Final[dict[Stage, tuple[str, ...]]] = {
    Stage.CONTROLLER: (
        "ended.DeletedCheck",
        "ended.EndedCheck",
        "suspended.SuspendedCheck",
        "suspended.ScaledToZeroCheck",
        "cron_jobs.MissedRunsCheck",
        "cron_jobs.NoJobYetCheck",
        "not_understood.ManagedElsewhereCheck",
        "not_understood.NotUnderstoodCheck",
        "not_understood.ObjectMissingCheck",
        "circular_wait.CircularWaitCheck",
        "operator_status.SchedulingBlockedCheck",
        "operator_status.OperatorStatusCheck",
        "operator_status.ReportsFaultCheck",
        "operator_status.WarnsCheck",
        "pods_not_made.NoOperatorCheck",
        "pods_not_made.PodsNotMadeCheck",
        "pods_not_made.NoPodsCheck",
    ),
    Stage.QUEUE: (
        "kueue.not_queued.WorkloadElsewhereCheck",
        "kueue.stops.QueueStopsCheck",
        "kueue.not_queued.LeftoverWorkloadCheck",
        "kueue.topology.QueueTopologyCheck",
        "kueue.turn.QueueTurnCheck",
        "kueue.limits.QueueCoverageCheck",
        "kueue.limits.QueueLimitsCheck",
        "kueue.turn.QueueReservedCheck",
        "volcano.VolcanoQueueCheck",
        "kai.KaiQueueCheck",
        "gated_by_queue.GatedByQueue",
    ),
    Stage.CREATION: (
        "missing_objects.NamespaceTerminating",
        "missing_objects.ServiceAccountMissing",
        "missing_objects.PriorityClassMissing",
        "invalid_template.PriorityMismatch",
        "missing_objects.RuntimeClassMissing",
        "invalid_template.InvalidTemplate",
        "limit_range.OutsideLimitRange",
        "pod_security.PodSecurity",
        "webhooks.RefusedByWebhook",
        "resource_quota.QuotaNeedsResources",
        "quota_deadlock.QuotaDeadlock",
        "resource_quota.QuotaExceeded",
        "volume_claims.VolumeClaimsRefused",
        "webhooks.UnknownRefusal",
    ),
    Stage.SCHEDULING: (
        "scheduler_name.UnservedScheduler",
        "rollout.Rollout",
        "deadlock.Deadlock",
        "missing_resource.DeviceClassResources",
        "missing_resource.MissingResource",
        "missing_resource.GpuMemory",
        "evictions.KaiEviction",
        "terminating_pods.BlockedByTerminatingPods",
        "not_tried.NotTried",
        "evictions.WithheldPreemption",
        "reserved_for_others.ReservedForOthers",
        "no_room.NoRoom",
        "faulty_nodes.AvoidedNodes",
        "terminating_pods.StuckMembers",
        "own_reservation.OwnReservation",
        "faulty_nodes.FailingNodes",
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
        "node_faults.RejectedByKubelet",
        "node_faults.LostNode",
        "image_and_runtime.ImageNotPulled",
        "config_and_volumes.MissingConfiguration",
        "config_and_volumes.VolumeNotMounted",
        "image_and_runtime.RuntimeFails",
        "crash.CrashAtStart",
        "ended_leader.EndedLeader",
        "under_way.InitContainerRuns",
        "under_way.StartupInProgress",
    ),
}


@cache
def checks_of(stage: Stage, *, with_kueue: bool = True) -> tuple[Check, ...]:
    """Return the checks of `stage`. They are imported late, since most commands need few of them."""
    names = (name for name in _CHECKS[stage] if with_kueue or not name.startswith("kueue."))
    return tuple(_load_check(f"{__package__}.{stage}.{name}") for name in names)


@cache
def _load_check(path: str) -> Check:
    module, _, name = path.rpartition(".")
    check: Check = getattr(import_module(module), name)()
    return check
