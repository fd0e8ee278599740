"""Kueue's objects are trimmed to the fields that the quota model needs."""

import gzip
import json

import pytest

from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading
from ganger.interpreting.workloads.read_kinds.field_selection import pick_declared_fields
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE
from support.paths import DATA
from support.questions.asking import case_of

NAMED = DATA / "saved_clusters" / "quota" / "named"
GPU = "nvidia.com/gpu"


def recorded(case):
    return json.loads(gzip.decompress((NAMED / case / "after.json.gz").read_bytes()))["items"]


def named(objects, kind, part):
    return next(each for each in objects if each["kind"] == kind and part in each["metadata"]["name"])


def read(objects, part):
    with case_of(objects, "Job/any/train") as case:
        return next(one for key, one in kueue_reading(case.state).objects.workloads.items() if part in key)


def test_cluster_queue_status_counters_are_trimmed_from_the_log():
    queue = named(recorded("own-queue-full"), "ClusterQueue", "-a")

    def with_figures(number):
        figures = {
            "pendingWorkloads": number,
            "flavorsUsage": [number],
            "fairSharing": {"weightedShare": number},
        }
        return pick_declared_fields(CLUSTER_QUEUE, {**queue, "status": queue["status"] | figures})

    assert with_figures(1) == with_figures(2)


@pytest.mark.parametrize(
    ("case", "resources"),
    [("limitrange-default", {"cpu", "memory", GPU}), ("excluded-resource", {"cpu", GPU})],
)
def test_workload_requests_are_derived_without_status_resource_requests(case, resources):
    objects = recorded(case)
    said = read(objects, "train").pod_sets
    del named(objects, "Workload", "train")["status"]["resourceRequests"]
    assert read(objects, "train").pod_sets == said
    assert said[0].requests.keys() == resources


def test_reclaimable_pods_use_no_quota():
    objects = recorded("own-queue-full")
    before = read(objects, "old")
    count = before.pod_sets[0].count
    named(objects, "Workload", "old")["status"]["reclaimablePods"] = [{"name": "main", "count": 1}]
    left = {pair: amount // count * (count - 1) for pair, amount in before.reservation.usage.items()}
    assert read(objects, "old").reservation.usage == left
