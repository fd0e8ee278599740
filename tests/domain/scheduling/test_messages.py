import pytest

from ganger.domain.kube.messages import no_nodes_available_text

UNTOLERATED = "node(s) had untolerated taint(s)"
CORDONED = "node(s) were unschedulable"


@pytest.mark.parametrize(
    ("total", "counts", "prefilter", "text"),
    [
        pytest.param(
            12,
            {"Insufficient nvidia.com/gpu": 9, UNTOLERATED: 3},
            None,
            "0/12 nodes are available: 3 node(s) had untolerated taint(s), 9 Insufficient nvidia.com/gpu.",
            id="member of a group",
        ),
        pytest.param(
            12,
            {CORDONED: 2, "Insufficient cpu": 10},
            None,
            "0/12 nodes are available: 10 Insufficient cpu, 2 node(s) were unschedulable.",
            id="counts are sorted as text",
        ),
        pytest.param(
            9,
            {UNTOLERATED: 3, "Too many pods": 3, "Insufficient memory": 3},
            None,
            "0/9 nodes are available: 3 Insufficient memory, 3 Too many pods, 3 node(s) had untolerated "
            "taint(s).",
            id="capitals come first",
        ),
        pytest.param(
            2,
            {"Insufficient memory": 2, "Insufficient cpu": 2},
            None,
            "0/2 nodes are available: 2 Insufficient cpu, 2 Insufficient memory.",
            id="one node counts for each of its reasons",
        ),
        pytest.param(
            4,
            {},
            "pod affinity terms conflict",
            "0/4 nodes are available: pod affinity terms conflict.",
            id="PreFilter refused",
        ),
        pytest.param(
            6,
            {
                "Too many pods": 1,
                "Insufficient memory": 1,
                "Insufficient cpu": 4,
                UNTOLERATED: 1,
                CORDONED: 1,
            },
            None,
            "0/6 nodes are available: 1 Insufficient memory, 1 Too many pods, 1 node(s) had untolerated "
            "taint(s), 1 node(s) were unschedulable, 4 Insufficient cpu.",
            id="six nodes, as a real cluster said it",
        ),
        pytest.param(
            1,
            {"node(s) didn't satisfy plugin(s) [NodeAffinity]": 1},
            None,
            "0/1 nodes are available: 1 node(s) didn't satisfy plugin(s) [NodeAffinity].",
            id="named node missing",
        ),
        pytest.param(0, {}, None, "no nodes available to schedule pods", id="no node at all"),
    ],
)
def test_fit_error_formats_reason_counts_like_kube_scheduler(
    total: int, counts: dict[str, int], prefilter: str | None, text: str
) -> None:
    assert no_nodes_available_text(total, counts, prefilter) == text
