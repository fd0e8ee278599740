"""Add missing labels to nodes: those that Pods select, and those of topology constraints."""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from ganger.domain.findings.edits import ChangeObject, Manifest
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import named, number_of
from ganger.why.counterfactuals.cordons import fewest_nodes
from ganger.why.counterfactuals.search_context import SearchContext
from ganger.why.counterfactuals.trials import Prover

_MOST_VALUES = 4
_ONLY_VALUE = "a"
"""The value for a label that no node has yet. Any value is possible."""


def label_nodes(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Add the missing labels to as few nodes as are enough."""
    for labels in _wanted(context):
        nodes = (name for name in context.state.node_records if _lacks(context, name, labels))
        for proved in fewest_nodes(context, prover, nodes, partial(_with_missing, context, labels)):
            yield proved
            return


def _wanted(context: SearchContext) -> Iterator[dict[str, str]]:
    """Sets of labels that nodes may lack."""
    for shape in context.shapes:
        selected = labels_for(shape)
        if selected:
            yield selected
    for key in _divided_by(context):
        values = sorted(
            {
                context.state.nodes.facts(name).labels[key]
                for name in context.state.node_records
                if _has(context, name, key)
            }
        )
        for value in values[:_MOST_VALUES] or [_ONLY_VALUE]:
            yield {key: value}


def labels_for(shape: PodShape) -> dict[str, str]:
    """Labels with which `shape` selects a node; none if there is nothing that a label could fix."""
    labels = dict(shape.node_selector)
    for requirement in shape.required[0].labels if shape.required else ():
        if requirement.operator == "In":
            labels.setdefault(requirement.key, requirement.values[0])
        elif requirement.operator == "Exists":
            labels.setdefault(requirement.key, _ONLY_VALUE)
    return labels


def _divided_by(context: SearchContext) -> list[str]:
    """The labels that define topology domains for the waiting groups and Pods."""
    keys = [group.topology_key for group in context.groups]
    for shape in context.shapes:
        keys += [constraint.topology_key for constraint in shape.spread if constraint.hard]
        terms = None if shape.peer is None else shape.peer.terms
        keys += [] if terms is None else [term.topology_key for term in terms.affinity]
    return list(dict.fromkeys(key for key in keys if key is not None))


def _has(context: SearchContext, name: str, key: str) -> bool:
    return key in context.state.nodes.facts(name).labels


def _lacks(context: SearchContext, name: str, labels: Mapping[str, str]) -> bool:
    """Whether a node lacks some of `labels`, and has no other value for any of them."""
    has = context.state.nodes.facts(name).labels
    return any(key not in has for key in labels) and all(
        has.get(key, value) == value for key, value in labels.items()
    )


def _with_missing(context: SearchContext, labels: Mapping[str, str], names: Sequence[str]) -> Remedy:
    missing = (key for key in labels if not all(_has(context, name, key) for name in names))
    return with_labels({key: labels[key] for key in missing}, names)


def with_labels(labels: Mapping[str, str], names: Sequence[str]) -> Remedy:
    """The change that sets labels of nodes."""
    written = " ".join(f"{key}={value}" for key, value in labels.items())

    def add(node: Manifest) -> None:
        node["metadata"]["labels"] = {**(node["metadata"].get("labels") or {}), **labels}

    return Remedy(
        kind="labelNodes",
        phrase=(f"label {number_of(len(names), 'node', 'nodes')} {named(names)} {written}",),
        edits=tuple(ChangeObject("Node", name, add) for name in names),
        subjects=tuple(f"Node/{name}" for name in names),
        after=written,
    )
