"""Importing a log into a store: a file of `ganger log export`, or a cluster that was built elsewhere."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from ganger.cli.console import progress
from ganger.cli.settings import Settings

if TYPE_CHECKING:
    from ganger.store.chain import Head
    from ganger.worker.clocks import Clock
    from ganger.worker.cluster import Cluster


def check_empty(settings: Settings) -> None:
    """Raise StreamNotEmpty before a long file is read."""
    from ganger.cli.open_cluster import opened
    from ganger.store.errors import StoreMissing, StreamNotEmpty
    from ganger.store.log import EventLog

    with suppress(StoreMissing), opened(settings, create=False) as store:
        newest = EventLog(store, settings.cluster).head().position
        if newest:
            raise StreamNotEmpty(settings.cluster, newest)


@contextmanager
def whole_cluster_or_none(settings: Settings, clock: "Clock") -> "Iterator[Cluster]":
    """Yield a new cluster in a temporary store. If nothing fails, copy it to the store in one transaction."""
    from tempfile import TemporaryDirectory, TemporaryFile

    from ganger.cli.open_cluster import open_for_writing, opened, save_snapshots
    from ganger.store.files.archive import export_log
    from ganger.store.files.importing import import_log

    with TemporaryFile() as archive:
        with TemporaryDirectory() as folder:
            scratch = Settings(str(Path(folder) / "new.db"), settings.cluster)
            with open_for_writing(scratch, clock=clock, durable=False) as cluster:
                yield cluster
                export_log(cluster.log, archive)
        archive.seek(0)
        with opened(settings, create=True) as store:
            import_log(store, settings.cluster, archive)
            save_snapshots(store, [settings.cluster])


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
