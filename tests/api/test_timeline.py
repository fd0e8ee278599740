"""The cluster over time."""

import pytest

from ganger.domain.kube.times import SECOND
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, GROUPS, NODES, PODS, Api


@pytest.fixture
def moved(api: Api) -> Api:
    """A gang that has started, and ten seconds later a Pod that waits."""
    api.post(NODES, node("n1", gpu=8))
    api.post(GROUPS, group("g", 1))
    api.post(PODS, pod("g-0", gpu=6, cpu="500m", memory="1Gi", group="g"))
    api.settle()
    api.clock.advance_to(api.clock.now() + 10 * SECOND)
    api.post(PODS, pod("big", gpu=4))
    api.settle()
    return api


def test_timeline_samples_resource_use_and_job_counts_at_even_steps(moved: Api) -> None:
    found = moved.get(f"{GANGER_V1}/timeline?points=3")

    assert found["stepSeconds"] == 5
    assert [each["time"][17:19] for each in found["moments"]] == ["00", "05", "10"]
    last = found["moments"][-1]
    assert last["position"] == moved.served.log.head().position
    assert last["resources"]["nvidia.com/gpu"] == {"allocatable": 8, "inUse": 6, "waiting": 4}
    assert last["resources"]["cpu"]["inUse"] == 500
    assert last["resources"]["memory"]["inUse"] == 1 << 30
    assert (last["gangs"], last["pods"]) == ({"running": 1, "waiting": 0}, {"running": 1, "waiting": 1})
    assert moved.get(f"{GANGER_V1}/state?at={last['position']}")


def test_timeline_of_a_pod_lists_its_attempts_and_the_jobs_using_its_gpus(moved: Api) -> None:
    found = moved.get(f"{GANGER_V1}/timeline?object=pod/big")

    assert found["object"] == "Pod/default/big"
    assert [each["outcome"] for each in found["attempts"]] == ["unschedulable"]
    (held,) = found["held"]
    assert held["object"] == "PodGroup/default/g"
    assert (held["resource"], held["amount"], held["until"]) == ("nvidia.com/gpu", "6", None)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("query", "code", "told"),
    [
        pytest.param("from=x", 400, 'from: Invalid value: "x": must be a position', id="no such moment"),
        pytest.param("to=99", 410, "position 99 is in the future", id="the future"),
        pytest.param("from=5&to=1", 400, "is before the start", id="backwards"),
        pytest.param("points=1", 400, "points", id="too few"),
        pytest.param("object=pod/a/b/c", 400, 'object: Invalid value: "pod/a/b/c"', id="no object"),
        pytest.param("object=pod/none", 404, '"none" not found', id="no such object"),
    ],
)
def test_timeline_rejects_invalid_ranges_points_and_unknown_objects(
    moved: Api, query: str, code: int, told: str
) -> None:
    found, _, message = moved.refused("GET", f"{GANGER_V1}/timeline?{query}")

    assert found == code
    assert told in message
