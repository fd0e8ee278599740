"""A Pod gets the same cause as its job. Alone, it may show only a symptom, such as a gang that is short."""

from collections.abc import Sequence
from dataclasses import replace

from ganger.domain.kube.kinds import POD
from ganger.domain.objects import Pod
from ganger.interpreting.findings.codes import Trait
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.why.answer.conclusions import Conclusions
from ganger.why.case.case import Case
from ganger.why.checks.reported_cause import with_reported_cause
from ganger.why.checks.runner import findings_of


def job_that_explains(case: Case) -> Case | None:
    """Return the Case of a Pod's job, if its first cause applies to the Pod and is not the Pod's first."""
    if case.ref.kind != POD.name or case.state.observed is None:
        return None
    pod = case.job.pods[0]
    if pod.terminal or pod.deletion or not (own := with_reported_cause(case, case.cached(findings_of))):
        return None
    if (ref := case.job_of(pod)) == case.ref:
        return None
    job = replace(case, ref=ref)
    found = with_reported_cause(job, job.cached(findings_of))
    if not found or not found[0].is_blocking or found[0].code == own[0].code:
        return None
    return job if _is_symptom(own[0], found) or _shares_cause(pod, job, found[0]) else None


def _is_symptom(own: Finding, of_job: Sequence[Finding]) -> bool:
    if own.has(Trait.RESTS_ON_ABSENT_PODS) and of_job[0].stage in (Stage.CONTROLLER, Stage.CREATION):
        return True
    return any(each.code == own.code and (each.results_from or each.repeats) for each in of_job)


def _shares_cause(pod: Pod, job: Case, cause: Finding) -> bool:
    """Whether `cause` is on the way to a node, and was found for this Pod, its gang or a Pod like it."""
    if pod.bound_to is not None:
        return False
    if cause.has(Trait.MAKES_NODES_USELESS):
        return True
    tried = job.unit.pods if job.unit else ()
    is_alike = any(each.spec.shape == pod.spec.shape and each.spec.gates == pod.spec.gates for each in tried)
    return is_alike and cause.stage in (Stage.QUEUE, Stage.SCHEDULING, Stage.BINDING)


def with_cause_of_job(of_pod: Conclusions, job: Case, of_job: Conclusions) -> Conclusions:
    """Return the Pod's own status, with the findings, the outlook and the remedies of its job."""
    main, *others = of_job.findings
    return replace(
        of_pod,
        findings=(
            main.with_first_clauses([("this is what stops ", job.ref, ", to which it belongs")]),
            *others,
        ),
        outlook=of_job.outlook,
        remedies=of_job.remedies,
        not_tried=of_job.not_tried,
        failures=of_job.failures,
        blame=of_job.blame,
    )
