"""The figures by which runs are compared."""

from collections.abc import Mapping, Sequence

import msgspec

from ganger.domain.kube.times import SECOND
from ganger.plan.load import Load
from ganger.report.waits import NO_QUEUE, SIZES, percentile, size_of


class WaitSeconds(msgspec.Struct, frozen=True, rename="camel"):
    """Of the jobs that started, to the millisecond. In `gpu_weighted`, a job counts once for each GPU."""

    mean: float = 0
    p95: float = 0
    max: float = 0
    gpu_weighted: float = 0


class GroupWaits(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Of the jobs in one namespace or queue, or of one size."""

    name: str
    jobs: int
    never_started: int
    wait_seconds: WaitSeconds


def groups_of(load: Load, waits: Mapping[int, int], by: str) -> tuple[GroupWaits, ...]:
    """`by` namespace, queue or size. `waits` has the microseconds of each job that started, by its index."""
    members: dict[str, list[tuple[int, int]]] = {}
    for number, (job, gpus) in enumerate(zip(load.jobs, load.gpus(), strict=True)):
        if not job.is_in_place:
            name = {"namespace": job.namespace, "queue": job.queue or NO_QUEUE, "size": size_of(gpus)}[by]
            members.setdefault(name, []).append((number, gpus))
    groups = []
    for name in sorted(members, key=SIZES.index if by == "size" else str):
        started = [(waits[number], gpus) for number, gpus in members[name] if number in waits]
        jobs, figures = len(members[name]), wait_seconds(started)
        groups.append(
            GroupWaits(name=name, jobs=jobs, never_started=jobs - len(started), wait_seconds=figures)
        )
    return tuple(groups)


def wait_seconds(waits: Sequence[tuple[int, int]]) -> WaitSeconds:
    """`waits` has the microseconds and the GPUs of each job, in any unit."""
    if not waits:
        return WaitSeconds()
    ordered = sorted(wait for wait, _ in waits)
    weighted = sum(wait * gpus for wait, gpus in waits) // max(sum(gpus for _, gpus in waits), 1)
    figures = sum(ordered) // len(ordered), percentile(ordered, 95), ordered[-1], weighted
    return WaitSeconds(*(round(each / SECOND, 3) for each in figures))
