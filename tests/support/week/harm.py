"""Counts out whom the operations of a week have hurt, without ganger's code.

A job cannot start if it would lack nodes or quota even after all other jobs have ended. The operation during
which the capacity last became too small for the job is to blame.
"""

from itertools import pairwise
from typing import NamedTuple

from support.week.truth import NEVER, Capacity, TrueOperation

STOPPED = "stopped"
WAITS = "waits"
CONTRIBUTED = "contributed"
CANNOT_START = "cannotStart"
COULD_NOT_START = "couldNotStart"
NEXT_RUN = "nextRunCannotStart"
IF_SUBMITTED_AGAIN = "cannotStartIfSubmittedAgain"


class Harm(NamedTuple):
    operation: TrueOperation | None
    job: str
    kind: str


def harms_since(truth, since):
    harms = set(_stops(truth, since))
    if truth.capacities:
        harms.update(_blocked_jobs(truth, since), _blocked_next_runs(truth))
    return harms


def possible_waits(truth):
    """Yield the waits for which an operation may be blamed: it took capacity since the job's last start.

    Whether the job would then have had its turn is left to the twin clusters.
    """
    for series in truth.series:
        starts = [run.since for job in series.runs for run in job.runs()]
        for job in series.runs if starts else ():
            if job.ended == NEVER and not job.is_running and not is_blocked(truth, job, truth.now):
                losses = _lasting_losses(truth, job, max(starts))
                yield from (Harm(each, series.cron_job or job.subject, WAITS) for each in losses)


def possible_contributions(truth, harms):
    """Yield the earlier losses that may share the blame for `harms`.

    Such a loss took nodes from the job, and no run started between that loss and the blamed operation.
    """
    for series in truth.series:
        subjects = {series.subject, *(job.subject for job in series.runs)}
        starts = [run.since for job in series.runs for run in job.runs()]
        for harm in harms:
            if harm.operation and harm.job in subjects:
                last_start = max((each for each in starts if each < harm.operation.began), default=0)
                losses = _lasting_losses(truth, series, last_start, Capacity.places_on_nodes)
                earlier = (each for each in losses if each.began < harm.operation.began)
                yield from (Harm(each, harm.job, CONTRIBUTED) for each in earlier)


def may_follow_from_growth(truth, harm):
    """Whether the service that `harm` names has taken a node while the job ran that was then preempted."""
    services = [job for job in truth.jobs if f"{job.namespace}/{job.name} grew " in str(harm.operation)]
    stops = [stop for job in truth.jobs if job.subject == harm.job for stop in job.stops]
    return harm.kind == STOPPED and any(
        stop.cause == "preemptedByScheduler" and stop.pods[0].bound < pod.bound < stop.at < pod.down
        for stop in stops
        for service in services
        for pod in service.pods
    )


def _lasting_losses(truth, job, since, places=Capacity.places_for):
    for before, after in pairwise(truth.capacities):
        is_lasting = after.operation and after.operation.taken_back == NEVER
        if is_lasting and after.at > since and places(after, job) < places(before, job):
            yield after.operation


def operation_at(truth, at):
    return next((each for each in reversed(truth.operations) if each.began <= at <= each.ended), None)


def _stops(truth, since):
    for job in truth.jobs:
        for stop in job.stops:
            if stop.at > since and (operation := operation_at(truth, stop.at)):
                yield Harm(operation, job.subject, STOPPED)


def _blocked_jobs(truth, since):
    times = [since, *(each.at for each in truth.capacities if each.at > since)]
    runs = [(run, series.cron_job or run.subject) for series in truth.series for run in series.runs]
    for job, subject in runs:
        earlier = {_culprit(truth, job, at) for at in times if is_blocked(truth, job, at)}
        if is_blocked(truth, job, truth.now):
            culprit = _culprit(truth, job, truth.now)
            earlier.discard(culprit)
            yield Harm(culprit, subject, CANNOT_START)
        yield from (Harm(each, subject, COULD_NOT_START) for each in earlier if each)


def _blocked_next_runs(truth):
    for series in truth.series:
        has_blocked_run = any(is_blocked(truth, each, truth.now) for each in series.runs)
        if series.has_next_run and not has_blocked_run and (culprit := _culprit(truth, series, truth.now)):
            is_repeated = series.cron_job or sum(each.started < NEVER for each in series.runs) > 1
            yield Harm(culprit, series.subject, NEXT_RUN if is_repeated else IF_SUBMITTED_AGAIN)


def is_blocked(truth, job, at):
    is_waiting = job.created <= at < job.ended and not job.has_enough("bound", at)
    return is_waiting and not next(_capacities_back_from(truth, at)).suffices_for(job)


def _culprit(truth, job, at):
    """Return None if the capacity suffices, or never has."""
    culprit = None
    for capacity in _capacities_back_from(truth, at):
        if capacity.suffices_for(job):
            return culprit
        culprit = capacity.operation
    return None


def _capacities_back_from(truth, at):
    return (each for each in reversed(truth.capacities) if each.at <= at)
