"""The waits by which runs are compared: those of jobs, and those of Pods that these do not cover."""

from collections.abc import Container, Hashable, Mapping, Sequence

import msgspec

from ganger.domain.kube.times import SECOND
from ganger.plan.load import Load
from ganger.report.totals import NO_QUEUE, SIZES, percentile, size_of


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


# The waits of Pods that the wait of their job does not cover.
#
# The wait of a job ends when it first has the nodes that it needs. Other Pods can lack a node after that:
# those of a job in place whose node the run lacks, victims of preemption, later Pods, and members above a
# minimum. A run *owes* a node to each of them that had one, in the real log or earlier in the run.


class PodWaits(msgspec.Struct, frozen=True, rename="camel"):
    """So many jobs are `stranded`: they started, but a Pod that is owed a node is without one for good.

    `max` is the longest wait, in seconds, of such a Pod that got a node.
    `job` names the first stranded job, or else the job with that wait.
    """

    stranded: int = 0
    max: float = 0
    job: str | None = None


class OwedNodes:
    """Follows the Pods that are owed a node. A `key` stands for a Pod, or for all Pods of an evicted job."""

    def __init__(self) -> None:
        self._since: dict[Hashable, tuple[int, int]] = {}
        """The number of the job, and the beginning of the wait."""
        self._started_us: dict[int, int] = {}
        self._longest_us: dict[int, int] = {}

    def start(self, job: int, now: int) -> None:
        """The wait of the job with this number has ended."""
        self._started_us[job] = now

    def owe(self, key: Hashable, job: int, now: int) -> None:
        self._since.setdefault(key, (job, now))

    def settle(self, key: Hashable, now: int) -> None:
        """The Pod has a node, or needs none any more. Up to the start of its job, its wait is the job's."""
        job, since = self._since.pop(key, (-1, now))
        if now > max(since, self._started_us.get(job, now)):
            self._longest_us[job] = max(self._longest_us.get(job, 0), now - since)

    def forgive(self, key: Hashable) -> None:
        """Its job is deleted."""
        self._since.pop(key, None)

    def __bool__(self) -> bool:
        """Whether any Pod is owed a node now."""
        return bool(self._since)

    def waits(self, names: list[str], among: Container[int] | None = None) -> PodWaits:
        """At the end of the run, of all jobs or those `among` these. `names` are by the number of a job."""
        among = range(len(names)) if among is None else among
        stranded = {job for job, _ in self._since.values() if job in among} & self._started_us.keys()
        longest = ((wait_us, job) for job, wait_us in self._longest_us.items() if job in among)
        wait_us, job = max(longest, default=(0, None))
        job = min(stranded, default=job)
        return PodWaits(len(stranded), round(wait_us / SECOND, 3), None if job is None else names[job])
