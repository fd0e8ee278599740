"""The past of a job: the GPUs of its Pods that are gone, its preemptions, and the GPUs that it waited for."""

from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.domain.gpus.cards import Gpus
from ganger.domain.kube.times import SECOND
from ganger.report.pod_life import PodLife
from ganger.report.rows import Period

_TOGETHER_US: Final = 60 * SECOND
"""Pods that are preempted within this time count as one preemption, unless they were bound after it."""


class Accounts(msgspec.Struct, array_like=True, gc=False):
    """The job `wants` so many GPUs since `wants_since`."""

    preempted: list[int] = []
    allocated: list[Period] = []
    lost: list[Period] = []
    waiting: list[Period] = []
    unknown: tuple[str, ...] = ()
    wants: Gpus = 0
    wants_since: int | None = None

    def add_pod(self, pod: PodLife) -> None:
        for period in pod.periods():
            _extend(self.allocated, period)
            if pod.preempted is not None and pod.released is not None:
                _extend(self.lost, period)
        if pod.node and pod.gpus.unknown:
            self.unknown = tuple(sorted({*self.unknown, *pod.gpus.unknown}))

    def add_victim(self, pod: PodLife) -> None:
        if (at := pod.preempted) is None:
            return
        if not any(
            (pod.bound or 0) <= each and abs(at - each) < _TOGETHER_US for each in self.preempted[-3:]
        ):
            self.preempted.append(at)

    def want(self, gpus: Gpus, at: int) -> None:
        if gpus != self.wants:
            since = self.wants_since or 0
            if self.wants and since < at:
                self.waiting.append(Period(since, at, self.wants))
            self.wants, self.wants_since = gpus, max(since, at)

    def take_over(self, other: "Accounts") -> None:
        self.preempted += other.preempted
        self.allocated += other.allocated
        self.lost += other.lost
        self.unknown = tuple(sorted({*self.unknown, *other.unknown}))

    def copy(self) -> "Accounts":
        periods = [*self.allocated], [*self.lost], [*self.waiting]
        return Accounts([*self.preempted], *periods, self.unknown, self.wants, self.wants_since)


def _extend(periods: list[Period], new: Period) -> None:
    """The Pods of a gang on one node often have the same period, and then share one."""
    last = periods[-1] if periods and not new.claim else None
    if last is not None and last.node == new.node and replace(last, gpus=new.gpus) == new:
        periods[-1] = replace(new, gpus=last.gpus + new.gpus)
    else:
        periods.append(new)
