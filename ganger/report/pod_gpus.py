"""The GPUs that a Pod of a job had during its life, and the sums of a job's Pods.

A Pod on a deleted node has its GPUs until Kubernetes removes it. Without a `finishedAt`, a Pod whose end no
recorder saw has them until the end of its Job, or until its successor was created.
"""

from collections.abc import Iterator
from typing import Final

import msgspec

from ganger.interpreting.gpus.cards import Gpus
from ganger.interpreting.gpus.counts import NO_GPUS, PodGpus
from ganger.interpreting.gpus.fractions import GpuFraction
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.lives.pod_life import LifeStage, PodLife
from ganger.report.rows import GpuPeriod

PLACED: Final = slice(LifeStage.ON_NODE, LifeStage.OVER)
WANTED: Final = slice(LifeStage.LEAVING)
UNFINISHED: Final = slice(LifeStage.SUCCEEDED)
WITH_ROOM: Final = slice(LifeStage.ASSUMED, LifeStage.SUCCEEDED)
ALL_STAGES: Final = slice(None)
"""Ranges of the stages of Pods."""


class TrackedPod(msgspec.Struct, array_like=True, gc=False):
    """A Pod's life, with its GPUs.

    It has had `gpus` since `recounted`, or since it got its room; `before` has its earlier usage. `stage`,
    `was_bound`, `has_run` and `runs` are what its job has counted. `lost_quota`: a queue has preempted it.
    """

    life: PodLife
    maker: OwnerMetadata
    group: str | None = None
    fraction: GpuFraction | None = None
    gpus: PodGpus = NO_GPUS
    recounted: int = 0
    before: tuple[GpuPeriod, ...] = ()
    estimated_end: int | None = None
    lost_quota: bool = False
    stage: LifeStage = LifeStage.OVER
    was_bound: bool = False
    has_run: bool = False
    runs: bool = False

    @property
    def created(self) -> int:
        return self.life.created

    @property
    def released(self) -> int | None:
        return self.life.left if self.estimated_end is None else self.estimated_end

    @property
    def lacks_end_time(self) -> bool:
        return self.life.stage > LifeStage.LEAVING and bool(self.life.node) and self.released is None

    def set_gpus(self, gpus: PodGpus, at: int) -> None:
        if self.life.has_room:
            self.before += tuple(self._current_gpu_periods(at))
            self.recounted = at
        self.gpus = gpus

    def gpu_usage_periods(self) -> tuple[GpuPeriod, ...]:
        if not self.life.node or self.lacks_end_time:
            return self.before
        return (*self.before, *self._current_gpu_periods(self.released))

    def _current_gpu_periods(self, end: int | None) -> Iterator[GpuPeriod]:
        gpus = self.gpus
        begin = max(self.life.assigned or 0, self.recounted)
        if gpus.need is None or (end is not None and end <= begin):
            return
        resource = gpus.need.amounts[0][0] if gpus.need.amounts else ""
        for claim, amount in (("", gpus.own), *gpus.shared):
            if amount:
                yield GpuPeriod(begin, end, amount, self.life.node, gpus.model, resource, claim)


_STAGE_COUNT: Final = len(LifeStage)


def _zero_counts_by_stage() -> list[int]:
    return [0] * _STAGE_COUNT


class PodCounts(msgspec.Struct, array_like=True, gc=False):
    """A job's numbers of Pods and of their unshared GPUs, by stage.

    `placed` and `ran` count the Pods that were bound and that started. `running` includes those that have
    succeeded. `shared` maps each shared claim to its GPUs and its Pods per stage. `undated` is set if some
    Pod's end time is unknown.
    """

    pods: list[int] = msgspec.field(default_factory=_zero_counts_by_stage)
    own: list[Gpus] = msgspec.field(default_factory=_zero_counts_by_stage)
    shared: dict[str, tuple[Gpus, list[int]]] = {}
    placed: int = 0
    ran: int = 0
    running: int = 0
    undated: bool = False

    def add(self, pod: TrackedPod) -> None:
        life = pod.life
        pod.stage = life.stage
        pod.was_bound = life.bound is not None
        pod.has_run = life.started is not None
        pod.runs = life.has_succeeded or (pod.has_run and life.has_room and not life.is_failing)
        if life.ended is not None and pod.lacks_end_time:
            self.undated = True
        self._count(pod, 1)

    def subtract(self, pod: TrackedPod) -> None:
        self._count(pod, -1)

    def _count(self, pod: TrackedPod, sign: int) -> None:
        self.pods[pod.stage] += sign
        self.own[pod.stage] += sign * pod.gpus.own
        for claim, gpus in pod.gpus.shared:
            users = self.shared.pop(claim)[1] if claim in self.shared else _zero_counts_by_stage()
            users[pod.stage] += sign
            if any(users):
                self.shared[claim] = gpus, users
        if pod.was_bound:
            self.placed += sign
            self.ran += sign * pod.has_run
            self.running += sign * pod.runs

    def pods_in(self, stages: slice) -> int:
        return sum(self.pods[stages])

    def gpus_in(self, stages: slice) -> Gpus:
        own = sum(self.own[stages])
        if not self.shared:
            return own
        return own + sum(gpus for gpus, users in self.shared.values() if any(users[stages]))
