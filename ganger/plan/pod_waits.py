"""The waits of Pods that the wait of their job does not cover.

The wait of a job ends when it first has the nodes that it needs. Other Pods can lack a node after that: those
of a job in place whose node the run lacks, victims of preemption, later Pods, and members above a minimum.
A run *owes* a node to each of them that had one, in the real log or earlier in the run.
"""

from collections.abc import Container, Hashable

import msgspec

from ganger.domain.kube.times import SECOND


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
