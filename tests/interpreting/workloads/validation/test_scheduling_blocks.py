"""The building blocks of `spec.scheduling` are validated as an API server does it."""

from typing import Any

import pytest

from ganger.interpreting.workloads.validation.scheduling_blocks import scheduling_block_faults

GANG = {"schedulingPolicy": {"gang": {}}}
ALL = {"disruptionMode": {"all": {}}}
CLAIM = {"name": "link", "resourceClaimTemplateName": "imex"}
ALL_WITH_BASIC = (
    'at.disruptionMode: Invalid value: "": '
    "the disruptionMode `all` is not supported with the Basic scheduling policy"
)


def errors(block: dict[str, Any], *, is_gang_by_default: bool = False) -> list[str]:
    return [str(each) for each in scheduling_block_faults(block, "at", is_gang_by_default=is_gang_by_default)]


@pytest.mark.parametrize(
    "block",
    [
        pytest.param({}, id="empty"),
        pytest.param(GANG | ALL | {"resourceClaims": [CLAIM]}, id="a gang without minCount"),
        pytest.param({"disruptionMode": {"single": {}}}, id="single without a policy"),
        pytest.param({"schedulingConstraints": {"topology": [{"key": "example.com/rack"}]}}, id="a topology"),
        pytest.param({"replicatedJobs": [{"name": "a"}]}, id="a field of an operator"),
    ],
)
def test_a_valid_block(block: dict[str, Any]) -> None:
    assert errors(block) == []


@pytest.mark.parametrize(
    ("block", "beginning"),
    [
        pytest.param(ALL, ALL_WITH_BASIC, id="all without a policy"),
        pytest.param(ALL | {"schedulingPolicy": {"basic": {}}}, ALL_WITH_BASIC, id="all with basic"),
        pytest.param(
            {"schedulingPolicy": {}},
            'at.schedulingPolicy: Invalid value: "": must specify one of: `basic`, `gang`',
            id="an empty policy",
        ),
        pytest.param(
            {"schedulingPolicy": {"gang": {}, "basic": {}}},
            'at.schedulingPolicy: Invalid value: "{basic, gang}": must specify exactly one of',
            id="both policies",
        ),
        pytest.param(
            {"schedulingPolicy": {"gang": {"minCount": 0}}},
            "at.schedulingPolicy.gang.minCount: Invalid value: 0: must be greater than or equal to 1",
            id="a minCount of zero",
        ),
        pytest.param(
            {"schedulingConstraints": {"topology": [{"key": "rack"}, {"key": "zone"}]}},
            "at.schedulingConstraints.topology: Too many: 2: must have at most 1 item",
            id="two topologies",
        ),
        pytest.param(
            {"schedulingConstraints": {"topology": [{}]}},
            "at.schedulingConstraints.topology[0].key: Required value",
            id="no key",
        ),
        pytest.param(
            {"disruptionMode": {}},
            'at.disruptionMode: Invalid value: "": must specify one of: `single`, `all`',
            id="an empty mode",
        ),
        pytest.param({"disruptionMode": "All"}, 'at.disruptionMode: Invalid value: "All"', id="a wrong type"),
        pytest.param({"resourceClaims": [CLAIM, CLAIM]}, "at.resourceClaims[1]: Duplicate", id="one name"),
        pytest.param({"resourceClaims": [CLAIM] * 5}, "at.resourceClaims: Too many: 5", id="five claims"),
        pytest.param({"resourceClaims": [{"name": "a"}]}, "at.resourceClaims[0]: Invalid", id="no source"),
    ],
)
def test_an_invalid_block(block: dict[str, Any], beginning: str) -> None:
    (error,) = errors(block)
    assert error.startswith(beginning)


def test_a_gang_by_default_may_be_disrupted_as_a_whole() -> None:
    assert errors(ALL, is_gang_by_default=True) == []
    assert errors(ALL | {"schedulingPolicy": {"basic": {}}}, is_gang_by_default=True) == [ALL_WITH_BASIC]
