"""Verifies old events on a thread, marks the damage that reads have met, and knows which logs are damaged.

After the events of a log, it verifies the index by subject, and rebuilds what is wrong there.
Each step is a short transaction of its own. So a prune can go on meanwhile, and the database can reuse space.
"""

import logging
import time
from contextlib import suppress
from threading import Event, Thread
from typing import Final

from ganger.domain.errors import CorruptLog
from ganger.store.damage import mark_damage, mark_damage_in, mark_suspected_damage
from ganger.store.damage_marks import DamageMark, read_marks_of_damaged_logs
from ganger.store.engine import Store
from ganger.store.errors import StoreDamaged, StoreError
from ganger.store.log_reader import PAGE, LogReader
from ganger.store.subject_index import SubjectIndexChecker, rebuild_subject_index

IDLE_S: Final = 2.0
"""The pause at the start, and while there is nothing to verify."""

RETRY_S: Final = 30.0
"""The pause after a failed step. So often, damage that the store's mark lacks is checked for a repair."""

PAUSE_FACTOR: Final = 4
"""After a step, the thread rests so many times as long as it has computed."""

_INDEX_REBUILT: Final = "the index by subject of cluster %r was rebuilt. Earlier answers may lack events: %s"
_INDEX_DAMAGED: Final = (
    "the index by subject of cluster %r is damaged, so answers may lack events. "
    "Run `ganger log verify` with the right to write: %s"
)

logger = logging.getLogger("ganger.store")


class _ClosedError(Exception):
    """Ends the thread, wherever it rests."""


class BackgroundVerifier:
    """Verifies the logs of one store, between `start` and `close`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._unverified: dict[str, range] = {}
        self._indexes: dict[str, SubjectIndexChecker] = {}
        self._marks: dict[str, DamageMark] = {}
        self._unstored: dict[str, DamageMark] = {}
        """The marks that this process had no right to write."""
        self._recheck_at = 0.0
        self._rested_at = 0.0
        """The CPU time of the thread at its last rest."""
        self._closed = Event()
        self._thread = Thread(target=self._verify_until_closed, name="verifier", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def add_log(self, log: LogReader, until: int) -> None:
        """Have the events of `log` up to position `until` verified, and then its index."""
        self._indexes[log.stream] = SubjectIndexChecker(LogReader(self._store, log.stream))
        self._unverified[log.stream] = range(log.position_before_start(), until)

    def count_unverified_events(self) -> dict[str, int]:
        """Count the events that each added cluster has left. The last page counts until the index is done."""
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
        with suppress(_ClosedError):
            while True:
                self._pause(IDLE_S)
                try:
                    self._rest_and_mark_damage()
                    while self._verify_next_page():
                        self._rest_and_mark_damage()
                except StoreError as error:
                    logger.warning("the verification of old events is paused: %s", error)
                    self._pause(RETRY_S)

    def _pause(self, seconds: float) -> None:
        if self._closed.wait(seconds):
            raise _ClosedError
        self._rested_at = time.thread_time()

    def _rest_and_mark_damage(self) -> None:
        """Do what is due between two steps: rest, and mark the damage that reads have met."""
        self._pause(PAUSE_FACTOR * (time.thread_time() - self._rested_at))
        for name, mark in mark_suspected_damage(self._store, known=self._unstored).items():
            self._note_mark(name, mark)
        self._recheck_unstored_marks()

    def _verify_next_page(self) -> bool:
        """Verify the next events of a log; return False if none are left."""
        name = next((name for name, count in self.count_unverified_events().items() if count), None)
        if name is None:
            return False
        log, positions = LogReader(self._store, name), self._unverified[name]
        after = max(positions.start, log.position_before_start())
        until = min(after + PAGE, positions.stop)
        index = self._indexes[name]
        self._note_mark(
            name, mark_damage_in(log, after=after, until=until, on_event=index.expect_subjects_of)
        )
        if until == positions.stop and name not in self.describe_stopped_logs():
            self._verify_index(log, index)
        self._unverified[name] = range(until, positions.stop)
        return True

    def _verify_index(self, log: LogReader, index: SubjectIndexChecker) -> None:
        try:
            damage = index.find_damage(self._rest_and_mark_damage)
            if damage is None:
                return
            if self._store.read_only:
                raise damage.fault
            rebuild_subject_index(log, damage, self._rest_and_mark_damage)
        except (CorruptLog, StoreDamaged) as fault:
            logger.warning(_INDEX_DAMAGED, log.stream, fault)
        else:
            logger.warning(_INDEX_REBUILT, log.stream, damage.fault)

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
            log = LogReader(self._store, name)
            mark = mark_damage(log, [each.first for each in known.found] or None)
            if mark == log.read_damage_mark():
                self.refresh_marks()
                del self._unstored[name]
            else:
                self._unstored[name] = mark
