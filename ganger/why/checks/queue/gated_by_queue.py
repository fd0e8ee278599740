"""A gang that Kueue, Volcano or KAI gates, as far as their messages show."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import SUBMIT_AGAIN, Effect, Finding, Fix, Remedy, Stage
from ganger.interpreting.workloads.gang_systems.adapter import GangSystemAdapter
from ganger.interpreting.workloads.gang_systems.missing_quota import (
    parse_missing_quota,
    quota_clauses,
    quota_remedies,
)
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.retries import was_rejected_by_check
from ganger.why.case.kueue.stored import stored_workload_manifest
from ganger.why.case.same_cause import causes_in_messages
from ganger.why.case.scheduling_unit import SchedulingUnit
from ganger.why.checks.check import Check
from ganger.why.checks.common.program_logs import is_reason_forbidden
from ganger.why.checks.queue.gang_queue_verdicts import (
    borrowing_queue_clauses,
    is_blocked_by_gang_queue,
    passes_gang_queue_after_change,
)
lazy from ganger.why.checks.queue.kueue.preemption_loop import returning_victims


class QueueMessageCheck(Check):
    """A queue has not released the job.

    - `queue.notAdmitted`: The queue has not admitted the gang, for a reason that has no other code.
    - `queue.notReleased`: The gang is admitted, but its Pods still have the queue's scheduling gate. Kueue
      releases only whole slices of a pod set.
    """

    codes = (
        Code.QUEUE_QUOTA_EXCEEDED,
        Code.QUEUE_DEACTIVATED,
        Code.QUEUE_NOT_ADMITTED,
        Code.QUEUE_NOT_RELEASED,
        Code.QUEUE_NOT_JUDGED,
    )

    def run(self, case: Case) -> Iterator[Finding]:
        unit = case.unit
        if (
            unit is None
            or unit.is_scheduled_by_ganger
            or was_rejected_by_check(case)
            or is_blocked_by_gang_queue(case)
            or passes_gang_queue_after_change(case)
        ):
            return
        queued = queued_workload(case)
        if queued is not None and (queued.is_explained_by_model or returning_victims(queued)):
            return
        if (
            unit.reported.reports_volcano_queue_quota
            and unit.reported.gang_system is not None
            and not unit.reported.admitted
        ):
            yield _quota_or_capacity_finding(case, unit, unit.reported.gang_system)
        elif unit.reported.gating_system is not None:
            yield _gated_by_queue_finding(case, unit, unit.reported.gating_system)
        elif (
            unit.entity is not None and unit.reported.gang_system is not None and _message_blames_quota(unit)
        ):
            yield _over_quota_finding(case, unit, unit.reported.gang_system)


def _gated_by_queue_finding(case: Case, unit: SchedulingUnit, system: GangSystemAdapter) -> Finding:
    name, group, refusal = system.system, unit.group, unit.reported.last_refusal
    if unit.reported.admitted:
        if (outside := _incomplete_slice_finding(case, unit)) is not None:
            return outside
        released = f"{name} has admitted it, but has not released its Pods yet"
        return _waits_in_queue_finding(unit, Code.QUEUE_NOT_RELEASED, released, Effect.WAITS)
    if (
        group is not None
        and refusal is not None
        and (to_do := system.reactivation_advice(group.name, refusal.words.reason))
    ):
        found = _waits_in_queue_finding(
            unit, Code.QUEUE_DEACTIVATED, f"its Workload is deactivated, so {name} will not retry it"
        )
        return replace(found, clauses=((f"to run it, {to_do}",),))
    if _message_blames_quota(unit):
        return _over_quota_finding(case, unit, system)
    if unit.reported.waits_for_capacity:
        found = _waits_in_queue_finding(
            unit,
            Code.QUEUE_NOT_ADMITTED,
            f"{name} has not admitted it, because it found too little free capacity in the cluster",
            Effect.WAITS,
        )
        return replace(found, clauses=borrowing_queue_clauses(case))
    why = f"{name} has not admitted it to {_name_of_queue(case, unit)}"
    if is_reason_forbidden(case, Stage.QUEUE):
        why += ", and gives its reason in a Workload, which you may not list"
    elif not _last_refusal_message(unit):
        why += ", and has not said why"
    if (quorum := unit.logged_analysis.quorum) is not None and 0 < quorum.created < quorum.min_count:
        has_finished = any(pod.terminal for pod in case.job.pods)
        verbs = ("has not finished", "have not finished") if has_finished else ("exists", "exist")
        exist = f"{quorum.created} of its {quorum.min_count} Pods {by_count(quorum.created, *verbs)}"
        return _waits_in_queue_finding(
            unit, Code.QUEUE_NOT_ADMITTED, f"only {exist}, and {name} waits for all of them"
        )
    if unit.is_fork and system.schedules and not _last_refusal_message(unit):
        return _waits_in_queue_finding(unit, Code.QUEUE_NOT_JUDGED, why, Effect.UNKNOWN)
    return replace(_waits_in_queue_finding(unit, Code.QUEUE_NOT_ADMITTED, why), is_unmodelled=True)


def _incomplete_slice_finding(case: Case, unit: SchedulingUnit) -> Finding | None:
    """Return a finding if the remainder of a pod set stays gated, since Kueue places whole slices only.

    Source: Kueue, pkg/cache/scheduler/tas_flavor_snapshot.go (`count / sliceSize`).
    """
    for pod_set in (stored_workload_manifest(case) or {}).get("spec", {}).get("podSets", ()):
        request, count = pod_set.get("topologyRequest", {}), pod_set.get("count", 1)
        size = request.get("podSetSliceSize") if request.get("podSetSliceRequiredTopology") else None
        if not (isinstance(size, int) and isinstance(count, int) and size > 0):
            continue
        if 0 < sum(bool(pod.spec.gates) for pod in unit.pods) <= count % size:
            name = f"pod set {pod_set.get('name', 'main')}"
            pods, whole = count_noun(count, "Pod"), count - count % size
            change = f"make the number of Pods in {name} a multiple of kueue.x-k8s.io/podset-slice-size"
            return Finding(
                code=Code.QUEUE_NOT_RELEASED,
                status=Effect.BLOCKS,
                summary=(f"{name} has {pods}, which is not a multiple of its slice size {size}",),
                clauses=((f"Kueue has admitted it, but releases only whole slices ({whole} of {pods})",),),
                remedies=(Remedy(kind=Fix.CHANGE_TEMPLATE, phrase=(change, SUBMIT_AGAIN)),),
            )
    return None


def _last_refusal_message(unit: SchedulingUnit) -> str:
    """Return the message of the queue's last logged refusal, even in a what-if; empty if there is none.

    Only the messages of the queue are known here, so no change in a what-if lifts the refusal.
    """
    return "" if unit.reported.last_refusal is None else unit.reported.last_refusal.words.message


def _message_blames_quota(unit: SchedulingUnit) -> bool:
    return CauseKind.QUOTA in causes_in_messages([_last_refusal_message(unit)])


def _quota_or_capacity_finding(case: Case, unit: SchedulingUnit, system: GangSystemAdapter) -> Finding:
    """Return the finding for Volcano's quota message, which can also mean that the cluster is full.

    Used when the Queue objects do not explain the message. No test can then show whether a change lifts the
    refusal, so in a what-if the finding is "cannot tell".
    """
    found = _over_quota_finding(case, unit, system)
    if unit.is_fork:
        return replace(found, code=Code.QUEUE_NOT_JUDGED, status=Effect.UNKNOWN)
    return replace(
        found, clauses=(*found.clauses, ("it reports the same if the cluster is too small or too full",))
    )


def _over_quota_finding(case: Case, unit: SchedulingUnit, system: GangSystemAdapter) -> Finding:
    found = _waits_in_queue_finding(
        unit,
        Code.QUEUE_QUOTA_EXCEEDED,
        f"{system.system} reports too little quota in {_name_of_queue(case, unit)}",
    )
    if not (lacking := parse_missing_quota(_last_refusal_message(unit))):
        return replace(found, is_unmodelled=True)
    summary, *clauses = quota_clauses(lacking)
    return replace(
        found,
        never=all(each.quota is not None for each in lacking),
        is_unmodelled=any(each.quota is None for each in lacking),
        summary=summary,
        clauses=tuple(clauses),
        remedies=tuple(Remedy(kind=Fix.RAISE_QUOTA, phrase=each) for each in quota_remedies(lacking)),
    )


def _name_of_queue(case: Case, unit: SchedulingUnit) -> str:
    """Return `Queue research` or `LocalQueue gpu` as the gang's own object names it; else `its queue`."""
    if name := (stored_workload_manifest(case) or {}).get("spec", {}).get("queueName"):
        return f"LocalQueue {name}"
    for kind in (VOLCANO_POD_GROUP, KAI_POD_GROUP):
        manifest = None if unit.group is None else case.get(kind, unit.group.name)
        if name := (manifest or {}).get("spec", {}).get("queue"):
            return f"Queue {name}"
    return "its queue"


def _waits_in_queue_finding(
    unit: SchedulingUnit, code: str, summary: str, status: Effect = Effect.BLOCKS
) -> Finding:
    return Finding(code=code, status=status, summary=(summary,), said=unit.reported.refusal_quote)
