"""The vacancies of gangs under the policy `gpu`: the members that they expect, and since when.

A vacancy is a member that a gang expects: the successor of a lost Pod, or a follower of a bound leader.

A Pod that is gone leaves no trace in a State. But two rules need to know of it: one keeps capacity for its
successor, and the other releases a gang that stays below its minimum. So the reducer compares each member
before and after an event, and records the difference here. A gang that lacks nothing has no entry. A gang
that has lost all its members keeps its entry while it returns (`job_records`), even without its group.
"""

from collections import Counter
from collections.abc import Callable
from typing import Any, NamedTuple

from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import Pod, Vacancies, Vacancy
from ganger.domain.state.gpu import services
from ganger.domain.state.gpu.job_records import (
    is_being_bound,
    is_preemption_victim,
    job_controller_backoff_us,
    return_window_end,
)
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import controller_of, operator_job_of, will_replace_lost_pod


class _BoundMember(NamedTuple):
    """A snapshot of a Pod's placement just before or after an event, since the Pod itself is mutable."""

    pod: Pod
    node: str
    is_leaving: bool
    shape: PodShape


def reduce_with_vacancies(
    reduce: Callable[[State, Any, int, int], None], state: State, payload: ev.Payload, position: int, at: int
) -> None:
    """Apply an event with the given reducer, and track which Pods its gang or service now lacks."""
    key = getattr(payload, POD_KEY_FIELDS[type(payload)]) if type(payload) in POD_KEY_FIELDS else ""
    before = state.pods.get(key)
    service, was = (
        (before.service, _as_bound_member(state, before)) if before and before.service else (None, None)
    )
    _reduce_with_gang_vacancies(reduce, state, payload, position, at)
    pod = state.pods.get(key)
    if service is not None or (pod is not None and pod.service is not None):
        services.index_replica(state, key, service)
        now = _as_bound_member(state, pod)
        # A replica has left its node. That makes a vacancy, unless another scheduler places the replica,
        # it was preempted, or its binding has failed.
        if service and was and not now:
            is_ours = was.pod.spec.scheduler in (state.schedules or state.config.scheduler_names)
            if (
                is_ours
                and not is_preemption_victim(pod or was.pod)
                and not isinstance(payload, ev.BindingFailed)
            ):
                services.add_replica_vacancy(
                    state, service, build_vacancy(state, was.pod, was.shape, was.node, at), at
                )
        elif now and not was:
            services.fill_replica_vacancy(state, str(now.pod.service), now.pod, at)
    elif isinstance(payload, ev.ObjectObserved | ev.ObjectGone):
        services.refresh_service_vacancies(state, payload, at)
        if isinstance(payload, ev.ObjectGone):  # a later job of the same name has lost nothing
            _drop_expired_vacancies(state, at)


def _reduce_with_gang_vacancies(
    reduce: Callable[[State, Any, int, int], None], state: State, payload: ev.Payload, position: int, at: int
) -> None:
    # 1. Find the member that the event is about, and its group. An event about a group can change a minimum.
    group, key = _group_and_pod_keys(state, payload)
    if not group:
        reduce(state, payload, position, at)
        if isinstance(payload, _GROUP_EVENTS):
            for name in (
                *state.gpu.vacancies,
                state.forest.root_entity_name(payload.key, ev.kind_of(payload)),
            ):
                _store_vacancies(state, name, at)
        return
    # 2. Apply the event, and look at the member before and after it.
    was = _as_bound_member(state, state.pods.get(key))
    reduce(state, payload, position, at)
    pod = state.pods.get(key)
    now = _as_bound_member(state, pod)
    if was is None and now is None:
        return
    # 3. The member has left its node, has got a node, or is being deleted. Or its binding is confirmed.
    name = state.forest.root_entity_name(group)
    vacancies = state.gpu.vacancies.get(name, _NO_VACANCIES)
    if isinstance(payload, ev.BindingFailed):
        assert was is not None
        vacancies = _vacancies_after_failed_binding(state, name, vacancies, was, at)
    elif now is None or isinstance(payload, ev.PodStuck):
        assert was is not None
        vacancies = _vacancies_after_leaving(state, vacancies, group, pod or was.pod, was, at)
    elif was is None:
        if isinstance(payload, ev.PodAssumed):
            vacancies = replace(vacancies, before_binding=vacancies.before_binding or vacancies.expected)
        vacancies = _vacancies_after_joining(state, vacancies, group, now, at)
    elif now.is_leaving and not was.is_leaving:  # its successor can be bound before it has ended
        vacancy = build_vacancy(state, now.pod, now.shape, now.node, None)
        if vacancy.is_preempted and not will_replace_lost_pod(state.read_objects, vacancy):
            return
        vacancies = replace(vacancies, expected=(*vacancies.expected, vacancy))
    elif was.is_leaving and not now.is_leaving:  # its eviction was called off
        vacancies = replace(vacancies, expected=tuple(each for each in vacancies.expected if each.pod != key))
    elif isinstance(payload, ev.BindingCompleted | ev.PodPlaced):
        vacancies = replace(vacancies, before_binding=())
    else:
        return
    if now is None and not state.members_of(group).bound:
        _drop_expired_vacancies(state, at)
    _store_vacancies(state, name, at, vacancies, is_certain=not isinstance(payload, ev.PodAssumed))


def _group_and_pod_keys(state: State, payload: ev.Payload) -> tuple[str | None, str]:
    """Return the group key and the Pod key of a Pod event; (None, "") for other events."""
    match payload:
        case ev.PodAdded():
            return payload.group, payload.key
        case ev.PodUpdated() | ev.PodDeleted():
            return payload.group or _group_of_terminating_pod(state, payload.key), payload.key
        case ev.PodStuck():
            return payload.group or _group_of_terminating_pod(state, payload.pod), payload.pod
        case ev.PodBound() | ev.PodAssumed() | ev.PodPlaced() | ev.BindingFailed():
            return payload.group, payload.pod
        case ev.PodEvicted(released=False):
            return payload.group, payload.pod
        case _:
            return None, ""


def _drop_expired_vacancies(state: State, at: int) -> None:
    """For gangs with no Pod on a node, forget the lost members whose replacement is no longer expected."""
    for name in [name for name, found in state.gpu.vacancies.items() if found.expected]:
        if (root := state.group_of(name)) is None or not state.has_bound_pods(root):
            _store_vacancies(state, name, at)


def refresh_all_vacancies(state: State, at: int) -> None:
    """Bring the vacancies of all gangs up to date, after the policy or the scheduler names have changed."""
    state.gpu.replicas = None
    if state.policy is None:
        state.gpu.vacancies.clear()
        state.gpu.lost_replicas.clear()
        return
    succeeded = state.member_counts().succeeded
    for name in sorted(
        {state.forest.root_entity_name(group) for group in state.members} - state.gpu.vacancies.keys()
    ):
        leaves = state.leaf_group_keys(*name.split("/", 1))
        _store_vacancies(
            state,
            name,
            at,
            Vacancies(succeeded=_sorted_positive_counts(Counter({leaf: succeeded(leaf) for leaf in leaves}))),
        )


_NO_VACANCIES = Vacancies()
POD_KEY_FIELDS: dict[type, str] = {
    **dict.fromkeys((ev.PodAdded, ev.PodUpdated, ev.PodDeleted), "key"),
    **dict.fromkeys((ev.PodBound, ev.PodAssumed, ev.PodPlaced, ev.PodEvicted, ev.BindingFailed), "pod"),
}
_GROUP_EVENTS = (
    ev.PodGroupAdded,
    ev.PodGroupUpdated,
    ev.PodGroupDeleted,
    ev.CompositePodGroupAdded,
    ev.CompositePodGroupUpdated,
    ev.CompositePodGroupDeleted,
)


def _group_of_terminating_pod(state: State, key: str) -> str:
    """Return the key of the group that recorded this terminating Pod as lost; empty if none did.

    The event may not name the group, since a Pod leaves its group once its replacement is pending.
    """
    pod = state.pods.get(key)
    if pod is None or pod.deletion is None:
        return ""
    expected = (each for found in state.gpu.vacancies.values() for each in found.expected)
    return next((each.group for each in expected if each.pod == key and each.since_us is None), "")


def _as_bound_member(state: State, pod: Pod | None) -> _BoundMember | None:
    if pod is None or pod.node is None or pod.terminal:
        return None
    return _BoundMember(pod, pod.node, pod.deletion is not None, state.shape_of(pod))


def build_vacancy(state: State, member: Pod, shape: PodShape, node: str, since: int | None) -> Vacancy:
    """Build the record of a lost Pod whose replacement is expected.

    A Job that an operator owns is not recorded as the controller, since the operator recreates that Job.
    """
    shape, owner = _without_inter_pod_rules(shape), operator_job_of(state.read_objects, member)
    controller = member.service if owner else controller_of(member)
    group, priority = member.group or "", member.spec.priority
    return Vacancy(
        group, member.key, node, shape, since, controller, priority, is_preemption_victim(member), owner
    )


def _without_inter_pod_rules(shape: PodShape) -> PodShape:
    return replace(shape, peer=None, spread=())


def _vacancies_after_failed_binding(
    state: State, name: str, vacancies: Vacancies, was: _BoundMember, at: int
) -> Vacancies:
    """Return a gang's missing members after a failed binding. If no member is bound, it adds no loss."""
    root = state.group_of(name)
    if root is None or not state.has_bound_pods(root):
        return Vacancies(vacancies.before_binding)
    if state.has_minimum(root) and not is_being_bound(state, name):  # it was a spare member
        return replace(vacancies, expected=vacancies.before_binding or vacancies.expected, before_binding=())
    # A repeated refusal keeps the capacity no longer than the first.
    since = at if vacancies.short_us is None else vacancies.short_us
    return replace(
        vacancies, expected=(*vacancies.expected, build_vacancy(state, was.pod, was.shape, was.node, since))
    )


def _vacancies_after_leaving(
    state: State, before: Vacancies, group: str, pod: Pod, was: _BoundMember, at: int
) -> Vacancies:
    """Return a gang's missing members, updated for a Pod that has ended, is deleted or is stuck."""
    if was.is_leaving:  # any vacancy for it was recorded when its deletion began, and gets its time now
        of_pod = [each for each in before.expected if each.pod == pod.key and each.since_us is None]
        # The gang goes on without it.
        if of_pod and of_pod[0].is_preempted and _has_running_member(state, group):
            return replace(before, expected=tuple(each for each in before.expected if each not in of_pod))
        expected = (
            replace(each, since_us=at, is_preempted=is_preemption_victim(pod)) if each in of_pod else each
            for each in before.expected
        )
        return replace(before, expected=tuple(expected))
    if pod.phase == "Succeeded":
        return replace(
            before, succeeded=_sorted_positive_counts(Counter(dict(before.succeeded)) + Counter([group]))
        )
    return replace(before, expected=(*before.expected, build_vacancy(state, pod, was.shape, was.node, at)))


def _has_running_member(state: State, group: str) -> bool:
    root = state.group_of(state.forest.root_entity_name(group))
    return root is not None and not all(pod.deletion for pod in state.bound_pods_below(root.kind, root.key))


def _vacancies_after_joining(
    state: State, before: Vacancies, group: str, member: _BoundMember, at: int
) -> Vacancies:
    """Return a gang's missing members, updated for a Pod that has just got a node."""
    pod, expected = member.pod, list(before.expected)
    # 1. A leader and its followers replace lost members, first those in the leader's topology domain.
    if followers := follower_vacancies(state, pod, member.node, at):
        lost = [each for each in expected if each.group == group and each.node is not None]
        lost.sort(key=lambda each: not _is_in_domain_of(state, followers[0], each.node))
        for each in lost[: 1 + len(followers)]:  # the leader's Job or group begins anew
            expected.remove(each)
        return replace(before, expected=(*expected, *followers))
    # 2. Any other member fills a vacancy of its group. It prefers equal requests, and then its own node.
    fillable = [each for each in reversed(expected) if each.group == group]
    fillable = [
        each for each in fillable if each.node is not None or _is_in_domain_of(state, each, member.node)
    ]
    if fillable:
        requests = member.shape.requests
        expected.remove(
            min(fillable, key=lambda each: (each.shape.requests != requests, each.node != member.node))
        )
        return replace(before, expected=tuple(expected))
    # 3. Without a vacancy, it takes the place of a member that has succeeded.
    if before.succeeded:
        return replace(
            before, succeeded=_sorted_positive_counts(Counter(dict(before.succeeded)) - Counter([group]))
        )
    return before


def _is_in_domain_of(state: State, follower: Vacancy, node: str | None) -> bool:
    """Whether the node is in the leader Pod's topology domain, by the follower's node selector."""
    labels = state.nodes.facts(node).labels if node is not None and node in state.nodes else {}
    return all(labels.get(key) == value for key, value in follower.shape.node_selector)


def follower_vacancies(state: State, pod: Pod, node: str, at: int) -> list[Vacancy]:
    """Return a placeholder for each follower Pod that an operator will create once this leader is placed.

    The placeholders are restricted to the topology domain of the leader's node.
    """
    own = state.groups.get(group := pod.group or "")
    followers = None if own is None else own.followers_of(pod)
    if followers is None or node not in state.nodes:
        return []
    shape = _without_inter_pod_rules((followers.spec or pod.spec).shape)
    if (domain := state.nodes.facts(node).labels.get(followers.topology_key or "")) is not None:
        selector = {**dict(shape.node_selector), str(followers.topology_key): domain}
        shape = replace(shape, node_selector=tuple(sorted(selector.items())))
    return [Vacancy(group, pod.key, None, shape, at)] * followers.count


def _sorted_positive_counts(counts: Counter[str]) -> tuple[tuple[str, int], ...]:
    return tuple(sorted((+counts).items()))


def _store_vacancies(
    state: State, name: str, at: int, updated: Vacancies | None = None, *, is_certain: bool = True
) -> None:
    """Store a gang's missing members, and since when the gang has been below its minimum.

    Without `updated`, the stored record is refreshed. `is_certain` is false while a Pod is only assumed and
    may still lose its node; that time is then left unchanged.
    """
    before, root = state.gpu.vacancies.pop(name, _NO_VACANCIES), state.group_of(name)
    if root is not None and (root.parent is not None or root.policy != "gang"):
        return
    updated = before if updated is None else updated
    if root is None or not state.has_bound_pods(root):
        updated = Vacancies(
            tuple(each for each in updated.expected if _is_replacement_expected(state, name, each, at))
        )
    elif is_certain:
        working, succeeded = state.member_counts().working, dict(updated.succeeded)
        is_short = not state.forest.tree(root).has_minimum(
            lambda leaf: working(leaf) + succeeded.get(leaf, 0)
        )
        since = at if updated.short_us is None else updated.short_us
        updated = replace(updated, short_us=since if is_short else None)
    if updated != _NO_VACANCIES:
        state.gpu.vacancies[name] = updated


def _is_replacement_expected(state: State, name: str, lost: Vacancy, at: int) -> bool:
    """Whether a gang that has no Pods on nodes still expects a replacement for this lost member."""
    keep_us, record = state.policy and state.policy.hold_for_lost_member_us, state.gpu.jobs.get(name)
    if not keep_us or lost.node is None or not will_replace_lost_pod(state.read_objects, lost):
        return False
    if lost.since_us is None:
        return lost.pod in state.gpu.terminating
    if record is not None and (end := return_window_end(record)) is not None and lost.since_us < end:
        return at < end + job_controller_backoff_us(record) + keep_us
    return not lost.is_preempted and at < lost.since_us + keep_us
