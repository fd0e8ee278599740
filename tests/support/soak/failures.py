"""Nodes and jobs fail in a simulated cluster. Each round runs `failing_cluster` with the next seed."""

import time

from support.failing_cluster.run import DAYS, simulate
from support.soak.harness import Harness


def run(harness: Harness) -> None:
    began, days, jobs, evictions = time.process_time(), 0, 0, 0
    for number in harness.rounds():
        try:
            finished = simulate(harness.seed + number)
        except AssertionError as error:
            harness.figures.check(False, "; ".join([str(error), *error.__notes__]))
        else:
            days += DAYS
            jobs += finished.jobs.completed
            evictions += finished.safety.evictions
    harness.figures.notes.append(
        f"{days} simulated days without a failure, with {jobs} completed jobs and {evictions} evicted Pods, "
        f"in {time.process_time() - began:.0f} s of cpu time"
    )
