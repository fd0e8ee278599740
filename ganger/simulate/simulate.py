"""Simulates a trace: its jobs arrive, wait, run and end in virtual time, with all events in the log."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from ganger.domain.errors import GangerError
from ganger.domain.events import Event, GroupAttempted, SchedulerConfigured
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.interpreting.job_life import JobLifecycle
from ganger.report.totals import percentile
from ganger.simulate.job_controller import JobController, SimulatedJob, ascending_uids
from ganger.simulate.trace_jobs import TraceJob, priority_class_manifest
from ganger.simulate.traces import Trace
from ganger.worker.batch import Batch
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker

ACTOR = "trace"

ProgressCallback = Callable[[int, int], None]
"""Called with the number of arrived jobs, and of all jobs."""


@dataclass(frozen=True)
class WaitPercentiles:
    """Waiting times of the gangs that started, in microseconds: nearest-rank percentiles."""

    p50_us: int
    p95_us: int
    max_us: int


@dataclass(frozen=True)
class SimulationSummary:
    """The result of a trace. `skipped` jobs never started in the trace and were left out.

    `longest` is the subject of the gang that waited longest, `first_rejection` the position of its first
    refused attempt (None if it was never refused). `gpu_permille` is the used part of the GPU time from the
    first event to the last, in thousandths; None without GPUs.
    """

    nodes: int
    jobs: int
    skipped: int
    gangs: int
    gangs_started: int
    pods_bound: int
    attempts: int
    rejected: int
    waits: WaitPercentiles | None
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
    progress: ProgressCallback | None = None,
) -> SimulationSummary:
    """Simulate a trace in an empty cluster until its last job ends. `nodes` limits the node count.

    The trace must have valid names, as `with_valid_names` gives them.
    Jobs arrive `speedup` times as fast as in the trace and run as long as there. Raises a GangerError if the
    cluster has events.
    """
    require_empty_cluster(cluster)
    used_nodes = trace.nodes[:nodes]
    jobs = [job for job in trace.jobs if job.duration_s is not None]
    simulation = _Simulation(cluster, clock)
    start_us = VIRTUAL_START_US if trace.start_s is None else trace.start_s * SECOND
    clock.advance_to(start_us)
    if config is not None and (config := config.for_scheduler(DEFAULT_SCHEDULER)) != cluster.state.config:
        cluster.append([config], actor=ACTOR)
    priorities = sorted({job.priority for job in jobs})
    cluster.apply([*used_nodes, *map(priority_class_manifest, filter(None, priorities))], actor=ACTOR)
    for number, job in enumerate(jobs, 1):
        simulation.advance_to_arrival(start_us + job.submit_s * SECOND // speedup)
        simulation.submit_job(job, may_be_victim=job.priority < priorities[-1])
        if progress is not None:
            progress(number, len(jobs))
    simulation.run_until(None)
    return simulation.build_summary(
        start_us, nodes=len(used_nodes), jobs=len(jobs), skipped=len(trace.jobs) - len(jobs)
    )


def require_empty_cluster(cluster: Cluster) -> None:
    if cluster.state.position:
        raise GangerError(
            f"cluster {cluster.log.stream!r} is not empty; simulate in a new one with `--cluster NAME`"
        )


class _Simulation(JobController[SimulatedJob]):
    def __init__(self, cluster: Cluster, clock: VirtualClock) -> None:
        super().__init__(Worker(cluster), clock)
        self._cluster, self._uids = cluster, ascending_uids()
        self._manifests: dict[str, dict[str, Any]] = {}
        """Of the Pods that have not ended, by key."""
        self._gangs: dict[str, JobLifecycle] = {}
        self._first_rejection: dict[str, int] = {}
        self._bound = self._rejected = 0
        cluster.listen(self._count_rejections)

    def submit_job(self, job: TraceJob, *, may_be_victim: bool) -> None:
        manifests = job.manifests()
        simulated = SimulatedJob(JobLifecycle(self._clock.now()), job.min_count if job.is_gang else 1, 0)
        if job.is_gang:
            self._gangs[f"PodGroup/{job.namespace}/{job.name}"] = simulated.life
        elif may_be_victim:  # only an owner makes a single Pod and its successor one job
            uid = f"{job.namespace}-{job.name}"
            owner = {
                "apiVersion": "batch/v1",
                "kind": "Job",
                "name": job.name,
                "uid": uid,
                "controller": True,
            }
            manifests[0]["metadata"]["ownerReferences"] = [owner]
        for pod in (each for each in manifests if each["kind"] == "Pod"):
            key = f"{job.namespace}/{pod['metadata']['name']}"
            self._job_of[key], self._manifests[key] = simulated, pod
        self._create_objects(manifests)

    def _create_objects(self, manifests: list[dict[str, Any]]) -> None:
        cluster = self._cluster
        batch = Batch(cluster.state, cluster.manifest_at, now=self._clock.now(), new_uid=self._uids.__next__)
        for manifest in manifests:
            batch.apply(manifest, namespace=None)
        cluster.append(batch.payloads, actor=ACTOR)

    def build_summary(self, start_us: int, *, nodes: int, jobs: int, skipped: int) -> SimulationSummary:
        end = max(self._cluster.state.at, start_us)
        waits = {
            gang: sum(life.wait_durations(end))
            for gang, life in self._gangs.items()
            if life.started is not None
        }
        longest, ordered = (
            max(waits, key=lambda gang: (waits[gang], gang), default=None),
            sorted(waits.values()),
        )
        allocated, allocatable = self.use.gpu_time_until(end)
        return SimulationSummary(
            nodes=nodes,
            jobs=jobs,
            skipped=skipped,
            gangs=len(self._gangs),
            gangs_started=len(waits),
            pods_bound=self._bound,
            attempts=self.attempts,
            rejected=self._rejected,
            waits=WaitPercentiles(percentile(ordered, 50), percentile(ordered, 95), ordered[-1])
            if waits
            else None,
            longest=longest,
            first_rejection=None if longest is None else self._first_rejection.get(longest),
            gpu_permille=allocated * 1000 // allocatable if allocatable else None,
            span_us=end - start_us,
        )

    def _count_rejections(self, _: State, events: Sequence[Event]) -> None:
        for event in events:
            if isinstance(event.payload, GroupAttempted) and event.payload.outcome != "scheduled":
                self._rejected += 1
                self._first_rejection.setdefault(event.payload.entity, event.position)

    def _recreate_pods(self, keys: list[str]) -> None:
        self._create_objects([self._manifests[key] for key in keys])

    def _on_pod_bound(self, job: SimulatedJob, key: str) -> None:
        self._bound += 1

    def _on_pod_ended(self, job: SimulatedJob, key: str) -> None:
        del self._manifests[key]
