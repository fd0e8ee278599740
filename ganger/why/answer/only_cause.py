"""Finds only the cause and the outlook of a job, for those who ask about thousands of past moments.

Both are those of the full answer. Four kinds of work are saved:

- The jobs of one moment share what they find out about the cluster, as in `why -A`.
- Kueue's checks search for no remedies.
- A shortage is compared with the scheduler's verdict only if the outlook depends on that (`agreement.py`).
- A job that only waits for Kueue's quota is not tried on today's nodes.

So the findings beside a shortage can be incomplete. A view that shows them runs the checks again.
"""

from collections.abc import Sequence
from dataclasses import replace

from msgspec import structs

from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Outlook, Stage
from ganger.interpreting.workloads.controllers.scale_up import autoscaler_of
from ganger.why.answer.concluding import figured_findings_and_prospect
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.prospect import find_prospect


def case_for_cause(case: Case) -> Case:
    """Return a Case that shares its work with the others of its moment. No other thread may use its State."""
    moment = case.state.position, case.now
    common: dict[object, object] = case.state.cached(case_for_cause, moment, dict)
    return replace(case, common=common, wants_only_cause=True)


def cause_and_outlook(case: Case) -> tuple[list[Finding], Outlook | None]:
    """Return the findings, the cause first, and the outlook unless the job has started.

    `case` comes from `case_for_cause`.
    """
    findings = _findings_of_wait_for_quota(case) or findings_of(case)
    findings, prospect = figured_findings_and_prospect(case, findings)
    outlook = None if prospect is None else prospect.outlook
    return list(map(_without_open_comparison, findings)), outlook


def _findings_of_wait_for_quota(case: Case) -> Sequence[Finding]:
    """Return the findings before the scheduling stage if the job only waits for quota; else none.

    The lack of quota is then the headline, whatever today's nodes have. And the test of waiting has already
    tried the job on the nodes as they will be.
    """
    if not _lacks_quota_without_pods(case) or _outlook_needs_present_nodes(case):
        return ()
    findings = findings_of(case, before=Stage.SCHEDULING)
    main = findings[0] if findings else None
    if main is None or main.code != Code.QUEUE_QUOTA_EXCEEDED or main.status is not Effect.BLOCKS:
        return ()
    if main.shortage is None or main.results_from:
        return ()
    return findings if find_prospect(case, findings).outlook is Outlook.WAITING else ()


def _lacks_quota_without_pods(case: Case) -> bool:
    if case.job.pods or (queued := queued_workload(case)) is None:
        return False
    return queued.lacks_quota and not queued.admission.no_topology


def _outlook_needs_present_nodes(case: Case) -> bool:
    """Whether the queue or an autoscaler has something to say about the nodes, which `prospect_on` heeds."""
    if case.unit is not None and case.unit.reported.waits_for_capacity:
        return True
    return bool(autoscaler_of(case.state))


def _without_open_comparison(finding: Finding) -> Finding:
    """Return a finding that outlives its Case. Only that of a shortage may lack its `agrees`."""
    if finding.compare is None:
        return finding
    agrees = finding.agreement if finding.shortage is None else None
    return structs.replace(finding, agrees=agrees, compare=None)
