"""Numbers of things in sentences."""

import pytest

from ganger.domain.kube.kinds import KINDS, Kind
from ganger.domain.kube.wording import count_noun


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
def test_each_kind_has_the_plural_of_its_resource(kind: Kind) -> None:
    assert (count_noun(1, kind.name), count_noun(2, kind.name).lower()) == (
        f"1 {kind.name}",
        f"2 {kind.plural}",
    )


def test_a_y_after_a_vowel_stays() -> None:
    assert count_noun(2, "day") == "2 days"
