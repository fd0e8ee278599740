"""Finds the jobs that lost Pods to a job."""

import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP
from ganger.domain.state.stored_manifests import read_group
from ganger.history.followed_pods import decode_in_order, lives_of_pods
from ganger.history.history import MAX_PAUSE_US, decode_attempt
from ganger.history.preemptors import logged_job_of
from ganger.history.times.decisions import end_of_decision
from ganger.interpreting.findings.stops import StopCause
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.interpreting.workloads.stops.signs import signs_in
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import ATTEMPT, LogReader
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.worker.cluster_view import ClusterView

_PREEMPTIONS: Final = (StopCause.PREEMPTED_BY_SCHEDULER, StopCause.PREEMPTED_BY_QUEUE)
_REPORTS: Final = (ev.VerdictObserved.__name__, ev.ObjectObserved.__name__)
_PREEMPTION_WORD: Final = re.compile(rb"Preempt|Evict")
_UID: Final = re.compile(rb'"uid":"([^"]+)"')
_POSITION: Final = attrgetter("position")
_MAX_JOINED_GAP: Final = 20
"""Reading so many further events is cheaper than a further query."""


def victims_of_attempts(cluster: ClusterView, events: Iterable[StoredEvent]) -> Iterator[tuple[int, str]]:
    """Yield the position of each attempt among `events` that evicted Pods, with each job that lost some."""
    log = cluster.log
    attempts = (each for each in events if each.type == ATTEMPT)
    for attempt in (each for each in attempts if decode_attempt(each).outcome == "waitingOnPreemption"):
        decision = range(attempt.position + 1, end_of_decision(log, attempt.position) + 1)
        pod_by_gang = {}
        for stored in log.search_positions(decision):
            evicted = EVENT_READER.decode_event(stored.type, stored.line).payload
            if isinstance(evicted, ev.PodEvicted):
                pod_by_gang[evicted.group or evicted.uid] = evicted.pod
        for pod in pod_by_gang.values():
            yield attempt.position, whole_job_of(cluster, f"{POD.name}/{pod}", attempt.position)


class PreemptionReports:
    """What other programs have reported on preemptions at some `positions`. The log has no index of that."""

    def __init__(self, log: LogReader, positions: Iterable[range]) -> None:
        self._events = list(_events_on_preemptions(log, _joined(positions)))

    def within(self, positions: Iterable[range]) -> list[ev.Event]:
        found: dict[int, ev.Event] = {}
        for part in positions:
            first, end = (bisect_left(self._events, each, key=_POSITION) for each in (part.start, part.stop))
            found.update((each.position, each) for each in self._events[first:end])
        return sorted(found.values(), key=_POSITION)


def reported_victims(
    cluster: ClusterView, own: Sequence[StoredEvent], reports: Sequence[ev.Event]
) -> Iterator[tuple[int, str]]:
    """Yield the position of each report of another program that it preempted a job for the job of `own`.

    A report may name no preemptor. It then counts if one of the job's Pods was nominated to the victim's node
    at that time.
    """
    if not reports:
        return
    events = decode_in_order(own)
    names = {uid.decode() for each in own for uid in _UID.findall(each.line)}
    names.update(subject for each in events for subject in ev.subjects_of_event(each.payload))
    nominations = [
        (each.at, each.payload.node) for each in events if isinstance(each.payload, ev.PodNominated)
    ]
    stopped_at: dict[str, int] = {}
    for event in reports:
        for victim, _, sign in signs_in(event):
            if sign.cause not in _PREEMPTIONS or victim in names:
                continue
            if sign.preemptor:
                is_own = not names.isdisjoint(sign.preemptor)
            else:
                nodes = {node for at, node in nominations if node and abs(at - event.at) <= LOG_DELAY_US}
                is_own = bool(nodes) and _node_of(cluster, victim, event.position) in nodes
            if not is_own:
                continue
            job = whole_job_of(cluster, victim, event.position)
            if job not in stopped_at or sign.at - stopped_at[job] > MAX_PAUSE_US:  # reports are repeated
                stopped_at[job] = sign.at
                yield event.position, job


def _joined(positions: Iterable[range]) -> list[range]:
    joined: list[range] = []
    for part in sorted(filter(None, positions), key=attrgetter("start")):
        if joined and part.start <= joined[-1].stop + _MAX_JOINED_GAP:
            joined[-1] = range(joined[-1].start, max(joined[-1].stop, part.stop))
        else:
            joined.append(part)
    return joined


def _events_on_preemptions(log: LogReader, positions: Iterable[range]) -> Iterator[ev.Event]:
    read = log.position_before_start()
    for part in positions:
        if (after := max(read, part.start - 1)) >= part.stop - 1:
            continue
        read = part.stop - 1
        with left_out_if_unreadable():
            for stored in log.read(after, read):
                if stored.type in _REPORTS and _PREEMPTION_WORD.search(stored.line):
                    yield EVENT_READER.decode_event(stored.type, stored.line)


def _node_of(cluster: ClusterView, pod: str, position: int) -> str | None:
    lives = lives_of_pods(cluster, [pod.partition("/")[2]], position)
    return next((each.node for each in reversed(lives.values())), None)


def whole_job_of(cluster: ClusterView, part: str, position: int) -> str:
    """Return the owner of a Pod or a gang at a position; without one, its root group, or else itself."""
    chain = [logged_job_of(cluster, part, position) or part]
    while (parent := _parent_of(cluster, chain[-1], position)) and parent not in chain:
        chain.append(parent)
    return chain[-1]


def _parent_of(cluster: ClusterView, group: str, position: int) -> str | None:
    kind = group.partition("/")[0]
    if kind not in (POD_GROUP.name, COMPOSITE_POD_GROUP.name):
        return None
    for stored in cluster.log.history(group, until=position, newest_first=True):
        if stored.type == f"{kind}Added":
            added = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(added, ev.Added)
            parent = read_group(added.object, kind, arrival=0, created_us=0).parent_key
            return parent and f"{COMPOSITE_POD_GROUP.name}/{parent}"
    return None
