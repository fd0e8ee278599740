"""Makes the map of nodes for an explanation."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import UNSET

from ganger.domain.describing.figures import Explained
from ganger.domain.kube.readable_amounts import scarce_first
from ganger.domain.kube.resources import PODS, quantity_of
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.state.objects import COMPOSITE, POD_GROUP, Pod, PodStage
from ganger.domain.state.state import State
from ganger.why.explaining.node_map.needed_pods import needed_pods, waiting_below
from ganger.why.explaining.node_map.parts import MappedDomain, MappedNode, NodeFit, NodeMap
from ganger.why.explaining.node_map.room import RoomOnNode, room_on_nodes
from ganger.why.explaining.topology_domains import kind_of_domain

_KINDS_OF_DOMAINS: Final = ("rack", "zone")
"""Without a topology constraint, nodes are grouped by a label with one of these names, with any prefix."""

_RANKS: Final = {finding: rank for rank, finding in enumerate(NodeFit)}


def node_map(state: State, explanation: Explained) -> NodeMap:
    """What the object of `explanation` finds on each node of `state`, without preemption.

    Raises PluginError if a plugin of another package is enabled and cannot be used.
    """
    now = parse_rfc3339(explanation.at.time)
    own = _own_pods(state, explanation.object.subject)
    if not own:
        return NodeMap(object=explanation.object, at=explanation.at)
    waiting = [pod for pod in own if pod.node is None]
    if not waiting:
        return _where_it_runs(state, explanation, own, now)
    needed = needed_pods(state, explanation, waiting)
    room = room_on_nodes(state, needed, now)
    resource = _deciding_resource([needed.pod], room.values())
    key = None if needed.group is None else needed.group.topology_key
    label = key or _usual_label(state)
    fit = {name: each.placed if key else each.takes for name, each in room.items()}
    domains = _domains(state, label, _nodes(state, own, room, resource, now), fit, len(needed.pods))
    best = max((each.fit for each in domains), default=0)
    return NodeMap(
        object=explanation.object,
        at=explanation.at,
        group=None if needed.group is None else needed.group.subject,
        pod=needed.pod.subject,
        resource=resource,
        asked=quantity_of(resource, _requested(needed.pod, resource)),
        needed=len(needed.pods),
        fit=best if key else sum(each.placed for each in room.values()),
        other_pods=needed.others,
        label=label,
        one_domain=key is not None,
        domains=domains,
    )


def _own_pods(state: State, subject: str) -> list[Pod]:
    """The Pods of an object that wait or are on nodes."""
    kind, _, key = subject.partition("/")
    if kind == "Pod" and (pod := state.pods.get(key)) is not None:
        return [pod] if state.stage_of(pod) in (PodStage.PENDING, PodStage.BOUND) else []
    if kind in (POD_GROUP, COMPOSITE) and (group := state.group_of(subject)) is not None:
        return [*state.bound_below(kind, key), *waiting_below(state, group)]
    return []


def _where_it_runs(state: State, explanation: Explained, own: Sequence[Pod], now: int) -> NodeMap:
    resource = _deciding_resource(own, ())
    chain = () if own[0].group is None else state.root_of(own[0].group).groups
    label = next((each.topology_key for each in chain if each.topology_key), None) or _usual_label(state)
    room = dict.fromkeys(state.nodes.names(), RoomOnNode(NodeFit.UNUSED))
    domains = _domains(state, label, _nodes(state, own, room, resource, now), dict.fromkeys(room, 0), 0)
    return NodeMap(
        object=explanation.object, at=explanation.at, resource=resource, label=label, domains=domains
    )


def _deciding_resource(pods: Iterable[Pod], room: Iterable[RoomOnNode]) -> str:
    """The resource that most full nodes lack, then most small ones; of equals a GPU or the like."""
    lacking = Counter((each.finding, name) for each in room for name in each.lacks)
    names = {name for pod in pods for name, _ in pod.spec.shape.requests} | {name for _, name in lacking}
    return min(
        names,
        key=lambda name: (
            -lacking[NodeFit.FULL, name],
            -lacking[NodeFit.TOO_SMALL, name],
            scarce_first(name),
        ),
        default=PODS,
    )


def _usual_label(state: State) -> str | None:
    """The label for racks, or else for zones, that most nodes have."""
    keys = Counter(key for name in state.nodes.names() for key in state.nodes.facts(name).labels)
    ranked = sorted(keys, key=lambda key: (-keys[key], key))
    return next((key for kind in _KINDS_OF_DOMAINS for key in ranked if kind_of_domain(key) == kind), None)


def _nodes(
    state: State, own: Sequence[Pod], room: Mapping[str, RoomOnNode], resource: str, now: int
) -> list[MappedNode]:
    running = Counter(pod.node for pod in own)
    nominated = Counter(pod.nominated for pod in own if pod.node is None)
    holders = _holders(state, state.entity_name(own[0]), room, resource)
    held_for: dict[str, tuple[str, ...]] = {}
    for reservation in reservations(state, now):
        held_for |= {node: (*held_for.get(node, ()), reservation.entity) for node in reservation.nodes}
    return [
        MappedNode(
            name=name,
            finding=NodeFit.RUNS if running[name] else NodeFit.NOMINATED if nominated[name] else each.finding,
            takes=each.takes,
            running=running[name],
            nominated=nominated[name],
            free=quantity_of(resource, _free(state, name, resource)),
            allocatable=quantity_of(resource, _allocatable(state, name, resource)),
            reason=each.reason,
            holders=holders.get(name, ()),
            held_for=held_for.get(name, UNSET),
        )
        for name, each in room.items()
    ]


def _free(state: State, node: str, resource: str) -> int:
    return max(_allocatable(state, node, resource) - state.nodes.used(node).get(resource, 0), 0)


def _allocatable(state: State, node: str, resource: str) -> int:
    return int(state.nodes.facts(node).allocatable.get(resource, 0))


def _holders(
    state: State, entity: str, room: Mapping[str, RoomOnNode], resource: str
) -> dict[str, tuple[str, ...]]:
    """By node, the other jobs which have what it lacks, or else `resource`. Nominated Pods count, too."""
    amounts: dict[str, Counter[str]] = {}
    for pod in state.pods.values():
        node = pod.node or pod.nominated
        if node is None or node not in room or pod.terminal:
            continue
        if room[node].finding in (NodeFit.TOO_SMALL, NodeFit.RULED_OUT):
            continue  # free resources would not help there
        lacks = room[node].lacks
        amount = _requested(pod, lacks[0] if lacks and resource not in lacks else resource)
        if amount and (job := state.entity_name(pod)) != entity:
            amounts.setdefault(node, Counter())[job] += amount
    return {node: tuple(sorted(jobs, key=lambda job: (-jobs[job], job))) for node, jobs in amounts.items()}


def _requested(pod: Pod, resource: str) -> int:
    return 1 if resource == PODS else pod.spec.shape.requested(resource)


def _domains(
    state: State, label: str | None, nodes: Iterable[MappedNode], fit: Mapping[str, int], needed: int
) -> tuple[MappedDomain, ...]:
    """`nodes` by `label`, the best first. `fit` is how many of the `needed` Pods fit on each node."""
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
    return tuple(sorted(domains, key=_best_first))


def _best_first(domain: MappedDomain) -> tuple[int, int, bool, str]:
    return _RANKS[domain.nodes[0].finding], -domain.fit, domain.name is None, domain.name or ""
