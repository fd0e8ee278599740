"""One run of a load, and its figures."""

from collections.abc import Callable, Mapping, Sequence

import msgspec

from ganger.domain.log import events as ev
from ganger.plan.load import Job, Load, Node
from ganger.plan.pod_waits import OwedNodes, PodWaits
from ganger.plan.queues.admissions import was_admitted
from ganger.plan.queues.jobs import without_loose_gangs
from ganger.plan.running import Running
from ganger.plan.waits import GroupWaits, WaitSeconds, groups_of, wait_seconds
from ganger.plan.withdrawals import Withdrawn


class Run(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What came of `jobs` under `policy` with so many `nodes`.

    `gpu_use` is the used part of the GPU time from the run's first event to its last; None without any.
    With `nodes_as_recorded`, the nodes came and went, and there were at most so many.
    `preemptions` counts each time at which Kueue or the scheduler took Pods from a job.
    """

    policy: str
    nodes: int
    jobs: int
    never_started: int
    gpu_use: float | None
    wait_seconds: WaitSeconds
    attempts: int
    queues: str | None = None
    preemptions: int = 0
    pod_waits: PodWaits = PodWaits()
    groups: tuple[GroupWaits, ...] = ()
    withdrawn: Withdrawn = Withdrawn()
    nodes_as_recorded: bool = False


def run_load(
    load: Load,
    nodes: Sequence[Node],
    config: ev.SchedulerConfigured,
    *,
    policy: str,
    count: int,
    by: str = "queue",
    on_end: Callable[[Mapping[int, int], OwedNodes], None] = lambda _waits, _owed: None,
) -> Run:
    """`policy` and `count` only name the run. Its `groups` are `by` namespace, queue or size.

    `on_end` gets the microseconds that each job has waited until its start, by its index in `load.jobs`.
    """
    load = load if config.gpu is not None else without_loose_gangs(load)
    running = Running(load, nodes, config)
    for number, job in sorted(enumerate(map(_as_it_comes, load.jobs)), key=lambda each: each[1].submitted_us):
        # Nothing is decided before the Pods that are in place have taken their nodes.
        if job.submitted_us > load.begin_us or (job.submitted_us == load.begin_us and not job.is_in_place):
            running.await_arrival(job.submitted_us)
        running.submit(job, number)
    allocated, allocatable = running.use.until(running.finish())
    waits = running.waits
    on_end(waits, running.owed)
    jobs = sum(not job.is_in_place for job in load.jobs)
    return Run(
        policy=policy,
        nodes=count,
        jobs=jobs,
        never_started=jobs - len(waits),
        gpu_use=round(allocated / allocatable, 3) if allocatable else None,
        wait_seconds=wait_seconds([(waits[n], gpus) for n, gpus in enumerate(load.gpus()) if n in waits]),
        groups=groups_of(load, waits, by),
        attempts=running.attempts,
        withdrawn=running.withdrawals.result,
        preemptions=running.preemptions,
        pod_waits=running.owed.waits([job.name for job in load.jobs]),
    )


def _as_it_comes(job: Job) -> Job:
    if job.workload is None or was_admitted(job):
        return job
    return msgspec.structs.replace(job, submitted_us=job.created_us)
