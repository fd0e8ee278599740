"""The guide's state machine with a rule of one's own passes, and fails for a gang with another quorum."""

import pytest
from hypothesis import Phase, settings

from ganger import quorum_of
from ganger.testing import node
from ganger.testing.failures import FOLDER_VARIABLE
from support.commands.walkthrough import python_blocks
from support.paths import REPO

(EXAMPLE,) = (each for each in python_blocks(REPO / "docs/testing.md") if "@rule" in each)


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
