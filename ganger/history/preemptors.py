"""Finds the job for which another job was preempted, also after its deletion."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.recent_versions import is_dump
from ganger.interpreting.findings.stops import Stop
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.worker.cluster_view import ClusterView

_NEAR_EVENTS: Final = 300
"""A preemptor is rejected just before a preemption, and gets its room soon after it."""


def preemptors_in(stops: Iterable[Stop]) -> frozenset[str]:
    """Return the subjects of the jobs that have preempted a job. They are not also said to overtake it."""
    return frozenset(stop.preemptor for stop in stops if stop.preemptor)


def find_preemptor(cluster: ClusterView, state: State, names: Sequence[str], position: int) -> str | None:
    """Return the subject of the job that a sign at `position` names by subjects or uids; None if unknown."""
    subject = next(_subjects_named(cluster, state, names, position), None)
    if subject is None:
        return None
    return (
        logged_job_of(cluster, subject, position)
        or logged_job_of(cluster, subject, state.position)
        or subject
    )


def nominated_preemptor(cluster: ClusterView, stop: Stop, until: int) -> str | None:
    """Return the only job that was nominated to the node of a preemption, whose Event can be missing."""
    first = max(cluster.log.position_before_start() + 1, stop.position - _NEAR_EVENTS)
    jobs = set()
    for stored in cluster.log.search_positions(range(first, min(stop.position + _NEAR_EVENTS, until) + 1)):
        if stored.type == ev.PodNominated.__name__ and abs(stored.at - stop.at) <= LOG_DELAY_US:
            nomination = EVENT_READER.decode_event(stored.type, stored.line).payload
            if isinstance(nomination, ev.PodNominated) and nomination.node == stop.node:
                jobs.add(logged_job_of(cluster, f"Pod/{nomination.pod}", stored.position))
    return jobs.pop() if len(jobs) == 1 else None


def _subjects_named(cluster: ClusterView, state: State, names: Sequence[str], position: int) -> Iterator[str]:
    """Yield the named objects. The cheapest search is the first."""
    yield from (name for name in names if "/" in name)
    yield from filter(None, map(_subjects_by_uid(state).get, names))
    if is_dump(cluster, state):
        return
    start = cluster.log.position_before_start()
    near = range(max(start + 1, position - _NEAR_EVENTS), min(position + _NEAR_EVENTS, state.position) + 1)
    for stored in cluster.log.search_positions(near):
        if any(name.encode() in stored.line for name in names):
            match EVENT_READER.decode_event(stored.type, stored.line).payload:
                case ev.VerdictObserved(uid=uid, subject=subject) if uid in names:
                    yield subject
                case ev.PodPlaced(uid=uid, pod=key) | ev.PodDeleted(uid=uid, key=key) if uid in names:
                    yield f"Pod/{key}"
                case ev.ObjectObserved(uid=uid, kind=kind, key=key) if uid in names and "." in kind:
                    yield f"{kind.partition('.')[0]}/{key}"
                case _:
                    pass
    yield from filter(
        None, map(_subjects_by_uid(cluster.last_readable_state(max(start, position))).get, names)
    )


@once_per_state
def _subjects_by_uid(state: State) -> dict[str, str]:
    records: tuple[Group | Pod, ...] = (
        *state.composites.values(),
        *state.groups.values(),
        *state.pods.values(),
    )
    read = {
        each.uid: f"{kind.partition('.')[0]}/{each.key}"
        for kind, objects in state.read_objects.items()
        for each in objects.values()
    }
    return read | {record.uid: record.subject for record in records}


def logged_job_of(cluster: ClusterView, subject: str, until: int) -> str | None:
    """Return the job that made an object or its Pods, else its gang or itself; None if the log lacks it."""
    for stored in cluster.log.history(subject, until=until, newest_first=True):
        if not stored.type.endswith(("Added", "ObjectObserved")):
            continue
        match EVENT_READER.decode_event(stored.type, stored.line).payload:
            case ev.PodAdded(object=body, group=str(group)) if subject.startswith("Pod/"):
                unowned = f"PodGroup/{group}"
            case ev.PodAdded(object=body) | ev.Added(object=body):
                unowned = subject
            case ev.ObjectObserved(object=body, kind=kind, key=key) if (
                f"{kind.partition('.')[0]}/{key}" == subject
            ):
                unowned = subject
            case _:
                continue
        return owning_job_of(msgspec.json.decode(body)["metadata"]) or unowned
    return None
