"""Nodes whose manifests were written without `pods`, so that they take no Pod: add that field."""

from collections.abc import Iterator
from typing import Final

from ganger.counterfactuals.search_context import SearchContext
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import POD_LIMIT_FIELD, PODS
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import Fix, Remedy

_DEFAULT_MAX_PODS: Final = "110"
"""The kubelet's default."""


def search_missing_pod_limits(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that adds the field to all nodes that lack it, since no such node is of any use."""
    remedy = pod_limit_remedy(context.state)
    if remedy is not None and (proved := prover.prove(remedy)) is not None:
        yield proved


def pod_limit_remedy(state: State) -> Remedy | None:
    """Return the untested remedy for the nodes that lack `pods`; None if there is none."""
    nodes = map(state.nodes.facts, state.nodes.names())
    names = sorted(node.name for node in nodes if _lacks_pod_limit(state, node))
    if not names:
        return None
    which = f"{by_count(len(names), 'node', 'nodes')} {first_few(names)}"
    return Remedy(
        kind=Fix.RAISE_MAX_PODS,
        phrase=(f"set {POD_LIMIT_FIELD} of {which} to {_DEFAULT_MAX_PODS}",),
        edits=tuple(ChangeObject("Node", name, _set_pod_limit) for name in names),
        subjects=tuple(f"Node/{name}" for name in names),
        after=_DEFAULT_MAX_PODS,
    )


def _lacks_pod_limit(state: State, node: NodeFacts) -> bool:
    if state.observed is None:
        return not int(node.allocatable.get(PODS, 0))
    # A real node without any resources is still starting, and a limit of 0 is its kubelet's setting.
    return bool(node.allocatable) and PODS not in node.allocatable


def _set_pod_limit(node: Manifest) -> None:
    status = node["status"]
    status["allocatable"] = {
        **(status.get("allocatable") or status.get("capacity") or {}),
        PODS: _DEFAULT_MAX_PODS,
    }
