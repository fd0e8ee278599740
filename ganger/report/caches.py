"""Runs the fold of `cache_fold.py`: to the end for a command, and in small steps beside a writer."""

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import pairwise
from typing import Final

from ganger.domain.errors import Expired, GangerError
from ganger.history.timeline import cache_first_moment
from ganger.replay.snapshot_checker import snapshot_store_of
from ganger.report.cache_fold import CacheFold, report_cache_of, snapshot_spacing
from ganger.report.pacer import Pacer
from ganger.store.catalog import stream_summaries
from ganger.store.damage import remember_damage, require_no_harm
from ganger.store.engine import Store
from ganger.store.log_reader import LogReader
from ganger.store.report_cache import BlockLost
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster_view import ClusterView

LOOK_EVERY_S: Final = 5.0
"""How often a writer looks whether its caches are behind."""

MAX_LAG_EVENTS: Final = 2_000
"""The caches are filled when they lack so many events. A reader folds them in some tenths of a second."""

RETRY_S: Final = 300.0

_MAX_SNAPSHOT_GAP: Final = 3
"""Snapshots are missing if two are more than so many spacings apart."""

log = logging.getLogger("ganger.caches")


def build_caches(
    store: Store, name: str, progress: Callable[[int, int], None] = lambda _done, _total: None
) -> list[str]:
    """Fill all caches of a cluster up to its head, and replace what is outdated or damaged in them.

    `progress` gets the numbers of folded and of all events. Returns notes on what could not be saved. Raises
    CorruptLog, Expired and StoreError.
    """
    cluster = _open_without_state(store, name)
    with remember_damage(cluster.log):
        fold = _resume_and_mend(cluster, lambda: False, progress)
        fold.advance(cluster, progress=progress)
    if fold.may_save:
        fold.cache.delete_unused_blocks()
        cache_first_moment(cluster)
    return cluster.notes


def _open_without_state(store: Store, name: str) -> ClusterView:
    events = LogReader(store, name, is_followed=True)
    require_no_harm(events)
    return ClusterView.of_log(events, clock=VirtualClock(0))


def _resume_and_mend(
    cluster: ClusterView,
    stop: Callable[[], bool],
    progress: Callable[[int, int], None] = lambda _done, _total: None,
) -> CacheFold:
    """Return the fold at a position up to which no cache lacks anything."""
    if cluster.log.read_damage_mark().is_damaged:  # it cannot be folded again, and a salvage needs snapshots
        return CacheFold.resume(cluster)
    had_invalid_snapshots = snapshot_store_of(cluster.log).delete_invalid(stop)
    fold = CacheFold.resume(cluster)
    if fold.position == fold.cache.begins:
        return fold
    if not _has_blocks(fold, stop):
        return CacheFold(cluster, fold.cache)
    samples = cluster.past_totals.count_stored(fold.cache.begins + 1, fold.position)
    if had_invalid_snapshots or samples < fold.results.sample_count or not _has_snapshots(fold):
        fold.refill_snapshots_and_samples(cluster, stop, progress)
    return fold


def _has_snapshots(fold: CacheFold) -> bool:
    """Return whether no snapshot is missing. A prune thins them out even if it removes no event."""
    begins, head = fold.cache.begins, fold.cache.log.head().position
    positions = sorted(each for each in snapshot_store_of(fold.cache.log).positions() if each < fold.position)
    return all(
        later - earlier
        <= _MAX_SNAPSHOT_GAP * snapshot_spacing(fold.tracker.state, age=head - earlier, is_thinned=True)
        for earlier, later in pairwise([begins, *positions, fold.position])
    )


def _has_blocks(fold: CacheFold, stop: Callable[[], bool]) -> bool:
    for block in fold.blocks:
        if stop():
            break
        try:
            fold.cache.read_block(block)
        except BlockLost:
            return False
    return True


@contextmanager
def fill_caches_in_background(store: Store, only: str | None = None) -> Iterator[None]:
    """Keep the caches of all clusters current, or those of the cluster `only`, in a thread."""
    filler = _CacheFiller(store, only)
    thread = threading.Thread(target=filler.run, name="caches", daemon=True)
    thread.start()
    try:
        yield
    finally:
        filler.stopping.set()
        thread.join(timeout=5)  # a long step ends with the process, which is safe


class _CacheFiller:
    """Fills the caches that are behind. Between two runs it has no State in memory."""

    def __init__(self, store: Store, only: str | None) -> None:
        self.stopping = threading.Event()
        self._store = store
        self._only = only
        self._checked_starts: dict[str, int] = {}
        """By cluster, where its log began when its stored caches were last checked."""
        self._retry_times: dict[str, float] = {}

    def run(self) -> None:
        pace = Pacer(self.stopping).rest_if_due
        while not self.stopping.wait(LOOK_EVERY_S):
            for name in self._long_logs():
                if not pace() and time.monotonic() >= self._retry_times.get(name, 0):
                    self._fill_or_warn(name, pace)

    def _long_logs(self) -> list[str]:
        try:
            logs = stream_summaries(self._store)
        except GangerError as error:  # the writer reports a store that fails
            log.debug("the clusters were not listed: %s", error)
            return []
        return [
            each.name for each in logs if each.events >= MAX_LAG_EVENTS and self._only in (None, each.name)
        ]

    def _fill_or_warn(self, name: str, pace: Callable[[], bool]) -> None:
        try:
            problem = self._fill_if_behind(name, pace)
        except Expired:  # it was pruned meanwhile, and the next run begins at the new start
            return
        except GangerError as error:
            problem = str(error)
        except Exception as error:
            log.exception("internal error in the caches of cluster %s", name)
            problem = repr(error)
        if problem and not self.stopping.is_set():
            log.warning("the caches of cluster %s are behind, next try in %.0fs: %s", name, RETRY_S, problem)
            self._retry_times[name] = time.monotonic() + RETRY_S

    def _fill_if_behind(self, name: str, pace: Callable[[], bool]) -> str | None:
        """Fill the caches of a cluster; return why they were not saved, or None."""
        cache = report_cache_of(LogReader(self._store, name))
        is_checked = self._checked_starts.get(name) == cache.begins
        if is_checked and cache.log.head().position - cache.position() < MAX_LAG_EVENTS:
            return None
        cluster = _open_without_state(self._store, name)
        with remember_damage(cluster.log):
            fold = CacheFold.resume(cluster) if is_checked else _resume_and_mend(cluster, pace)
            fold.advance(cluster, lambda: pace() or not fold.may_save)
        if not fold.may_save:
            return cluster.notes[-1]
        if not is_checked and not pace():
            cache_first_moment(cluster)
        self._checked_starts[name] = cache.begins
        return None
