"""`ganger plan`: a run against the plain model of the policy, ten times the jobs, and two workers."""

import json
import os
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

from benchmarks.harness import THE_COST, Row, median_ratio
from benchmarks.policies import traces
from ganger.cli.policies import config_of_policy
from ganger.domain.kube.policy import GPU
from ganger.replay.planning.load import load_of_trace
from ganger.replay.planning.run import run_load
from ganger.replay.simulating.traces import Trace
from reference.gpu_policy import made_up_trace, waits_of
from support.commands.serving import GANGER

JOBS, NODES = 5_000, 100


def measure() -> list[Row]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        return [
            *(row for trace in traces(folder) for row in _one_run(trace)),
            *_ten_times(folder),
            _two_workers(folder),
        ]


def _one_run(trace: Trace) -> list[Row]:
    load, runs = load_of_trace(trace), []

    def run() -> None:
        runs.append(run_load(load, load.nodes, config_of_policy(GPU), policy=GPU, count=0))

    cost = 1 / median_ratio(run, lambda: waits_of(trace), runs=1)
    return [
        Row("P80", f"a run of {trace.name}, policy gpu", "the plain model", cost, THE_COST),
        Row("P81", f"attempts in a run of {trace.name}", "", runs[0].attempts / runs[0].jobs, " a job"),
    ]


def _ten_times(folder: Path) -> list[Row]:
    made_up_trace(folder / "one", jobs=JOBS, nodes=NODES)
    made_up_trace(folder / "ten", jobs=10 * JOBS, nodes=NODES)
    one, ten = _plan(folder / "one"), _plan(folder / "ten")
    return [
        Row("P82", f"{what} of `plan`, {10 * JOBS:,} jobs", f"{JOBS:,} jobs", ten[key] / one[key], THE_COST)
        for what, key in (("cpu", "cpu"), ("peak memory", "memory"))
    ]


def _two_workers(folder: Path) -> Row:
    sizes = [f"--nodes={NODES + more}" for more in range(8)]
    one, two = (_plan(folder / "one", *sizes, f"--workers={count}")["seconds"] for count in (1, 2))
    return Row("P83", "`plan` with 8 runs on two workers", "on one", two / one, THE_COST)


def _plan(trace: Path, *options: str) -> dict[str, Any]:
    command = [str(GANGER), "plan", str(trace), "--policy", GPU, "-o", "json", *options]
    began = time.perf_counter()
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert json.load(process.stdout)["complete"]
        _, _, used = os.wait4(process.pid, 0)
    return {
        "seconds": time.perf_counter() - began,
        "cpu": used.ru_utime + used.ru_stime,
        "memory": used.ru_maxrss,
    }
