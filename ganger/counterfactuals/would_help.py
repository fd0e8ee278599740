"""Searches changes that would help, cheapest first. Each result with edits was tested on a fork.

A trial schedules only the one job. So its cost does not depend on the backlog, and a larger change is never
worse, which lets a number be found by bisection. If no single change is enough, pairs are tried; all
combinations would cost too much, and few users would follow such advice. A search ends after a number of
attempts, which is the same on every machine, or at a deadline.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations
from typing import NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.cordons import (
    search_node_repairs,
    search_nodes_to_uncordon,
    search_repair_and_uncordon,
    search_tolerations,
)
from ganger.counterfactuals.deletions import search_job_deletions, search_jobs_to_wait_for
from ganger.counterfactuals.gates import search_missing_pods, ungating_remedies
from ganger.counterfactuals.higher_priority import search_higher_priority
from ganger.counterfactuals.homogeneity import search_mismatch_fixes
from ganger.counterfactuals.looser_claims import (
    search_fewer_devices,
    search_looser_claims,
    search_other_first_alternative,
    search_taint_rule_deletions,
)
from ganger.counterfactuals.looser_rules import search_constraint_to_drop, search_selector_fix
from ganger.counterfactuals.lower_minimum import search_lower_minimum
from ganger.counterfactuals.member_order import search_member_reordering, search_scheduler_settings
from ganger.counterfactuals.more_nodes import search_more_nodes
from ganger.counterfactuals.node_labels import search_node_labels
from ganger.counterfactuals.pod_limits import search_missing_pod_limits
from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.counterfactuals.search_context import SearchContext, combine_remedies
from ganger.counterfactuals.smaller_requests import search_lower_requests
from ganger.counterfactuals.trials import Prover, TrialFork
from ganger.counterfactuals.wider_topology import search_wider_topology
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.state import State
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.findings.remedy_kinds import Harm, RemedyKind

MAX_CHANGES = 6

Finder = Callable[[SearchContext, Prover], Iterator[Remedy]]

_CHEAP_SEARCHES: tuple[Finder, ...] = (
    search_mismatch_fixes,
    search_missing_pods,
    search_nodes_to_uncordon,
    search_node_repairs,
    search_missing_pod_limits,
    search_taint_rule_deletions,
    search_tolerations,
    search_node_labels,
)
"""Changes that are one command each, in the order of their cost for the user."""

_COSTLY_SEARCHES: tuple[Finder, ...] = (
    search_more_nodes,
    search_lower_minimum,
    search_scheduler_settings,
    search_job_deletions,
)
"""Changes that cost more, in the same order."""

_RECREATING: tuple[Finder, ...] = (
    search_member_reordering,
    search_other_first_alternative,
    search_lower_requests,
    search_fewer_devices,
    search_looser_claims,
    search_higher_priority,
)
"""Changes for which the object is created again."""

_NAMES: dict[Finder, str] = {
    search_jobs_to_wait_for: "jobs to wait for",
    search_more_nodes: "more nodes",
    search_lower_minimum: "fewer Pods",
    search_job_deletions: "deleting other jobs",
    search_lower_requests: "smaller requests",
    search_constraint_to_drop: "fewer constraints",
    search_higher_priority: "a higher priority",
}
"""The changes that an answer names if the search has ended before them. They can apply to any job."""

_SINGLE_CHANGES: tuple[Finder, ...] = (
    search_selector_fix,
    *_CHEAP_SEARCHES,
    search_repair_and_uncordon,
    search_wider_topology,
    search_constraint_to_drop,
    *_COSTLY_SEARCHES,
    *_RECREATING,
)

_ROOM_SEARCHES: tuple[Finder, ...] = (search_more_nodes, search_job_deletions, search_higher_priority)
"""Changes that give the job more room. Two of them are no better than more of one."""

_ENOUGH_CHANGES = 4
"""With so many other changes, none is searched that recreates the object. A wider topology level does not
count, since it takes the place of the dropped constraint.
"""

_AFTER_UNGATING: tuple[Finder, ...] = (
    search_nodes_to_uncordon,
    search_node_repairs,
    search_missing_pod_limits,
    search_taint_rule_deletions,
    search_more_nodes,
    search_job_deletions,
)
"""Tried together with a change that makes a gated entity ready. None of them changes the waiting object."""

_MAX_PAIRS = 3
"""The most pairs of changes that a search returns. Pairs are tried if no single change is enough."""


class HelpfulChanges(NamedTuple):
    """The result of a search: remedies that work, and the searches skipped for lack of budget."""

    changes: tuple[Remedy, ...] = ()
    not_tried: tuple[str, ...] = ()

    @property
    def is_incomplete(self) -> bool:
        return bool(self.not_tried)


def find_helpful_changes(
    context: SearchContext, fork: TrialFork, budget: SearchBudget, only: Sequence[Finder] = ()
) -> HelpfulChanges:
    """Return changes that would start the waiting job if no other job waited; none if it starts anyway.

    `fork` tests edits on a copy of the cluster. If `only` is given, just those searches run.
    """
    changes: list[Remedy] = []
    left = {find: name for find, name in _NAMES.items() if find in (only or _SINGLE_CHANGES)}
    try:
        for proved in _run_searches_in_order(context, fork, budget, left, only):
            changes.append(proved)
            if len(changes) == MAX_CHANGES:
                break
    except BudgetExhausted:
        return HelpfulChanges(tuple(changes), tuple(left.values()) or ("pairs of remedies",))
    return HelpfulChanges(tuple(changes))


def waiting_entity(state: State, kind: str, key: str) -> Entity | None:
    """Return the scheduling queue's entry for a Pod or group; None if it is not waiting."""
    if kind != "Pod":
        return state.entity_of_group(kind, key)
    pod: Pod | None = state.pods.get(key)
    return None if pod is None or pod.deletion is not None else state.entity_of(pod)


def _run_searches_in_order(
    context: SearchContext,
    fork: TrialFork,
    budget: SearchBudget,
    left: dict[Finder, str],
    only: Sequence[Finder],
) -> Iterator[Remedy]:
    """Yield changes that start the waiting object. Each finished search is removed from `left`.

    If no small change is enough, several small ones together come before the large ones. If nothing is
    enough, pairs are tried. The correction of a mistake is yielded even if it is not enough.
    """
    if not context.waiting_pods or fork(()).started:
        return
    if context.entity.gate is not None:
        yield from () if only else _search_ungating(context, fork)
        return
    not_helpful: list[tuple[Finder, Remedy]] = []
    kinds: set[RemedyKind] = set()
    for find in only or _SINGLE_CHANGES:
        if find is _RECREATING[0] and len(kinds - {Fix.WIDEN_TOPOLOGY}) >= _ENOUGH_CHANGES:
            return
        prover = Prover(fork)
        with budget.catching_errors(_NAMES.get(find, "a small change")):
            for proved in () if kinds and find is search_repair_and_uncordon else find(context, prover):
                kinds.add(proved.kind)
                yield proved
        left.pop(find, None)
        if find is not search_repair_and_uncordon:
            not_helpful += [(find, candidate) for candidate in prover.not_helpful]
    yield from (each for _, each in not_helpful if each.kind.harm is Harm.AS_MEANT and each.kind not in kinds)
    if not (kinds or only):
        yield from _search_pairs_of_changes(context, fork, not_helpful)


def _search_pairs_of_changes(
    context: SearchContext, fork: TrialFork, not_helpful: list[tuple[Finder, Remedy]]
) -> Iterator[Remedy]:
    """Yield pairs of changes that start the job only together, each made as small as possible.

    The second change is minimized while the first is at its largest; then the first is minimized.
    """
    done: set[tuple[Finder, Finder]] = set()
    for (first, one), (second, other) in combinations(not_helpful, 2):
        if (first, second) in done or (first in _ROOM_SEARCHES and second in _ROOM_SEARCHES):
            continue
        if Prover(fork, before=one.edits).prove(other) is None:
            continue
        for later in second(context, Prover(fork, before=one.edits)):
            for earlier in first(context, Prover(fork, after=later.edits)):
                yield combine_remedies(earlier, later)
        done.add((first, second))
        if len(done) == _MAX_PAIRS:
            return


def _search_ungating(context: SearchContext, fork: TrialFork) -> Iterator[Remedy]:
    """Yield changes that remove what gates the Pod or group, so that it starts."""
    prover = Prover(fork)
    candidates = ungating_remedies(context)
    released = [proved for each in candidates if (proved := prover.prove(each)) is not None]
    yield from released[:1]
    yield from search_lower_minimum(context, prover)
    if candidates and not released:
        release = candidates[-1]
        for find in _AFTER_UNGATING:
            for proved in find(context, Prover(fork, before=release.edits)):
                yield replace(combine_remedies(release, proved), evicts=proved.evicts)
