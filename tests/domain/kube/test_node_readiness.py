import pytest

from ganger.domain.kube.node_facts import is_node_ready
from ganger.domain.kube.taints import Taint

NOT_READY = Taint("node.kubernetes.io/not-ready", "", "NoSchedule")


@pytest.mark.parametrize(
    ("status", "taints", "expected"),
    [
        pytest.param("True", [NOT_READY], True, id="the taint is removed later"),
        pytest.param("Unknown", [], False, id="the taint is added later"),
        pytest.param(None, [NOT_READY], False, id="only a taint"),
        pytest.param(None, [Taint("pool", "a", "NoSchedule")], True, id="another taint"),
    ],
)
def test_ready_condition_takes_precedence_over_the_not_ready_taint(
    status: str | None, taints: list[Taint], expected: bool
) -> None:
    conditions = [{"type": "DiskPressure", "status": "False"}]
    assert (
        is_node_ready(conditions + ([{"type": "Ready", "status": status}] if status else []), taints)
        is expected
    )
