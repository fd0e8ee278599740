"""Files from elsewhere: what comes out of them, and the limits on it."""

import gzip
import io
import random
import struct
from collections.abc import Callable
from itertools import accumulate
from pathlib import Path

import pytest
import zstandard

from ganger.store.errors import BadArchive, TooLarge
from ganger.store.files.compression import open_archive, open_decompressed, read_lines, read_whole_file


def packed(content: bytes, *, window_log: int = 0) -> io.BytesIO:
    """`content`, compressed as a stream whose length is not known when it begins."""
    parameters = zstandard.ZstdCompressionParameters(window_log=window_log)
    compressor = zstandard.ZstdCompressor(compression_params=parameters).compressobj()
    return io.BytesIO(compressor.compress(content) + compressor.flush())


@pytest.mark.parametrize("name", ["x.jsonl", "x.jsonl.zst"])
def test_plain_and_zstd_files_round_trip_through_open_archive(tmp_path: Path, name: str) -> None:
    with open_archive(tmp_path / name, "w") as file:
        file.write(b"a\nb\n")
    with open_archive(tmp_path / name, "r") as file:
        assert list(read_lines(file)) == [b"a\n", b"b\n"]


def test_concatenated_zstd_frames_decompress_as_one_stream() -> None:
    both = io.BytesIO(packed(b"a\n").getvalue() + packed(b"b\n").getvalue())
    assert open_decompressed(both).read() == b"a\nb\n"


def test_gzip_is_known_by_its_first_bytes(tmp_path: Path) -> None:
    (tmp_path / "x").write_bytes(gzip.compress(b"a\n") + gzip.compress(b"b\n"))
    with open_archive(tmp_path / "x", "r") as file:
        assert list(read_lines(file)) == [b"a\n", b"b\n"]


@pytest.mark.parametrize("damage", [lambda file: file[:-9], lambda file: file[:-8] + b"12345678"])
def test_damaged_gzip_is_refused(damage: Callable[[bytes], bytes]) -> None:
    with pytest.raises(BadArchive, match=r"cannot be decompressed: "):
        open_decompressed(io.BytesIO(damage(gzip.compress(b"a\n" * 100)))).read()


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("compress", [lambda content: packed(content).getvalue(), gzip.compress])
def test_decompression_bomb_is_rejected_unless_growth_limit_is_off(
    compress: Callable[[bytes], bytes],
) -> None:
    bomb = compress(bytes(100 << 20))
    with pytest.raises(BadArchive, match="is more than 1,000 times larger than the file"):
        open_decompressed(io.BytesIO(bomb)).read()
    assert len(open_decompressed(io.BytesIO(bomb), growth=None).read()) == 100 << 20


def test_zstd_window_over_128_mib_is_rejected() -> None:
    assert open_decompressed(packed(b"a\n", window_log=27)).read() == b"a\n"
    with pytest.raises(BadArchive, match="its window is over 128 MiB"):
        open_decompressed(packed(b"a\n", window_log=28)).read()


def test_read_lines_rejects_a_line_over_the_length_limit() -> None:
    assert list(read_lines(io.BytesIO(b"12\n123\n1234"), most=4)) == [b"12\n", b"123\n", b"1234"]
    lines = read_lines(io.BytesIO(b"12\n" + bytes((2 << 20) + 1)), most=2 << 20)
    assert next(lines) == b"12\n"
    with pytest.raises(BadArchive, match=r"^line 2: the line is longer than 2 MiB"):
        next(lines)


def test_read_whole_rejects_a_file_over_the_size_limit() -> None:
    assert read_whole_file(io.BytesIO(b"1234"), "x", most=4) == b"1234"
    with pytest.raises(TooLarge, match=r"^x is larger than 2 MiB, the limit for such a file$"):
        read_whole_file(io.BytesIO(bytes((2 << 20) + 1)), "x", most=2 << 20)


SKIPPABLE = struct.pack("<III", 0x184D2A5A, 4, 0)


@pytest.mark.parametrize(
    "parts",
    [
        [gzip.compress(b"a\n" * 99), gzip.compress(b"b\n")],
        [packed(b"a\n" * 99).getvalue(), zstandard.ZstdCompressor(write_checksum=True).compress(b"b\n")],
        [SKIPPABLE, packed(random.Random(1).randbytes(1500)).getvalue(), SKIPPABLE],
    ],
    ids=["gzip", "zstd", "pzstd"],
)
def test_file_that_is_cut_within_a_frame_is_refused(parts: list[bytes]) -> None:
    whole, frame_ends = b"".join(parts), set(accumulate(map(len, parts)))
    for size in set(range(4, len(whole))) - frame_ends:
        with pytest.raises(BadArchive, match="cannot be decompressed"):
            open_decompressed(io.BytesIO(whole[:size])).read()


def test_skippable_frames_are_left_out_wherever_they_are() -> None:
    content = random.Random(1).randbytes(300_000)
    frames = (SKIPPABLE, packed(content).getvalue(), SKIPPABLE, packed(b"b").getvalue(), SKIPPABLE)
    assert open_decompressed(io.BytesIO(b"".join(frames))).read() == content + b"b"
