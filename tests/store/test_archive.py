"""Export and import: the same bytes, the same head hash; and whatever was done to a file is found."""

import gzip
import hashlib
import io
import json
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
import zstandard
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.events.envelope import Draft
from ganger.domain.events.hash_chain import GENESIS
from ganger.store.errors import BadArchive, StoreError, StreamNotEmpty
from ganger.store.files.archive import export_log, read_archive
from ganger.store.files.compression import open_archive
from ganger.store.files.importing import import_log
from ganger.store.log_reader import LogReader
from ganger.store.verify import verify_log
from support.stores.drafts import any_drafts, draft, drafts

ROOT = Path(__file__).resolve().parents[2]
NewLog = Callable[[], LogReader]


def exported(log: LogReader, **options: int) -> bytes:
    """The archive of `log`."""
    out = io.BytesIO()
    export_log(log, out, **options)
    return out.getvalue()


def imported(new_log: NewLog, archive: bytes) -> LogReader:
    """A new log with the contents of the archive."""
    log = new_log()
    import_log(log.store, log.stream, io.BytesIO(archive))
    return log


@pytest.fixture
def archive(log: LogReader) -> bytes:
    """Five events in two batches."""
    log.append(drafts(3), at=1)
    log.append([draft("ü"), draft("b")], at=2)
    return exported(log)


def test_export_has_a_header_and_one_hashed_line_per_event(archive: bytes, log: LogReader) -> None:
    header, *lines = archive.splitlines(keepends=True)
    assert json.loads(header) == {
        "chainHash": "0" * 64,
        "firstPosition": 1,
        "format": "ganger-log",
        "headHash": log.head().hash.hex(),
        "lastPosition": 5,
        "stream": log.stream,
        "version": 1,
    }
    assert lines == [
        b'{"hash":"' + event.hash.hex().encode() + b'","event":' + event.line + b"}\n" for event in log.read()
    ]


@pytest.mark.slow(one_in=2)
@given(st.lists(any_drafts(max_size=5), max_size=5))
def test_export_then_import_reproduces_the_same_log(new_log: NewLog, batches: list[list[Draft]]) -> None:
    log = new_log()
    for number, batch in enumerate(batches):
        log.append(batch, at=number)
    back = imported(new_log, exported(log))
    assert list(back.read()) == list(log.read())
    assert back.head() == log.head() == verify_log(back, deep=True)
    assert exported(back).splitlines()[1:] == exported(log).splitlines()[1:]
    assert back.append([draft()], at=99).first == log.head().position + 1
    verify_log(back, deep=True)


def test_large_log_imports_completely_and_reports_progress(log: LogReader, new_log: NewLog) -> None:
    for number in range(5):
        log.append([*drafts(1000, f"{number}-"), draft("shared")], at=number)
    told: list[int] = []
    back = new_log()
    head = import_log(back.store, back.stream, io.BytesIO(exported(log)), progress=told.append)
    assert head == log.head()
    assert told == [2000, 4000, 5005]
    assert [e.position for e in back.history("Pod/default/shared")] == [1001, 2002, 3003, 4004, 5005]
    verify_log(back, deep=True)


@pytest.mark.parametrize("name", ["x.jsonl", "x.jsonl.zst"])
def test_plain_and_zstd_archive_files_round_trip(
    archive: bytes, log: LogReader, new_log: NewLog, tmp_path: Path, name: str
) -> None:
    path = tmp_path / name
    with open_archive(path, "w") as out:
        assert export_log(log, out) == log.head()
    assert path.read_bytes().startswith(zstandard.FRAME_HEADER if name.endswith("zst") else b'{"chainHash"')
    with open_archive(path, "r") as source:
        archived = read_archive(source)
        assert archived.header.stream == log.stream
        assert list(archived.events) == list(log.read())
    back = new_log()
    with open_archive(path, "r") as source:
        assert import_log(back.store, back.stream, source) == log.head()


def test_export_until_writes_a_prefix_and_rejects_position_past_head(
    archive: bytes, log: LogReader, new_log: NewLog
) -> None:
    assert list(imported(new_log, exported(log, until=4)).read()) == list(log.read(0, 4))
    with pytest.raises(StoreError, match="no position 6"):
        exported(log, until=6)


def test_empty_log_exports_only_a_header_and_imports_as_empty(log: LogReader, new_log: NewLog) -> None:
    archive = exported(log)
    assert len(archive.splitlines()) == 1
    assert imported(new_log, archive).head().position == 0


def test_import_into_a_non_empty_stream_is_rejected(archive: bytes, log: LogReader, new_log: NewLog) -> None:
    other = new_log()
    other.append([draft("mine")], at=1)
    with pytest.raises(StreamNotEmpty):
        import_log(other.store, other.stream, io.BytesIO(archive))
    assert other.head().position == 1


def edit(line: int, old: bytes, new: bytes) -> Callable[[bytes], bytes]:
    """Replace something in a line of the file, which counts from 1."""

    def change(archive: bytes) -> bytes:
        lines = archive.splitlines(keepends=True)
        assert old in lines[line - 1]
        lines[line - 1] = lines[line - 1].replace(old, new, 1)
        return b"".join(lines)

    return change


def truncate(count: int, cut: int = 0) -> Callable[[bytes], bytes]:
    """The first `count` lines, without the last `cut` bytes."""
    return lambda archive: b"".join(archive.splitlines(keepends=True)[:count])[: -cut or None]


def swap_lines(archive: bytes) -> bytes:
    """Exchange two events."""
    lines = archive.splitlines(keepends=True)
    return b"".join([*lines[:3], lines[4], lines[3], *lines[5:]])


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("change", "line", "position", "message"),
    [
        pytest.param(lambda a: b"", 1, None, "not a ganger-log file", id="empty"),
        pytest.param(lambda a: b"kind: Pod\n", 1, None, "not a ganger-log file", id="not JSON"),
        pytest.param(lambda a: b"{}\n", 1, None, "not a ganger-log file", id="other JSON"),
        pytest.param(edit(1, b"ganger-log", b"lager-log"), 1, None, "but 'lager-log'", id="other format"),
        pytest.param(edit(1, b'"version":1', b'"version":3'), 1, None, "version 3 of the", id="newer"),
        pytest.param(edit(1, b'"stream"', b'"dream"'), 1, None, "header is invalid", id="header field"),
        pytest.param(
            edit(1, b'"chainHash":"00', b'"chainHash":"0'), 1, None, "header is invalid", id="chain hash"
        ),
        pytest.param(edit(1, b'Hash":"00', b'Hash":"11'), 2, 1, "does not match", id="chain start"),
        pytest.param(edit(1, b'"headHash":"', b'"headHash":"x'), 1, 5, "header differs", id="head hash"),
        pytest.param(edit(4, b"default", b"defaulf"), 4, 3, "does not match", id="event changed"),
        pytest.param(edit(4, b'"hash":"', b'"hash":"x'), 4, 3, "not of the form", id="hash changed"),
        pytest.param(edit(4, b'"event":', b'"event" :'), 4, 3, "not of the form", id="spaces"),
        pytest.param(edit(3, b"\n", b"\n\nx\n"), 5, 3, "cut off", id="text after an empty line"),
        pytest.param(swap_lines, 4, 3, "does not match", id="swapped"),
        pytest.param(lambda a: a.replace(a.splitlines(True)[3], b""), 4, 3, "does not match", id="dropped"),
        pytest.param(truncate(4), 5, 4, "cut off after position 3 of 5", id="cut between lines"),
        pytest.param(truncate(4, 10), 4, 3, "cut off", id="cut in a line"),
        pytest.param(truncate(6, 2), 6, 5, "cut off", id="last brace missing"),
        pytest.param(lambda a: a + a.splitlines(True)[5], 7, None, "more lines follow", id="more"),
    ],
)
def test_corrupt_archive_is_rejected_with_line_number_and_imports_nothing(
    archive: bytes,
    new_log: NewLog,
    change: Callable[[bytes], bytes],
    line: int,
    position: int | None,
    message: str,
) -> None:
    log = new_log()
    with pytest.raises(BadArchive, match=f"^line {line}: .*{message}") as caught:
        import_log(log.store, log.stream, io.BytesIO(change(archive)))
    assert (caught.value.line, caught.value.position) == (line, position)
    assert log.head().position == 0
    assert import_log(log.store, log.stream, io.BytesIO(archive)).position == 5


@given(st.data())
def test_a_flipped_bit_anywhere_is_found(new_log: NewLog, data: st.DataObject) -> None:
    log = new_log()
    log.append(drafts(3), at=1)
    archive = bytearray(exported(log))
    name = re.search(rb'"stream":"([^"]*)"', archive)
    assert name is not None
    # The stream's name is a label: a log has one head hash under whatever name it is kept.
    places = [place for place in range(len(archive)) if not name.start() <= place < name.end()]
    archive[data.draw(st.sampled_from(places))] ^= 1 << data.draw(st.integers(0, 7))
    with pytest.raises(BadArchive):
        list(read_archive(io.BytesIO(archive)).events)


@pytest.mark.parametrize("damage", ["cut", "flip", "flip early"])
def test_truncated_or_corrupt_zstd_archive_raises_bad_archive(
    archive: bytes, log: LogReader, tmp_path: Path, damage: str
) -> None:
    path = tmp_path / "x.zst"
    compressed = bytearray(zstandard.ZstdCompressor(write_checksum=True).compress(archive))
    if damage == "cut":
        compressed = compressed[:-20]
    else:
        compressed[len(compressed) // 2 if damage == "flip" else 12] ^= 1
    path.write_bytes(compressed)
    with open_archive(path, "r") as source, pytest.raises(BadArchive):
        list(read_archive(source).events)


@pytest.mark.parametrize(
    ("name", "pack"),
    [
        pytest.param("x.zst", lambda archive: archive, id="plain, in spite of its name"),
        pytest.param("x.jsonl", zstandard.ZstdCompressor().compress, id="compressed, in spite of its name"),
    ],
)
def test_compression_is_detected_by_content_not_by_file_extension(
    archive: bytes, tmp_path: Path, name: str, pack: Callable[[bytes], bytes]
) -> None:
    (tmp_path / name).write_bytes(pack(archive))
    with open_archive(tmp_path / name, "r") as source:
        assert source.read() == archive


@pytest.mark.parametrize(
    ("spoil", "message"),
    [
        pytest.param(gzip.compress, "compressed with gzip", id="gzip"),
        pytest.param(lambda archive: b"", "it is empty", id="empty"),
    ],
)
def test_read_archive_error_identifies_gzipped_or_empty_input(
    archive: bytes, spoil: Callable[[bytes], bytes], message: str
) -> None:
    with pytest.raises(BadArchive, match=message):
        list(read_archive(io.BytesIO(spoil(archive))).events)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_that_windows_saved_has_the_same_events(archive, tmp_path, encoding) -> None:
    (tmp_path / "log").write_bytes(archive.decode().replace("\n", "\r\n").encode(encoding))
    with open_archive(tmp_path / "log", "r") as source:
        assert list(read_archive(source).events) == list(read_archive(io.BytesIO(archive)).events)


@pytest.mark.slow(one_in=2)
def test_the_published_verifier_checks_a_real_export(archive: bytes, log: LogReader, tmp_path: Path) -> None:
    """The program in the description of the format, which knows nothing of ours."""
    page = (ROOT / "docs/reference/log-format.md").read_text()
    (program,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    verifier = tmp_path / "verify.py"
    verifier.write_text(program)

    def run(content: bytes) -> subprocess.CompletedProcess[str]:
        path = tmp_path / "log.jsonl"
        path.write_bytes(content)
        return subprocess.run(
            [sys.executable, "-I", str(verifier), str(path)], capture_output=True, text=True, check=False
        )

    good = run(archive)
    assert (good.returncode, good.stdout) == (0, f"5 events, head {log.head().hash.hex()}\n")
    for change in (edit(4, b"default", b"defaulf"), swap_lines, truncate(4)):
        assert run(change(archive)).returncode != 0


def test_first_event_hash_is_sha256_of_genesis_plus_event_line(archive: bytes) -> None:
    _, first, *_ = archive.splitlines()
    line = first[len(b'{"hash":"') + 64 + len(b'","event":') : -1]
    assert json.loads(first)["hash"] == hashlib.sha256(GENESIS + line).hexdigest()
