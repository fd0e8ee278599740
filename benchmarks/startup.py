"""How much cpu a command takes that reads a small store or a small file, imports included."""

import os
import sqlite3
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import NamedTuple

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.processes import FORKED
from ganger.store.engine import open_store
from ganger.testing.manifests import group, node, pod
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.commands.forking import python
from support.paths import REPO

RUNS = sized(10, tiny=1)
WARM_UPS = sized(1, tiny=0)
"""The first run compiles."""
REFERENCE = "import numpy, sqlalchemy"
GANGER = "from ganger.cli.main import main; main()"
ROWS = (
    ("P28", "store", ("get", "pods")),
    ("P29", "store", ("why", "podgroup/big")),
    ("P120", "file", ("why", "llm", "-f", str(REPO / "examples/clusters/native.json"))),
)

_PARENT = """
import resource, subprocess, sys
code = subprocess.run(sys.argv[1:]).returncode
used = resource.getrusage(resource.RUSAGE_CHILDREN)
print("\\n", code, used.ru_utime + used.ru_stime, used.ru_maxrss, end="")
"""
"""A small parent for a command, since the peak memory of a process is at least that of its parent."""

_IN_A_FORK = """
import resource, sys
sys.path.insert(0, "")
code = 0
try:
    exec(sys.argv.pop(1), {"__name__": "__main__"})
except SystemExit as end:
    code = end.code or 0
used = resource.getrusage(resource.RUSAGE_SELF)
print("\\n", code, used.ru_utime + used.ru_stime, used.ru_maxrss, end="")
"""
"""Runs a command itself, and prints the same figures."""


def measure() -> list[Row]:
    """`get` and `why` beside the import of numpy and SQLAlchemy, in alternating runs."""
    with TemporaryDirectory() as folder:
        _write_store(folder)
        commands = [(REFERENCE,), *((GANGER, *words) for *_, words in ROWS)]
        runs = [
            [usage_of(command, folder, forked=False).seconds for command in commands]
            for _ in range(WARM_UPS + RUNS)
        ]
    reference, *ours = (median(taken) for taken in zip(*runs[WARM_UPS:], strict=True))
    return [
        Row(
            id=name,
            what=f"cpu of `ganger {words[0]}` on a small {source}",
            reference=f"python -c '{REFERENCE}'",
            ratio=seconds / reference,
            unit=THE_COST,
        )
        for (name, source, words), seconds in zip(ROWS, ours, strict=True)
    ]


def _write_store(folder: str) -> None:
    """A gang that fits on its node, and one that is refused."""
    store = open_store(str(Path(folder, "ganger.db")), create=True)
    cluster = Cluster.open(store, "default", clock=SystemClock())
    cluster.apply(
        [
            node("n", gpu=8),
            *(group(name, 2) for name in ("small", "big")),
            *(pod(f"small-{index}", gpu=2, group="small") for index in range(2)),
            *(pod(f"big-{index}", gpu=6, group="big") for index in range(2)),
        ]
    )
    worker = Worker(cluster)
    while worker.step():
        pass
    store.close()


class Usage(NamedTuple):
    """User and system time, the peak of resident memory, and what was printed."""

    seconds: float
    mebibytes: float
    output: bytes


def median_usages(folder: str, *commands: tuple[str, ...], runs: int = 5) -> Iterator[Usage]:
    """Yield for each of ganger's `commands` the medians of alternating runs."""
    rounds = [
        [_usage_without_examinations(each, folder) for each in commands] for _ in range(sized(runs, tiny=1))
    ]
    for usages in zip(*rounds, strict=True):
        seconds = median(each.seconds for each in usages)
        yield Usage(seconds, median(each.mebibytes for each in usages), usages[0].output)


def _usage_without_examinations(words: tuple[str, ...], folder: str) -> Usage:
    """An earlier run may have kept its examinations in a store of the folder."""
    for path in Path(folder).glob("*.db"):
        with closing(sqlite3.connect(path)) as store, store:
            store.execute("DELETE FROM examinations")
    return usage_of((GANGER, *words), folder)


def usage_of(command: Sequence[str], folder: str | Path, *, forked: bool = FORKED) -> Usage:
    """What Python takes with the code and the arguments of `command`."""
    # pip compiles what it installs, so Python is to compile ganger as well, and to keep that.
    compiling = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    if forked:
        words = [*python(), "-c", _IN_A_FORK, *command]
    else:
        words = [sys.executable, "-c", _PARENT, sys.executable, "-c", *command]
    printed = subprocess.run(words, cwd=folder, env=compiling, stdout=subprocess.PIPE, check=True).stdout
    output, _, figures = printed.rpartition(b"\n")
    code, seconds, peak = figures.split()
    assert int(code) in (0, 1), f"{command} failed"
    return Usage(float(seconds), int(peak) / (1 << (20 if sys.platform == "darwin" else 10)), output)
