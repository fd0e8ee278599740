"""Prunes the old events of a log, so that a store stops growing."""

import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from ganger.domain.errors import CorruptLog, GangerError
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import count_noun
from ganger.domain.state.state import State
from ganger.exporting.log_window import (
    batch_boundary_before,
    build_window_start,
    intact_older_event_positions,
)
from ganger.report.cache_fold import report_cache_of
from ganger.report.cache_pruning import cache_after_cut
from ganger.report.pacer import Pacer
from ganger.store.chain import LogHead
from ganger.store.damage import mark_damage_in, require_no_harm
from ganger.store.databases.reserve import release_reserve
from ganger.store.errors import DamagedEvent, DamageFound, StoreFull
from ganger.store.report_cache import CacheUpdate
from ganger.store.retention.pruning import count_events_up_to, delete_pruned_rows, move_log_start
from ganger.store.verify import Progress
from ganger.worker.clocks import now_ignoring_forward_jumps
from ganger.worker.cluster_view import ClusterView

PRUNES_PER_RETENTION: Final = 30
"""A log that retains 30 days is pruned once a day. Each time reads the history of every Pod."""

RETRY_S: Final = 300.0

_CACHE_DROPPED: Final = "the prune of cluster %s continues without the cache of reports: %s"

logger = logging.getLogger("ganger.caches")


class PruneResult(NamedTuple):
    """The log's new start after pruning, and the numbers of older events removed and retained."""

    base: LogHead
    removed: int
    carried: int
    notes: tuple[str, ...] = ()
    """Sentences about damage that was removed or has moved the cut, and about data that was not erased."""


class _Cut(NamedTuple):
    """The last event before a new start, the State after it, and the older events that stay."""

    head: LogHead
    state: State
    carried: list[int]


def prune(
    cluster: ClusterView,
    until: int,
    *,
    dry_run: bool = False,
    progress: Progress | None = None,
    stop: Callable[[], bool] = lambda: False,
    fold_progress: Callable[[int, int], None] = lambda _done, _total: None,
) -> PruneResult:
    """Delete the events up to position `until`, except those about objects that still existed then.

    Batches stay whole, and the newest one always stays. Damaged events are removed too, and the store
    remembers them. Raises DamageFound or MarkedAsDamaged if the present state may rest on damage.

    The cache of reports keeps the past of the jobs that span the cut. If it is behind the cut, it is filled
    up to there first. Nothing is cut if `stop` ends that fold, and the next prune resumes it.
    """
    pruned = _delete_old_events(
        cluster, until, dry_run=dry_run, progress=progress, stop=stop, fold_progress=fold_progress
    )
    note = None if dry_run else cluster.log.store.erase_deleted_rows()
    return pruned if note is None else pruned._replace(notes=(*pruned.notes, note))


def _delete_old_events(
    cluster: ClusterView,
    until: int,
    *,
    dry_run: bool,
    progress: Progress | None,
    stop: Callable[[], bool],
    fold_progress: Callable[[int, int], None],
) -> PruneResult:
    log = cluster.log
    require_no_harm(log)
    base = log.head_before_start()
    last = max(base.position, min(until, log.head().position - 1))
    mark = mark_damage_in(log, until=last + 1)
    if mark.harm:
        raise DamageFound(mark.describe(log.stream), mark.first_position)
    swept = count_events_up_to(log, base.position)
    if not dry_run:
        delete_pruned_rows(log)  # what an earlier run has left must not be carried
        report_cache_of(log).delete_unused_blocks()
    left = count_events_up_to(log, base.position)
    swept -= left
    cut, obstacle = _find_cut(cluster, last, base.position)
    notes = [] if obstacle is None else [_describe_moved_cut(obstacle)]
    if cut is None:
        return PruneResult(base, swept, left, tuple(notes))
    head, state, carried = cut
    stored = swept + count_events_up_to(log, head.position)
    damage = [each for each in mark.found if each.last <= head.position]
    if not dry_run:
        cache = _report_cache_or_none(cluster, state, stop, fold_progress)
        if cache is None and stop():
            return PruneResult(base, swept, left)
        start = build_window_start(state, head.hash)
        try:
            move_log_start(log, start, carried, expected=base.position, damage=damage, report_cache=cache)
        except StoreFull as error:
            logger.warning(_CACHE_DROPPED, log.stream, error)
            move_log_start(log, start, carried, expected=base.position, damage=damage)
        delete_pruned_rows(log, progress, damage=damage)
        report_cache_of(log).delete_unused_blocks()
    notes += (
        f"this removes damage, which `ganger log verify` will list: {each.describe()}" for each in damage
    )
    return PruneResult(head, stored - len(carried), len(carried), tuple(notes))


def _find_cut(cluster: ClusterView, last: int, begins: int) -> tuple[_Cut | None, DamagedEvent | None]:
    """Return the latest cut up to `last` that rests on no damage, and the damage that has moved it back."""
    log, obstacle = cluster.log, None
    while last > begins:
        try:
            position = batch_boundary_before(log, last)
            if position <= begins:
                break
            state = cluster.state_at(position)
            carried = intact_older_event_positions(log, state)
            if (event := log.get(position)) is None:  # another process has pruned it
                break
        except DamagedEvent as damage:
            last, obstacle = min(last, damage.position) - 1, damage
        else:
            return _Cut(LogHead(position, event.hash, event.at), state, carried), obstacle
    return None, obstacle


def _describe_moved_cut(obstacle: DamagedEvent) -> str:
    return (
        f"the prune stops before the damaged event at position {obstacle.position}, because the state at "
        "the requested time depends on it. A later prune can remove it, once there is a newer snapshot and "
        "the event's object has changed or been deleted"
    )


def _report_cache_or_none(
    cluster: ClusterView, cut: State, stop: Callable[[], bool], progress: Callable[[int, int], None]
) -> CacheUpdate | None:
    """Return the cache of the shorter log. Neither damage nor a bug in reports must prevent a prune."""
    try:
        return cache_after_cut(cluster, cut, stop, progress)
    except CorruptLog as error:
        logger.warning(_CACHE_DROPPED, cluster.log.stream, error)
    except GangerError:
        raise
    except Exception:
        logger.exception("internal error in the caches of cluster %s", cluster.log.stream)
    return None


@contextmanager
def prune_in_background(
    cluster: ClusterView, retention_us: int, notify: Callable[[str], None]
) -> Iterator[None]:
    """Periodically delete events older than `retention_us`, in a background thread.

    `notify` gets a line for each result. A failure is tried again later.
    """
    stop = threading.Event()
    thread = threading.Thread(
        target=_run_prune_loop, args=(cluster, retention_us, notify, stop), name="retain", daemon=True
    )
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join(timeout=5)  # a long run ends with the process, which is safe


def _run_prune_loop(
    cluster: ClusterView, retention_us: int, notify: Callable[[str], None], stop: threading.Event
) -> None:
    every_s = max(1.0, retention_us / SECOND / PRUNES_PER_RETENTION)
    pause_s = 0.0
    while not stop.wait(pause_s):
        try:
            cut = now_ignoring_forward_jumps(cluster.clock) - retention_us
            # After a restart, the last prune may be recent.
            pause_s = every_s - (cut - cluster.log.head_before_start().at) / SECOND
            if pause_s > 1:
                pause_s = min(pause_s, every_s)
                continue
            with release_reserve(cluster.log.store.location):
                pruned = prune(cluster, cluster.log.position_at(cut), stop=Pacer(stop).rest_if_due)
        except GangerError as error:
            pause_s = min(every_s, RETRY_S)
            notify(f"the log was not pruned, next try in {pause_s:.0f}s: {error}")
            continue
        pause_s = every_s
        if pruned.removed:
            notify(f"pruned {count_noun(pruned.removed, 'event')} up to position {pruned.base.position}")
        for note in pruned.notes:
            notify(note)
