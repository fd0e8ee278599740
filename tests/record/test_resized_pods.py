"""A Pod which is being resized takes of its node what kube-scheduler counts for it."""

from pathlib import Path

import pytest

from ganger.domain.events.envelope import canonical_json
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.trimming.trimmed_objects import decode_without_nulls
from ganger.record.writer import Keep, RecordWriter
from ganger.sources.api_server.watches import parse_pod_watch_line
from ganger.store.engine import Store
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import Manifest, node, pod
from support.running.observed import added, observed


def _requests(amount: int) -> Manifest:
    return {"resources": {"requests": {"cpu": f"{amount}m", "memory": str(amount)}}}


def _resized(where: str, desired: int, allocated: int, actual: int, reason: str = "") -> Observation:
    """A Pod with an overhead of 10, as a watch has it."""
    manifest = pod("p", node="n1", overhead={"cpu": "10m", "memory": "10"})
    manifest["metadata"] |= {"generation": 2, "resourceVersion": "1"}
    spec = _requests(desired)
    status = _requests(actual) | {"allocatedResources": _requests(allocated)["resources"]["requests"]}
    if where != "pod":
        spec = {f"{where}s": [{"name": "c", "restartPolicy": "Always", **spec}]}
        status = {f"{where}Statuses": [{"name": "c", **status}]}
    manifest["spec"] |= spec
    manifest["status"] = status | {"conditions": [{"type": "PodResizePending", "reason": reason}]}
    found = parse_pod_watch_line(b'{"type":"MODIFIED","object":%b}\n' % canonical_json(manifest))
    assert found is not None
    return found[1]


@pytest.mark.parametrize("keep", ["scheduling", "all"])
@pytest.mark.parametrize("where", ["container", "initContainer", "pod"])
def test_node_usage_follows_each_step_of_an_in_place_pod_resize(
    sqlite_store: Store, keep: Keep, where: str
) -> None:
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(VIRTUAL_START_US))
    writer = RecordWriter(cluster, "uid", keep)
    writer.write([Observation("ADDED", "", "Node", node("n1"))], {})
    for step, seen, counted in [
        ("less is desired", _resized(where, 1, 3, 3), 3),
        ("less is allocated", _resized(where, 1, 1, 3), 3),
        ("it is done", _resized(where, 1, 1, 1), 1),
        ("more is deferred", _resized(where, 5, 1, 1, "Deferred"), 5),
        ("more is infeasible", _resized(where, 5, 1, 1, "Infeasible"), 1),
        ("more is allocated, and no longer desired", _resized(where, 1, 4, 1), 4),
    ]:
        writer.write([seen], {})
        used = cluster.state.nodes.used("n1")
        assert (used["cpu"], used["memory"]) == (counted + 10, counted + 10), step
        assert writer.write([seen], {}) == [], step


def test_shrinking_pod_in_a_dump_counts_with_its_allocated_resources(tmp_path: Path) -> None:
    shrinks = decode_without_nulls(_resized("container", 1, 3, 3).object)
    with observed(tmp_path, added(node("n1"), shrinks), listed=True) as cluster:
        assert cluster.state.nodes.used("n1")["cpu"] == 13
