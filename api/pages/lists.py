"""Objects of a kind as rows, by namespace and name."""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from ganger.domain.explaining.queue_listing import BINDING
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP, Kind
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import quantity_of
from ganger.domain.kube.taints import NOT_READY_TAINTS, PREFER_NO_SCHEDULE
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.live.advising.unread_objects import lacks_other_namespaces

LISTED = (POD_GROUP, COMPOSITE_POD_GROUP, POD, NODE)
"""The kinds that have a list."""


class Row(NamedTuple):
    """An object in a list; `state` is one word, `cells` are the other columns."""

    subject: str
    name: str
    state: str
    cells: tuple[str, ...]


class Listing(NamedTuple):
    """A page of a list; `heads` are the headers of the cells, `next` is the key after which the next page
    begins."""

    heads: tuple[str, ...]
    rows: tuple[Row, ...]
    next: str | None


class MemberNames(NamedTuple):
    """The members of a group, or the Pods on a node: `total` of them, and the first `subjects`."""

    what: str
    total: int
    subjects: tuple[str, ...]


def members_of(state: State, kind: Kind, key: str, *, limit: int) -> MemberNames:
    """The Pods of a PodGroup or on a node, or the groups right below a composite; at most `limit`
    subjects."""
    what = "Pod"
    match kind.name:
        case POD_GROUP.name:
            pods = state.members_of(key)
            found = [f"{POD.name}/{pod}" for pod in (*pods.bound, *pods.pending, *pods.foreign)]
        case COMPOSITE_POD_GROUP.name:
            what, found = "group", [child.subject for child in state.forest.children(key)]
        case NODE.name:
            on_it = (pod for pod in state.pods.values() if pod.node == key and not pod.terminal)
            found = [f"{POD.name}/{pod.key}" for pod in on_it]
        case _:
            found = []
    return MemberNames(what, len(found), tuple(found[:limit]))


def listing(
    state: State, kind: Kind, now: int, *, after: str, limit: int, sees: Callable[[str], bool]
) -> Listing:
    """At most `limit` objects that the user `sees` after the key `after`, with their lanes at `now` (µs)."""
    heads, keys, row = _LISTS[kind.name]
    if kind.name == NODE.name and lacks_other_namespaces(state, for_certain=True):
        heads = ("Pods, at least", "free, at most")
    found = sorted(key for key in keys(state) if key > after and sees(f"{kind.name}/{key}"))
    rows = tuple(Row(f"{kind.name}/{key}", key, *row(state, key, now)) for key in found[:limit])
    return Listing(heads, rows, found[limit - 1] if len(found) > limit else None)


_Cells = tuple[str, tuple[str, ...]]


def _pod_group(state: State, key: str, now: int) -> _Cells:
    group, members = state.groups[key], state.members_of(key)
    started = f"{len(members.bound)} of {members.created}"
    return _lane(state, state.forest.entity_name(key), now, started=bool(members.bound)), (
        _policy(group, "minCount"),
        started,
        str(group.priority),
        group.parent or "",
    )


def _composite(state: State, key: str, now: int) -> _Cells:
    group = state.composites[key]
    leaves = [state.members_of(leaf.key) for leaf in state.forest.leaves(key)]
    bound, created = sum(len(each.bound) for each in leaves), sum(each.created for each in leaves)
    return _lane(state, state.forest.entity_name(key, COMPOSITE_POD_GROUP.name), now, started=bool(bound)), (
        _policy(group, "minGroupCount"),
        f"{bound} of {created}",
        str(group.priority),
        group.parent or "",
    )


def _pod(state: State, key: str, now: int) -> _Cells:
    pod = state.pods[key]
    return _pod_state(state, pod, now), (
        pod.node or "",
        (pod.group or "").rpartition("/")[2],
        str(pod.spec.priority),
    )


def _pod_state(state: State, pod: Pod, now: int) -> str:
    if pod.deletion is not None:
        return "Terminating"
    if pod.key in state.assumed:
        return BINDING
    lane = state.lane_of(pod, now)
    return pod.phase if lane is None else lane.value


def _node(state: State, key: str, _: int) -> _Cells:
    facts, used = state.nodes.facts(key), state.nodes.used(key)
    free = ", ".join(
        f"{quantity_of(resource, int(amount) - used.get(resource, 0))} {resource}"
        for resource, amount in facts.allocatable.items()
        if resource != "pods"
    )
    return _node_state(facts), (str(used["pods"]), free)


def _node_state(facts: NodeFacts) -> str:
    """The gravest reason for which the node refuses Pods, or `open`."""
    refusing = {taint.key for taint in facts.taints if taint.effect != PREFER_NO_SCHEDULE}
    if refusing.intersection(NOT_READY_TAINTS):
        return "NotReady"
    if facts.unschedulable:
        return "cordoned"
    return "tainted" if refusing else "open"


def _lane(state: State, entity: str, now: int, *, started: bool) -> str:
    """The lane in which `entity` waits. If it does not wait: `started`, or nothing."""
    waiting = state.queue.entities.get(entity)
    if waiting is not None:
        return state.queue.lane(waiting, now).value
    if any(state.entity_name(state.pods[key]) == entity for key in state.assumed):
        return BINDING
    return "started" if started else ""


def _policy(group: Group, counted: str) -> str:
    return f"{counted} {group.min_count}" if group.policy == "gang" else group.policy


_LISTS: Mapping[
    str,
    tuple[tuple[str, ...], Callable[[State], Mapping[str, object]], Callable[[State, str, int], _Cells]],
] = {
    POD_GROUP.name: (
        ("policy", "Pods on nodes", "priority", "parent"),
        lambda state: state.groups,
        _pod_group,
    ),
    COMPOSITE_POD_GROUP.name: (
        ("policy", "Pods on nodes", "priority", "parent"),
        lambda state: state.composites,
        _composite,
    ),
    POD.name: (("node", "group", "priority"), lambda state: state.pods, _pod),
    NODE.name: (("Pods", "free"), lambda state: state.node_records, _node),
}
