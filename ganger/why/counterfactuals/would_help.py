"""Searches changes that would help, cheapest first. Each result with edits was tested on a fork."""

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations
from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.findings.finding import Remedy
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State
from ganger.why.counterfactuals.cordons import clear_nodes, repair_nodes, tolerate, uncordon
from ganger.why.counterfactuals.deletions import end_others, remove_others
from ganger.why.counterfactuals.gates import fill_up, releases
from ganger.why.counterfactuals.higher_priority import raise_priority
from ganger.why.counterfactuals.homogeneity import agree
from ganger.why.counterfactuals.looser_claims import fewer_devices, loosen_claims, untaint_devices
from ganger.why.counterfactuals.looser_rules import correct_selector, loosen
from ganger.why.counterfactuals.lower_minimum import lower_minimum
from ganger.why.counterfactuals.member_order import divide_lean, reorder
from ganger.why.counterfactuals.more_nodes import add_nodes
from ganger.why.counterfactuals.node_labels import label_nodes
from ganger.why.counterfactuals.search_budget import CutOff, SearchBudget
from ganger.why.counterfactuals.search_context import SearchContext, together
from ganger.why.counterfactuals.smaller_requests import lower_requests
from ganger.why.counterfactuals.trials import Prover, TrialFork

MOST = 6
"""The most changes that a search returns."""

Finder = Callable[[SearchContext, Prover], Iterator[Remedy]]

_SMALL: tuple[Finder, ...] = (agree, fill_up, uncordon, repair_nodes, untaint_devices, tolerate, label_nodes)
"""Changes that are one command each, in the order of their cost for the user."""

_LARGE: tuple[Finder, ...] = (add_nodes, lower_minimum, divide_lean, remove_others)
"""Changes that cost more, in the same order."""

_RECREATING: tuple[Finder, ...] = (
    reorder,
    lower_requests,
    fewer_devices,
    loosen,
    loosen_claims,
    raise_priority,
)
"""Changes for which the object is created again."""

_NAMES: dict[Finder, str] = {
    end_others: "jobs to wait for",
    add_nodes: "more nodes",
    lower_minimum: "fewer Pods",
    remove_others: "deleting other jobs",
    lower_requests: "smaller requests",
    loosen: "fewer constraints",
    raise_priority: "a higher priority",
}
"""The changes that an answer names if the search has ended before them. They can apply to any job."""

SINGLE_CHANGES: tuple[Finder, ...] = (correct_selector, *_SMALL, clear_nodes, *_LARGE, *_RECREATING)

REPAIRS: tuple[Finder, ...] = (
    correct_selector,
    *_SMALL,
    lower_minimum,
    lower_requests,
    fewer_devices,
    loosen,
    loosen_claims,
)
"""Changes that can turn a job that never fits into a job that only waits."""

_OF_ROOM: tuple[Finder, ...] = (add_nodes, remove_others, raise_priority)
"""Changes that give the job more room. Two of them are no better than more of one."""

_ENOUGH = 4
"""With so many other changes, none is searched that recreates the object."""

_AFTER_RELEASE: tuple[Finder, ...] = (uncordon, repair_nodes, untaint_devices, add_nodes, remove_others)
"""Tried together with a change that makes a gated entity ready. None of them changes the waiting object."""

_MOST_PAIRS = 3
"""The most pairs of changes that a search returns. Pairs are tried if no single change is enough."""


class HelpfulChanges(NamedTuple):
    """The changes that would help, and the names of those that were `not_tried` when the budget ended."""

    changes: tuple[Remedy, ...] = ()
    not_tried: tuple[str, ...] = ()

    @property
    def cut_off(self) -> bool:
        return bool(self.not_tried)


def what_helps(
    context: SearchContext, fork: TrialFork, budget: SearchBudget, only: Sequence[Finder] = ()
) -> HelpfulChanges:
    """Changes that would start the entity that waits, if no other job waited; none if it will start anyway.

    `fork` tests edits, and is first called without any. With `only`, no other finder is asked.
    """
    found: list[Remedy] = []
    left = {find: name for find, name in _NAMES.items() if find in (only or SINGLE_CHANGES)}
    try:
        for proved in _search(context, fork, budget, left, only):
            found.append(proved)
            if len(found) == MOST:
                break
    except CutOff:
        return HelpfulChanges(tuple(found), tuple(left.values()) or ("pairs of changes",))
    return HelpfulChanges(tuple(found))


def waiting_entity(state: State, kind: str, key: str) -> Entity | None:
    """The entry of the queue with which an object waits; None if it does not wait."""
    if kind != "Pod":
        return state.entity_of_group(kind, key)
    pod: Pod | None = state.pods.get(key)
    return None if pod is None or pod.deletion is not None else state.entity_of(pod)


def _search(
    context: SearchContext,
    fork: TrialFork,
    budget: SearchBudget,
    left: dict[Finder, str],
    only: Sequence[Finder],
) -> Iterator[Remedy]:
    """Changes that start the entity. Each finder that has finished is removed from `left`.

    If no small change is enough, several small ones together come before the large ones. If nothing is
    enough, pairs are tried.
    """
    if not context.waiting or fork(()).started:
        return
    if context.entity.gate is not None:
        yield from () if only else _releases(context, fork)
        return
    not_helpful: list[tuple[Finder, Remedy]] = []
    kinds: set[str] = set()
    for find in only or SINGLE_CHANGES:
        if find is _RECREATING[0] and len(kinds) >= _ENOUGH:
            return
        prover = Prover(fork)
        with budget.searching(_NAMES.get(find, "a small change")):
            for proved in () if kinds and find is clear_nodes else find(context, prover):
                kinds.add(proved.kind)
                yield proved
        left.pop(find, None)
        if find is not clear_nodes:
            not_helpful += [(find, candidate) for candidate in prover.not_helpful]
    if not (kinds or only):
        yield from _pairs(context, fork, not_helpful)


def _pairs(
    context: SearchContext, fork: TrialFork, not_helpful: list[tuple[Finder, Remedy]]
) -> Iterator[Remedy]:
    """Pairs of changes that only help together, as small as possible.

    The later change is reduced first, next to the largest form of the earlier one. Then the earlier one is
    reduced.
    """
    told: set[tuple[Finder, Finder]] = set()
    for (first, one), (second, other) in combinations(not_helpful, 2):
        if (first, second) in told or (first in _OF_ROOM and second in _OF_ROOM):
            continue
        if Prover(fork, before=one.edits).prove(other) is None:
            continue
        for later in second(context, Prover(fork, before=one.edits)):
            for earlier in first(context, Prover(fork, after=later.edits)):
                yield together(earlier, later)
        told.add((first, second))
        if len(told) == _MOST_PAIRS:
            return


def _releases(context: SearchContext, fork: TrialFork) -> Iterator[Remedy]:
    """Changes that make a gated entity ready, and start it."""
    prover = Prover(fork)
    candidates = releases(context)
    released = [proved for each in candidates if (proved := prover.prove(each)) is not None]
    yield from released[:1]
    yield from lower_minimum(context, prover)
    if candidates and not released:
        release = candidates[-1]
        for find in _AFTER_RELEASE:
            for proved in find(context, Prover(fork, before=release.edits)):
                yield replace(together(release, proved), evicts=proved.evicts)
