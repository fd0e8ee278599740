"""Reads a saved or running cluster for one command. Only a temporary folder is written."""

import gc
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, nullcontext
from pathlib import Path
from tempfile import TemporaryDirectory

from ganger.domain.events import ClusterObserved, NotUnderstood
from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.times import rfc3339
from ganger.history.times.moments import Moment as LogMoment
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.read_scope import (
    SNAPSHOT_SOURCES,
    has_listed_all,
    scope_of,
    summarize_missing_rights,
)
from ganger.questions.archives import display_name_of, rereadable_path
from ganger.questions.errors import CannotDo
from ganger.questions.notes import ProgressBar, format_kind_counts, print_note, progress_bar
from ganger.questions.settings import DEFAULT_CLUSTER, DEFAULT_NAMESPACE, ObservedCluster
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.merge_lists import diff_object_lists
from ganger.sources.reading.observation_source import ObservationSource, ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.files.compression import is_exported_log, open_archive, read_lines
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import ClusterView
from ganger.worker.folded_log import SMALL_CLUSTER_SIZE
from ganger.worker.listed_cluster import ListedCluster
lazy from ganger.advising.unread_objects import find_unread_nodes
lazy from ganger.exporting.validate_log import validate_log
lazy from ganger.replay.sources import ArchivedLog
lazy from ganger.sources.api_server.opening import open_live_cluster_source
lazy from ganger.store.engine import Store, open_store
lazy from ganger.store.files.importing import import_log

_MAX_UNREAD_NOTES = 5
_SMALL_FILE_BYTES = 1 << 20
"""The largest file that is read without a progress bar."""


@contextmanager
def open_saved_or_running_cluster(
    observed: ObservedCluster, declarations: Sequence[JobKind] | None = None
) -> Iterator[ClusterView]:
    """Read a cluster from files or an API server, print a summary of what was read, and yield it."""
    with ExitStack() as opened:
        paths = _rereadable_paths(observed, opened)
        exported = next((file for file, path in paths if is_exported_log(path)), None)
        if exported is not None and len(paths) > 1:
            raise CannotDo(
                f"{display_name_of(exported)} is an exported log, which cannot be combined with other files"
            )
        yield (
            _cluster_from_sources(observed, paths, declarations or (), opened)
            if exported is None
            else _cluster_from_export(paths[0][1], opened)
        )


def _rereadable_paths(observed: ObservedCluster, opened: ExitStack) -> list[tuple[Path, Path]]:
    return [(file, opened.enter_context(rereadable_path(file, folders=True))) for file in observed.files]


def _cluster_from_export(path: Path, opened: ExitStack) -> ClusterView:
    """Import an exported log into a temporary store. The cluster's clock is at the last event."""
    store = open_temporary_store(opened)
    with progress_bar("reading") as bar, open_archive(path, "r") as source:
        validate_log(ArchivedLog(path), bar)
        head = import_log(store, DEFAULT_CLUSTER, read_lines(source), progress=bar)
    cluster = ClusterView.open(store, DEFAULT_CLUSTER, clock=VirtualClock(0))
    cluster.clock = VirtualClock(cluster.state.at)
    print_note(f"read an exported log up to position {head.position}; it ends at {rfc3339(cluster.state.at)}")
    return cluster


def _cluster_from_sources(
    observed: ObservedCluster,
    paths: Sequence[tuple[Path, Path]],
    declarations: Sequence[JobKind],
    opened: ExitStack,
) -> ClusterView:
    """Read files or an API server into a temporary cluster. The raw objects are freed on return."""
    with (
        progress_bar("reading") if _is_slow_to_read(observed) else nullcontext(ProgressBar()) as bar,
        _gc_disabled(),
    ):
        tally, clock = ReadTally(on_count=bar, declarations=declarations), VirtualClock(0)
        sources = open_sources(observed, paths, opened, tally)
        is_log = has_source_with_history(sources)
        if is_log:
            cluster: Cluster | ListedCluster = opened.enter_context(_temporary_cluster(clock))
            gc.enable()  # a log can have any length
        else:
            cluster = ListedCluster(DEFAULT_CLUSTER, clock=clock)
        unread = write_sources_to_log(
            cluster,
            clock,
            sources,
            lambda done: bar(done, None if is_log else tally.read.total()),
            tally.declarations,
        )
        if len(cluster.state.pods) > SMALL_CLUSTER_SIZE:
            gc.freeze()
    print_read_summary(
        tally, unread, clock.now(), missing_data_notes(cluster), log=is_log, of=cluster.state.observed
    )
    return cluster


def _is_slow_to_read(observed: ObservedCluster) -> bool:
    """Whether reading may take long enough for a progress bar, which takes time to import."""
    return any(not file.is_file() or file.stat().st_size > _SMALL_FILE_BYTES for file in observed.files)


@contextmanager
def _gc_disabled() -> Iterator[None]:
    """Pause garbage collection, which would rescan the millions of lasting objects that reading makes."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        (gc.enable if was_enabled else gc.disable)()


@contextmanager
def open_cluster_for_diff(
    first: ObservedCluster, second: ObservedCluster, declarations: Sequence[JobKind]
) -> Iterator[tuple[ClusterView, LogMoment, LogMoment]]:
    """Load two cluster snapshots into one temporary log; yield the cluster and each snapshot's position.

    Raises CannotDo if an input is a log of changes instead of a snapshot.
    """
    clock = VirtualClock(0)
    with _temporary_cluster(clock) as cluster, ExitStack() as files:
        tallies = ReadTally(declarations=declarations), ReadTally(declarations=declarations)
        sources = [
            _open_snapshot_sources(observed, files, tally)
            for observed, tally in zip((first, second), tallies, strict=True)
        ]
        compared = diff_object_lists(*sources)
        unread = write_sources_to_log(cluster, clock, [compared.source], declarations=tallies[1].declarations)
        print_read_summary(tallies[0], [], compared.before)
        missing = summarize_missing_rights(compared.source.lacks, compared.source.scope)
        print_read_summary(tallies[1], unread, compared.after, missing)
        yield (
            cluster,
            LogMoment(cluster.log.position_at(compared.before), compared.before),
            LogMoment(cluster.state.position, compared.after),
        )


@contextmanager
def _temporary_cluster(clock: VirtualClock) -> Iterator[Cluster]:
    with ExitStack() as opened:
        cluster = Cluster.open(open_temporary_store(opened), DEFAULT_CLUSTER, clock=clock)
        yield cluster
        for each in dict.fromkeys(cluster.notes):
            print_note(each)


def open_temporary_store(opened: ExitStack) -> Store:
    """Create an empty store, which is deleted when the ExitStack `opened` closes."""
    path = Path(opened.enter_context(TemporaryDirectory(prefix="ganger-")), "observed.db")
    return opened.enter_context(closing(open_store(str(path), create=True, durable=False)))


def _open_snapshot_sources(
    observed: ObservedCluster, opened: ExitStack, tally: ReadTally
) -> list[ObservationSource]:
    paths = _rereadable_paths(observed, opened)
    if not any(is_exported_log(path) for _, path in paths):
        sources = open_sources(observed, paths, opened, tally)
        if not has_source_with_history(sources):
            return sources
    name = display_name_of(observed.files[0])
    raise CannotDo(
        f"{name} is a log: give it with -f, and choose two points in time with --since and --until"
    )


def open_sources(
    observed: ObservedCluster, paths: Sequence[tuple[Path, Path]], opened: ExitStack, tally: ReadTally
) -> list[ObservationSource]:
    """Open the cluster's saved files, or else its API server. The ExitStack `opened` closes them."""
    if not observed.files:
        running = open_live_cluster_source(
            observed.context,
            observed.kubeconfig,
            namespace=observed.namespace,
            overrides=observed.overrides,
            tally=tally,
            kind_word=observed.kind,
        )
        return [opened.enter_context(running)]
    namespace = observed.namespace or DEFAULT_NAMESPACE
    return [
        opened.enter_context(open_file_source(path, display_name_of(file), tally, namespace, observed.kind))
        for file, path in paths
    ]


def has_source_with_history(sources: Sequence[ObservationSource]) -> bool:
    return any(source.kind not in SNAPSHOT_SOURCES for source in sources)


def print_read_summary(
    tally: ReadTally,
    unread: Sequence[NotUnderstood],
    now: int,
    missing: Sequence[str] = (),
    *,
    log: bool = False,
    of: ClusterObserved | None = None,
) -> None:
    """Print how many objects were read and as of when, what data is missing, and what failed to parse.

    With `log`, the input has a history, so `now` is printed as the time at which it ends.
    """
    skipped = f" (skipped: {format_kind_counts(tally.skipped)})" if tally.skipped else ""
    moment = "The log ends at" if log else "This is the cluster as of"
    when = f"{moment} {rfc3339(now)}" if now else "The objects have no timestamps"
    rules = "" if of is None else f" {of.version.description}."
    print_note(f"read {format_kind_counts(tally.read)}{skipped}. {when}.{rules}")
    for sentence in (*tally.notes, *missing):
        print_note(sentence)
    for each in unread[:_MAX_UNREAD_NOTES]:
        print_note(f"could not read {each.kind} {each.key}: {each.error}")
    if len(unread) > _MAX_UNREAD_NOTES:
        print_note(f"could not read {len(unread) - _MAX_UNREAD_NOTES} more objects")


def missing_data_notes(cluster: ClusterView) -> list[str]:
    """Return sentences on the data that could not be read of a cluster, such as its Nodes."""
    state = cluster.state
    missing = (
        [] if state.observed is None else summarize_missing_rights(state.observed.lacks, scope_of(state))
    )
    if not missing and not state.node_records:
        is_empty = has_listed_all(state, NODE) or find_unread_nodes(cluster, state) is None
        unsaved = "no Node was read, so ganger cannot tell what fits: save the Nodes, too"
        missing.append("the cluster has no Nodes" if is_empty else unsaved)
    return missing
