"""Adds details to an analysis by repeating its attempt.

These are levels 2 and 3, whether `siblings: lean` would have helped, and why members beyond the minimum of
their group do not fit.
"""

from collections.abc import Callable, Iterator, Sequence

import numpy as np
from msgspec.structs import replace

from ganger.domain.events.decision_events import PreemptionAnswer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import Profile
from ganger.domain.kube.resources import to_quantity
from ganger.domain.kube.wording import compress_names
from ganger.domain.nodes.filter import Evaluation, run_filters
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.plugins import gpu_packing
from ganger.domain.nodes.plugins.registry import CLAIM_SCORES, SCORES
from ganger.domain.nodes.score import Scores, plugin_weight, score_nodes
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.scheduler_version import has_earlier_rules
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.scheduling.policy import NodeWithVictims as Node
from ganger.domain.scheduling.preemption import units_by_node
from ganger.domain.scheduling.victims import DisruptionUnit as Evicted
from ganger.domain.scheduling.victims import (
    budget_allowances,
    count_budget_violations,
    pod_or_group_subject_of,
)
from ganger.explaining.analysis import Analysis
from ganger.explaining.causes import cause_of_refusal
from ganger.explaining.recorded_attempt import (
    findings_by_group,
    names_without_namespace,
    refused_shapes,
    summarize_preemption,
)
from ganger.explaining.repeated_attempt import (
    RepeatedAttempt,
    only_extra_members_refused,
    siblings_lean_could_help,
)
from ganger.interpreting.describing.figures.node_overview import (
    AlikeNodes,
    FreeRange,
    NodeOverview,
    NodeVerdict,
    Ruling,
    ScoredNode,
)
from ganger.interpreting.describing.figures.preemption import EvictedUnit, Preemption, PreemptionCandidate
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.tried_pods import TriedPod


def add_repeated_details(analysis: Analysis, again: RepeatedAttempt, level: int) -> Analysis:
    """Return `analysis` with the details, up to `level`, found by replaying its scheduling attempt.

    At level 1 that is only whether `siblings: lean` would have started the tree, and why members of groups
    that have their minimum do not fit.
    """
    greedy = again.state.config.siblings == "greedy"
    analysis = replace(
        analysis, lean=greedy and siblings_lean_could_help(analysis) and again.starts_with_siblings_lean()
    )
    if only_extra_members_refused(analysis):
        analysis = _with_extra_member_refusals(analysis, again)
    if level == 1:
        return analysis
    return replace(
        analysis,
        looks=tuple(_node_overviews(analysis, again, every_node=level > 2)),
        preemption=None
        if analysis.preemption is None
        else _with_preemption_details(again, analysis.preemption),
    )


def with_replay_mismatch_note(analysis: Analysis, again: RepeatedAttempt) -> Analysis:
    """Return `analysis` with a note that replaying its scheduling attempt gave another result."""
    scheduler = again.attempt.scheduler
    rules = "earlier rules" if has_earlier_rules(scheduler) else "other rules"
    return replace(
        analysis,
        not_repeated=f"{rules} ({scheduler}) made the attempt at position {again.recorded.position}, and"
        " this ganger decides differently; only what the log says is shown",
    )


def _with_extra_member_refusals(analysis: Analysis, again: RepeatedAttempt) -> Analysis:
    """Return `analysis` with the reasons why members beyond the gang's minimum do not fit."""
    state, now, misfits = again.state, again.attempt.at, again.unfit_shapes()
    root = state.group_of(again.attempt.entity)
    recorded = again.recorded._replace(findings=replace(again.recorded.findings, shapes=misfits))
    found = findings_by_group(state, recorded)
    if root is None or found is None:
        return analysis
    key = f"{analysis.object.namespace}/{analysis.object.name}"
    own = [shape for shape in misfits if key in shape.pods]
    pod = state.pods.get(key) if analysis.object.kind == "Pod" else None
    asked = state.group_of(f"{POD_GROUP}/{pod.group}" if pod else analysis.object.subject)
    shapes = refused_shapes(state, own if analysis.object.kind == "Pod" and own else misfits, now)
    return replace(analysis, cause=cause_of_refusal(state, found, asked or root, now), refused=shapes)


def with_eviction_details(analysis: Analysis, again: RepeatedAttempt) -> Analysis:
    """Return the analysis of a preempted object, with the other candidates and why it was chosen."""
    assert analysis.evicted is not None
    preemption = summarize_preemption(again.recorded)
    if preemption is None:
        return analysis
    preemption = _with_preemption_details(again, preemption)
    because = (
        ""
        if analysis.evicted.released
        else _describe_victim_choice(preemption, reprieves=policy_of(again.state).reprieves)
    )
    return replace(analysis, evicted=replace(analysis.evicted, because=because, preemption=preemption))


def _describe_victim_choice(preemption: Preemption, *, reprieves: bool) -> str:
    """Describe in a sentence why these Pods were evicted and no others."""
    if preemption.candidates:
        best, *others = preemption.candidates
        if not others:
            return f"{best.node} was the only candidate node"
        text = f"{best.node} was the best of {len(preemption.candidates)} candidate nodes"
        return f"{text}; on {others[0].node}, {others[0].worse_by}"
    gone = sum(unit.fate == "victim" for unit in preemption.units)
    how = "the more important ones were kept where possible"
    if not reprieves:
        how = "they were compared by disruption budgets, priority, GPUs and time run"
    count = len(preemption.units)
    return f"{count} candidates have a lower priority than the preemptor; {how}, {gone} preempted"


def _node_overviews(
    analysis: Analysis, again: RepeatedAttempt, *, every_node: bool
) -> Iterator[NodeOverview]:
    """Yield the filter and score results of the nodes for some Pods of the attempt.

    Covered are the Pod asked about and one Pod of each refused shape; in a placed group, one of each shape.
    """
    wanted = _pod_keys_for_overviews(analysis)
    decided = analysis.verdict in (VerdictKind.SCHEDULED, VerdictKind.WAITING_ON_BINDING)
    placed = decided and analysis.object.kind != "Pod"
    seen: set[PodShape] = set()
    for turn in again.tried_pods():
        if placed:
            if not _is_pod_on_node(analysis, turn) or turn.shape in seen:
                continue
            seen.add(turn.shape)
        elif turn.pod.key not in wanted:
            continue
        yield node_overview(turn, every_node=every_node)


def _pod_keys_for_overviews(analysis: Analysis) -> set[str]:
    first = {each.shape.pods[0] for each in analysis.refused}
    if analysis.object.kind == "Pod":
        first.add(analysis.object.name)
    return {f"{analysis.object.namespace}/{name}" for name in first}


def _is_pod_on_node(analysis: Analysis, turn: TriedPod) -> bool:
    name = turn.pod.name
    return any(name in place.pods for place in analysis.bound)


# The results of filters and scores for each node when a Pod was tried.


def node_overview(turn: TriedPod, *, every_node: bool) -> NodeOverview:
    """Return the filter and score results of the nodes for a Pod; with `every_node`, also one by one."""
    usage, shape = turn.usage, turn.shape
    evaluation = run_filters(usage, shape)
    rows = np.flatnonzero(evaluation.feasible)
    scored = _scored_nodes(turn, score_nodes(usage, shape, rows)) if len(rows) else {}
    chosen = scored.get(turn.node or "")
    others = [each for each in scored.values() if each is not chosen]
    results = _FilterResults(turn, evaluation)
    return NodeOverview(
        pod=turn.pod.name,
        requests={name: to_quantity(name, amount) for name, amount in shape.stated_requests},
        where=turn.where,
        total_nodes=len(usage),
        chosen=chosen,
        by=None if chosen is None else _how_node_was_chosen(turn),
        second_best=None if chosen is None else min(others, key=_score_sort_key, default=None),
        alike=results.grouped_by_verdict(),
        weights=_score_weights(usage.profile, next(iter(scored.values()), None)),
        nodes=results.node_verdicts(scored) if every_node else (),
    )


def _how_node_was_chosen(turn: TriedPod) -> str:
    if turn.is_searched:
        return "search"
    return "nomination" if turn.pod.nominated == turn.node else "score"


def _score_weights(profile: Profile, example: ScoredNode | None) -> dict[str, int]:
    """Return the weight of each score plugin; volume and device plugins only if they scored the Pod."""
    rated = () if example is None else example.scores
    scoring = (plugin for plugin in SCORES if plugin not in CLAIM_SCORES or plugin.name in rated)
    own = {plugin.name: plugin_weight(plugin, profile.weights) for plugin in scoring}
    own |= {score.name: score.weight for score in profile.added_scores}
    return own | ({gpu_packing.NAME: gpu_packing.WEIGHT} if profile.packs_gpus else {})


def _scored_nodes(turn: TriedPod, scores: Scores) -> dict[str, ScoredNode]:
    """Return the scores of each node on which the Pod fits, keyed and sorted by node name."""
    points = {plugin: each.tolist() for plugin, each in scores.points.items()}
    names = turn.usage.names
    return {
        names[row]: ScoredNode(
            node=names[row], scores={plugin: each[at] for plugin, each in points.items()}, total=total
        )
        for at, (row, total) in enumerate(zip(scores.rows.tolist(), scores.total.tolist(), strict=True))
    }


def _score_sort_key(scored: ScoredNode) -> tuple[int, str]:
    return (-scored.total, scored.node)


class _FilterResults:
    """The filter results of each node for one Pod, and the node's free amounts of requested resources."""

    def __init__(self, turn: TriedPod, evaluation: Evaluation) -> None:
        self._names = turn.usage.names
        self._rulings = list(_filter_rejections(evaluation, len(turn.usage)))
        said = [mask for _, mask in self._rulings]
        self._said = np.array(said, dtype=np.bool_).reshape(len(said), len(self._names))
        self._hopeless = evaluation.unresolvable
        self._free = {name: _free_per_node(turn, name) for name, _ in turn.shape.stated_requests}

    def grouped_by_verdict(self) -> tuple[AlikeNodes, ...]:
        """Group the nodes by equal filter results: feasible nodes first, then larger groups."""
        columns = np.concatenate([self._said, self._hopeless[np.newaxis]])
        by_verdict: dict[bytes, list[int]] = {}
        for row, column in enumerate(columns.T):
            by_verdict.setdefault(column.tobytes(), []).append(row)
        groups = [self._summarize_nodes(rows) for rows in by_verdict.values()]
        return tuple(sorted(groups, key=lambda group: (bool(group.verdict), -group.count, group.nodes)))

    def node_verdicts(self, scored: dict[str, ScoredNode]) -> tuple[NodeVerdict, ...]:
        """Return the verdict for each node, sorted by name."""
        verdicts = []
        for row, name in enumerate(self._names):
            points = scored.get(name)
            verdicts.append(
                NodeVerdict(
                    node=name,
                    verdict=self._rejections_of_node(row),
                    free={each: to_quantity(each, free[row]) for each, free in self._free.items()},
                    scores=None if points is None else points.scores,
                    total=None if points is None else points.total,
                )
            )
        return tuple(verdicts)

    def _summarize_nodes(self, rows: Sequence[int]) -> AlikeNodes:
        return AlikeNodes(
            nodes=compress_names(self._names[row] for row in rows),
            count=len(rows),
            verdict=self._rejections_of_node(rows[0]),
            free=tuple(
                FreeRange(
                    name=name,
                    least=self._format_min_or_max_free(min, name, rows),
                    most=self._format_min_or_max_free(max, name, rows),
                )
                for name in self._free
            ),
        )

    def _format_min_or_max_free(
        self, choose: Callable[[list[int]], int], name: str, rows: Sequence[int]
    ) -> str:
        return to_quantity(name, choose([self._free[name][row] for row in rows]))

    def _rejections_of_node(self, row: int) -> tuple[Ruling, ...]:
        helps = not self._hopeless[row]
        return tuple(
            Ruling(filter=plugin, reason=reason, preemption_may_help=helps)
            for ((plugin, reason), _), said in zip(self._rulings, self._said[:, row], strict=True)
            if said
        )


def _filter_rejections(evaluation: Evaluation, count: int) -> list[tuple[tuple[str, str], Mask]]:
    """Return each pair of filter plugin and reason, with a mask of the nodes that it rejects."""
    if evaluation.prefilter is not None and evaluation.prefilter_by is not None:
        return [((evaluation.prefilter_by, evaluation.prefilter), np.ones(count, dtype=np.bool_))]
    return [
        ((verdict.filter, reason), mask)
        for verdict in evaluation.verdicts
        for reason, mask in verdict.reasons.items()
    ]


def _free_per_node(turn: TriedPod, resource: str) -> list[int]:
    """The free amount of a resource on each node; 0 if more is used than the node has."""
    usage = turn.usage
    column = usage.columns.column.get(resource)
    if column is None:
        return [0] * len(usage)
    return [max(int(amount), 0) for amount in usage.free(column).tolist()]


# Preemption in detail: which Pods could have been evicted, which were, and why.


def _with_preemption_details(again: RepeatedAttempt, preemption: Preemption) -> Preemption:
    """Return `preemption` with the Pods and groups that could have been evicted, and candidate nodes."""
    if not preemption.tried:
        return preemption
    victims, state = frozenset(preemption.victims), again.state
    answered = again.recorded.findings.preemption
    awaited = answered is not None and answered.answer == PreemptionAnswer.ONGOING.value
    entity, at = again.entity, again.attempt.at
    policy = policy_of(state)
    units = sorted(policy.evictable_units(entity, at), key=Evicted.importance_key)
    candidates: tuple[PreemptionCandidate, ...] = ()
    cleared = [] if awaited or not victims else units
    if again.entity.is_pod and not awaited:
        nodes = again.diagnose_single_pod().resolvable
        ranked = sorted(
            policy.preemption_nodes_for_pod(entity, units, nodes, at)[0], key=lambda each: each.sort_key()
        )
        candidates = tuple(_preemption_candidates(ranked))
        cleared = units_by_node(units, nodes).get(ranked[0].node, []) if ranked else []
    if not policy.reprieves:
        cleared = [unit for unit in cleared if any(pod.key in victims for pod in unit.pods)]
    broken = count_budget_violations(budget_allowances(state), cleared)
    evictable = tuple(
        EvictedUnit(
            unit=pod_or_group_subject_of(state, unit),
            order=order,
            priority=unit.priority,
            pods=names_without_namespace(pod.key for pod in unit.pods),
            nodes=compress_names(sorted({str(pod.node) for pod in unit.pods})),
            fate=_victim_reprieved_or_spared(unit, victims, cleared),
            breaks_budget=unit.name in broken,
        )
        for order, unit in enumerate(units, 1)
    )
    return Preemption(
        tried=True,
        outcome=preemption.outcome,
        victims=preemption.victims,
        units=evictable,
        candidates=candidates,
    )


def _victim_reprieved_or_spared(unit: Evicted, victims: frozenset[str], cleared: Sequence[Evicted]) -> str:
    if any(pod.key in victims for pod in unit.pods):
        return "victim"
    return "reprieved" if unit in cleared else "spared"


def _preemption_candidates(ranked: Sequence[Node]) -> Iterator[PreemptionCandidate]:
    """The candidate nodes for a single Pod, the best first."""
    before: Node | None = None
    for node in ranked:
        pods: list[Pod] = [pod for unit in node.victims for pod in unit.pods]
        yield PreemptionCandidate(
            node=node.node,
            victims=tuple(pod.key for pod in pods),
            broken_budgets=node.violations,
            highest_priority=max(unit.priority for unit in node.victims),
            pods=len(pods),
            worse_by=None if before is None else _describe_why_worse(before, node),
        )
        before = node


def _describe_why_worse(better: Node, worse: Node) -> str:
    pairs = zip(better.compared, better.sort_key(), worse.sort_key(), strict=True)
    return next(text for text, first, second in pairs if first != second)
