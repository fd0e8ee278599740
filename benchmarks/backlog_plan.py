"""How the cpu of `ganger plan` grows with jobs that come much faster than they end."""

import csv
import json
from pathlib import Path
from random import Random
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.startup import GANGER, usage_of
from ganger.domain.kube.policy import GPU, KUBE_SCHEDULER

RUNS: Final = sized(3, tiny=1)
TINY: Final = sized(10, tiny=1)
"""A plan of so many jobs costs little more than the start of the command."""
GANGS: Final = ((1, 1), (1, 1), (1, 2), (1, 4), (1, 8), (2, 8), (4, 8))
"""Pods, and the GPUs of each."""


class Backlog(NamedTuple):
    """`jobs` on `nodes` of 8 GPUs. They are gangs with one of so many `memories`, or else all alike."""

    what: str
    jobs: int
    nodes: int
    policy: str
    memories: int = 0
    teams: int = 1


SHAPES: Final = Backlog("jobs of different memory", sized(100, tiny=3), 16, GPU, memories=1000)
SWEEP: Final = Backlog("equal jobs under kube-scheduler", sized(150, tiny=3), 2, KUBE_SCHEDULER)


def measure() -> list[Row]:
    return [_growth("P111", SHAPES), _growth("P112", SWEEP)]


def _growth(name: str, load: Backlog) -> Row:
    """Linear growth gives 4, quadratic growth 16."""
    loads = [load._replace(jobs=jobs) for jobs in (TINY, load.jobs, 4 * load.jobs)]
    runs = [[_plan(each) for each in loads] for _ in range(RUNS)]
    start, small, large = map(median, zip(*runs, strict=True))
    what = f"cpu of `plan` without its start, {4 * load.jobs} {load.what}"
    return Row(name, what, f"{load.jobs} jobs", (large - start) / (small - start), THE_COST)


def _plan(load: Backlog) -> float:
    with TemporaryDirectory() as folder:
        write_trace(Path(folder), load)
        options = "--policy", load.policy, "--workers", "1", "-o", "json"
        used = usage_of((GANGER, "plan", ".", *options), folder)
    assert json.loads(used.output)["complete"]
    return used.seconds


def write_trace(folder: Path, load: Backlog) -> None:
    """A job comes every 5 seconds, and runs for more than an hour at the median."""
    random = Random(1)
    with (folder / "jobs.csv").open("w") as file:
        rows = csv.writer(file)
        rows.writerow(("job", "submit_s", "duration_s", "pods", "gpu", "memory_mib", "namespace"))
        for number in range(load.jobs):
            pods, gpus = random.choice(GANGS) if load.memories else (1, 1)
            runs, team = int(random.lognormvariate(8.5, 1)) + 60, f"team-{random.randrange(load.teams)}"
            memory = 1024 + random.randrange(load.memories) if load.memories else ""
            rows.writerow((f"job-{number}", number * 5, runs, pods, gpus, memory, team))
    (folder / "nodes.csv").write_text("name,gpu\n" + "".join(f"node-{n},8\n" for n in range(load.nodes)))
