"""Shares one core among the searches that a server runs in the background.

Each search has a thread, but only the thread that has the turn computes. After a slice of time, the turn goes
to the search that has been charged the least. A new search begins with the least charge of the others. So
a quick search ends soon beside a long search, and neither starves.
"""

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from ganger.api.thread_throttle import ThreadThrottle

SLICE_S: Final = 0.1

_MAX_PAUSE_CREDIT_S: Final = 5.0


@dataclass(eq=False)
class Place:
    """The place of one search of `reader` in the line."""

    reader: str
    charged_s: float
    has_left: bool = False


class Turns:
    """Gives the turn to one search at a time. Readers get equal shares, however many searches they have."""

    def __init__(self, now_s: Callable[[], float] = time.monotonic) -> None:
        self._now_s = now_s
        self._changed = threading.Condition()
        self._line: list[Place] = []
        self._turn: Place | None = None
        self._turn_began = 0.0

    def enter(self, reader: str) -> Place:
        with self._changed:
            place = Place(reader, min((each.charged_s for each in self._line), default=0.0))
            self._line.append(place)
            if self._turn is None:
                self._give_next_turn()
            return place

    def has_turn(self, place: Place) -> bool:
        return self._turn is place

    def pass_turn_if_due(self, place: Place) -> None:
        """Hand on the turn if `place` has used its slice."""
        with self._changed:
            used_s = self._now_s() - self._turn_began
            if self.has_turn(place) and used_s >= SLICE_S:
                place.charged_s += used_s * sum(each.reader == place.reader for each in self._line)
                self._give_next_turn()

    def wait_for_turn(self, place: Place) -> None:
        """Block until `place` has the turn, or has left. Hold no lock: the next search may need it."""
        with self._changed:
            self._changed.wait_for(lambda: self.has_turn(place) or place.has_left)

    def leave(self, place: Place) -> None:
        with self._changed:
            if place.has_left:
                return
            place.has_left = True
            self._line.remove(place)
            if self.has_turn(place):
                self._give_next_turn()
            self._changed.notify_all()

    def _give_next_turn(self) -> None:
        self._turn = min(self._line, key=lambda each: each.charged_s, default=None)
        self._turn_began = self._now_s()
        self._changed.notify_all()


class LimitedThrottle:
    """A ThreadThrottle that never sleeps for longer than its thread was awake.

    A scheduler's burst or a question gets nine tenths of the time, from a credit of some seconds. But someone
    waits for a search, so it stays awake half of the time beside a thread that is always busy.
    """

    def __init__(
        self, sleep: Callable[[], None] | None = None, now_s: Callable[[], float] = time.monotonic
    ) -> None:
        self._sleep = sleep or ThreadThrottle().sleep_if_others_busy
        self._now_s = now_s
        self._credit_s = _MAX_PAUSE_CREDIT_S
        self._awake_since = now_s()

    def sleep_if_others_busy(self) -> None:
        now = self._now_s()
        self._credit_s = min(self._credit_s + now - self._awake_since, _MAX_PAUSE_CREDIT_S)
        if self._credit_s > 0:
            self._sleep()
        self._awake_since = self._now_s()
        self._credit_s -= self._awake_since - now
