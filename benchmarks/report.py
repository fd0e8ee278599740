"""`ganger report` for a store of 100,000 jobs: the first time, and again after 100 more.

The jobs are those of `sample_logs.gpu_jobs`; the variable JOBS sets another number. Each report opens the
cluster, as the command does. The fold and the first report are of one run.
"""

import os
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from itertools import islice
from pathlib import Path

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.sample_logs import folded, gpu_jobs
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, encode_state
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.store.snapshots import Snapshots
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster

JOBS = int(os.environ.get("JOBS", sized("100000", tiny="20")))
MORE = sized(100, tiny=5)
RUNS = sized(3, tiny=1)


def measure() -> list[Row]:
    """The rows of this module."""
    with (
        tempfile.TemporaryDirectory() as folder,
        closing(open_store(str(Path(folder) / "log.db"), create=True, durable=False)) as store,
    ):
        log, batches, jobs = EventLog(store, "bench"), gpu_jobs(), 0

        def add(more: int) -> None:
            nonlocal jobs
            jobs += more
            for first in range(0, more, 1_000):
                log.append_all(list(islice(batches, min(1_000, more - first))))

        def report() -> None:
            cluster = Cluster.open(store, log.stream, clock=VirtualClock(0))
            assert build_report(build_projection(cluster)).total.jobs == jobs

        add(JOBS)
        began = time.process_time()
        state = folded(log)
        fold_s = time.process_time() - began
        # A store in use has a snapshot near its head.
        Snapshots(store, log.stream, format=SNAPSHOT_FORMAT).save(
            state.position, log.head().hash, encode_state(state)
        )
        first, again = [_cpu_s(report)], []
        for _ in range(RUNS):
            add(MORE)
            again.append(_cpu_s(report))
    return [
        Row(name, what, f"a fold of that log: {fold_s:.1f} s", statistics.median(taken) / fold_s, THE_COST)
        for name, what, taken in (
            ("P90", f"the first report of {JOBS:,} jobs", first),
            ("P91", f"the report after {MORE} more jobs", again),
        )
    ]


def _cpu_s(work: Callable[[], object]) -> float:
    began = time.process_time()
    work()
    return time.process_time() - began
