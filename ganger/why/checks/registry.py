"""All checks, by the names of their modules. Of equally grave findings, the first is the headline."""

from functools import cache
from importlib import import_module
from typing import Final

from ganger.domain.findings.finding import Stage
from ganger.why.checks.check import Check

_MODULES: Final[dict[Stage, tuple[str, ...]]] = {
    Stage.CONTROLLER: (
        "deleted",
        "ended",
        "suspended",
        "scaled_to_zero",
        "missed_runs",
        "no_job_yet",
        "managed_elsewhere",
        "not_understood",
        "circle",
        "scheduling_blocked",
        "operator_status",
        "reports_fault",
        "warns",
        "no_operator",
        "pods_not_made",
        "no_pods",
    ),
    Stage.QUEUE: (
        "kueue.elsewhere",
        "kueue.stops",
        "kueue.leftover",
        "kueue.topology",
        "kueue.turn",
        "kueue.coverage",
        "kueue.limits",
        "kueue.reserved",
        "volcano",
        "kai",
        "held",
    ),
    Stage.CREATION: (
        "namespace_terminating",
        "service_account",
        "priority_class",
        "priority_mismatch",
        "runtime_class",
        "invalid_template",
        "limit_range",
        "pod_security",
        "webhooks",
        "quota_needs_resources",
        "quota_deadlock",
        "quota_exceeded",
        "unknown_refusal",
    ),
    Stage.SCHEDULING: (
        "scheduler_name",
        "rollout",
        "deadlock",
        "class_resources",
        "missing_resource",
        "gpu_memory",
        "kai_eviction",
        "stuck_holders",
        "not_tried",
        "withheld_preemption",
        "kept_off",
        "no_room",
        "avoided_nodes",
        "stuck_members",
        "own_room",
        "failing_nodes",
        "autoscaler",
        "fits",
        "room_ahead",
    ),
    Stage.BINDING: (
        "claims",
        "failed",
        "kai_binder",
        "short_gang",
    ),
    Stage.STARTUP: (
        "rejected",
        "lost_node",
        "image",
        "configuration",
        "mount",
        "runtime",
        "crash",
        "ended_leader",
        "init_waits",
        "under_way",
    ),
}


@cache
def checks_of(stage: Stage, *, with_kueue: bool = True) -> tuple[Check, ...]:
    """The `CHECK` of each module. They are imported late, since most commands need few of them."""
    names = (name for name in _MODULES[stage] if with_kueue or not name.startswith("kueue."))
    return tuple(import_module(f"{__package__}.{stage}.{name}").CHECK for name in names)
