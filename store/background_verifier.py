"""Verifies old events on a thread while a server answers requests, and knows which logs are damaged.

Each step is a short transaction of its own. So a prune can go on meanwhile, and the database can reuse space.
"""

import logging
import time
from threading import Event, Thread
from typing import Final

from ganger.store.damage import read_damage_marks, remember_damage
from ganger.store.engine import Store
from ganger.store.errors import DamageFound, StoreError, describe_damage
from ganger.store.log import PAGE, EventLog
from ganger.store.verify import verify_up_to

IDLE_S: Final = 2.0
"""The pause at the start, and while there is nothing to verify."""

RETRY_S: Final = 30.0
"""The pause before a failed step is repeated, which notices a repair."""

PAUSE_FACTOR: Final = 4
"""After a step, the thread rests so many times as long as it has computed."""

logger = logging.getLogger("ganger.store")


class BackgroundVerifier:
    """Verifies the older parts of the logs of one store, between `start` and `close`."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._unverified: dict[str, range] = {}
        self._retry_at: dict[str, float] = {}
        self._marks: dict[str, str] = {}
        self._found: dict[str, str] = {}  # also what this process had no right to mark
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
        self._found.pop(log.stream, None)  # a restore may have replaced the log

    def count_unverified_events(self) -> dict[str, int]:
        """Return the number of events that are left, for each cluster that was added."""
        return {name: len(positions) for name, positions in self._unverified.copy().items()}

    def describe_damaged_logs(self) -> dict[str, str]:
        """Return a message for each cluster whose log is damaged. Never waits for the store."""
        return self._found | self._marks

    def refresh_marks(self) -> None:
        """Read the marks of damage, which other processes set and remove too. Raises StoreError."""
        marks = {name: describe_damage(name, fault) for name, fault in read_damage_marks(self._store).items()}
        for name in marks.keys() - self._marks.keys() - self._found.copy().keys():
            logger.error("%s", marks[name])
        if self._marks.keys() - marks.keys():
            self._retry_at.clear()
        self._marks = marks

    def _verify_until_closed(self) -> None:
        pause_s = IDLE_S
        while not self._closed.wait(pause_s):
            name = self._next_cluster()
            if name is None:
                pause_s = IDLE_S
                continue
            began = time.thread_time()
            self._try_step(name)
            pause_s = PAUSE_FACTOR * (time.thread_time() - began)

    def _next_cluster(self) -> str | None:
        for name, count in self.count_unverified_events().items():
            if count and self._retry_at.get(name, 0) <= time.monotonic():
                return name
        return None

    def _try_step(self, name: str) -> None:
        log = EventLog(self._store, name)
        positions = self._unverified[name]
        until = min(positions.start + PAGE, positions.stop)
        try:
            with remember_damage(log):
                reached = verify_up_to(log, until, after=positions.start)
        except DamageFound as error:
            if name not in self.describe_damaged_logs():
                logger.error("%s", error)
            self._found[name] = str(error)
            self._retry_at[name] = time.monotonic() + RETRY_S
        except StoreError as error:
            logger.warning("the verification of cluster %r pauses: %s", name, error)
            self._retry_at[name] = time.monotonic() + RETRY_S
        else:
            self._found.pop(name, None)
            self._unverified[name] = range(max(until, reached.position), positions.stop)
