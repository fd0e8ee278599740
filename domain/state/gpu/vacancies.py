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
    is_scheduled_by_ganger,
    job_controller_backoff_us,
    return_window_end,
)
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import controller_of, operator_job_of, will_replace_lost_pod

_NO_VACANCIES = Vacancies()
POD_KEY_FIELDS: dict[type, str] = {
    **dict.fromkeys((ev.PodAdded, ev.PodUpdated, ev.PodDeleted), "key"),
    **dict.fromkeys((ev.PodBound, ev.PodAssumed, ev.PodPlaced, ev.PodEvicted, ev.BindingFailed), "pod"),
}
"""The events by which a Pod can come to a node or leave it, each with the field that has the Pod's key."""
_GROUP_EVENTS = (
    ev.PodGroupAdded,
    ev.PodGroupUpdated,
    ev.PodGroupDeleted,
    ev.CompositePodGroupAdded,
    ev.CompositePodGroupUpdated,
    ev.CompositePodGroupDeleted,
)


class _BoundMember(NamedTuple):
    """A snapshot of a Pod's placement just before or after an event, since the Pod itself is mutable."""

    pod: Pod
    node: str
    is_leaving: bool
    shape: PodShape


def reduce_with_vacancies(
    reduce: Callable[[State, Any, int, int], None], state: State, payload: ev.Payload, position: int, at: int
) -> None:
    """Apply an event with the given reducer, and track which Pods its gang or service lacks after it."""
    key, service, was = "", None, None
    if type(payload) in POD_KEY_FIELDS:
        key = getattr(payload, POD_KEY_FIELDS[type(payload)])
    before = state.pods.get(key)
    if before is not None and before.service:
        service, was = before.service, _as_bound_member(state, before)
    _reduce_with_gang_vacancies(reduce, state, payload, position, at)
    pod = state.pods.get(key)
    if service is not None or (pod is not None and pod.service is not None):
        services.index_replica(state, key, service)
        after = _as_bound_member(state, pod)
        if was is None and after is not None:
            services.fill_replica_vacancy(state, str(after.pod.service), after.pod, at)
        elif service and was is not None and after is None and _leaves_vacancy(state, was, pod, payload):
            vacancy = build_vacancy(state, was.pod, was.shape, was.node, at)
            services.add_replica_vacancy(state, service, vacancy, at)
    elif isinstance(payload, ev.ObjectObserved | ev.ObjectGone):
        services.refresh_service_vacancies(state, payload, at)
        if isinstance(payload, ev.ObjectGone):  # a later job of the same name has lost nothing
            _drop_expired_vacancies(state, at)


def _leaves_vacancy(state: State, was: _BoundMember, pod: Pod | None, payload: ev.Payload) -> bool:
    """Whether capacity is kept for a replica that has left its node. `pod` is None if it is gone."""
    if isinstance(payload, ev.BindingFailed):
        return False  # the Pod is not lost, but pending again
    if is_preemption_victim(was.pod if pod is None else pod):
        return False  # its capacity is meant for the preemptor
    return is_scheduled_by_ganger(state, was.pod)


def _reduce_with_gang_vacancies(
    reduce: Callable[[State, Any, int, int], None], state: State, payload: ev.Payload, position: int, at: int
) -> None:
    # 1. Find the member that the event is about, and its group. An event about a group can change a minimum.
    group, key = _group_and_pod_keys(state, payload)
    if not group:
        reduce(state, payload, position, at)
        if isinstance(payload, _GROUP_EVENTS):
            root_name = state.forest.root_entity_name(payload.key, ev.kind_of(payload))
            for name in (*state.gpu.vacancies, root_name):  # it can also move a group into another tree
                _store_vacancies(state, name, at)
        return
    # 2. Apply the event, and look at the member before and after it.
    was = _as_bound_member(state, state.pods.get(key))
    reduce(state, payload, position, at)
    pod = state.pods.get(key)
    after = _as_bound_member(state, pod)
    if was is None and after is None:
        return
    # 3. Update the vacancies. `was` and `after` are None while the member is not on a node, or has ended.
    name = state.forest.root_entity_name(group)
    vacancies = state.gpu.vacancies.get(name, _NO_VACANCIES)
    if isinstance(payload, ev.BindingFailed):
        assert was is not None
        vacancies = _vacancies_after_failed_binding(state, name, vacancies, was, at)
    elif after is None or isinstance(payload, ev.PodStuck):  # it has left its node, or counts as lost
        assert was is not None
        last_seen = was.pod if pod is None else pod
        vacancies = _vacancies_after_leaving(state, vacancies, group, last_seen, was, at)
    elif was is None:  # it has got a node
        # Only the first assumed member saves the vacancies: the later ones see some of them filled.
        if isinstance(payload, ev.PodAssumed) and not vacancies.before_binding:
            vacancies = replace(vacancies, before_binding=vacancies.expected)
        vacancies = _vacancies_after_joining(state, vacancies, group, after, at)
    elif after.is_leaving and not was.is_leaving:  # its deletion has begun
        # Its successor can be bound before it has ended. So the vacancy begins here, as yet without a time.
        vacancy = build_vacancy(state, after.pod, after.shape, after.node, None)
        if vacancy.is_preempted and not will_replace_lost_pod(state.read_objects, vacancy):
            return  # a victim's capacity is for the preemptor, unless the gang is known to return
        vacancies = replace(vacancies, expected=(*vacancies.expected, vacancy))
    elif was.is_leaving and not after.is_leaving:  # its eviction was called off
        others = tuple(vacancy for vacancy in vacancies.expected if vacancy.pod != key)
        vacancies = replace(vacancies, expected=others)
    elif isinstance(payload, ev.BindingCompleted | ev.PodPlaced):  # its binding is confirmed
        # The saved vacancies are restored only if all bindings fail, which cannot happen any more.
        vacancies = replace(vacancies, before_binding=())
    else:
        return
    # 4. Store the result. No event marks when the entry of a gang without Pods expires. So that such entries
    # do not pile up, they are swept whenever a group loses its last Pod.
    if after is None and not state.members_of(group).bound:
        _drop_expired_vacancies(state, at)
    _store_vacancies(state, name, at, vacancies, is_certain=not isinstance(payload, ev.PodAssumed))


def _group_and_pod_keys(state: State, payload: ev.Payload) -> tuple[str | None, str]:
    """Return the group key and the Pod key of a Pod event; (None, "") for other events."""
    match payload:
        case ev.PodAdded():
            return payload.group, payload.key
        case ev.PodUpdated() | ev.PodDeleted():
            if payload.group:
                return payload.group, payload.key
            return _group_of_terminating_pod(state, payload.key), payload.key
        case ev.PodStuck():
            if payload.group:
                return payload.group, payload.pod
            return _group_of_terminating_pod(state, payload.pod), payload.pod
        case ev.PodBound() | ev.PodAssumed() | ev.PodPlaced() | ev.BindingFailed():
            return payload.group, payload.pod
        case ev.PodEvicted(released=False):  # a released gang is to give up its nodes, so nothing is kept
            return payload.group, payload.pod
        case _:
            return None, ""


def _drop_expired_vacancies(state: State, at: int) -> None:
    """For gangs with no Pod on a node, forget the lost members whose replacement is no longer expected."""
    expecting = [name for name, vacancies in state.gpu.vacancies.items() if vacancies.expected]
    for name in expecting:
        if (root := state.group_of(name)) is None or not state.has_bound_pods(root):
            _store_vacancies(state, name, at)


def refresh_all_vacancies(state: State, at: int) -> None:
    """Bring the vacancies of all gangs up to date, after the policy or the scheduler names have changed."""
    state.gpu.replicas = None
    if state.policy is None:
        state.gpu.vacancies.clear()
        state.gpu.lost_replicas.clear()
        return
    # Of a gang's past, the State shows only the members that have succeeded. They count toward its minimum.
    count_succeeded = state.member_counts().succeeded
    roots = {state.forest.root_entity_name(group) for group in state.members}
    for name in sorted(roots - state.gpu.vacancies.keys()):
        kind, key = name.split("/", 1)
        succeeded = Counter({leaf: count_succeeded(leaf) for leaf in state.leaf_group_keys(kind, key)})
        _store_vacancies(state, name, at, Vacancies(succeeded=_sorted_positive_counts(succeeded)))


def _group_of_terminating_pod(state: State, key: str) -> str:
    """Return the key of the group that recorded this terminating Pod as lost; empty if none did.

    The event may not name the group, since a Pod leaves its group once its replacement is pending.
    """
    pod = state.pods.get(key)
    if pod is None or pod.deletion is None:
        return ""
    for vacancies in state.gpu.vacancies.values():
        for vacancy in vacancies.expected:
            if vacancy.pod == key and vacancy.since_us is None:
                return vacancy.group
    return ""


def _as_bound_member(state: State, pod: Pod | None) -> _BoundMember | None:
    if pod is None or pod.node is None or pod.terminal:
        return None
    return _BoundMember(pod, pod.node, pod.deletion is not None, state.shape_of(pod))


def build_vacancy(state: State, member: Pod, shape: PodShape, node: str, since: int | None) -> Vacancy:
    """Build the record of a lost Pod whose replacement is expected.

    A Job that an operator owns is not recorded as the controller, since the operator recreates that Job.
    """
    owner = operator_job_of(state.read_objects, member)
    return Vacancy(
        group="" if member.group is None else member.group,
        pod=member.key,
        node=node,
        shape=_without_inter_pod_rules(shape),
        since_us=since,
        controller=member.service if owner else controller_of(member),
        priority=member.spec.priority,
        is_preempted=is_preemption_victim(member),
        owner=owner,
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
    if state.has_minimum(root) and not is_being_bound(state, name):
        # It was a spare member, which the gang can do without. So its refusal keeps no capacity.
        if vacancies.before_binding:
            return replace(vacancies, expected=vacancies.before_binding, before_binding=())
        return vacancies
    # A repeated refusal keeps the capacity no longer than the first.
    since = at if vacancies.short_us is None else vacancies.short_us
    vacancy = build_vacancy(state, was.pod, was.shape, was.node, since)
    return replace(vacancies, expected=(*vacancies.expected, vacancy))


def _vacancies_after_leaving(
    state: State, before: Vacancies, group: str, pod: Pod, was: _BoundMember, at: int
) -> Vacancies:
    """Return a gang's missing members, updated for a Pod that has ended, is deleted or is stuck."""
    if was.is_leaving:  # any vacancy for it was recorded when its deletion began, and gets its time now
        own = [vacancy for vacancy in before.expected if vacancy.pod == pod.key and vacancy.since_us is None]
        # Only a gang that is evicted entirely returns to its nodes. If members still run, it goes on without.
        if own and own[0].is_preempted and _has_running_member(state, group):
            return replace(
                before, expected=tuple(vacancy for vacancy in before.expected if vacancy not in own)
            )
        expected = []
        for vacancy in before.expected:
            if vacancy in own:  # the condition of a victim can come after its deletion, so it is read again
                expected.append(replace(vacancy, since_us=at, is_preempted=is_preemption_victim(pod)))
            else:
                expected.append(vacancy)
        return replace(before, expected=tuple(expected))
    if pod.phase == "Succeeded":  # it has done its part: it needs no successor, and leaves the gang not short
        succeeded = Counter(dict(before.succeeded))
        succeeded[group] += 1
        return replace(before, succeeded=_sorted_positive_counts(succeeded))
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
        lost = [vacancy for vacancy in expected if vacancy.group == group and vacancy.node is not None]
        lost.sort(key=lambda vacancy: not _is_in_domain_of(state, followers[0], vacancy.node))
        for vacancy in lost[: 1 + len(followers)]:  # the leader's Job or group begins anew
            expected.remove(vacancy)
        return replace(before, expected=(*expected, *followers))
    # 2. Any other member fills a vacancy of its group. No object tells which Pod it replaces, so it takes
    # the likeliest: one with equal requests, then one on its own node, then the latest.
    fillable = [
        vacancy
        for vacancy in reversed(expected)
        if vacancy.group == group
        # A vacancy without a node is for a follower, which must be in its own leader's domain.
        and (vacancy.node is not None or _is_in_domain_of(state, vacancy, member.node))
    ]
    if fillable:
        requests = member.shape.requests
        filled = min(
            fillable, key=lambda vacancy: (vacancy.shape.requests != requests, vacancy.node != member.node)
        )
        expected.remove(filled)
        return replace(before, expected=tuple(expected))
    # 3. Without a vacancy, it takes the place of a member that has succeeded, which must not count twice.
    if before.succeeded:
        succeeded = Counter(dict(before.succeeded))
        succeeded[group] -= 1
        return replace(before, succeeded=_sorted_positive_counts(succeeded))
    return before


def _is_in_domain_of(state: State, follower: Vacancy, node: str | None) -> bool:
    """Whether the node is in the leader Pod's topology domain, by the follower's node selector."""
    labels = state.nodes.facts(node).labels if node is not None and node in state.nodes else {}
    return all(labels.get(key) == value for key, value in follower.shape.node_selector)


def follower_vacancies(state: State, pod: Pod, node: str, at: int) -> list[Vacancy]:
    """Return a placeholder for each follower Pod that an operator will create once this leader is placed.

    The placeholders are restricted to the topology domain of the leader's node.
    """
    group = None if pod.group is None else state.groups.get(pod.group)
    if group is None:
        return []
    followers = group.followers_of(pod)
    if followers is None or node not in state.nodes:
        return []
    spec = pod.spec if followers.spec is None else followers.spec
    shape = _without_inter_pod_rules(spec.shape)
    labels = state.nodes.facts(node).labels
    if followers.topology_key is not None and followers.topology_key in labels:
        selector = {**dict(shape.node_selector), followers.topology_key: labels[followers.topology_key]}
        shape = replace(shape, node_selector=tuple(sorted(selector.items())))
    return [Vacancy(group.key, pod.key, None, shape, at)] * followers.count


def _sorted_positive_counts(counts: Counter[str]) -> tuple[tuple[str, int], ...]:
    return tuple(sorted((group, count) for group, count in counts.items() if count > 0))


def _store_vacancies(
    state: State, name: str, at: int, updated: Vacancies | None = None, *, is_certain: bool = True
) -> None:
    """Store a gang's missing members, and since when the gang has been below its minimum.

    Without `updated`, the stored record is refreshed. `is_certain` is false while a Pod is only assumed and
    may still lose its node; that time is then left unchanged.
    """
    before, root = state.gpu.vacancies.pop(name, _NO_VACANCIES), state.group_of(name)
    if root is not None and (root.parent is not None or root.policy != "gang"):
        return  # only the root of a gang has a minimum that it can lack
    if updated is None:
        updated = before
    if root is None or not state.has_bound_pods(root):
        # Without Pods on nodes it blocks nobody, so it is not short. All that counts is whether it returns.
        expected = (lost for lost in updated.expected if _is_replacement_expected(state, name, lost, at))
        updated = Vacancies(tuple(expected))
    elif is_certain:
        working, succeeded = state.member_counts().working, dict(updated.succeeded)
        if state.forest.tree(root).has_minimum(lambda leaf: working(leaf) + succeeded.get(leaf, 0)):
            updated = replace(updated, short_us=None)
        elif updated.short_us is None:
            updated = replace(updated, short_us=at)
    if updated != _NO_VACANCIES:
        state.gpu.vacancies[name] = updated


def _is_replacement_expected(state: State, name: str, lost: Vacancy, at: int) -> bool:
    """Whether a gang that has no Pods on nodes still expects a replacement for this lost member."""
    keep_us = None if state.policy is None else state.policy.hold_for_lost_member_us
    if not keep_us:
        return False
    if lost.node is None:
        return False  # a follower comes only while its leader has a node
    if not will_replace_lost_pod(state.read_objects, lost):
        return False  # no running member shows that the job goes on, so its owner must
    if lost.since_us is None:
        return lost.pod in state.gpu.terminating  # the time does not run before the Pod has ended
    record = state.gpu.jobs.get(name)
    if record is not None and (end := return_window_end(record)) is not None and lost.since_us < end:
        # A loss at the very end of the hour still gets the controller's backoff, and `keep_us` after it.
        return at < end + job_controller_backoff_us(record) + keep_us
    # The gang does not return, so a victim's capacity stays with the preemptor.
    return not lost.is_preempted and at < lost.since_us + keep_us
