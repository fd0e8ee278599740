"""The cpu of `ganger why` on the store of a scheduler, and of a question by the name of a job."""

from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.busy_dump import write_dump
from benchmarks.busy_store import GANGS, write_store
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.startup import GANGER, usage_of

RUNS = sized(3, tiny=1)
IN_LINE = (GANGER, "--store", "ganger.db", "why", f"queued-{GANGS // 2}", "-n", "research")
COMMANDS = {
    "in line": IN_LINE,
    "no search": (*IN_LINE, "--deadline", "0"),
    "job": (GANGER, "why", "job/train", "-n", "research", "-f", "pods.json"),
    "group": (GANGER, "why", "podgroup/wanted", "-n", "research", "-f", "pods.json"),
}


def measure() -> list[Row]:
    """Medians of alternating runs."""
    with TemporaryDirectory() as folder:
        write_store(Path(folder, "ganger.db"))
        write_dump(Path(folder, "pods.json"), sized(1475, tiny=20))
        usage_of(IN_LINE, folder)  # compiles
        runs = [{name: usage_of(each, folder) for name, each in COMMANDS.items()} for _ in range(RUNS)]
    cpu = {name: median(run[name].seconds for run in runs) for name in COMMANDS}
    search, job = cpu["in line"] / cpu["no search"], cpu["job"] / cpu["group"]
    return [
        Row("P67", "`why` on a scheduler's store, 200 waiting gangs", "`--deadline 0`", search, THE_COST),
        Row("P68", "`why job/NAME`, 20,000 Pods", "`why` for its PodGroup", job, THE_COST),
    ]
