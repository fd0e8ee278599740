"""The error of `ganger plan`: a record of short Jobs under the real kube-scheduler, and its runs."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.control_plane import control_plane
from benchmarks.harness import Row, sized
from benchmarks.processes import output_of
from support.api_servers.real_api_server import HOW_TO_INSTALL, has_programs
from support.commands.serving import GANGER
from support.real_cluster.short_jobs import record_short_jobs

JOBS = sized(300, tiny=3)


def measure() -> list[Row]:
    if not has_programs():
        print(HOW_TO_INSTALL, file=sys.stderr)
        return []
    with tempfile.TemporaryDirectory() as name:
        store = Path(name) / "ganger.db"
        with control_plane(Path(name), controllers="job") as cluster:
            record_short_jobs(cluster, store, jobs=JOBS, every_s=0.4, most_s=sized(6, tiny=1))
        command = [str(GANGER), "--store", str(store), "plan", "-o", "json"]
        plan = json.loads(output_of(command, stderr=subprocess.PIPE))
    return [
        Row(
            "P85",
            f"{JOBS} Jobs: {figure} wait, {run['policy']}",
            f"recorded: {was:.1f} s",
            run["waitSeconds"][figure],
            " s",
        )
        for run in plan["runs"]
        for figure, was in plan["recorded"]["waitSeconds"].items()
    ]
