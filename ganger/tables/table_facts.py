"""Facts for tables that are not in the objects themselves: the usage of nodes and the status of groups."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

import msgspec

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD_GROUP, Kind
lazy from ganger.domain.objects import Group
lazy from ganger.domain.queue.queue import Lane
lazy from ganger.domain.state.state import State
lazy from ganger.explaining.question import Question, build_quorum, count_ended_pods_by_group, group_verdict
lazy from ganger.history.group_endings import state_from_life
lazy from ganger.interpreting.describing.figures.groups import Quorum
lazy from ganger.interpreting.describing.figures.verdicts import VerdictKind
lazy from ganger.interpreting.describing.queue_listing import BINDING, shown_lane_of
lazy from ganger.interpreting.workloads.lives.ending import LifeState
lazy from ganger.worker.cluster_view import ClusterView


class GroupRowValues(msgspec.Struct, frozen=True):
    """The values in a group's table row: its created and bound members, its status and its queue.

    For a CompositePodGroup, the members are its child groups: `ready` counts the children that have their
    quorum, and `bound` the children that have started.
    """

    created: int
    bound: int
    status: str
    lane: str
    ready: int


class TableFacts(msgspec.Struct, frozen=True):
    """The table values that are computed from cluster state: group status and node usage.

    `now` is in microseconds. `used` has each node's summed Pod requests in base units, and its Pod count.
    `devices` are the cluster's extended resources, such as `nvidia.com/gpu`, sorted.
    """

    now: int
    groups: Mapping[str, GroupRowValues] = {}
    used: Mapping[str, Mapping[str, int]] = {}
    devices: Sequence[str] = ()


def table_needs_cluster_state(kind: Kind) -> bool:
    return kind in (NODE, POD_GROUP, COMPOSITE_POD_GROUP)


def collect_computed_column_values(
    cluster: ClusterView, state: State, kind: Kind, keys: Collection[str], now: int
) -> TableFacts:
    """Return the node usage or group status that the table rows of the objects in `keys` need."""
    if kind is NODE:
        return TableFacts(
            now, used={key: state.nodes.used(key) for key in keys}, devices=_extended_resource_names(state)
        )
    if table_needs_cluster_state(kind):
        return TableFacts(now, groups=_group_row_values_by_key(cluster, state, kind, keys, now))
    return TableFacts(now)


def pod_group_row_values(quorum: Quorum | None, verdict: str, lane: str | None) -> GroupRowValues:
    return GroupRowValues(
        created=0 if quorum is None else quorum.created,
        bound=0 if quorum is None else quorum.scheduled - (quorum.assumed or 0),
        status=str(verdict),
        lane=lane or "",
        ready=0 if quorum is None else quorum.ready or 0,
    )


def _extended_resource_names(state: State) -> list[str]:
    names = state.nodes.names()
    return sorted(
        {resource for name in names for resource in state.nodes.facts(name).allocatable if "/" in resource}
    )


def _group_row_values_by_key(
    cluster: ClusterView, state: State, kind: Kind, keys: Collection[str], now: int
) -> dict[str, GroupRowValues]:
    question = Question(state, now, None, None)
    ended: Counter[str | None] | None = None
    binding = {state.pods[pod].group for pod in state.assumed}
    facts = {}
    for key in keys:
        group = state.groups_of_kind(kind.name).get(key)
        if group is None:
            continue
        entity = state.entity_of_group(kind.name, key)
        if entity is None and ended is None:
            ended = count_ended_pods_by_group(state)
        verdict = group_verdict(question, group, entity, ended or Counter())
        lane = None if entity is None else shown_lane_of(state, entity, now).value
        if entity is None and group.foreign and verdict is VerdictKind.GATED:
            lane = Lane.GATED.value
        elif entity is None and binding and not binding.isdisjoint(state.leaf_group_keys(kind.name, key)):
            lane = BINDING
        status: str = verdict
        if state_from_life(cluster, state, group) is LifeState.SUCCEEDED:
            status, lane = VerdictKind.SCHEDULED, None
        elif verdict is VerdictKind.SCHEDULED:
            status = _status_below_minimum(state, group, ended or Counter()) or verdict
        facts[key] = pod_group_row_values(build_quorum(question, group), status, lane)
    return facts


def _status_below_minimum(state: State, group: Group, ended: Counter[str | None]) -> str | None:
    """Return the status of a gang that has no pending Pod; None if it has its minimum."""
    counts = state.member_counts()
    bound = state.bound_pods_below(group.kind, group.key)
    staying = Counter(pod.group for pod in bound if pod.deletion is None)
    if state.forest.tree(group).has_minimum(lambda leaf: staying[leaf] + counts.succeeded(leaf)):
        return None
    if bound:
        return VerdictKind.PARTLY_SCHEDULED
    leaves = state.leaf_group_keys(group.kind, group.key)
    return "Failed" if any(ended[leaf] > counts.succeeded(leaf) for leaf in leaves) else VerdictKind.GATED
