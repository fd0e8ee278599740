"""The period that `ganger changes` examines, and what the log lacks of it."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from ganger.domain.errors import BadRequest
from ganger.domain.events import NotWatched
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import LATEST, SECOND, rfc3339
from ganger.history.gaps import describe_gaps, describe_gaps_at, gaps_between
from ganger.history.lasting_changes import may_hide_changes
from ganger.history.recent_versions import is_dump
from ganger.history.timeline import DAY
from ganger.history.times.moments import Moment, log_start_time
from ganger.history.times.present import present_time, recorder_stop_time
from ganger.interpreting.describing.event_summaries import describe_watch_gap
from ganger.interpreting.findings.changes import Operation
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.why.case.case import NO_JOB, Case
from ganger.worker.cluster_view import ClusterView

NO_HISTORY: Final = (
    "this source shows only one moment of the cluster, so it has no changes; "
    "run `ganger record` to keep them, and then ask its store"
)


class ExaminedPeriod(NamedTuple):
    """The events after `since`, up to the State of `end`. That Case is about no job."""

    since: Moment
    end: Case

    @property
    def until(self) -> Moment:
        return Moment(self.end.state.position, self.end.now)

    def has_change_of(self, operation: Operation) -> bool:
        return operation.changes[-1].position > self.since.position


def case_at_end(cluster: ClusterView, since: Moment | None, until: Moment | None) -> Case:
    """Return the cluster at `until`, or else at the default end of a period from `since`.

    If `until` is in an unreadable span, the period ends before the damage.
    """
    with cluster.lock:
        cluster.refresh()
        if is_dump(cluster, cluster.state):
            raise BadRequest(NO_HISTORY)
        if until is None:
            end = present_time(cluster, since and since.now)
            return Case(cluster, cluster.state.fork(share_pods=False), end, NO_JOB)
    state = cluster.last_readable_state(until.position)
    return Case(cluster, state, until.now if state.position == until.position else state.at, NO_JOB)


def period_until(end: Case, since: Moment | None) -> ExaminedPeriod:
    """Return the period from `since`, or else the last day. Raises BadRequest if it is negative."""
    if since is None:
        begin = max(end.now - DAY, 0)
        return ExaminedPeriod(Moment(min(end.cluster.log.position_at(begin), end.state.position), begin), end)
    if since.position > end.state.position or since.now > end.now:
        raise BadRequest(
            f"since is {rfc3339(since.now)} (position {since.position}), but must not be after the end of "
            f"the period, {rfc3339(end.now)} (position {end.state.position})"
        )
    return ExaminedPeriod(since, end)


def unrecorded_parts(period: ExaminedPeriod) -> Iterator[str]:
    """Yield a sentence for each part of the period in which changes or their harm may be missing."""
    log, end = period.end.cluster.log, period.end
    start = log.head_before_start()
    if not end.state.position:
        yield "The log has no events until the end of this period."
    if start.position and period.since.now < start.at:
        yield f"The events before {rfc3339(start.at)} were pruned, or not exported."
    gaps = _gaps_in(period)
    yield from describe_gaps([gap for gap in gaps if may_hide_changes(gap, end.now)])
    logged = {describe_watch_gap(each.gap) for each in gaps_between(log, end.now, end.now)}
    for clause in describe_gaps_at(end.cluster, end.now, end.state):
        if clause not in logged:
            yield f"{clause[0].upper()}{clause[1:]}."


def notes_on(period: ExaminedPeriod) -> Iterator[str]:
    """Yield a sentence for each limit of the record that hides no harm in the time that it covers."""
    log, end = period.end.cluster.log, period.end
    begins = log_start_time(log) or 0
    if end.state.observed is not None and not log.position_before_start() and period.since.now < begins:
        yield f"The record begins at {rfc3339(begins)}."
    harmless = (gap for gap in _gaps_in(period) if not may_hide_changes(gap, end.now))
    yield from describe_gaps([gap for gap in harmless if gap.cause != "listing"])


def gaps_of_pods(period: ExaminedPeriod) -> list[NotWatched]:
    """Return the gaps of a period in which Pods were not watched."""
    return [gap for gap in _gaps_in(period) if POD.plural in gap.kinds]


def was_made_in(gap: NotWatched, operation: Operation) -> bool:
    """Whether an operation has a change in a gap. The changes of a gap are logged just after its end."""
    end = LATEST if gap.until is None else gap.until + LOG_DELAY_US
    return any(gap.since <= change.at <= end for change in operation.changes)


def _gaps_in(period: ExaminedPeriod) -> list[NotWatched]:
    """Return the gaps in a period, and the gap since then if the recorder's stop has ended the period.

    Every exported recording ends in a gap, so the last second is left out.
    """
    cluster = period.end.cluster
    until = period.end.now
    if until == recorder_stop_time(cluster):
        until = cluster.clock.now()
    logged = gaps_between(cluster.log, period.since.now, until - SECOND)
    return [each.gap for each in logged]
