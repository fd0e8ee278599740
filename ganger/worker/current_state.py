"""The State at the end of a log, and those who listen to its changes.

The State is changed in place, and a fold cannot be undone. So a State that is half changed, or that is ahead
of the log, is dropped. It is computed again from a snapshot and the log when it is next read.
"""

from collections.abc import Callable, Iterable, Sequence

from ganger.domain.events import Event
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.store.fair_lock import FairLock
from ganger.worker.clocks import Clock

Listener = Callable[[State, Sequence[Event]], None]
"""Gets the State, and the committed events that were just folded into it."""


class CurrentState:
    """A State that `lock` guards. `load` computes it for a position, or for the end of the log if None."""

    def __init__(self, load: Callable[[int | None], State], clock: Clock) -> None:
        self.lock = FairLock()
        self.listeners: list[Listener] = []
        self.loaded: State | None = None
        self._load = load
        self._clock = clock
        self._position_to_load: int | None = None

    @property
    def state(self) -> State:
        if (state := self.loaded) is not None:  # read once, since another thread can drop it
            return state
        with self.lock:
            if self.loaded is None:
                return self.replace(self._load(self._position_to_load))
            return self.loaded

    @property
    def position(self) -> int:
        """The position of the State, without loading it; 0 if it was never loaded."""
        state = self.loaded
        return (self._position_to_load or 0) if state is None else state.position

    def replace(self, state: State) -> State:
        self._clock.advance_to(state.at)
        self.loaded = state
        return state

    def fold(self, events: Iterable[Event]) -> None:
        """Apply the next events. After an error, the caller must drop the State."""
        self._clock.advance_to(fold(self.state, events).at)

    def drop(self, position: int) -> None:
        """Forget the State. The next one is that of `position`."""
        self._position_to_load, self.loaded = position, None

    def notify(self, events: Sequence[Event]) -> None:
        if events:
            for listener in self.listeners:
                listener(self.state, events)
