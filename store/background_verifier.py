"""Verifies old events on a thread, marks the damage that reads have met, and knows which logs are damaged.

Each step is a short transaction of its own. So a prune can go on meanwhile, and the database can reuse space.
"""

import logging
import time
from threading import Event, Thread
from typing import Final

from ganger.store.damage import mark_damage, mark_damage_in, mark_suspected_damage
from ganger.store.damage_marks import DamageMark, read_marks_of_damaged_logs
from ganger.store.engine import Store
from ganger.store.errors import StoreError
from ganger.store.log import PAGE, EventLog

IDLE_S: Final = 2.0
"""The pause at the start, and while there is nothing to verify."""

RETRY_S: Final = 30.0
"""The pause after a failed step. So often, damage that the store's mark lacks is checked for a repair."""

PAUSE_FACTOR: Final = 4
"""After a step, the thread rests so many times as long as it has computed."""

logger = logging.getLogger("ganger.store")


class BackgroundVerifier:
    """Verifies the logs of one store, between `start` and `close`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._unverified: dict[str, range] = {}
        self._marks: dict[str, DamageMark] = {}
        self._unstored: dict[str, DamageMark] = {}
        """The marks that this process had no right to write."""
        self._recheck_at = 0.0
        self._closed = Event()
        self._thread = Thread(target=self._verify_until_closed, name="verifier", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def add_log(self, log: EventLog, until: int) -> None:
        """Have the events of `log` up to position `until` verified."""
        self._unverified[log.stream] = range(log.position_before_start(), until)

    def count_unverified_events(self) -> dict[str, int]:
        """Return the number of events that are left, for each cluster that was added."""
        return {name: len(positions) for name, positions in self._unverified.copy().items()}

    def marks_of_damaged_logs(self) -> dict[str, DamageMark]:
        """Return the mark of each cluster whose log is damaged. Never waits for the store."""
        return self._marks | self._unstored

    def describe_stopped_logs(self) -> dict[str, str]:
        """Return a message for each cluster whose present state may rest on damage."""
        return {name: mark.describe(name) for name, mark in self.marks_of_damaged_logs().items() if mark.harm}

    def refresh_marks(self) -> None:
        """Read the marks of damage, which other processes set and remove too. Raises StoreError."""
        with self._store.read_transaction() as connection:
            marks = read_marks_of_damaged_logs(connection)
        for name, mark in marks.items():
            if mark != self._marks.get(name):
                logger.error("%s", mark.describe(name))
        self._marks = marks

    def _verify_until_closed(self) -> None:
        pause_s = IDLE_S
        while not self._closed.wait(pause_s):
            began = time.thread_time()
            try:
                for name, mark in mark_suspected_damage(self._store, known=self._unstored).items():
                    self._note_mark(name, mark)
                self._recheck_unstored_marks()
                has_worked = self._verify_next_page()
            except StoreError as error:
                logger.warning("the verification of old events is paused: %s", error)
                pause_s = RETRY_S
            else:
                pause_s = PAUSE_FACTOR * (time.thread_time() - began) if has_worked else IDLE_S

    def _verify_next_page(self) -> bool:
        """Verify the next events of a log; return False if none are left."""
        name = next((name for name, count in self.count_unverified_events().items() if count), None)
        if name is None:
            return False
        log, positions = EventLog(self._store, name), self._unverified[name]
        after = max(positions.start, log.position_before_start())
        until = min(after + PAGE, positions.stop)
        self._note_mark(name, mark_damage_in(log, after=after, until=until))
        self._unverified[name] = range(until, positions.stop)
        return True

    def _note_mark(self, name: str, mark: DamageMark) -> None:
        if not mark.is_damaged:
            return
        self.refresh_marks()
        if mark != self._marks.get(name):
            logger.error("%s", mark.describe(name))
            self._unstored[name] = self._unstored.get(name, DamageMark()).joined_with(mark)
            self._recheck_at = time.monotonic() + RETRY_S

    def _recheck_unstored_marks(self) -> None:
        if time.monotonic() < self._recheck_at:
            return
        self._recheck_at = time.monotonic() + RETRY_S
        for name, known in self._unstored.copy().items():
            log = EventLog(self._store, name)
            mark = mark_damage(log, [each.first for each in known.found] or None)
            if mark == log.read_damage_mark():
                self.refresh_marks()
                del self._unstored[name]
            else:
                self._unstored[name] = mark
