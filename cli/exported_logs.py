"""Reading a file that `ganger log export` has written into a store."""

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from ganger.cli.console import progress
from ganger.cli.settings import Settings

if TYPE_CHECKING:
    from ganger.store.chain import Head


def check_empty(settings: Settings) -> None:
    """Raise StreamNotEmpty before a long file is read."""
    from ganger.cli.open_cluster import opened
    from ganger.store.errors import StoreMissing, StreamNotEmpty
    from ganger.store.log import EventLog

    with suppress(StoreMissing), opened(settings, create=False) as store:
        newest = EventLog(store, settings.cluster).head().position
        if newest:
            raise StreamNotEmpty(settings.cluster, newest)


def import_exported(settings: Settings, path: Path) -> "Head":
    """Import an exported log, after all its events were validated."""
    from ganger.cli.open_cluster import opened, save_snapshots
    from ganger.replay.exporting.validate_log import validate
    from ganger.replay.replay import ArchivedLog
    from ganger.store.files.compression import open_archive, read_lines
    from ganger.store.files.importing import import_log

    log = ArchivedLog(path)
    log.beginning()  # first of all, whether it is a log
    check_empty(settings)
    with progress("checking") as bar:
        validate(log, bar)
    with (
        open_archive(path, "r") as source,
        opened(settings, create=True) as store,
        progress("importing") as bar,
    ):
        head = import_log(store, settings.cluster, read_lines(source), progress=bar)
        save_snapshots(store, [settings.cluster])
    return head
