"""The walk through examples/racks: a tree in racks of a real network starts, a wider one does not."""

import re

import pytest

from examples.racks.nodes import nodes
from support.commands.walkthrough import CommandResult, not_printed, run_page
from support.paths import REPO

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def told(tmp_path_factory: pytest.TempPathFactory) -> list[CommandResult]:
    page = REPO / "examples" / "racks" / "README.md"
    return run_page(page, tmp_path_factory.mktemp("racks"), "racks", "traces")


def test_racks_example_commands_exit_with_documented_codes(told: list[CommandResult]) -> None:
    noes = [each.command for each in told if each.code != 0]
    assert noes == [
        "ganger why compositepodgroup/wide",
        "ganger why compositepodgroup/wide --level 2",
        "ganger why podgroup/wide-0-workers",
    ]
    assert {each.code for each in told} == {0, 1}


def test_each_replica_is_in_a_rack_of_its_own_below_one_switch(told: list[CommandResult]) -> None:
    labels = {each["metadata"]["name"]: each["metadata"]["labels"] for each in nodes()}
    (table,) = [each.output for each in told if each.command == "ganger get pods -o wide"]
    rows = [row.split() for row in table.splitlines()[1:]]
    on = {row[0]: next(labels[word] for word in row if word in labels) for row in rows}
    assert len(on) == 24
    racks = [
        {on[pod]["example.com/rack"] for pod in on if pod.startswith(f"pretrain-{number}-")}
        for number in range(3)
    ]
    assert [len(rack) for rack in racks] == [1, 1, 1]
    assert len(set.union(*racks)) == 3
    assert len({each["example.com/pod"] for each in on.values()}) == 1


def test_why_of_too_wide_composite_names_child_group_resource_and_rack(told: list[CommandResult]) -> None:
    (why,) = [each for each in told if each.command == "ganger why compositepodgroup/wide --level 2"]
    assert (
        not_printed(why, "CompositePodGroup default/wide", "3 created (2 needed), 3 ready, 0 running") == []
    )
    leaf, resource, domain = r"wide-\d-workers", r"90 cpu", r"rack P\d+-S\d+"
    assert [what for what in (leaf, resource, domain) if not re.search(what, why.output)] == []
    (of_leaf,) = [each for each in told if each.command == "ganger why podgroup/wide-0-workers"]
    assert not_printed(of_leaf, "wide-0-workers") == []


def test_pretrain_runs_and_the_short_answer_for_wide_names_only_the_racks(told: list[CommandResult]) -> None:
    by_command = {each.command: each for each in told}
    assert re.search(r"(?m)^pretrain +Gang +2 +3 +3 +3 ", by_command["ganger get compositepodgroups"].output)
    why = by_command["ganger why compositepodgroup/wide"]
    cause = "cannot start: CompositePodGroup wide-0 needs 9 nodes with 8 nvidia.com/gpu in one rack"
    assert (
        not_printed(why, "CompositePodGroup default/wide", cause, "Would help add a node to each of 2 racks")
        == []
    )
    assert "pretrain" not in why.output
