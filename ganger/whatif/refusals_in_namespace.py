"""The admission policies and webhooks that are refusing other jobs in the namespace of a submitted job.

ganger cannot evaluate their rules, so the verdict on the submitted job stays. Only a dry run can decide.
"""

from collections.abc import Container, Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from ganger.audit.refusals.by_api_server import jobs_in_state
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Audience, Phrase, QuotedText, Ref
from ganger.domain.kube.wording import count_noun
from ganger.history.lookup.jobs import top_owner_of
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding
from ganger.interpreting.findings.shown import render_finding
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.interpreting.workloads.read_kinds.policies import ADMISSION_POLICY
from ganger.whatif.forking.forks import Fork
from ganger.whatif.kueue_cycles import case_in_fork
from ganger.whatif.submissions import Submission
from ganger.whatif.submitted_jobs import DryRun, SubmittedJob
from ganger.why.case.case import NO_JOB, Case
from ganger.why.submitted.refusals import refusal_that_outlasts_change


class _RefusedJob(NamedTuple):
    job: Ref
    refusal: CreationRefusal


class NamespaceRefusals:
    """The refusals in `namespaces` that outlast the change. The forks must not have run yet."""

    def __init__(self, without: Fork, changed: Fork, namespaces: Container[str]) -> None:
        logged = Case(without.cluster, without.state, without.clock.now(), NO_JOB)
        with_change = case_in_fork(changed, NO_JOB)
        self._refused = list(_refused_jobs(logged, with_change, namespaces))

    def add_to_undecided(
        self, jobs: Iterable[SubmittedJob], submissions: Iterable[Submission], dry_run: DryRun
    ) -> Iterator[SubmittedJob]:
        """Yield all `jobs`. Those whose Pods the API server has judged in a dry run stay as they are."""
        decided = {each.ref.subject for each in submissions if each.dry_run.has_verdict}
        decided.update(each for each in dry_run.accepted if Ref.parse(each).kind == POD.name)
        for job in jobs:
            yield job if job.subject in decided else self._with_findings(job)

    def _with_findings(self, job: SubmittedJob) -> SubmittedJob:
        """Return `job` with a finding for each policy or webhook that is refusing other jobs."""
        known = {each.said.message for each in job.findings if each.said}
        by_refuser: dict[tuple[str, str], list[_RefusedJob]] = {}
        for each in self._refused:
            if each.job.namespace == job.namespace and each.refusal.said.message not in known:
                by_refuser.setdefault((each.refusal.code, each.refusal.name), []).append(each)
        audience = Audience.for_tenant(job.namespace)
        found = (render_finding(_finding_of(refused), audience) for refused in by_refuser.values())
        return replace(job, findings=(*job.findings, *found))


def _refused_jobs(logged: Case, with_change: Case, namespaces: Container[str]) -> Iterator[_RefusedJob]:
    reported = (ref for ref in map(Ref.parse, jobs_in_state(logged.state)) if ref.namespace in namespaces)
    for job in sorted({top_owner_of(logged.cluster, logged.state, each) for each in reported}):
        if (refusal := refusal_that_outlasts_change(logged.for_other_job(job), with_change)) is not None:
            yield _RefusedJob(job, refusal)


def _finding_of(refused: list[_RefusedJob]) -> Finding:
    (job, refusal), *others = refused
    refuser: Phrase = ("the webhook ", QuotedText(refusal.name))
    if refusal.code == Code.CREATION_POLICY_DENIED:
        refuser = (Ref(ADMISSION_POLICY.kind.name, "", refusal.name),)
    is_down = refusal.code == Code.CREATION_WEBHOOK_FAILED
    does, may_do = ("failing for", "fail for") if is_down else ("rejecting", "reject")
    more = f" and {count_noun(len(others), 'more job')}" if others else ""
    return Finding(
        code=refusal.code,
        status=Effect.UNKNOWN,
        summary=(*refuser, f" is {does} ", job, f"{more}, and may {may_do} this job too"),
        clauses=(),
        said=refusal.said,
    )
