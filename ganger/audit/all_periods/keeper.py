"""Keeps the table `job_periods` up to date beside a process that writes the log.

Examining jobs in a thread would delay each decision of that process. So a thread only watches the heads of
the logs, and starts `keeper_process.py` for one update. Between two updates, the table takes no memory.
"""

import logging
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

import msgspec

from ganger.domain.errors import GangerError
from ganger.report.pacer import Pacer
from ganger.store.catalog import stream_names
from ganger.store.engine import Store
from ganger.store.log_reader import LogReader
from ganger.store.period_table import PeriodMark, PeriodTable

LOOK_EVERY_S: Final = 10.0

IDLE_UPDATE_S: Final = 300.0
"""Periods grow and begin without an event, too. A failed update is tried again after the same time."""

_REST_PER_WORK: Final = 9
_MAX_REST_S: Final = 600.0

_IDLE_REST_PER_WORK: Final = 99
_MAX_IDLE_REST_S: Final = 3_600.0

_OTHER_KEEPER_S: Final = 60.0
"""If another process has written the table, this one leaves it alone for so long."""

_POLL_S: Final = 0.1

log = logging.getLogger("ganger.caches")


class UpdateRequest(msgspec.Struct):
    """The first line of the process's input. A store's location can have a password, so it is no argument."""

    store: str
    cluster: str


@dataclass
class _Kept:
    """A cluster's mark as this keeper has seen it last, and the times on a steady clock that follow."""

    mark: PeriodMark | None
    rests_until: float = 0
    due_at: float = 0


@contextmanager
def keep_periods_in_background(store: Store, only: str | None = None) -> Iterator[None]:
    """Keep the periods of all clusters current, or those of the cluster `only`."""
    keeper = PeriodKeeper(store, only)
    thread = threading.Thread(target=keeper.run, name="periods", daemon=True)
    thread.start()
    try:
        yield
    finally:
        keeper.stopping.set()
        thread.join(timeout=5)


class PeriodKeeper:
    """Decides when a cluster needs an update, and runs one at a time."""

    def __init__(self, store: Store, only: str | None) -> None:
        self.stopping = threading.Event()
        self._store = store
        self._only = only
        self._kept: dict[str, _Kept] = {}

    def run(self) -> None:
        pacer = Pacer(self.stopping)
        while not self.stopping.wait(LOOK_EVERY_S):
            pacer.rest()
            try:
                self.update_what_is_due(time.monotonic())
            except GangerError as error:  # the writer reports a store that fails
                log.debug("the periods were not looked at: %s", error)

    def update_what_is_due(self, now: float) -> list[str]:
        """Return the clusters for which a process was started. `now` is in seconds. Raises StoreError."""
        updated, began = [], time.monotonic()
        for name in stream_names(self._store):
            events = LogReader(self._store, name)
            if self._only in (None, name) and not self.stopping.is_set() and self._is_due(events, now):
                self._update(events, now + time.monotonic() - began)
                updated.append(name)
        return updated

    def _is_due(self, events: LogReader, now: float) -> bool:
        mark = PeriodTable(events).read_mark()
        kept = self._kept.setdefault(events.stream, _Kept(mark))
        if mark is not None and mark != kept.mark:
            kept.rests_until = max(kept.rests_until, now + _OTHER_KEEPER_S)
            kept.due_at = now + IDLE_UPDATE_S
        kept.mark = mark
        if now < kept.rests_until:
            return False
        return mark is None or now >= kept.due_at or mark.position != events.head().position

    def _update(self, events: LogReader, now: float) -> None:
        kept, began = self._kept[events.stream], time.monotonic()
        problem = self._run_process(UpdateRequest(self._store.location, events.stream))
        took = time.monotonic() - began
        rest = min(took * _REST_PER_WORK, _MAX_REST_S)
        if problem:
            message = "the periods of cluster %s are behind, next try in %.0fs: %s"
            log.warning(message, events.stream, IDLE_UPDATE_S, problem)
            rest = IDLE_UPDATE_S
        kept.rests_until = now + took + rest
        idle_rest = min(took * _IDLE_REST_PER_WORK, _MAX_IDLE_REST_S)
        kept.due_at = now + took + max(idle_rest, IDLE_UPDATE_S)
        kept.mark = PeriodTable(events).read_mark()

    def _run_process(self, request: UpdateRequest) -> str:
        """Run an update to its end, or until the keeper stops. Return why it has failed, or an empty text."""
        command = [sys.executable, "-P", "-m", f"{__package__}.keeper_process"]
        # numpy would start a thread on each core for linear algebra, which ganger does not use.
        environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path), "OPENBLAS_NUM_THREADS": "1"}
        try:
            # In a process group of its own, it does not get the Ctrl-C of a terminal. A session of its own
            # would undo its lower priority, since Linux shares the cores equally among sessions.
            with subprocess.Popen(
                command,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                env=environment,
                process_group=0,
            ) as process:
                return self._wait_for(process, request)
        except OSError as error:
            return f"their process did not start: {error}"

    def _wait_for(self, process: subprocess.Popen[bytes], request: UpdateRequest) -> str:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(msgspec.json.encode(request) + b"\n")
        process.stdin.flush()
        while process.poll() is None:
            if self.stopping.wait(_POLL_S):
                process.kill()  # which is safe, since the table is valid after each transaction
                return ""
        if process.returncode == 0:
            return ""
        reason = process.stdout.read().decode(errors="replace").strip()
        return reason or f"their process ended with the code {process.returncode}"
