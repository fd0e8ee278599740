"""The state machines and the scenario file of docs/testing.md pass and fail as the page says."""

import re

import pytest
from hypothesis import Phase, settings

from ganger import quorum_of
from ganger.cli.main import run as run_ganger
from ganger.testing import node
from ganger.testing.failures import FOLDER_VARIABLE
from support.commands.walkthrough import python_blocks
from support.paths import REPO

PAGE = REPO / "docs/testing.md"
EXCERPT, IN_MEMORY, EXAMPLE = (each for each in python_blocks(PAGE) if "@rule" in each)


def blocks_of(language):
    return re.findall(rf"^```{language}\n(.*?)^```$", PAGE.read_text(), re.DOTALL | re.MULTILINE)


def names_defined_by(source):
    names = {"__name__": __name__}
    exec(source, names)
    return names


def test_the_rule_brings_the_gang_to_its_quorum():
    machine = names_defined_by(EXAMPLE)["GrowingGang"]()
    machine.apply([node("n")])
    machine.create_the_gang()
    for scheduled in (0, 0, 3):
        machine.add_a_pod(cpu=100)
        machine.nothing_starts_before_the_quorum()
        assert quorum_of(machine.cluster.state, "default/train").scheduled == scheduled
    machine.teardown()


@pytest.mark.slow
def test_hypothesis_finds_a_quorum_that_is_met_too_early(monkeypatch, tmp_path):
    monkeypatch.setenv(FOLDER_VARIABLE, str(tmp_path))
    case = names_defined_by(EXAMPLE.replace('group("train", 3)', 'group("train", 1)'))["TestGang"]
    case.settings = settings(
        case.settings, phases=[Phase.generate], derandomize=True, database=None, report_multiple_bugs=False
    )
    with pytest.raises(AssertionError) as failure:
        case().runTest()
    assert failure.traceback[-1].name == "nothing_starts_before_the_quorum"
    notes = "\n".join(failure.value.__notes__)
    assert "add_a_pod(cpu=" in notes
    assert f"The log is in {tmp_path}" in notes


def test_the_excerpt_is_from_the_stateful_test_of_the_reducer():
    whole = (REPO / "tests/test_reducer_determinism.py").read_text()
    parts = [part.strip("\n") for part in EXCERPT.split("\n\n") if not part.startswith("from ")]
    assert [line for line in parts[0].splitlines() if line not in whole] == []
    assert [part for part in parts[1:] if part not in whole] == []


@pytest.mark.parametrize("has_grace_period", [False, True])
def test_the_steps_of_the_shown_failure_fail_only_with_a_grace_period(has_grace_period):
    names = names_defined_by(IN_MEMORY.replace(", grace=0", "") if has_grace_period else IN_MEMORY)
    exec("\n".join(re.findall(r"^E   (state.*)", blocks_of("text")[0], re.MULTILINE)), names)
    names["state"].the_log_gives_the_same_state()
    if has_grace_period:
        with pytest.raises(AssertionError):
            names["state"].the_quorum_needs_two_pods()
    else:
        names["state"].the_quorum_needs_two_pods()


@pytest.mark.parametrize(("min_count", "code"), [(2, 0), (1, 1)])
def test_the_scenario_file_prints_what_the_page_shows(min_count, code, tmp_path, monkeypatch, capsys):
    (scenario,) = blocks_of("yaml")
    monkeypatch.chdir(tmp_path)
    (tmp_path / "gang.yaml").write_text(scenario.replace("minCount: 2", f"minCount: {min_count}"))
    assert run_ganger(["test", "gang.yaml"]) == code
    assert f"$ ganger test gang.yaml\n{capsys.readouterr().out}" == blocks_of("console")[code]
