"""Whether there is room for a job that has not come to the scheduler yet."""

from collections.abc import Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from ganger.advising.not_judged import (
    ASSUMED_VICTIMS,
    UNREAD_PODS,
    may_have_other_victims,
    unmodelled_factors_clause,
)
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import POD_GROUP
from ganger.explaining.analysis import Analysis
from ganger.explaining.explain import explain
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.describing.figures.verdicts import FITS_NOW
from ganger.interpreting.describing.next_try import describe_min_count_shortfall
from ganger.interpreting.findings.codes import Code, Trait, codes_with
from ganger.interpreting.findings.finding import Effect, Finding, Refusal, Stage
from ganger.interpreting.findings.shortage import NodeShortage
from ganger.interpreting.workloads.read_scope import lacks_other_namespaces
from ganger.trial.dry_run_scheduler import DryRunDecision
from ganger.why.case.case import Case
from ganger.why.case.dry_run import DryRunCycle
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.scheduling_unit import SchedulingState, SchedulingUnit
from ganger.why.checks.check import Check
from ganger.why.checks.scheduling.agreement import with_agreement
from ganger.why.checks.scheduling.scheduler_rules import scheduler_rule_findings
from ganger.why.checks.scheduling.unplaced_pods import with_cause_of_refusal
lazy from ganger.why.case.kueue.placing import node_restricting_flavors
lazy from ganger.why.case.planned_pods import PlannedJob, plan_job_with_all_pods
lazy from ganger.why.case.room_once_admitted import (
    dry_run_once_admitted,
    total_shortage_of_gated_gang,
    unknown_room_reason,
)
lazy from ganger.why.checks.scheduling.shared_disks import shared_disk_findings

_LEADER_AND_FOLLOWERS: Final = "its leader and the Pods that follow it"


class SharedDiskCheck(Check):
    """Pods of the job share a ReadWriteOnce volume, and need several nodes. The scheduler binds them, but
    only one node can attach it. See docs/reference/volumes-and-devices.md#pods-that-share-a-volume.
    """

    codes = (Code.SCHEDULING_SHARED_DISK,)

    def applies(self, case: Case) -> bool:
        return case.state.observed is not None and bool(case.state.volumes.claims) and not case.needs_one_pod

    def run(self, case: Case) -> Iterator[Finding]:
        if case.job.missing or any(pod.spec.volumes for pod in case.job.pods):
            yield from shared_disk_findings(case)


class FitOnceAdmittedCheck(Check):
    """Looks ahead to the scheduling of all Pods of the job.

    - `scheduling.room`: Says whether all Pods of the job would fit, including Pods that are queued or do not
      exist yet. The status is `cleared`, `wouldBlock` or `unknown`. It is `blocks` if free capacity is all
      that the job lacks.
    - `scheduling.roomByPreemption`: The job's Pods would fit if Pods of lower priority were preempted.
      Volcano does not preempt for a gang that it has not admitted.
    """

    codes = (Code.SCHEDULING_ROOM, Code.SCHEDULING_ROOM_BY_PREEMPTION)

    def applies(self, case: Case) -> bool:
        """Return False when listing all jobs if an earlier stage blocks this one: the check is costly."""
        if case.shared is None:
            return True
        unit = case.unit
        return (
            unit.reported.waits_for_capacity if unit and unit.reported.gating_system else not case.job.missing
        )

    def run(self, case: Case) -> Iterator[Finding]:
        for found in self._compute_fit_findings(case):
            if found.status is Effect.CLEARED and lacks_other_namespaces(case.state, for_certain=True):
                yield _cannot_tell_finding(unmodelled_factors_clause([UNREAD_PODS]), (UNREAD_PODS,))
            elif found.status is not Effect.CLEARED or not scheduler_rule_findings(case):
                yield found

    def _compute_fit_findings(self, case: Case) -> Iterator[Finding]:
        unit, job = case.unit, case.job
        standing = SchedulingState.DONE if unit is None else unit.scheduling_state
        if unit is not None and unit.reported.gating_system is not None and unit.group is not None:
            if unit.is_fork or job.missing or not _lacks_members(unit):
                status = Effect.BLOCKS if unit.reported.waits_for_capacity else Effect.WOULD_BLOCK
                yield from _planned_pods_fit_findings(case, status)
        elif standing in (SchedulingState.REFUSED, SchedulingState.UNKNOWN) or (
            job.needed and len(job.bound) >= job.needed
        ):
            return
        elif job.missing:
            is_refused = unit is not None and unit.reported.refuses_leaders_with_followers
            yield from _planned_pods_fit_findings(case, Effect.BLOCKS if is_refused else Effect.WOULD_BLOCK)
        elif unit is not None and standing is SchedulingState.FITS and len(unit.pods) < len(job.pending):
            # Its first Pod fits. That proves nothing about the others.
            yield from (each for each in _planned_pods_fit_findings(case, Effect.BLOCKS) if each.needs_change)


def _lacks_members(unit: SchedulingUnit) -> bool:
    quorum = unit.logged_analysis.quorum
    if quorum is None or unit.group is None:
        return True
    return bool(quorum.created and describe_min_count_shortfall(unit.state, unit.group))


def _planned_pods_fit_findings(case: Case, status: Effect) -> Iterator[Finding]:
    """Yield whether all the job's Pods, even uncreated ones, would fit. If not, the finding has `status`."""
    plan = plan_job_with_all_pods(case)
    unit = case.unit
    is_gated = unit is not None and not unit.is_fork and unit.group and unit.reported.gating_system
    dry_run = dry_run_once_admitted(case) if is_gated else None
    opinion = dry_run.opinion if dry_run else _decide_plan(plan)
    if unknown := unknown_room_reason(case, opinion):
        causes = codes_with(Trait.FAULT_OF_TEMPLATE) if plan.reason else ()
        yield replace(_cannot_tell_finding(*unknown), ends_with=causes)
    elif opinion is None:
        if shortage := total_shortage_of_gated_gang(case):
            yield _build_room_finding(status, shortage)
    elif not opinion.refuses:
        yield _fits_finding(case, plan, opinion, dry_run)
    elif victims := opinion.decision.attempt.victims:
        finding = _room_by_preemption_finding(len(victims), status, dry_run)
        if may_have_other_victims(case.state, case.job):
            finding = replace(finding, clauses=(*finding.clauses, (ASSUMED_VICTIMS,)))
        yield finding
    else:
        analysis = dry_run.refusal_analysis if dry_run else _analyze_refusal(case, opinion)
        finding = _with_cause(case, _no_room_finding(case, plan, opinion, status), analysis)
        yield with_agreement(case, finding, partial(_agreement_with_queue, dry_run))


def _decide_plan(plan: PlannedJob) -> DryRunDecision | None:
    if plan.entity is None or plan.entity.gate is not None:
        return None
    before = plan.trial.state
    decision = plan.trial.decide(plan.entity)
    if decision.attempt.outcome == "scheduled" or decision.attempt.victims:
        return DryRunDecision(before, before, decision)
    return DryRunDecision(before, plan.trial.fork().apply_events([decision.attempt]).state, decision)


def _analyze_refusal(case: Case, opinion: DryRunDecision) -> Analysis:
    entity = Ref.parse(opinion.decision.attempt.entity)
    return explain(opinion.after, entity.kind, entity.key, now=case.now, attempt=opinion.as_recorded_attempt)


def _agreement_with_queue(dry_run: DryRunCycle | None) -> bool | None:
    """Return True if ganger confirms the queue's refusal. It never disagrees: a queue has other reasons."""
    return True if dry_run and dry_run.agrees_with_scheduler else None


def _gating_scheduler(dry_run: DryRunCycle | None) -> str:
    """Return the name of the system that gates the gang if it also places the Pods, as Volcano does."""
    system = None if dry_run is None else dry_run.reported.gating_system
    return system.system if system is not None and system.schedules else ""


def _fits_finding(
    case: Case, plan: PlannedJob, opinion: DryRunDecision, dry_run: DryRunCycle | None
) -> Finding:
    fits = opinion.fitting_pods_text
    if plan.is_led:
        summary = f"{_LEADER_AND_FOLLOWERS} would fit on the nodes"
        return _build_room_finding(Effect.CLEARED, summary, (f"{fits}, and those that follow",))
    queued = queued_workload(case)
    is_judged_in_queue = queued is not None and bool(queued.objects.flavors)
    if dry_run and not is_judged_in_queue and (fields := dry_run.unmodelled_fields_reason):
        return _cannot_tell_finding(
            f"{fits} by the rules that ganger models, but {fields.text}", fields.names
        )
    finding = _build_room_finding(Effect.CLEARED, _describe_how_many_pods_fit(opinion), (fits,))
    if dry_run and not (_gating_scheduler(dry_run) or dry_run.reported.waits_for_capacity):
        return finding  # the nodes of an earlier moment cannot confirm a refusal for quota
    finding = replace(finding, agrees=_agreement_with_queue(dry_run))
    if finding.agrees and (scheduler := _gating_scheduler(dry_run)):
        summary = f"{FITS_NOW}, but {scheduler} has not admitted it since rejecting it"
        return replace(finding, code=Code.SCHEDULING_FITS_NOW, summary=(summary,))
    return finding


def _no_room_finding(case: Case, plan: PlannedJob, opinion: DryRunDecision, status: Effect) -> Finding:
    summary = (
        f"{_LEADER_AND_FOLLOWERS} would not fit on the nodes"
        if plan.is_led
        else _describe_how_many_pods_fit(opinion, "remaining Pod" if case.job.bound else "Pod")
    )
    if flavors := _restricting_flavors(case):  # the nodes of another flavor may have room
        clause = (f"only the nodes of its flavor {flavors} count",)
        return _build_room_finding(status, f"{summary} in flavor {flavors}", clause)
    return _build_room_finding(status, summary)


def _with_cause(case: Case, finding: Finding, analysis: Analysis) -> Finding:
    """Add the cause. A taint, selector or topology for which Kueue refuses the job is not said twice."""
    finding = with_cause_of_refusal(case, finding, analysis)
    kind = analysis.cause and analysis.cause.kind
    finding = replace(finding, later_code=f"scheduling.{kind}" if kind else "")
    if kind is CauseKind.TOPOLOGY and _lacks_domain_in_kueue_too(case, finding):
        return replace(finding, ends_with=(*finding.ends_with, Stage.QUEUE))
    if kind is CauseKind.TAINTS:
        return replace(finding, ends_with=(Code.QUEUE_NO_FLAVOR, Code.QUEUE_TOPOLOGY))
    return replace(finding, ends_with=(Code.QUEUE_NO_FLAVOR,)) if kind is CauseKind.AFFINITY else finding


def _lacks_domain_in_kueue_too(case: Case, finding: Finding) -> bool:
    """Whether `finding` is about a topology domain, and Kueue admits the job only once a domain has room."""
    if not (isinstance(finding.shortage, NodeShortage) and finding.shortage.topology):
        return False
    queued = queued_workload(case)
    return queued is not None and queued.admission.no_topology


def _restricting_flavors(case: Case) -> str:
    if (queued := queued_workload(case)) is None:
        return ""
    return " and ".join(node_restricting_flavors(queued))


def _describe_how_many_pods_fit(opinion: DryRunDecision, noun: str = "Pod") -> str:
    """Return text like `only 1 of its 2 Pods would fit`."""
    decision = opinion.decision
    wanted = len(decision.pods)
    leaves = (each for each in decision.attempt.groups if each.group.startswith(f"{POD_GROUP}/"))
    fit = len(decision.bindings) or sum(each.placed for each in leaves)
    pods = noun if wanted == 1 else f"{wanted} {noun}s"
    if not opinion.refuses and fit >= wanted:
        return f"its {pods} would fit on the nodes"
    if 0 < fit < wanted:
        return f"only {fit} of its {pods} would fit"
    return f"its {pods} would not fit"


def _room_by_preemption_finding(victims: int, status: Effect, dry_run: DryRunCycle | None) -> Finding:
    scheduler = _gating_scheduler(dry_run)
    caveat = f", and {scheduler} does not preempt for a gang that it has not admitted" if scheduler else ""
    return Finding(
        code=Code.SCHEDULING_ROOM_BY_PREEMPTION,
        status=status if scheduler else Effect.CLEARED,
        refusal=Refusal.BY_NODES,
        summary=(
            f"it would fit only after preempting {count_noun(victims, 'Pod')} of lower priority{caveat}",
        ),
        agrees=_agreement_with_queue(dry_run),
    )


def _cannot_tell_finding(why: str, names: tuple[str, ...] = ()) -> Finding:
    return replace(
        _build_room_finding(Effect.UNKNOWN, "ganger cannot tell whether its Pods would fit", (why,)),
        not_judged=names,
    )


def _build_room_finding(status: Effect, summary: str, *clauses: Phrase) -> Finding:
    finding = Finding(code=Code.SCHEDULING_ROOM, status=status, summary=(summary,), clauses=clauses)
    return replace(finding, refusal=Refusal.BY_NODES) if finding.needs_change else finding
