"""Nodes that accept no Pods: uncordon them, repair them, or tolerate their taints."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import product

from ganger.counterfactuals.fewest_groups import for_fewest_groups
from ganger.counterfactuals.search_context import SearchContext, combine_remedies, remedy_naming_pods
from ganger.counterfactuals.trials import Prover
from ganger.domain.errors import PluginError
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.taints import (
    PREFER_NO_SCHEDULE,
    Taint,
    Toleration,
    format_taint,
    indicates_broken_node_or_device,
    is_condition_taint,
    is_safe_to_tolerate,
    is_taint_tolerated,
    parse_taint,
    untolerated_among,
)
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.plugins.node_unschedulable import CORDON, NodeUnschedulable
from ganger.domain.nodes.plugins.taint_toleration import TaintToleration
from ganger.domain.objects import Pod
from ganger.explaining.misfits.closed_nodes import closed_domains_for_group
from ganger.explaining.misfits.nearly_suitable import NearNode, NodeSuitability
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import Fix, Remedy

_MAX_NODES = 64
_MAX_TAINTS = 8
_MAX_NEAR_NODES = 16


def search_nodes_to_uncordon(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    cordoned = (
        name
        for (taints, unschedulable), names in context.nodes_by_taints.items()
        if _is_cordoned(taints, unschedulable)
        for name in names
    )
    yield from search_fewest_nodes(context, prover, cordoned, uncordon_remedy)


def _is_cordoned(taints: Iterable[Taint], unschedulable: bool) -> bool:
    return unschedulable or any(taint.key == CORDON.key for taint in taints)


def search_fewest_nodes(
    context: SearchContext,
    prover: Prover,
    nodes: Iterable[str],
    make: Callable[[Sequence[str]], Remedy],
) -> Iterator[Remedy]:
    """Yield a remedy that changes as few of `nodes` as the job needs to start; `make` builds it.

    Nodes that only a taint or cordon rules out are preferred: first healthy ones, then those with more room.
    If that is equal once the running jobs have ended, the nodes that have more room now come first.
    """
    every = sorted(nodes, key=lambda name: (-context.shortfall_before_jobs_end.count_fitting_on(name), name))
    ordered, enough = context.shortfall.nodes_by_room(every, _MAX_NODES)
    suitable, needed = context.shortfall.nodes_by_room(
        _nodes_fitting_but_for_taints(context, every), _MAX_NODES
    )
    ordered = list(dict.fromkeys((*context.healthy_nodes_among(suitable), *suitable, *ordered)))
    enough = needed or enough
    if first := _nodes_to_reopen_for_gang(context, every):
        ordered, enough = list(dict.fromkeys((*first, *ordered))), len(first)
    proved = prover.find_fewest_items(ordered, lambda names: make(sorted(names)), guess=enough)
    if proved is not None:
        yield proved


def _nodes_fitting_but_for_taints(context: SearchContext, names: Iterable[str]) -> Iterator[str]:
    closing, facts = (NodeUnschedulable.name, TaintToleration.name), context.state.nodes.facts
    return (
        name for name in names if any(fits_if_empty(facts(name), each, closing) for each in context.shapes)
    )


def _nodes_to_reopen_for_gang(context: SearchContext, names: Sequence[str]) -> list[str]:
    """Return the fewest of `names` to open so that the gang fits in one domain. Earlier names win a tie."""
    if not (names and context.groups):
        return []
    pod = context.waiting_pods[-1]  # a leader, which is unlike the other members, is mostly the oldest
    order = {name: index for index, name in enumerate(names)}
    domains = closed_domains_for_group(context.state, context.groups[0], pod, context.state.at)
    healthy = set(context.healthy_nodes_among(names)) if domains else set()
    for allowed, domain in product((healthy, set(names)), domains):
        ranked = sorted(domain.nodes, key=lambda each: (-each.now, order.get(each.node.name, 0)))
        if nodes := domain._replace(nodes=ranked).fewest_nodes_to_open(allowed):
            return [node.name for node in nodes]
    return []


def uncordon_remedy(names: Sequence[str]) -> Remedy:
    return Remedy(
        kind=Fix.UNCORDON,
        phrase=(
            f"uncordon {f'{len(names)} nodes' if len(names) > 1 else 'node'} {first_few(names)}",
            f" when {by_count(len(names), 'its', 'their')} maintenance is over",
        ),
        edits=tuple(ChangeObject("Node", name, remove_cordon) for name in names),
        subjects=tuple(f"Node/{name}" for name in names),
        before="unschedulable",
        after="schedulable",
    )


def remove_cordon(node: Manifest) -> None:
    spec = node.get("spec") or {}
    spec.pop("unschedulable", None)
    taints = [taint for taint in spec.get("taints") or () if taint["key"] != CORDON.key]
    if taints:
        spec["taints"] = taints
    else:
        spec.pop("taints", None)


def search_node_repairs(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that repairs the fewest nodes, of those with a fault taint or unhealthy devices."""
    alike = context.nodes_by_taints.items()
    tainted = {name for (taints, _), names in alike if any(map(_is_fault_taint, taints)) for name in names}
    unhealthy = context.nodes_with_unhealthy_devices()

    def repair(names: Sequence[str]) -> Remedy:
        changes = []
        if with_devices := [name for name in names if name in unhealthy]:
            changes.append(repair_devices_remedy(with_devices))
        nodes = map(context.state.nodes.facts, names)
        if closed := [node for node in nodes if node.name in tainted or node.unschedulable]:
            changes.append(repair_and_uncordon_remedy(closed))
        return combine_remedies(*changes)

    yield from search_fewest_nodes(context, prover, tainted.union(unhealthy), repair)


def repair_devices_remedy(nodes: Sequence[str]) -> Remedy:
    return Remedy(
        kind=Fix.REPAIR_DEVICES,
        phrase=(f"repair the devices or restart the device plugin on {first_few(nodes)}",),
        edits=tuple(ChangeObject("Node", node, _make_all_devices_allocatable) for node in nodes),
        subjects=tuple(f"Node/{node}" for node in nodes),
    )


def _make_all_devices_allocatable(node: Manifest) -> None:
    status = node["status"]
    devices = {resource: amount for resource, amount in status["capacity"].items() if "/" in resource}
    status["allocatable"] = {**status["allocatable"], **devices}


def _is_fault_taint(taint: Taint) -> bool:
    return taint.effect != PREFER_NO_SCHEDULE and indicates_broken_node_or_device(taint)


def is_tolerated_after_repair(node: NodeFacts, tolerations: Sequence[Toleration]) -> bool:
    """Return True if `tolerations` cover the node's taints, apart from cordon and fault taints."""
    staying = [taint for taint in node.taints if taint.key != CORDON.key and not _is_fault_taint(taint)]
    return all(taint.effect == PREFER_NO_SCHEDULE for taint in untolerated_among(staying, tolerations))


def repair_and_uncordon_remedy(nodes: Sequence[NodeFacts]) -> Remedy:
    """Return a remedy that removes the nodes' fault taints and cordons: health checkers set both."""
    changes = []
    if faulty := [node for node in nodes if any(map(_is_fault_taint, node.taints))]:
        changes.append(_repair_remedy(faulty))
    if cordoned := [node.name for node in nodes if _is_cordoned(node.taints, node.unschedulable)]:
        changes.append(uncordon_remedy(cordoned))
    return combine_remedies(*changes)


def _repair_remedy(nodes: Sequence[NodeFacts]) -> Remedy:
    names = [node.name for node in nodes]
    faults = dict.fromkeys(taint for node in nodes for taint in node.taints if _is_fault_taint(taint))
    taints = f"{by_count(len(faults), 'taint', 'taints')} {first_few(map(format_taint, faults))}"
    rest = "" if all(map(is_condition_taint, faults)) else f", then remove the {taints}"
    return Remedy(
        kind=Fix.UNTAINT,
        phrase=(f"repair {by_count(len(names), 'node', 'nodes')} {first_few(names)}{rest}",),
        edits=tuple(
            ChangeObject("Node", name, lambda node: _remove_taints(node, _is_fault_taint)) for name in names
        ),
        subjects=tuple(f"Node/{name}" for name in names),
        before=", ".join(map(format_taint, faults)),
    )


def remove_problem_taints(node: Manifest) -> None:
    """Remove the taints that a new node of the same pool would not have."""
    _remove_taints(node, lambda taint: not is_safe_to_tolerate(taint))


def _remove_taints(node: Manifest, matches: Callable[[Taint], bool]) -> None:
    spec = node.get("spec") or {}
    if spec.get("taints"):
        spec["taints"] = [taint for taint in spec["taints"] if not matches(parse_taint(taint))]


def search_tolerations(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that adds tolerations to the waiting Pods; they need not be recreated for it."""
    for taints in _untolerated_taints(context)[:_MAX_TAINTS]:
        proved = prover.prove(_toleration_remedy(taints, context.waiting_pods))
        if proved is not None:
            yield for_fewest_groups(context, prover, proved, partial(_toleration_remedy, taints))
            return


def _untolerated_taints(context: SearchContext) -> list[tuple[Taint, ...]]:
    """Return the sets of node taints that repel a waiting Pod and are safe to tolerate.

    Taints that only faulty nodes have are not safe.
    Sets on otherwise suitable nodes come first, then the smaller sets.
    """
    is_suitable: dict[tuple[Taint, ...], bool] = {}
    for (of_nodes, _), names in context.nodes_by_taints.items():
        sound = (each for each in of_nodes if each.effect != PREFER_NO_SCHEDULE and is_safe_to_tolerate(each))
        taints = tuple(each for each in sound if _repels_waiting_pod(context, each))
        if taints and context.healthy_nodes_among(names[:_MAX_NEAR_NODES]):
            is_suitable[taints] = is_suitable.get(taints, False) or any(
                _nodes_fitting_but_for_taints(context, names)
            )
    return sorted(is_suitable, key=lambda taints: (not is_suitable[taints], len(taints)))


def _repels_waiting_pod(context: SearchContext, taint: Taint) -> bool:
    return any(not is_taint_tolerated(taint, shape.tolerations) for shape in context.shapes)


def _toleration_remedy(taints: Sequence[Taint], waiting: Sequence[Pod]) -> Remedy:
    def untolerated_taints(pod: Pod) -> list[Taint]:
        return untolerated_among(taints, pod.spec.shape.tolerations)

    def add_tolerations(missing: Sequence[Taint], manifest: Manifest) -> None:
        for taint in missing:
            add_toleration(taint, manifest["spec"])

    pods = list(filter(untolerated_taints, waiting))
    edits = tuple(
        ChangeObject("Pod", pod.key, partial(add_tolerations, untolerated_taints(pod))) for pod in pods
    )
    added = dict.fromkeys(taint for pod in pods for taint in untolerated_taints(pod))
    every = ", ".join(map(format_taint, added))
    words = f"add {by_count(len(added), 'a toleration', 'tolerations')} for {every} to"
    return remedy_naming_pods(Remedy(kind=Fix.TOLERATE, action=words, edits=edits, after=every), pods)


def add_toleration(taint: Taint, spec: Manifest) -> None:
    """Add a toleration of `taint` to the `spec` of a Pod, or of a request for devices."""
    toleration = {"key": taint.key, "operator": "Exists", "effect": taint.effect}
    if taint.value:
        toleration |= {"operator": "Equal", "value": taint.value}
    spec["tolerations"] = [*(spec.get("tolerations") or ()), toleration]


def search_repair_and_uncordon(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that repairs or uncordons the fewest otherwise suitable nodes, small changes first."""
    nearest = {near.node: near for near in _repairable_near_nodes(context)[:_MAX_NEAR_NODES]}
    proved = prover.find_fewest_items(
        list(nearest), lambda names: _repair_or_uncordon_remedy(context, [nearest[name] for name in names])
    )
    if proved is not None:
        yield proved


def _repairable_near_nodes(context: SearchContext) -> list[NearNode]:
    """Return the nodes that a repair or an uncordon makes suitable for a waiting Pod, each once."""
    by_node: dict[str, NearNode] = {}
    first_of_shape = {pod.spec.shape: pod for pod in reversed(context.waiting_pods)}
    try:
        for pod in first_of_shape.values():
            for near in NodeSuitability(context.state, pod, context.state.at).nearly_suitable_nodes:
                if not near.pods and _is_cordon_or_fault_only(context, near, pod):
                    by_node.setdefault(near.node, near)
    except PluginError:
        return []
    return sorted(by_node.values(), key=lambda near: near.change_effort_rank)


def _is_cordon_or_fault_only(context: SearchContext, near: NearNode, pod: Pod) -> bool:
    if near.kind is CauseKind.TAINTS:
        return is_tolerated_after_repair(context.state.nodes.facts(near.node), pod.spec.shape.tolerations)
    return near.kind is CauseKind.CORDONS


def _repair_or_uncordon_remedy(context: SearchContext, nodes: Sequence[NearNode]) -> Remedy:
    changes = []
    if cordoned := [near.node for near in nodes if near.kind is CauseKind.CORDONS]:
        changes.append(uncordon_remedy(cordoned))
    if tainted := [near.node for near in nodes if near.kind is CauseKind.TAINTS]:
        changes.append(repair_and_uncordon_remedy([context.state.nodes.facts(name) for name in tainted]))
    return combine_remedies(*changes)
