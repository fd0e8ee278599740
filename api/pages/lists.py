"""Objects of a kind as rows, by namespace and name."""

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from ganger.api.pages.paging import Pager, paginate
from ganger.domain.describing.queue_listing import BINDING
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP, Kind
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State

LISTED_KINDS = (POD_GROUP, COMPOSITE_POD_GROUP, POD, NODE)


class ObjectRow(NamedTuple):
    """An object in a list; `state` is one word, `cells` are the other columns."""

    subject: str
    name: str
    state: str
    cells: tuple[str, ...]


class Listing(NamedTuple):
    """One page of an object table: column headers, rows and paging links."""

    heads: tuple[str, ...]
    rows: tuple[ObjectRow, ...]
    pages: Pager


class MemberNames(NamedTuple):
    """A page of the members of a group, or of the Pods on a node."""

    what: str
    subjects: Sequence[str]
    pages: Pager


def paginate_members(state: State, kind: Kind, key: str, *, after: int, limit: int) -> MemberNames:
    """Return one page of the Pods of a PodGroup or Node, or of a composite group's children."""
    what = "Pod"
    match kind.name:
        case POD_GROUP.name:
            pods = state.members_of(key)
            subjects = [f"{POD.name}/{pod}" for pod in (*pods.bound, *pods.pending, *pods.foreign)]
        case COMPOSITE_POD_GROUP.name:
            what, subjects = "group", [child.subject for child in state.forest.children(key)]
        case NODE.name:
            on_it = (pod for pod in state.pods.values() if pod.node == key and not pod.terminal)
            subjects = [f"{POD.name}/{pod.key}" for pod in on_it]
        case _:
            subjects = []
    return MemberNames(what, *paginate(subjects, after, limit))


def build_object_list_page(
    state: State, kind: Kind, now: int, *, after: str, limit: int, sees: Callable[[str], bool]
) -> Listing:
    """Build one page of the table of a kind's objects, with only those that the user may see.

    The page starts after the object key `after`: unlike an offset, a key stays valid while objects come and
    go. `now` is in µs.
    """
    heads, keys, row = _LISTS[kind.name]
    found = sorted(key for key in keys(state) if sees(f"{kind.name}/{key}"))
    shown, pages = paginate(found, bisect_right(found, after), limit)
    moves = [
        (name, found[count - 1] if isinstance(count, int) and count else "") for name, count in pages.moves
    ]
    rows = tuple(ObjectRow(f"{kind.name}/{key}", key, *row(state, key, now)) for key in shown)
    return Listing(heads, rows, pages._replace(moves=moves))


_Cells = tuple[str, tuple[str, ...]]


def _pod_group_cells(state: State, key: str, now: int) -> _Cells:
    return _group_cells(state, state.groups[key], now, "minCount")


def _composite_cells(state: State, key: str, now: int) -> _Cells:
    return _group_cells(state, state.composites[key], now, "minGroupCount")


def _group_cells(state: State, group: Group, now: int, minimum_field: str) -> _Cells:
    counts, leaves = state.member_counts(), state.leaf_group_keys(group.kind, group.key)
    placed, created = sum(map(counts.placed, leaves)), sum(map(counts.created, leaves))
    root = state.forest.root_entity_name(group.key, group.kind)
    return _queue_state_text(state, root, now, started=bool(placed)), (
        _group_policy_text(group, minimum_field),
        f"{placed} of {created}",
        str(group.priority),
        group.parent or "",
    )


def _pod_cells(state: State, key: str, now: int) -> _Cells:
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


def _queue_state_text(state: State, entity: str, now: int, *, started: bool) -> str:
    """Return the entity's state in the scheduling queue, else `binding`, `started` or an empty text."""
    waiting = state.queue.entities.get(entity)
    if waiting is not None:
        return state.queue.lane_of(waiting, now).value
    if any(state.entity_name(state.pods[key]) == entity for key in state.assumed):
        return BINDING
    return "started" if started else ""


def _group_policy_text(group: Group, counted: str) -> str:
    return f"{counted} {group.min_count}" if group.policy == "gang" else group.policy


_LISTS: Mapping[
    str,
    tuple[tuple[str, ...], Callable[[State], Mapping[str, object]], Callable[[State, str, int], _Cells]],
] = {
    POD_GROUP.name: (
        ("policy", "Pods on nodes", "priority", "parent"),
        lambda state: state.groups,
        _pod_group_cells,
    ),
    COMPOSITE_POD_GROUP.name: (
        ("policy", "Pods on nodes", "priority", "parent"),
        lambda state: state.composites,
        _composite_cells,
    ),
    POD.name: (("node", "group", "priority"), lambda state: state.pods, _pod_cells),
}
