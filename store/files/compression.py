"""Reads files from elsewhere, compressed or not, with a limit on memory.

A few kilobytes can expand to gigabytes, and a line can be endless. So there are limits for everything that
can grow: the window of the compression, the size of the content, and the length of a line.
"""

import gzip
import io
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import BinaryIO, Final, Literal, Protocol, cast

import zstandard

from ganger.domain.admission.encodings import TELLING_BYTES, converter_to_utf8
from ganger.store.errors import BadArchive, TooLarge

MOST_WINDOW: Final = 128 << 20
"""The largest window of the decompressor in bytes, which is also zstd's own default."""

MOST_GROWTH: Final = 1_000
"""How many times larger than a compressed file its content may be. For logs it is 5 to 100 times."""

MOST_GROWTH_OF_DUMP: Final = 200
"""The same for a dump in gzip, beyond MOST_WHOLE. gzip looks back only 32 KiB, so even Pods that are nearly
equal shrink just 50 times. With zstd they shrink over 300 times."""

ALWAYS: Final = 64 << 10
"""The size in bytes that a smaller file counts as."""

MOST_LINE: Final = 64 << 20
"""Bytes of a line. The longest line of a log is the state of a cluster: that of 400,000 Pods has this
size."""

MOST_WHOLE: Final = 256 << 20
"""Bytes of a file that is read into memory, such as the output of `kubectl get -o json` for 30,000 Pods."""

_BUFFER: Final = 128 << 10
_ZSTD: Final = b"\x28\xb5\x2f\xfd"
_GZIP: Final = b"\x1f\x8b"


def open_archive(path: Path, mode: Literal["r", "w"]) -> BinaryIO:
    """The archive at `path`: read as UTF-8, written through zstd if its name ends in `.zst`."""
    if mode == "r":
        return as_utf8_stream(decompressed(path.open("rb")))
    file = path.open("wb")
    return compressed(file) if path.suffix == ".zst" else file


def compressed(file: BinaryIO, *, close: bool = True) -> BinaryIO:
    """A file that writes to `file` through zstd. Closing it completes the data, and closes `file` if
    `close`."""
    writer = zstandard.ZstdCompressor(write_checksum=True).stream_writer(file, closefd=close)
    return io.BufferedWriter(cast(io.RawIOBase, writer))


def decompressed(file: BinaryIO, *, growth: int | None = MOST_GROWTH, is_dump: bool = False) -> BinaryIO:
    """The bytes of `file`, decompressed if it is compressed with zstd or gzip. Reading them may raise
    BadArchive.

    `growth` is how many times larger than the file its content may be; None: no limit, for trusted files.
    """
    buffered = file if isinstance(file, io.BufferedReader) else io.BufferedReader(cast(io.RawIOBase, file))
    begin = buffered.peek(len(_ZSTD))
    if not begin.startswith((_ZSTD, _GZIP)):
        return buffered
    is_gzip = begin.startswith(_GZIP)
    reader = _through_gzip if is_gzip else _through_zstd
    when_large = MOST_GROWTH_OF_DUMP if is_dump and is_gzip else growth
    return io.BufferedReader(_Decompressed(buffered, reader, growth, when_large), _BUFFER)


def as_utf8_stream(file: BinaryIO) -> BinaryIO:
    """The rest of `file` as `as_utf8` converts it, piece by piece. Closing the result closes `file`.

    The result has `peek`. It cannot seek, unless `file` can and needs no conversion.
    """
    if isinstance(file, io.BufferedReader) and file.seekable():
        beginning = file.read(TELLING_BYTES)
        file.seek(-len(beginning), io.SEEK_CUR)
        if converter_to_utf8(beginning) is None:
            return file
    return io.BufferedReader(_Converted(file), _BUFFER)


def read_lines(file: BinaryIO, *, most: int = MOST_LINE) -> Iterator[bytes]:
    """The lines of `file` with their ends. Raises BadArchive for a line of more than `most` bytes."""
    return _limited(iter(partial(file.readline, most + 1), b""), most)


def read_edited_lines(file: BinaryIO, *, most: int = MOST_LINE) -> Iterator[bytes]:
    """As `read_lines`, but CR and CRLF end a line, too, and become LF. Closes `file`."""
    with io.TextIOWrapper(file, encoding="latin-1") as text:  # this encoding keeps each byte
        lines = iter(partial(text.readline, most + 1), "")
        yield from _limited((line.encode("latin-1") for line in lines), most)


def _limited(lines: Iterator[bytes], most: int) -> Iterator[bytes]:
    for number, line in enumerate(lines, 1):
        if len(line) > most:
            raise BadArchive(f"the line is longer than {most >> 20} MiB, the limit for a line", line=number)
        yield line


def read_whole(file: BinaryIO, source: str, *, most: int = MOST_WHOLE) -> bytes:
    """The content of `file`, called `source` in messages. Raises TooLarge for more than `most` bytes."""
    content = io.BytesIO()  # gives its bytes without a copy
    while piece := file.read(_BUFFER):
        content.write(piece)
        if content.tell() > most:
            raise TooLarge(f"{source} is larger than {most >> 20} MiB, the limit for such a file")
    return content.getvalue()


class _Readable(Protocol):
    """What gives decompressed bytes."""

    def readinto(self, buffer: bytearray | memoryview, /) -> int:
        """Fill `buffer` as far as there is something; how many bytes that was."""


def _through_zstd(file: BinaryIO) -> _Readable:
    decompressor = zstandard.ZstdDecompressor(max_window_size=MOST_WINDOW)
    return decompressor.stream_reader(file, read_across_frames=True, closefd=False)


def _through_gzip(file: BinaryIO) -> _Readable:
    return gzip.GzipFile(fileobj=file, mode="rb")


class _Decompressed(io.RawIOBase):
    """What a compressed file holds."""

    def __init__(
        self,
        file: BinaryIO,
        through: Callable[[BinaryIO], _Readable],
        growth: int | None,
        when_large: int | None,
    ) -> None:
        self._source = _Counted(file)
        self._growth = growth
        self._when_large = when_large
        self._reader = through(cast(BinaryIO, self._source))
        self._bytes = self._lines = 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: bytearray | memoryview) -> int:  # type: ignore[override]
        try:
            count = self._reader.readinto(buffer)
        except (zstandard.ZstdError, zlib.error, gzip.BadGzipFile, EOFError) as error:
            limit = f" (its window is over {MOST_WINDOW >> 20} MiB)" if "memory" in str(error) else ""
            raise self._bad(f"{error}{limit}") from error
        self._bytes += count
        growth = self._when_large if self._bytes > MOST_WHOLE else self._growth
        if growth is not None and self._bytes > growth * max(self._source.bytes, ALWAYS):
            raise self._bad(
                f"its content is more than {growth:,} times larger than the file; if you trust the"
                " file, decompress it first"
            )
        self._lines += bytes(buffer[:count]).count(b"\n")
        return count

    def close(self) -> None:
        self._source.file.close()
        super().close()

    def _bad(self, why: str) -> BadArchive:
        return BadArchive(f"cannot be decompressed: {why}", line=self._lines + 1)


class _Converted(io.RawIOBase):
    """What `file` holds, in UTF-8."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self._pieces = _in_utf8(file)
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


def _in_utf8(file: BinaryIO) -> Iterator[bytes]:
    beginning = file.read(TELLING_BYTES)
    convert = converter_to_utf8(beginning) or (lambda piece, _: piece)
    # `read1` does not wait for a full buffer, nor lose what came before a damaged part.
    read = partial(getattr(file, "read1", file.read), _BUFFER)
    yield convert(beginning + read(), False)
    for piece in iter(read, b""):
        yield convert(piece, False)
    yield convert(b"", True)


class _Counted:
    """Counts the bytes that are read from a file."""

    def __init__(self, file: BinaryIO) -> None:
        self.file = file
        self.bytes = 0

    def read(self, size: int = -1) -> bytes:
        """As a file does."""
        found = self.file.read(size)
        self.bytes += len(found)
        return found
