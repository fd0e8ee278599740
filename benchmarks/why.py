"""The cpu and the memory of `ganger why` on the dump of a large cluster, imports included."""

from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.busy_dump import write_dump
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.startup import GANGER, usage_of

RUNS = sized(3, tiny=1)
WHY = (GANGER, "why", "wanted", "-n", "research", "-f")
DUMPS = {"500.json": 500, "1000.json": 1000, "5000.json": 5000, "pods.json": 1475, "pods.yaml": 1475}
"""Files by their nodes; 1,475 nodes have 20,000 Pods."""

COMMANDS = {
    "json.load": ("import json; json.load(open('5000.json'))",),
    "all": (GANGER, "why", "-A", "-f", "5000.json"),
    "no search": (*WHY, "1000.json", "--deadline", "0"),
    **{name: (*WHY, name) for name in DUMPS},
}


def measure() -> list[Row]:
    """Medians of alternating runs."""
    with TemporaryDirectory() as folder:
        for name, nodes in DUMPS.items():
            write_dump(Path(folder, name), sized(nodes, tiny=20))
        usage_of(COMMANDS["500.json"], folder)  # compiles
        runs = [{name: usage_of(each, folder) for name, each in COMMANDS.items()} for _ in range(RUNS)]
    cpu = {name: median(run[name].seconds for run in runs) for name in COMMANDS}
    large = cpu["5000.json"]
    search = cpu["1000.json"] / cpu["no search"] - 1
    memory = max(run["5000.json"].mebibytes for run in runs)
    return [
        Row("P60", "`why` with remedies, 5,000 nodes", "`json.load`", large / cpu["json.load"], THE_COST),
        Row("P61", "the same", "500 nodes", large / cpu["500.json"], THE_COST),
        Row("P62", "the search for remedies, 1,000 nodes", "`why --deadline 0`", search, THE_COST),
        Row("P63", "`why -A` for 501 gangs, 5,000 nodes", "`why` for one", cpu["all"] / large, THE_COST),
        Row("P64", "`why`, 20,000 Pods as YAML", "as JSON", cpu["pods.yaml"] / cpu["pods.json"], THE_COST),
        Row("P65", "peak memory of `why`, 5,000 nodes", "", memory, " MiB"),
    ]
