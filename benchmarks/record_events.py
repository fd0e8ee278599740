"""The recorder's cost for a healthy Pod that gets the usual Events of its scheduler and its kubelet.

The reference is the program that the variable `BASELINE` names, such as the `ganger` of the last release.
Without it, the reference is this recorder in a cluster that writes no Events.
"""

import os
from pathlib import Path
from typing import Final

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.record import FEW_PODS, JOBS, PROGRAM, recording

SCHEDULERS: Final = sized(("default-scheduler", "volcano", "yunikorn"), tiny=("yunikorn",))


def measure() -> list[Row]:
    """Measure the rows of this module."""
    baseline = os.environ.get("BASELINE")
    reference = baseline or "the same without Events"
    rows = []
    for scheduler in SCHEDULERS:
        size, cpu = _bytes_and_cpu(scheduler, PROGRAM)
        base_size, base_cpu = (
            _bytes_and_cpu(scheduler, Path(baseline)) if baseline else _bytes_and_cpu("", PROGRAM)
        )
        rows.append(
            Row("P160", f"bytes of a healthy Pod of {scheduler}", reference, size / base_size, THE_COST)
        )
        rows.append(Row("P161", f"cpu of a healthy Pod of {scheduler}", reference, cpu / base_cpu, THE_COST))
    return rows


def _bytes_and_cpu(scheduler: str, program: Path) -> tuple[int, float]:
    with recording(FEW_PODS, JOBS, scheduler, program) as run:
        run.first_sync("P161")
        size = run.log_bytes()
        cpu = run.cpu_s()
        run.server.busy.set()
        run.wait_for_jobs()
        return run.log_bytes() - size, run.cpu_s() - cpu
