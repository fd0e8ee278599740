"""The one answer to "would all submitted jobs start?", also from the reply of an older server."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.state.objects import POD_GROUP
from ganger.whatif.admissions import WorkloadOutcome
from ganger.whatif.submitted_jobs import SubmittedJob
from ganger.whatif.whatif import WhatIf


def all_start(jobs: Sequence[SubmittedJob]) -> bool | None:
    """False if one job would not start. Else None if ganger cannot tell of one, or if there is none."""
    if any(job.starts is False for job in jobs):
        return False
    return True if jobs and all(job.starts for job in jobs) else None


def without_guesses(found: WhatIf) -> WhatIf:
    """`found`, in which a job starts only if the free capacity is known."""
    jobs = (job if found.complete else job.cut_short() for job in found.submitted)
    unread = "it fits, but no Pods of other namespaces were read, so the free capacity is not known"
    return replace(
        found,
        submitted=tuple(
            replace(job, starts=None, not_judged=unread) if job.starts and found.unread_pods else job
            for job in jobs
        ),
    )


def about_others(found: WhatIf) -> WhatIf:
    """`found` without what it says of the submitted jobs outside `submitted`, unless they lose Pods."""
    own = {name for job in found.submitted for name in job.names}
    jobs = [job for job in found.jobs if job.job in own and not job.evicted]
    entities = own.union(*(job.entities for job in jobs))
    return replace(
        found,
        jobs=tuple(job for job in found.jobs if job not in jobs),
        compared_jobs=max(found.compared_jobs - len(jobs), 0),
        differences=tuple(each for each in found.differences if each.entity not in entities),
        held=tuple(each for each in found.held if each.group not in entities),
        not_judged=tuple(each for each in found.not_judged if each.entity not in entities),
        still_waiting=tuple(each for each in found.still_waiting if each.entity not in entities),
        waiting_by_cause=tuple(each for each in found.waiting_by_cause if not own.issuperset(each.jobs)),
        admissions=tuple(each for each in found.admissions if each.evicted or own.isdisjoint(_names(each))),
    )


def admission_of(job: SubmittedJob, found: WhatIf) -> WorkloadOutcome | None:
    """What Kueue would do with `job`."""
    return next((each for each in found.admissions if not job.names.isdisjoint(_names(each))), None)


def _names(outcome: WorkloadOutcome) -> tuple[str, ...]:
    return outcome.job or "", f"{POD_GROUP}/{outcome.workload}"
