"""The filters and scores for a shape that depend only on the nodes, whatever runs on them."""

from collections.abc import Container

import msgspec
import numpy as np

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import AddedScore
from ganger.domain.nodes.node_columns import Mask, NodeColumns, Points, compress_if_constant
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.installed import require_plugin, wrap_plugin_errors
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import FACTS_SCORES, NODE_FILTERS, QUEUEING_HINTS
from ganger.domain.nodes.plugins.score_plugin import NodeScore
from ganger.domain.nodes.verdict import FilterVerdict, unresolvable_verdict


class Eligibility(msgspec.Struct, frozen=True):
    """The per-node results of the filters and scores that do not depend on the Pods already running.

    `prefilter` is the message if PreFilter rejects the Pod on all nodes, and `prefilter_by` names that
    plugin. `allowed` marks the nodes that pass all filters. `raw` has the raw scores of FACTS_SCORES, in
    order, and `added` those of third-party plugins. `indifferent` is True if all these scores are 0.
    """

    prefilter: str | None
    prefilter_by: str | None
    verdicts: tuple[FilterVerdict, ...]
    allowed: Mask
    raw: tuple[Points, ...]
    added: tuple[tuple[AddedScore, Points], ...]
    indifferent: bool


def node_eligibility(usage: NodeUsage, shape: PodShape) -> Eligibility:
    """Run the filters and scores that depend only on the Pod and the nodes, not on running Pods.

    The result is cached until a node changes. Raises PluginError if an enabled third-party plugin cannot be
    used.
    """
    profile = usage.profile
    others = (profile.added_filters, profile.added_scores)
    return usage.columns.memoized(_compute_eligibility, shape, profile.disabled_filters, *others)


def fits_if_empty(node: NodeFacts, shape: PodShape, disabled: Container[str] = ()) -> bool:
    """Return True if a Pod would fit on a node with no other Pods, skipping the `disabled` filters.

    Third-party filters are not run, since a log must be readable without them.
    """
    for name, rules_out in QUEUEING_HINTS:  # noqa: SIM110 - asked very often, and all() takes longer
        if name not in disabled and rules_out(node, shape):
            return False
    return True


def _compute_eligibility(
    columns: NodeColumns,
    shape: PodShape,
    disabled: tuple[str, ...],
    other_filters: tuple[str, ...],
    other_scores: tuple[AddedScore, ...],
) -> Eligibility:
    if not (other_filters or other_scores):
        # Only plugins of other packages can read requests here, so Pods of all sizes share one result.
        sizeless = msgspec.structs.replace(shape, requests=(), scored_cpu=0, scored_memory=0)
        if sizeless != shape:
            return columns.memoized(_compute_eligibility, sizeless, disabled, (), ())
    filters = [plugin for plugin in NODE_FILTERS if plugin.name not in disabled]
    named = [
        (plugin, names) for plugin in filters if (names := plugin.prefilter_node_names(shape)) is not None
    ]
    conflict = next((plugin for plugin, names in named if not names), None)
    verdicts = [_exclude_unnamed_nodes(columns, plugin.name, names) for plugin, names in named if names]
    verdicts += [plugin.verdict(columns, shape) for plugin in filters]
    verdicts += [_run_external_filter(name, columns, shape) for name in other_filters]
    allowed = np.full(len(columns), conflict is None, dtype=np.bool_)
    for verdict in verdicts:
        allowed &= ~verdict.refused_nodes
    raw = tuple(compress_if_constant(plugin.raw_scores(columns, shape)) for plugin in FACTS_SCORES)
    more = tuple((score, _run_external_score(score.name, columns, shape)) for score in other_scores)
    return Eligibility(
        prefilter=None if conflict is None else conflict.conflict,
        prefilter_by=None if conflict is None else conflict.name,
        verdicts=tuple(verdicts),
        allowed=allowed,
        raw=raw,
        added=more,
        indifferent=not any(numbers.any() for numbers in (*raw, *(points for _, points in more))),
    )


def _run_external_filter(name: str, columns: NodeColumns, shape: PodShape) -> FilterVerdict:
    """Run a third-party filter plugin, given by name. Raises PluginError if it fails."""
    plugin = require_plugin(name)
    with wrap_plugin_errors(name):
        assert isinstance(plugin, NodeFilter), "it is no filter"
        return plugin.verdict(columns, shape)


def _run_external_score(name: str, columns: NodeColumns, shape: PodShape) -> Points:
    """Run a third-party score plugin, given by name. Raises PluginError if it fails."""
    plugin = require_plugin(name)
    with wrap_plugin_errors(name):
        assert isinstance(plugin, NodeScore), "it is no score"
        return compress_if_constant(plugin.raw_scores(columns, shape))


def _exclude_unnamed_nodes(columns: NodeColumns, plugin: str, names: frozenset[str]) -> FilterVerdict:
    """Return a verdict that rejects every node outside the node names that a PreFilter returned.

    Source: kube-scheduler 1.37, PreFilterResult.
    """
    return unresolvable_verdict(
        plugin, f"node(s) didn't satisfy plugin(s) [{plugin}]", ~columns.mask_of_names(names)
    )
