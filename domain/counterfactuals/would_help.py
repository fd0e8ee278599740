"""Searches changes that would help, cheapest first. Each result was tested on a fork."""

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import combinations
from typing import Any, NamedTuple

from msgspec.structs import replace

from ganger.domain.counterfactuals.changes import together
from ganger.domain.counterfactuals.claims.device_taints import untaint_devices
from ganger.domain.counterfactuals.claims.looser_claims import fewer_devices, loosen_claims
from ganger.domain.counterfactuals.cordons import repair_nodes, tolerate, uncordon
from ganger.domain.counterfactuals.deletions import remove_others
from ganger.domain.counterfactuals.gates import fill_up, releases
from ganger.domain.counterfactuals.higher_priority import raise_priority
from ganger.domain.counterfactuals.homogeneity import agree
from ganger.domain.counterfactuals.lean_division import divide_lean
from ganger.domain.counterfactuals.looser_rules import loosen
from ganger.domain.counterfactuals.lower_minimum import lower_minimum
from ganger.domain.counterfactuals.more_nodes import add_nodes
from ganger.domain.counterfactuals.nearly_suitable_nodes import clear_nodes
from ganger.domain.counterfactuals.node_labels import label_nodes
from ganger.domain.counterfactuals.recreation_order import reorder
from ganger.domain.counterfactuals.search_budget import CutOff
from ganger.domain.counterfactuals.search_context import SearchContext
from ganger.domain.counterfactuals.selectors import correct_selector
from ganger.domain.counterfactuals.smaller_requests import lower_requests
from ganger.domain.counterfactuals.trials import Prover, TrialFork
from ganger.domain.findings.finding import Remedy
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State

MOST = 6
"""The most changes that a search returns."""

_DELETE = "delete"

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

_ENOUGH = 4
"""With so many other changes, none is searched that recreates the object."""

_AFTER_RELEASE: tuple[Finder, ...] = (uncordon, repair_nodes, untaint_devices, add_nodes, remove_others)
"""Tried together with a change that makes a gated entity ready. None of them changes the waiting object."""

_MOST_PAIRS = 3
"""The most pairs of changes that a search returns. Pairs are tried if no single change is enough."""


class HelpfulChanges(NamedTuple):
    """The changes that would help, cheapest first; `cut_off`: the search ended before all were tried."""

    changes: tuple[Remedy, ...] = ()
    cut_off: bool = False


def what_helps(
    state: State,
    kind: str,
    key: str,
    *,
    stored: Callable[[str, str], Mapping[str, Any]],
    workload_of: Callable[[Pod], str | None],
    fork: TrialFork,
    imposed: Collection[tuple[str, str]] = (),
) -> HelpfulChanges:
    """Changes that would start the object of `kind` and `key`, which waits in `state`.

    None for an object that does not wait, or that will start anyway. `stored` returns manifests as admission
    sees them, and `workload_of` what has made a Pod; `fork` tests edits, and is first called without any.
    `imposed` are the entries that a queue puts into the nodeSelector of the Pods.
    """
    entity = waiting_entity(state, kind, key)
    if entity is None:
        return HelpfulChanges()
    context = SearchContext(state, entity, lambda of, name: dict(stored(of, name)), workload_of, imposed)
    found: list[Remedy] = []
    try:
        for proved in _search(context, fork):
            found.append(proved)
            if len(found) == MOST:
                break
    except CutOff:
        return HelpfulChanges(tuple(found), cut_off=True)
    return HelpfulChanges(tuple(found))


def waiting_entity(state: State, kind: str, key: str) -> Entity | None:
    """The entry of the queue with which an object waits; None if it does not wait."""
    if kind != "Pod":
        return state.entity_with(kind, key)
    pod: Pod | None = state.pods.get(key)
    return None if pod is None or pod.deletion is not None else state.entity_of(pod)


def _search(context: SearchContext, fork: TrialFork) -> Iterator[Remedy]:
    if not context.waiting or fork(()).started:
        return
    if context.entity.gate is None:
        yield from _changes(context, fork)
    else:
        yield from _releases(context, fork)


def _changes(context: SearchContext, fork: TrialFork) -> Iterator[Remedy]:
    """Changes that start a refused entity.

    If no small change is enough, several small ones together come before the large ones. If nothing is
    enough, pairs are tried.
    """
    not_helpful: list[tuple[Finder, Remedy]] = []
    kinds: set[str] = set()
    for find in (correct_selector, *_SMALL, clear_nodes, *_LARGE, *_RECREATING):
        if find is _RECREATING[0] and len(kinds) >= _ENOUGH:
            return
        if (find is clear_nodes and kinds) or (find is remove_others and _DELETE in kinds):
            continue  # a smaller change of this kind was found
        prover = Prover(fork)
        for proved in find(context, prover):
            kinds.add(proved.kind)
            yield proved
        if find is not clear_nodes:
            not_helpful += [(find, candidate) for candidate in prover.not_helpful]
    if not kinds:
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
        if (first, second) in told or Prover(fork, before=one.edits).prove(other) is None:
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
