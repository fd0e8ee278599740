"""NodeAffinity: the node labels and names that a Pod requires.

As a score: the more of its preferences a node meets, the better.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import numpy as np

from ganger.domain.kube.label_difference import LabelDifference, find_unmet_node_labels
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import (
    NODE_NAME_FIELD,
    Requirement,
    SelectorTerm,
    selector_text,
    selects_labels,
    term_text,
)
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.nodes.node_columns import Mask, NodeColumns, Points
from ganger.domain.nodes.node_selection import (
    nodes_matching_any_term,
    nodes_matching_term,
    nodes_selected_by_pod,
)
from ganger.domain.nodes.plugins.plugin import ClusterFacts, NodeFilter, NodeTrait
from ganger.domain.nodes.plugins.score_plugin import FactsScore

_MAX_LISTED = 3


class NodeAffinityPlugin(NodeFilter, FactsScore):
    """Filters and scores nodes by nodeSelector and node affinity, as in kube-scheduler 1.37."""

    name = "NodeAffinity"
    cause = "affinity"
    reason = "node(s) didn't match Pod's node affinity/selector"
    conflict = "pod affinity terms conflict"
    weight = "node_affinity"

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        for key, value in shape.node_selector:
            if node.labels.get(key) != value:
                return True
        return (
            shape.required is not None
            and not nodes_matching_any_term(NodeColumns((node,)), shape.required)[0]
        )

    def describe_blocking_trait(self, node: NodeFacts, shape: PodShape) -> NodeTrait | None:
        """Describe how `node` fails the Pod's nodeSelector or node affinity; None if it matches."""
        for key, value in shape.node_selector:
            if key not in node.labels:
                return NodeTrait("lacks", f"the label {key}={value}")
            if node.labels[key] != value:
                return NodeTrait("has", f"the label {key}={node.labels[key]}, not {value}")
        return NodeTrait("does", "not match its node affinity") if self.rules_out(node, shape) else None

    def refused_nodes(self, columns: NodeColumns, shape: PodShape) -> Mask:
        return ~nodes_selected_by_pod(columns, shape)

    def prefilter_node_names(self, shape: PodShape) -> frozenset[str] | None:
        """Return the node names that the required affinity allows; None unless every term names nodes.

        The set is empty if every term contradicts itself.
        """
        names = [_node_names_allowed_by(term) for term in shape.required or ()]
        if not names or None in names:
            return None
        return frozenset[str]().union(*filter(None, names))

    def raw_scores(self, columns: NodeColumns, shape: PodShape) -> Points:
        """The weights of the preferred terms that each node meets, added up."""
        met = np.zeros(len(columns), dtype=np.int64)
        for preference in shape.preferred:
            met += np.where(nodes_matching_term(columns, preference.term), preference.weight, 0)
        return met

    def points(self, raw: Points) -> Points:
        """Normalize as Kubernetes' DefaultNormalizeScore does."""
        most = raw.max(initial=0)
        return raw * 100 // most if most else raw

    def explain(self, shape: PodShape, cluster: ClusterFacts) -> Iterator[str]:
        """Describe the required labels and their values on nodes; only the lacking ones if no node fits."""
        if missing := describe_missing_labels(shape, cluster.nodes):
            yield from missing
            return
        wanted = [f"{key}={value}" for key, value in shape.node_selector]
        wanted += [" or ".join(map(term_text, shape.required))] if shape.required else []
        keys = [key for key, _ in shape.node_selector]
        keys += [one.key for term in shape.required or () for one in term.labels]
        yield f"it needs a node with {', '.join(wanted)}"
        for key in list(dict.fromkeys(keys))[:_MAX_LISTED]:
            values = Counter(node.labels[key] for node in cluster.nodes if key in node.labels)
            if values:
                yield f"for the label {key}, {_describe_label_values(values)}"
            else:
                yield f"no node has the label {key}"


def describe_missing_labels(
    shape: PodShape, nodes: Sequence[NodeFacts], *, counts_values: bool = True
) -> tuple[str, ...]:
    """Return a sentence for each label that the closest nodes lack; none if the labels are not the cause."""
    difference = find_unmet_node_labels(shape, nodes)
    if difference is None:
        return ()
    return tuple(
        _describe_missing_label(each, one, nodes, counts_values=counts_values)
        for each in (difference, *_difference_of_other_nodes(shape, difference, nodes))
        for one in each.lacked[:_MAX_LISTED]
    )


def _difference_of_other_nodes(
    shape: PodShape, difference: LabelDifference, nodes: Sequence[NodeFacts]
) -> Iterator[LabelDifference]:
    """Yield a second reading of a selector that no node matches, if there is an equally good one.

    Say that a Pod selects pool=a and driver=1. Pool a has driver=2, so `difference` blames the driver. But
    pool b has driver=1, so the pool can just as well be the wrong label.
    """
    others = [node for node in nodes if selects_labels(difference.lacked, node.labels)]
    other = find_unmet_node_labels(shape, others)
    if other is None or len(other.lacked) != len(difference.lacked):
        return  # these nodes are not equally close to the selector
    has_other_values = all(any(one.key in node.labels for node in other.nearest) for one in other.lacked)
    if has_other_values:
        yield other._replace(met_elsewhere=other.lacked)


def _describe_missing_label(
    difference: LabelDifference, wanted: Requirement, nodes: Sequence[NodeFacts], *, counts_values: bool
) -> str:
    """Return a text such as `no node has the label pool=trainig (did you mean pool=training?)`."""
    which, text = "no node", selector_text((wanted,))
    if any(selects_labels((wanted,), node.labels) for node in nodes):
        which, nodes = f"no node with {selector_text(difference.met)}", difference.nearest
    if (meant := difference.correct_typo(wanted)) is not None:
        correction = f"{meant.key}={meant.values[0]}" if meant.key == wanted.key else meant.key
        return f"{which} has the label {text} (did you mean {correction}?)"
    if values := Counter(node.labels[wanted.key] for node in nodes if wanted.key in node.labels):
        lack = f"{which} {'has the label' if wanted.operator == 'In' else 'matches'} {text}"
        return f"{lack} ({_describe_label_values(values)})" if counts_values else lack
    return f"{which} has the label {text}"


def _node_names_allowed_by(term: SelectorTerm) -> frozenset[str] | None:
    """Return the node names that a selector term allows; None if it lists no names to match."""
    pins = [
        frozenset(field.values)
        for field in term.fields
        if field.key == NODE_NAME_FIELD and field.operator == "In"
    ]
    return frozenset.intersection(*pins) if pins else None


def _describe_label_values(values: Mapping[str, int]) -> str:
    ranked = sorted(values.items(), key=lambda item: (-item[1], item[0]))
    told = [
        f"{count} {by_count(count, 'node has', 'nodes have')} {value or '(empty)'}" for value, count in ranked
    ]
    return first_few(told)
