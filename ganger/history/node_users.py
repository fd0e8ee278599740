"""The attempts of a gang or a Pod in a period, and the jobs that used the nodes that it waited for.

`wait.py` finds who uses these nodes at one moment, and who has had them since. Here, each also gets the
time at which it gave them back.
"""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from msgspec.structs import asdict

from ganger.domain.events import PodDeleted
from ganger.domain.kube.kinds import Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.arrivals import LaterArrivals
from ganger.history.attempts import SCHEDULED, AttemptInTime, attempts_of
from ganger.history.followed_pods import lives_of_pods
from ganger.history.history import stored_events_of
from ganger.history.times.moments import Moment
from ganger.history.wait import (
    WaitInState,
    build_capacity_user,
    current_wait_and_competitors,
    deleted_overtakers,
    sum_capacity_usage,
)
from ganger.interpreting.describing.contention import (
    Occupants,
    users_of_contested_resource,
    younger_jobs_started_first,
)
from ganger.interpreting.describing.figures.rivals import Holder
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.store.log_reader import MAX_POSITION
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of

MAX_ATTEMPTS: Final = 1_000
MAX_NODE_USERS: Final = 100


class NodesHeld(Holder, frozen=True, kw_only=True):
    """Pods that ran on the nodes that the object waited for."""

    created: str
    """When these Pods were created, and so began their own wait, in RFC 3339."""
    until: str | None
    """When the last of them left its node, in RFC 3339. None if a Pod still ran at the end of the period."""
    came_later: bool = False
    """Whether their job arrived after the waiting job. An older job that adds a Pod did not."""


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
    cluster: ClusterView,
    kind: Kind,
    key: str,
    since: Moment,
    until: Moment,
    *,
    end: State | None,
    job: Ref | None,
) -> WaitHistory:
    """Return an object's attempts, or those of its `job`, and who used its nodes. `end` is at `until`."""
    attempts = attempts_of(
        cluster, Ref.parse(f"{kind.name}/{key}"), after=since.position, until=until.position
    )
    wait = None
    held: list[_NodeUse] = []
    with left_out_if_unreadable():
        ended = cluster.state_at(until.position) if end is None else end
        wait = _find_last_wait(cluster, kind, key, ended, since, attempts)
        held = sorted(_node_uses_during_wait(cluster, wait, since, ended), key=lambda each: -each.pods.amount)
    shown = sorted(held[:MAX_NODE_USERS], key=lambda each: (each.pods.started, each.pods.subject))
    if job is not None:
        attempts = attempts_of(cluster, job, after=since.position, until=until.position)
    return WaitHistory(
        attempts=attempts[-MAX_ATTEMPTS:],
        more_attempts=max(len(attempts) - MAX_ATTEMPTS, 0),
        held=[_to_node_user_entry(each) for each in shown],
        more_held=len(held) - len(shown),
        waiting_since=None if wait is None else rfc3339_micro(wait.wait.since),
    )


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
    came_later: bool


def _node_uses_during_wait(
    cluster: ClusterView, waited: _LastWait | None, since: Moment, end: State
) -> list[_NodeUse]:
    if waited is None or waited.wait.contention is None:
        return []
    wait, last = waited
    began = max(wait.since, since.now)
    anything = waited.wait.contention._replace(since=-1)  # also what was created before
    first = cluster.state_at(max(cluster.log.position_at(began), since.position))
    gone, _ = deleted_overtakers(cluster, wait._replace(since=began), anything)
    occupants = _newest_with_all_members(
        [
            *users_of_contested_resource(first, anything),
            *gone,
            *younger_jobs_started_first(last, anything),
            *wait.holders,
        ]
    )
    manifests = cluster.manifests_at({each.manifest for each in occupants})
    own_job = None if wait.manifest is None else owning_job_of(cluster.manifest_at(wait.manifest)["metadata"])
    departures = _departure_times(cluster, occupants, end)
    younger = [each for each in occupants if each.created > wait.since]
    later = {each.subject for each in LaterArrivals(cluster, last, wait.since, own_job).among(younger)}
    uses = []
    for each in occupants:
        job = owning_job_of(manifests[each.manifest]["metadata"])
        until = departures.get(each.subject, MAX_POSITION)
        if until > began and (job is None or job != own_job):
            uses.append(_NodeUse(job, each, until, anything.resource, each.subject in later))
    return _merge_overlapping_uses(uses)


def _newest_with_all_members(versions: Iterable[Occupants]) -> list[Occupants]:
    """Return the last version of each gang or Pod, with the members of all its versions."""
    newest: dict[str, Occupants] = {}
    for each in versions:
        earlier = newest.get(each.subject, each)
        newest[each.subject] = each._replace(members=earlier.members | each.members)
    return list(newest.values())


def _departure_times(cluster: ClusterView, occupants: Sequence[Occupants], end: State) -> dict[str, int]:
    """Return by subject when the last Pod left its node, for the occupants that have no node in `end`."""
    staying = {pod.uid for pod in end.bound_pods()}
    departed = [each for each in occupants if staying.isdisjoint(each.members)]
    lives = lives_of_pods(cluster, (key for each in departed for key in each.members.values()), end.position)
    return {
        each.subject: max((lives[uid].left or 0 for uid in each.members if uid in lives), default=0)
        for each in departed
    }


def _find_last_wait(
    cluster: ClusterView, kind: Kind, key: str, end: State, since: Moment, attempts: Sequence[AttemptInTime]
) -> _LastWait | None:
    """Return a job's wait in the State `end`, else its last wait before it was scheduled or deleted."""
    last = attempts[-1] if attempts else None
    is_starting = last is not None and last.outcome == SCHEDULED and last.position == end.position
    found = None if is_starting else _find_wait_in_state(end, kind, key)
    if found is not None:
        return found
    if last is not None and last.outcome == SCHEDULED:
        return _find_wait_in_state(cluster.state_at(max(last.position - 1, since.position)), kind, key)
    waited = since.position if last is None else last.position
    later = stored_events_of(cluster.log, kind, key, after=waited, until=end.position)
    before_deletion = next((each.position - 1 for each in later if each.type == PodDeleted.__name__), waited)
    return _find_wait_in_state(cluster.state_at(before_deletion), kind, key)


def _find_wait_in_state(state: State, kind: Kind, key: str) -> _LastWait | None:
    record = record_of(state, kind.name, key)
    wait = current_wait_and_competitors(state, record) if isinstance(record, Pod | Group) else None
    return None if wait is None else _LastWait(wait, state)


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
    return NodesHeld(
        **asdict(holder), created=rfc3339_micro(held.pods.created), until=until, came_later=held.came_later
    )
