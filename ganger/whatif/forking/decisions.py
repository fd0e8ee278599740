"""Compares the decisions of two forks, time by time.

Only what a decision does counts: which Pods it binds, evicts or nominates, which nodes it holds, and when. A
rejection alone does nothing, so its words and its time can differ. So can the order of the decisions of one
instant, if each of them does the same.
"""

from collections import Counter, deque
from collections.abc import Iterator, Sequence
from itertools import chain, zip_longest
from typing import NamedTuple

import msgspec

from ganger.domain import events as ev
from ganger.domain.state.state import State
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart


class HeldNode(WhatIfPart, frozen=True, kw_only=True):
    """Capacity that a decision reserves on one node."""

    node: str
    pods: int
    """For how many Pods."""


class ForkDecision(WhatIfPart, frozen=True, kw_only=True):
    """What one attempt does in one simulation. Pods are named by their keys."""

    outcome: str
    """`scheduled`, `unschedulable`, `error` or `waitingOnPreemption`."""
    binds: dict[str, str]
    """The node of each Pod that it places."""
    evicts: dict[str, str]
    """The node of each Pod that it evicts."""
    nominates: dict[str, str | None]
    """The new nominated node of each Pod; None if its nomination ends."""
    holds: tuple[HeldNode, ...] | None
    """What is reserved from now on; empty if a reservation ends, and None if it stays as it is."""

    @property
    def has_effect(self) -> bool:
        return bool(self.binds or self.evicts or self.nominates) or self.holds is not None


class Parting(NamedTuple):
    """Two forks decide otherwise about `entity` at `time`. None means that a fork does not try it then."""

    time: int
    entity: str
    without: ForkDecision | None
    changed: ForkDecision | None


class _Attempt(NamedTuple):
    time: int
    entity: str
    decision: ForkDecision

    @property
    def effect(self) -> bytes:
        return msgspec.json.encode((self.entity, self.decision), order="sorted")


class DecisionComparison:
    """Follows two forks from now on. `equal` counts their equal decisions before the `parting`."""

    def __init__(self, without: Fork, changed: Fork) -> None:
        self.equal = 0
        self.parting: Parting | None = None
        self._sides = _Attempts(without), _Attempts(changed)

    def finds_difference_before(self, time: int) -> bool:
        """Compare the instants before a time, which both forks must have reached."""
        while self.parting is None:
            instant = min((side.queue[0].time for side in self._sides if side.queue), default=time)
            if instant >= time:
                return False
            self._compare(*(side.pop_instant(instant) for side in self._sides))
        return True

    def _compare(self, without: Sequence[_Attempt], changed: Sequence[_Attempt]) -> None:
        only_without, only_changed = _without_equals(without, changed), _without_equals(changed, without)
        in_turns = chain.from_iterable(zip_longest(without, changed))
        first = next((each for each in in_turns if each in only_without or each in only_changed), None)
        if first is None:
            self.equal += sum(each.decision.has_effect for each in without)
            return
        self.parting = Parting(
            first.time,
            first.entity,
            _decision_about(first.entity, only_without, without),
            _decision_about(first.entity, only_changed, changed),
        )


def _without_equals(own: Sequence[_Attempt], others: Sequence[_Attempt]) -> list[_Attempt]:
    """Return the attempts with an effect that the other fork does not have."""
    unmatched = Counter(each.effect for each in others if each.decision.has_effect)
    rest = []
    for attempt in (each for each in own if each.decision.has_effect):
        unmatched[attempt.effect] -= 1
        if unmatched[attempt.effect] < 0:
            rest.append(attempt)
    return rest


def _decision_about(
    entity: str, differing: Sequence[_Attempt], every: Sequence[_Attempt]
) -> ForkDecision | None:
    """Return the differing decision about an entity, or else its rejection."""
    rejections = (each for each in every if not each.decision.has_effect)
    return next((each.decision for each in chain(differing, rejections) if each.entity == entity), None)


class _Attempts:
    """The attempts of one fork that were not compared yet, the oldest first."""

    def __init__(self, fork: Fork) -> None:
        self.queue: deque[_Attempt] = deque()
        fork.cluster.listen(self._note)

    def pop_instant(self, time: int) -> list[_Attempt]:
        attempts = []
        while self.queue and self.queue[0].time == time:
            attempts.append(self.queue.popleft())
        return attempts

    def _note(self, _: State, events: Sequence[ev.Event]) -> None:
        for attempt, results in _split_at_attempts(events):
            self.queue.append(_Attempt(attempt.at, attempt.entity, _decision_of(attempt, results)))


def _split_at_attempts(events: Sequence[ev.Event]) -> Iterator[tuple[ev.GroupAttempted, list[ev.Payload]]]:
    """Yield each attempt of a transaction with the events up to the next one."""
    attempt = None
    results: list[ev.Payload] = []
    for event in events:
        if not isinstance(event.payload, ev.GroupAttempted):
            results.append(event.payload)
            continue
        if attempt is not None:
            yield attempt, results
        attempt, results = event.payload, []
    if attempt is not None:
        yield attempt, results


def _decision_of(attempt: ev.GroupAttempted, results: Sequence[ev.Payload]) -> ForkDecision:
    held = next((each for each in results if isinstance(each, ev.NodesHeld)), None)
    return ForkDecision(
        outcome=attempt.outcome,
        binds={each.pod: each.node for each in results if isinstance(each, ev.PodBound | ev.PodAssumed)},
        evicts={each.pod: each.node for each in results if isinstance(each, ev.PodEvicted)},
        nominates={each.pod: each.node for each in results if isinstance(each, ev.PodNominated)},
        holds=None if held is None else tuple(HeldNode(node=each.node, pods=each.pods) for each in held.room),
    )
