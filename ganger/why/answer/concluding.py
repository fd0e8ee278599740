"""Draws the Conclusions from a Case and from what its checks have found."""

from collections.abc import Sequence
from typing import Final

from msgspec import UNSET

from ganger.advising.not_judged import QUOTA
from ganger.domain.describing.figures import LogMoment, ObjectRef, VerdictKind
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.phrase import joined
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.quota.answers import Admission
from ganger.history.wait import Wait, wait_of
from ganger.why.answer.conclusions import Comparison, Conclusions
from ganger.why.answer.outlook import wait_in
from ganger.why.answer.status import OF_GANG_QUEUES, first_of, status_of
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.group_names import titles_in_cluster
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.stored import needs_no_room
from ganger.why.case.scheduling_unit import Standing
from ganger.why.case.warnings import warnings_about
from ganger.why.checks.outlook import outlook_of
from ganger.why.checks.started import counts_of, has_started
from ganger.why.checks.told_cause import with_told_cause
from ganger.why.explaining.analysis import Analysis
from ganger.why.remedies.proving import Remedied

_NO_ROOM: Final = "there is no room for it: "
_LEADS: Final = {Effect.CLEARED: "there is room for it: ", Effect.UNKNOWN: "cannot tell: "}
"""The field `finding` has no status beside it, so it says that in words."""


def conclusions_of(case: Case, found: Remedied) -> Conclusions:
    """At level 0 they lack the wait and Kueue's admission."""
    findings, started = found.findings, has_started(case, found.findings)
    analysis = _without_pods(case) if case.unit is None else case.unit.analysis
    status, admission, wait = status_of(case, analysis, findings), _admission(case), Wait()
    if case.level and case.record is not None and not needs_no_room(case):
        has_nodes = status.verdict is VerdictKind.WAITING_ON_BINDING
        wait = (
            wait_of(case.cluster, case.state, case.record, has_nodes=True)
            if has_nodes
            else case.once(wait_in)
        )
    told = with_told_cause(case, findings)
    return Conclusions(
        analysis=analysis,
        status=status,
        findings=told,
        warnings=() if started or not case.level else case.once(warnings_about),
        remedies=found.remedies or (told[0].remedies if told[:1] != list(findings[:1]) else ()),
        not_tried=found.not_tried,
        plugin_error=found.plugin_error,
        failures=found.failures,
        job=None if case.ref.kind in SCHEDULED_KINDS else counts_of(case),
        started=started,
        outlook=UNSET if started or not findings else outlook_of(case, findings),
        comparison=_comparison(case, findings, is_quota_judged=admission is not None),
        admission=admission,
        wait=wait,
        titles=titles_in_cluster(case),
    )


def _without_pods(case: Case) -> Analysis:
    ref, parts = case.ref, case.job.parts
    uid = parts[0].uid if parts else ""
    return Analysis(
        object=ObjectRef(kind=ref.kind, namespace=ref.namespace, name=ref.name, uid=uid),
        at=LogMoment(position=case.state.position, time=rfc3339_micro(case.now)),
        verdict=VerdictKind.GATED,
        note="it has no Pods",
    )


def _admission(case: Case) -> Admission | None:
    queued = queued_workload(case) if case.level else None
    return None if queued is None or queued.admission.outcome == "unknown" else queued.admission


def _comparison(case: Case, findings: Sequence[Finding], *, is_quota_judged: bool) -> Comparison:
    """Of Pods before another scheduler, `agrees` is about their placement. Else it is about the headline."""
    unit = case.unit
    if unit is None or unit.standing is Standing.DONE:
        headline = next((each for each in findings if each.is_blocking), None)
        if headline is None or headline.stage in (Stage.SCHEDULING, Stage.BINDING):
            return Comparison()
        return Comparison(headline.sentence, headline.agrees)
    if unit.is_logged:
        return Comparison()
    placing = [each for each in findings if each.stage is Stage.SCHEDULING and not each.is_about_unread]
    doubt, over = first_of(findings, Code.SCHEDULING_NOT_JUDGED), first_of(findings, *OF_GANG_QUEUES)
    judged = over or doubt or next((each for each in placing if each.agrees is not None), None)
    agrees = None if judged is None else judged.agrees
    not_judged = [name for each in placing for name in each.not_judged]
    if unit.standing is Standing.NOT_ADMITTED and not (agrees or over or is_quota_judged):
        not_judged.append(QUOTA)
    main = over or doubt or next(iter(placing), findings[0])
    needs_lead = main.code == Code.SCHEDULING_ROOM or main.status is Effect.UNKNOWN
    finds = (_LEADS.get(main.status, _NO_ROOM) if needs_lead else "", *joined(main.clauses, "; "))
    return Comparison(finds, agrees, tuple(dict.fromkeys(not_judged)), voids_proof=doubt is not None)
