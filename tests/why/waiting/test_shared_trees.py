"""A tree and the Jobs in it count once, and so do their GPUs."""

import gzip
import json

import pytest

from ganger.interpreting.gpus.cards import CARD
from ganger.why.waiting.by_cause import JobsByCause
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.paths import DATA
from support.running.observed import added, observed


def _unchanged(objects):
    return objects


def _with_pod_of_no_job(objects):
    del objects["Job", "rl-part1"]
    del objects["Pod", "rl-part1-0"]["metadata"]["ownerReferences"]
    objects["Pod", "rl-part1-0"]["metadata"]["labels"] = {}
    return objects


def _without_pods(objects):
    return {
        name: each
        for name, each in objects.items()
        if name not in [("Pod", "rl-part0-0"), ("Pod", "rl-part1-0")]
    }


def _running_below_minimum(objects):
    for index in range(2):
        pod = objects["Pod", f"rl-part{index}-0"]
        old = objects.pop(("Pod", f"old-{index}"))
        pod["spec"]["nodeName"] = old["spec"]["nodeName"]
        pod["status"] = old["status"]
    objects["CompositePodGroup", "rl"]["spec"]["schedulingPolicy"]["gang"]["minGroupCount"] = 3
    return objects


@pytest.mark.parametrize(
    ("change", "gpus"),
    [
        (_unchanged, {"rl-part0": 8, "rl-part1": 8}),
        (_with_pod_of_no_job, {"rl-part0": 8, "rl": 8}),
        (_without_pods, {"rl-part0": 8, "rl-part1": 8}),
        (_running_below_minimum, {"rl": 0}),
    ],
)
def test_list_and_metrics_count_each_pod_once(change, gpus, tmp_path):
    saved = json.loads(gzip.decompress((DATA / "stories" / "tree-of-jobs.json.gz").read_bytes()))
    objects = change({(each["kind"], each["metadata"]["name"]): each for each in saved["items"]})
    with observed(tmp_path, added(*objects.values()), listed=True) as cluster:
        listed = unstarted_jobs_overview(cluster, None, "asr").items
        measured = JobsByCause(cluster).refresh_jobs()
    assert {each.job.name: each.exact_gpus for each in listed} == gpus
    assert {each.ref.name: each.gpus // CARD for each in measured if each.ref.namespace == "asr"} == gpus
