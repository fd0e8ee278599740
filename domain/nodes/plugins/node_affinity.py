"""NodeAffinity: the labels and names of nodes that a Pod insists on.

As a score: the more of its preferences a node meets, the better.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import numpy as np

from ganger.domain.kube.label_difference import LabelDifference, label_difference
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import (
    NODE_NAME_FIELD,
    Requirement,
    Term,
    selector_text,
    selects,
    term_text,
)
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import named, number_of
from ganger.domain.nodes.node_columns import Mask, NodeColumns, Points
from ganger.domain.nodes.node_selection import any_matching, matching, selected
from ganger.domain.nodes.plugins.plugin import ClusterFacts, NodeFilter, NodeTrait
from ganger.domain.nodes.plugins.score_plugin import FactsScore

_MOST = 3


class NodeAffinity(NodeFilter, FactsScore):
    """Source: kube-scheduler 1.37, NodeAffinity."""

    name = "NodeAffinity"
    cause = "affinity"
    reason = "node(s) didn't match Pod's node affinity/selector"
    conflict = "pod affinity terms conflict"
    weight = "node_affinity"

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        """Whether `node` lacks a selected label or meets no required term."""
        for key, value in shape.node_selector:
            if node.labels.get(key) != value:
                return True
        return shape.required is not None and not any_matching(NodeColumns((node,)), shape.required)[0]

    def obstacle(self, node: NodeFacts, shape: PodShape) -> NodeTrait | None:
        """The first selected label that it does not have, or that it meets no required term."""
        for key, value in shape.node_selector:
            if key not in node.labels:
                return NodeTrait("lacks", f"the label {key}={value}")
            if node.labels[key] != value:
                return NodeTrait("has", f"the label {key}={node.labels[key]}, not {value}")
        return NodeTrait("does", "not match its node affinity") if self.rules_out(node, shape) else None

    def refused(self, columns: NodeColumns, shape: PodShape) -> Mask:
        """As `rules_out`, for all nodes."""
        return ~selected(columns, shape)

    def only_nodes(self, shape: PodShape) -> frozenset[str] | None:
        """The nodes that required terms name, if every term is about names; else None.

        Empty if no term can be met, whatever nodes there are: they contradict themselves.
        """
        names = [_names(term) for term in shape.required or ()]
        if not names or None in names:
            return None
        return frozenset[str]().union(*filter(None, names))

    def raw(self, columns: NodeColumns, shape: PodShape) -> Points:
        """The weights of the preferred terms that each node meets, added up."""
        met = np.zeros(len(columns), dtype=np.int64)
        for preference in shape.preferred:
            met += np.where(matching(columns, preference.term), preference.weight, 0)
        return met

    def points(self, raw: Points) -> Points:
        """DefaultNormalizeScore."""
        most = raw.max(initial=0)
        return raw * 100 // most if most else raw

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str]:
        """The labels it asks for, and what nodes have of them. If no node has all, only those they lack."""
        if (difference := label_difference(shape, cluster.nodes)) is not None:
            yield "; ".join(_lacked(difference, one, cluster.nodes) for one in difference.lacked[:_MOST])
            return
        wanted = [f"{key}={value}" for key, value in shape.node_selector]
        wanted += [" or ".join(map(term_text, shape.required))] if shape.required else []
        keys = [key for key, _ in shape.node_selector]
        keys += [one.key for term in shape.required or () for one in term.labels]
        there = []
        for key in list(dict.fromkeys(keys))[:_MOST]:
            values = Counter(node.labels[key] for node in cluster.nodes if key in node.labels)
            there.append(f"label {key}: {_values(values)}")
        yield "; ".join((f"it needs a node with {', '.join(wanted)}", *there))


def _lacked(difference: LabelDifference, wanted: Requirement, nodes: Sequence[NodeFacts]) -> str:
    """`no node has pool=trainig; did you mean training?`"""
    which, text = "no node", selector_text((wanted,))
    if any(selects((wanted,), node.labels) for node in nodes):
        which, nodes = f"no node with {selector_text(difference.met)}", difference.nearest
    if (meant := difference.meant(wanted)) is not None:
        return (
            f"{which} has {text}; did you mean {meant.values[0] if meant.key == wanted.key else meant.key}?"
        )
    if values := Counter(node.labels[wanted.key] for node in nodes if wanted.key in node.labels):
        return f"{which} {'has' if wanted.operator == 'In' else 'matches'} {text} ({_values(values)})"
    return f"{which} has the label {text}"


def _names(term: Term) -> frozenset[str] | None:
    """The names that `term` allows; None if it is not about names."""
    pins = [
        frozenset(field.values)
        for field in term.fields
        if field.key == NODE_NAME_FIELD and field.operator == "In"
    ]
    return frozenset.intersection(*pins) if pins else None


def _values(values: Mapping[str, int]) -> str:
    if not values:
        return "no node has it"
    ranked = sorted(values.items(), key=lambda item: (-item[1], item[0]))
    told = [
        f"{count} {number_of(count, 'node has', 'nodes have')} {value or '(empty)'}"
        for value, count in ranked
    ]
    return named(told)
