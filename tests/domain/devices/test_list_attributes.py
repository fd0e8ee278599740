"""Device attributes that are lists. Source: k8s.io/api, DeviceAttribute and DeviceConstraint."""

import re
from itertools import combinations
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.errors import Invalid
from ganger.domain.kube.kinds import RESOURCE_SLICE
from ganger.interpreting.workloads.trimming.claim_fields import trim_claim_object
from support.objects.devices import (
    DRIVER,
    Manifest,
    claim,
    device,
    device_objects,
    outcome,
    pool,
    request,
    search,
)
from support.objects.worlds import Objects

ROOTS = f"{DRIVER}/roots"


def pool_with(*attributes: Manifest) -> Manifest:
    return pool(device(f"d{number}", attributes={"roots": each}) for number, each in enumerate(attributes))


def chosen(rule: str, count: int, *attributes: Manifest) -> str | None:
    wanted = claim("c", request(count=count), constraints=[{rule: ROOTS}])
    return outcome(search(device_objects(pool_with(*attributes), wanted)))


@pytest.mark.parametrize(
    ("first", "second", "share_a_value"),
    [
        ({"strings": ["a", "b"]}, {"strings": ["c", "b"]}, True),
        ({"strings": ["a", "b"]}, {"strings": ["c"]}, False),
        ({"string": "b"}, {"strings": ["a", "b"]}, True),
        ({"ints": [0, 1]}, {"int": 0}, True),
        ({"bools": [False]}, {"bool": False}, True),
        ({"versions": ["1.0.0", "2.0.0"]}, {"version": "2.0.0"}, True),
        ({"ints": [1]}, {"strings": ["1"]}, False),
        ({"ints": [1]}, {"bools": [True]}, False),
        ({"versions": ["1.0.0"]}, {"string": "1.0.0"}, False),
    ],
)
def test_two_devices_match_if_they_share_a_value_of_one_type_and_are_distinct_otherwise(
    first: Manifest, second: Manifest, share_a_value: bool
) -> None:
    assert (chosen("matchAttribute", 2, first, second) is not None) is share_a_value
    assert (chosen("distinctAttribute", 2, first, second) is None) is share_a_value


def test_one_value_must_be_common_to_all_matching_devices() -> None:
    pairs = [{"ints": [1, 2]}, {"ints": [2, 3]}, {"ints": [3, 1]}]
    assert chosen("matchAttribute", 3, *pairs) is None
    assert chosen("matchAttribute", 3, *pairs, {"int": 3}) == "r0=d1 r0=d2 r0=d3"


@given(st.lists(st.sets(st.integers(0, 4), min_size=1, max_size=3), max_size=6), st.integers(2, 4))
def test_the_search_finds_the_first_choice_that_meets_the_constraint(
    sets: list[set[int]], count: int
) -> None:
    choices = list(combinations(range(len(sets)), count))
    matching = [each for each in choices if set.intersection(*(sets[number] for number in each))]
    distinct = [each for each in choices if not any(sets[a] & sets[b] for a, b in combinations(each, 2))]
    for rule, valid in (("matchAttribute", matching), ("distinctAttribute", distinct)):
        expected = " ".join(f"r0=d{number}" for number in valid[0]) if valid else None
        assert chosen(rule, count, *({"ints": sorted(each)} for each in sets)) == expected


@pytest.mark.parametrize("test", ['includes("b")', 'exists(root, root == "b")'])
def test_a_selector_reads_a_list(test: str) -> None:
    selectors = [{"cel": {"expression": f'device.attributes["{DRIVER}"].roots.{test}'}}]
    devices = pool_with({"strings": ["a"]}, {"strings": ["a", "b"]})
    assert outcome(search(device_objects(devices, claim("c", request(selectors=selectors))))) == "r0=d1"


def test_admission_and_the_recorder_keep_lists() -> None:
    made = pool_with({"strings": ["a"]}, {"ints": [0]}, {"bools": [False]}, {"versions": ["1.0.0"]})
    admitted = Objects().create(made)
    assert admitted.warnings == ()
    assert trim_claim_object(RESOURCE_SLICE, made)["spec"]["devices"] == made["spec"]["devices"]


@pytest.mark.parametrize(
    ("attribute", "error"),
    [
        ({"ints": []}, ".ints: Invalid value: []: must not be empty if specified"),
        ({"strings": ["a", "b" * 65]}, ".strings[1]: Too long"),
        (
            {"versions": ["1.0"]},
            '.versions[0]: Invalid value: "1.0": must be a string compatible with semver',
        ),
        ({"int": 1, "ints": [1]}, "exactly one value must be specified"),
        ({"ints": list(range(49))}, "49: the total number of attribute values must not exceed 48"),
    ],
)
def test_admission_refuses_an_invalid_list(attribute: dict[str, Any], error: str) -> None:
    with pytest.raises(Invalid, match=re.escape(error)):
        Objects().create(pool_with(attribute))
