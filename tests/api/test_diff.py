import pytest

from support.objects.build import node, pod
from support.running.api_world import GANGER_V1, NODES, PODS, Api


@pytest.fixture
def moved(api: Api) -> Api:
    """A Pod that waits, and gets a node after position 1."""
    api.post(PODS, pod("a"))
    api.post(NODES, node("n1"))
    api.settle()
    return api


def test_diff_lists_object_and_queue_changes_since_a_position(moved: Api) -> None:
    found = moved.get(f"{GANGER_V1}/diff?from=1")

    assert [(each["object"], each["change"]) for each in found["objects"]] == [
        ("Node/n1", "created"),
        ("Pod/default/a", "changed"),
    ]
    assert found["lanes"] == [
        {
            "entity": "Pod/default/a",
            "before": "active",
            "after": None,
            "attemptsBefore": 0,
            "attemptsAfter": 0,
        }
    ]


def test_diff_between_identical_times_is_empty(moved: Api) -> None:
    found = moved.get(f"{GANGER_V1}/diff?from=2026-01-01T00:00:00Z&to=2026-01-01T00:00:00Z")

    assert (found["objects"], found["lanes"], found["configuration"]) == ([], [], [])


@pytest.mark.parametrize(
    ("query", "code", "told"),
    [
        pytest.param("", 400, "from", id="no moment"),
        pytest.param("from=x", 400, 'from: Invalid value: "x": must be a position', id="no such moment"),
        pytest.param("from=1&to=x", 400, 'to: Invalid value: "x"', id="no such end"),
        pytest.param("from=99", 410, "position 99 is in the future", id="the future"),
    ],
)
def test_diff_rejects_missing_invalid_or_future_positions(
    moved: Api, query: str, code: int, told: str
) -> None:
    found, _, message = moved.refused("GET", f"{GANGER_V1}/diff?{query}")

    assert found == code
    assert told in message
