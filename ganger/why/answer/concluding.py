"""Draws the Conclusions from a Case and from what its checks have found."""

from collections.abc import Sequence

from msgspec import UNSET, structs

from ganger.advising.not_judged import QUOTA
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.objects import Pod
from ganger.explaining.analysis import Analysis
from ganger.history.wait import WaitSummary, summarize_wait
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.findings.codes import Code, Trait, codes_with
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.interpreting.quota.answers import Admission
from ganger.why.answer.conclusions import Conclusions, SchedulingStatus, VerdictComparison
from ganger.why.answer.next_cause import with_next_cause
from ganger.why.answer.outlook import lasting_cause_first, with_figures_of_headlines
from ganger.why.answer.present_wait import present_wait_of
from ganger.why.answer.shown_stops import conclude_from_stops
from ganger.why.answer.status import first_finding_with_code, status_of
from ganger.why.answer.turn import wait_history_of_case, with_failed_attempts
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.group_names import group_display_names
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.stored import is_finished_or_remote
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.case.succeeded_group import describe_success, has_succeeded_earlier
from ganger.why.case.warnings import current_warnings, warnings_after_start
from ganger.why.checks.binding.chosen_nodes import has_chosen_node
from ganger.why.checks.reported_cause import with_reported_cause
from ganger.why.checks.started import has_started, job_pod_counts
from ganger.why.outlook.prospect import Prospect, prospect_of
from ganger.why.remedies.proving import RemedyResults


def conclusions_of(case: Case, remedied: RemedyResults) -> Conclusions:
    """Build a job's Conclusions. Detail level 0 omits the wait history and Kueue's admission."""
    findings, started = remedied.findings, has_started(case, remedied.findings)
    analysis = analysis_without_pods(case) if case.unit is None else case.unit.analysis
    if case.cached(has_succeeded_earlier):
        analysis = _analysis_after_success(case, analysis)
    status, admission = status_of(case, analysis, findings), _kueue_admission(case)
    if _is_refusal_disproved(case, status, findings):
        analysis = _without_refusal(analysis)
        status = status_of(case, analysis, findings)
    with_reported = with_reported_cause(case, findings)
    shown, prospect = shown_findings_and_prospect(case, findings)
    return Conclusions(
        analysis=analysis,
        status=status,
        findings=with_next_cause(shown, remedied.remedies),
        warnings=case.cached(warnings_after_start if started else current_warnings) if case.level else (),
        remedies=remedied.remedies
        or (with_reported[0].remedies if with_reported[:1] != list(findings[:1]) else ()),
        not_tried=remedied.not_tried,
        plugin_error=remedied.plugin_error,
        failures=remedied.failures,
        blame=remedied.blame,
        job=None if case.ref.kind in SCHEDULED_KINDS else job_pod_counts(case),
        started=started,
        outlook=UNSET if prospect is None else prospect.outlook,
        comparison=_compare_with_cluster_verdict(case, findings, is_quota_judged=admission is not None),
        admission=admission,
        wait=_wait_summary(case, status, with_reported, prospect) if case.level else WaitSummary(),
        stops=conclude_from_stops(case, findings, None if prospect is None else prospect.outlook),
        titles=group_display_names(case),
        is_terminating=_is_terminating_pod(case),
    )


def _is_refusal_disproved(case: Case, status: SchedulingStatus, findings: Sequence[Finding]) -> bool:
    """Whether another scheduler has chosen nodes for the Pods that ganger's dry run refuses."""
    if (unit := case.unit) is None or unit.is_scheduled_by_ganger or not unit.analysis.refused:
        return False
    is_chosen = status.verdict is VerdictKind.WAITING_ON_BINDING and has_chosen_node(case, findings)
    return is_chosen and all(each.refusal is None for each in findings)


def _without_refusal(analysis: Analysis) -> Analysis:
    return structs.replace(
        analysis,
        note="",
        quorum=analysis.quorum and structs.replace(analysis.quorum, placeable=None),
        refused=(),
        fitted=(),
        untried=(),
        placements=(),
        preemption=None,
        looks=(),
        proof=None,
        proof_by=None,
        missed=(),
    )


def _analysis_after_success(case: Case, analysis: Analysis) -> Analysis:
    """Return the analysis of a group that waits for nothing, whatever the scheduling queue has of it."""
    words = describe_success(case)
    return Analysis(
        object=analysis.object, at=analysis.at, verdict=VerdictKind.SCHEDULED, summary=words, note=words
    )


def _is_terminating_pod(case: Case) -> bool:
    pod = case.record
    return isinstance(pod, Pod) and pod.deletion is not None and pod.node is not None and not pod.terminal


def _wait_summary(
    case: Case, status: SchedulingStatus, findings: Sequence[Finding], prospect: Prospect | None
) -> WaitSummary:
    """Return the wait of the Pods that have no node. Until the job starts, it begins with the job's wait."""
    wait = _wait_for_nodes(case, status)
    waits_for_nodes = wait.since is not None
    if prospect is not None and (since := present_wait_of(case, findings, prospect.outlook).since):
        wait = wait._replace(since=rfc3339_micro(since))
    return with_failed_attempts(case, wait) if waits_for_nodes else wait


def _wait_for_nodes(case: Case, status: SchedulingStatus) -> WaitSummary:
    if case.record is None or is_finished_or_remote(case) or case.cached(has_succeeded_earlier):
        return WaitSummary()
    if status.verdict is VerdictKind.WAITING_ON_BINDING:
        return summarize_wait(case.cluster, case.state, case.record, has_nodes=True)
    return case.cached(wait_history_of_case)


def shown_findings_and_prospect(
    case: Case, findings: Sequence[Finding]
) -> tuple[list[Finding], Prospect | None]:
    """Return the findings of the answer, the headline first, and the prospect unless the job has started."""
    with_reported = with_reported_cause(case, findings)
    if not findings or has_started(case, findings):
        return with_reported, None
    prospect = prospect_of(case, findings)
    return lasting_cause_first(case, with_reported, prospect), prospect


def figured_findings_and_prospect(
    case: Case, findings: Sequence[Finding]
) -> tuple[list[Finding], Prospect | None]:
    """Return the same as `shown_findings_and_prospect`, with the figures of a full answer in each summary."""
    return shown_findings_and_prospect(case, with_figures_of_headlines(case, findings))


def analysis_without_pods(case: Case) -> Analysis:
    ref, parts = case.ref, case.job.parts
    uid = parts[0].uid if parts else ""
    return Analysis(
        object=ObjectRef(kind=ref.kind, namespace=ref.namespace, name=ref.name, uid=uid),
        at=LogMoment(position=case.state.position, time=rfc3339_micro(case.now)),
        verdict=VerdictKind.GATED,
        note="it has no Pods",
    )


def _kueue_admission(case: Case) -> Admission | None:
    queued = queued_workload(case) if case.level else None
    return None if queued is None or queued.admission.outcome == "unknown" else queued.admission


def _compare_with_cluster_verdict(
    case: Case, findings: Sequence[Finding], *, is_quota_judged: bool
) -> VerdictComparison:
    """Return whether ganger agrees with the cluster: on placement if Pods wait, else on the main cause."""
    unit = case.unit
    if unit is None or unit.scheduling_state is SchedulingState.DONE:
        headline = next((each for each in findings if each.is_blocking), None)
        if headline is None or headline.stage in (Stage.SCHEDULING, Stage.BINDING):
            return VerdictComparison()
        return VerdictComparison(headline.agrees)
    if unit.is_scheduled_by_ganger:
        return VerdictComparison()
    placing = [each for each in findings if each.stage is Stage.SCHEDULING and not each.is_about_unread]
    doubt, over = (
        first_finding_with_code(findings, Code.SCHEDULING_NOT_JUDGED),
        first_finding_with_code(findings, *codes_with(Trait.OF_GANG_QUEUE)),
    )
    judged = over or doubt or next((each for each in placing if each.agrees is not None), None)
    agrees = None if judged is None else judged.agrees
    not_judged = [name for each in placing for name in each.not_judged]
    if unit.scheduling_state is SchedulingState.NOT_ADMITTED and not (agrees or over or is_quota_judged):
        not_judged.append(QUOTA)
    return VerdictComparison(agrees, tuple(dict.fromkeys(not_judged)), voids_proof=doubt is not None)
