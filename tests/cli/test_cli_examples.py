"""The incidents: their logs are what make.py makes, and one command names each cause, as the README says."""

import re
import shlex
import shutil
from pathlib import Path
from typing import NamedTuple

import pytest

from examples.incidents.make import INCIDENTS, make
from ganger.domain.events import Payload
from ganger.domain.events.upcasters import EVENT_READER
from ganger.replay.replay import ArchivedLog
from support.commands.cli_world import Ganger, Golden

ROOT = Path(__file__).resolve().parents[2]
FOLDER = ROOT / "examples" / "incidents"
OMITTED = "…"


class Step(NamedTuple):
    """A command of the README, and the lines that it shows of what that prints."""

    words: list[str]
    shown: list[str]


def _steps() -> list[Step]:
    """The commands in order; what is shown of an output is indented by more than the commands are."""
    steps: list[Step] = []
    for line in (FOLDER / "README.md").read_text(encoding="utf-8").splitlines():
        if line.startswith("    ganger "):
            steps.append(Step(shlex.split(line)[1:], []))
        elif line.startswith("     ") and line.strip() != OMITTED:
            steps[-1].shown.append(line.removeprefix("    "))
    return steps


def _words(text: str) -> str:
    """A text whatever its lines and columns."""
    return " ".join(text.split())


STEPS = _steps()
CAUSES = {
    "too-few-gpus": ["nvidia.com/gpu", "a100-1, a100-2, a100-3"],
    "full-rack": ["nvidia.com/gpu", "rack-1", "r1-n2"],
    "part-too-big": ["ray-learner", "16 nvidia.com/gpu"],
    "forgotten-gate": ["finetune-1", "quota.example.com/approved"],
    "slow-to-end": ["batch/backfill-1", "2026-03-02T11:12:00Z"],
    "ran-yesterday": ["n2", "pool=serving", "mei"],
    "scattered": ["nvidia.com/gpu", "sweep-2"],
}
"""By incident, what the answer has to name: resource and nodes, rack, leaf, gate, victim, change, job."""


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with all logs, made anew."""
    folder = tmp_path_factory.mktemp("made")
    make(folder)
    return folder


@pytest.fixture
def copied(folder: Path) -> Path:
    """The current folder, with the incidents in it as the text has them."""
    shutil.copytree(FOLDER, folder / "incidents")
    return folder


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("name", INCIDENTS)
def test_committed_incident_log_has_the_same_events_as_a_regenerated_one(name: str, made: Path) -> None:
    """The committed logs have older schema versions, so their decoded events are compared."""
    log = f"{name}.jsonl"
    assert _events(made / log) == _events(FOLDER / log), (
        "if what ganger decides was meant to change, run: python -m examples.incidents.make"
    )


def _events(path: Path) -> list[tuple[int, int, Payload]]:
    events = (EVENT_READER.decode_event(stored.type, stored.line) for stored in ArchivedLog(path).events())
    return [(event.position, event.at, event.payload) for event in events]


def test_readme_has_import_why_and_replay_commands_for_every_incident() -> None:
    for pattern in (
        r"--cluster (\S+) log import incidents/\1.jsonl",
        r"--cluster (\S+) why",
        r"replay incidents/(\S+).jsonl",
    ):
        assert [match[1] for step in STEPS if (match := re.match(pattern, " ".join(step.words)))] == list(
            INCIDENTS
        )
    assert list(CAUSES) == list(INCIDENTS)


@pytest.mark.slow(one_in=5)
@pytest.mark.usefixtures("copied")
@pytest.mark.parametrize("name", INCIDENTS)
def test_readme_commands_print_the_cause_of_each_incident(name: str, ganger: Ganger) -> None:
    """Each command of the text that is about this incident, one after the other."""
    answers = []
    for step in STEPS:
        if name not in step.words and f"incidents/{name}.jsonl" not in step.words:
            continue
        code, output, notes = ganger(*step.words)
        assert (code, notes) == (1 if "why" in step.words else 0, "")
        assert [line for line in step.shown if _words(line) not in _words(output)] == []
        if "why" in step.words:
            assert step.shown
            answers.append(output)
    (answer,) = answers
    assert [cause for cause in CAUSES[name] if cause not in _words(answer)] == []


@pytest.mark.usefixtures("copied")
@pytest.mark.parametrize("name", INCIDENTS)
def test_the_log_replays_to_the_same_decisions(name: str, ganger: Ganger) -> None:
    result = ganger.out("replay", f"incidents/{name}.jsonl").splitlines()[0]
    assert result.startswith("ganger repeated ")
    assert "came out the same" in result


@pytest.mark.usefixtures("copied")
def test_replay_output_matches_the_golden_file(ganger: Ganger, golden: Golden) -> None:
    golden("replay", ganger.out("replay", "incidents/too-few-gpus.jsonl"))
