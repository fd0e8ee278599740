"""The pages of the jobs people have, run: each command ends as its page says."""

import pytest

from support.commands.walkthrough import Told, walk
from support.paths import REPO

DOCS = REPO / "docs"


@pytest.fixture(scope="module")
def incidents(tmp_path_factory: pytest.TempPathFactory) -> list[Told]:
    return walk(DOCS / "incidents.md", tmp_path_factory.mktemp("incidents"), "quickstart")


def _unexpected(told: list[Told], noes: set[str]) -> list[tuple[str, int, str]]:
    """The commands that did not end with 0, or with 1 if they are in `noes`: `why podgroup/train#2` is
    the second of its kind."""
    seen: dict[str, int] = {}
    found = []
    for each in told:
        command = each.command.removeprefix("ganger ").removeprefix("--store lab.db --cluster incident ")
        seen[command] = seen.get(command, 0) + 1
        name = command if seen[command] == 1 else f"{command}#{seen[command]}"
        if each.code != (1 if name in noes else 0):
            found.append((name, each.code, each.output))
        noes = noes - {name}
    assert noes == set(), "no command of the page"
    return found


def test_every_command_of_an_incident_ends_as_the_page_says(incidents: list[Told]) -> None:
    (damaged,) = _unexpected(incidents, {"why podgroup/train --at 15"})
    assert damaged[:2] == ("replay damaged.jsonl", 2)


def test_the_damage_is_located(incidents: list[Told]) -> None:
    told = next(told for told in incidents if told.command == "ganger replay damaged.jsonl")
    assert "position 2" in told.output


def test_an_imported_log_has_the_head_of_the_first(incidents: list[Told]) -> None:
    there, here = [told.output.split()[:2] for told in incidents if told.command.endswith("log head")]
    assert there == here
