"""What running gangs lack under the policy `gpu`: the members that they expect, and since when.

A Pod that is gone leaves no trace in a State. So the reducer notes here what the rules for kept room and for
the release of short gangs need to know of it. A gang that lacks nothing, or is on no node, has no entry.
"""

from collections import Counter
from collections.abc import Callable
from typing import Any, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.log import events as ev
from ganger.domain.state import services
from ganger.domain.state.objects import Pod, Vacancies, Vacancy
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import final_controller_of


class _Was(NamedTuple):
    """A member on a node, before an event."""

    pod: Pod
    node: str
    is_leaving: bool
    shape: PodShape


def reduce_noting_vacancies(
    reduce: Callable[[State, Any, int, int], None], state: State, payload: ev.Payload, position: int, at: int
) -> None:
    """`reduce` for `payload`, and what that means for the gang or the service that it is about."""
    key = getattr(payload, _KEY_OF_POD[type(payload)]) if type(payload) in _KEY_OF_POD else ""
    before = state.pods.get(key)
    service, was = (before.service, _on_node(state, before)) if before and before.service else (None, None)
    _reduce_for_gangs(reduce, state, payload, position, at)
    pod = state.pods.get(key)
    if service is not None or (pod is not None and pod.service is not None):
        services.index_replica(state, key, service)
        now = _on_node(state, pod)
        if service and was and not now:
            is_ours = was.pod.spec.scheduler in (state.schedules or state.config.scheduler_names)
            if is_ours and not _is_victim(pod or was.pod) and not isinstance(payload, ev.BindingFailed):
                services.replica_lost(state, service, vacancy_of(was.pod, was.shape, was.node, at), at)
        elif now and not was:
            services.replica_bound(state, str(now.pod.service), now.pod, at)
    elif isinstance(payload, ev.ObjectObserved | ev.ObjectGone):
        services.object_changed(state, payload, at)


def _reduce_for_gangs(
    reduce: Callable[[State, Any, int, int], None], state: State, payload: ev.Payload, position: int, at: int
) -> None:
    match payload:
        case ev.PodAdded(group=str(group), key=key) | ev.PodUpdated(group=str(group), key=key):
            pass
        case ev.PodDeleted(group=str(group), key=key):
            pass
        case ev.PodBound(group=str(group), pod=key) | ev.PodAssumed(group=str(group), pod=key):
            pass
        case ev.PodPlaced(group=str(group), pod=key) | ev.BindingFailed(group=str(group), pod=key):
            pass
        case ev.PodUpdated(key=key) | ev.PodDeleted(key=key) if group := _expecting_end_of(state, key):
            pass
        case _:
            reduce(state, payload, position, at)
            if isinstance(payload, _OF_GROUPS):
                for name in (*state.vacancies, state.forest.entity_name(payload.key, ev.kind_of(payload))):
                    _note(state, name, at)
            return
    was = _on_node(state, state.pods.get(key))
    reduce(state, payload, position, at)
    pod = state.pods.get(key)
    now = _on_node(state, pod)
    if was is None and now is None:
        return
    name = state.forest.entity_name(group)
    found = state.vacancies.get(name, _NONE)
    if now is None:
        assert was is not None
        found = (
            found if isinstance(payload, ev.BindingFailed) else _left(found, group, pod or was.pod, was, at)
        )
    elif was is None:
        found = _joined(state, found, group, now, at)
    elif now.is_leaving and not was.is_leaving and not _is_victim(now.pod):
        # Its successor can be bound before it has ended.
        found = replace(found, expected=(*found.expected, vacancy_of(now.pod, now.shape, now.node, None)))
    elif not isinstance(payload, ev.BindingCompleted | ev.PodPlaced):
        return
    _note(state, name, at, found, is_certain=not isinstance(payload, ev.PodAssumed))


def note_all_vacancies(state: State, at: int) -> None:
    """After a change of the policy."""
    state.replicas = None
    if state.policy is None:
        state.vacancies.clear()
        state.lost_replicas.clear()
        return
    succeeded = Counter(pod.group for pod in state.pods.values() if pod.phase == "Succeeded")
    for name in sorted({state.forest.entity_name(group) for group in state.members} - state.vacancies.keys()):
        leaves = state.leaves_of(*name.split("/", 1))
        _note(
            state, name, at, Vacancies(succeeded=_sorted(Counter({leaf: succeeded[leaf] for leaf in leaves})))
        )


_NONE = Vacancies()
_KEY_OF_POD: dict[type, str] = {
    **dict.fromkeys((ev.PodAdded, ev.PodUpdated, ev.PodDeleted), "key"),
    **dict.fromkeys((ev.PodBound, ev.PodAssumed, ev.PodPlaced, ev.PodEvicted, ev.BindingFailed), "pod"),
}
_OF_GROUPS = (
    ev.PodGroupAdded,
    ev.PodGroupUpdated,
    ev.PodGroupDeleted,
    ev.CompositePodGroupAdded,
    ev.CompositePodGroupUpdated,
    ev.CompositePodGroupDeleted,
)


def _expecting_end_of(state: State, key: str) -> str:
    """The former group of a terminating Pod, which it leaves when its successor is pending; else empty."""
    pod = state.pods.get(key)
    if pod is None or pod.deletion is None:
        return ""
    expected = (each for found in state.vacancies.values() for each in found.expected)
    return next((each.group for each in expected if each.pod == key and each.since_us is None), "")


def _on_node(state: State, pod: Pod | None) -> _Was | None:
    if pod is None or pod.node is None or pod.terminal:
        return None
    return _Was(pod, pod.node, pod.deletion is not None, state.shape_of(pod))


def _is_victim(pod: Pod) -> bool:
    """Whether the scheduler has evicted it: then its room is for another."""
    return pod.disruption is not None and pod.disruption.reason == PREEMPTED


def vacancy_of(member: Pod, shape: PodShape, node: str, since: int | None) -> Vacancy:
    shape, controller = _plain(shape), final_controller_of(member)
    group, priority = member.group or "", member.spec.priority
    return Vacancy(group, member.key, node, shape, since, controller, priority, _is_victim(member))


def _plain(shape: PodShape) -> PodShape:
    return replace(shape, peer=None, spread=())


def _left(found: Vacancies, group: str, pod: Pod, was: _Was, at: int) -> Vacancies:
    if was.is_leaving:
        expected = (
            replace(each, since_us=at, is_preempted=_is_victim(pod))
            if each.pod == pod.key and each.since_us is None
            else each
            for each in found.expected
        )
        return replace(found, expected=tuple(expected))
    if pod.phase == "Succeeded":
        return replace(found, succeeded=_sorted(Counter(dict(found.succeeded)) + Counter([group])))
    return replace(found, expected=(*found.expected, vacancy_of(pod, was.shape, was.node, at)))


def _joined(state: State, found: Vacancies, group: str, member: _Was, at: int) -> Vacancies:
    """A new member fills the vacancy that is most like it, or else follows one that has succeeded."""
    pod, expected = member.pod, list(found.expected)
    if followers := followers_beside(state, pod, member.node, at):
        lost = [each for each in expected if each.group == group and each.node is not None]
        lost.sort(key=lambda each: not _selects(state, followers[0], each.node))
        for each in lost[: 1 + len(followers)]:  # the leader's Job or group begins anew
            expected.remove(each)
        return replace(found, expected=(*expected, *followers))
    own = [each for each in reversed(expected) if each.group == group]
    own = [each for each in own if each.node is not None or _selects(state, each, member.node)]
    if own:
        requests = member.shape.requests
        expected.remove(
            min(own, key=lambda each: (each.shape.requests != requests, each.node != member.node))
        )
        return replace(found, expected=tuple(expected))
    if found.succeeded:
        return replace(found, succeeded=_sorted(Counter(dict(found.succeeded)) - Counter([group])))
    return found


def _selects(state: State, follower: Vacancy, node: str | None) -> bool:
    """Whether `node` is in the domain of this follower, and not in that of another leader."""
    labels = state.nodes.facts(node).labels if node is not None and node in state.nodes else {}
    return all(labels.get(key) == value for key, value in follower.shape.node_selector)


def followers_beside(state: State, pod: Pod, node: str, at: int) -> list[Vacancy]:
    """The Pods that are made once `pod` has `node`. Their operator selects its domain for them."""
    own = state.groups.get(group := pod.group or "")
    found = None if own is None else own.followers_of(pod)
    if found is None or node not in state.nodes:
        return []
    shape = _plain((found.spec or pod.spec).shape)
    if (domain := state.nodes.facts(node).labels.get(found.topology_key or "")) is not None:
        selector = {**dict(shape.node_selector), str(found.topology_key): domain}
        shape = replace(shape, node_selector=tuple(sorted(selector.items())))
    return [Vacancy(group, pod.key, None, shape, at)] * found.count


def _sorted(counts: Counter[str]) -> tuple[tuple[str, int], ...]:
    return tuple(sorted((+counts).items()))


def _note(
    state: State, name: str, at: int, found: Vacancies | None = None, *, is_certain: bool = True
) -> None:
    """Store what the gang `name` lacks. Unless it `is_certain`, a gang that is short stays so."""
    before, root = state.vacancies.pop(name, _NONE), state.group_of(name)
    if root is None or root.parent is not None or root.policy != "gang" or not state.has_bound(root):
        return
    found = before if found is None else found
    if is_certain:
        is_short = not state.has_minimum(root, dict(found.succeeded))
        since = at if found.short_us is None else found.short_us
        found = replace(found, short_us=since if is_short else None)
    if found != _NONE:
        state.vacancies[name] = found
