"""Incident files on the command line: windows, pseudonyms, what others recorded."""

import json
import re
from pathlib import Path

import pytest
import zstandard

from support.commands.cli_world import Ganger, MemoryCluster
from support.objects.build import group, node, pod

RECORD = (
    '{"time":"2026-01-01T00:00:00.5Z","event":"Add","resource":{"apiVersion":"v1","kind":"Node",'
    '"metadata":{"name":"n"},"status":{"allocatable":{"cpu":"4","pods":"10"}}}}\n'
    '{"time":"2026-01-01T00:00:01Z","event":"Add","resource":{"apiVersion":"v1","kind":"Pod",'
    '"metadata":{"name":"p","namespace":"default"},"spec":{"containers":[{"name":"c","image":"i"}]}}}\n'
    '{"time":"2026-01-01T00:00:09Z","event":"Add","resource":{"kind":"PersistentVolume","metadata":{"name":"v"}}}\n'
    '{"time":"2026-01-01T00:00:09Z","event":"Add","resource":{"kind":"Service","metadata":{"name":"s"}}}\n'
)


@pytest.fixture
def two_gangs(folder: Path) -> MemoryCluster:
    """Of two gangs the one came, ran and is still there when the other comes."""
    memory_cluster = MemoryCluster(folder).apply(
        node("rack-1", cpu="2"), group("early", 1), pod("early-0", cpu="1", group="early")
    )
    memory_cluster.wait(60)
    memory_cluster.apply(group("late", 2), *[pod(f"late-{n}", cpu="1", group="late") for n in range(2)])
    return memory_cluster.wait(60)


def test_exported_log_window_gives_same_answers_and_rejects_earlier_times(
    two_gangs: MemoryCluster, ganger: Ganger
) -> None:
    ganger("log", "export", "w.jsonl.zst", "--since", "4")
    head = ganger.out("log", "head")
    window = ("--cluster", "w")
    assert ganger.out(*window, "log", "import", "w.jsonl.zst") == head
    assert ganger.out(*window, "log", "verify") == f"{head.strip()} verified\n"
    assert ganger.out(*window, "replay") == ganger.out("replay", "w.jsonl.zst")
    for question in (
        ["get", "pods,podgroups,nodes", "-o", "yaml"],
        ["why", "pod", "early-0"],
        ["why", "podgroup", "late", "--at", "9"],
        ["history", "podgroup", "late"],
    ):
        assert ganger(*window, *question) == ganger(*question)
    assert ganger(*window, "why", "pod", "never").err.endswith(
        "not in the log, which begins after position 3; the log was cut at 2026-01-01T00:00:00Z,"
        " and omits the objects that were deleted earlier\n"
    )
    assert ganger.error(*window, "get", "pods", "--at", "2") == (
        "error: position 2 is not in the log, which begins after position 3"
    )
    assert "2020-01-01T00:00:00Z is before the log begins" in ganger.error(
        *window, "get", "pods", "--at", "2020-01-01T00:00:00Z"
    )


def test_redacted_exports_hide_names_and_share_pseudonyms_by_key(
    two_gangs: MemoryCluster, ganger: Ganger, folder: Path
) -> None:
    ganger("log", "export", "all.jsonl", "--redact-key", "names.json")
    ganger("log", "export", "part.jsonl", "--redact-key", "names.json", "--since", "4")
    texts = [(folder / name).read_text() for name in ("all.jsonl", "part.jsonl")]
    for text in texts:
        assert json.loads(text.partition("\n")[0])["redacted"] is True
        for name in ("rack", "early", "late", "default/"):
            assert name not in text
    assert texts[0].splitlines()[-1] == texts[1].splitlines()[-1]
    assert json.loads((folder / "names.json").read_text())["codes"]["early"] in texts[1]
    counts = ganger.out("replay").splitlines()[:2]
    assert ganger.out("replay", "all.jsonl").splitlines()[:2] == counts


def test_log_import_reads_simulator_records_and_object_lists(folder: Path, ganger: Ganger) -> None:
    (folder / "record.jsonl").write_text(RECORD)
    result = ganger("log", "import", "record.jsonl")
    assert result.code == 0
    assert "read 1 Node, 1 PersistentVolume, 1 Pod (" in result.err
    assert "(skipped: 1 Service)" in result.err
    assert "Pending" in ganger.out("get", "pod", "p")
    (folder / "live.yaml").write_text(ganger.out("get", "nodes,pods", "-o", "yaml"))
    assert ganger("--cluster", "live", "log", "import", "live.yaml").code == 0
    assert "Pending" in ganger.out("--cluster", "live", "get", "pod", "p")
    assert ganger.out("--cluster", "live", "replay").endswith(
        ganger.out("--cluster", "live", "log", "head")[2:]
    )


@pytest.mark.parametrize(
    ("content", "message"),
    [
        pytest.param(
            RECORD.replace("Add", "Fly"), "line 1: Invalid enum value 'Fly' - at `$.event`", id="event"
        ),
        pytest.param(
            RECORD.replace('"name":"p",', ""), "line 2: metadata.name: Required value", id="no name"
        ),
        pytest.param('{"type":"ADDED","object":{}}', "line 1: kind: Required value", id="no kind"),
        pytest.param(
            "kind: Service\nmetadata: {name: s}",
            "has no Node, Pod or PodGroup (skipped: 1 Service): run `ganger dump-command`",
            id="nothing",
        ),
        pytest.param("", "line 1: this is not a ganger-log file", id="empty"),
    ],
)
def test_log_import_rejects_a_bad_file_with_line_and_reason(
    folder: Path, ganger: Ganger, content: str, message: str
) -> None:
    (folder / "bad").write_text(content)
    assert message in ganger.error("log", "import", "bad")
    assert ganger("log", "head").code == 2


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("words", "message"),
    [
        pytest.param(["export", "."], ". is a folder: give the name of a file", id="a folder"),
        pytest.param(["export", "/"], "/ is a folder: give the name of a file", id="the root"),
        pytest.param(
            ["export", "none/x"], "none/x: No such file or directory", id="a folder that is not there"
        ),
        pytest.param(
            ["export", "--redact-key", "none/k", "x"],
            "none/k: No such file or directory",
            id="a key's folder",
        ),
        pytest.param(
            ["export", "--since", "5", "--until", "2"],
            "--until 2 is position 3, which is before --since 5",
            id="ends",
        ),
        pytest.param(
            ["export", "--redact", "--since", "5", "--until", "2", "x"],
            "which is before --since 5",
            id="redacted",
        ),
        pytest.param(["import", "bad.zst"], "bad.zst, line 1: cannot be decompressed", id="broken zstd"),
        pytest.param(["import", "-"], "standard input, line 1: this is not a ganger-log file", id="no input"),
    ],
)
def test_log_export_and_import_errors_name_the_bad_file_or_option(
    two_gangs: MemoryCluster, folder: Path, ganger: Ganger, words: list[str], message: str
) -> None:
    (folder / "bad.zst").write_bytes(zstandard.FRAME_HEADER + b"\xff" * 20)
    assert message in ganger.error("log", *words)
    assert [path.name for path in folder.iterdir() if path.name == "x" or path.name.startswith(".")] == []


def test_redacting_a_log_window_or_fork_fails_with_instructions(
    two_gangs: MemoryCluster, ganger: Ganger
) -> None:
    window = ganger.out("log", "export", "--since", "3")
    ganger("--cluster", "window", "log", "import", "-", stdin=window)
    told = ganger.error("--cluster", "window", "log", "export", "--redact")
    (command,) = re.findall("`ganger (.*)`", told)
    redacted = ganger.out(*command.split())
    first = [json.loads(text.splitlines()[0])["firstPosition"] for text in (window, redacted)]
    assert first[0] == first[1] > 1

    assert ganger("whatif", "--at", "3", "--save", "fork").code == 0
    assert "after position 3 of cluster 'default'" in ganger.error(
        "--cluster", "fork", "log", "export", "--redact"
    )


def test_replay_that_skips_every_decision_does_not_pass(
    two_gangs: MemoryCluster, ganger: Ganger, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "ganger.replay.replay.is_replayed_by_default", lambda _: False
    )  # as of a later release
    skipped = ganger("replay", "-o", "json")
    assert (skipped.code, json.loads(skipped.out)["same"]) == (2, False)
    assert ganger("replay", "--steps").code == 2
    assert "There is no scheduling decision" in ganger.out("replay", "--until", "1")
    assert "skipped" not in ganger.out("replay", "--against-current")


def test_replay_json_reports_event_count_and_no_divergence(two_gangs: MemoryCluster, ganger: Ganger) -> None:
    told = json.loads(ganger.out("replay", "-o", "json"))
    assert (told["same"], told["events"], told["divergence"]) == (True, int(two_gangs.position), None)
