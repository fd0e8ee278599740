"""Clusters that are read where they are, for one command: nothing is written but a folder that goes again."""

import gc
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from ganger.cli.archives import first_line_of, kept, name_of
from ganger.cli.console import Bar, counted, note, progress
from ganger.cli.errors import CannotDo
from ganger.cli.settings import DEFAULT_CLUSTER, DEFAULT_NAMESPACE, ObservedCluster
from ganger.domain.kube.times import rfc3339
from ganger.domain.log.events import ClusterObserved, NotUnderstood
from ganger.domain.workloads.jobs.job_kind import JobKind
from ganger.domain.workloads.read_scope import SNAPSHOT_SOURCES, summarize_missing_rights
from ganger.history.times.moments import Moment as LogMoment
from ganger.sources.reading.files import Source, Tally, opened_source
from ganger.sources.reading.following import follow
from ganger.sources.reading.one_moment import two_lists
from ganger.store.files.compression import open_archive, read_lines
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.folded_log import SMALL_CLUSTER_SIZE
from ganger.worker.listed_cluster import ListedCluster

if TYPE_CHECKING:
    from ganger.store.engine import Store

_EXPORT = b'"format":"ganger-log"'
_MOST_UNREAD = 5
_QUICK = 1 << 20
"""Bytes of a file that is read without a progress bar."""


@contextmanager
def open_observed(
    observed: ObservedCluster, declarations: Sequence[JobKind] | None = None
) -> Iterator[Cluster]:
    """The cluster that `observed` names, as it is there. Notes say what was read."""
    with ExitStack() as opened:
        paths = _paths(observed, opened)
        exported = next(
            (file for file, path in paths if path.is_file() and _EXPORT in first_line_of(path)), None
        )
        if exported is not None and len(paths) > 1:
            raise CannotDo(f"{name_of(exported)} is an exported log: give it alone")
        yield (
            _filled(observed, paths, declarations or (), opened)
            if exported is None
            else _imported(paths[0][1], opened)
        )


def _paths(observed: ObservedCluster, opened: ExitStack) -> list[tuple[Path, Path]]:
    """Each file, and where its content is."""
    return [(file, opened.enter_context(kept(file, folders=True))) for file in observed.files]


def _imported(path: Path, opened: ExitStack) -> Cluster:
    """The cluster of an exported log, whose last event is its present."""
    from ganger.replay.exporting.validate_log import validate
    from ganger.replay.replay import ArchivedLog
    from ganger.store.files.importing import import_log

    store = _temporary_store(opened)
    with progress("reading") as bar, open_archive(path, "r") as source:
        validate(ArchivedLog(path), bar)
        head = import_log(store, DEFAULT_CLUSTER, read_lines(source), progress=bar)
    cluster = Cluster.open(store, DEFAULT_CLUSTER, clock=VirtualClock(0))
    cluster.clock = VirtualClock(cluster.state.at)
    note(f"read an exported log up to position {head.position}; it ends at {rfc3339(cluster.state.at)}")
    return cluster


def _filled(
    observed: ObservedCluster,
    paths: Sequence[tuple[Path, Path]],
    declarations: Sequence[JobKind],
    opened: ExitStack,
) -> Cluster:
    """A function of its own, so that only the cluster stays in memory."""
    with progress("reading") if _is_slow(observed) else nullcontext(Bar("", None)) as bar, _no_collection():
        tally, clock = Tally(on_count=bar, declarations=declarations), VirtualClock(0)
        sources = sources_of(observed, paths, opened, tally)
        is_log = has_log(sources)
        cluster = opened.enter_context(_temporary_cluster(clock, in_memory=not is_log))
        if is_log:
            gc.enable()  # a log can have any length
        unread = follow(
            cluster,
            clock,
            sources,
            lambda done: bar(done, None if is_log else tally.read.total()),
            tally.declarations,
        )
        if len(cluster.state.pods) > SMALL_CLUSTER_SIZE:
            gc.freeze()
    tell_what_was_read(tally, unread, clock.now(), missing_in(cluster), log=is_log, of=cluster.state.observed)
    return cluster


def _is_slow(observed: ObservedCluster) -> bool:
    """Whether reading may take long enough for a progress bar, which takes time to import."""
    return any(not file.is_file() or file.stat().st_size > _QUICK for file in observed.files)


@contextmanager
def _no_collection() -> Iterator[None]:
    """Reading makes millions of objects that stay, which Python would search for garbage again and again."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        (gc.enable if was_enabled else gc.disable)()


@contextmanager
def open_compared(
    first: ObservedCluster, second: ObservedCluster, declarations: Sequence[JobKind]
) -> Iterator[tuple[Cluster, LogMoment, LogMoment]]:
    """A log with the cluster in `first` and what is different in `second`, and the moments of both.

    Raises CannotDo if one of them is not a list.
    """
    clock = VirtualClock(0)
    with _temporary_cluster(clock) as cluster, ExitStack() as files:
        tallies = Tally(declarations=declarations), Tally(declarations=declarations)
        sources = [
            _lists(observed, files, tally) for observed, tally in zip((first, second), tallies, strict=True)
        ]
        compared = two_lists(*sources)
        unread = follow(cluster, clock, [compared.source], declarations=tallies[1].declarations)
        tell_what_was_read(tallies[0], [], compared.before)
        tell_what_was_read(tallies[1], unread, compared.after, compared.source.lacks)
        yield (
            cluster,
            LogMoment(cluster.log.position_at(compared.before), compared.before),
            LogMoment(cluster.state.position, compared.after),
        )


@contextmanager
def _temporary_cluster(clock: VirtualClock, *, in_memory: bool = False) -> Iterator[Cluster]:
    with ExitStack() as opened:
        new_store = partial(_temporary_store, opened)
        cluster = (
            ListedCluster(new_store, DEFAULT_CLUSTER, clock=clock)
            if in_memory
            else Cluster.open(new_store(), DEFAULT_CLUSTER, clock=clock)
        )
        yield cluster
        for each in dict.fromkeys(cluster.notes):
            note(each)


def _temporary_store(opened: ExitStack) -> "Store":
    """An empty store, which is deleted when `opened` closes."""
    from ganger.store.engine import open_store  # SQLAlchemy, which most questions about a list do not need

    path = Path(opened.enter_context(TemporaryDirectory(prefix="ganger-")), "observed.db")
    return opened.enter_context(closing(open_store(str(path), create=True, durable=False)))


def _lists(observed: ObservedCluster, opened: ExitStack, tally: Tally) -> list[Source]:
    sources = sources_of(observed, _paths(observed, opened), opened, tally)
    if has_log(sources):
        name = name_of(observed.files[0])
        raise CannotDo(f"{name} is a log: use `ganger log import`, then compare two of its points in time")
    return sources


def sources_of(
    observed: ObservedCluster, paths: Sequence[tuple[Path, Path]], opened: ExitStack, tally: Tally
) -> list[Source]:
    """What says how the cluster is, open for as long as `opened` is."""
    if not observed.files:
        from ganger.sources.api_server.opening import open_cluster

        running = open_cluster(
            observed.context,
            observed.kubeconfig,
            namespace=observed.namespace,
            overrides=observed.overrides,
            tally=tally,
            asked=observed.kind,
        )
        return [opened.enter_context(running)]
    namespace = observed.namespace or DEFAULT_NAMESPACE
    return [
        opened.enter_context(opened_source(path, name_of(file), tally, namespace, observed.kind))
        for file, path in paths
    ]


def has_log(sources: Sequence[Source]) -> bool:
    """Whether one of `sources` says what happened, not only how the cluster is at one moment."""
    return any(source.kind not in SNAPSHOT_SOURCES for source in sources)


def tell_what_was_read(
    tally: Tally,
    unread: Sequence[NotUnderstood],
    now: int,
    missing: Sequence[str] = (),
    *,
    log: bool = False,
    of: ClusterObserved | None = None,
) -> None:
    """Say in a line what there was, then what is `missing`, and name what could not be read.

    An answer can be about an earlier time of a `log`, so the line says that it ends `now`.
    """
    skipped = f"; skipped: {counted(tally.skipped)}" if tally.skipped else ""
    moment = "the log ends at" if log else "the cluster as of"
    rules = "" if of is None else f"; {of.version.description}"
    when = f"{moment} {rfc3339(now)}" if now else "the objects have no times"
    note(f"read {counted(tally.read)}{skipped}; {when}{rules}")
    for sentence in (*tally.notes, *summarize_missing_rights(missing)):
        note(sentence)
    for each in unread[:_MOST_UNREAD]:
        note(f"not understood: {each.kind} {each.key}: {each.error}")
    if len(unread) > _MOST_UNREAD:
        note(f"not understood: {len(unread) - _MOST_UNREAD} more objects")


def missing_in(cluster: Cluster) -> list[str]:
    """Sentences about what the sources of an observed cluster leave out."""
    state = cluster.state
    missing = [] if state.observed is None else list(state.observed.lacks)
    if not missing and not state.node_records:
        unsaved = "no Node was read, so ganger cannot tell what fits: save the Nodes, too"
        is_running = state.observed is not None and state.observed.source == "api"
        missing.append("the cluster has no Nodes" if is_running else unsaved)
    return missing
