"""Whether a gang has its minCount, can still get it, or cannot."""

import pytest

from ganger.domain.quorum import QuorumCheck, check_quorum


@pytest.mark.parametrize(
    ("minimum", "scheduled", "remaining", "expected"),
    [
        pytest.param(3, 3, 0, QuorumCheck.MET, id="exactly the minimum"),
        pytest.param(3, 5, 0, QuorumCheck.MET, id="more than the minimum"),
        pytest.param(3, 3, 9, QuorumCheck.MET, id="met, with some to try"),
        pytest.param(3, 2, 1, QuorumCheck.POSSIBLE, id="one short, one to try"),
        pytest.param(3, 0, 3, QuorumCheck.POSSIBLE, id="all to try"),
        pytest.param(3, 2, 0, QuorumCheck.IMPOSSIBLE, id="one short, none to try"),
        pytest.param(3, 1, 1, QuorumCheck.IMPOSSIBLE, id="too few to try"),
        pytest.param(1, 0, 0, QuorumCheck.IMPOSSIBLE, id="nobody"),
    ],
)
def test_quorum_is_met_possible_or_impossible_by_member_counts(
    minimum: int, scheduled: int, remaining: int, expected: QuorumCheck
) -> None:
    assert check_quorum(minimum, scheduled, remaining) is expected
