"""No command destroys its input, a store, a file of another kind, or the only copy of a history."""

import errno
import gzip
import json
import os
import shutil
import stat
import subprocess
import sys
from collections.abc import Callable, Iterator
from itertools import product
from pathlib import Path

import pytest

from ganger.cli import file_kinds
from ganger.cli.atomic_write import write_atomically
from ganger.sources.reading.dump_writer import write_dump
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.store.files.compression import open_archive
from support.commands.cli_world import Ganger, MemoryCluster
from support.commands.serving import serving
from support.objects.build import node, pod

INCIDENTS = Path(__file__).parents[2] / "examples" / "incidents"
INCIDENT = (INCIDENTS / "too-few-gpus.jsonl").read_bytes()


@pytest.fixture(params=["store", pytest.param("server", marks=pytest.mark.slow)])
def export(
    request: pytest.FixtureRequest, memory_cluster: MemoryCluster, folder: Path
) -> Iterator[list[str]]:
    """The words that export the sample cluster."""
    if request.param == "store":
        yield ["log", "export"]
        return
    with serving(folder, "--read-only") as server:
        yield ["log", "export", "--server", server.url]


def kept_files() -> dict[str, bytes]:
    return {str(each): each.read_bytes() for each in Path().rglob("*~")}


@pytest.mark.slow(one_in=2)
def test_export_keeps_each_other_file_once(ganger: Ganger, export: list[str]) -> None:
    ganger("log", "export", "-f", "-", "--until", "5", "short.zst", stdin=INCIDENT.decode())
    ganger("log", "export", "-f", "-", "--redact", "redacted", stdin=INCIDENT.decode())
    old_files = {
        "log.zst~": INCIDENT,
        "log.zst.~2~": Path("short.zst").read_bytes(),
        "log.zst.~3~": Path("redacted").read_bytes(),
        "log.zst.~4~": gzip.compress(INCIDENT),
        "log.zst.~5~": b"kind: List\n",
    }
    for window in ([], ["--until", "5"]):
        for name, content in old_files.items():
            Path("log.zst").write_bytes(content)
            result = ganger(*export, "log.zst", *window)
            assert result.code == 0
            assert f"so it is kept as {name}\n" in result.err
            assert Path("log.zst").read_bytes() != content
        assert kept_files() == old_files
    assert ganger("replay", "log.zst.~2~").code == 0


@pytest.mark.slow(one_in=2)
def test_export_replaces_an_earlier_export_of_the_same_log(
    ganger: Ganger, memory_cluster: MemoryCluster, export: list[str]
) -> None:
    Path("log").touch()
    for number, flags in enumerate(([], [], ["--until", "5"], ["--since", "12"], ["--redact"])):
        memory_cluster.apply(pod(f"new-{number}"))
        assert ganger(*export, "log", *flags).code == 0
    assert ganger(*export, "log", "--redact").code == 0
    assert kept_files() == {}


def test_export_keeps_a_log_that_the_pruned_log_does_not_continue(
    ganger: Ganger, memory_cluster: MemoryCluster, export: list[str]
) -> None:
    ganger(*export, "log", "--until", "5")
    old = Path("log").read_bytes()
    ganger(*export, "whole")
    archive = Path("whole").read_bytes()
    Path("archive").write_bytes(archive)
    memory_cluster.apply(pod("first-after-the-cut"))
    ganger(*export, "whole")
    whole = Path("whole").read_bytes()
    Path("nightly").write_bytes(whole)
    ganger.out("log", "prune", "--before", ganger.out("log", "head").split()[0])
    assert "ends before this log begins" in ganger(*export, "archive").err
    assert "kept as log~" in ganger(*export, "log").err
    assert "kept as whole~" in ganger(*export, "whole").err
    memory_cluster.apply(pod("new"))
    assert "which this log lacks, so it is kept as nightly~" in ganger(*export, "nightly").err
    memory_cluster.apply(pod("newer"))
    assert ganger(*export, "nightly").code == 0
    assert kept_files() == {"log~": old, "whole~": whole, "archive~": archive, "nightly~": whole}


def test_backup_keeps_an_exported_log_but_no_earlier_backup(
    ganger: Ganger, memory_cluster: MemoryCluster
) -> None:
    Path("incident").write_bytes(INCIDENT)
    assert "is an exported log, so it is kept as incident~" in ganger("db", "backup", "incident").err
    assert ganger("db", "backup", "incident").code == 0
    assert kept_files() == {"incident~": INCIDENT}


def test_export_keeps_the_target_of_a_link(ganger: Ganger, memory_cluster: MemoryCluster) -> None:
    Path("incident").write_bytes(INCIDENT)
    Path("latest").symlink_to("incident")
    Path("incident~").symlink_to("incident")
    assert ganger("log", "export", "latest").code == 0
    assert Path("incident.~2~").read_bytes() == INCIDENT
    assert Path("latest").is_symlink()


def test_export_keeps_a_file_without_hard_links(
    ganger: Ganger, memory_cluster: MemoryCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(Path, "hardlink_to", refuse)
    Path("log").write_bytes(INCIDENT)
    assert ganger("log", "export", "log").code == 0
    assert kept_files() == {"log~": INCIDENT}


@pytest.mark.parametrize("spelling", ["in/it.yaml", "in/../in/it.yaml", "soft", "hard", "linked/it.yaml"])
@pytest.mark.parametrize(
    "words",
    [
        "log export -f in/it.yaml",
        "log export -f in",
        "log export --redact-key in/it.yaml",
        "plan in/it.yaml --chart",
        "plan in --chart",
        "plan --policy in/it.yaml --chart",
        "plan --queues in --chart",
        "plan --kubeconfig in/it.yaml --chart",
        "dump --kubeconfig in/it.yaml -o",
        "test in --junit",
    ],
)
def test_no_command_writes_over_its_input(ganger: Ganger, words: str, spelling: str) -> None:
    content = "name: empty\nsteps: []\n"
    Path("in").mkdir()
    Path("in/it.yaml").write_text(content)
    Path("soft").symlink_to("in/it.yaml")
    Path("hard").hardlink_to("in/it.yaml")
    Path("linked").symlink_to("in")
    assert "is also the input" in ganger.error(*words.split(), spelling)
    assert Path(spelling).read_text() == content


@pytest.mark.parametrize("name", ["ganger.db", "ganger.db-wal", "ganger.db-shm", "other.db", "link"])
@pytest.mark.parametrize(
    "words",
    ["log export", "db backup", "plan --chart", "test it.yaml --junit", "dump --kubeconfig it.yaml -o"],
)
def test_no_command_writes_over_a_store(
    ganger: Ganger, memory_cluster: MemoryCluster, words: str, name: str
) -> None:
    Path("it.yaml").write_text("name: empty\nsteps: []\n")
    shutil.copy("ganger.db", "other.db")
    Path("link").symlink_to("ganger.db-wal")
    assert "is a database" in ganger.error(*words.split(), name)
    assert ganger.out("log", "verify").startswith(memory_cluster.position)


def test_export_spares_a_new_key_and_an_input_with_its_temporary_name(ganger: Ganger) -> None:
    Path(".part-log").write_bytes(INCIDENT)
    assert "is also the input" in ganger.error("log", "export", "-f", ".part-log", "log")
    assert "is also the input" in ganger.error(
        "log", "export", "-f", ".part-log", "--redact-key", "key", "./key"
    )
    assert Path(".part-log").read_bytes() == INCIDENT


@pytest.mark.slow
def test_export_spares_the_file_on_standard_input(folder: Path) -> None:
    Path("log").write_bytes(INCIDENT)
    words = [sys.executable, "-m", "ganger", "log", "export", "-f", "-", "--until", "5", "log"]
    with Path("log").open("rb") as log:
        result = subprocess.run(words, stdin=log, capture_output=True, check=False)
    assert b"is also the input" in result.stderr
    assert Path("log").read_bytes() == INCIDENT


def add_nodes(ganger: Ganger, *names: str, store: str = "ganger.db", cluster: str = "default") -> None:
    for name in names:
        ganger.out("--store", store, "--cluster", cluster, "apply", "-f", "-", stdin=json.dumps(node(name)))


def prune_all(ganger: Ganger, store: str = "ganger.db") -> None:
    head = ganger.out("--store", store, "log", "head").split()[0]
    assert ganger("--store", store, "log", "prune", "--before", head).code == 0


def test_export_keeps_a_log_of_which_only_the_first_event_was_pruned(ganger: Ganger) -> None:
    add_nodes(ganger, "a", "b")
    ganger("log", "export", "log")
    prune_all(ganger)
    assert "kept as log~" in ganger("log", "export", "log").err


@pytest.mark.parametrize("other", ["empty", "longer", "pruned", "behind", "forked", "lacks a cluster"])
def test_backup_refuses_to_replace_another_history(ganger: Ganger, other: str) -> None:
    add_nodes(ganger, "a")
    ganger.out("db", "backup", "first")
    add_nodes(ganger, "b", cluster="second" if other == "lacks a cluster" else "default")
    ganger.out("db", "backup", "nightly")
    old = Path("nightly").read_bytes()
    is_restored = other in ("behind", "forked", "lacks a cluster")
    ganger.out("--store", "new.db", "db", *(("restore", "first") if is_restored else ("upgrade",)))
    if other in ("longer", "pruned", "forked"):
        add_nodes(ganger, *"wxyz", store="new.db")
    if other == "pruned":
        prune_all(ganger, "new.db")
    assert "store new.db does not continue" in ganger.error("--store", "new.db", "db", "backup", "nightly")
    assert Path("nightly").read_bytes() == old
    assert not list(Path().glob(".part-*"))


@pytest.mark.parametrize("added", ["", "c", "cde"])
def test_backup_replaces_one_that_it_continues_after_a_prune(ganger: Ganger, added: str) -> None:
    add_nodes(ganger, "a", "b")
    ganger.out("db", "backup", "nightly")
    add_nodes(ganger, *added)
    prune_all(ganger)
    ganger.out("db", "backup", "nightly")
    assert kept_files() == {}
    ganger.out("--store", "new.db", "db", "restore", "nightly")
    assert ganger.out("--store", "new.db", "log", "export") == ganger.out("log", "export")


@pytest.mark.parametrize("doubt", ["nothing in common", "cut off", "salvage"])
def test_backup_keeps_one_that_it_cannot_vouch_for(ganger: Ganger, doubt: str) -> None:
    add_nodes(ganger, "a")
    ganger.out("db", "backup", "nightly")
    if doubt == "cut off":
        os.truncate("nightly", Path("nightly").stat().st_size - 20)
    if doubt == "nothing in common":
        ganger.out("delete", "node", "a")
        add_nodes(ganger, "b", "c")
        prune_all(ganger)
    old = Path("nightly").read_bytes()
    result = ganger("db", "backup", "nightly", *["--salvage"] * (doubt == "salvage"))
    assert (result.code, kept_files()) == (0, {"nightly~": old})


@pytest.fixture
def write(ganger: Ganger) -> Iterator[Callable[[str, str], None]]:
    """A function that writes a file of a kind in `KINDS`, with the umask 022."""
    before = os.umask(0o022)
    add_nodes(ganger, "a")
    Path("it.yaml").write_text("name: empty\nsteps: []\n")
    Path("trace").mkdir()
    Path("trace/nodes.csv").write_text("name,cpu_milli,memory_mib,gpu,gpu_model\nn,9000,9000,8,A100\n")
    Path("trace/jobs.csv").write_text(
        "job,submit_s,duration_s,pods,min_count,cpu_milli,memory_mib,gpu\nj,0,60,1,1,1000,1024,4\n"
    )
    Path("node.json").write_text(json.dumps(node("a")))

    def write(kind: str, name: str) -> None:
        if kind != "dump":
            assert ganger(*kind.split(), name).code == 0
            return
        with (
            open_file_source(Path("node.json"), "node.json", ReadTally()) as source,
            write_atomically(Path(name), file_kinds.DUMP) as part,
            open_archive(part, "w") as out,
        ):
            write_dump(source, out)

    yield write
    os.umask(before)


KINDS = {
    "db backup": 0o600,
    "log export": 0o600,
    "dump": 0o600,
    "plan trace --workers 1 --chart": 0o644,
    "test it.yaml --junit": 0o644,
}


def mode_of(name: str | Path) -> int:
    return stat.S_IMODE(Path(name).stat().st_mode)


def test_each_kind_of_file_replaces_only_its_own_kind(write: Callable[[str, str], None]) -> None:
    contents = {"notes": b"notes", "kubectl": b'{"apiVersion":"v1","kind":"List","items":[\n]}\n'}
    for kind in KINDS:
        write(kind, "sample")
        contents[kind] = Path("sample").read_bytes()
        Path("sample").unlink()
    for number, (kind, old) in enumerate(product(KINDS, contents)):
        Path(f"file{number}").write_bytes(contents[old])
        write(kind, f"file{number}")
        assert kept_files().get(f"file{number}~") == (None if kind == old else contents[old]), (kind, old)


@pytest.mark.parametrize(("kind", "mode"), [*KINDS.items(), ("log export --redact", 0o644)])
def test_a_new_file_has_the_mode_of_its_kind_and_a_replaced_one_keeps_its_own(
    write: Callable[[str, str], None], kind: str, mode: int
) -> None:
    Path(".part-file").write_text("left by a killed command")
    write(kind, "file")
    assert mode_of("file") == mode
    for chosen in (0o640, 0o400):
        Path("file").chmod(chosen)
        write(kind, "file")
        assert mode_of("file") == chosen


def test_an_unredacted_export_does_not_take_the_mode_of_a_redacted_one(
    write: Callable[[str, str], None],
) -> None:
    write("log export --redact", "file")
    write("log export", "file")
    assert (mode_of("file"), mode_of("file~")) == (0o600, 0o644)
