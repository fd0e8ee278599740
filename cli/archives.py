"""Reading logs from a file, a pipe or standard input, with errors that name it."""

import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from tempfile import NamedTemporaryFile

from ganger.cli.errors import CannotDo
from ganger.cli.options import STANDARD
from ganger.domain.errors import CorruptLog
from ganger.store.errors import BadArchive


@contextmanager
def kept(file: Path, *, folders: bool = False) -> Iterator[Path]:
    """A path at which the content of `file` can be read several times: a pipe is copied first.

    Errors in the file become CannotDo with its name. So does a folder, unless `folders` are allowed.
    """
    if file.is_dir() and not folders:
        raise CannotDo(f"{file} is a folder: give a file in it")
    with naming(file):
        if file != STANDARD and (file.is_file() or file.is_dir() or not file.exists()):
            yield file
            return
        with NamedTemporaryFile() as copy:
            with nullcontext(sys.stdin.buffer) if file == STANDARD else file.open("rb") as source:
                shutil.copyfileobj(source, copy)
            copy.flush()
            yield Path(copy.name)


@contextmanager
def naming(file: Path) -> Iterator[None]:
    """Turn errors in a file into CannotDo with its name."""
    try:
        yield
    except (BadArchive, CorruptLog) as error:
        raise CannotDo(f"{name_of(file)}, {error}") from error


def name_of(file: Path) -> str:
    """The name of `file` in messages."""
    return "standard input" if file == STANDARD else str(file)
