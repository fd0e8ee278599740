"""Runs the filters: finds the nodes that fit one more Pod of a shape, and why the others do not."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

import msgspec
import numpy as np

from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.claim_usage import ClaimUsage
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.claims.claim_cycle import PluginText
from ganger.domain.nodes.plugins.registry import FILTER_NAMES, TOPOLOGY_FILTERS, USAGE_FILTERS
from ganger.domain.nodes.topology_counts import TopologyCounts, relevant_topology_counts
from ganger.domain.nodes.verdict import FilterVerdict

_FIRST_USAGE_TURN = FILTER_NAMES.index(USAGE_FILTERS[0].name)
_FILTER_ORDER = {name: turn for turn, name in enumerate(FILTER_NAMES) if turn >= _FIRST_USAGE_TURN}
"""The order of the filters from the first that reads more than the node. All others come before them."""


class Evaluation(msgspec.Struct, frozen=True):
    """The results of running all filters for one Pod on all nodes.

    `prefilter` is the message if PreFilter rejects the Pod on all nodes, and `prefilter_by` names that
    plugin. `verdicts` are in filter order, and list a node only under the first filter that rejects it.
    `unresolvable` marks the nodes where preemption cannot help. `failed` means that a filter had an error:
    then no node is feasible, and `prefilter` has the error.
    """

    prefilter: str | None
    prefilter_by: str | None
    verdicts: tuple[FilterVerdict, ...]
    feasible: Mask
    unresolvable: Mask
    failed: bool = False

    def counts_by_reason(self) -> dict[str, int]:
        """Count the refused nodes for each reason."""
        counts: dict[str, int] = {}
        for verdict in self.verdicts:
            for reason, nodes in verdict.reasons.items():
                count = int(np.count_nonzero(nodes))
                if count:
                    counts[reason] = counts.get(reason, 0) + count
        return counts


def feasible_nodes(usage: NodeUsage, shape: PodShape) -> Mask:
    """Return a mask of the nodes that fit one more Pod of this shape, without computing reasons."""
    if shape.claimant is not None:
        return run_filters(usage, shape).feasible
    mask = node_eligibility(usage, shape).allowed.copy()
    for plugin in USAGE_FILTERS:
        if usage.profile.has_filter(plugin.name):
            plugin.exclude_refused_nodes(mask, usage, shape)
    if (counts := relevant_topology_counts(usage, shape)) is not None:
        mask &= nodes_passing_pod_rules(counts, usage)
    return mask


def nodes_passing_pod_rules(counts: TopologyCounts, usage: NodeUsage) -> Mask:
    """Return the nodes that Pod affinity, anti-affinity and topology spread constraints allow."""
    good = np.ones(len(usage), dtype=np.bool_)
    for plugin in TOPOLOGY_FILTERS:
        plugin.exclude_refused_nodes(good, counts)
    for row, peers in usage.expected_on_own_node.items():
        if good[row] and any(map(counts.is_affected_by, peers)):
            with _temporarily_count_pods_on_node(counts, row, peers):
                good[row] = _passes_topology_filters(counts, row)
    return good


def passes_pod_rules_at(counts: TopologyCounts, usage: NodeUsage, row: int) -> bool:
    """Whether Pod affinity, anti-affinity and topology spread constraints allow the node in `row`."""
    if not _passes_topology_filters(counts, row):
        return False
    if not (peers := usage.expected_on_own_node.get(row, ())):
        return True
    with _temporarily_count_pods_on_node(counts, row, peers):
        return _passes_topology_filters(counts, row)


def fits_on_node(usage: NodeUsage, shape: PodShape, row: int) -> bool:
    """Whether one more Pod of `shape` fits on the node in `row`."""
    if usage.claims is not None and shape.claimant is not None:
        return fits_on_node(usage, shape.without_claims, row) and usage.claims.fits(shape.claimant, row)
    if not node_eligibility(usage, shape).allowed[row]:
        return False
    if not usage.count_fitting_pods_at(shape, row, limit=1):
        return False
    counts = relevant_topology_counts(usage, shape)
    return counts is None or passes_pod_rules_at(counts, usage, row)


def run_filters(usage: NodeUsage, shape: PodShape) -> Evaluation:
    """Run the enabled filters for one more Pod of this shape; return the feasible nodes and reasons.

    Each node is reported under the first filter that rejects it. Source: kube-scheduler 1.37,
    RunFilterPlugins.
    """
    if usage.claims is not None and shape.claimant is not None:
        others = run_filters(usage, shape.without_claims)
        return (
            others
            if others.prefilter is not None
            else _add_claim_filters(others, usage.claims, shape.claimant)
        )
    eligible = node_eligibility(usage, shape)
    if eligible.prefilter is not None:
        return _refuse_all_nodes(PluginText(str(eligible.prefilter_by), eligible.prefilter), len(usage))
    left = np.ones(len(usage), dtype=np.bool_)
    unresolvable = ~left
    verdicts = []
    for verdict in all_filter_verdicts(usage, shape):
        verdict = verdict.restricted_to(left)
        verdicts.append(verdict)
        left &= ~verdict.refused_nodes
        unresolvable |= verdict.unresolvable
    return Evaluation(None, None, tuple(verdicts), feasible=left, unresolvable=unresolvable)


def all_filter_verdicts(usage: NodeUsage, shape: PodShape) -> list[FilterVerdict]:
    """Return each filter's verdict on all nodes, in order, except for the volume and device filters."""
    checks = [*node_eligibility(usage, shape).verdicts]
    checks += [
        plugin.verdict(usage, shape) for plugin in USAGE_FILTERS if usage.profile.has_filter(plugin.name)
    ]
    if (counts := relevant_topology_counts(usage, shape)) is not None:
        checks += _topology_verdicts_with_nominees(counts, usage)
    return sorted(checks, key=_turn_of)


def _turn_of(plugin: FilterVerdict | str) -> int:
    return _FILTER_ORDER.get(plugin if isinstance(plugin, str) else plugin.filter, 0)


def _add_claim_filters(others: Evaluation, claims: ClaimUsage, pod: str) -> Evaluation:
    """Run the volume and device filters for a Pod, and merge them with the other results in filter order."""
    left = np.ones_like(others.feasible)
    answers = claims.pre_filter(pod)
    if isinstance(answers, PluginText):
        return _refuse_all_nodes(answers, len(left))
    unresolvable, verdicts = ~left, []
    turns: list[FilterVerdict | str] = [*others.verdicts, *answers]
    for turn in sorted(turns, key=_turn_of):
        if isinstance(turn, FilterVerdict):
            verdict = turn.restricted_to(left)
        elif (error := answers[turn].first_error(claims.claimant(pod), left)) is not None:
            return _refuse_all_nodes(error, len(left), failed=True)
        else:
            verdict = answers[turn].verdict(left)
        verdicts.append(verdict)
        left &= ~verdict.refused_nodes
        unresolvable |= verdict.unresolvable
    return Evaluation(None, None, tuple(verdicts), feasible=left, unresolvable=unresolvable)


def _refuse_all_nodes(refusal: PluginText, nodes: int, *, failed: bool = False) -> Evaluation:
    nothing = np.zeros(nodes, dtype=np.bool_)
    return Evaluation(
        refusal.text, refusal.plugin, (), feasible=nothing, unresolvable=~nothing, failed=failed
    )


def _topology_verdicts_with_nominees(counts: TopologyCounts, usage: NodeUsage) -> list[FilterVerdict]:
    """Run the Pod affinity and spread filters. Rejections with nominated Pods counted take precedence."""
    verdicts = _run_topology_filters(counts, len(usage))
    for row, peers in usage.expected_on_own_node.items():
        if any(map(counts.is_affected_by, peers)):
            with _temporarily_count_pods_on_node(counts, row, peers):
                if _passes_topology_filters(counts, row):
                    continue
                beside = _run_topology_filters(counts, len(usage))
            for verdict, instead in zip(verdicts, beside, strict=True):
                verdict.unresolvable[row] = instead.unresolvable[row]
                for reason, nodes in verdict.reasons.items():
                    nodes[row] = instead.reasons[reason][row]
    return verdicts


def _run_topology_filters(counts: TopologyCounts, count: int) -> list[FilterVerdict]:
    return [plugin.verdict(counts, count) for plugin in TOPOLOGY_FILTERS]


def _passes_topology_filters(counts: TopologyCounts, row: int) -> bool:
    return all(plugin.allows_node(row, counts) for plugin in TOPOLOGY_FILTERS)


@contextmanager
def _temporarily_count_pods_on_node(
    counts: TopologyCounts, row: int, peers: Iterable[Peer]
) -> Iterator[None]:
    """Count the given Pods as placed on a node, for the duration of the `with` block."""
    for peer in peers:
        counts.count_placed_pod(peer, row, 1)
    yield
    for peer in peers:
        counts.count_placed_pod(peer, row, -1)
