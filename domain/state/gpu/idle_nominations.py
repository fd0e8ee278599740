"""Idle nominations: a Pod that cannot start keeps its nominated node only for `holdForLostMember`.

An attempt moves or clears the nominations of its job. But a gated job is never tried, and an attempt leaves
the nominations as they are while the victims terminate. So a preemptor that has lost a member would keep
other jobs from its nodes, possibly for ever.

For example, a gang of two has evicted the Pods of n0 and n1, and then one of its Pods is deleted. If a
replacement comes within 2 minutes, the gang starts there. Otherwise the other Pod loses its nomination.
"""

from collections.abc import Iterator
from functools import cache

from ganger.domain.events import PodNominated
from ganger.domain.kube.times import LATEST
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.gpu.minimum import lacks_members
from ganger.domain.state.state import State


def note_new_gate(state: State, entity: Entity, at: int) -> None:
    """Record the time at which a job has got a gate, if it has nominated nodes."""
    if state.nominated and _has_nominated_pod(state, entity):
        state.gpu.gated_preemptors[entity.name] = at


def drop_ended_gates(state: State) -> None:
    """Forget the gated preemptors that have lost their gate, or their last nomination."""
    for name in list(state.gpu.gated_preemptors):
        entity = state.queue.entities.get(name)
        if entity is None or entity.gate is None or not _has_nominated_pod(state, entity):
            del state.gpu.gated_preemptors[name]


def _has_nominated_pod(state: State, entity: Entity) -> bool:
    return any(pod.nominated is not None for pod in state.pending_pods_of(entity))


def expired_nomination_events(state: State, now: int) -> list[PodNominated]:
    """Return an event that ends each nomination that has expired, the oldest Pod first."""
    expired = [state.pods[key] for key, expiry in nomination_expiry_times(state).items() if expiry <= now]
    expired.sort(key=lambda pod: pod.arrival)
    return [PodNominated(group=pod.group, node=None, pod=pod.key, uid=pod.uid) for pod in expired]


def next_nomination_expiry(state: State) -> int | None:
    """Return when the next nomination expires, unless its job changes. The time can be in the past."""
    expiries = nomination_expiry_times(state).values()
    return min((expiry for expiry in expiries if expiry <= LATEST), default=None)


def ends_expired_nomination(state: State, event: PodNominated, at: int) -> bool:
    """Whether `event`, logged at the time `at`, ends a nomination that had expired by then."""
    expiry = nomination_expiry_times(state).get(event.pod)
    return event.node is None and expiry is not None and expiry <= at


def nomination_expiry_times(state: State) -> dict[str, int]:
    """Return when the nomination of each Pod that cannot start expires, by the Pod's key."""
    if state.policy is None or not state.nominated:
        return {}
    keep_us = state.policy.hold_for_lost_member_us
    if keep_us is None:  # nothing is kept for a lost member, so neither are the nominations
        keep_us = 0
    return state.cached(
        nomination_expiry_times,
        state.position,
        lambda: {key: since + keep_us for key, since in _idle_pods(state)},
    )


def _idle_pods(state: State) -> Iterator[tuple[str, int]]:
    """Yield the key of each nominated Pod that cannot start, and since when."""

    @cache  # all Pods of a gang get the same answer, which reads all of them
    def blocked_since(name: str) -> int | None:
        entity = state.queue.entities[name]
        if entity.gate is not None:
            return state.gpu.gated_preemptors.get(name, 0)  # without an entry, the gate is the older one
        root = state.group_of(name)
        if root is not None and lacks_members(state, root):
            return _last_loss_time(state, root)
        return None

    for key in state.nominated:
        pod = state.pods[key]
        if (entity := state.entity_of(pod)) is None:
            continue  # another scheduler has nominated it
        since = blocked_since(entity.name) if pod.deletion is None else pod.deletion.at
        if since is not None:
            yield key, since


def _last_loss_time(state: State, root: Group) -> int:
    """Return when the last of a gang's members began to terminate, or lost its node."""
    leaves = map(state.members_of, state.leaf_group_keys(root.kind, root.key))
    keys = (key for members in leaves for key in (*members.bound, *members.pending))
    return max(_loss_time(state, state.pods[key]) for key in keys)


def _loss_time(state: State, pod: Pod) -> int:
    if pod.deletion is not None:
        return pod.deletion.at
    if pod.node is not None and pod.node in state.absent:
        return state.absent[pod.node].at
    return 0
