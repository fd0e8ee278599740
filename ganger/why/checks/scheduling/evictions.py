"""Evictions: the preemption of a job is withheld, or KAI has evicted the job itself."""

from collections.abc import Iterator, Sequence

from ganger.domain.events import PodEvicted
from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.kube.times import rfc3339
from ganger.domain.objects import Pod
from ganger.history.history import newest_event_of
from ganger.interpreting.describing.stop_words import describe_kai_action, describe_kai_eviction
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.findings.stops import StopCause
from ganger.interpreting.workloads.reporters.kai import EVICT
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.scheduling_unit import SchedulingState, SchedulingUnit
from ganger.why.checks.binding.kai_binder import kai_last_start_time, kai_pod_groups
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import untested_remedy
from ganger.why.checks.common.program_logs import time_without_progress_us
from ganger.why.checks.scheduling.undone_preemption import (
    Intruder,
    describe_intruders,
    pods_that_undid_preemption,
)
from ganger.why.checks.scheduling.unplaced_pods import refusal_cause_clauses
from ganger.why.checks.scheduling.unsupported_claims import unsupported_claims_reason
from ganger.why.checks.started import enough_pods_are_bound
from ganger.worker.object_views import record_of


class PausedPreemptionCheck(Check):
    """Finds a job that could preempt but does not, because its preemption is paused.

    - `scheduling.preemptionPaused`: The job has evicted Pods, but lost the freed capacity, so the policy
      `gpu` pauses its preemption. The answer names the Pods that are in its way, if ganger
      has seen them arrive.
      See docs/reference/gpu-policy.md#when-things-fail.
    """

    codes = (Code.SCHEDULING_PREEMPTION_PAUSED,)

    def run(self, case: Case) -> Iterator[Finding]:
        if (unit := case.unit) is None:
            return
        if (until := case.cached(_preemption_pause_end)) is not None:
            yield _preemption_paused_finding(unit, until, case.cached(pods_that_undid_preemption))


def is_preemption_paused(case: Case) -> bool:
    return case.cached(_preemption_pause_end) is not None


def was_evicted_for_job(case: Case, unit: SchedulingUnit, victim: Pod) -> bool:
    """Whether `victim` ends because of this job. Of another scheduler, only its nominations tell that."""
    if victim.disruption is None or victim.disruption.reason != PREEMPTED:
        return False
    if not unit.is_scheduled_by_ganger:
        return any(pod.nominated == victim.node for pod in case.job.pending)
    own = {unit.state.entity_name(pod) for pod in (*unit.pods, *case.job.pending)}
    with left_out_if_unreadable():
        stored = newest_event_of(
            case.cluster.log, PodEvicted.__name__, victim.subject, until=unit.state.position
        )
        evicted = None if stored is None else case.cluster.event(stored.position).payload
        return isinstance(evicted, PodEvicted) and evicted.preemptor in own
    return False


def is_preemption_withheld(case: Case) -> bool:
    return is_preemption_paused(case) or case.cached(unsupported_claims_reason) is not None


def is_preemption_overdue(case: Case) -> bool:
    """Return True if the job's scheduler could have preempted for minutes, and has not.

    A copy has the same scheduler, so no test of a remedy may rely on a preemption then.
    """
    real = case.original or case
    if real.ref.kind in SCHEDULED_KINDS and record_of(real.state, real.ref.kind, real.ref.key) is None:
        return False
    if not real.job.pending or not time_without_progress_us(real):
        return False
    return real.unit is not None and real.unit.preempts_only_in_dry_run


def _preemption_pause_end(case: Case) -> str | None:
    unit = case.unit
    if unit is None or unit.scheduling_state not in (SchedulingState.REFUSED, SchedulingState.FITS):
        return None
    if case.state.is_observe_only:
        return unit.reported.preemption_paused_until
    until = unit.analysis.paused_until if unit.scheduling_state is SchedulingState.REFUSED else None
    return None if until is None else rfc3339(until)


def _preemption_paused_finding(unit: SchedulingUnit, until: str, intruders: Sequence[Intruder]) -> Finding:
    lacks = (
        refusal_cause_clauses(unit.analysis)[:1] if unit.scheduling_state is SchedulingState.REFUSED else ()
    )
    return Finding(
        code=Code.SCHEDULING_PREEMPTION_PAUSED,
        status=Effect.WAITS,
        summary=(f"its preemption is paused until {until} because it lost the capacity that it had freed",),
        clauses=(
            *describe_intruders(intruders),
            *lacks,
            ("it starts earlier if enough capacity becomes free",),
        ),
        said=unit.reported.refusal_quote,
        remedies=_remedies_against(intruders),
    )


def _remedies_against(intruders: Sequence[Intruder]) -> tuple[Remedy, ...]:
    if not intruders:
        look = (
            "find out what takes the freed nodes; if it is another scheduler, keep its Pods off with a taint"
        )
        return untested_remedy(Fix.PROTECT_NODES, look)
    if any(each.is_foreign for each in intruders):
        taint = "use a taint to keep Pods that ganger does not schedule off the nodes that it needs"
        return untested_remedy(Fix.PROTECT_NODES, taint)
    return ()


class EvictedByKaiCheck(Check):
    """KAI evicted the job in favor of the named job.

    Only the Event `Evict` of the PodGroup shows this, so ganger knows it only until that Event expires.
    Source: KAI 0.17.0, pkg/scheduler/cache/status_updater/default_status_updater.go.
    """

    codes = (Code.SCHEDULING_EVICTED,)

    def run(self, case: Case) -> Iterator[Finding]:
        gangs = list(kai_pod_groups(case))
        if not (gangs and _needs_more_bound_pods(case)):
            return
        may_be_evicted = case.shared is None or any(map(kai_last_start_time, gangs))
        if not (may_be_evicted and (stops := case.read_stops().stops)):
            return
        stop = stops[-1]
        if stop.said is None or stop.said.reason != EVICT or stop.at < min(map(kai_last_start_time, gangs)):
            return
        is_preemption = stop.cause is StopCause.PREEMPTED_BY_SCHEDULER
        yield Finding(
            code=self.codes[0],
            status=Effect.WAITS,
            summary=describe_kai_eviction(stop),
            clauses=((describe_kai_action(stop),),),
            said=stop.said,
            is_detail=is_preemption and case.shared is None,  # the headline has it
        )


def _needs_more_bound_pods(case: Case) -> bool:
    facts = case.job.parts[0].facts if case.job.parts else None
    return not enough_pods_are_bound(case) and not (facts and facts.succeeded is not None)
