"""The invariants of every decision, checked on the State that it leaves."""

from collections.abc import Iterable

from ganger.domain import events as ev
from ganger.domain.objects import POD_GROUP, Group
from ganger.domain.reducer import fold
from ganger.domain.scheduling.pod_rules import inter_pod_rules_apply
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from support.objects.memory_clusters import decide_ignoring_queue_state


def check_minimums(state: State, groups: Iterable[str]) -> None:
    """The PodGroups, by key, of which a decision bound Pods have their minimum, and so has every group above
    them; where one has a topology constraint, all that runs below it is in one domain."""
    for key in groups:
        for above in state.chain_to_root(key).groups:
            assert _has_minimum(state, above), f"{above.subject} has started below its minimum"
            _check_one_domain(state, above)


def _has_minimum(state: State, group: Group) -> bool:
    if group.kind == POD_GROUP:
        return len(state.members_of(group.key).bound) >= group.min_count
    children = state.forest.children(group.key)
    return sum(_has_minimum(state, child) for child in children) >= group.min_count


def _check_one_domain(state: State, group: Group) -> None:
    if group.topology_key is None:
        return
    leaves = state.leaf_group_keys(group.kind, group.key)
    on = {str(state.pods[pod].node) for leaf in leaves for pod in state.members_of(leaf).bound}
    values = {state.nodes.facts(name).labels.get(group.topology_key) for name in on}
    assert len(values) == 1, f"{group.subject} runs in {values}"
    assert None not in values


def check_preemption_helps(state: State, attempt: ev.GroupAttempted, now: int) -> None:
    """Once the victims of `attempt`, which left `state`, have ended, and nothing else has changed, those for
    whom they went are bound, where they were nominated.

    There are three exceptions. Among rules about other Pods, a member that was promised nothing may have
    got a place, near somebody who was taken away for the rerun and then stayed, and so have kept others
    out. Below a topology constraint other domains look better than they did without their Pods, and
    what one group takes there is not there for the next. Members of a PodGroup that failed in the rerun
    are promised a place, too, and get none.
    """
    gone = copy_state(state)
    for key in attempt.victims:
        pod = gone.pods[key]
        deleted = ev.PodDeleted(key=key, uid=pod.uid, group=pod.group, node=pod.node)
        fold(gone, [ev.Event(gone.position + 1, now, deleted)])
    entity = gone.queue.entities.get(attempt.entity)
    if entity is None or entity.gate is not None:
        return
    waiting = list(gone.pending_pods_of(entity))
    nominated = {pod.key: pod.nominated for pod in waiting if pod.nominated is not None}
    if inter_pod_rules_apply(gone, waiting) and len(nominated) < len(waiting):
        return
    if not entity.is_pod and any(group.topology_key for group in gone.tree_of(entity).groups()):
        return
    again = decide_ignoring_queue_state(gone, entity.name, now).payloads
    bound = {each.pod: each.node for each in again if isinstance(each, ev.PodBound)}
    assert bound, f"nobody of {entity.name} is bound, for whom {attempt.victims} went"
    if entity.is_pod or not gone.tree_of(entity).children:
        assert bound == nominated
    else:
        assert bound.items() <= nominated.items()
