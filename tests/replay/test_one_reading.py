"""A replay checks the hash of each event once. It looks ahead only at attempts and advice."""

import hashlib
import re
from collections import Counter
from pathlib import Path

import pytest
from sqlalchemy import delete

from ganger.cli.main import run
from ganger.replay.replay import ArchivedLog, StoredLog, replay
from ganger.store.errors import BadArchive
from ganger.store.files.archive import export_log
from ganger.store.log_reader import LogReader
from ganger.store.tables import subjects
from support.objects.build import node, pod
from support.paths import REPO
from support.running.advising import Advising, refused

INCIDENT = REPO / "examples/incidents/too-few-gpus.jsonl"


@pytest.fixture
def advised_log(sqlite_store) -> LogReader:
    recorder = Advising(sqlite_store, node("n", cpu="1"))
    for name in ("a", "b"):
        recorder.see(refused(pod(name, cpu="2")))
    assert len(recorder.advice) == 2
    return LogReader(sqlite_store, "default")


def exported(log: LogReader, path: Path) -> ArchivedLog:
    with path.open("wb") as file:
        export_log(log, file)
    return ArchivedLog(path)


def test_a_replay_does_not_rest_on_the_index_of_subjects(advised_log):
    with advised_log.store.write_transaction() as connection:
        connection.execute(delete(subjects))

    assert replay(StoredLog(advised_log)).same


@pytest.mark.parametrize("door", ["store", "file", "command"])
def test_only_decisions_are_hashed_twice(door, advised_log, tmp_path, monkeypatch):
    file = exported(advised_log, tmp_path / "log.jsonl")
    others = [each for each in advised_log.read() if each.type != "Advised"]
    hashes = Counter()
    sha256 = hashlib.sha256

    def counted_sha256(data):
        result = sha256(data)
        hashes[result.digest()] += 1
        return result

    monkeypatch.setattr(hashlib, "sha256", counted_sha256)
    monkeypatch.setattr("ganger.store.row_checks.sha256", counted_sha256)
    if door == "command":
        assert run(["replay", str(file.path)]) == 0
    else:
        result = replay(file if door == "file" else StoredLog(advised_log))
        assert (result.same, result.attempts) == (True, 2)

    assert {hashes[each.hash] for each in others} == {1}


@pytest.mark.parametrize(
    "name", ["examples/incidents/too-few-gpus.jsonl", "tests/data/snapshots/window-of-format-18.jsonl"]
)
def test_looking_ahead_in_a_file_finds_the_attempts_of_a_full_read(name):
    log = ArchivedLog(REPO / name)
    assert list(log.attempts()) == [each for each in log.events() if each.type == "GroupAttempted"]


@pytest.mark.parametrize("damaged", [(33,), (32,), (5, 33), (5,), (41,)])
@pytest.mark.parametrize(
    "field", [rb'(?<="hash":")\w', rb'(?<="at":)\d', rb"}$"], ids=["hash", "time", "end"]
)
def test_a_replay_names_the_first_damaged_event_of_a_file(damaged, field, tmp_path):
    lines = INCIDENT.read_bytes().splitlines()
    for position in damaged:
        lines[position] = re.sub(
            field, lambda old: b"3" if old[0] == b"2" else b"2", lines[position], count=1
        )
    path = tmp_path / "damaged.jsonl"
    path.write_bytes(b"\n".join(lines) + b"\n")

    with pytest.raises(BadArchive) as raised:
        replay(ArchivedLog(path))

    assert raised.value.position == damaged[0]
