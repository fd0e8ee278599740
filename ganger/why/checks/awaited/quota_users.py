"""The jobs to wait for, among those that use the quota which a job lacks."""

from collections.abc import Callable, Collection, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.counterfactuals.fewest_items import fewest_subset
from ganger.counterfactuals.trials import minimal_subset
from ganger.domain.kube.gpu_names import count_gpu_devices
from ganger.domain.kube.phrase import Phrase, Ref, join_first_few
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.why.case.case import Case
from ganger.why.checks.awaited.ending_jobs import end_sort_key, job_can_end_first
from ganger.why.checks.awaited.stalled_jobs import edits_simulating_job_end

MAX_EXAMINED_JOBS: Final = 100
_MOST_SETS_COUNTED: Final = 256
_MOST_AWAITED_TESTED: Final = 3
_MOST_ENDED_IN_TEST: Final = 20


def should_examine_other_jobs(case: Case) -> bool:
    """Return True if the answer says what the jobs in its way do: only a detailed one on one real job.

    The other jobs are checked at level 0, so that their checks do not examine further jobs in turn.
    """
    is_single = case.level > 0 and case.shared is None and case.forked_at is None
    return is_single and case.state.observed is not None


def with_quota_user_advice(
    case: Case, finding: Finding, jobs: Sequence[Ref], is_enough: Callable[[Collection[Ref]], bool]
) -> Finding:
    """Return a quota finding with the remedy to wait, if the end of some running jobs is enough.

    `is_enough` counts whether the end of some of `jobs` frees the quota.
    """
    if not should_examine_other_jobs(case):
        return finding
    pods = {job: case.for_other_job(job).job.pods for job in jobs if job_can_end_first(case, job)}
    ends = {job: end_sort_key(case, job) for job in pods}
    gpus = {
        job: sum(count_gpu_devices(pod.spec.shape.requests) for pod in each) for job, each in pods.items()
    }
    orders = (sorted(pods, key=lambda job: (ends[job], sign * gpus[job])) for sign in (-1, 1))
    if choices := list(filter(None, (minimal_subset(each, is_enough) for each in orders))):
        awaited = min(
            choices,
            key=lambda some: (max(ends[job] for job in some), len(some), sum(map(gpus.__getitem__, some))),
        )
        candidates = jobs_that_end_no_later(case, list(pods), awaited)
        awaited = fewest_subset(awaited, candidates, is_enough, most_tests=_MOST_SETS_COUNTED)
        phrase = describe_wait(awaited, list(pods), is_enough)
        wait = replace(wait_for_jobs_remedy(case, awaited), phrase=phrase)
        return replace(finding, remedies=(wait, *finding.remedies))
    return finding


def jobs_that_end_no_later(case: Case, jobs: Sequence[Ref], awaited: Sequence[Ref]) -> list[Ref]:
    """Return those of `jobs` that are not known to make a wait for `awaited` longer, the largest first."""

    def size_of(job: Ref) -> tuple[int, int]:
        shapes = [pod.spec.shape for pod in case.for_other_job(job).job.bound]
        gpus = sum(count_gpu_devices(shape.requests) for shape in shapes)
        return gpus, sum(shape.requested("cpu") for shape in shapes)

    last = max(end_sort_key(case, job) for job in awaited)
    return sorted((job for job in jobs if end_sort_key(case, job) <= last), key=size_of, reverse=True)


def describe_wait(
    awaited: Sequence[Ref], ending: Sequence[Ref], is_enough: Callable[[Sequence[Ref]], bool]
) -> Phrase:
    """Return the advice to wait. The `awaited` jobs are an example, unless no other `ending` job would do."""
    names = join_first_few((job,) for job in awaited)
    if _are_all_required(awaited, ending, is_enough):
        return ("wait for ", *names, " to finish")
    if len(awaited) == 1:
        return ("wait for running jobs to finish, for example ", *names)
    return (f"wait for running jobs to finish, for example these {len(awaited)}: ", *names)


def _are_all_required(
    awaited: Sequence[Ref], ending: Sequence[Ref], is_enough: Callable[[Sequence[Ref]], bool]
) -> bool:
    """Return True if each awaited job must end, even if all others do. False if that takes long to test."""
    if set(ending) <= set(awaited):
        return True
    if len(awaited) > _MOST_AWAITED_TESTED or len(ending) > _MOST_ENDED_IN_TEST:
        return False
    every_job = dict.fromkeys((*awaited, *ending))
    return not any(is_enough([job for job in every_job if job != spared]) for spared in awaited)


def wait_for_jobs_remedy(case: Case, jobs: Sequence[Ref]) -> Remedy:
    """Return the end of `jobs` as a remedy to test. `describe_wait` words it once the jobs are chosen."""
    return Remedy(
        kind=Fix.WAIT_FOR_JOBS,
        phrase=(),
        edits=edits_simulating_job_end(case, jobs),
        subjects=tuple(job.subject for job in jobs),
    )
