"""The exit codes and answers for the gang of examples/quickstart, from its rejection to its deletion."""

import pytest

from support.commands.walkthrough import CommandResult, not_printed, run_page

COMMANDS_AND_CODES = [
    ("apply -f quickstart/nodes.yaml -f quickstart/tune.yaml -f quickstart/train.yaml", 0),
    ("run --until-settled --virtual-time", 0),
    ("get podgroups", 0),
    ("why podgroup/train --level 0", 1),
    ("why podgroup/train --level 2", 1),
    ("why pod/train-2", 1),
    ("queue", 0),
    ("apply -f quickstart/one-more-node.yaml", 0),
    ("run --until-settled --virtual-time", 0),
    ("why podgroup/train", 0),
    ("why podgroup/train --at 15", 1),
    ("queue --at 15", 0),
    ("get podgroups,pods --at 15", 0),
    ("history podgroup train", 0),
    ("history podgroup train --story", 0),
    ("delete podgroup/train pod/train-0 pod/train-1 pod/train-2", 0),
    ("run --until-settled --virtual-time", 0),
    ("why podgroup/train --at 15", 1),
    ("log verify", 0),
    ("replay", 0),
]


@pytest.fixture(scope="module")
def told(tmp_path_factory: pytest.TempPathFactory) -> list[CommandResult]:
    """Each command with its exit code and output, run one after the other."""
    page = tmp_path_factory.mktemp("quickstart") / "commands.md"
    page.write_text("".join(f"    ganger {command}\n" for command, _ in COMMANDS_AND_CODES))
    return run_page(page, page.parent, "quickstart")


@pytest.mark.slow
def test_quickstart_commands_exit_with_documented_codes(told: list[CommandResult]) -> None:
    assert [(each.command.removeprefix("ganger "), each.code) for each in told] == COMMANDS_AND_CODES


REFUSED = [
    "Unschedulable",
    "minCount (3) cannot be satisfied: 2 scheduled, 0 remaining",
    "3 Pods with 2 nvidia.com/gpu each, and only 2 fit",
]
DETAILS = [
    "0/2 nodes are available: 2 Insufficient nvidia.com/gpu.",
    "request 6 nvidia.com/gpu, the whole cluster has 4 free",
]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("index", "texts"),
    [
        pytest.param(2, ["train", "Unschedulable", "tune", "Scheduled"], id="one runs, one does not"),
        pytest.param(4, REFUSED + DETAILS, id="why, with numbers"),
        pytest.param(9, ["is Scheduled", "3 running"], id="bound once there is room"),
        pytest.param(
            13, ["attempt 1: Unschedulable", "attempt 2: Scheduled", "bound to gpu-3"], id="history"
        ),
        pytest.param(10, REFUSED, id="as it was"),
        pytest.param(14, ["3 Pods with 2 nvidia.com/gpu each, and only 2 fit"], id="the story"),
        pytest.param(17, REFUSED, id="as it was, after its deletion"),
        pytest.param(19, ["each came out the same"], id="decided again"),
    ],
)
def test_quickstart_command_output_contains_documented_phrases(
    told: list[CommandResult], index: int, texts: list[str]
) -> None:
    assert not_printed(told[index], *texts) == []
