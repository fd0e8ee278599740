"""Simulates a trace: its jobs arrive, wait, run and end in virtual time, with all events in the log."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from ganger.domain.errors import GangerError
from ganger.domain.kube.gpu_names import gpu_devices_in
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import (
    Event,
    GroupAttempted,
    PodAdded,
    PodBound,
    PodUpdated,
    SchedulerConfigured,
)
from ganger.domain.state.state import State
from ganger.queries.report.waits import percentile
from ganger.replay.simulating.trace_jobs import GPU, Job, priority_class
from ganger.replay.simulating.traces import Trace
from ganger.worker.clocks import START, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.loop import Worker
from ganger.worker.schedulable import Schedulable

ACTOR = "trace"

Progress = Callable[[int, int], None]
"""Called with the number of arrived jobs, and of all jobs."""


@dataclass(frozen=True)
class Waits:
    """Waiting times of the gangs that started, in microseconds: nearest-rank percentiles."""

    p50_us: int
    p95_us: int
    max_us: int


@dataclass(frozen=True)
class SimulationSummary:
    """The result of a trace. `skipped` jobs never started in the trace and were left out.

    `longest` is the subject of the gang that waited longest, `first_rejection` the position of its first
    refused attempt (None if it was never refused). `gpu_permille` is the used part of the GPU time from the
    first arrival to the last end, in thousandths; None without GPUs.
    """

    nodes: int
    jobs: int
    skipped: int
    gangs: int
    gangs_started: int
    pods_bound: int
    attempts: int
    rejected: int
    waits: Waits | None
    longest: str | None
    first_rejection: int | None
    gpu_permille: int | None
    span_us: int


def simulate(
    cluster: Cluster,
    clock: VirtualClock,
    trace: Trace,
    *,
    nodes: int | None = None,
    speedup: int = 1,
    config: SchedulerConfigured | None = None,
    progress: Progress | None = None,
) -> SimulationSummary:
    """Run `trace` on its first `nodes` nodes (all if None) in an empty cluster, until the last job has ended.

    Jobs arrive `speedup` times as fast as in the trace and run as long as there. Raises a GangerError if the
    cluster has events.
    """
    if cluster.state.position:
        raise GangerError(
            f"cluster {cluster.log.stream!r} is not empty; simulate in a new one with `--cluster NAME`"
        )
    kept = trace.nodes[:nodes]
    jobs = [job for job in trace.jobs if job.duration_s is not None]
    tally = _Tally(jobs)
    cluster.listen(tally.observe)
    worker = Worker(cluster)
    clock.advance_to(START)
    if config is not None and (config := config.for_scheduler(DEFAULT_SCHEDULER)) != cluster.state.config:
        cluster.append([config], actor=ACTOR)
    priorities = sorted({job.priority for job in jobs} - {0})
    cluster.apply([*kept, *map(priority_class, priorities)], actor=ACTOR)
    for number, job in enumerate(jobs, 1):
        await_arrival(partial(worker.advance, clock), cluster, START + job.submit_s * SECOND // speedup)
        cluster.apply(job.manifests(), actor=ACTOR)
        if progress is not None:
            progress(number, len(jobs))
    worker.settle(clock)
    gpus = sum(int(node["status"]["allocatable"].get(GPU, 0)) for node in kept)
    return tally.summary(
        nodes=len(kept), skipped=len(trace.jobs) - len(jobs), gpus=gpus, started=START, ended=clock.now()
    )


def await_arrival(advance: Callable[[int], None], cluster: Schedulable, at: int) -> None:
    """Let time pass until a job arrives `at` that moment. `advance` does all that is due up to a time.

    Under the policy `gpu` nothing is decided before all jobs of a moment are there, so that its order counts
    among them, and not that of the trace's rows.
    """
    if cluster.state.policy is None:
        advance(at)
    elif at > cluster.clock.now():
        advance(at - 1)
        cluster.clock.advance_to(at)


class _Tally:
    """Counts jobs, waiting times and GPU time from events."""

    def __init__(self, jobs: Sequence[Job]) -> None:
        self._jobs = len(jobs)
        self._gangs = sum(job.is_gang for job in jobs)
        self._arrived: dict[str, int] = {}
        self._started: dict[str, int] = {}
        self._first_rejection: dict[str, int] = {}
        self._running: dict[str, int] = {}
        self._gpu_us = 0
        self._bound = 0
        self._attempts = 0
        self._rejected = 0

    def observe(self, state: State, events: Sequence[Event]) -> None:
        """Count `events`, which led to `state`."""
        for event in events:
            match event.payload:
                case PodAdded(group=str(group)):
                    self._arrived.setdefault(f"PodGroup/{group}", event.at)
                case GroupAttempted() as attempt:
                    self._attempts += 1
                    if attempt.outcome != "scheduled":
                        self._rejected += 1
                        self._first_rejection.setdefault(attempt.entity, event.position)
                case PodBound() as bound:
                    self._bound += 1
                    self._running[bound.pod] = event.at
                    if bound.group is not None:
                        self._started.setdefault(f"PodGroup/{bound.group}", event.at)
                case PodUpdated() as updated if (began := self._running.get(updated.key)) is not None:
                    pod = state.pods.get(updated.key)
                    if pod is not None and pod.terminal:
                        del self._running[updated.key]
                        self._gpu_us += gpu_devices_in(pod.spec.shape.requests) * (event.at - began)

    def summary(self, *, nodes: int, skipped: int, gpus: int, started: int, ended: int) -> SimulationSummary:
        """The result at the end."""
        waits = {gang: at - self._arrived[gang] for gang, at in self._started.items()}
        longest = max(waits, key=lambda gang: (waits[gang], gang), default=None)
        span = ended - started
        return SimulationSummary(
            nodes=nodes,
            jobs=self._jobs,
            skipped=skipped,
            gangs=self._gangs,
            gangs_started=len(self._started),
            pods_bound=self._bound,
            attempts=self._attempts,
            rejected=self._rejected,
            waits=_percentiles(sorted(waits.values())) if waits else None,
            longest=longest,
            first_rejection=None if longest is None else self._first_rejection.get(longest),
            gpu_permille=self._gpu_us * 1000 // (gpus * span) if gpus and span else None,
            span_us=span,
        )


def _percentiles(ordered: Sequence[int]) -> Waits:
    return Waits(p50_us=percentile(ordered, 50), p95_us=percentile(ordered, 95), max_us=ordered[-1])
