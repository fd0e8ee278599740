"""Kueue releases whole slices only. The saved LeaderWorkerSet has 3 workers, of which one is gated."""

import gzip
import json

import pytest

from support.paths import DATA
from support.questions.asking import answer, codes


@pytest.mark.parametrize(("size", "status"), [(2, "blocks"), (3, "waits"), (0, "waits")])
def test_gated_pod_blocks_if_pod_set_is_no_multiple_of_the_slice_size(size, status):
    saved = (DATA / "saved_clusters/queues/slice-remainder.json.gz").read_bytes()
    objects = json.loads(gzip.decompress(saved))["items"]
    [workload] = (each for each in objects if each["kind"] == "Workload")
    workload["spec"]["podSets"][1]["topologyRequest"]["podSetSliceSize"] = size
    assert ("queue.notReleased", status) in codes(answer(objects, "LeaderWorkerSet/lab/chat"))
