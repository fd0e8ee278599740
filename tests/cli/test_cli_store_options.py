"""`--store` and `--cluster` mean the same before and after a command."""

import json
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from ganger.cli import main, root_command
from ganger.questions.settings import Settings
from support.commands.cli_world import Ganger, MemoryCluster
from support.commands.ui_process import client_of, running_ui, stop
from support.objects.build import pod
from support.running.api_world import PODS

WITHOUT_STORE = {"dump", "dump-command", "test", "version", "completion"}
NEEDED = {
    **dict.fromkeys(("history", "describe", "get", "simulate", "log import", "db backup", "db restore"), "x"),
    "diff": "--since 1",
    "reproduce": "x",
    "log prune": "--before 1",
    "config set": "-f x",
    "apply": "-f x",
}


def load_command(name: str) -> click.Command:
    module = name.replace("-", "_")
    return root_command.import_module(f"ganger.cli.commands.{module}").command


def commands() -> Iterator[tuple[str, click.Command]]:
    for name in root_command.COMMANDS:
        if name not in WITHOUT_STORE:
            command = load_command(name)
            subcommands = getattr(command, "commands", {})
            yield from [(f"{name} {sub}", each) for sub, each in subcommands.items()] or [(name, command)]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("program", ["ganger", root_command.KUBECTL_PLUGIN])
@pytest.mark.parametrize(("name", "command"), [pytest.param(*each, id=each[0]) for each in commands()])
def test_store_and_cluster_flags_work_before_and_after_every_command(
    folder: Path, monkeypatch: pytest.MonkeyPatch, name: str, command: click.Command, program: str
) -> None:
    seen: list[Settings] = []
    monkeypatch.setattr(command, "callback", lambda **_: seen.append(click.get_current_context().obj))
    monkeypatch.setenv("GANGER_STORE", "of-variable.db")
    first, *rest = *name.split(), *NEEDED.get(name, "").split()
    store, cluster = ["--store", "s.db"], ["--cluster", "lab"]
    lines = [
        [*store, *cluster, first, *rest],
        [*cluster, first, *rest, *store],
        [*cluster, first, *store, *rest],
    ]
    if program == "ganger":
        lines += [[first, *rest, *store, *cluster], [*store, *cluster, first, *rest, *store, *cluster]]
    assert [main.run(line, program) for line in lines] == [0] * len(lines)
    assert seen == [Settings("s.db", "lab")] * len(lines)


def test_output_is_the_same_with_store_flags_before_or_after_the_command(
    ganger: Ganger, memory_cluster: MemoryCluster
) -> None:
    source = "--store", "s.db", "--cluster", "lab"
    ganger.out("log", "import", "-", *source, stdin=ganger.out("log", "export"))
    for words in ("why pg/big --at 14", "config", "log head"):
        answer = ganger(*words.split(), *source)
        assert answer.out
        assert answer == ganger(*source, *words.split())
    assert "cluster 'default' does not exist" in ganger.error("why", "pg/big", "--store", "s.db")


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("--store a.db why x --store b.db", "--store has two values, 'a.db' and 'b.db': give only one"),
        ("why x --cluster a --cluster b", "--cluster has two values, 'a' and 'b': give only one"),
        ("log --store a.db head --store b.db", "--store has two values"),
        ("why x --cluster=", "--cluster: must not be empty"),
        ("why x --store a.db --server http://127.0.0.1:1", "give only one of --store, --server"),
        ("ui --store a.db -f saved.json", "give only one of --store, --server, --context and -f"),
        ("why x --cluster a --context prod", "give kubectl's flags to `kubectl ganger`"),
    ],
)
def test_conflicting_store_cluster_and_source_flags_are_rejected(
    ganger: Ganger, folder: Path, line: str, said: str
) -> None:
    assert said in ganger.error(*line.split())
    assert list(folder.iterdir()) == []


def test_the_error_for_two_stores_has_no_password(ganger: Ganger) -> None:
    said = ganger.error("--store", "postgresql://ada:secret@db/a", "queue", "--store", "b.db")
    assert ("two values" in said, "secret" in said) == (True, False)


def test_kubectl_plugin_requires_a_stores_cluster_flag_before_the_command(
    folder: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main.run(["queue", "--store", "s.db", "--cluster", "lab"], root_command.KUBECTL_PLUGIN) == 2
    assert "put --cluster before the command" in capsys.readouterr().err


@pytest.mark.slow
def test_ui_shows_a_store_and_changes_nothing(
    ganger: Ganger, memory_cluster: MemoryCluster, folder: Path
) -> None:
    source = "--store", str(folder / "s.db"), "--cluster", "lab"
    ganger.out("log", "import", "-", *source, stdin=ganger.out("log", "export"))
    before = (folder / "s.db").read_bytes()
    with running_ui(folder, "--no-browser", *source) as process, client_of(process) as client:
        page = client.get("/ui").text
        assert 'title="All clusters">lab</a>' in page
        assert "/podgroups/big" in page
        assert client.post(PODS, json=pod("new")).status_code == 403
        assert client.post("/ganger/v1/whatif", json={"save": "copy"}).status_code == 403
        assert stop(process) == 0
    assert (folder / "s.db").read_bytes() == before


def test_ui_creates_no_store(ganger: Ganger, folder: Path) -> None:
    assert "s.db" in ganger.error("ui", "--store", "s.db")
    assert list(folder.iterdir()) == []


def test_ui_on_a_store_rejects_unknown_cluster_and_namespace_flag(
    ganger: Ganger, memory_cluster: MemoryCluster
) -> None:
    assert "cluster 'lab' does not exist" in ganger.error("ui", "--cluster", "lab")
    assert "-n is for a running cluster" in ganger.error("ui", "--store", "ganger.db", "-n", "team")


def test_a_store_after_f_is_opened_as_a_store(ganger: Ganger, folder: Path, tmp_path: Path) -> None:
    (folder / "pod.json").write_text(json.dumps(pod("kept")))
    assert ganger("apply", "-f", "pod.json", "--store", "s.db", "--cluster", "lab").code == 0
    assert ganger("get", "pods", "-o", "name", "-f", "s.db", "--cluster", "lab").out == "pod/kept\n"
    words = "--no-browser", "-f", str(folder / "s.db"), "--cluster", "lab"
    with running_ui(tmp_path, *words) as process, client_of(process) as client:
        assert client.get(f"{PODS}/kept").is_success
        assert stop(process) == 0
