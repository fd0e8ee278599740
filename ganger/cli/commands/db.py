"""`ganger db`."""

from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path

import click

from ganger.cli.console import print_json
from ganger.cli.options import output_option, pass_settings
from ganger.cli.source.flags import DurationParam, hint_command
from ganger.questions.notes import print_note, progress_bar
from ganger.questions.settings import STDIO_PATH, Settings
lazy from ganger.cli.backup_file import open_backup_file
lazy from ganger.cli.text.store_size import print_store_size
lazy from ganger.cli.text.tables import print_table
lazy from ganger.domain.kube.times import rfc3339
lazy from ganger.exporting.salvage import find_intact_part
lazy from ganger.questions.archives import display_name_of, rereadable_path
lazy from ganger.questions.errors import CannotDo
lazy from ganger.questions.open_cluster import build_caches_or_warn, open_configured_store
lazy from ganger.store.catalog import stream_names
lazy from ganger.store.engine import open_store, store_version, upgrade_store
lazy from ganger.store.errors import BadBackup, StoreMissing
lazy from ganger.store.files.backup import (
    BackedUpCluster,
    IntactPart,
    check_backup,
    require_empty_store,
    restore_backup,
    write_backup,
)
lazy from ganger.store.log_reader import LogReader
lazy from ganger.store.retention.sizes import measure_store_size
lazy from ganger.store.schema_revision import REVISION, StoreVersion
lazy from ganger.worker.prepare_upgrade import prepare_snapshots

FILE = click.Path(path_type=Path)
_NEWER_BUT_USABLE = "newer than this ganger, but compatible with it"


@click.group()
def command() -> None:
    """Back up or restore the store, show its size, show or upgrade its schema."""


@command.command()
@click.argument("file", type=FILE)
@click.option("--salvage", is_flag=True, help="Save the intact part of a damaged log, and say what is lost.")
@pass_settings
def backup(settings: Settings, file: Path, salvage: bool) -> None:
    """Write all clusters of the store to FILE, or to standard output for -.

    Servers may keep writing: the backup contains the store as it was when the command began. The new backup
    replaces an old one only when it is complete, and never replaces the backup of another history. A FILE of
    another kind is kept as FILE~. Only you can read a new FILE.
    """
    with (
        open_configured_store(settings, create=False) as store,
        open_backup_file(file, store, is_salvage=salvage) as out,
        progress_bar("saving") as bar,
    ):
        saved = write_backup(store, out, progress=bar, salvage=_salvage_and_print_loss if salvage else None)
        if salvage and not saved:
            raise CannotDo("nothing can be salvaged: restore an earlier backup, or begin with an empty store")
    if file == STDIO_PATH:
        print_note(f"saved {_cluster_count_text(saved)}")
    else:
        _print_log_heads_table(saved)
        print(f"saved {_cluster_count_text(saved)} in {file}")


@command.command()
@click.argument("file", type=FILE)
@pass_settings
def restore(settings: Settings, file: Path) -> None:
    """Read all clusters of a backup from FILE, or from standard input for -, into an empty store.

    The new store may be another kind of database. Nothing is restored if FILE is incomplete, was
    changed, or needs a newer ganger.
    """
    with rereadable_path(file, backups=True) as path:
        with path.open("rb") as content:
            with suppress(StoreMissing), open_configured_store(settings, create=False) as store:
                require_empty_store(store)
            try:
                with progress_bar("checking") as bar:
                    check_backup(content, progress=bar)
            except BadBackup as error:
                raise CannotDo(f"{display_name_of(file)}: {error}") from error
        with (
            open_configured_store(settings, create=True) as store,
            path.open("rb") as content,
        ):
            with progress_bar("restoring") as bar:
                restored = restore_backup(store, content, progress=bar)
            build_caches_or_warn(store, [each.name for each in restored])
            where = store.where
    _print_log_heads_table(restored)
    print(f"restored {_cluster_count_text(restored)} into {where}")


@command.command()
@output_option("json")
@pass_settings
def size(settings: Settings, output: str | None) -> None:
    """Print the disk usage by table, by cluster and by type of event. This reads all rows."""
    with open_configured_store(settings, create=False) as store:
        found = measure_store_size(store)
    if output == "json":
        print_json(found)
    else:
        print_store_size(found)


@command.command()
@click.option(
    "--releases", is_flag=True, help="Also print the oldest release that may use the store, and why."
)
@pass_settings
def current(settings: Settings, releases: bool) -> int:
    """Print the schema version of the store. Exit code 1: the store or this ganger needs an upgrade."""
    version = store_version(settings.store)
    print(f"{version.revision or 'none'} ({_describe_version(version)})")
    if releases:
        _print_requirements(version)
    return 1 if version.is_outdated or version.is_too_new else 0


@command.command()
@pass_settings
def prepare(settings: Settings) -> None:
    """Build the snapshots of this version before an upgrade, while the old version still runs.

    The schema does not change, and the old version does not see these snapshots. `db upgrade` activates them,
    even with --schema-only. A second run reads only the new events.
    """
    with open_configured_store(settings, create=False) as store:
        for name in stream_names(store):
            with progress_bar(f"preparing {name}") as bar:
                position = prepare_snapshots(LogReader(store, name), bar)
            print(f"prepared cluster {name!r} up to position {position}")


@command.command()
@click.option("--schema-only", is_flag=True, help="Only upgrade the tables, and build no cache.")
@click.option(
    "--timeout",
    type=DurationParam(),
    default="1m",
    show_default=True,
    help="How long to wait for a lock, such as one that pg_dump holds.",
)
@pass_settings
def upgrade(settings: Settings, schema_only: bool, timeout: float) -> int:
    """Upgrade the schema of the store, or create it. Then bring its caches up to date.

    The exit code is 1 if a cluster rejects writes because its log is damaged. --schema-only does not check
    that.
    """
    before, now = upgrade_store(settings.store, timeout_s=timeout)
    if before == now:
        print(f"{now} (up to date already)")
    elif before is None:
        print(f"none -> {now} (created a new, empty store)")
    elif before < now:
        print(f"{before} -> {now}")
    else:
        print(f"{before} ({_NEWER_BUT_USABLE})")
    if schema_only:
        return 0
    with closing(open_store(settings.store, create=False)) as store:
        names = stream_names(store)
        build_caches_or_warn(store, names)
        return 1 if any(LogReader(store, name).read_harm() for name in names) else 0


def _describe_version(version: StoreVersion) -> str:
    if version.unmet_requirement is not None:
        return f"the store {version.unmet_requirement.describe()}: upgrade ganger"
    if version.is_too_new:
        return f"this ganger needs {REVISION}: upgrade ganger"
    if version.is_outdated:
        return f"this ganger needs {REVISION}: run `{hint_command('db upgrade')}`"
    return "up to date" if version.revision == REVISION else _NEWER_BUT_USABLE


def _print_requirements(version: StoreVersion) -> None:
    if not version.requirements:
        print("This store does not yet record the oldest release that may use it.")
        return
    print(f"The oldest release that may use this store is {max(version.requirements).release}.")
    rows = [[str(release), feature] for release, feature in sorted(version.requirements, reverse=True)]
    print_table(["RELEASE", "NEEDED FOR"], rows)


def _salvage_and_print_loss(log: LogReader) -> IntactPart | None:
    part = find_intact_part(log)
    if part is None:
        return None
    if part.start is not None:
        cut = part.start.head
        loss = (
            f"contains its present state, but not its history up to position {cut.position} "
            f"({rfc3339(cut.at)})"
        )
        if part.is_start_unchecked:
            loss += (
                ". That state is from a snapshot of an earlier release, which may already include the damage"
            )
    elif part.until:
        loss = (
            f"does not contain its present state: it ends at position {part.until} of {log.head().position}"
        )
    else:
        loss = "contains nothing of this cluster"
    loss += ". The rest is only in the damaged store, so do not delete it"
    if part.start is None and log.last_recorder_commit_time() is not None:
        loss += ". Start the recorder or scheduler on an empty store: it lists the cluster again"
    print_note(f"cluster {log.stream!r} is damaged at position {part.damage[0].first}. The backup {loss}")
    return part


def _print_log_heads_table(saved: Sequence[BackedUpCluster]) -> None:
    if saved:
        rows = [[name, str(head.position), head.hash.hex()] for name, head in saved]
        print_table(["CLUSTER", "POSITION", "HASH"], rows)


def _cluster_count_text(saved: Sequence[BackedUpCluster]) -> str:
    return "1 cluster" if len(saved) == 1 else f"{len(saved)} clusters"
