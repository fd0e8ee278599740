"""Objects of a kind as rows, by namespace and name. Gangs are sorted by their state first."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from ganger.api.errors import bad_value_error
from ganger.api.pages.gang_states import GangState, GangStates
from ganger.api.pages.paging import Pager, paginate
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP, Kind
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Lane
from ganger.domain.state.state import State
from ganger.explaining.question import members_awaiting_binding
from ganger.interpreting.describing.queue_listing import BINDING, shown_lane_of
from ganger.report.projection import build_projection
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import object_in

LISTED_KINDS = (POD_GROUP, COMPOSITE_POD_GROUP, POD, NODE)


class ObjectRow(NamedTuple):
    """An object in a list; `state` is one word, `cells` are the other columns."""

    subject: str
    name: str
    state: str
    cells: tuple[str, ...]


class Listing(NamedTuple):
    """One page of an object table: column headers, rows, paging links, and the count of each state."""

    heads: tuple[str, ...]
    rows: tuple[ObjectRow, ...]
    pages: Pager
    states: Sequence[tuple[GangState, int]] = ()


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


def list_pods(state: State, now: int, *, after: str, limit: int, sees: Callable[[str], bool]) -> Listing:
    """Build one page of the Pods that the user may see. `now` is in µs."""
    visible = {key: pod for key, pod in state.pods.items() if sees(pod.subject)}
    shown, pages = _page_after_key(visible, after, limit)
    return Listing(("node", "group", "priority"), tuple(_pod_row(state, pod, now) for pod in shown), pages)


def list_gangs(
    cluster: ClusterView,
    state: State,
    kind: Kind,
    now: int,
    *,
    only: str,
    after: str,
    limit: int,
    sees: Callable[[str], bool],
) -> Listing:
    """Build one page of the groups that the user may see, the waiting groups first.

    `only` is a GangState, or empty for all groups. Raises BadRequest for another text.
    """
    if only not in ("", *GangState):
        raise bad_value_error("state", only, f"must be one of {', '.join(GangState)}")
    groups = state.groups_of_kind(kind.name)
    since = min((group.created_us for group in groups.values()), default=now)
    gangs = GangStates(cluster, state, now, build_projection(cluster, since, at=now).jobs if groups else ())
    states = {key: gangs.state_of(group) for key, group in groups.items() if sees(group.subject)}
    ranks = {each: rank for rank, each in enumerate(GangState)}
    chosen = {f"{ranks[each]} {key}": groups[key] for key, each in states.items() if only in ("", each)}
    shown, pages = _page_after_key(chosen, after, limit)
    counts = Counter(states.values())
    objects = cluster.manifests_at([group.manifest for group in shown], object_in)
    return Listing(
        heads=("Pods", "scheduling queue", "policy", "priority", "parent"),
        rows=tuple(
            _gang_row(state, gangs, group, objects[group.manifest], states[group.key], now) for group in shown
        ),
        pages=pages,
        states=[(each, counts[each]) for each in GangState if counts[each]],
    )


def _page_after_key[T](items: Mapping[str, T], after: str, limit: int) -> tuple[list[T], Pager]:
    """Return the items after the sort key `after`. Unlike an offset, it stays valid as items come and go."""
    keys = sorted(items)
    shown, pages = paginate(keys, bisect_right(keys, after), limit)
    moves = [
        (name, keys[count - 1] if isinstance(count, int) and count else "") for name, count in pages.moves
    ]
    return [items[key] for key in shown], pages._replace(moves=moves)


def _gang_row(
    state: State, gangs: GangStates, group: Group, manifest: Mapping[str, Any], shown: GangState, now: int
) -> ObjectRow:
    cells = (
        gangs.describe_pods(group),
        "" if shown is GangState.FINISHED else _queue_state_text(state, group, now),
        _group_policy_text(manifest),
        str(group.priority),
        group.parent or "",
    )
    return ObjectRow(group.subject, group.key, shown, cells)


def _pod_row(state: State, pod: Pod, now: int) -> ObjectRow:
    cells = (pod.node or "", (pod.group or "").rpartition("/")[2], str(pod.spec.priority))
    return ObjectRow(pod.subject, pod.key, _pod_state(state, pod, now), cells)


def _pod_state(state: State, pod: Pod, now: int) -> str:
    if pod.deletion is not None:
        return "Terminating"
    if pod.key in state.assumed:
        return BINDING
    entity = state.entity_of(pod)
    if entity is None:
        return pod.phase
    lane = shown_lane_of(state, entity, now)
    # Beside `Running`, `active` would read as if the Pod ran.
    return pod.phase if lane is Lane.ACTIVE else lane.value


def _queue_state_text(state: State, group: Group, now: int) -> str:
    """Return the group's state in the scheduling queue, else `binding` or an empty text."""
    waiting = state.entity_of_group(group.kind, group.key)
    if waiting is not None:
        return shown_lane_of(state, waiting, now).value
    return BINDING if members_awaiting_binding(state, group) else ""


def _group_policy_text(manifest: Mapping[str, Any]) -> str:
    """Return the policy that the object has, even if ganger schedules it with a lower minimum."""
    gang = manifest.get("spec", {}).get("schedulingPolicy", {}).get("gang")
    field = "minCount" if manifest["kind"] == POD_GROUP.name else "minGroupCount"
    return "basic" if gang is None else f"{field} {gang[field]}"
