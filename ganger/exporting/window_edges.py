"""Warnings about the decisions that a window just misses.

People copy the position or the time of a rejection into `--since` and `--until`. But a window begins after
`--since`, and a printed time is cut to whole seconds, so that it can be before its event.
"""

from collections.abc import Iterator
from typing import Final

from ganger.domain.events import Advised, GroupAttempted, VerdictObserved
from ganger.domain.kube.times import SECOND
from ganger.exporting.log_window import batch_boundary_before
from ganger.history.history import decode_attempt_or_advice
from ganger.history.times.moments import resolve_moment
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView

_NOUN_BY_TYPE: Final = {
    GroupAttempted.__name__: "the attempt",
    Advised.__name__: "ganger's advice",
    VerdictObserved.__name__: "the scheduler's decision",
}


def window_edge_warnings(
    cluster: ClusterView, since: str | None, until: str | None, begin: int, end: int | None
) -> Iterator[str]:
    """Yield a sentence for each edge at which the window loses a decision, with the flag that includes it.

    `since` and `until` are valid moments as the user wrote them. They gave the window of the positions after
    `begin` and up to `end`.
    """
    if since is not None and begin > cluster.log.position_before_start():
        yield from _start_warnings(cluster, since, begin, end)
    if until is not None and end is not None and not until.isdecimal():
        yield from _end_warnings(cluster, until, end)


def _start_warnings(cluster: ClusterView, since: str, begin: int, end: int | None) -> Iterator[str]:
    log = cluster.log
    log_start = log.position_before_start()
    moment = resolve_moment(cluster, since, may_precede=True)
    if since.isdecimal():
        before_moment = batch_boundary_before(log, moment.position - 1)
    else:
        before_moment = log.position_at(moment.now - 1)
    # The first decision in the window counts, too: it can be based on a state before the window.
    last = begin if end == begin else max(moment.position, begin + 1)
    decisions = _decisions_between(log, before_moment, last)
    lost = [each for each in decisions if _basis_position(each) < begin]
    if not lost:
        return
    basis = max(min(map(_basis_position, lost)), log_start)
    flag = f"--since {batch_boundary_before(log, basis)}"
    if left_out := [each for each in lost if each.position <= begin]:
        yield f"the window begins after {_describe_decision(left_out[-1])}; to include it, use {flag}"
    else:
        yield f"{_describe_decision(lost[0])} depends on events before the window; to replay it, use {flag}"


def _end_warnings(cluster: ClusterView, until: str, end: int) -> Iterator[str]:
    time = resolve_moment(cluster, until).now
    if time % SECOND:
        return
    end_of_second = cluster.log.position_at(time + SECOND - 1)
    if left_out := _decisions_between(cluster.log, end, end_of_second):
        last = left_out[-1]
        flag = f"--until {last.position}"
        yield f"the window ends just before {_describe_decision(last)}; to include it, use {flag}"


def _decisions_between(log: LogReader, after: int, until: int) -> list[StoredEvent]:
    return sorted(
        event for name in _NOUN_BY_TYPE for event in log.events_of_type(name, after=after, until=until)
    )


def _basis_position(decision: StoredEvent) -> int:
    """Return the position of the state on which a decision is based."""
    if decision.type == VerdictObserved.__name__:
        return decision.position - 1
    return decode_attempt_or_advice(decision).snapshot


def _describe_decision(decision: StoredEvent) -> str:
    return f"{_NOUN_BY_TYPE[decision.type]} at position {decision.position}"
