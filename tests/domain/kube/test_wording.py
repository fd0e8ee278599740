"""Numbers of things in sentences."""

import pytest

from ganger.domain.kube.kinds import KINDS, Kind
from ganger.domain.kube.wording import count_noun


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
def test_pluralized_kind_name_matches_its_api_resource_plural(kind: Kind) -> None:
    assert (count_noun(1, kind.name), count_noun(2, kind.name).lower()) == (
        f"1 {kind.name}",
        f"2 {kind.plural}",
    )


def test_plural_of_a_word_ending_in_vowel_and_y_only_adds_s() -> None:
    assert count_noun(2, "day") == "2 days"
