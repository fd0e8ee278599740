"""A Pod of a job: when it got its node, ran and ended, and which GPUs it had meanwhile.

All times follow one rule, that of `SeenTime.log_or_object_time`. Where no recorder saw them, they come from
the objects:

- A Pod has its node from its condition `PodScheduled` until its last `finishedAt`, and runs from `startTime`.
- Without a `finishedAt`, it ends with its Job, or when its successor was created.
- A Pod on a deleted node counts until Kubernetes removes it.
- A service that is older than the source waits from the creation of its oldest Pod.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.gpus.counts import NO_GPUS, PodGpus
from ganger.domain.gpus.fractions import GpuFraction
from ganger.domain.log.events import PodTimes
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.owners import OwnerMetadata
from ganger.domain.workloads.reporters.kubelet import container_reports
from ganger.domain.workloads.stops.merging import PodRun
from ganger.report.rows import LOG_DELAY_US, GpuPeriod

_ADMISSION_GATE: Final = "kueue.x-k8s.io/admission"


class SeenTime(NamedTuple):
    """The time when the log recorded a change, and the delay (`slack`) beyond which it counts as late."""

    at: int
    slack: int = LOG_DELAY_US

    def log_or_object_time(self, own: int | None) -> int:
        """Return the log's finer time, or the object's own timestamp if the log saw the change late."""
        return own if own is not None and own < self.at - self.slack else self.at


GATED, PENDING, ON_NODE, SUCCEEDED, OVER = STAGES = range(5)
"""Of a Pod. One that is OVER has failed, or is being deleted without a node."""

_NO_TIMES: Final = PodTimes()
_ENDED: Final = {"Succeeded": SUCCEEDED, "Failed": OVER}


class PodLife(msgspec.Struct, array_like=True, gc=False):
    """The lifecycle times and GPU usage of one Pod.

    It uses `gpus` from `charged` until `released`; `before` has its earlier usage. `released` is None for a
    Pod first seen after its end, until its job estimates a time. `is_exact`: that time is the Pod's
    `finishedAt`. `preempted`: when it became a victim. `is_leaving`: it failed or is being deleted.
    `may_not_have_run`: it failed before it was seen running. `is_failing`: a main container is down after a
    failure. `cannot_start`: also, none has ever started. `run` has its end and the signs of its stops.
    """

    maker: OwnerMetadata
    created: int
    run: PodRun
    group: str | None = None
    fraction: GpuFraction | None = None
    stage: int = OVER
    gpus: PodGpus = NO_GPUS
    node: str = ""
    bound: int | None = None
    started: int | None = None
    preempted: int | None = None
    is_leaving: bool = False
    may_not_have_run: bool = False
    charged: int = 0
    released: int | None = None
    is_exact: bool = False
    before: tuple[GpuPeriod, ...] = ()
    is_failing: bool = False
    cannot_start: bool = False

    @property
    def runs_or_succeeded(self) -> bool:
        return self.started is not None and self.stage <= SUCCEEDED and not self.is_failing

    @property
    def lacks_end_time(self) -> bool:
        return self.stage > ON_NODE and self.released is None and bool(self.node)

    def update_from_pod(self, pod: Pod, seen: SeenTime, times: PodTimes | None = None) -> None:
        was_seen, times = self.stage <= ON_NODE, times or _NO_TIMES
        self.is_leaving = pod.phase == "Failed" or pod.deletion is not None
        if pod.node is None:
            self.set_gpus(self.gpus, seen.at)  # its binding may have failed
            self.node, self.bound = "", None
            waits = GATED if _ADMISSION_GATE in pod.spec.gates else PENDING
            self.stage = OVER if self.is_leaving or pod.terminal else waits
            return
        self.node, self.stage = pod.node, _ENDED.get(pod.phase, ON_NODE)
        if self.started is None:
            self._update_start_times(pod, seen, times.scheduled)
        if self.stage > ON_NODE and self.released is None and (was_seen or times.finished is not None):
            self.released, self.is_exact = seen.log_or_object_time(times.finished), times.finished is not None
        if self.run.ended is None and (self.is_leaving or self.stage > ON_NODE):
            self._end_run(pod, seen.log_or_object_time(times.finished))

    def _end_run(self, pod: Pod, finished: int) -> None:
        if pod.deletion is not None and (self.stage == ON_NODE or pod.deletion.at <= finished):
            self.run.end(pod.deletion.at, was_deleted=True)
        else:
            self.run.end(finished, has_succeeded=self.stage == SUCCEEDED and pod.disruption is None)

    def current_run(self) -> PodRun:
        """Return `run`, after giving it the Pod's node and start."""
        self.run.node = self.node
        self.run.bound = self.bound
        self.run.started = self.started
        return self.run

    def _update_start_times(self, pod: Pod, seen: SeenTime, scheduled: int | None) -> None:
        """Set when the Pod was bound and started, using its `startTime` if the log missed the start."""
        phase, start_time = pod.phase, pod.started_us
        if (phase == "Failed" and self.may_not_have_run) or (phase == "Running" and self.cannot_start):
            return
        self.may_not_have_run = phase == "Failed"
        has_run = phase in ("Running", "Succeeded") or (phase == "Failed" and start_time and not pod.deletion)
        if self.bound is None or self.bound == seen.at:
            taken = seen.log_or_object_time(
                pod.created_us if start_time is None and has_run and self.bound is None else start_time
            )
            scheduled = min(
                seen.log_or_object_time(scheduled), pod.condition.since if pod.condition else seen.at
            )
            self.bound = max(self.created, min(taken, scheduled))
            self.started, self.charged = max(self.bound, taken) if has_run else None, self.bound
        elif has_run:
            self.started = seen.at if phase == "Running" else max(self.bound, start_time or 0)

    def update_from_container_status(self, status: Mapping[str, Any], *, has_job_started: bool) -> None:
        """Note failing containers. A Pod that was rejected, or whose containers never began, has not run.

        A Pod whose containers the runtime cannot start has the phase Running while the kubelet tries again.
        `status` is empty once the trouble is over.
        """
        main = [each for each in container_reports(status) if not each.is_init]
        ends = (end for each in main for end in (each.failure, each.before) if end is not None)
        has_begun = any(each.is_running or (each.has_ended and not each.failure) for each in main)
        has_begun = has_begun or any(end.began for end in ends)
        self.is_failing = any(
            not each.is_healthy(each.failure.ended) if each.failure else each.waits for each in main
        )
        self.cannot_start = self.is_failing and not (has_begun or has_job_started)
        if self.cannot_start or (self.may_not_have_run and (main or status.get("reason")) and not has_begun):
            self.started = None

    def set_gpus(self, gpus: PodGpus, at: int) -> None:
        if self.node and self.stage == ON_NODE:
            self.before += tuple(self._current_gpu_periods(at))
            self.charged = at
        self.gpus = gpus

    def gpu_usage_periods(self) -> tuple[GpuPeriod, ...]:
        if not self.node or self.lacks_end_time:
            return self.before
        return (*self.before, *self._current_gpu_periods(self.released))

    def _current_gpu_periods(self, end: int | None) -> Iterator[GpuPeriod]:
        gpus = self.gpus
        if gpus.need is None or (end is not None and end <= self.charged):
            return
        resource = gpus.need.amounts[0][0] if gpus.need.amounts else ""
        for claim, amount in (("", gpus.own), *gpus.shared):
            if amount:
                yield GpuPeriod(self.charged, end, amount, self.node, gpus.model, resource, claim)
