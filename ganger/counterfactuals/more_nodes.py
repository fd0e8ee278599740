"""Add nodes like existing ones or, if none of those is enough, nodes with what the others lack."""

from collections import Counter
from collections.abc import Iterator, Sequence
from copy import deepcopy
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.extra_nodes import explain_extra_nodes
from ganger.counterfactuals.new_node_kinds import search_new_node_kind
from ganger.counterfactuals.node_copies import (
    NodeDrivers,
    allocatable_after_daemon_sets,
    daemon_pods_on,
    daemon_set_requests,
    describe_new_nodes,
    is_node_name_label,
    rewrite_as_new_node,
    smallest_topology_key,
    unused_node_names,
)
from ganger.counterfactuals.search_context import SearchContext
from ganger.counterfactuals.shortfall import RoomShortfall
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.host_ports import ports_conflict
from ganger.domain.kube.node_facts import NodeFacts, node_facts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.wording import count_noun
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.topology_counts import HOSTNAME
from ganger.domain.volumes.topology import ZONE
from ganger.interpreting.findings.edits import ChangeObject
from ganger.interpreting.findings.finding import Fix, Remedy

_MAX_NEW_NODES: Final = 5_000
"""The size of the largest cluster that Kubernetes supports. No trial adds more nodes than that."""

_MAX_NODE_KINDS: Final = 8


class _NewNodes(NamedTuple):
    """A plan for new nodes: `models` names the nodes to copy, `guess` estimates how many are needed."""

    models: Sequence[str]
    guess: int


def search_more_nodes(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that adds the fewest nodes with which the job starts; ties go by today's room."""
    models, most = _model_nodes(context), min(len(context.pods_to_place), _MAX_NEW_NODES)
    usable = [each for each in models if not _do_daemon_sets_take_ports(context, each)]
    of_one_kind = (
        _NewNodes([each] * most, context.shortfall.new_nodes_needed(each))
        for each in usable[:_MAX_NODE_KINDS]
    )
    best: tuple[int, Remedy] | None = None
    for new in (*_new_nodes_across_domains(context, usable), *of_one_kind):
        if best is None or new.guess < best[0] or len(context.shapes) > 1 or best[1].evicts:
            limit = len(new.models) if best is None else min(len(new.models), best[0] - 1)
            best = (
                prover.find_smallest_number(
                    limit, partial(_add_nodes_remedy, context, new.models), guess=new.guess
                )
                or best
            )
    if best is not None and not prover.has_fixed_edits:
        yield _with_reason_for_number(context, *best)
        return
    if best is None and _needs_new_node_kind(context, models):
        best = search_new_node_kind(context, prover, most)
    if best is None and usable and context.waiting_claims.any_volumes:
        best = _search_other_zones(context, prover, [usable[0]] * most)
    if best is not None:
        yield best[1]


def _with_reason_for_number(context: SearchContext, number: int, remedy: Remedy) -> Remedy:
    """Say why `remedy` adds `number` nodes of one kind, if fewer would have enough GPUs."""
    if number == 1 or len(remedy.subjects) > 1 or remedy.evicts:
        return remedy
    model = remedy.subjects[0].removeprefix("Node/")
    new_node = _facts_of_new_node_like(context, model)
    clause = explain_extra_nodes(context, new_node, daemon_set_requests(context, model), number)
    return replace(remedy, phrase=(*remedy.phrase, *clause))


def _new_nodes_across_domains(context: SearchContext, models: Sequence[str]) -> Iterator[_NewNodes]:
    """Yield a plan that adds nodes to several topology domains, if each child group needs a domain."""
    inner = next((each for each in context.groups[1:] if each.topology_key), None)
    if inner is None:
        return
    state, root = context.state, context.groups[0]
    pods = state.count_missing_pods(inner)
    shortfall = RoomShortfall(state, context.pods_to_place, pods, inner.topology_key)
    by_outer_domain: dict[str | None, dict[str, list[str]]] = {}
    for model in sorted(models, key=shortfall.new_nodes_needed):
        labels = state.nodes.facts(model).labels
        domain, needed = labels.get(inner.topology_key or ""), shortfall.new_nodes_needed(model)
        if domain and needed <= _MAX_NEW_NODES:
            domains = by_outer_domain.setdefault(labels.get(root.topology_key or ""), {})
            domains.setdefault(domain, [model] * needed)
    plans = (
        [model for nodes in islice(domains.values(), root.min_count) for model in nodes]
        for domains in by_outer_domain.values()
        if len(domains) >= root.min_count
    )
    if plan := min(filter(None, plans), key=len, default=None):
        yield _NewNodes(plan, len(plan))


def _facts_of_new_node_like(context: SearchContext, model: str) -> NodeFacts:
    rewrite_as_new_node(f"{model}-new", "", node := deepcopy(context.stored("Node", model)))
    return node_facts(node)


def _search_other_zones(
    context: SearchContext, prover: Prover, models: Sequence[str]
) -> tuple[int, Remedy] | None:
    """Try copies of the nodes in other zones; return the number needed and the remedy, or None."""
    nodes = context.state.nodes
    if ZONE not in (labels := nodes.facts(models[0]).labels):
        return None
    zones = {nodes.facts(name).labels.get(ZONE, "") for name in context.state.node_records}
    for zone in sorted(zones - {"", labels[ZONE]})[:_MAX_NODE_KINDS]:
        if (
            found := prover.find_smallest_number(
                len(models), partial(_add_nodes_remedy, context, models, zone=zone)
            )
        ) is not None:
            return found
    return None


def _model_nodes(context: SearchContext) -> list[str]:
    """Return the nodes to copy: one of each node type that is large enough for a waiting Pod, best first.

    Nodes that could serve the Pod's volumes and devices come first. Nodes that the Pod may not use come last:
    they help only together with another change.
    """
    serves, kinds = context.waiting_claims.could_be_served_on, dict[object, str]()
    for name in sorted(context.state.node_records, key=lambda node: (not serves(node), node)):
        kinds.setdefault(
            (_node_kind_key(context.state.nodes.facts(name)), NodeDrivers(context, name).kind), name
        )
    large = (
        name
        for name in kinds.values()
        if any(
            _is_node_large_enough(context, context.state.nodes.facts(name), shape) for shape in context.shapes
        )
    )
    return sorted(
        large,
        key=lambda name: (
            not _may_use_node_like(context, name),
            not serves(name),
            context.shortfall.new_nodes_needed(name),
            context.shortfall_before_jobs_end.new_nodes_needed(name),
            len(context.state.nodes.facts(name).taints),
        ),
    )


def _may_use_node_like(context: SearchContext, model: str) -> bool:
    """Return True if a waiting Pod may use a copy of the node, given its gang's topology domain."""
    state, node = context.state, context.state.nodes.facts(model)
    if node.taints or node.unschedulable:
        node = _facts_of_new_node_like(context, model)
    if context.groups and (key := context.groups[0].topology_key):
        bound = state.bound_pods_below(context.entity.kind, context.entity.key)
        taken = {
            state.nodes.facts(pod.node).labels.get(key)
            for pod in bound
            if pod.node and pod.node in state.nodes
        }
        if key not in node.labels or taken - {node.labels[key]}:
            return False
    return any(fits_if_empty(node, shape) for shape in context.shapes)


def _needs_new_node_kind(context: SearchContext, models: Sequence[str]) -> bool:
    """Return True if a waiting Pod selects no node, or fits on none of `models` beside its DaemonSets."""

    def suits(model: str, shape: PodShape) -> bool:
        facts = context.state.nodes.facts(model)
        if not _matches_node_selector(facts, shape):
            return False
        return _is_node_large_enough(context, facts, shape, daemon_set_requests(context, model))

    def has_suitable_node(shape: PodShape) -> bool:
        selects_host = HOSTNAME in dict(shape.node_selector)  # no model stands for another node's name
        return any(suits(name, shape) for name in (context.state.node_records if selects_host else models))

    return not all(map(has_suitable_node, context.shapes))


def _matches_node_selector(facts: NodeFacts, shape: PodShape) -> bool:
    return all(facts.labels.get(key) == value for key, value in shape.node_selector)


def _node_kind_key(facts: NodeFacts) -> tuple[object, ...]:
    """Return a key that is equal for nodes with the same labels, resources and taints, names aside."""
    labels = tuple(
        (key, value) for key, value in facts.labels.items() if not is_node_name_label(facts.name, key, value)
    )
    return labels, tuple(sorted(facts.allocatable.items())), facts.taints


def _is_node_large_enough(
    context: SearchContext, facts: NodeFacts, shape: PodShape, taken: Counter[str] | None = None
) -> bool:
    requests = Counter({PODS: 1} | {resource: int(amount) for resource, amount in shape.requests})
    requests.update(taken)
    devices = NodeDrivers(context, facts.name).device_count

    def offered_amount(resource: str) -> int:
        as_devices = devices if context.state.devices.class_for_extended_resource(resource) else 0
        return int(facts.allocatable.get(resource, 0)) or as_devices

    return all(offered_amount(resource) >= amount for resource, amount in requests.items())


def _add_nodes_remedy(context: SearchContext, models: Sequence[str], number: int, zone: str = "") -> Remedy:
    """Return the remedy that adds `number` nodes, copied from the existing nodes named in `models`."""
    numbers, edits = Counter(models[:number]), list[ChangeObject]()
    for model, copies in numbers.items():
        drivers, left = NodeDrivers(context, model), allocatable_after_daemon_sets(context, model)
        for name in islice(unused_node_names(context, model), copies):
            edits += [
                ChangeObject("Node", model, partial(rewrite_as_new_node, name, zone, left=left)),
                *drivers.edits_to_copy_to(name),
            ]
    where = f", but in zone {zone}" if zone else _zone_and_devices_clause(context, models[0])
    return Remedy(
        kind=Fix.ADD_NODES,
        phrase=(f"add {describe_new_nodes(context, numbers)}{where}",),
        edits=tuple(edits),
        subjects=tuple(f"Node/{model}" for model in numbers),
        before="0",
        after=str(number),
        for_job=number,
    )


def _do_daemon_sets_take_ports(context: SearchContext, model: str) -> bool:
    """Whether each waiting Pod needs a host port that a DaemonSet would take on a new node like `model`."""
    if not any(shape.host_ports for shape in context.shapes):
        return False
    taken = [port for pod in daemon_pods_on(context, model) for port in pod.spec.shape.host_ports]
    return all(ports_conflict(shape.host_ports, taken) for shape in context.shapes)


def _zone_and_devices_clause(context: SearchContext, model: str) -> str:
    """Return ` (zone a, 8 devices)` for a node, as far as the waiting Pods claim volumes or devices."""
    zone, drivers = context.state.nodes.facts(model).labels.get(ZONE), NodeDrivers(context, model)
    is_zone_named = smallest_topology_key(context) == ZONE
    parts = [f"zone {zone}"] if zone and context.waiting_claims.any_volumes and not is_zone_named else []
    parts += [count_noun(drivers.device_count, "device")] if drivers.device_count else []
    return f" ({', '.join(parts)})" if parts else ""
