"""What filters and scores said about each node when a Pod was tried."""

from collections.abc import Callable, Sequence

import numpy as np

from ganger.domain.describing.figures import (
    AlikeNodes,
    FreeRange,
    NodeOverview,
    NodeVerdict,
    Ruling,
    ScoredNode,
)
from ganger.domain.describing.turns import TriedPod
from ganger.domain.kube.node_names import compressed
from ganger.domain.kube.profile import Profile
from ganger.domain.kube.resources import quantity_of
from ganger.domain.nodes.filter import Evaluation, evaluate
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.plugins import gpu_packing
from ganger.domain.nodes.plugins.registry import CLAIM_SCORES, SCORES
from ganger.domain.nodes.score import Scores, score, weight_of


def look(turn: TriedPod, *, every_node: bool) -> NodeOverview:
    """The nodes as they were for a Pod; with `every_node`, also each node by itself."""
    usage, shape = turn.usage, turn.shape
    evaluation = evaluate(usage, shape)
    rows = np.flatnonzero(evaluation.feasible)
    scored = _scored(turn, score(usage, shape, rows)) if len(rows) else {}
    chosen = scored.get(turn.node or "")
    others = [each for each in scored.values() if each is not chosen]
    said = _Said(turn, evaluation)
    return NodeOverview(
        pod=turn.pod.name,
        requests={name: quantity_of(name, amount) for name, amount in shape.stated_requests},
        where=turn.where,
        total_nodes=len(usage),
        chosen=chosen,
        by=None if chosen is None else "nomination" if turn.pod.nominated == turn.node else "score",
        second_best=None if chosen is None else min(others, key=_rank, default=None),
        alike=said.alike(),
        weights=_weights(usage.profile, next(iter(scored.values()), None)),
        nodes=said.each(scored) if every_node else (),
    )


def _weights(profile: Profile, example: ScoredNode | None) -> dict[str, int]:
    """What a point of each score counts. The scores about claims rate only Pods with claims."""
    rated = () if example is None else example.scores
    scoring = (plugin for plugin in SCORES if plugin not in CLAIM_SCORES or plugin.name in rated)
    own = {plugin.name: weight_of(plugin, profile.weights) for plugin in scoring}
    own |= {score.name: score.weight for score in profile.added_scores}
    return own | ({gpu_packing.NAME: gpu_packing.WEIGHT} if profile.packs_gpus else {})


def _scored(turn: TriedPod, scores: Scores) -> dict[str, ScoredNode]:
    """The nodes on which the Pod fits, by name, in the order of their names."""
    points = {plugin: each.tolist() for plugin, each in scores.points.items()}
    names = turn.usage.names
    return {
        names[row]: ScoredNode(
            node=names[row], scores={plugin: each[at] for plugin, each in points.items()}, total=total
        )
        for at, (row, total) in enumerate(zip(scores.rows.tolist(), scores.total.tolist(), strict=True))
    }


def _rank(scored: ScoredNode) -> tuple[int, str]:
    return (-scored.total, scored.node)


class _Said:
    """The results of the filters for N nodes, and the free amounts of the resources that the Pod requests."""

    def __init__(self, turn: TriedPod, evaluation: Evaluation) -> None:
        self._names = turn.usage.names
        self._rulings = list(_rulings(evaluation, len(turn.usage)))
        said = [mask for _, mask in self._rulings]
        self._said = np.array(said, dtype=np.bool_).reshape(len(said), len(self._names))
        self._hopeless = evaluation.unresolvable
        self._free = {name: _free(turn, name) for name, _ in turn.shape.requests}

    def alike(self) -> tuple[AlikeNodes, ...]:
        """The nodes by result: first those on which the Pod fits, then the larger groups."""
        columns = np.concatenate([self._said, self._hopeless[np.newaxis]])
        by_verdict: dict[bytes, list[int]] = {}
        for row, column in enumerate(columns.T):
            by_verdict.setdefault(column.tobytes(), []).append(row)
        groups = [self._group(rows) for rows in by_verdict.values()]
        return tuple(sorted(groups, key=lambda group: (bool(group.verdict), -group.count, group.nodes)))

    def each(self, scored: dict[str, ScoredNode]) -> tuple[NodeVerdict, ...]:
        """Every node by itself, by name."""
        found = []
        for row, name in enumerate(self._names):
            points = scored.get(name)
            found.append(
                NodeVerdict(
                    node=name,
                    verdict=self._verdict(row),
                    free={each: quantity_of(each, free[row]) for each, free in self._free.items()},
                    scores=None if points is None else points.scores,
                    total=None if points is None else points.total,
                )
            )
        return tuple(found)

    def _group(self, rows: Sequence[int]) -> AlikeNodes:
        return AlikeNodes(
            nodes=compressed(self._names[row] for row in rows),
            count=len(rows),
            verdict=self._verdict(rows[0]),
            free=tuple(
                FreeRange(name=name, least=self._least(min, name, rows), most=self._least(max, name, rows))
                for name in self._free
            ),
        )

    def _least(self, choose: Callable[[list[int]], int], name: str, rows: Sequence[int]) -> str:
        return quantity_of(name, choose([self._free[name][row] for row in rows]))

    def _verdict(self, row: int) -> tuple[Ruling, ...]:
        helps = not self._hopeless[row]
        return tuple(
            Ruling(filter=plugin, reason=reason, preemption_may_help=helps)
            for ((plugin, reason), _), said in zip(self._rulings, self._said[:, row], strict=True)
            if said
        )


def _rulings(evaluation: Evaluation, count: int) -> list[tuple[tuple[str, str], Mask]]:
    """Filters with their reasons, and the nodes that they rule out."""
    if evaluation.prefilter is not None and evaluation.prefilter_by is not None:
        return [((evaluation.prefilter_by, evaluation.prefilter), np.ones(count, dtype=np.bool_))]
    return [
        ((verdict.filter, reason), mask)
        for verdict in evaluation.verdicts
        for reason, mask in verdict.reasons.items()
    ]


def _free(turn: TriedPod, resource: str) -> list[int]:
    """The free amount of a resource on each node; 0 if more is used than the node has."""
    usage = turn.usage
    column = usage.columns.column.get(resource)
    if column is None:
        return [0] * len(usage)
    return [max(int(amount), 0) for amount in usage.free(column).tolist()]
