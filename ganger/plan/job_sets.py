"""The sets of jobs that a goal judges apart, so that one set cannot hide the waits of another.

The *counted* jobs are those for which the varied nodes are bought: the jobs with GPUs that can use them. If
these nodes or all jobs have no GPUs, they are the jobs without GPUs that can use them. The jobs *elsewhere*
can run only on other nodes, or have GPUs while the counted jobs have none. They must meet the goal, too.
The remaining jobs have no GPUs. They use capacity in each run, but their waits decide nothing.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.state.stored_manifests import read_node
from ganger.interpreting.gpus.cards import filter_gpu_resources, node_cards
from ganger.interpreting.quota.objects import KueueWorkload, QuotaObjects
from ganger.interpreting.quota.stop_reasons import cluster_queue_of
from ganger.plan.load import Load, LoadJob
from ganger.plan.node_pool import any_pod_selects_node_name
from ganger.plan.queues.objects import quota_objects_over_time
from ganger.plan.run import RunFigures
from ganger.plan.waits import (
    GroupWaits,
    PodWaits,
    PodWaitTracker,
    WaitSeconds,
    summarize_waits,
    waits_by_group,
)
from ganger.plan.withdrawals import Withdrawn


class JobSets(NamedTuple):
    """Indexes into `Load.jobs`, split by how a wait goal treats the jobs (see the module docstring)."""

    counted: tuple[int, ...]
    elsewhere: tuple[int, ...]
    without_gpus: tuple[int, ...]
    counts_gpu_jobs: bool
    """Whether the counted jobs are those with GPUs."""
    nodes_have_gpus: bool


class SetWaits(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The wait statistics of one set of jobs in a simulation."""

    jobs: int
    never_started: int
    wait_seconds: WaitSeconds
    pod_waits: PodWaits = PodWaits()
    groups: tuple[GroupWaits, ...] = ()
    """The waits of each namespace, queue or size. The JSON has them only with `--by`."""
    withdrawn: Withdrawn = Withdrawn()


class GoalRun(RunFigures, frozen=True, kw_only=True, rename="camel"):
    """A simulation's result with separate waits for each set of jobs that a goal judges."""

    counted: SetWaits
    """The jobs for which the varied nodes are bought: usually, the jobs with GPUs that can use them."""
    elsewhere: SetWaits
    """The jobs that must meet the goal, too: usually, those that can run only on other nodes."""
    without_gpus: SetWaits
    """The remaining jobs. They use capacity, but their waits decide nothing."""


def split_jobs_for_goal(load: Load, pool: Sequence[int]) -> JobSets:
    """Split jobs by GPU use and by whether they can run on `pool`, the nodes whose number varies."""
    nodes = [read_node(msgspec.Raw(load.nodes[each].manifest)) for each in pool]
    can_use = (
        [True] * len(load.jobs) if len(pool) == len(load.nodes) else list(_can_use_nodes_per_job(load, nodes))
    )
    have_gpus = list(load.has_gpus_per_job())
    jobs = list(enumerate(zip(have_gpus, can_use, strict=True)))
    nodes_have_gpus = node_cards(nodes[0].labels, nodes[0].allocatable, load.gpu_resources).total > 0
    nodes_have_gpus |= any(has and can for _, (has, can) in jobs)
    any_gpu_job = any(have_gpus)
    counts_gpu_jobs = nodes_have_gpus and any_gpu_job
    counted, elsewhere, others = list[int](), list[int](), list[int]()
    for number, (has, can) in jobs:
        is_counted = can and has == counts_gpu_jobs
        (counted if is_counted else elsewhere if has == any_gpu_job else others).append(number)
    return JobSets(tuple(counted), tuple(elsewhere), tuple(others), counts_gpu_jobs, nodes_have_gpus)


def _can_use_nodes_per_job(load: Load, nodes: Sequence[NodeFacts]) -> Iterator[bool]:
    """Yield for each job whether a Pod of it can run on `nodes`. In a GPU job, only GPU Pods count."""
    shapes = load.pod_shapes_by_template()
    different = nodes if any_pod_selects_node_name(load) else nodes[:1]
    fits = {number: any(fits_if_empty(node, shape) for node in different) for number, shape in shapes.items()}
    with_gpus = {
        number for number, shape in shapes.items() if filter_gpu_resources(shape.requests, load.gpu_resources)
    }
    versions = [objects for _, objects in quota_objects_over_time(load)] if load.queues else []

    @cache
    def queue_has_flavors(namespace: str, local_queue: str, queue: str, template: int) -> bool:
        asked = {name for name, _ in shapes[template].requests}
        found = (
            _has_flavors_for_nodes(each, namespace, local_queue, queue, asked, nodes) for each in versions
        )
        answers = [each for each in found if each is not None]
        return any(answers) or not answers

    def template_can_use_nodes(job: LoadJob, template: int) -> bool:
        if job.workload is None or not fits[template]:
            return fits[template]
        return queue_has_flavors(job.namespace, job.workload.local_queue, job.queue, template)

    for job in load.jobs:
        templates = {each.template for each in (*job.pods, *job.later)}
        yield any(template_can_use_nodes(job, each) for each in templates & with_gpus or templates)


def _has_flavors_for_nodes(
    objects: QuotaObjects,
    namespace: str,
    local_queue: str,
    queue: str,
    requested: set[str],
    nodes: Sequence[NodeFacts],
) -> bool | None:
    """Return whether a job's ClusterQueue has matching flavors for `nodes`; None if it has no queue."""
    workload = KueueWorkload(namespace=namespace, name="", queue=local_queue)
    cluster_queue = cluster_queue_of(objects, workload) if local_queue else objects.cluster_queues.get(queue)
    if cluster_queue is None:
        return None
    suitable = {
        name
        for name, flavor in objects.flavors.items()
        if any(flavor.node_labels.items() <= node.labels.items() for node in nodes)
    }
    return all(
        suitable.intersection(each.flavors) for each in cluster_queue.groups if requested & {*each.resources}
    )


def load_with_only_jobs(load: Load, numbers: Sequence[int]) -> Load:
    """Return `load` with only the jobs at these indexes, which must ascend."""
    return replace(load, jobs=tuple(load.jobs[each] for each in numbers))


def waits_of_job_set(
    load: Load, numbers: Sequence[int], waits: Mapping[int, int], by: str, owed: PodWaitTracker | None = None
) -> SetWaits:
    """Summarize the waits of the jobs at the indexes `numbers`. `waits` has each started job's, in µs."""
    some = load_with_only_jobs(load, numbers)
    waits_by_index = {index: waits[number] for index, number in enumerate(numbers) if number in waits}
    groups = waits_by_group(some, waits_by_index, by)
    names = [job.name for job in load.jobs]
    not_started = (job for index, job in enumerate(some.jobs) if index not in waits_by_index)
    deleted = [unstarted_job_wait_us(load, job) for job in not_started if job.deleted_after_us is not None]
    return SetWaits(
        jobs=sum(each.jobs for each in groups),
        never_started=sum(each.never_started for each in groups),
        wait_seconds=summarize_waits(
            [(waits_by_index[n], gpus) for n, gpus in enumerate(some.gpus_per_job()) if n in waits_by_index]
        ),
        pod_waits=PodWaits() if owed is None else owed.summarize_pod_waits(names, frozenset(numbers)),
        groups=groups,
        withdrawn=Withdrawn(len(deleted), round(max(deleted, default=0) / SECOND, 3)),
    )


def unstarted_job_wait_us(load: Load, job: LoadJob) -> int:
    """The microseconds until a job that never started was deleted, or the record ended; 0 if unknown."""
    end = load.end_us if job.deleted_after_us is None else job.submitted_us + job.deleted_after_us
    return 0 if end is None else max(end - max(job.submitted_us, load.begin_us) + job.delay_us, 0)
