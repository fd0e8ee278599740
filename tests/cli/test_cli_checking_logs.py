"""`replay --until`, `log verify -o json`, and logs that an editor or a shell has saved."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from support.commands.cli_world import Ganger, MemoryCluster


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("source", [[], ["-f", "whole"], ["-f", "window"]])
def test_replay_until_equals_the_replay_of_an_export_until_then(
    ganger: Ganger, memory_cluster: MemoryCluster, source: list[str]
) -> None:
    ganger("log", "export", "whole")
    ganger("log", "export", "window", "--since", "5")
    for position in range(5, int(memory_cluster.position) + 1):
        part = ganger("log", "export", *source, "--until", str(position)).out
        assert ganger("replay", *source, "--until", str(position)).out == ganger.out(
            "replay", "-", stdin=part
        )


@pytest.mark.parametrize("until", ["2", "999"])
def test_replay_refuses_an_end_outside_the_log(
    ganger: Ganger, memory_cluster: MemoryCluster, until: str
) -> None:
    ganger("log", "export", "window", "--since", "5")
    assert ganger("replay", "window", "--until", until)[:2] == (2, "")


def test_verify_prints_the_head_or_the_damage_as_json(ganger: Ganger, memory_cluster: MemoryCluster) -> None:
    position, digest = ganger.out("log", "head").split()
    log = ganger.out("log", "export")
    intact = {"verified": True, "position": int(position), "hash": digest, "error": None}
    assert json.loads(ganger.out("log", "verify", "-o", "json")) == intact
    assert json.loads(ganger.out("log", "verify", "-", "-o", "json", stdin=log)) == intact
    result = ganger("log", "verify", "-", "-o", "json", stdin=log[:-2])
    damaged = json.loads(result.out)
    assert "cut off" in damaged.pop("error")
    assert (result.code, damaged) == (1, {"verified": False, "position": int(position), "hash": None})


@pytest.mark.slow(one_in=8, ci_one_in=3)
@pytest.mark.parametrize("window", [[], ["--since", "5"]])
@pytest.mark.parametrize(
    "save",
    [
        pytest.param(str.rstrip, id="no last newline"),
        pytest.param(lambda text: f"\n{text}\n", id="blank lines around"),
        pytest.param(lambda text: text.replace("\n", " \n\t\n"), id="blank lines between"),
        pytest.param(lambda text: text.replace("\n", "\r\n") + "\r\n", id="Windows"),
    ],
)
def test_space_between_lines_changes_no_answer(
    ganger: Ganger, memory_cluster: MemoryCluster, save: Callable[[str], str], window: list[str]
) -> None:
    log = ganger("log", "export", *window).out
    Path("saved").write_text(save(log))
    for words in ("replay", "log verify", "log export -f", "why -A -f"):
        assert ganger(*words.split(), "saved")[:2] == ganger(*words.split(), "-", stdin=log)[:2]
    assert ganger.out("log", "import", "saved", "--cluster", "copy") == ganger.out("log", "head")
    for cut in (log[:-2], log[:-3], "".join(log.splitlines(keepends=True)[:-1])):
        assert ganger("log", "verify", "-", stdin=save(cut)).code == 1
