"""Names the stalled jobs whose removal would let a job start, with the remedies for them."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from msgspec import structs

from ganger.counterfactuals.trials import minimal_subset
from ganger.domain.kube.phrase import MAX_SHOWN, Phrase, Ref, join_first_few
from ganger.interpreting.findings.finding import Finding, Outlook, Remedy
from ganger.why.case.case import Case
from ganger.why.checks.awaited.quota_users import MAX_EXAMINED_JOBS, should_examine_other_jobs
from ganger.why.checks.awaited.stalled_jobs import (
    StalledJob,
    deletion_of_all,
    describe_unstartable_job,
    diagnose_stalled_job,
    edits_simulating_job_end,
    job_exists,
)
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.prospect import (
    EndsOfOtherJobs,
    ends_of_other_jobs,
    findings_left_for_job_alone,
    prospect_of,
    prospect_on,
)

_MAX_JOBS_DESCRIBED: Final = 2
_MOST_TESTED: Final = 20
"""For a job that only has to wait, no more jobs in its way are tested for whether they can start."""


def with_stalled_jobs_in_the_way(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Return `findings`, with a clause on each stalled job in the way, and the remedies for them first."""
    if not (
        findings and should_examine_other_jobs(case) and (prospect := prospect_of(case, findings)).is_tested
    ):
        return list(findings)
    if prospect.blocker is None:
        stalled = _fewest_stalled_jobs(case, findings, can_wait=prospect.outlook is Outlook.WAITING)
    else:
        stalled = list(filter(None, [why_job_never_ends(case, prospect.blocker)]))
    cause = prospect.counterpart_in(findings) or findings[0]
    explained = cause.with_first_clauses(each.clause for each in stalled[:_MAX_JOBS_DESCRIBED])
    main, *others = (explained if each is cause else each for each in findings)
    return [structs.replace(main, remedies=(*_stalled_job_remedies(stalled), *main.remedies)), *others]


def why_job_never_ends(case: Case, job: Ref) -> StalledJob | None:
    """Return why another job is stalled or cannot start; None if that is not known."""
    return diagnose_stalled_job(case, job) or _why_job_never_starts(case, job)


def _why_job_never_starts(case: Case, job: Ref) -> StalledJob | None:
    if not job_exists(case, job):
        return None
    other = replace(case.for_other_job(job), level=0).with_foreign_pods_queued()
    if not (findings := findings_of(other)) or not findings[0].is_blocking:
        return None
    prospect = prospect_of(other, findings)
    is_stuck = prospect.outlook is Outlook.STUCK
    return describe_unstartable_job(other, prospect.remains or findings[0]) if is_stuck else None


def jobs_that_never_start(case: Case, waiting: Sequence[Ref]) -> dict[Ref, StalledJob]:
    """Return the `waiting` jobs that cannot start. Only those are tested that a list of names would show."""
    stalled: dict[Ref, StalledJob] = {}
    for tested, job in enumerate(waiting[:_MOST_TESTED]):
        if tested - len(stalled) == MAX_SHOWN:
            break
        if found := _why_job_never_starts(case, job):
            stalled[job] = found
    return stalled


def _fewest_stalled_jobs(case: Case, findings: Sequence[Finding], *, can_wait: bool) -> list[StalledJob]:
    """Return stalled jobs without which the job starts: now if it `can_wait`, or else after the others."""
    ends, own = ends_of_other_jobs(case, findings[0]), {pod.key for pod in case.job.pods}
    is_tested = not can_wait or len(ends.doubtful_jobs) <= _MOST_TESTED
    stalled: dict[Ref, StalledJob] = {}
    for other in map(case.for_other_job, ends.doubtful_jobs):
        if other.ref == case.ref or not own.isdisjoint(pod.key for pod in other.job.pods):
            continue
        if found := diagnose_stalled_job(case, other.ref):
            stalled[other.ref] = found
        elif (
            is_tested
            and (other.job.parts or other.job.pods)
            and (cause := ends.cause_of_stuck_job(other.ref))
        ):
            stalled[other.ref] = describe_unstartable_job(other, cause)
    base = (
        replace(case, level=0, tests_next_pod=True)
        if can_wait
        else ends.last_copy_with(case.ref).case_of(case)
    )

    def is_enough(jobs: Sequence[Ref]) -> bool:
        after = base.after_edits(edits_simulating_job_end(case, jobs))
        left = () if after is None else findings_left_for_job_alone(after, findings)
        return after is not None and not any(each.needs_change for each in left)

    needed = minimal_subset(list(stalled)[:MAX_EXAMINED_JOBS], is_enough)
    # A job that is only behind another job passes each trial, since a trial judges it as if it were alone.
    if len(needed) == 1 and is_enough(()):
        return []
    circle = _jobs_that_block_each_other(case, ends, list(stalled)) if needed and not can_wait else []
    return [_as_member_of_circle(stalled[job], circle) if job in circle else stalled[job] for job in needed]


def _jobs_that_block_each_other(case: Case, ends: EndsOfOtherJobs, stalled: Sequence[Ref]) -> list[Ref]:
    """Return this job, and those `stalled` jobs that have no cause but this job and each other."""
    if case.ref not in ends.doubtful_jobs:  # it uses neither nodes nor quota
        return []
    later = ends.last_copy_with(case.ref)

    def starts_without(job: Ref, jobs: Sequence[Ref]) -> bool:
        edits = edits_simulating_job_end(case, (each for each in jobs if each != job))
        after = later.case_of(case.for_other_job(job)).after_edits(edits)
        return after is not None and prospect_on(after, ()).outlook is Outlook.WAITING

    others = [job for job in stalled if ends.cause_of_stuck_job(job)][:_MOST_TESTED]
    # A job with a cause of its own drops out, and then so does each job that it blocks.
    while (kept := [job for job in others if starts_without(job, [case.ref, *others])]) != others:
        others = kept
    return [case.ref, *others]


def _as_member_of_circle(stalled: StalledJob, circle: Sequence[Ref]) -> StalledJob:
    """Drop the advice to ask about the job, since the answer would lead back here."""
    peers: list[Phrase] = [("this job",), *((job,) for job in circle[1:] if job != stalled.job)]
    clause = (stalled.job, " cannot start either, but could without ", *join_first_few(peers))
    return stalled._replace(clause=clause, inquiry=None)


def _stalled_job_remedies(stalled: Sequence[StalledJob]) -> Iterator[Remedy]:
    yield from [each.inquiry for each in stalled if each.inquiry][:1]
    if deletion := deletion_of_all(stalled):
        yield deletion
