"""`why` names the field that a Node without `pods` lacks."""

import json
from pathlib import Path

import pytest

from ganger.testing.manifests import group, node, pod

REMEDY = "set status.allocatable.pods of node a to 110"


def bare_node(field):
    return node("a") | {"status": {field: {"cpu": "8", "nvidia.com/gpu": "4"}}}


def gang(size):
    return [group("train", size), *(pod(f"train-{index}", gpu=4, group="train") for index in range(size))]


def why(ganger, objects, *, is_simulated=True):
    Path("all.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    if is_simulated:
        assert ganger("apply", "-f", "all.json").code == 0
        ganger("run", "--until-settled", "--virtual-time")
    source = () if is_simulated else ("-f", "all.json")
    return " ".join(ganger("why", "podgroup/train", "--deadline", "600", *source).out.split())


@pytest.mark.parametrize("others", [[], [node("b", gpu=4)]], ids=["alone", "beside a good node"])
@pytest.mark.parametrize("field", ["allocatable", "capacity"])
@pytest.mark.parametrize("is_simulated", [True, False])
def test_the_field_is_named_with_a_tested_remedy(ganger, field, others, is_simulated):
    out = why(ganger, [bare_node(field), *others, *gang(1 + len(others))], is_simulated=is_simulated)
    assert "status.allocatable.pods is missing or 0" in out
    assert f"{REMEDY} (tested" in out
    assert out.count(REMEDY) == 1
    assert "maxPods" not in out


def test_the_remedy_says_what_else_is_needed(ganger):
    assert f"{REMEDY}, and lower minCount to 1 (tested" in why(ganger, [bare_node("capacity"), *gang(2)])


def test_the_remedy_starts_the_gang(ganger):
    assert REMEDY in why(ganger, [node("a", gpu=4, pods=0), *gang(1)])
    assert "Scheduled" in why(ganger, [node("a", gpu=4, pods=110)])


@pytest.mark.parametrize(("given", "fits"), [({}, True), ({"allocatable": {"pods": "110"}}, False)])
def test_capacity_in_a_file_counts_only_without_allocatable(ganger, given, fits):
    status = {"capacity": node("a", gpu=4)["status"]["allocatable"], **given}
    out = why(ganger, [node("a") | {"status": status}, *gang(1)], is_simulated=False)
    assert ("fits on a" in out) == fits
