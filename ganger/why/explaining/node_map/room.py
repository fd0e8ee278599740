"""How many of the needed Pods each node takes, or why it takes none.

The Pods are placed as in a cycle, in each topology domain on its own. So rules among them count, and so does
a leader which takes the room of a worker. The filters then say what one more Pod finds on the other nodes.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from ganger.domain.describing.avoided_nodes import IS_AVOIDED, avoided_nodes
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import scarce_first
from ganger.domain.kube.resources import PODS, shortage
from ganger.domain.nodes.filter import Evaluation, evaluate
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.nodes.topology_counts import topology_counts
from ganger.domain.scheduling.gpu.reservations import for_others
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.pod_rules import shaped
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.state.state import State
from ganger.why.explaining.node_map.needed_pods import NeededPods
from ganger.why.explaining.node_map.parts import NodeFit
from ganger.why.explaining.topology_domains import kind_of_domain


class RoomOnNode(NamedTuple):
    """A node `takes` so many Pods, and `placed` of them were put there. It `lacks` these resources."""

    finding: NodeFit
    takes: int = 0
    placed: int = 0
    reason: str = ""
    lacks: tuple[str, ...] = ()


def room_on_nodes(state: State, needed: NeededPods, now: int) -> dict[str, RoomOnNode]:
    """The room on every node, by its name. Raises PluginError if an enabled plugin cannot be used."""
    entity = state.entity_of(needed.pod)
    assert entity is not None, "the Pod waits"
    own = list(state.pending_of(entity))
    room = _room_in(state, needed, policy_of(state).room_for(entity, own, now))
    if held := {node for each in for_others(state, entity, now) for node in each.nodes}:
        otherwise = _room_in(state, needed, usage_with_nominated(state, entity.priority, own))
        for name, each in otherwise.items():
            if name in held and each.takes and not room[name].takes:
                room[name] = room[name]._replace(finding=NodeFit.HELD, reason="")
    for name in avoided_nodes(state, entity, [needed.pod], now):
        if not room[name].takes:
            room[name] = RoomOnNode(NodeFit.RULED_OUT, reason=IS_AVOIDED)
    return room


def _room_in(state: State, needed: NeededPods, usage: NodeUsage) -> dict[str, RoomOnNode]:
    shapes = {pod.key: shape for pod, shape in shaped(state, sorted(needed.pods, key=lambda p: p.arrival))}
    counts, shape = Counter(shapes.values()), shapes[needed.pod.key]
    key = None if needed.group is None else needed.group.topology_key
    if key is None:
        return dict(_room(usage, counts, shape))
    domains = (usage.within(key, number) for number in range(len(usage.columns.domains(key))))
    found = {name: room for domain in domains for name, room in _room(domain, counts, shape)}
    return found | {name: RoomOnNode(NodeFit.RULED_OUT, reason=why) for name, why in _outside(state, needed)}


def _room(
    usage: NodeUsage, counts: Mapping[PodShape, int], shape: PodShape
) -> Iterator[tuple[str, RoomOnNode]]:
    # A Pod which is placed has its claims. Then the filters say nothing about a further Pod.
    unplaced = None if shape.claimant is None else evaluate(usage, shape)
    placed = Counter(row for each, count in counts.items() for row in place(usage, each, count))
    evaluation, total = unplaced or evaluate(usage, shape), sum(counts.values())
    more = (usage.capacity(shape, slice(None), limit=counts[shape]) * evaluation.feasible).tolist()
    if unplaced is not None:
        more = [0 if placed[row] else min(each, 1) for row, each in enumerate(more)]
    has_rules = topology_counts(usage, shape) is not None  # then the filters speak for one more Pod only
    for row, node in enumerate(usage.columns.facts):
        takes = min(placed[row] + (min(more[row], 1) if has_rules else more[row]), total)
        if takes:
            yield node.name, RoomOnNode(NodeFit.FITS, takes, placed[row])
        else:
            yield node.name, _refusal(evaluation, row, node, shape)


def _refusal(evaluation: Evaluation, row: int, node: NodeFacts, shape: PodShape) -> RoomOnNode:
    """What the first filter that refuses `node` says."""
    if evaluation.prefilter is not None:
        return RoomOnNode(NodeFit.RULED_OUT, reason=evaluation.prefilter)
    said = {
        reason: verdict.filter
        for verdict in evaluation.verdicts
        for reason, nodes in verdict.reasons.items()
        if nodes[row]
    }
    lacks = sorted(
        (name for name in (*dict(shape.requests), PODS) if shortage(name) in said), key=scarce_first
    )
    if lacks:
        finding = NodeFit.TOO_SMALL if evaluation.unresolvable[row] else NodeFit.FULL
        return RoomOnNode(finding, reason=", ".join(map(shortage, lacks)), lacks=tuple(lacks))
    reason, name = next(iter(said.items()))
    plugin = filter_named(name)
    obstacle = plugin.obstacle(node, shape) if isinstance(plugin, NodeFilter) else None
    return RoomOnNode(NodeFit.RULED_OUT, reason=str(obstacle or reason))


def _outside(state: State, needed: NeededPods) -> Iterator[tuple[str, str]]:
    """The nodes that the topology constraints of the groups rule out, each with the reason."""
    labels = {name: state.nodes.facts(name).labels for name in state.nodes.names()}
    for group in needed.chain:
        if (key := group.topology_key) is None:
            continue
        taken = {labels.get(str(pod.node), {}).get(key) for pod in state.bound_below(group.kind, group.key)}
        for name, own in labels.items():
            if key not in own:
                yield name, f"lacks the label {key}"
            elif taken - {own[key]}:
                yield name, f"is not in the {kind_of_domain(key)} of the running members"
