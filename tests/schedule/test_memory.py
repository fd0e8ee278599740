"""What a scheduler keeps does not grow with the Pods and Jobs that have ended."""

import asyncio
import gc
import re
from collections import Counter
from types import FunctionType, ModuleType
from weakref import WeakSet

import pytest

from ganger.api.monitoring.job_metrics import JobMetrics
from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.nodes import node_columns, node_usage
from ganger.domain.queue import queue
from ganger.domain.state import stored_manifests
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.gpu import policy_state
from ganger.domain.state.state import State
from ganger.interpreting.admission import check_stored
from ganger.interpreting.gpus import counts as gpu_counts
from ganger.interpreting.workloads.jobs import owner_lookup
from ganger.interpreting.workloads.queues.kueue import reading
from ganger.schedule import status_reporter
from ganger.schedule.api_requests import ServerAnswer
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.store.log_reader import LogReader
from ganger.why.checks.runner import headline_text_for
from support.objects import submitted_jobs
from support.running.binding_world import BindingWorld

FIXED_SIZES = (
    (stored_manifests, "_REMEMBERED_SPECS"),
    (check_stored, "_MAX_CACHED_DIGESTS"),
    (gpu_counts, "_MAX_CACHED"),
    (node_columns, "_MAX_MEMOIZED"),
    (node_usage, "_MOST_CACHES"),
    (policy_state, "_CACHES"),
)
"""Caches that hold a few megabytes at most. A test has too few Jobs to fill them."""

WAITING_JOB = re.compile(rb'ganger_unstarted_jobs\{.*outlook="(?!idle)')
"""A CronJob that waits for its schedule is idle."""


def scrape(world, metrics):
    reading.kueue_reading(world.state)
    return asyncio.run(metrics.prometheus_text(lambda *_: True))


def run_job(world, metrics, number):
    """A gang is refused, starts when a Pod has left, succeeds, and is deleted with its Job and Workload."""
    name, server = f"job-{number}", world.server
    metadata = {"name": name, "namespace": "ns", "uid": f"uid-of-{name}"}
    owners = [
        {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": metadata["uid"], "controller": True}
    ]
    container = {"name": "c", "image": name, "resources": {"requests": {"cpu": "1", "memory": f"{number}"}}}
    template = {"spec": {"containers": [container], "restartPolicy": "Never"}}
    job = {"parallelism": 2, "template": template}
    server.put({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": job})
    workload = {"queueName": "q", "podSets": [{"name": "main", "count": 2, "template": template}]}
    server.put(
        {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": "Workload", "metadata": metadata, "spec": workload}
    )
    world.add_pod(f"{name}-rival", {"nodeName": "n"})
    for index in range(2):
        labels = {GANG_NAME: name, GANG_MINIMUM: "2"}
        world.add_pod(f"{name}-{index}", template["spec"], labels=labels, ownerReferences=owners)
    world.run(2, seconds=10)
    assert WAITING_JOB.search(scrape(world, metrics))
    server.remove("Pod", f"ns/{name}-rival")
    world.run(5, seconds=10)
    for key, pod in server.pods().items():
        assert pod["spec"]["nodeName"] == "n"
        server.edit("Pod", key, "status", phase="Succeeded")
    world.run(1)
    for kind, key in list(server.objects):
        if kind not in ("Node", "CronJob"):
            server.remove(kind, key)
    world.run(2, seconds=10)
    assert not WAITING_JOB.search(scrape(world, metrics))


def cron_job_with_cpus(name, cpus):
    made = submitted_jobs.cron_job_of(submitted_jobs.job(1, 0, schedulerName="ganger"), name, "ns")
    made["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["cpu"] = (
        cpus
    )
    return made


def count_reachable(roots, but):
    """How many objects of each type `roots` keep alive, without those behind `but`."""
    seen, found, todo = set(map(id, but)), Counter(), list(roots)
    while todo:
        if id(each := todo.pop()) not in seen and not isinstance(each, type | ModuleType | FunctionType):
            seen.add(id(each))
            found[type(each).__name__] += 1
            todo += gc.get_referents(each) + (list(each) if isinstance(each, dict) else [])
    return found


@pytest.mark.slow
@pytest.mark.parametrize("policy", [None, GpuPolicy()], ids=["kube-scheduler", "gpu"])
def test_scheduler_retains_no_objects_of_deleted_jobs(sqlite_store, monkeypatch, request, policy):
    request.addfinalizer(gc.enable)
    gc.disable()  # `ganger` sets a threshold that these Jobs do not reach
    for module, size in FIXED_SIZES:
        monkeypatch.setattr(module, size, 1)
    monkeypatch.setattr(queue, "_SPARE_ENTRIES", -100)  # a heap drops its outdated entries at once
    monkeypatch.setattr(status_reporter, "EXPLAINING_SHARE", 0)  # each refusal is explained
    world = BindingWorld(LogReader(sqlite_store, "c"), {"n": 2})
    world.server.edit("Node", "n", "status", allocatable={"cpu": "2", "memory": "1Gi", "pods": "9"})
    world.server.put(cron_job_with_cpus("fits", "2"))
    world.server.put(cron_job_with_cpus("too-large", "3"))
    world.commit([SchedulerConfigured(gpu=policy, scheduler_names=("ganger",))])
    world._actuators.append(
        status_reporter.StatusReporter(SchedulerMetrics(world.cluster), headline_text_for)
    )
    answer = world.server._answer
    world.server._answer = lambda asked: ServerAnswer(201, {}) if asked.lane == "Events" else answer(asked)
    metrics = JobMetrics([world.cluster])
    metrics.pause, metrics.patience_s = 0, 60
    copies, fork = WeakSet(), State.fork
    monkeypatch.setattr(State, "fork", lambda *state, **how: copies.add(made := fork(*state, **how)) or made)
    counts = []
    for numbers in (range(10, 12), range(12, 17)):
        for number in numbers:
            run_job(world, metrics, number)
        roots = (
            world._writer,
            world._actuators,
            metrics,
            owner_lookup.OwnerLookup.for_cluster(world.cluster).known,
            reading._TRANSLATED,
        )
        counts.append(count_reachable(roots, but=(sqlite_store, world.server, world.cluster.log)))
    assert {kind: more for kind, more in (counts[1] - counts[0]).items() if more >= 5} == {}
    assert len(copies) <= 1
    assert b"ganger_next_runs_blocked{" in scrape(world, metrics)


def test_manifest_cache_is_invalidated_when_the_log_rolls_back(sqlite_store):
    world = BindingWorld(LogReader(sqlite_store, "c"), {})
    world.add_pod("p")
    world.watch()

    def job_named(name):
        manifests = {world.state.pods["ns/p"].manifest: {"metadata": {"labels": {JOB_NAME: name}}}}
        world.cluster.manifests_at = lambda _: manifests
        lookup = owner_lookup.OwnerLookup.for_cluster(world.cluster)
        ((_, maker),) = lookup.pair_with_owners([world.state.pods["ns/p"]])
        return dict(maker.labels)[JOB_NAME]

    assert [job_named("lost"), job_named("not read")] == ["lost", "lost"]
    world.cluster._current.drop(world.cluster.position)  # as when its store goes back
    assert job_named("new") == "new"
