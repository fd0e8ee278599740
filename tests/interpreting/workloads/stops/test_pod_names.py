"""Which names the Pods of a job can have."""

import pytest

from ganger.interpreting.workloads.stops.pod_names import PodNames
from support.questions.asking import case_of

LONG = "x" * 60
PODS = {"template": {"spec": {"containers": [{"name": "main", "image": "app"}]}}}
INDEXED = {"completionMode": "Indexed", "completions": 12, **PODS}
RAY = {"headGroupSpec": PODS, "workerGroupSpecs": [{"groupName": "gpu", "replicas": 1, **PODS}]}
API_VERSIONS = {"Job": "batch/v1", "RayCluster": "ray.io/v1"}


@pytest.mark.parametrize(
    ("kind", "name", "spec", "own", "foreign"),
    [
        ("Job", "train", PODS, "train-hhllf", "train-debug"),
        ("Job", "train", INDEXED, "train-11-6j8tt", "train-12-6j8tt"),
        ("Job", LONG, INDEXED, f"{LONG[:54]}-11-6j8tt", f"{LONG[:54]}-1-6j8tt"),
        ("RayCluster", "ray", RAY, "ray-gpu-worker-6j8tt", "ray-2-gpu-worker-6j8tt"),
        ("RayCluster", LONG[:48], RAY, f"{LONG[:48]}-g-worker-6j8tt", f"{LONG[:48]}-c-worker-6j8tt"),
    ],
)
def test_names_of_own_and_foreign_pods(kind, name, spec, own, foreign):
    metadata = {"name": name, "namespace": "ml", "uid": "uid-job"}
    job = {"apiVersion": API_VERSIONS[kind], "kind": kind, "metadata": metadata, "spec": spec}
    with case_of([job], f"{kind}/ml/{name}") as case:
        names = PodNames(case.job)
    assert own in names
    assert foreign not in names
