"""The attempts of a gang or a Pod in a period, and the jobs that used the nodes that it waited for.

`wait.py` finds who uses these nodes at one moment, and who has had them since. Here, each also gets the
time at which it gave them back.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import asdict

from ganger.domain.describing.contention import (
    Occupants,
    users_of_contested_resource,
    younger_jobs_started_first,
)
from ganger.domain.describing.figures import Holder
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339_micro
from ganger.domain.log.events import PodDeleted, PodPlaced, VerdictObserved
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.owners import owning_job_of
from ganger.history.history import decode_attempt, event_ends_pod, stored_events_of
from ganger.history.times.moments import Moment
from ganger.history.wait import (
    WaitInState,
    build_capacity_user,
    current_wait_and_competitors,
    deleted_overtakers,
    sum_capacity_usage,
)
from ganger.store.chain import StoredEvent
from ganger.store.log import ATTEMPT, MAX_POSITION
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import manifest_in, record_of

MAX_ATTEMPTS: Final = 1_000
MAX_NODE_USERS: Final = 100

SCHEDULED: Final = "scheduled"
UNSCHEDULABLE: Final = "unschedulable"


class AttemptInTime(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A scheduling attempt. In a recorded cluster, it is what its scheduler was seen to do."""

    position: int
    time: str
    outcome: str
    """`scheduled`, `unschedulable`, `error` or `waitingOnPreemption`."""


class NodesHeld(Holder, frozen=True, kw_only=True):
    """Pods that ran on the nodes that the object waited for."""

    created: str
    """When these Pods were created, and so began their own wait, in RFC 3339."""
    until: str | None
    """When they ended, in RFC 3339. None if they still ran at the end of the period."""


class WaitHistory(NamedTuple):
    """A job's latest scheduling attempts, and the jobs that used the nodes it waited for (`held`).

    Both are in time order, and the `more_…` fields count omitted entries. `waiting_since` is when the wait
    began.
    """

    attempts: Sequence[AttemptInTime]
    more_attempts: int
    held: Sequence[NodesHeld]
    more_held: int
    waiting_since: str | None


def attempts_and_node_users_of(
    cluster: Cluster, kind: Kind, key: str, since: Moment, until: Moment, end: State | None = None
) -> WaitHistory:
    """Return a job's scheduling attempts, and who used its nodes. `end` is the State at `until`."""
    events = list(stored_events_of(cluster.log, kind, key, after=since.position, until=until.position))
    attempts = list(scheduling_attempts_in(events))
    ended = cluster.state_at(until.position) if end is None else end
    wait = _find_last_wait(cluster, kind, key, ended, since, attempts)
    held = sorted(_node_uses_during_wait(cluster, wait, since, until), key=lambda each: -each.pods.amount)
    shown = sorted(held[:MAX_NODE_USERS], key=lambda each: (each.pods.started, each.pods.subject))
    return WaitHistory(
        attempts=attempts[-MAX_ATTEMPTS:],
        more_attempts=max(len(attempts) - MAX_ATTEMPTS, 0),
        held=[_to_node_user_entry(each) for each in shown],
        more_held=len(held) - len(shown),
        waiting_since=None if wait is None else rfc3339_micro(wait.wait.since),
    )


def first_scheduled_moment_after(cluster: Cluster, kind: Kind, key: str, *, after: int) -> Moment | None:
    """Return the moment at which an object was first scheduled after a position; None if it was not."""
    for attempt in scheduling_attempts_in(stored_events_of(cluster.log, kind, key, after=after)):
        if attempt.outcome == SCHEDULED:
            return Moment(attempt.position, parse_rfc3339(attempt.time))
    return None


def scheduling_attempts_in(events: Iterable[StoredEvent]) -> Iterator[AttemptInTime]:
    """Yield the scheduling attempts among an object's events.

    For an external scheduler, each "unschedulable" report counts as an attempt, and so does the first binding
    after it. Reports on many Pods within one second count once.
    """
    bound = False
    refused: set[tuple[str, int]] = set()
    for stored in events:
        outcome = None
        if stored.type == ATTEMPT:
            outcome = decode_attempt(stored).outcome
        elif stored.type == VerdictObserved.__name__:
            verdict = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(verdict, VerdictObserved)
            if verdict.status != "False":
                continue
            when = {("said", (verdict.last or verdict.since) // SECOND), ("seen", stored.at // SECOND)}
            outcome = None if when & refused else UNSCHEDULABLE
            refused |= when
        elif stored.type == PodPlaced.__name__ and not bound:
            outcome = SCHEDULED
        if outcome is not None:
            bound = outcome == SCHEDULED
            yield AttemptInTime(position=stored.position, time=rfc3339_micro(stored.at), outcome=outcome)


# Who had the nodes


class _LastWait(NamedTuple):
    wait: WaitInState
    state: State


class _NodeUse(NamedTuple):
    """One job's use of nodes. `until` is its end in microseconds; `MAX_POSITION` if it still runs."""

    workload: str | None
    pods: Occupants
    until: int
    resource: str


def _node_uses_during_wait(
    cluster: Cluster, waited: _LastWait | None, since: Moment, until: Moment
) -> list[_NodeUse]:
    if waited is None or waited.wait.contention is None:
        return []
    wait, last = waited
    began = max(wait.since, since.now)
    anything = waited.wait.contention._replace(since=-1)  # also what was created before
    first = cluster.state_at(max(cluster.log.position_at(began), since.position))
    gone, _ = deleted_overtakers(cluster, wait._replace(since=began), anything)
    occupants = {each.subject: each for each in (*users_of_contested_resource(first, anything), *gone)}
    occupants |= {each.subject: each for each in (*younger_jobs_started_first(last, anything), *wait.holders)}
    manifests = {
        stored.position: EVENT_READER.decode_event(stored.type, stored.line)
        for stored in cluster.log.events_at_positions([each.manifest for each in occupants.values()])
    }
    uses = []
    for each in occupants.values():
        metadata = manifest_in(manifests[each.manifest])["metadata"]
        end = _pod_end_time(cluster, f"Pod/{metadata['namespace']}/{metadata['name']}", each.started, until)
        if end > began:
            uses.append(_NodeUse(owning_job_of(metadata), each, end, anything.resource))
    return _merge_overlapping_uses(uses)


def _find_last_wait(
    cluster: Cluster, kind: Kind, key: str, end: State, since: Moment, attempts: Sequence[AttemptInTime]
) -> _LastWait | None:
    """Return a job's wait in the State `end`, else its last wait before it was scheduled or deleted."""
    last = attempts[-1] if attempts else None
    is_starting = last is not None and last.outcome == SCHEDULED and last.position == end.position
    found = None if is_starting else _find_wait_in_state(end, kind, key)
    if found is not None or last is None:
        return found
    if last.outcome != SCHEDULED:  # it was deleted while it waited
        later = stored_events_of(cluster.log, kind, key, after=last.position, until=end.position)
        ended = next((each.position for each in later if each.type == PodDeleted.__name__), last.position + 1)
        return _find_wait_in_state(cluster.state_at(max(ended - 1, since.position)), kind, key)
    return _find_wait_in_state(cluster.state_at(max(last.position - 1, since.position)), kind, key)


def _find_wait_in_state(state: State, kind: Kind, key: str) -> _LastWait | None:
    record = record_of(state, kind.name, key)
    wait = current_wait_and_competitors(state, record) if isinstance(record, Pod | Group) else None
    return None if wait is None else _LastWait(wait, state)


def _pod_end_time(cluster: Cluster, pod: str, started: int, until: Moment) -> int:
    """Return when a Pod that started at a time ended; `MAX_POSITION` if it had not ended at `until`."""
    for stored in cluster.log.history(pod, until=until.position):
        if stored.at >= started and event_ends_pod(
            EVENT_READER.decode_event(stored.type, stored.line).payload
        ):
            return stored.at
    return MAX_POSITION


def _merge_overlapping_uses(held: Sequence[_NodeUse]) -> list[_NodeUse]:
    """Merge the uses by Pods of one owner whose times overlap."""
    joined: list[_NodeUse] = []
    newest: dict[str, int] = {}
    for each in sorted(held, key=lambda each: (each.pods.started, each.pods.subject)):
        owner = each.workload or each.pods.subject
        place = newest.get(owner)
        if place is not None and each.pods.started <= joined[place].until:
            one = joined[place]
            joined[place] = one._replace(
                pods=sum_capacity_usage(one.pods, each.pods), until=max(one.until, each.until)
            )
        else:
            newest[owner] = len(joined)
            joined.append(each)
    return joined


def _to_node_user_entry(held: _NodeUse) -> NodesHeld:
    until = None if held.until == MAX_POSITION else rfc3339_micro(held.until)
    holder = build_capacity_user(held.workload, held.pods, held.resource)
    return NodesHeld(**asdict(holder), created=rfc3339_micro(held.pods.created), until=until)
