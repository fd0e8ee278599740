"""Logs, backups and streams that are nested too deep, mostly blank, or saved with CR line ends."""

import hashlib
import json
from pathlib import Path

import pytest

from support.paths import REPO

LOG = (REPO / "examples/incidents/too-few-gpus.jsonl").read_bytes()
HEADER, *EVENTS = LOG.splitlines(keepends=True)
DEEP = b"[" * 100_000 + b"]" * 100_000
WATCH = b'{"type":"ADDED","object":{"apiVersion":"v1","kind":"Node","metadata":{"name":"n"}}}\n'
BACKUP = b'{"clusters":1,"events":1,"format":"ganger-backup","version":1}\n'
CLUSTER = b'{"epoch":0,"keys":0,"name":"default","origin":null}\n'


def log_of(line: bytes, key: bytes = b"event", **fields) -> bytes:
    digest = hashlib.sha256(bytes(32) + line).hexdigest()
    header = json.loads(HEADER) | {"headHash": digest, "lastPosition": 1} | fields
    first = json.dumps(header, separators=(",", ":"), sort_keys=True).encode()
    return b'%b\n{"hash":"%b","%b":%b}\n' % (first, digest.encode(), key, line)


def deepened(line: bytes) -> bytes:
    return line.replace(b"{", b'{"a":%b,' % DEEP, 1)


DEEP_LOGS = {
    "header": HEADER[:-2] + b',"a":%b}\n' % DEEP,
    "event": log_of(deepened(EVENTS[0][83:-2])),
    "state": log_of(deepened(b'{"at":0}'), b"start", firstPosition=2, startHash="0", startLines=1, version=2),
}


@pytest.mark.parametrize("words", ["replay", "log import", "why -A -f", "log head"])
@pytest.mark.parametrize("where", DEEP_LOGS)
def test_deeply_nested_log_is_a_bad_file(ganger, tmp_path: Path, words: str, where: str) -> None:
    (tmp_path / "log").write_bytes(DEEP_LOGS[where])
    said = ganger.error(*words.split(), str(tmp_path / "log"))
    assert "line " in said
    assert "it is nested too deep" in said


@pytest.mark.parametrize(("levels", "is_read"), [(800, True), (1001, False)])
def test_log_may_have_many_levels_and_any_brackets_in_strings(
    ganger, tmp_path: Path, levels, is_read
) -> None:
    inner = levels - 2  # the line and its event
    nested = b'{"a":%b"\\"%b"%b,' % (b"[" * inner, b"[" * 999, b"]" * inner)
    (tmp_path / "log").write_bytes(log_of(EVENTS[0][83:-2].replace(b"{", nested, 1)))
    done = ganger("log", "import", str(tmp_path / "log"))
    assert (done.code, "the limit is 1,000 levels" in done.err) == ((0, False) if is_read else (2, True))


@pytest.mark.parametrize(
    "content",
    [deepened(BACKUP), BACKUP + deepened(CLUSTER), *(BACKUP + CLUSTER + log for log in DEEP_LOGS.values())],
    ids=["backup", "cluster", *DEEP_LOGS],
)
def test_deeply_nested_backup_is_a_bad_file(ganger, tmp_path: Path, content: bytes) -> None:
    (tmp_path / "backup").write_bytes(content)
    assert "it is nested too deep" in ganger.error("db", "restore", str(tmp_path / "backup"))


@pytest.mark.parametrize(
    ("words", "beginning"),
    [
        ("replay", HEADER),
        ("why -A -f", WATCH),
        ("db restore", BACKUP + CLUSTER + log_of(b"", lastPosition=10**9).partition(b"\n")[0]),
        ("plan --node gpu=8 --nodes 1", b"job,submit_s,duration_s,gpu\n"),
    ],
    ids=["log", "watch", "backup", "trace"],
)
def test_file_of_blank_lines_is_refused_at_the_limit(ganger, tmp_path: Path, words, beginning) -> None:
    (tmp_path / "file").write_bytes(beginning + b"\n" * 101_000)
    assert "more than 100,000 lines are blank" in ganger.error(*words.split(), str(tmp_path / "file"))


@pytest.mark.parametrize(
    ("words", "example"),
    [
        ("apply --dry-run -f", "rejected-gang.yaml"),
        ("why -A -f", "rejected-gang.yaml"),
        ("replay", "incidents/too-few-gpus.jsonl"),
    ],
)
def test_file_with_cr_line_ends_reads_like_the_original(ganger, tmp_path: Path, words, example) -> None:
    original = (REPO / "examples" / example).read_bytes()
    answers = []
    for content in (original, original.replace(b"\n", b"\r")):
        (tmp_path / "file").write_bytes(content)
        answers.append(ganger(*words.split(), str(tmp_path / "file")))
    assert answers[0].out
    assert answers[1] == answers[0]
