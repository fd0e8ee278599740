"""The first sync of `ganger record` in the largest cluster that Kubernetes supports."""

from typing import Final

from benchmarks.harness import Row, sized
from benchmarks.record import JOBS, recording

PODS: Final = sized(150_000, tiny=60)


def measure() -> list[Row]:
    """The rows of this module."""
    with recording(PODS, JOBS) as run:
        sync = run.first_sync("P33")
        run.server.busy.set()  # the next snapshot is saved beside the adviser's State
        run.wait_for_jobs()
        first = run.peak_mib()
        run.restart()
        peak = max(first, run.peak_mib())
    what = f"the most memory of that recorder ({first:.0f} MiB) and of the next, which lists again"
    return [sync, Row("P34", what, "", peak, " MiB")]
