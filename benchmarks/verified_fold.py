"""A writer's fold of a log without snapshots, which checks each hash, against that of another ganger.

The reference is the program that the variable `BASELINE` names: the `ganger` of 0.5.0, which checks no hash.
Each program imports the same log into a store of its own. The start of the process is left out.
"""

import os
import sqlite3
import sys
from contextlib import closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.job_record import JobRecord
from benchmarks.processes import output_of
from benchmarks.sample_logs import filled, sample_log
from ganger.store.engine import open_store
from ganger.store.files.archive import export_log
from ganger.store.log import EventLog
from support.objects.build import VIRTUAL_START_US

EVENTS: Final = sized(100_000, tiny=500)
RUNS: Final = sized(7, tiny=1)

_ISOLATED: Final = sized(("-I",), tiny=())
"""Each Python must import its own ganger. A fork takes no options."""

_IMPORT: Final = """
import sys
from ganger.store.engine import open_store
from ganger.store.files.importing import import_log
import_log(open_store(sys.argv[1], create=True), "default", open(sys.argv[2], "rb"))
"""

_FOLD: Final = """
import sys, time
import ganger.store.damage
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
store = open_store(sys.argv[1], create=False)
began = time.process_time()
Cluster.open(store, "default", clock=VirtualClock(0))
print(time.process_time() - began)
"""


def measure() -> list[Row]:
    """The rows of this module; none without a baseline."""
    if "BASELINE" not in os.environ:
        print(
            "`verified_fold` is not measured: set BASELINE to the path of another `ganger`", file=sys.stderr
        )
        return []
    baseline = Path(os.environ["BASELINE"]).with_name("python")
    return [
        Row(
            name,
            f"a writer's fold of {EVENTS:,} {kind} events",
            "the baseline",
            _ratio(kind, baseline),
            THE_COST,
        )
        for name, kind in (("P193", "recorded"), ("P198", "simulated"))
    ]


def _ratio(kind: str, baseline: Path) -> float:
    with TemporaryDirectory() as folder:
        exported = _write_log(kind, Path(folder))
        ours, theirs = (Path(sys.executable), Path(folder, "ours.db")), (baseline, Path(folder, "theirs.db"))
        for python, store in (ours, theirs):
            output_of([python, *_ISOLATED, "-c", _IMPORT, store, exported])
        pairs = [(_fold_s(*ours), _fold_s(*theirs)) for _ in range(RUNS)]
    return median(own for own, _ in pairs) / median(other for _, other in pairs)


def _write_log(kind: str, folder: Path) -> Path:
    exported = folder / "log.jsonl"
    with closing(open_store(folder / "log.db", create=True, durable=False)) as store:
        log = EventLog(store, "default")
        if kind == "recorded":
            record = JobRecord(EVENTS, VIRTUAL_START_US)
            record.begin(log, "cluster")
            record.write(log, range(record.jobs))
        else:
            filled(log, sample_log(EVENTS))
        with exported.open("wb") as out:
            export_log(log, out)
    return exported


def _fold_s(python: Path, store: Path) -> float:
    with closing(sqlite3.connect(store)) as connection, connection:
        connection.execute("DELETE FROM snapshots")
    return float(output_of([python, *_ISOLATED, "-c", _FOLD, store]))
