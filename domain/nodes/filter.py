"""On which nodes one more Pod of a shape fits, and why it does not fit on the others."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

import msgspec
import numpy as np

from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.claim_usage import ClaimUsage, PluginText
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.registry import FILTERS, NODE_FILTERS, TOPOLOGY_FILTERS, USAGE_FILTERS
from ganger.domain.nodes.topology_counts import TopologyCounts, topology_counts
from ganger.domain.nodes.verdict import Verdict

_TURNS = {name: turn for turn, name in enumerate(FILTERS) if turn >= len(NODE_FILTERS)}
"""The order of the filters that come after those which read only the node."""


class Evaluation(msgspec.Struct, frozen=True):
    """What the filters say about N nodes.

    `prefilter` is the text with which PreFilter of the plugin `prefilter_by` refuses the Pod for all nodes.
    `verdicts` are in the order of the filters; a node is only in that of the first filter that refuses it.
    `unresolvable` are the nodes where preemption cannot help. If a filter has `failed` on some node, no node
    is feasible, and `prefilter` has the error.
    """

    prefilter: str | None
    prefilter_by: str | None
    verdicts: tuple[Verdict, ...]
    feasible: Mask
    unresolvable: Mask
    failed: bool = False

    def counts(self) -> dict[str, int]:
        """How many nodes are refused for each reason."""
        counts: dict[str, int] = {}
        for verdict in self.verdicts:
            for reason, nodes in verdict.reasons.items():
                count = int(np.count_nonzero(nodes))
                if count:
                    counts[reason] = counts.get(reason, 0) + count
        return counts


def feasible(usage: NodeUsage, shape: PodShape) -> Mask:
    """The nodes on which one more Pod of `shape` fits: those of `evaluate`, without the reasons."""
    if shape.claimant is not None:
        return evaluate(usage, shape).feasible
    mask = eligibility(usage, shape).allowed.copy()
    for plugin in USAGE_FILTERS:
        if usage.profile.filters_by(plugin.name):
            plugin.narrow(mask, usage, shape)
    if (counts := topology_counts(usage, shape)) is not None:
        mask &= allowed_by_other_pods(counts, usage)
    return mask


def allowed_by_other_pods(counts: TopologyCounts, usage: NodeUsage) -> Mask:
    """The nodes of `usage` that the filters about other Pods allow."""
    good = np.ones(len(usage), dtype=np.bool_)
    for plugin in TOPOLOGY_FILTERS:
        plugin.narrow(good, counts)
    for row, peers in usage.expected.items():
        if good[row] and any(map(counts.is_affected_by, peers)):
            with _beside(counts, row, peers):
                good[row] = _allowed_now(counts, row)
    return good


def allowed_by_other_pods_at(counts: TopologyCounts, usage: NodeUsage, row: int) -> bool:
    """Whether the filters about other Pods allow the node in `row`."""
    if not _allowed_now(counts, row):
        return False
    if not (peers := usage.expected.get(row, ())):
        return True
    with _beside(counts, row, peers):
        return _allowed_now(counts, row)


def fits(usage: NodeUsage, shape: PodShape, row: int) -> bool:
    """Whether one more Pod of `shape` fits on the node in `row`."""
    if usage.claims is not None and shape.claimant is not None:
        return fits(usage, shape.without_claims, row) and usage.claims.fits(shape.claimant, row)
    if not eligibility(usage, shape).allowed[row]:
        return False
    if not usage.capacity_at(shape, row, limit=1):
        return False
    counts = topology_counts(usage, shape)
    return counts is None or allowed_by_other_pods_at(counts, usage, row)


def evaluate(usage: NodeUsage, shape: PodShape) -> Evaluation:
    """Run the filters that are on in `usage` for one more Pod of `shape`.

    Source: kube-scheduler 1.37, RunFilterPlugins: on each node the first that refuses ends it.
    """
    if usage.claims is not None and shape.claimant is not None:
        others = evaluate(usage, shape.without_claims)
        return others if others.prefilter is not None else _with_claims(others, usage.claims, shape.claimant)
    eligible = eligibility(usage, shape)
    if eligible.prefilter is not None:
        return _refused_everywhere(PluginText(str(eligible.prefilter_by), eligible.prefilter), len(usage))
    left = np.ones(len(usage), dtype=np.bool_)
    unresolvable = ~left
    verdicts = []
    for verdict in all_verdicts(usage, shape):
        verdict = verdict.among(left)
        verdicts.append(verdict)
        left &= ~verdict.refused
        unresolvable |= verdict.unresolvable
    return Evaluation(None, None, tuple(verdicts), feasible=left, unresolvable=unresolvable)


def all_verdicts(usage: NodeUsage, shape: PodShape) -> list[Verdict]:
    """What each filter says of all nodes, except those about claims."""
    checks = [*eligibility(usage, shape).verdicts]
    checks += [
        plugin.verdict(usage, shape) for plugin in USAGE_FILTERS if usage.profile.filters_by(plugin.name)
    ]
    if (counts := topology_counts(usage, shape)) is not None:
        checks += _topology_verdicts(counts, usage)
    return checks


def _with_claims(others: Evaluation, claims: ClaimUsage, pod: str) -> Evaluation:
    """What all filters say of `pod`: those about claims take their turns among the `others`."""
    left = np.ones_like(others.feasible)
    answers = claims.pre_filter(pod)
    if isinstance(answers, PluginText):
        return _refused_everywhere(answers, len(left))
    unresolvable, verdicts = ~left, []
    turns: list[Verdict | str] = [*others.verdicts, *answers]
    for turn in sorted(turns, key=lambda each: _TURNS.get(each if isinstance(each, str) else each.filter, 0)):
        if isinstance(turn, Verdict):
            verdict = turn.among(left)
        elif (error := answers[turn].error(claims.claimant(pod), left)) is not None:
            return _refused_everywhere(error, len(left), failed=True)
        else:
            verdict = answers[turn].verdict(left)
        verdicts.append(verdict)
        left &= ~verdict.refused
        unresolvable |= verdict.unresolvable
    return Evaluation(None, None, tuple(verdicts), feasible=left, unresolvable=unresolvable)


def _refused_everywhere(refusal: PluginText, nodes: int, *, failed: bool = False) -> Evaluation:
    nothing = np.zeros(nodes, dtype=np.bool_)
    return Evaluation(
        refusal.text, refusal.plugin, (), feasible=nothing, unresolvable=~nothing, failed=failed
    )


def _topology_verdicts(counts: TopologyCounts, usage: NodeUsage) -> list[Verdict]:
    """What the filters about other Pods say. Where Pods are nominated, a reason that they cause comes first.
    Source: kube-scheduler 1.37, nominated Pods in filters."""
    verdicts = _verdicts_now(counts, len(usage))
    for row, peers in usage.expected.items():
        if any(map(counts.is_affected_by, peers)):
            with _beside(counts, row, peers):
                if _allowed_now(counts, row):
                    continue
                beside = _verdicts_now(counts, len(usage))
            for verdict, instead in zip(verdicts, beside, strict=True):
                verdict.unresolvable[row] = instead.unresolvable[row]
                for reason, nodes in verdict.reasons.items():
                    nodes[row] = instead.reasons[reason][row]
    return verdicts


def _verdicts_now(counts: TopologyCounts, count: int) -> list[Verdict]:
    return [plugin.verdict(counts, count) for plugin in TOPOLOGY_FILTERS]


def _allowed_now(counts: TopologyCounts, row: int) -> bool:
    return all(plugin.allows(row, counts) for plugin in TOPOLOGY_FILTERS)


@contextmanager
def _beside(counts: TopologyCounts, row: int, peers: Iterable[Peer]) -> Iterator[None]:
    """While it is entered, Pods like `peers` count as being on the node in `row`."""
    for peer in peers:
        counts.note(peer, row, 1)
    yield
    for peer in peers:
        counts.note(peer, row, -1)
