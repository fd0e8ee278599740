"""Repeats the decisions of a log: each on its original State, at the recorded time."""

from collections.abc import Iterable
from dataclasses import dataclass

from ganger.domain.cycle import decide, with_scheduler_version
from ganger.domain.events import Event, GroupAttempted, Payload
from ganger.domain.scheduling.commit_check import is_still_valid
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.state import State
from ganger.history.history import decode_attempt
from ganger.store.chain import StoredEvent


@dataclass(frozen=True)
class LoggedAttempt:
    position: int
    payload: GroupAttempted


@dataclass
class _UncommittedDecision:
    """A decision that is made but not yet logged, with the first event that invalidated it."""

    decision: Decision | None
    overtaken: int | None = None

    def is_valid_after(self, event: Event, state: State) -> bool:
        """Whether the decision stays valid when `event` is applied to `state`; True without a decision."""
        return self.decision is None or is_still_valid(self.decision, event, state)


class DecisionReplayer:
    """Makes a log's scheduling decisions again while the caller applies its events to the State.

    A decision may have been logged after events that it did not see. It is then repeated on the earlier State
    that it was based on.
    """

    def __init__(self, state: State, attempts: Iterable[StoredEvent]) -> None:
        self._state = state
        self._early: dict[int, list[tuple[int, int]]] = {}
        """Positions and times of these attempts, by the position of their snapshot."""
        self._decided: dict[int, _UncommittedDecision] = {}
        for stored in attempts:
            attempt = decode_logged_attempt(stored)
            if state.position <= attempt.payload.snapshot < stored.position - 1:
                self._early.setdefault(attempt.payload.snapshot, []).append(
                    (attempt.position, attempt.payload.at)
                )

    def redecide_for_current_state(self) -> None:
        """Repeat the decisions based on the current State. Call this before each event is folded."""
        for position, at in self._early.pop(self._state.position, ()):
            self._decided[position] = _UncommittedDecision(decide(self._state, at))

    def mark_invalidated_decisions(self, event: Event) -> None:
        """Mark the decisions that `event` invalidates.

        Call this after `redecide_for_current_state`, before the fold.
        """
        for early in self._decided.values():
            if early.overtaken is None and not early.is_valid_after(event, self._state):
                early.overtaken = event.position

    def invalidating_event_position(self, attempt: LoggedAttempt) -> int | None:
        """The position of an event that made `attempt` invalid before its commit, if there is one."""
        early = self._decided.get(attempt.position)
        return None if early is None else early.overtaken

    def redecided_payloads(self, attempt: LoggedAttempt) -> tuple[Payload, ...]:
        """Repeat the attempt that is next in the log, and return its events; none if nothing was due."""
        early = self._decided.pop(attempt.position, None)
        decision = decide(self._state, attempt.payload.at) if early is None else early.decision
        return (
            () if decision is None else with_scheduler_version(attempt.payload.scheduler, decision.payloads)
        )


def decode_logged_attempt(stored: StoredEvent) -> LoggedAttempt:
    """The decoded attempt. Raises CorruptLog if `stored` is another event."""
    return LoggedAttempt(stored.position, decode_attempt(stored))
