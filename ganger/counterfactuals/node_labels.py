"""Add missing labels to nodes: those that Pods select, and those of topology constraints."""

import re
from collections.abc import Hashable, Iterator, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from ganger.counterfactuals.cordons import search_fewest_nodes
from ganger.counterfactuals.reported_labels import is_discovered
from ganger.counterfactuals.search_context import SearchContext
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.gpu_names import is_accelerator
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import by_count, first_few
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import Fix, Remedy

DESCRIBES_HARDWARE = re.compile(r"gpu|accelerator|instance|/arch$|/os$")
_MAX_VALUES = 4
_PLACEHOLDER_VALUE = "a"
"""The value for a label that no node has yet. Any value is possible."""


def search_node_labels(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that adds the missing labels to as few nodes as are enough."""
    for labels in _candidate_label_sets(context):
        nodes = (name for name in context.state.node_records if _can_add_labels(context, name, labels))
        for proved in search_fewest_nodes(
            context, prover, nodes, partial(_missing_labels_remedy, context, labels)
        ):
            yield proved
            return


def _candidate_label_sets(context: SearchContext) -> Iterator[dict[str, str]]:
    for shape in context.shapes:
        selected = labels_selected_by(shape)
        if selected:
            yield selected
    for key in _topology_keys(context):
        values = sorted(
            {
                context.state.nodes.facts(name).labels[key]
                for name in context.state.node_records
                if _node_has_label(context, name, key)
            }
        )
        for value in values[:_MAX_VALUES] or [_PLACEHOLDER_VALUE]:
            yield {key: value}


def labels_selected_by(shape: PodShape) -> dict[str, str]:
    """Return the node labels that the Pod's nodeSelector and first required affinity term ask for."""
    labels = dict(shape.node_selector)
    for requirement in shape.required[0].labels if shape.required else ():
        if requirement.operator == "In":
            labels.setdefault(requirement.key, requirement.values[0])
        elif requirement.operator == "Exists":
            labels.setdefault(requirement.key, _PLACEHOLDER_VALUE)
    return labels


def _topology_keys(context: SearchContext) -> list[str]:
    keys = [group.topology_key for group in context.groups]
    for shape in context.shapes:
        keys += [constraint.topology_key for constraint in shape.spread if constraint.hard]
        terms = None if shape.peer is None else shape.peer.terms
        keys += [] if terms is None else [term.topology_key for term in terms.affinity]
    return list(dict.fromkeys(key for key in keys if key is not None))


def _node_has_label(context: SearchContext, name: str, key: str) -> bool:
    return key in context.state.nodes.facts(name).labels


def _can_add_labels(context: SearchContext, name: str, labels: Mapping[str, str]) -> bool:
    """Whether a node lacks some of `labels`, and has no other value for any of them."""
    has = context.state.nodes.facts(name).labels
    return any(key not in has for key in labels) and all(
        has.get(key, value) == value for key, value in labels.items()
    )


def _missing_labels_remedy(context: SearchContext, labels: Mapping[str, str], names: Sequence[str]) -> Remedy:
    missing = (key for key in labels if not all(_node_has_label(context, name, key) for name in names))
    added, facts = {key: labels[key] for key in missing}, context.state.nodes.facts
    labelled = (
        each for each in map(facts, context.state.node_records) if added.items() <= each.labels.items()
    )
    if hardware := set(map(_hardware_of, labelled)):
        misdescribes = any(_hardware_of(facts(name)) not in hardware for name in names)
    else:
        misdescribes = any(DESCRIBES_HARDWARE.search(key) or is_discovered(key, None) for key in added)
    return replace(label_nodes_remedy(added, names), misplaces=misdescribes)


def _hardware_of(node: NodeFacts) -> Hashable:
    models = (value for key, value in node.labels.items() if key.endswith("gpu.product"))
    return *models, *sorted(
        name for name, amount in node.allocatable.items() if is_accelerator(name) and int(amount)
    )


def label_nodes_remedy(labels: Mapping[str, str], names: Sequence[str]) -> Remedy:
    written = " ".join(f"{key}={value}" for key, value in labels.items())

    def add_labels(node: Manifest) -> None:
        node["metadata"]["labels"] = {**(node["metadata"].get("labels") or {}), **labels}

    return Remedy(
        kind=Fix.LABEL_NODES,
        phrase=(f"label {by_count(len(names), 'node', 'nodes')} {first_few(names)} {written}",),
        edits=tuple(ChangeObject("Node", name, add_labels) for name in names),
        subjects=tuple(f"Node/{name}" for name in names),
        after=written,
    )
