"""No command destroys its input or a store, and `log export` destroys no other log."""

import errno
import gzip
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.commands.cli_world import Ganger, MemoryCluster
from support.commands.serving import serving
from support.objects.build import pod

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
    assert ganger(*export, "nightly").code == 0
    assert kept_files() == {"log~": old, "whole~": whole, "archive~": archive}


def test_backup_keeps_an_exported_log_but_no_earlier_backup(
    ganger: Ganger, memory_cluster: MemoryCluster
) -> None:
    Path("incident").write_bytes(INCIDENT)
    assert "kept as incident~" in ganger("db", "backup", "incident").err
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
