"""The figures by which runs are compared."""

from collections.abc import Sequence

import msgspec

from ganger.domain.kube.times import SECOND
from ganger.queries.report.waits import percentile


class WaitSeconds(msgspec.Struct, frozen=True, rename="camel"):
    """Of the jobs that started, to the millisecond. In `gpu_weighted`, a job counts once for each GPU."""

    mean: float = 0
    p95: float = 0
    max: float = 0
    gpu_weighted: float = 0


def wait_seconds(waits: Sequence[tuple[int, int]]) -> WaitSeconds:
    """`waits` has the microseconds and the GPUs of each job."""
    if not waits:
        return WaitSeconds()
    ordered = sorted(wait for wait, _ in waits)
    weighted = sum(wait * gpus for wait, gpus in waits) // max(sum(gpus for _, gpus in waits), 1)
    figures = sum(ordered) // len(ordered), percentile(ordered, 95), ordered[-1], weighted
    return WaitSeconds(*(round(each / SECOND, 3) for each in figures))
