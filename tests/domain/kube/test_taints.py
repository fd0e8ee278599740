import pytest

from ganger.domain.kube.taints import Taint, Toleration, is_taint_tolerated, parse_toleration

GPU = Taint("dedicated", "gpu", "NoSchedule")


@pytest.mark.parametrize(
    ("toleration", "taint", "expected"),
    [
        pytest.param(Toleration("", "Exists", "", ""), GPU, True, id="everything"),
        pytest.param(
            Toleration("", "Exists", "", "NoExecute"), GPU, False, id="everything of another effect"
        ),
        pytest.param(Toleration("", "Equal", "gpu", ""), GPU, True, id="no key, the same value"),
        pytest.param(Toleration("dedicated", "Exists", "", ""), GPU, True, id="the key"),
        pytest.param(Toleration("dedicated", "Equal", "gpu", "NoSchedule"), GPU, True, id="all of it"),
        pytest.param(Toleration("dedicated", "Equal", "tpu", ""), GPU, False, id="another value"),
        pytest.param(Toleration("dedicated", "Equal", "", ""), GPU, False, id="no value"),
        pytest.param(Toleration("k", "Equal", "", ""), Taint("k", "", "NoSchedule"), True, id="none on both"),
        pytest.param(Toleration("other", "Exists", "", ""), GPU, False, id="another key"),
    ],
)
def test_toleration_matches_a_taint_by_key_operator_value_and_effect(
    toleration: Toleration, taint: Taint, expected: bool
) -> None:
    assert is_taint_tolerated(taint, [toleration]) is expected


def test_one_matching_toleration_among_several_tolerates_a_taint() -> None:
    assert is_taint_tolerated(
        GPU, [parse_toleration({"key": "other"}), parse_toleration({"operator": "Exists"})]
    )
    assert not is_taint_tolerated(GPU, [])
