"""Opening the store and the cluster of the global options."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
lazy from tempfile import TemporaryFile

from ganger.domain.errors import GangerError
from ganger.questions.errors import CannotDo
from ganger.questions.notes import print_note, progress_bar, warn
from ganger.questions.settings import Settings
from ganger.store.catalog import stream_names
from ganger.store.damage import mark_suspected_damage, remember_damage
from ganger.store.engine import Store, is_current_and_writable, open_store
from ganger.store.errors import DamagedEvent, StoreError, StoreMissing
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import Clock, SystemClock
from ganger.worker.cluster import CLUSTER_NAME, CLUSTER_NAME_RULE, Cluster
lazy from ganger.report.caches import build_caches
lazy from ganger.store.files.archive import export_log
lazy from ganger.store.files.importing import import_log


@contextmanager
def open_stored_cluster(
    settings: Settings, *, writable: bool = False, for_the_past: bool = False
) -> Iterator[Cluster]:
    """Open an existing cluster of the store, read-only unless `writable`.

    `for_the_past` is as for `Cluster.open`. Raises StoreMissing, and CannotDo if it has no events.
    """
    with open_configured_store(settings, create=False, writable=writable) as store:
        cluster = Cluster.open(store, settings.cluster, clock=SystemClock(), for_the_past=for_the_past)
        cluster.refresh_if_empty()
        if cluster.state.position == 0:
            raise _no_such_cluster_error(store, settings.cluster)
        yield cluster
        _print_cluster_notes(cluster)


@contextmanager
def open_log(settings: Settings, *, writable: bool = False) -> Iterator[LogReader]:
    """Open a stored cluster's event log without building its State. Raises like `open_stored_cluster`."""
    with open_configured_store(settings, create=False, writable=writable) as store:
        log = LogReader(store, settings.cluster)
        if log.head().position == 0:
            raise _no_such_cluster_error(store, settings.cluster)
        yield log


@contextmanager
def open_for_writing(
    settings: Settings, *, clock: Clock | None = None, verify: bool = False, durable: bool = True
) -> Iterator[Cluster]:
    """Open or create the store's cluster. With `verify`, check its hash chain first (CorruptLog).

    If it is not `durable`, the last events may be lost when the machine fails.
    """
    with open_configured_store(settings, create=True, durable=durable) as store:
        cluster = Cluster.open(store, settings.cluster, clock=clock or SystemClock(), verify=verify)
        _validate_new_cluster_name(cluster, settings)
        yield cluster
        _print_cluster_notes(cluster)


@contextmanager
def open_for_dry_run(settings: Settings) -> Iterator[Cluster]:
    """Open the cluster read-only; an empty one if there is no store."""
    try:
        store = open_store(settings.store, create=False, read_only=True)
    except StoreMissing:
        with TemporaryDirectory() as folder:
            empty = Settings(str(Path(folder) / "empty.db"), settings.cluster)
            with open_for_writing(empty, durable=False) as cluster:
                yield cluster
        return
    try:
        cluster = Cluster.open(store, settings.cluster, clock=SystemClock())
        _validate_new_cluster_name(cluster, settings)
        yield cluster
    finally:
        store.close()


@contextmanager
def open_configured_store(
    settings: Settings, *, create: bool, writable: bool = False, durable: bool = True
) -> Iterator[Store]:
    """Open the store; `create` makes a missing one. Read-only without `create` or `writable`.

    Damage that the command reads is marked in the end.
    Raises StoreError, and CannotDo if the command was pointed at files or a live cluster instead of a store.
    """
    if settings.observed is not None:
        raise CannotDo("this command needs a store, not your cluster: use `ganger`, or name one with --store")
    store = open_store(settings.store, create=create, durable=durable, read_only=not (create or writable))
    try:
        yield store
        for name, mark in mark_suspected_damage(store).items():
            if mark.is_damaged:
                warn(mark.describe(name))
    except DamagedEvent as damage:
        with remember_damage(LogReader(store, damage.stream)):
            raise
    finally:
        store.close()


def may_write_caches(settings: Settings) -> bool:
    """Whether the store is writable and needs no schema upgrade, so that a query may cache data in it."""
    if settings.observed is not None or settings.is_store_given_as_file:
        return False
    try:
        return is_current_and_writable(settings.store)
    except StoreError:  # opening it for reading reports the error
        return False


def build_caches_or_warn(store: Store, names: Iterable[str]) -> None:
    """Build the caches of the named clusters. Answers do not need them, so a failure only warns."""
    for name in names:
        try:
            with progress_bar(f"building the caches of {name}") as bar:
                notes = build_caches(store, name, bar)
        except GangerError as error:
            notes = [f"the caches of cluster {name!r} were not built: {error}"]
        for note in notes:
            print_note(note)


def check_cluster_name(name: str) -> None:
    """Raise CannotDo for a name that cannot be in the path of a URL."""
    if not CLUSTER_NAME.fullmatch(name):
        raise CannotDo(f"--cluster: {name!r} {CLUSTER_NAME_RULE}")


def _validate_new_cluster_name(cluster: Cluster, settings: Settings) -> None:
    """Validate the name if the cluster is new. Existing clusters may have any name."""
    if cluster.state.position == 0:
        check_cluster_name(settings.cluster)


def _no_such_cluster_error(store: Store, name: str) -> CannotDo:
    known = ", ".join(stream_names(store)) or "no clusters"
    return CannotDo(f"cluster {name!r} does not exist in {store.where}; it has: {known}")


def _print_cluster_notes(cluster: Cluster) -> None:
    for each in dict.fromkeys(cluster.notes):
        print_note(each)


@contextmanager
def create_cluster_atomically(settings: Settings, clock: Clock) -> Iterator[Cluster]:
    """Yield a new cluster in a temporary store. If nothing fails, copy it to the store in one transaction."""
    with TemporaryFile() as archive:
        with TemporaryDirectory() as folder:
            scratch = Settings(str(Path(folder) / "new.db"), settings.cluster)
            with open_for_writing(scratch, clock=clock, durable=False) as cluster:
                yield cluster
                export_log(cluster.log, archive)
        archive.seek(0)
        with open_configured_store(settings, create=True) as store:
            import_log(store, settings.cluster, archive)
            build_caches_or_warn(store, [settings.cluster])
