"""Nodes that accept no Pods: uncordon them, repair them, or tolerate their taints."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial

from ganger.domain.describing.figures import CauseKind
from ganger.domain.errors import PluginError
from ganger.domain.findings.edits import ChangeObject, Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.taints import (
    PREFER_NO_SCHEDULE,
    Taint,
    Toleration,
    follows_condition,
    may_be_tolerated,
    reports_fault,
    taint_of,
    tolerated,
    written,
)
from ganger.domain.kube.wording import named, number_of
from ganger.domain.nodes.eligibility import could_have
from ganger.domain.nodes.plugins.node_unschedulable import CORDON, NodeUnschedulable
from ganger.domain.nodes.plugins.taint_toleration import TaintToleration
from ganger.domain.state.objects import Pod
from ganger.why.counterfactuals.search_context import SearchContext, of_pods, together
from ganger.why.counterfactuals.trials import Prover
from ganger.why.explaining.misfits.closed_nodes import closed_domains_of
from ganger.why.explaining.misfits.nearly_suitable import NearNode, Suitability

_MOST_NODES = 64
_MOST_TAINTS = 8
_MOST_NEAR_NODES = 16


def uncordon(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Uncordon as few nodes as are enough."""
    cordoned = (
        name
        for (taints, unschedulable), names in context.nodes_by_taints.items()
        if _is_cordoned(taints, unschedulable)
        for name in names
    )
    yield from fewest_nodes(context, prover, cordoned, uncordon_some)


def _is_cordoned(taints: Iterable[Taint], unschedulable: bool) -> bool:
    return unschedulable or any(taint.key == CORDON.key for taint in taints)


def fewest_nodes(
    context: SearchContext,
    prover: Prover,
    nodes: Iterable[str],
    make: Callable[[Sequence[str]], Remedy],
) -> Iterator[Remedy]:
    """The change that `make`s as few of `nodes` usable as are enough.

    Nodes that suit the Pods but for taints and cordons come first, and of these the nodes with more room.
    """
    every = list(nodes)
    ordered, enough = context.shortfall.roomiest(every, _MOST_NODES)
    suitable, needed = context.shortfall.roomiest(_suitable(context, every), _MOST_NODES)
    ordered, enough = list(dict.fromkeys((*suitable, *ordered))), needed or enough
    if first := _completing_a_domain(context, set(every)):
        ordered, enough = list(dict.fromkeys((*first, *ordered))), len(first)
    proved = prover.fewest(ordered, lambda names: make(sorted(names)), guess=enough)
    if proved is not None:
        yield proved


def _suitable(context: SearchContext, names: Iterable[str]) -> Iterator[str]:
    """The nodes that a waiting Pod could use without their taints and cordons."""
    closing, facts = (NodeUnschedulable.name, TaintToleration.name), context.state.nodes.facts
    return (name for name in names if any(could_have(facts(name), each, closing) for each in context.shapes))


def _completing_a_domain(context: SearchContext, names: set[str]) -> list[str]:
    """The fewest of the closed nodes `names` with which one topology domain has room; empty if none has."""
    if not (names and context.groups):
        return []
    pod = context.waiting[-1]  # a leader, which is unlike the other members, is mostly the oldest
    for domain in closed_domains_of(context.state, context.groups[0], pod, context.state.at):
        if nodes := domain.fewest(lambda node: node.name in names):
            return [node.name for node in nodes]
    return []


def uncordon_some(names: Sequence[str]) -> Remedy:
    """The change that uncordons nodes."""
    return Remedy(
        kind="uncordon",
        phrase=(f"uncordon {f'{len(names)} nodes' if len(names) > 1 else 'node'} {named(names)}",),
        edits=tuple(ChangeObject("Node", name, remove_cordon) for name in names),
        subjects=tuple(f"Node/{name}" for name in names),
        before="unschedulable",
        after="schedulable",
    )


def remove_cordon(node: Manifest) -> None:
    """Remove the cordon from a node."""
    spec = node.get("spec") or {}
    spec.pop("unschedulable", None)
    taints = [taint for taint in spec.get("taints") or () if taint["key"] != CORDON.key]
    if taints:
        spec["taints"] = taints
    else:
        spec.pop("taints", None)


def repair_nodes(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Repair as few nodes as are enough, of those with a taint that reports a fault."""
    alike, facts = context.nodes_by_taints.items(), context.state.nodes.facts
    faulty = (name for (taints, _), names in alike if any(map(_is_fault, taints)) for name in names)
    yield from fewest_nodes(context, prover, faulty, lambda names: reopen_some(list(map(facts, names))))


def _is_fault(taint: Taint) -> bool:
    return taint.effect != PREFER_NO_SCHEDULE and reports_fault(taint)


def can_reopen(node: NodeFacts, tolerations: Sequence[Toleration]) -> bool:
    """Whether no taint would keep Pods with `tolerations` off `node` after `reopen_some`."""
    staying = (taint for taint in node.taints if taint.key != CORDON.key and not _is_fault(taint))
    return all(taint.effect == PREFER_NO_SCHEDULE or tolerated(taint, tolerations) for taint in staying)


def reopen_some(nodes: Sequence[NodeFacts]) -> Remedy:
    """The change that repairs and uncordons `nodes`. A health checker often sets a taint and a cordon."""
    changes = []
    if faulty := [node for node in nodes if any(map(_is_fault, node.taints))]:
        changes.append(_repair(faulty))
    if cordoned := [node.name for node in nodes if _is_cordoned(node.taints, node.unschedulable)]:
        changes.append(uncordon_some(cordoned))
    return together(*changes)


def _repair(nodes: Sequence[NodeFacts]) -> Remedy:
    names = [node.name for node in nodes]
    faults = dict.fromkeys(taint for node in nodes for taint in node.taints if _is_fault(taint))
    taints = f"{number_of(len(faults), 'taint', 'taints')} {named(map(written, faults))}"
    rest = f" ({taints})" if all(map(follows_condition, faults)) else f", then remove the {taints}"
    return Remedy(
        kind="untaint",
        phrase=(f"repair {number_of(len(names), 'node', 'nodes')} {named(names)}{rest}",),
        edits=tuple(
            ChangeObject("Node", name, lambda node: _remove_taints(node, _is_fault)) for name in names
        ),
        subjects=tuple(f"Node/{name}" for name in names),
        before=", ".join(map(written, faults)),
    )


def remove_problem_taints(node: Manifest) -> None:
    """Remove the taints that a new node of the same pool would not have."""
    _remove_taints(node, lambda taint: not may_be_tolerated(taint))


def _remove_taints(node: Manifest, matches: Callable[[Taint], bool]) -> None:
    spec = node.get("spec") or {}
    if spec.get("taints"):
        spec["taints"] = [taint for taint in spec["taints"] if not matches(taint_of(taint))]


def tolerate(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Add a toleration to the waiting Pods, which is allowed for existing Pods."""
    for taints in _untolerated(context)[:_MOST_TAINTS]:
        proved = prover.prove(_tolerate(context, taints))
        if proved is not None:
            yield proved
            return


def _untolerated(context: SearchContext) -> list[tuple[Taint, ...]]:
    """For each kind of node, the taints that keep a waiting Pod off it and may be tolerated.

    Those of suitable nodes come first, and then the fewest.
    """
    is_suitable: dict[tuple[Taint, ...], bool] = {}
    for (of_nodes, _), names in context.nodes_by_taints.items():
        sound = (each for each in of_nodes if each.effect != PREFER_NO_SCHEDULE and may_be_tolerated(each))
        if taints := tuple(each for each in sound if _keeps_off(context, each)):
            is_suitable[taints] = is_suitable.get(taints, False) or any(_suitable(context, names))
    return sorted(is_suitable, key=lambda taints: (not is_suitable[taints], len(taints)))


def _keeps_off(context: SearchContext, taint: Taint) -> bool:
    return any(not tolerated(taint, shape.tolerations) for shape in context.shapes)


def _tolerate(context: SearchContext, taints: Sequence[Taint]) -> Remedy:
    def lacking(pod: Pod) -> list[Taint]:
        return [taint for taint in taints if not tolerated(taint, pod.spec.shape.tolerations)]

    def add(missing: Sequence[Taint], made: Manifest) -> None:
        for taint in missing:
            add_toleration(taint, made["spec"])

    pods = list(filter(lacking, context.waiting))
    edits = tuple(ChangeObject("Pod", pod.key, partial(add, lacking(pod))) for pod in pods)
    every = ", ".join(map(written, taints))
    words = f"add {number_of(len(taints), 'a toleration', 'tolerations')} for {every} to"
    return of_pods(Remedy(kind="tolerate", phrase=(words,), edits=edits, after=every), pods)


def add_toleration(taint: Taint, spec: Manifest) -> None:
    """Change the `spec` of a Pod, or a request for devices."""
    toleration = {"key": taint.key, "operator": "Exists", "effect": taint.effect}
    if taint.value:
        toleration |= {"operator": "Equal", "value": taint.value}
    spec["tolerations"] = [*(spec.get("tolerations") or ()), toleration]


def clear_nodes(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Make as few nearly suitable nodes suitable as are enough, those with the smallest change first."""
    nearest = {near.node: near for near in _nodes(context)[:_MOST_NEAR_NODES]}
    proved = prover.fewest(list(nearest), lambda names: _clear(context, [nearest[name] for name in names]))
    if proved is not None:
        yield proved


def _nodes(context: SearchContext) -> list[NearNode]:
    """The nodes that one of the changes can make suitable for a waiting Pod, each once."""
    found: dict[str, NearNode] = {}
    first_of_shape = {pod.spec.shape: pod for pod in reversed(context.waiting)}
    try:
        for pod in first_of_shape.values():
            for near in Suitability(context.state, pod, context.state.at).near:
                if not near.pods and _can_clear(context, near, pod):
                    found.setdefault(near.node, near)
    except PluginError:
        return []
    return sorted(found.values(), key=lambda near: near.effort)


def _can_clear(context: SearchContext, near: NearNode, pod: Pod) -> bool:
    if near.kind is CauseKind.TAINTS:
        return can_reopen(context.state.nodes.facts(near.node), pod.spec.shape.tolerations)
    return near.kind is CauseKind.CORDONS


def _clear(context: SearchContext, nodes: Sequence[NearNode]) -> Remedy:
    """One change for all of `nodes`."""
    changes = []
    if cordoned := [near.node for near in nodes if near.kind is CauseKind.CORDONS]:
        changes.append(uncordon_some(cordoned))
    if tainted := [near.node for near in nodes if near.kind is CauseKind.TAINTS]:
        changes.append(reopen_some([context.state.nodes.facts(name) for name in tainted]))
    return together(*changes)
