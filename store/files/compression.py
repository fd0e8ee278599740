"""Reads files from elsewhere, compressed or not, with a limit on memory.

A few kilobytes can expand to gigabytes, and a line can be endless. So there are limits for everything that
can grow: the window of the compression, the size of the content, the length of a line, and blank lines.
"""

import gzip
import io
import re
import shlex
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import BinaryIO, Final, Literal, Protocol, cast

import zstandard

from ganger.store.errors import BadArchive, LineTooLong, TooLarge, WrongKindOfFile
from ganger.text.encodings import SNIFF_BYTES, converter_to_utf8

MAX_WINDOW_BYTES: Final = 128 << 20
"""The largest window of the decompressor in bytes, which is also zstd's own default."""

MAX_EXPANSION: Final = 1_000
"""How many times larger than a compressed file its content may be. For logs it is 5 to 100 times."""

MAX_DUMP_EXPANSION: Final = 200
"""The expansion limit for a gzip dump beyond `MAX_FILE_BYTES`.

gzip looks back only 32 KiB, so even nearly equal Pods shrink just 50 times (zstd: over 300).
"""

MIN_COUNTED_BYTES: Final = 64 << 10
"""The size in bytes that a smaller file counts as."""

MAX_LINE_BYTES: Final = 64 << 20
"""Bytes of a line. The longest line of a log is the state of a cluster: that of 400,000 Pods has this
size."""

MAX_BLANK_LINES: Final = 100_000
BLANK_LINES_PER_LINE: Final = 10
"""Each line with content allows so many further blank lines."""

MAX_FILE_BYTES: Final = 256 << 20
"""Bytes of a file that is read into memory, such as the output of `kubectl get -o json` for 30,000 Pods."""

_MAX_LEADING_BLANK_LINES: Final = 100
_BUFFER: Final = 128 << 10
_ZSTD: Final = re.compile(rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18")
"""The beginning of a frame with content, or of a skippable one (RFC 8878, 3.1)."""
_ZSTD_STEP_BYTES: Final = 512
"""So much is decompressed at once. A block of 4 bytes can give 128 KiB, so that is at most 16 MiB."""
_MAGIC_BYTES: Final = 4
_GZIP: Final = b"\x1f\x8b"


def open_archive(path: Path, mode: Literal["r", "w"]) -> BinaryIO:
    """Open a log file: as plain text for reading; zstd-compressed for writing if it is named `.zst`."""
    if mode == "r":
        return as_plain_text(open_decompressed(path.open("rb")))
    file = path.open("wb")
    return open_zstd_writer(file) if path.suffix == ".zst" else file


def first_line_of(path: Path) -> bytes:
    """Return the beginning of the first line that is not blank, which shows the format. Raises BadArchive."""
    with open_archive(path, "r") as source:
        lines = (source.readline(1024) for _ in range(_MAX_LEADING_BLANK_LINES))
        return next((line for line in lines if not line.isspace()), b"\n")


def is_exported_log(path: Path) -> bool:
    return _has_format(path, b"ganger-log")


def is_backup(path: Path) -> bool:
    return _has_format(path, b"ganger-backup")


def reject_backup(path: Path, given: Path) -> None:
    """Raise WrongKindOfFile if `path` is a backup. `given` is the user's name for it."""
    if is_backup(path):
        raise WrongKindOfFile(
            f"{given} is a backup: restore it with `ganger db restore {shlex.quote(str(given))}"
            " --store restored.db`, then use --store restored.db"
        )


def reject_log_or_backup(path: Path, expected: str) -> None:
    """Raise WrongKindOfFile if `path` is an exported log or a backup. `expected` is such as "a store"."""
    reject_backup(path, path)
    if is_exported_log(path):
        name = shlex.quote(str(path))
        raise WrongKindOfFile(
            f"{path} is an exported log, not {expected}: ask about it as in `ganger why -A -f {name}` or"
            f" `ganger whatif --from {name}`, or read it into a store with `ganger log import {name}`"
        )


def _has_format(path: Path, name: bytes) -> bool:
    """Return whether a file's header names this format. A pipe is not looked at: it can be read only once."""
    with suppress(BadArchive, OSError):  # the reader of the file reports these
        return path.is_file() and b'"format":"%b"' % name in first_line_of(path)
    return False


def open_zstd_writer(file: BinaryIO, *, close: bool = True) -> BinaryIO:
    """Return a stream that zstd-compresses into a file. Closing it also closes the file, by default."""
    writer = zstandard.ZstdCompressor(write_checksum=True).stream_writer(file, closefd=close)
    return io.BufferedWriter(cast(io.RawIOBase, writer))


def open_decompressed(
    file: BinaryIO, *, growth: int | None = MAX_EXPANSION, is_dump: bool = False
) -> BinaryIO:
    """Wrap `file` to decompress it if it is zstd or gzip. Reading the result may raise BadArchive.

    `growth` is how many times larger than the file its content may be; None: no limit, for trusted files.
    """
    buffered = file if isinstance(file, io.BufferedReader) else io.BufferedReader(cast(io.RawIOBase, file))
    begin = buffered.peek(_MAGIC_BYTES)
    is_gzip = begin.startswith(_GZIP)
    if not (is_gzip or _ZSTD.match(begin)):
        return buffered
    reader = _gzip_reader if is_gzip else _zstd_reader
    when_large = MAX_DUMP_EXPANSION if is_dump and is_gzip else growth
    return io.BufferedReader(_DecompressingReader(buffered, reader, growth, when_large), _BUFFER)


def as_plain_text(file: BinaryIO) -> BinaryIO:
    """Wrap `file` to read it as UTF-8, with LF in place of CR and CRLF. Closing the result closes `file`."""
    return io.BufferedReader(_PieceReader(file, _with_line_feeds(_utf8_chunks(file))), _BUFFER)


def read_lines(file: BinaryIO, *, most: int = MAX_LINE_BYTES) -> Iterator[bytes]:
    """Yield a file's lines with their line ends. Raises BadArchive for a long line or many blank ones."""
    blank = 0
    for number, line in enumerate(iter(partial(file.readline, most + 1), b""), 1):
        if len(line) > most:
            raise LineTooLong(f"the line is longer than {most >> 20} MiB, the limit for a line", line=number)
        if line.isspace():
            blank += 1
            if blank > MAX_BLANK_LINES + BLANK_LINES_PER_LINE * (number - blank):
                raise BadArchive(
                    f"more than {MAX_BLANK_LINES:,} lines are blank, the limit: remove them", line=number
                )
        yield line


def read_whole_file(file: BinaryIO, source: str, *, most: int = MAX_FILE_BYTES) -> bytes:
    """Read a file into memory. Raises TooLarge, naming it as `source`, if it exceeds the byte limit."""
    content = io.BytesIO()  # gives its bytes without a copy
    while piece := file.read(_BUFFER):
        content.write(piece)
        if content.tell() > most:
            raise TooLarge(f"{source} is larger than {most >> 20} MiB, the limit for such a file")
    return content.getvalue()


class _Readable(Protocol):
    def readinto(self, buffer: bytearray | memoryview, /) -> int:
        """Read into `buffer`, and return the number of bytes read."""


def _zstd_reader(file: BinaryIO) -> _Readable:
    return _PieceReader(file, _zstd_pieces(file))


def _zstd_pieces(file: BinaryIO) -> Iterator[bytes]:
    """Yield the content of all frames. Raises EOFError if the last is cut, which `stream_reader` does not."""
    decompressor = zstandard.ZstdDecompressor(max_window_size=MAX_WINDOW_BYTES)
    frame = decompressor.decompressobj()
    for step in iter(partial(file.read, _ZSTD_STEP_BYTES), b""):
        rest = step
        while rest:
            if frame.eof:
                frame = decompressor.decompressobj()
            yield frame.decompress(rest)
            rest = frame.unused_data
    if not frame.eof:
        raise EOFError


def _gzip_reader(file: BinaryIO) -> _Readable:
    return gzip.GzipFile(fileobj=file, mode="rb")


class _DecompressingReader(io.RawIOBase):
    """Decompresses a file, and raises BadArchive if it expands too much."""

    def __init__(
        self,
        file: BinaryIO,
        through: Callable[[BinaryIO], _Readable],
        growth: int | None,
        when_large: int | None,
    ) -> None:
        self._source = _CountingReader(file)
        self._growth = growth
        self._when_large = when_large
        self._reader = through(cast(BinaryIO, self._source))
        self._bytes = self._lines = 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: bytearray | memoryview) -> int:  # type: ignore[override]
        try:
            count = self._reader.readinto(buffer)
        except EOFError as error:
            raise self._decompression_error("the file is cut off: get it again") from error
        except (zstandard.ZstdError, zlib.error, gzip.BadGzipFile) as error:
            limit = f" (its window is over {MAX_WINDOW_BYTES >> 20} MiB)" if "memory" in str(error) else ""
            raise self._decompression_error(f"{error}{limit}") from error
        self._bytes += count
        growth = self._when_large if self._bytes > MAX_FILE_BYTES else self._growth
        if growth is not None and self._bytes > growth * max(self._source.bytes, MIN_COUNTED_BYTES):
            raise self._decompression_error(
                f"its content is more than {growth:,} times larger than the file; if you trust the"
                " file, decompress it first"
            )
        self._lines += bytes(buffer[:count]).count(b"\n")
        return count

    def close(self) -> None:
        self._source.close()
        super().close()

    def _decompression_error(self, why: str) -> BadArchive:
        return BadArchive(f"cannot be decompressed: {why}", line=self._lines + 1)


class _PieceReader(io.RawIOBase):
    """Reads `pieces`, which are made from `file`. Closing it closes `file`."""

    def __init__(self, file: BinaryIO, pieces: Iterator[bytes]) -> None:
        self._file = file
        self._pieces = pieces
        self._ready = memoryview(b"")

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: bytearray | memoryview) -> int:  # type: ignore[override]
        if not self._ready:
            self._ready = memoryview(next(filter(None, self._pieces), b""))
        count = min(len(buffer), len(self._ready))
        buffer[:count] = self._ready[:count]
        self._ready = self._ready[count:]
        return count

    def close(self) -> None:
        self._file.close()
        super().close()


def _utf8_chunks(file: BinaryIO) -> Iterator[bytes]:
    beginning = file.read(SNIFF_BYTES)
    convert = converter_to_utf8(beginning) or (lambda piece, _: piece)
    # `read1` does not wait for a full buffer, nor lose what came before a damaged part.
    read = partial(getattr(file, "read1", file.read), _BUFFER)
    yield convert(beginning + read(), False)
    for piece in iter(read, b""):
        yield convert(piece, False)
    yield convert(b"", True)


def _with_line_feeds(pieces: Iterator[bytes]) -> Iterator[bytes]:
    is_after_cr = False
    for piece in filter(None, pieces):
        rest = piece.removeprefix(b"\n") if is_after_cr else piece
        is_after_cr = piece.endswith(b"\r")
        yield rest.replace(b"\r\n", b"\n").replace(b"\r", b"\n") if b"\r" in rest else rest


class _CountingReader:
    def __init__(self, file: BinaryIO) -> None:
        self.file = file
        self.bytes = 0

    def read(self, size: int = -1) -> bytes:
        found = self.file.read(size)
        self.bytes += len(found)
        return found

    def close(self) -> None:
        self.file.close()
