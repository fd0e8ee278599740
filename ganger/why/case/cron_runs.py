"""The runs of the CronJob that was asked about."""

from ganger.history.gaps import gaps_between
from ganger.interpreting.workloads.creation.missing_pods import has_run_since
from ganger.interpreting.workloads.jobs.readers.batch import CronJobReader
from ganger.why.case.case import Case
lazy from ganger.why.case.cron_schedules import CronRuns, compute_cron_runs


def is_cron_job(case: Case) -> bool:
    """Return True if the object asked about is a readable CronJob itself, not a part of its Job."""
    top = case.job.parts[0] if case.job.parts else None
    return (
        top is not None and top.declared is CronJobReader.declared and bool(top.facts) and top.ref == case.ref
    )


def cron_runs_or_error(case: Case) -> CronRuns | str:
    """Return the CronJob's missed and next runs, or an error text if its schedule is invalid.

    A run that was due while nothing was recorded does not count as missed.
    """
    manifest = case.job.parts[0].manifest or {}
    refused_at = _time_of_standing_refusal(case)
    try:
        runs = compute_cron_runs(manifest, case.now, refused_at)
        if runs.missed is None:
            return runs
        return compute_cron_runs(manifest, _cron_jobs_recorded_until(case), refused_at)
    except ValueError as error:
        return str(error)


def _time_of_standing_refusal(case: Case) -> int:
    """Return when the controller last failed to create a Job; 0 if it has created one since."""
    top = case.job.parts[0]
    times = (each.last for each in case.kube_events_about(top.uid) if each.reason == "FailedCreate")
    refused_at = max(times, default=0)
    return 0 if has_run_since(case.job, top, refused_at) else refused_at


def may_miss_runs(case: Case) -> bool:
    return is_cron_job(case) and (
        isinstance(runs := case.cached(cron_runs_or_error), str) or not runs.are_on_time
    )


def _cron_jobs_recorded_until(case: Case) -> int:
    """Return the last moment at which the recorder would have seen a new run."""
    log, resource = case.cluster.log, CronJobReader.declared.kind.resource
    recorded = log.last_recorder_commit_time()
    gaps = (each.gap for each in gaps_between(log, case.now, case.now))
    unwatched = (gap.since for gap in gaps if resource in gap.kinds)
    return min(case.now, max(recorded or 0, case.state.at), *unwatched)
