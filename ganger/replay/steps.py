"""The steps of a log: each batch in words, with its effect on the queue and the quorums.

A step is read while its batch is folded, by a replay (`replay_steps`) or by a plain fold (`fold_steps`).
Both yield each event just before they fold it. So an event is described on the State before it, and when the
first event of the next batch comes, the State is that after the whole batch.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import chain, groupby, takewhile
from typing import Final, Literal

import msgspec

from ganger.domain.answers import JsonFields
from ganger.domain.events import subjects_of_event
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Ref, always_visible, as_logged
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import COMPOSITE, POD_GROUP
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.history.batch_words import BatchWords, EventAt
from ganger.history.excerpt import Excerpt
from ganger.interpreting.describing.effects import EffectReader, StepEffect, describe_effects, lineage_of
from ganger.replay.replay import NextEvent, Replay
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader

Comparison = Literal["same", "skipped", "differs"]

MODEL_NOTE: Final = (
    "Another scheduler runs this cluster. The effects shown are on ganger's model of its queue."
)

_REMARKS: Final[dict[Comparison, str]] = {
    "differs": "differs",
    "skipped": "not repeated",
    "same": "same",
}
"""The words for each Comparison. Of several decisions in a batch, the first in this order counts."""


class Step(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A batch of the log in words, with its effect on the queue and the quorums."""

    position: int
    """The position of its first event."""
    last_position: int
    """The position of its last event."""
    time: str
    """When the batch was appended, in RFC 3339."""
    happened: tuple[str, ...]
    """What happened, in lines. Like events share a line."""
    decision: Comparison | None
    """How its decision came out when it was made again; `skipped` if it was not. None without a decision."""
    effects: tuple[StepEffect, ...]
    """Each group or single Pod whose entry in the queue or whose quorum has changed, the leaves first."""
    effect_lines: tuple[str, ...]
    """The effects in words. Many equal effects share a line."""


@dataclass(frozen=True)
class LogView:
    """What a reader gets of a log. `visible` returns an event as the reader may see it, or None."""

    event_at: EventAt
    visible: Callable[[StoredEvent], StoredEvent | None] = lambda stored: stored
    sees: Callable[[str], bool] = always_visible
    real_subject: Callable[[str], str] = as_logged

    def visible_event_at(self, position: int) -> StoredEvent | None:
        stored = self.event_at(position)
        return stored and self.visible(stored)


class Family:
    """An object or job with all that is below it, and the groups above it, with which it is tried."""

    def __init__(self, excerpt: Excerpt) -> None:
        self._own = frozenset(excerpt.subjects)
        self._named = excerpt.ref.subject
        self._groups = [each for each in self._own if Ref.parse(each).kind in (POD_GROUP, COMPOSITE)]
        of_jobs = (each for wait in excerpt.declared_waits for each in wait.events)
        self.batches_of_declaring_jobs = {decode_line(each.line).batch for each in of_jobs}

    def members_among(self, state: State, subjects: Iterable[str]) -> set[str]:
        children = [self._named] if state.forest.is_flat else [self._named, *self._groups]
        above = {each for child in children for each in lineage_of(state, child)}
        return {each for each in subjects if each in above or self._own.intersection(lineage_of(state, each))}


def fold_steps(state: State, events: Iterable[StoredEvent], view: LogView) -> Iterator[Step]:
    """Fold `events` into `state`, and yield their steps. No decision is made again."""
    reader = _StepReader(state, view)
    for _, batch in groupby(_fold_one_by_one(state, events), lambda each: each.batch):
        step, _ = reader.read(batch)
        yield step


def replay_steps(
    replay: Replay, log: LogReader, *, after: int = 0, family: Family | None = None
) -> Iterator[Step]:
    """Run the replay of `log`, and yield the steps that end after a position, and that concern `family`.

    All decisions are compared. A step whose decision differs is the last, and is never left out.
    """
    reader = _StepReader(replay.state, LogView(log.get), family, replay)
    events = chain(replay.events(), _rest_of_diverged_batch(replay, log))
    for first, batch in groupby(events, lambda each: each.batch):
        step, is_of_family = reader.read(batch)
        is_of_family |= family is not None and first in family.batches_of_declaring_jobs
        if (is_of_family and step.last_position > after) or step.decision == "differs":
            yield step


def batch_start(log: LogReader, position: int) -> int:
    """Return the first position of the batch that has `position`; outside the log, `position` itself."""
    stored = log.get(position)
    return position if stored is None else decode_line(stored.line).batch


def _fold_one_by_one(state: State, events: Iterable[StoredEvent]) -> Iterator[NextEvent]:
    for stored in events:
        event = EVENT_READER.decode_event(stored.type, stored.line)
        yield NextEvent(stored, event, decode_line(stored.line).batch)
        fold(state, (event,))


def _rest_of_diverged_batch(replay: Replay, log: LogReader) -> Iterator[NextEvent]:
    """Fold the batch in which a replay has stopped to its end, as it is in the log."""
    if replay.divergence is not None:
        start = batch_start(log, replay.divergence.attempt)
        later = _fold_one_by_one(replay.state, log.read(replay.state.position))
        yield from takewhile(lambda each: each.batch == start, later)


class _StepReader:
    def __init__(
        self, state: State, view: LogView, family: Family | None = None, replay: Replay | None = None
    ) -> None:
        self._state = state
        self._view = view
        self._family = family
        self._replay = replay
        self._effects = EffectReader(state)

    def read(self, batch: Iterable[NextEvent]) -> tuple[Step, bool]:
        """Return the step of the next batch, and whether it concerns the family."""
        first = self._state.position + 1
        words = BatchWords(self._state, self._view.visible_event_at, self._view.real_subject)
        hidden = 0
        own: set[str] = set()
        for stored, event, _ in batch:
            self._effects.expect(event.payload)
            own |= self._family_among(subjects_of_event(event.payload))
            visible = self._view.visible(stored)
            if visible is None:
                hidden += 1
            elif visible is stored:
                words.add(stored, event.payload)
            else:
                words.add(visible, EVENT_READER.decode_event(visible.type, visible.line).payload)
        effects = tuple(each for each in self._effects.read() if self._view.sees(each.subject))
        own |= self._family_among(each.subject for each in effects)
        checks = self._check_decisions(words, first)
        happened = words.lines({position: _REMARKS[check] for position, check in checks.items()})
        if hidden:
            happened.append(f"{count_noun(hidden, 'event')} that you may not see")
        step = Step(
            position=first,
            last_position=self._state.position,
            time=rfc3339_micro(self._state.at),
            happened=tuple(happened),
            decision=next((each for each in _REMARKS if each in checks.values()), None),
            effects=effects,
            effect_lines=describe_effects(effects, own, self._view.real_subject),
        )
        return step, self._family is None or bool(own)

    def _family_among(self, subjects: Iterable[str]) -> set[str]:
        return set() if self._family is None else self._family.members_among(self._state, subjects)

    def _check_decisions(self, words: BatchWords, first: int) -> dict[int, Comparison]:
        """Return how each decision of the batch that began at `first` came out, by its position."""
        if self._replay is None:
            return {}
        checks: dict[int, Comparison] = {}
        divergence = self._replay.divergence
        for position, decision in words.decisions.items():
            was_reached = divergence is None or position < divergence.attempt
            checks[position] = "same" if was_reached and self._replay.repeats(decision) else "skipped"
        if divergence is not None and first <= divergence.attempt <= self._state.position:
            checks[divergence.attempt] = "differs"
        return checks
