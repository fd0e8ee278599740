"""The files in a folder, a tar archive or a zip archive. Nothing is unpacked to disk.

The names in an archive only label its files, and its links are not followed.
"""

import os
import zlib
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from io import SEEK_SET, FileIO
from pathlib import Path
from typing import IO, Any, BinaryIO, Final, NamedTuple, cast
lazy import tarfile
lazy import zipfile

from ganger.domain.errors import BadRequest
from ganger.sources.saved.limits import MOST_OF_INDEX, MOST_UNPACKED, ReadBudget
from ganger.store.errors import TooLarge
from ganger.store.files.compression import open_decompressed

TAR_BLOCK_BYTES: Final = 512
"""Bytes of a header in a tar archive."""

_ZIP: Final = (b"PK\x03\x04", b"PK\x05\x06")
_UNPACK: Final = "unpack it, and give the folder"


class Member(NamedTuple):
    """A file in a folder or an archive. It must be opened before the iteration moves to the next file."""

    path: str
    open: Callable[[], IO[bytes]]


def is_archive(beginning: bytes) -> bool:
    """Whether a file whose first block is `beginning`, after decompression, is a tar or zip archive."""
    return beginning.startswith(_ZIP) or beginning[257:263] in (b"ustar\0", b"ustar ")


def walk_folder(folder: Path, allowance: ReadBudget, *, recursive: bool) -> Iterator[Member]:
    """The regular files in `folder`. Links to folders are not followed, nor are hidden folders entered."""
    waiting = [folder]
    while waiting:
        with os.scandir(waiting.pop()) as entries:
            for entry in entries:
                allowance.count_file()
                path = Path(entry.path)
                if entry.is_file():
                    yield Member(path.relative_to(folder).as_posix(), partial(FileIO, path))
                elif recursive and entry.is_dir(follow_symlinks=False) and not entry.name.startswith("."):
                    waiting.append(path)


def visit_archive_files(
    file: BinaryIO, name: str, allowance: ReadBudget, visit: Callable[[Member], None]
) -> None:
    """Call `visit` for each regular file in the archive `file`. Raises BadRequest if it is damaged."""
    is_zip = file.read(len(_ZIP[0])) in _ZIP
    file.seek(0)
    try:
        for member in (_zip_members if is_zip else _tar_members)(file, name, allowance):
            visit(member)
    except (
        tarfile.TarError,
        zipfile.BadZipFile,
        zlib.error,
        EOFError,
        NotImplementedError,
        RecursionError,
        ValueError,
    ) as error:
        raise BadRequest(f"{name} is a damaged archive ({error}): get it again") from error


def _zip_members(file: BinaryIO, name: str, allowance: ReadBudget) -> Iterator[Member]:
    def open_entry(entry: zipfile.ZipInfo) -> IO[bytes]:
        # zipfile decompresses other methods without a limit on memory.
        if entry.flag_bits & 1 or entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
            raise BadRequest(f"{name} is encrypted, or uses a compression other than deflate: {_UNPACK}")
        return archive.open(entry)

    with zipfile.ZipFile(cast(IO[bytes], _ReadLimitedFile(file, name))) as archive:
        for entry in archive.infolist():
            allowance.count_file()
            if not entry.is_dir():
                yield Member(entry.filename.replace("\\", "/"), partial(open_entry, entry))


def _tar_members(file: BinaryIO, name: str, allowance: ReadBudget) -> Iterator[Member]:
    with closing(open_decompressed(file)) as content:
        stream = _ForwardOnlyFile(content, name)
        with tarfile.open(fileobj=cast(IO[bytes], stream), mode="r:") as archive:
            for entry in archive:
                allowance.count_file()
                if entry.isreg():
                    opened = cast(Callable[[], IO[bytes]], partial(archive.extractfile, entry))
                    yield Member(entry.name.removeprefix("./"), opened)
        if stream.last != bytes(TAR_BLOCK_BYTES):  # tarfile takes a missing or damaged header for the end
            raise EOFError("its end is missing")
        stream.seek(stream.tell() + MOST_OF_INDEX)  # the checksum of gzip follows the padding


class _ReadLimitedFile:
    """A file that refuses large reads: zipfile and tarfile read an index of any size at once."""

    def __init__(self, file: BinaryIO, name: str) -> None:
        self._file = file
        self._name = name

    def read(self, size: int = -1) -> bytes:
        if size > MOST_OF_INDEX:
            limit = f"{MOST_OF_INDEX >> 20} MiB, the limit"
            raise TooLarge(f"{self._name} has a table of contents of more than {limit}: {_UNPACK}")
        return self._file.read(size)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._file, name)


class _ForwardOnlyFile(_ReadLimitedFile):
    """A stream that seeks forward by reading, up to a size limit. `last` is the latest chunk read."""

    last = b""
    _position = 0

    def read(self, size: int = -1) -> bytes:
        self._check_unpacked_size(self._position + size)
        self.last = super().read(size)
        self._position += len(self.last)
        return self.last

    def seek(self, position: int, whence: int = SEEK_SET) -> int:
        if whence != SEEK_SET or position < self._position:
            raise ValueError("a file in it has a wrong size")
        self._check_unpacked_size(position)
        while self._position < position and self.read(min(position - self._position, 1 << 20)):
            pass
        return self._position

    def seekable(self) -> bool:
        return False  # not backwards

    def tell(self) -> int:
        return self._position

    def _check_unpacked_size(self, position: int) -> None:
        if position > MOST_UNPACKED:
            raise TooLarge(f"{self._name} contains more than {MOST_UNPACKED >> 30} GiB, the limit: {_UNPACK}")
