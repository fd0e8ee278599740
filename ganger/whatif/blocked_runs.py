"""The next runs that a change of nodes or quotas would block."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from ganger.domain.findings.phrase import Audience
from ganger.domain.kube.kinds import DEVICE_TAINT_RULE
from ganger.domain.workloads.read_kinds.policies import LIMIT_RANGE, RESOURCE_QUOTA
from ganger.domain.workloads.undeclared_kinds import is_job_kind
from ganger.history.recent_versions import WEEK_US, is_dump
from ganger.history.times.moments import Moment
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.kueue_cycles import case_in_fork
from ganger.why.case.case import NO_JOB, SCHEDULED_KINDS, Case
from ganger.why.counterfactuals.search_budget import SearchBudget
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster

_RESTRICTING_KINDS: Final = (RESOURCE_QUOTA.name, LIMIT_RANGE.name, DEVICE_TAINT_RULE.name)
_JOBS_NOT_READ: Final = (
    "No next run was tested, since the jobs of the last seven days were not read in time."
    " Give a longer deadline, or build the store's caches with `ganger db upgrade`."
)


class BlockedNextRun(WhatIfPart, frozen=True, kw_only=True):
    """A job whose next run could start or wait without the change, and cannot start with the change."""

    job: str
    """The subject of the CronJob, or of the job's last run."""
    ran_once: bool
    """Whether the job ran only once in seven days, so that there may be no next run."""
    because: str
    """The main cause, in the words of `why`."""


def runs_blocked_by_change(
    parent: Cluster,
    moment: Moment,
    forks: Sequence[Fork],
    outcomes: Sequence[RequestOutcome],
    late: Callable[[], bool],
) -> tuple[tuple[BlockedNextRun, ...], tuple[str, ...]]:
    """Return the next runs that only the changed fork blocks, and sentences about what was not tested."""
    if not any(map(_may_block_runs, outcomes)) or is_dump(parent, forks[0].state):
        return (), ()
    from ganger.report.projection import ProjectionStopped, build_projection
    from ganger.why.operations.next_runs import blocked_cron_runs, blocked_next_runs

    try:
        rows = build_projection(parent, moment.now - WEEK_US, moment.now, late).jobs
    except ProjectionStopped:
        return (), (_JOBS_NOT_READ,)
    logged = Case(parent, parent.state_at(moment.position), moment.now, NO_JOB)
    without, changed = (replace(case_in_fork(fork, NO_JOB), original=logged) for fork in forks)
    edited = {f"{each.kind.name}/{each.key}" for each in outcomes}
    of_cron_jobs = blocked_cron_runs(logged, SearchBudget(None, late), forks=(without, changed))
    runs = blocked_next_runs(logged, rows, SearchBudget(None, late), forks=(without, changed))
    blocked = (
        BlockedNextRun(
            job=run.job.subject,
            ran_once=run.ran_once,
            because=Audience(run.job.namespace).render(run.cause.summary),
        )
        for run in (*of_cron_jobs.blocked, *runs.blocked)
        if run.job.subject not in edited
    )
    return tuple(blocked), (*of_cron_jobs.unexamined, *runs.unexamined)


def _may_block_runs(outcome: RequestOutcome) -> bool:
    kind = outcome.kind
    if outcome.change == "created":
        return kind.name in _RESTRICTING_KINDS
    is_of_job = kind.name in (*SCHEDULED_KINDS, "Workload") or is_job_kind(kind.qualified_name)
    return outcome.change != "unchanged" and not is_of_job
