"""`ganger serve` under writers that never pause, with and without readers, on a full cluster of 500 nodes.

Afterwards the log must have every acknowledged write, no partly bound gang and no overcommitted node.
"""

import statistics
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Final

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.processes import FORKED
from support.soak.harness import NODES as SOAK_NODES
from support.soak.harness import Harness
from support.soak.mixed import Measured, serving_full_cluster
from support.stores.postgres import Postgres

NODES: Final = sized(500, tiny=SOAK_NODES)
WAITING_GANGS: Final = sized(100, tiny=2)
WRITES: Final = sized(5_000, tiny=20)

LOADS: Final = {"writers": False, "writers and readers": True}
"""The loads, and whether each has readers."""


def measure() -> list[Row]:
    """The rows of this module."""
    with tempfile.TemporaryDirectory() as folder, closing(Postgres(in_memory=False)) as postgres:
        harness = Harness(Path(folder), lambda: postgres, forked=FORKED)
        on_file = _measure_loads(harness, harness.new_file_store(), servers=1)
        with harness.database() as store:
            one = _measure_loads(harness, store, servers=1)
        with harness.database() as store:
            two = _measure_loads(harness, store, servers=2)
    if harness.figures.broken:
        raise AssertionError("\n".join(harness.figures.broken))
    rows: list[Row] = []
    for setup, loads in (("SQLite", on_file), ("PostgreSQL", one), ("two servers on PostgreSQL", two)):
        for load, measured in loads.items():
            rows += _figures(f"{setup}, {load}", measured)
    for load in LOADS:
        ratio = statistics.median(two[load].binding_s) / statistics.median(one[load].binding_s)
        what = f"two servers on PostgreSQL, {load}: from a gang's last Pod to its binding"
        rows.append(Row("P251", what, "one server", ratio, THE_COST))
    return rows


def _measure_loads(harness: Harness, store: str, *, servers: int) -> dict[str, Measured]:
    with serving_full_cluster(harness, store, servers, nodes=NODES, waiting=WAITING_GANGS) as load:
        return {name: load.measure(WRITES, with_readers=has_readers) for name, has_readers in LOADS.items()}


def _figures(setup: str, measured: Measured) -> Iterator[Row]:
    yield Row("P250", f"{setup}: writes", "", measured.writes / measured.seconds, " a second")
    yield Row("P250", f"{setup}: cpu for a write", "", 1000 * measured.cpu_s / measured.writes, " ms")
    for what, seconds in {"last Pod to binding": measured.binding_s, **measured.answer_s}.items():
        yield Row("P250", f"{setup}: {what}, median", "", statistics.median(seconds), " s")
