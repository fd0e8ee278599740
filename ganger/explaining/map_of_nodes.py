"""Makes the map of nodes for an explanation."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple, Protocol

from msgspec import UNSET

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import PODS, insufficient_text, to_quantity
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.nodes.filter import Evaluation, run_filters
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.nodes.topology_counts import relevant_topology_counts
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group, Pod, PodStage
from ganger.domain.scheduling.gpu.reservations import active_reservations, reservations_for_others
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.state.state import State
from ganger.explaining.map_parts import MappedDomain, MappedNode, NodeFit, NodeMap
from ganger.explaining.topology_domains import domain_noun
from ganger.interpreting.describing.avoided_nodes import IS_AVOIDED, avoided_nodes
from ganger.interpreting.describing.figures.causes import Cause
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef

_KINDS_OF_DOMAINS: Final = ("rack", "zone")
"""Without a topology constraint, nodes are grouped by a label with one of these names, with any prefix."""
_RANKS: Final = {finding: rank for rank, finding in enumerate(NodeFit)}


class Explained(Protocol):
    """The fields of an explanation that the node map needs: the object, the time, and why it waits."""

    @property
    def object(self) -> ObjectRef: ...
    @property
    def at(self) -> LogMoment: ...
    @property
    def cause(self) -> Cause | None: ...


class NeededPods(NamedTuple):
    """The Pods that a group needs placed to start. `pod` is the one that did not fit, or else the last.

    `chain` lists that Pod's group and its ancestors. `group` is the first of them with a topology constraint,
    or else the Pod's own. `others` counts the waiting Pods in the rest of the tree.
    """

    pod: Pod
    pods: Sequence[Pod]
    group: Group | None = None
    chain: Sequence[Group] = ()
    others: int = 0


def _pods_needed_to_start(state: State, explanation: Explained, waiting: Sequence[Pod]) -> NeededPods:
    """Return the waiting Pods that must be placed to resolve the explanation's cause."""
    pod = _pod_named_by_cause(state, explanation, waiting)
    chain = () if pod.group is None else state.chain_to_root(pod.group).groups
    if chain and state.chain_to_root(chain[0].key).root is None:
        chain = chain[:1]  # the groups above it are no tree, and may be a ring
    if not chain:
        return NeededPods(pod, [pod])
    group = next((each for each in chain if each.topology_key is not None), chain[0])
    others = len(_pending_pods_below(state, chain[-1])) - len(_pending_pods_below(state, group))
    return NeededPods(pod, _pods_for_minimum(state, group, pod, chain), group, chain, others)


def _pending_pods_below(state: State, group: Group) -> list[Pod]:
    leaves = state.leaf_group_keys(group.kind, group.key)
    return [state.pods[key] for leaf in leaves for key in state.members_of(leaf).pending]


def _pod_named_by_cause(state: State, explanation: Explained, waiting: Sequence[Pod]) -> Pod:
    """Return the first waiting Pod that the explanation blames, or else the blamed group's last Pod."""
    cause = explanation.cause
    if cause is None:
        return waiting[-1]
    group = state.group_of(cause.path[-1]) if cause.path else None
    leaves = () if group is None else state.leaf_group_keys(group.kind, group.key)
    below = [pod for pod in waiting if pod.group in leaves] or waiting
    named = set(cause.pods)
    return next((pod for pod in below if pod.name in named), below[-1])


def _pods_for_minimum(state: State, group: Group, pod: Pod, chain: Sequence[Group]) -> list[Pod]:
    """Return the pending Pods that bring `group` to its minimum, preferring `pod` and its groups."""
    if group.kind != POD_GROUP:
        children = sorted(state.forest.children(group.key), key=lambda child: child not in chain)
        return [
            each
            for child in children[: group.min_count]
            for each in _pods_for_minimum(state, child, pod, chain)
        ]
    waiting = sorted(_pending_pods_below(state, group), key=lambda each: each is not pod)
    missing = state.count_missing_pods(group)
    if missing <= 0:
        return waiting if group in chain else []
    return waiting[:missing]


# How many of the needed Pods each node takes, or why it takes none.
#
# The Pods are placed as in a cycle, in each topology domain on its own. So rules among them count, and so
# does a leader which takes the room of a worker. The filters then determine what one more Pod finds on the
# other nodes.


class RoomOnNode(NamedTuple):
    """How many waiting Pods fit on a node (`takes`) and were put there (`placed`), or why none fits."""

    finding: NodeFit
    takes: int = 0
    placed: int = 0
    reason: str = ""
    lacks: tuple[str, ...] = ()


def _room_on_nodes(state: State, needed: NeededPods, now: int) -> dict[str, RoomOnNode]:
    """The room on every node, by its name. Raises PluginError if an enabled plugin cannot be used."""
    entity = state.entity_of(needed.pod)
    assert entity is not None, "the Pod waits"
    pending = list(state.pending_pods_of(entity))
    room = _room_by_node_within_domains(state, needed, policy_of(state).node_usage_for(entity, pending, now))
    if held := {node for each in reservations_for_others(state, entity, now) for node in each.nodes}:
        otherwise = _room_by_node_within_domains(
            state, needed, usage_with_nominated(state, entity.priority, pending)
        )
        for name, each in otherwise.items():
            if name in held and each.takes and not room[name].takes:
                room[name] = room[name]._replace(finding=NodeFit.HELD, reason="")
    for name in avoided_nodes(state, entity, [needed.pod], now):
        if not room[name].takes:
            room[name] = RoomOnNode(NodeFit.RULED_OUT, reason=IS_AVOIDED)
    return room


def _room_by_node_within_domains(state: State, needed: NeededPods, usage: NodeUsage) -> dict[str, RoomOnNode]:
    shapes = {
        pod.key: shape for pod, shape in pods_with_shapes(state, sorted(needed.pods, key=lambda p: p.arrival))
    }
    counts, shape = Counter(shapes.values()), shapes[needed.pod.key]
    key = None if needed.group is None else needed.group.topology_key
    if key is None:
        return dict(_place_pods_and_measure_room(usage, counts, shape))
    domains = (usage.for_domain(key, number) for number in range(len(usage.columns.domains(key))))
    found = {
        name: room for domain in domains for name, room in _place_pods_and_measure_room(domain, counts, shape)
    }
    return found | {
        name: RoomOnNode(NodeFit.RULED_OUT, reason=why)
        for name, why in _nodes_outside_topology(state, needed)
    }


def _place_pods_and_measure_room(
    usage: NodeUsage, counts: Mapping[PodShape, int], shape: PodShape
) -> Iterator[tuple[str, RoomOnNode]]:
    """Simulate placing the needed Pods, then yield each node's name and how many of them it takes."""
    # A Pod which is placed has its claims. Then the filters cannot judge a further Pod.
    unplaced = None if shape.claimant is None else run_filters(usage, shape)
    placed = Counter(row for each, count in counts.items() for row in place_pods(usage, each, count))
    evaluation, total = unplaced or run_filters(usage, shape), sum(counts.values())
    more = (usage.count_fitting_pods(shape, slice(None), limit=counts[shape]) * evaluation.feasible).tolist()
    if unplaced is not None:
        more = [0 if placed[row] else min(each, 1) for row, each in enumerate(more)]
    # Then the filters speak for one more Pod only.
    has_rules = relevant_topology_counts(usage, shape) is not None
    for row, node in enumerate(usage.columns.facts):
        takes = min(placed[row] + (min(more[row], 1) if has_rules else more[row]), total)
        if takes:
            yield node.name, RoomOnNode(NodeFit.FITS, takes, placed[row])
        else:
            yield node.name, _explain_refused_node(evaluation, row, node, shape)


def _explain_refused_node(evaluation: Evaluation, row: int, node: NodeFacts, shape: PodShape) -> RoomOnNode:
    """Return the reason of the first filter that refuses `node`."""
    if evaluation.prefilter is not None:
        return RoomOnNode(NodeFit.RULED_OUT, reason=evaluation.prefilter)
    filter_by_reason = {
        reason: verdict.filter
        for verdict in evaluation.verdicts
        for reason, nodes in verdict.reasons.items()
        if nodes[row]
    }
    lacks = sorted(
        (name for name in (*dict(shape.requests), PODS) if insufficient_text(name) in filter_by_reason),
        key=gpus_first_key,
    )
    if lacks:
        finding = NodeFit.TOO_SMALL if evaluation.unresolvable[row] else NodeFit.FULL
        return RoomOnNode(finding, reason=", ".join(map(insufficient_text, lacks)), lacks=tuple(lacks))
    reason, name = next(iter(filter_by_reason.items()))
    plugin = filter_named(name)
    obstacle = plugin.describe_blocking_trait(node, shape) if isinstance(plugin, NodeFilter) else None
    return RoomOnNode(NodeFit.RULED_OUT, reason=str(obstacle or reason))


def _nodes_outside_topology(state: State, needed: NeededPods) -> Iterator[tuple[str, str]]:
    """The nodes that the topology constraints of the groups rule out, each with the reason."""
    labels = {name: state.nodes.facts(name).labels for name in state.nodes.names()}
    for group in needed.chain:
        if (key := group.topology_key) is None:
            continue
        taken = {
            labels.get(str(pod.node), {}).get(key) for pod in state.bound_pods_below(group.kind, group.key)
        }
        for name, own in labels.items():
            if key not in own:
                yield name, f"lacks the label {key}"
            elif taken - {own[key]}:
                yield name, f"is not in the {domain_noun(key)} of the running members"


def build_node_map(state: State, explanation: Explained) -> NodeMap:
    """Map each node of `state` to its room for the object of `explanation`, without preemption.

    Raises PluginError if a plugin of another package is enabled and cannot be used.
    """
    now = parse_rfc3339(explanation.at.time)
    pods = _pending_and_bound_pods_of(state, explanation.object.subject)
    if not pods:
        return NodeMap(object=explanation.object, at=explanation.at)
    waiting = [pod for pod in pods if pod.node is None]
    if not waiting:
        return _map_of_running_pods(state, explanation, pods, now)
    needed = _pods_needed_to_start(state, explanation, waiting)
    room = _room_on_nodes(state, needed, now)
    resource = _most_lacking_resource([needed.pod], room.values())
    key = None if needed.group is None else needed.group.topology_key
    label = key or _rack_or_zone_label(state)
    fit = {name: each.placed if key else each.takes for name, each in room.items()}
    domains = _group_nodes_by_domain(
        state, label, _build_node_map_entries(state, pods, room, resource, now), fit, len(needed.pods)
    )
    best = max((each.fit for each in domains), default=0)
    return NodeMap(
        object=explanation.object,
        at=explanation.at,
        group=None if needed.group is None else needed.group.subject,
        pod=needed.pod.subject,
        resource=resource,
        asked=to_quantity(resource, _requested_amount(needed.pod, resource)),
        needed=len(needed.pods),
        fit=best if key else sum(each.placed for each in room.values()),
        other_pods=needed.others,
        label=label,
        one_domain=key is not None,
        domains=domains,
    )


def _pending_and_bound_pods_of(state: State, subject: str) -> list[Pod]:
    kind, _, key = subject.partition("/")
    if kind == "Pod" and (pod := state.pods.get(key)) is not None:
        return [pod] if state.stage_of(pod) in (PodStage.PENDING, PodStage.BOUND) else []
    if kind in (POD_GROUP, COMPOSITE) and (group := state.group_of(subject)) is not None:
        return [*state.bound_pods_below(kind, key), *_pending_pods_below(state, group)]
    return []


def _map_of_running_pods(state: State, explanation: Explained, pods: Sequence[Pod], now: int) -> NodeMap:
    resource = _most_lacking_resource(pods, ())
    chain = () if pods[0].group is None else state.chain_to_root(pods[0].group).groups
    label = next((each.topology_key for each in chain if each.topology_key), None) or _rack_or_zone_label(
        state
    )
    room = dict.fromkeys(state.nodes.names(), RoomOnNode(NodeFit.UNUSED))
    domains = _group_nodes_by_domain(
        state, label, _build_node_map_entries(state, pods, room, resource, now), dict.fromkeys(room, 0), 0
    )
    return NodeMap(
        object=explanation.object, at=explanation.at, resource=resource, label=label, domains=domains
    )


def _most_lacking_resource(pods: Iterable[Pod], room: Iterable[RoomOnNode]) -> str:
    """Return the resource that most full nodes lack; ties go by too small nodes, then GPUs first."""
    lacking = Counter((each.finding, name) for each in room for name in each.lacks)
    names = {name for pod in pods for name, _ in pod.spec.shape.requests} | {name for _, name in lacking}
    return min(
        names,
        key=lambda name: (
            -lacking[NodeFit.FULL, name],
            -lacking[NodeFit.TOO_SMALL, name],
            gpus_first_key(name),
        ),
        default=PODS,
    )


def _rack_or_zone_label(state: State) -> str | None:
    """The label for racks, or else for zones, that most nodes have."""
    keys = Counter(key for name in state.nodes.names() for key in state.nodes.facts(name).labels)
    ranked = sorted(keys, key=lambda key: (-keys[key], key))
    return next((key for kind in _KINDS_OF_DOMAINS for key in ranked if domain_noun(key) == kind), None)


def _build_node_map_entries(
    state: State, own_pods: Sequence[Pod], room: Mapping[str, RoomOnNode], resource: str, now: int
) -> list[MappedNode]:
    running = Counter(pod.node for pod in own_pods)
    nominated = Counter(pod.nominated for pod in own_pods if pod.node is None)
    users = _resource_users_by_node(state, state.entity_name(own_pods[0]), room, resource)
    held_for: dict[str, tuple[str, ...]] = {}
    for reservation in active_reservations(state, now):
        held_for |= {node: (*held_for.get(node, ()), reservation.entity) for node in reservation.nodes}
    return [
        MappedNode(
            name=name,
            finding=NodeFit.RUNS if running[name] else NodeFit.NOMINATED if nominated[name] else each.finding,
            takes=each.takes,
            running=running[name],
            nominated=nominated[name],
            free=to_quantity(resource, _free_amount(state, name, resource)),
            allocatable=to_quantity(resource, _allocatable(state, name, resource)),
            reason=each.reason,
            holders=users.get(name, ()),
            held_for=held_for.get(name, UNSET),
        )
        for name, each in room.items()
    ]


def _free_amount(state: State, node: str, resource: str) -> int:
    return max(_allocatable(state, node, resource) - state.nodes.used(node).get(resource, 0), 0)


def _allocatable(state: State, node: str, resource: str) -> int:
    return int(state.nodes.facts(node).allocatable.get(resource, 0))


def _resource_users_by_node(
    state: State, entity: str, room: Mapping[str, RoomOnNode], resource: str
) -> dict[str, tuple[str, ...]]:
    """Return, by node, the other jobs whose bound or nominated Pods use the resource lacking there."""
    amounts: dict[str, Counter[str]] = {}
    for pod in state.pods.values():
        node = pod.node or pod.nominated
        if node is None or node not in room or pod.terminal:
            continue
        if room[node].finding in (NodeFit.TOO_SMALL, NodeFit.RULED_OUT):
            continue  # free resources would not help there
        lacks = room[node].lacks
        amount = _requested_amount(pod, lacks[0] if lacks and resource not in lacks else resource)
        if amount and (job := state.entity_name(pod)) != entity:
            amounts.setdefault(node, Counter())[job] += amount
    return {node: tuple(sorted(jobs, key=lambda job: (-jobs[job], job))) for node, jobs in amounts.items()}


def _requested_amount(pod: Pod, resource: str) -> int:
    return 1 if resource == PODS else pod.spec.shape.requested(resource)


def _group_nodes_by_domain(
    state: State, label: str | None, nodes: Iterable[MappedNode], fit: Mapping[str, int], needed: int
) -> tuple[MappedDomain, ...]:
    """Group the nodes into topology domains by the value of `label`, the best fitting domain first."""
    grouped: dict[str | None, list[MappedNode]] = {}
    for node in sorted(nodes, key=lambda node: (_RANKS[node.finding], node.name)):
        value = None if label is None else state.nodes.facts(node.name).labels.get(label)
        grouped.setdefault(value, []).append(node)
    domains = [
        MappedDomain(
            name=name,
            fit=min(sum(fit[node.name] for node in members), needed),
            running=sum(node.running for node in members),
            nodes=tuple(members),
        )
        for name, members in grouped.items()
    ]
    return tuple(sorted(domains, key=_domain_sort_key))


def _domain_sort_key(domain: MappedDomain) -> tuple[int, int, bool, str]:
    return _RANKS[domain.nodes[0].finding], -domain.fit, domain.name is None, domain.name or ""
