"""Nodes that accept no Pods: uncordon them, repair them, or tolerate their taints."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from ganger.domain.counterfactuals.changes import of_pods
from ganger.domain.counterfactuals.search_context import SearchContext
from ganger.domain.counterfactuals.trials import Prover
from ganger.domain.findings.edits import ChangeObject, Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.taints import PREFER_NO_SCHEDULE, Taint, taint_of, tolerated, written
from ganger.domain.kube.wording import named, number_of
from ganger.domain.nodes.plugins.node_unschedulable import CORDON

_MARKS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
"""Kubernetes sets and removes taints with these keys by the condition of a node. Source: node controllers."""

_MOST_NODES = 64
_MOST_TAINTS = 8


def uncordon(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Uncordon as few nodes as are enough."""
    cordoned = (
        name
        for (taints, unschedulable), names in context.nodes_by_taints.items()
        if unschedulable or any(taint.key == CORDON.key for taint in taints)
        for name in names
    )
    yield from fewest_nodes(context, prover, cordoned, uncordon_some)


def fewest_nodes(
    context: SearchContext,
    prover: Prover,
    nodes: Iterable[str],
    make: Callable[[Sequence[str]], Remedy],
) -> Iterator[Remedy]:
    """The change that `make`s as few of `nodes` usable as are enough. Those with more room come first."""
    ordered, enough = context.shortfall.roomiest(nodes, _MOST_NODES)
    proved = prover.fewest(ordered, lambda names: make(sorted(names)), guess=enough)
    if proved is not None:
        yield proved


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
    """Repair as few nodes as are enough, of those that Kubernetes has tainted because of a problem."""
    marked = _tainted(context, _is_mark)
    yield from fewest_nodes(context, prover, marked, lambda names: repair_some(context, names))


def _tainted(context: SearchContext, matches: Callable[[Taint], bool]) -> list[str]:
    """The nodes with a taint that `matches`, sorted."""
    alike = context.nodes_by_taints.items()
    return sorted(name for (taints, _), names in alike if any(map(matches, taints)) for name in names)


def has_problem_taints_only(context: SearchContext, name: str) -> bool:
    """Whether a node has taints that report a problem, and no others that could keep Pods off."""
    taints = [taint for taint in context.state.nodes.facts(name).taints if taint.effect != PREFER_NO_SCHEDULE]
    return bool(taints) and all(map(_is_mark, taints))


def _marks(context: SearchContext, name: str) -> list[Taint]:
    """The taints of a node that report a problem."""
    return [taint for taint in context.state.nodes.facts(name).taints if _is_mark(taint)]


def _is_mark(taint: Taint) -> bool:
    return taint.key.startswith(_MARKS) and taint.key != CORDON.key and taint.effect != PREFER_NO_SCHEDULE


def repair_some(context: SearchContext, names: Sequence[str]) -> Remedy:
    """The change that repairs nodes, so that Kubernetes removes their taints."""
    taints = list(dict.fromkeys(written(taint) for name in names for taint in _marks(context, name)))
    nodes = number_of(len(names), "node", "nodes")
    word = number_of(len(taints), "taint", "taints")
    return Remedy(
        kind="untaint",
        phrase=(f"repair {nodes} {named(names)} ({word} {named(taints)})",),
        edits=tuple(ChangeObject("Node", name, remove_problem_taints) for name in names),
        subjects=tuple(f"Node/{name}" for name in names),
        before=", ".join(taints),
    )


def remove_problem_taints(node: Manifest) -> None:
    """Remove the taints that report a problem from a node."""
    spec = node.get("spec") or {}
    if "taints" in spec:
        spec["taints"] = [taint for taint in spec["taints"] if not _is_mark(taint_of(taint))]


def tolerate(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Add a toleration to the waiting Pods, which is allowed for existing Pods."""
    for taint in _untolerated(context)[:_MOST_TAINTS]:
        proved = prover.prove(_tolerate(context, taint))
        if proved is not None:
            yield proved
            return


def _untolerated(context: SearchContext) -> list[Taint]:
    """The taints set by users that keep a waiting Pod off a node, each once."""
    taints: dict[Taint, None] = {}
    for of_nodes, _ in context.nodes_by_taints:
        for taint in of_nodes:
            chosen = taint.effect != PREFER_NO_SCHEDULE and not taint.key.startswith(_MARKS)
            if chosen and _keeps_off(context, taint):
                taints[taint] = None
    return list(taints)


def _keeps_off(context: SearchContext, taint: Taint) -> bool:
    return any(not tolerated(taint, shape.tolerations) for shape in context.shapes)


def _tolerate(context: SearchContext, taint: Taint) -> Remedy:
    pods = [pod for pod in context.waiting if not tolerated(taint, pod.spec.shape.tolerations)]
    edits = (ChangeObject("Pod", pod.key, lambda made: add_toleration(taint, made["spec"])) for pod in pods)
    words = f"add a toleration for {written(taint)} to"
    return of_pods(Remedy(kind="tolerate", phrase=(words,), edits=tuple(edits), after=written(taint)), pods)


def add_toleration(taint: Taint, spec: Manifest) -> None:
    """Change the `spec` of a Pod, or a request for devices."""
    toleration = {"key": taint.key, "operator": "Exists", "effect": taint.effect}
    if taint.value:
        toleration |= {"operator": "Equal", "value": taint.value}
    spec["tolerations"] = [*(spec.get("tolerations") or ()), toleration]
