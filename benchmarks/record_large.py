"""P33 and P34: the first sync of `ganger record` in the largest cluster that Kubernetes supports."""

from typing import Final

from benchmarks.harness import Row
from benchmarks.record import JOBS, recording

PODS: Final = 150_000


def measure() -> list[Row]:
    """The rows of this module."""
    with recording(PODS, JOBS) as run:
        sync = run.first_sync("P33")
        run.server.busy.set()  # the next snapshot is saved beside the adviser's State
        run.wait_for_jobs()
        peak = run.peak_mib()
    return [sync, Row("P34", "the most memory of that recorder", "", peak, "≤ 600 MiB", peak <= 600, " MiB")]
