"""A prune of an old and a young `job_record`, and the answers of a read-only server right after it.

No writer runs, so the server has only the caches that the prune has left. Costs are CPU times on SQLite.
They are taken once the server has verified the log, or the old log's requests would be charged for that.
"""

import time
from collections import defaultdict
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final
from urllib.request import urlopen

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.job_record import JobRecord
from benchmarks.old_log import PAGES
from benchmarks.rejections import OLD_EVENTS, YOUNG_EVENTS
from benchmarks.workbench import cpu_s, serving
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.report.caches import build_caches
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster

PRUNED_EVENTS: Final = sized(5_000, tiny=100)
PRUNES: Final = sized(3, tiny=1)
REQUESTS: Final = sized(30, tiny=1)
_FIRST_CUT: Final = sized(15_000, tiny=200)
"""The earlier events fill the cluster. The prune that removes them is not measured."""
_YOUNG_EVENTS: Final = YOUNG_EVENTS + 2 * PRUNED_EVENTS
"""After all prunes, the young log still has a day."""
_ALL_VERIFIED: Final = b'ganger_log_unverified_events{cluster="default"} 0.0'
_PRUNE: Final = f"a prune of {PRUNED_EVENTS:,} events"


def measure() -> list[Row]:
    """Measure the rows of this module."""
    with ExitStack() as stack:
        old = _ServedRecord(OLD_EVENTS, stack)
        young = _ServedRecord(_YOUNG_EVENTS, stack)
        for _ in range(PRUNES):
            old.prune_and_ask()
            young.prune_and_ask()
    return [
        Row(
            "P194" if what == _PRUNE else "P195",
            f"{OLD_EVENTS:,} events: {what} ({median(costs):.2g} s)",
            f"with {_YOUNG_EVENTS:,}",
            median(costs) / median(young.costs_s[what]),
            THE_COST,
        )
        for what, costs in old.costs_s.items()
    ]


class _ServedRecord:
    """A record that ends now, with all caches and a read-only server."""

    def __init__(self, events: int, stack: ExitStack) -> None:
        self.costs_s = defaultdict[str, list[float]](list)
        location = str(Path(stack.enter_context(TemporaryDirectory()), "record.db"))
        store = stack.enter_context(closing(open_store(location, create=True, durable=False)))
        log = EventLog(store, "default")
        record = JobRecord(events, end=int(time.time()) * SECOND)
        record.begin(log, "uid")
        record.write(log, range(record.jobs))
        build_caches(store, log.stream)
        self._cluster = Cluster.open(store, log.stream, clock=SystemClock())
        prune(self._cluster, _FIRST_CUT)
        self._server_pid, self._port = stack.enter_context(serving(location, "--read-only"))
        while not self._has_verified_log():
            time.sleep(1)

    def _has_verified_log(self) -> bool:
        with urlopen(f"http://127.0.0.1:{self._port}/metrics") as answer:
            return _ALL_VERIFIED in answer.read()

    def prune_and_ask(self) -> None:
        """Add the costs of a prune, and of the requests after it."""
        began = time.process_time()
        prune(self._cluster, self._cluster.log.position_before_start() + PRUNED_EVENTS)
        self.costs_s[_PRUNE].append(time.process_time() - began)
        for name, path in PAGES.items():
            self.costs_s[f"{name}, first after a prune"].append(self._request_s(path, 1))
            self.costs_s[f"{name}, after a prune"].append(self._request_s(path, REQUESTS))

    def _request_s(self, path: str, times: int) -> float:
        before = cpu_s(self._server_pid)
        for _ in range(times):
            with urlopen(f"http://127.0.0.1:{self._port}{path}") as answer:
                answer.read()
        return (cpu_s(self._server_pid) - before) / times
