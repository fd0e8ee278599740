"""All checks, by module and class. Of equally grave findings, the first is the headline."""

from functools import cache
from importlib import import_module
from typing import Final

from ganger.interpreting.findings.finding import Stage
from ganger.why.checks.check import Check

_CHECKS: Final[dict[Stage, tuple[str, ...]]] = {
    Stage.CONTROLLER: (
        "ended.JobDeletedCheck",
        "ended.JobEndedCheck",
        "failed_group.GroupPodsFailedCheck",
        "lost_ray_job.LostRayJobCheck",
        "stray_pods.StrayPodsCheck",
        "suspended.SuspendedCheck",
        "suspended.ScaledToZeroCheck",
        "cron_jobs.MissedRunsCheck",
        "cron_jobs.CronJobHasNoJobCheck",
        "not_understood.ManagedByOtherControllerCheck",
        "not_understood.UnreadOrUnparsedJobCheck",
        "not_understood.MissingTemplateSourceCheck",
        "circular_wait.PodCreationCycleCheck",
        "operator_status.SchedulingBlockedConditionCheck",
        "refused_objects.RefusedObjectCheck",
        "operator_status.OperatorStatusCheck",
        "operator_status.GenericControllerFaultCheck",
        "operator_status.ControllerWarningEventCheck",
        "pods_not_made.NoOperatorCheck",
        "pods_not_made.PodsNotCreatedCheck",
        "pods_not_made.GenericJobWithoutPodsCheck",
    ),
    Stage.QUEUE: (
        "kueue.not_queued.FinishedOrRemoteWorkloadCheck",
        "kueue.rejected.RejectedWorkloadCheck",
        "controller_down.QueueControllerDownCheck",
        "kueue.stops.WorkloadPreconditionsCheck",
        "kueue.turn.OverdueEvictionCheck",
        "kueue.not_queued.LeftoverWorkloadCheck",
        "kueue.topology.KueueTopologyCheck",
        "kueue.turn.BehindOtherWorkloadCheck",
        "kueue.limits.UncoveredResourceCheck",
        "kueue.limits.KueueQuotaCheck",
        "kueue.preemption_loop.PreemptionLoopCheck",
        "kueue.turn.HasQuotaNotAdmittedCheck",
        "volcano.VolcanoQueueCheck",
        "kai.KaiQueueCheck",
        "gated_by_queue.QueueMessageCheck",
    ),
    Stage.CREATION: (
        "missing_objects.NamespaceTerminatingCheck",
        "missing_objects.MissingServiceAccountCheck",
        "missing_objects.MissingPriorityClassCheck",
        "invalid_template.PriorityMismatchCheck",
        "missing_objects.MissingRuntimeClassCheck",
        "invalid_template.InvalidTemplateCheck",
        "limit_range.OutsideLimitRangeCheck",
        "pod_security.PodSecurityCheck",
        "webhooks.RefusedByWebhookCheck",
        "resource_quota.QuotaRequiresResourcesCheck",
        "quota_deadlock.QuotaDeadlockCheck",
        "resource_quota.QuotaExceededCheck",
        "volume_claims.VolumeClaimsRefusedCheck",
        "webhooks.UnknownRefusalCheck",
    ),
    Stage.SCHEDULING: (
        "scheduler_name.AbsentSchedulerCheck",
        "rollout.StalledRolloutCheck",
        "deadlock.NodeDeadlockCheck",
        "missing_resource.DeviceClassResourceCheck",
        "missing_resource.MissingResourceCheck",
        "missing_resource.KaiGpuMemoryCheck",
        "evictions.EvictedByKaiCheck",
        "terminating_pods.BlockedByTerminatingPodsCheck",
        "not_tried.NotAttemptedCheck",
        "evictions.PausedPreemptionCheck",
        "unsupported_claims.UnsupportedClaimsCheck",
        "reserved_for_others.ReservedForOthersCheck",
        "min_resources.MinResourcesCheck",
        "kai_node_pool.KaiNodePoolCheck",
        "no_room.PodsDoNotFitCheck",
        "faulty_nodes.AvoidedNodesCheck",
        "terminating_pods.OwnPodsStuckTerminatingCheck",
        "own_reservation.OwnReservationCheck",
        "faulty_nodes.UnhealthyNodeTaintCheck",
        "autoscaler.AutoscalerReportCheck",
        "fits.FitsOrCannotTellCheck",
        "room_ahead.SharedDiskCheck",
        "room_ahead.FitOnceAdmittedCheck",
    ),
    Stage.BINDING: (
        "claims.ClaimsNotReadyCheck",
        "failed.FailedBindingCheck",
        "kai_binder.UnboundByKaiBinderCheck",
        "short_gang.GangBelowMinimumCheck",
    ),
    Stage.STARTUP: (
        "node_faults.RejectedByKubeletCheck",
        "node_faults.LostNodeCheck",
        "image_and_runtime.ImageNotPulledCheck",
        "config_and_volumes.MissingConfigMapOrSecretCheck",
        "config_and_volumes.VolumeNotMountedCheck",
        "image_and_runtime.RuntimeFailureCheck",
        "crash.CrashAtStartCheck",
        "ended_leader.EndedLeaderCheck",
        "under_way.InitContainerRunningCheck",
        "under_way.StartupInProgressCheck",
        "running_pods.RunningPodsCheck",
    ),
}

_OF_OTHER_SCHEDULERS: Final = ("min_resources.", "kai_node_pool.")


@cache
def checks_of(
    stage: Stage, *, with_kueue: bool = True, with_other_schedulers: bool = True
) -> tuple[Check, ...]:
    """Return the checks of `stage`. They are imported late, since most commands need few of them."""
    left_out = (
        *(() if with_kueue else ("kueue.",)),
        *(() if with_other_schedulers else _OF_OTHER_SCHEDULERS),
    )
    names = (name for name in _CHECKS[stage] if not name.startswith(left_out))
    return tuple(_load_check(f"{__package__}.{stage}.{name}") for name in names)


@cache
def _load_check(path: str) -> Check:
    module, _, name = path.rpartition(".")
    check: Check = getattr(import_module(module), name)()
    return check
