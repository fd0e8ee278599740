"""The simulated kubelet never contradicts what a manifest has said of a Pod."""

from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.state.stored_manifests import RUN_SECONDS
from support.objects.build import VIRTUAL_START_US, node, pod
from support.objects.memory_clusters import MemoryCluster

PHASES = ("Pending", "Running", "Succeeded", "Failed", "Unknown")
SECONDS = st.integers(-100, 100)


def _time(seconds: int) -> str:
    return rfc3339(VIRTUAL_START_US + seconds * SECOND)


STATED = st.fixed_dictionaries(
    {"phase": st.sampled_from(PHASES)},
    optional={
        "node": st.sampled_from(["n", "gone"]),
        "startTime": SECONDS.map(_time),
        "deletionTimestamp": SECONDS.map(_time),
        "deletionGracePeriodSeconds": st.sampled_from([0, 5, 30, 600]),
        "finalizers": st.just(["example.com/held"]),
        "terminationGracePeriodSeconds": st.sampled_from([0, 5, 30, 600]),
        "runSeconds": st.sampled_from(["1", "60"]),
    },
)


def _manifest(stated: dict[str, Any]) -> dict[str, Any]:
    grace = stated.get("terminationGracePeriodSeconds")
    spec = {} if grace is None else {"terminationGracePeriodSeconds": grace}
    annotations = {RUN_SECONDS: stated["runSeconds"]} if "runSeconds" in stated else None
    made = pod("a", node=stated.get("node"), annotations=annotations, **spec)
    for field in ("deletionTimestamp", "deletionGracePeriodSeconds", "finalizers"):
        if field in stated:
            made["metadata"][field] = stated[field]
    return {**made, "status": {each: stated[each] for each in ("phase", "startTime") if each in stated}}


@given(STATED, st.lists(st.integers(1, 700), max_size=4))
def test_simulated_kubelet_never_contradicts_the_pod_manifest(
    stated: dict[str, Any], waits: list[int]
) -> None:
    cluster = MemoryCluster(node("n"), _manifest(stated))
    first = cluster.stored("Pod", "default/a")
    assert first is not None
    for seconds in [0, *waits]:
        cluster.now += seconds * SECOND
        found = cluster.run_kubelet_and_controllers().stored("Pod", "default/a")
        if found is None:
            assert parse_rfc3339(first["metadata"]["deletionTimestamp"]) <= cluster.now
            assert "finalizers" not in stated
            return
        assert found["metadata"] == first["metadata"]
        assert found["spec"] == first["spec"]
        assert found["status"].get("startTime") == stated.get("startTime", found["status"].get("startTime"))
        phase = found["status"]["phase"]
        if phase != stated["phase"]:  # a Pod begins as Pending, and succeeds when its annotation says so
            assert (stated["phase"], phase) == ("Pending", "Running") or "runSeconds" in stated
            assert phase in ("Running", "Succeeded")
            assert first["spec"]["nodeName"] == "n"
            assert "deletionTimestamp" not in first["metadata"]
