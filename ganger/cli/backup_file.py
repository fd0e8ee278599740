"""The file that `db backup` writes, and whether it may replace an old backup of that name."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from ganger.cli.atomic_write import write_atomically
from ganger.cli.file_kinds import BACKUP
from ganger.questions.errors import CannotDo
from ganger.questions.settings import STDIO_PATH
from ganger.store.engine import Store
from ganger.store.errors import BadBackup
from ganger.store.files.compression import open_zstd_writer
from ganger.store.files.lineage import Lineage, compare_with_backup


@contextmanager
def open_backup_file(file: Path, store: Store, *, is_salvage: bool) -> Iterator[BinaryIO]:
    """Open a zstd stream to `file`, or to standard output for `-`. Raises CannotDo for another history."""
    if file == STDIO_PATH:
        with open_zstd_writer(sys.stdout.buffer, close=False) as out:
            yield out
        return

    def reason_to_keep(_new: Path) -> str | None:
        return "may have events that the salvage lacks" if is_salvage else _reason_to_keep(file, store)

    with write_atomically(file, BACKUP, reason_to_keep) as part, open_zstd_writer(part.open("wb")) as out:
        yield out


def _reason_to_keep(old: Path, store: Store) -> str | None:
    try:
        with old.open("rb") as content:
            lineages = compare_with_backup(store, content)
    except BadBackup as error:
        return f"cannot be compared with the store ({error})"
    reason = None
    for cluster, lineage in lineages.items():
        if lineage is Lineage.OTHER:
            raise CannotDo(
                f"{old} has a history of cluster {cluster!r} that the store {store.where} does not continue, "
                "and may be its only copy: give another file name, or delete the file first"
            )
        if lineage is Lineage.UNKNOWN:
            reason = f"ends before the log of cluster {cluster!r} begins"
    return reason
