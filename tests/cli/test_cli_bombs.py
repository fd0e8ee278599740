"""Small files that hold much, and files without end: each is refused in bounded memory, in one line."""

import gzip
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest
import zstandard

from support.commands.cli_world import SETTINGS
from support.commands.forking import python

MEMORY = 1536 << 20
"""Bytes of address space; ganger without a file takes a quarter of it."""

LIMITED = f"""
import resource, sys
resource.setrlimit(resource.RLIMIT_AS, ({MEMORY}, {MEMORY}))
from ganger.cli.main import main
main()
"""

MIB = 1 << 20
HEADER = (Path(__file__).parents[2] / "examples/incidents/full-rack.jsonl").read_bytes().partition(b"\n")[0]
ALIASES = b"%c: &%c [" + b",".join([b"*%c"] * 9) + b"]\n"
WATCHED = b'{"type":"ADDED","object":{"apiVersion":"v1","kind":"Pod","metadata":{"name":"'


def write_zstd(path: Path, pieces: Sequence[bytes]) -> None:
    """Write `pieces` one after the other through zstd."""
    with path.open("wb") as file, zstandard.ZstdCompressor().stream_writer(file) as out:
        for piece in pieces:
            out.write(piece)


def refusal(folder: Path, *words: str) -> str:
    """The one line with which a command line fails, with little memory."""
    settings = {name: value for name, value in os.environ.items() if name not in SETTINGS}
    told = subprocess.run(
        [*python(), "-c", LIMITED, *words],
        cwd=folder,
        env={**settings, "OPENBLAS_NUM_THREADS": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (told.returncode, told.stdout, told.stderr.count("\n")) == (2, "", 1), told
    return told.stderr


pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux limits address space"),
]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "pieces"),
    [
        pytest.param(["log", "import"], [b"a" * MIB] * 3000, id="import"),
        pytest.param(["replay"], [b"a" * MIB] * 3000, id="replay"),
        pytest.param(["log", "import"], [HEADER, b"\n", *[b"a" * MIB] * 3000], id="below a header"),
        pytest.param(["log", "import"], [b"\n" * MIB] * 3000, id="lines without anything"),
    ],
)
def test_zstd_bomb_log_is_rejected_within_bounded_memory(
    tmp_path: Path, command: list[str], pieces: Sequence[bytes]
) -> None:
    write_zstd(tmp_path / "bomb.zst", pieces)
    assert (tmp_path / "bomb.zst").stat().st_size < 100_000
    told = refusal(tmp_path, *command, "bomb.zst")
    assert told.startswith("error: bomb.zst, line ")
    assert "the line is longer than 64 MiB" in told or "more than 1,000 times larger than the file" in told


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize(
    ("pack", "names", "text"),
    [
        pytest.param(zstandard.compress, [0] * 3, "bomb is larger than 256 MiB", id="one Pod"),
        pytest.param(gzip.compress, range(500), "more than 200 times larger", id="padded Pods"),
    ],
)
def test_compression_bomb_dump_is_rejected_by_size_or_expansion_ratio(tmp_path, pack, names, text):
    pod = b'{"apiVersion":"v1","kind":"Pod","metadata":{"name":"p%d"},"a":"%b"},'
    pods = pack(b"".join(pod % (name, b"a" * 8000) for name in names) * 2)
    (tmp_path / "bomb").write_bytes(
        pack(b'{"apiVersion":"v1","kind":"List","items":[') + pods * (100_000 // len(names))
    )
    assert text in refusal(tmp_path, "why", "p", "-f", "bomb")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "pieces", "text"),
    [
        pytest.param(
            ["log", "import"],
            [b'{"apiVersion":"v1","kind":"List","items":[', *[b"{}," * (MIB // 3)] * 30, b"{}]}"],
            "more than 500,000 objects",
            id="objects",
        ),
        pytest.param(["apply", "-f"], [b'{"a":', *[b"[" * MIB] * 9], "nested too deep", id="nesting"),
        pytest.param(
            ["apply", "-f"],
            [b"a: &a [x]\n", *(ALIASES % (n + 1, n + 1, *[n] * 9) for n in range(97, 109))],
            "its aliases expand to too many values",
            id="aliases",
        ),
        pytest.param(["apply", "-f"], [b"# a\n" * (MIB // 4)] * 257, "is larger than 256 MiB", id="text"),
        pytest.param(
            ["log", "import"],
            [WATCHED, b'a"}}}\n', WATCHED, *[b"a" * MIB] * 65],
            "line 2: the line is longer than 64 MiB",
            id="an object of a stream",
        ),
        pytest.param(
            ["log", "import"],
            [WATCHED, b'a"},"spec":{"a":', b"[" * 5000, b"]" * 5000, b"}}}\n"],
            "line 1: it is nested too deep: the limit is 1,000 levels",
            id="a deep object of a stream",
        ),
    ],
)
def test_oversized_or_deeply_nested_manifests_are_rejected_in_bounded_memory(
    tmp_path: Path, command: list[str], pieces: Sequence[bytes], text: str
) -> None:
    with (tmp_path / "bomb").open("wb") as file:
        file.writelines(pieces)
    assert text in refusal(tmp_path, *command, "bomb")


BACKUP = b'{"clusters":1,"events":0,"format":"ganger-backup","version":1}\n'
EMPTY_LOG = (
    b'{"chainHash":"%b","firstPosition":1,"format":"ganger-log","headHash":"%b","lastPosition":0,'
    b'"stream":"a","version":1}\n' % (b"0" * 64, b"0" * 64)
)
LONG_KEY = b'{"digest":"","first":1,"key":"%b","last":1}\n' % (b"a" * MIB)


@pytest.mark.parametrize(
    ("pieces", "text"),
    [
        pytest.param([BACKUP, *[b"a" * MIB] * 1100], "line 2: the line is longer than 64 MiB", id="line"),
        pytest.param(
            [BACKUP, b'{"epoch":0,"keys":999,"name":"a","origin":null}\n', EMPTY_LOG, *[LONG_KEY] * 999],
            "more than 1,000 times larger than the file",
            id="keys",
        ),
    ],
)
def test_zstd_bomb_backup_is_rejected_within_bounded_memory(tmp_path, pieces, text):
    write_zstd(tmp_path / "bomb", pieces)
    told = refusal(tmp_path, "db", "restore", "bomb")
    assert text in told
    assert "decompress it first" in told
