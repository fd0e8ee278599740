"""The one answer to "would all submitted jobs start?"."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.objects import POD_GROUP
from ganger.whatif.answer import WhatIf
from ganger.whatif.kueue_admissions import WorkloadOutcome
from ganger.whatif.submitted_jobs import SubmittedJob


def would_all_jobs_start(jobs: Sequence[SubmittedJob]) -> bool | None:
    """Return True if all jobs would start, False if one would not; None if unknown or without jobs."""
    if any(job.starts is False for job in jobs):
        return False
    return True if jobs and all(job.starts for job in jobs) else None


def effects_on_other_jobs(result: WhatIf) -> WhatIf:
    """Return the what-if result without its entries on the submitted jobs, unless these are evicted."""
    submitted_names = {name for job in result.submitted for name in job.names}
    jobs = [job for job in result.jobs if job.job in submitted_names and not job.evicted]
    entities = submitted_names.union(*(job.entities for job in jobs))
    return replace(
        result,
        jobs=tuple(job for job in result.jobs if job not in jobs),
        compared_jobs=max(result.compared_jobs - len(jobs), 0),
        differences=tuple(each for each in result.differences if each.entity not in entities),
        held=tuple(each for each in result.held if each.group not in entities),
        not_judged=tuple(each for each in result.not_judged if each.entity not in entities),
        still_waiting=tuple(each for each in result.still_waiting if each.entity not in entities),
        waiting_by_cause=tuple(
            each for each in result.waiting_by_cause if not submitted_names.issuperset(each.jobs)
        ),
        admissions=tuple(
            each
            for each in result.admissions
            if each.evicted or submitted_names.isdisjoint(_workload_subjects(each))
        ),
    )


def kueue_outcome_of(job: SubmittedJob, result: WhatIf) -> WorkloadOutcome | None:
    return next(
        (each for each in result.admissions if not job.names.isdisjoint(_workload_subjects(each))), None
    )


def _workload_subjects(outcome: WorkloadOutcome) -> tuple[str, ...]:
    return outcome.job or "", f"{POD_GROUP}/{outcome.workload}"
