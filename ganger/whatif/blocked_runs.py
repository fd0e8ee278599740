"""The next runs that a change would block."""

from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import replace
from typing import Final

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import LATEST
from ganger.history.recent_versions import WEEK_US, is_dump
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.jobs.readers.batch import CronJobReader
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_kinds.policies import SERVICE_ACCOUNT
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.kueue_cycles import case_in_fork
from ganger.why.case.case import NO_JOB, SCHEDULED_KINDS, Case
from ganger.why.doors.whatif import active_cron_jobs, will_pods_end
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster_view import ClusterView
lazy from ganger.changes.unrecorded_fields import doubt_of_deleted_account, doubt_of_new_level
lazy from ganger.interpreting.creation.pod_security import level_in_label
lazy from ganger.report.projection import ProjectionStopped, build_projection
lazy from ganger.report.rows import JobRow
lazy from ganger.why.next_runs.listing import BlockedRun, NextRuns, blocked_cron_runs, blocked_next_runs

_JOBS_NOT_READ: Final = (
    "The next runs of the jobs of the last seven days were not tested, because they were not read in time."
    " Give a longer deadline, or build the store's caches with `ganger db upgrade`."
)


class BlockedNextRun(WhatIfPart, frozen=True, kw_only=True):
    """A job whose next run could start or wait without the change, and cannot start with the change."""

    job: str
    """The subject of the CronJob, or of the job's last run."""
    ran_once: bool
    """Whether no further run is known to follow: the job ran only once in seven days, or in one sweep."""
    because: str
    """The main cause, in the words of `why`."""


def runs_blocked_by_change(
    parent: ClusterView,
    moment: Moment,
    forks: Sequence[Fork],
    outcomes: Sequence[RequestOutcome],
    affected: Container[str],
    late: Callable[[], bool],
) -> tuple[tuple[BlockedNextRun, ...], tuple[str, ...]]:
    """Return the next runs that only the changed fork blocks, and sentences about what was not tested.

    The `affected` jobs are in the answer already, so only those that repeat are named again.
    """
    has_past = not is_dump(parent, forks[0].state)
    if not (has_past or forks[0].state.read_objects.get(CronJobReader.declared.name)):
        return (), ()
    with_change = case_in_fork(forks[1], NO_JOB)
    if all(_is_harmless(each, with_change) for each in outcomes):
        return (), ()
    logged = Case(parent, parent.state_at(moment.position), moment.now, NO_JOB)
    without, changed = (replace(case_in_fork(fork, NO_JOB), original=logged) for fork in forks)
    results = [blocked_cron_runs(logged, SearchBudget(None, late), forks=(without, changed))]
    if has_past:
        results.append(_blocked_runs_of_past_jobs(logged, (without, changed), late))
    edited = {f"{each.kind.name}/{each.key}" for each in outcomes}
    blocked = [
        _render_run(run)
        for result in results
        for run in result.blocked
        if run.job.subject not in edited and not (run.ran_once and run.job.subject in affected)
    ]
    blocked += _runs_in_deleted_namespaces(logged, outcomes)
    untested = [sentence for result in results for sentence in result.unexamined]
    untested += _doubts_about_trimmed_pods(results[-1].with_trimmed_pods, outcomes, without, changed)
    return tuple(blocked), tuple(untested)


def _runs_in_deleted_namespaces(logged: Case, outcomes: Sequence[RequestOutcome]) -> Iterator[BlockedNextRun]:
    """Yield the CronJobs that are deleted with their Namespace. The user has not named these jobs."""
    deleted = {each.key for each in outcomes if each.kind is NAMESPACE and each.object is None}
    for job in active_cron_jobs(logged) if deleted else ():
        if job.namespace in deleted:
            yield BlockedNextRun(
                job=job.subject, ran_once=False, because=f"Namespace {job.namespace} would be deleted"
            )


def _is_harmless(outcome: RequestOutcome, changed: Case) -> bool:
    """Whether the object is as before, or is a new job that ends. Such a job only makes other jobs wait."""
    kind = outcome.kind
    is_job = is_job_kind(kind.qualified_name)
    if outcome.change != "created" or not (is_job or kind.traits.belongs_to_job):
        return outcome.change == "unchanged"
    if is_job and readers_in(changed.state)[kind.qualified_name].is_service:
        return False
    if not (is_job or kind.name in SCHEDULED_KINDS):
        return True
    return will_pods_end(changed, Ref.parse(f"{kind.name}/{outcome.key}"))


def _blocked_runs_of_past_jobs(logged: Case, forks: tuple[Case, Case], late: Callable[[], bool]) -> NextRuns:
    try:
        rows = build_projection(logged.cluster, logged.now - WEEK_US, logged.now, late).jobs
    except ProjectionStopped:
        return NextRuns(unexamined=(_JOBS_NOT_READ,))
    return blocked_next_runs(logged, rows, SearchBudget(None, late), forks=forks)


def _render_run(run: BlockedRun) -> BlockedNextRun:
    because = Audience(run.job.namespace).render(run.cause.summary)
    return BlockedNextRun(job=run.job.subject, ran_once=run.ran_once, because=because)


def _doubts_about_trimmed_pods(
    runs: Sequence[JobRow], outcomes: Sequence[RequestOutcome], without: Case, changed: Case
) -> Iterator[str]:
    for outcome in outcomes:
        doubt = None
        if outcome.kind.name == NAMESPACE.name:
            before, after = (
                level_in_label(each.namespace_metadata(outcome.key)) for each in (without, changed)
            )
            doubt = doubt_of_new_level(outcome.key, before, after)
        elif outcome.kind.name == SERVICE_ACCOUNT.name and outcome.object is None:
            doubt = doubt_of_deleted_account(Ref.parse(f"{SERVICE_ACCOUNT.name}/{outcome.key}"))
        if doubt is not None and (sentence := doubt.describe(runs, LATEST)):
            yield sentence
