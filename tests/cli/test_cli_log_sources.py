"""Each command that reads a log takes it as a file, and printed hints keep the source."""

import re
import shlex
import shutil
from pathlib import Path

import click
import pytest

from ganger.cli import main, root_command
from ganger.cli.source.flags import hint_command
from ganger.questions.settings import ObservedCluster, Settings
from ganger.sources.api_server.overrides import Overrides
from support.commands.cli_world import Ganger

END = "2025-12-31T01:10:00Z"
QUESTIONS = {
    "why": "podgroup/second --at 2025-12-30T23:00:00Z -f",
    "report": f"--since 1 --until {END} -f",
    "reproduce": "podgroup/second --at 2025-12-30T23:00:00Z -f",
    "quota": "-f",
    "queue": "--at 2025-12-30T23:00:00Z -f",
    "whatif": "--cordon n1 --at 2025-12-30T23:00:00Z --from",
    "plan": f"--workers 1 --until {END} -f",
    "disagreements": "-f",
    "history": "podgroup second -f",
    "rejections": "-f",
    "periods": f"--until {END} -f",
    "changes": f"--all --until {END} -f",
    "timeline": f"--until {END} -f",
    "diff": "--since 5 --until 15 -f",
    "get": "pods -o json -f",
    "describe": f"node n1 --at {END} -f",
    "replay": "-f",
    "config show": "-f",
    "log head": "-f",
    "log verify": "-f",
    "log export": "--since 5 -f",
}
"""The arguments of each command that reads a log and ends. The last is the flag for the file."""
SERVERS = {"serve", "ui", "mcp"}
WRITERS = {
    "record",
    "schedule",
    "apply",
    "delete",
    "run",
    "simulate",
    "config set",
    "log import",
    "log prune",
}
WITHOUT_LOG = {"dump", "dump-command", "test", "version", "completion"}


def write_trace(
    folder: Path, first: str = "2025-12-30 22:00:00", second: str = "2025-12-30 22:01:00"
) -> None:
    (folder / "nodes.csv").write_text("name,gpu\nn1,8\n")
    (folder / "jobs.csv").write_text(
        f"job,submit_s,duration_s,pods,gpu\nsecond,{second},600,2,4\nfirst,{first},10800,2,4\n"
    )


@pytest.fixture(scope="module")
def originals(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("sources")
    write_trace(folder)
    for command in (f"simulate {folder}", f"log export {folder}/log.jsonl", f"db backup {folder}/backup"):
        assert main.run(["--store", str(folder / "my.db"), "--cluster", "default", *command.split()]) == 0
    return folder


@pytest.fixture(autouse=True)
def files(originals: Path, folder: Path) -> None:
    shutil.copytree(originals, folder, dirs_exist_ok=True)


def hints_in(text: str) -> list[list[str]]:
    return [shlex.split(hint) for hint in re.findall(r"`ganger ([^`]*)`", text)]


def test_each_command_is_classified() -> None:
    names = set()
    for name in root_command.COMMANDS.keys() - {"db"}:  # `db` is about the tables of a store
        command = root_command.ganger.get_command(click.Context(root_command.ganger), name)
        names |= (
            {f"{name} {each}" for each in command.commands} if isinstance(command, click.Group) else {name}
        )
    assert names == QUESTIONS.keys() | SERVERS | WRITERS | WITHOUT_LOG


@pytest.mark.slow(one_in=3, ci_one_in=3)
@pytest.mark.parametrize("command", QUESTIONS)
def test_an_exported_log_gives_the_answer_of_its_store(ganger: Ganger, command: str) -> None:
    *words, flag = f"{command} {QUESTIONS[command]}".split()
    stored = ganger(*words, "--store", "my.db")
    if command == "disagreements":  # it refuses a simulated cluster
        assert stored.err in ganger(*words, flag, "log.jsonl").err
        return
    assert stored.code in (0, 1), stored.err
    for file in ("log.jsonl", "my.db"):
        answer = ganger(*words, flag, file)
        assert (answer.code, answer.out) == (stored.code, stored.out)
    assert not Path("ganger.db").exists()


@pytest.mark.parametrize(
    "command",
    [
        *(f"{name} {words}" for name, words in QUESTIONS.items()),
        *("serve --port 0 -f", "ui --port 0 -f", "plan", "replay", "simulate", "log verify", "log import"),
        *("diff --until backup --since", "apply -f", "whatif -f", "why --store", "db upgrade --store"),
    ],
)
def test_a_backup_gets_the_hint_to_restore_it(ganger: Ganger, command: str) -> None:
    assert "backup is a backup: restore it with `ganger db restore " in ganger.error(
        *command.split(), "backup"
    )


def test_the_hint_restores_the_backup(ganger: Ganger) -> None:
    (restore,) = hints_in(ganger.error("replay", "backup"))
    assert ganger(*restore).code == 0
    assert ganger.out("log", "head", "--store", "restored.db") == ganger.out("log", "head", "log.jsonl")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("command", ["why --store", "simulate", "whatif -f"])
def test_a_log_in_the_wrong_place_gets_hints_that_read_it(ganger: Ganger, command: str) -> None:
    hints = hints_in(ganger.error(*command.split(), "log.jsonl"))
    assert [ganger(*hint).code for hint in hints] == [0, 0, 0]


def test_plan_takes_only_a_log_from_standard_input(ganger: Ganger) -> None:
    plan = ("plan", "--workers", "1", "--policy", "kube-scheduler", "-")
    assert "2h59m" in ganger(*plan, stdin=Path("log.jsonl").read_text()).out
    nodes = ganger.out("get", "nodes", "-o", "json", "-f", "my.db")
    assert "standard input must be a log" in ganger(*plan, stdin=nodes).err


def test_verify_tells_a_damaged_log_from_another_file(ganger: Ganger) -> None:
    log = Path("log.jsonl").read_text()
    for damaged in (log.replace("second", "secomd", 1), log[:-50]):
        result = ganger("log", "verify", "-", stdin=damaged)
        assert result.code == 1
        assert re.match(r"corrupt: line \d+: .*position \d+", result.out)
    assert "not a ganger-log file" in ganger.error("log", "verify", "jobs.csv")


def test_an_exported_log_is_redacted_into_another_file(ganger: Ganger) -> None:
    export = ("log", "export", "--redact", "-f", "log.jsonl")
    assert "write the export to another file" in ganger.error(*export, "./log.jsonl")
    assert ganger(*export, "redacted.jsonl").code == 0
    assert "second-0" not in Path("redacted.jsonl").read_text()
    assert ganger("replay", "redacted.jsonl").code == 0


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("first", "second", "created"),
    [
        pytest.param("2019-12-30 22:00:00", "2019-12-30 22:01:00", "2019-12-30T22:01:00Z", id="past"),
        pytest.param("2126-12-30T22:00+01:00", "2126-12-30T22:01+01:00", "2126-12-30T21:01:00Z", id="future"),
        pytest.param("13/03/2026 6:00", "13/03/2026 12:00", "2026-03-13T12:00:00Z", id="spreadsheet"),
        pytest.param("0", "60", "2026-01-01T00:01:00Z", id="seconds"),
    ],
)
def test_simulate_keeps_dates(ganger: Ganger, folder: Path, first: str, second: str, created: str) -> None:
    write_trace(folder, first, second)
    assert re.search(r"simulated .* for [36]h10m", ganger("simulate", ".").out)
    assert f'"creationTimestamp": "{created}"' in ganger.out("get", "podgroup", "second", "-o", "json")


@pytest.mark.parametrize(
    "command",
    [
        "--store 'a=b c.db' --cluster x simulate .",
        "simulate . --store new.db --cluster x",
        "whatif --from my.db --save fork",
        "rejections --until 2 -f log.jsonl",
    ],
)
def test_printed_hints_run(ganger: Ganger, command: str) -> None:
    result = ganger(*shlex.split(command))
    hints = hints_in((result.out + result.err).replace("TIME", END))
    assert hints
    for hint in hints:
        assert ganger(*hint).code in (0, 1), hint


@pytest.mark.parametrize(
    ("settings", "server", "expected"),
    [
        (Settings("ganger.db", "default"), None, "ganger why"),
        (
            Settings("postgresql://me:pw@db/g", "default"),
            None,
            "ganger why --store 'postgresql://me:***@db/g'",
        ),
        (
            Settings("my.db", "x"),
            "https://me:pw@host",
            "ganger why --server 'https://me:***@host' --cluster x",
        ),
        (
            Settings("my.db", "x", ObservedCluster(context="prod", overrides=Overrides(token="pw"))),
            None,
            'kubectl ganger why --context prod --token "$TOKEN"',
        ),
    ],
)
def test_a_hint_has_the_source_without_secrets(settings: Settings, server: str | None, expected: str) -> None:
    with click.Context(root_command.ganger, info_name="kubectl ganger", obj=settings) as context:
        context.params["server"] = server
        assert hint_command("why") == expected


def test_redacting_overwrites_an_earlier_export_but_no_log_of_another_history(ganger: Ganger) -> None:
    Path("node.json").write_text('{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "other"}}')
    assert ganger("--store", "other.db", "apply", "-f", "node.json").code == 0
    export = ("--store", "other.db", "log", "export")
    incident = Path("log.jsonl").read_bytes()
    assert "--redact -f log.jsonl NEW_FILE" in ganger.error(*export, "--redact", "log.jsonl")
    assert Path("log.jsonl").read_bytes() == incident
    assert ganger(*export, "own.zst").code == 0
    assert "contains a different log" in ganger("log", "export", "--redact", "-f", "log.jsonl", "own.zst").err
    for _ in range(2):
        assert ganger(*export, "--redact", "own.zst").code == 0
