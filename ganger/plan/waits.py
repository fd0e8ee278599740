"""The waits by which runs are compared: those of jobs, and those of Pods that these do not cover."""

from collections.abc import Container, Hashable, Mapping, Sequence

import msgspec

from ganger.domain.kube.times import SECOND
from ganger.plan.load import Load
from ganger.report.totals import NO_QUEUE, SIZES, gpu_size_bucket, percentile


class WaitSeconds(msgspec.Struct, frozen=True, rename="camel"):
    """The waits of the jobs that started, in seconds with three decimals."""

    mean: float = 0
    p95: float = 0
    max: float = 0
    gpu_weighted: float = 0
    """The mean in which a job counts once for each of its GPUs."""


class GroupWaits(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The waits of the jobs in one namespace or queue, or of one size."""

    name: str
    jobs: int
    never_started: int
    wait_seconds: WaitSeconds


def waits_by_group(load: Load, waits: Mapping[int, int], by: str) -> tuple[GroupWaits, ...]:
    """Summarize job waits per namespace, queue or size. `waits` maps a job's index to microseconds."""
    members: dict[str, list[tuple[int, int]]] = {}
    for number, (job, gpus) in enumerate(zip(load.jobs, load.gpus_per_job(), strict=True)):
        if not job.is_already_running:
            name = {
                "namespace": job.namespace,
                "queue": job.queue or NO_QUEUE,
                "size": gpu_size_bucket(gpus),
            }[by]
            members.setdefault(name, []).append((number, gpus))
    groups = []
    for name in sorted(members, key=SIZES.index if by == "size" else str):
        started = [(waits[number], gpus) for number, gpus in members[name] if number in waits]
        jobs, figures = len(members[name]), summarize_waits(started)
        groups.append(
            GroupWaits(name=name, jobs=jobs, never_started=jobs - len(started), wait_seconds=figures)
        )
    return tuple(groups)


def summarize_waits(waits: Sequence[tuple[int, int]]) -> WaitSeconds:
    """Compute the mean, p95, max and GPU-weighted mean of (wait in µs, GPUs) pairs, in seconds."""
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
    """The waits of Pods after their job's start."""

    stranded: int = 0
    """How many jobs have a Pod that never got a node."""
    max: float = 0
    """The longest wait of a Pod that did get a node, in seconds."""
    job: str | None = None
    """The first stranded job, or else the job with the longest wait."""


class PodWaitTracker:
    """Tracks how long Pods that lost their node wait for another. A `key` is a Pod or an evicted job."""

    def __init__(self) -> None:
        self._since: dict[Hashable, tuple[int, int]] = {}
        """The number of the job, and the beginning of the wait."""
        self._started_us: dict[int, int] = {}
        self._longest_us: dict[int, int] = {}

    def mark_job_started(self, job: int, now: int) -> None:
        self._started_us[job] = now

    def begin_pod_wait(self, key: Hashable, job: int, now: int) -> None:
        self._since.setdefault(key, (job, now))

    def end_pod_wait(self, key: Hashable, now: int) -> None:
        """End a Pod's wait for a node. The wait is recorded only if it ends after its job has started."""
        job, since = self._since.pop(key, (-1, now))
        if now > max(since, self._started_us.get(job, now)):
            self._longest_us[job] = max(self._longest_us.get(job, 0), now - since)

    def discard_pod_wait(self, key: Hashable) -> None:
        self._since.pop(key, None)

    def __bool__(self) -> bool:
        """Return whether any tracked Pod is still waiting for a node."""
        return bool(self._since)

    def summarize_pod_waits(self, names: list[str], among: Container[int] | None = None) -> PodWaits:
        """Summarize the Pod waits of all jobs, or of the indexes in `among`. `names` are the jobs' names."""
        among = range(len(names)) if among is None else among
        stranded = {job for job, _ in self._since.values() if job in among} & self._started_us.keys()
        longest = ((wait_us, job) for job, wait_us in self._longest_us.items() if job in among)
        wait_us, job = max(longest, default=(0, None))
        job = min(stranded, default=job)
        return PodWaits(len(stranded), round(wait_us / SECOND, 3), None if job is None else names[job])
