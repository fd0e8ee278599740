"""The results of the submitted jobs at the end of a simulation, with their doubts and remedies."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import zip_longest
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.shown import ShownFinding
from ganger.interpreting.workloads.jobs.job_view import JobView, root_group_of
from ganger.whatif.forking.forks import Fork
from ganger.whatif.kueue_cycles import case_in_fork, with_case_before_change
from ganger.whatif.submissions import Submission
from ganger.whatif.submitted_jobs import DryRun, SubmittedJob
from ganger.why.case.case import Case
from ganger.worker.batch import RequestOutcome
lazy from ganger.why.submitted.remedies import help_for_submitted_job

_MOST_SEARCHES: Final = 5
"""Remedies are searched for only so many submitted jobs."""


def submission_result(
    submission: Submission, without: Fork, changed: Fork, job_of: Mapping[str, str], *, complete: bool
) -> SubmittedJob:
    job = submission.final_result(changed, complete=complete)
    case = submission.case_for_fork(changed)
    view = JobView(submission.ref) if case is None else case.job
    entities = {each.subject for each in view.groups}
    entities.update(f"{POD_GROUP.name}/{pod.group}" if pod.group else pod.subject for pod in view.pods)
    if view.parts:  # the change can have replaced the job's groups
        entities.update(each.subject for each in case_in_fork(without, submission.ref).job.groups)
    root = None if case is None or case.record is None else root_group_of(case.state, case.record)
    names = {job_of.get(each, each) for each in entities}
    names.update(each for each in entities if not each.startswith("Pod/"))
    return replace(
        job,
        listed_as=tuple(sorted(names - {job.subject})),
        root_group=UNSET if root is None else root.subject,
    )


def with_warnings_and_doubts(
    jobs: Iterable[SubmittedJob],
    outcomes: Sequence[RequestOutcome],
    dry_run: DryRun,
    doubts: Mapping[str, str],
) -> list[SubmittedJob]:
    jobs = (
        replace(job, starts=None, not_judged=doubts[job.namespace])
        if job.starts and job.namespace in doubts
        else job
        for job in jobs
    )
    warnings = {f"{each.kind.name}/{each.key}": each.warnings for each in outcomes}
    return [
        replace(job, warnings=(*warnings.get(job.subject, ()), *job.warnings)).with_dry_run(dry_run)
        for job in jobs
    ]


def with_one_verdict_per_gang(
    jobs: list[SubmittedJob], submissions: Sequence[Submission], fork: Fork
) -> list[SubmittedJob]:
    """Return `jobs` so that no member of a gang would start if ganger cannot tell that of another member.

    The members were submitted in turn, so only the checks of the last ones have seen enough of the gang.
    """
    if not {True, None} <= {job.starts for job in jobs}:
        return jobs
    gangs = {each.ref.subject: _gangs_of(case) for each in submissions if (case := each.case_for_fork(fork))}
    doubts = {
        gang: job.not_judged for job in jobs if job.starts is None for gang in gangs.get(job.subject, ())
    }
    results = []
    for job in jobs:
        doubt = next((doubts[gang] for gang in gangs.get(job.subject, ()) if gang in doubts), "")
        results.append(_with_doubt_of_gang(job, doubt) if doubt else job)
    return results


def _with_doubt_of_gang(job: SubmittedJob, doubt: str) -> SubmittedJob:
    """Replace a start, or a doubt about the fit of a part of the gang. The job's own causes stay."""
    outdated = [
        each
        for each in job.findings
        if each.code == Code.SCHEDULING_NOT_JUDGED and job.not_judged in each.clauses
    ]
    if job.not_judged == doubt or not (job.starts or outdated):
        return job
    findings = tuple(each for each in job.findings if each not in outdated)
    return replace(job, starts=None, not_judged=doubt, findings=findings)


def _gangs_of(case: Case) -> list[str]:
    """Return the groups with the gang policy that the job's Pods are in, directly or through a tree."""
    keys = dict.fromkeys(pod.group for pod in case.job.pods if pod.group)
    chains = (case.state.forest.ancestor_chain(POD_GROUP.name, key) for key in keys)
    return [group.subject for chain in chains for group in chain.groups if group.policy == "gang"]


def add_remedies_to_blocked_jobs(
    jobs: Sequence[SubmittedJob],
    submissions: Sequence[Submission],
    forks: Sequence[Fork],
    outcomes: Sequence[RequestOutcome],
    late: Callable[[], bool],
) -> Iterator[SubmittedJob]:
    """Yield all submitted jobs, adding remedies to the first few that would not start."""
    without, changed = forks
    changes = (each for each in outcomes if each.object is not None and each.change != "unchanged")
    applied, searches = {Ref.parse(f"{each.kind.name}/{each.key}"): each.change for each in changes}, 0
    refined: dict[Hashable, tuple[ShownFinding, ...]] = {}
    for job, submission in zip_longest(jobs, submissions):  # the unknown jobs come last, and have no answer
        if job.starts is not False or job.would_help or (case := submission.case_for_fork(changed)) is None:
            yield job
        elif searches >= _MOST_SEARCHES or late():
            findings = refined.get(_same_findings_key(job), job.findings)
            yield replace(job, findings=findings, would_help_cut_off=True)
        else:
            searches += 1
            key = _same_findings_key(job)
            case = with_case_before_change(without, case)
            job = _with_remedies(job, case, before=without.state, applied=applied, late=late)
            refined[key] = job.findings
            if submission.dry_run.is_changed:  # a changed template was tested without that webhook
                job = replace(
                    job, would_help=tuple(one for one in job.would_help if job.subject not in one.subjects)
                )
            yield job


def _with_remedies(
    job: SubmittedJob, case: Case, *, before: State, applied: Mapping[Ref, str], late: Callable[[], bool]
) -> SubmittedJob:
    """Return the submitted job with the remedies that would start it."""
    ref = Ref.parse(job.subject)
    found = help_for_submitted_job(ref, job.findings, case, before=before, applied=applied, late=late)
    return replace(
        job,
        findings=found.findings,
        outlook=found.outlook,
        would_help=found.remedies,
        would_help_cut_off=found.is_cut_off,
        would_help_failures=found.failures or UNSET,
    )


def _same_findings_key(job: SubmittedJob) -> Hashable:
    """Return a key that the jobs of one gang or tree share if the same was found for them."""
    return job.root_group or job.subject, tuple(each.text for each in job.findings)
