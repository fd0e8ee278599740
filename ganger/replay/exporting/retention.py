"""Prunes the old events of a log, so that a store stops growing."""

import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from ganger.domain.errors import GangerError
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import count_noun
from ganger.replay.exporting.log_window import (
    batch_boundary_before,
    build_window_start,
    older_event_positions_needed,
)
from ganger.report.cache_fold import FORMAT, CacheFold, report_cache_of
from ganger.report.caches import make_pacer
from ganger.store.chain import LogHead
from ganger.store.damage import remember_damage, require_no_damage_mark
from ganger.store.errors import StoreError
from ganger.store.report_cache import ReportCache
from ganger.store.retention.pruning import count_events_up_to, delete_pruned_rows, move_log_start
from ganger.store.verify import Progress, verify_up_to
from ganger.worker.clocks import now_ignoring_forward_jumps
from ganger.worker.cluster import Cluster

PRUNES_PER_RETENTION: Final = 30
"""A log that retains 30 days is pruned once a day. Each time reads the history of every Pod."""

MAX_PRUNES_BEHIND: Final = 3
"""If an unfinished prune is late by more than so many intervals, the log is cut without waiting for it."""

RETRY_S: Final = 300.0

logger = logging.getLogger("ganger.caches")


class PruneResult(NamedTuple):
    """The log's new start after pruning, and the numbers of older events removed and retained."""

    base: LogHead
    removed: int
    carried: int


def prune(
    cluster: Cluster,
    until: int,
    *,
    dry_run: bool = False,
    keeps_report_cache: bool = True,
    progress: Progress | None = None,
    stop: Callable[[], bool] = lambda: False,
    fold_progress: Callable[[int, int], None] = lambda _done, _total: None,
) -> PruneResult:
    """Delete the events up to position `until`, except those about objects that still existed then.

    Batches stay whole, and the newest one always stays. Raises CorruptLog, and does not cut the log, if
    these events are damaged: the new beginning would hide that.

    A job that began before the cut has another row in the reports of the shorter log. So if reports have a
    cache, the remaining events are folded before the cut. Nothing is cut if `stop` ends that fold, and the
    next prune up to the same position resumes it. Without `keeps_report_cache`, that cache is dropped.
    """
    log = cluster.log
    require_no_damage_mark(log)
    base = log.head_before_start()
    last = max(base.position, min(until, log.head().position - 1))
    with remember_damage(log):
        verify_up_to(log, last + 1, after=last)  # this event says where the batch begins
    position = max(base.position, batch_boundary_before(log, last))
    stored = count_events_up_to(log, position)
    if not dry_run:
        delete_pruned_rows(log)  # what an earlier run has left must not be carried
    if position == base.position:
        left = count_events_up_to(log, position)
        return PruneResult(base, stored - left, left)
    with remember_damage(log):
        head = verify_up_to(log, position)
    state = cluster.state_at(position)
    carried = older_event_positions_needed(log, state)
    if not dry_run:
        cache = ReportCache(log, begins=position, format=FORMAT)
        checkpoint = None
        if keeps_report_cache and report_cache_of(log).position() > base.position:
            checkpoint = _fold_remaining_events(cluster, cache, stop, fold_progress)
            if checkpoint is None and stop():
                return PruneResult(base, 0, count_events_up_to(log, base.position))
        start = build_window_start(state, head.hash)
        move_log_start(log, start, carried, expected=base.position, checkpoint=checkpoint)
        delete_pruned_rows(log, progress)
        cache.delete_unused_blocks()
    return PruneResult(head, stored - len(carried), len(carried))


def _fold_remaining_events(
    cluster: Cluster, cache: ReportCache, stop: Callable[[], bool], progress: Callable[[int, int], None]
) -> dict[str, int | bytes] | None:
    """Return the checkpoint of the shorter log; None if the fold was stopped, failed or was not saved.

    Neither a full disk nor a bug in reports must prevent a prune.
    """
    draft = cache.load_draft()
    if draft is None:
        try:
            cache.begin_draft()
        except StoreError as error:
            cluster.notes.append(f"the cache of reports was not saved: {error}")
            return None
    try:
        fold = CacheFold(cluster, cache, draft)
        for _ in range(2):  # the second run folds what was appended during the first
            is_complete = fold.advance(cluster, lambda: stop() or not fold.may_save, progress)
            if not (is_complete and fold.may_save):
                return None
        return cache.checkpoint_row(fold.checkpoint())
    except GangerError:
        raise
    except Exception:
        logger.exception("internal error in the caches of cluster %s", cluster.log.stream)
        return None


def resume_or_begin_prune(
    cluster: Cluster, cut: int, *, max_delay_us: int, stop: Callable[[], bool]
) -> PruneResult:
    """Finish an interrupted prune, or else prune up to the time `cut`.

    An interrupted prune that would leave events from more than `max_delay_us` before `cut` is given up, with
    the cache of reports. So a fold that never ends cannot fill the disk.
    """
    log = cluster.log
    wanted = log.position_at(cut)
    drafted = [each for each in report_cache_of(log).drafted_cuts() if each <= wanted]
    until = max(drafted, default=wanted)
    if until < log.position_at(cut - max_delay_us):
        logger.warning("the prune of cluster %s is overdue, so it drops the cache of reports", log.stream)
        return prune(cluster, wanted, keeps_report_cache=False)
    return prune(cluster, until, stop=stop)


@contextmanager
def prune_in_background(cluster: Cluster, retention_us: int, notify: Callable[[str], None]) -> Iterator[None]:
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
    cluster: Cluster, retention_us: int, notify: Callable[[str], None], stop: threading.Event
) -> None:
    every_s = max(1.0, retention_us / SECOND / PRUNES_PER_RETENTION)
    max_delay_us = int(MAX_PRUNES_BEHIND * every_s * SECOND)
    pause_s = 0.0
    while not stop.wait(pause_s):
        try:
            cut = now_ignoring_forward_jumps(cluster.clock) - retention_us
            # After a restart, the last prune may be recent. Each prune folds the whole log.
            pause_s = every_s - (cut - cluster.log.head_before_start().at) / SECOND
            if pause_s > 1:
                pause_s = min(pause_s, every_s)
                continue
            pruned = resume_or_begin_prune(cluster, cut, max_delay_us=max_delay_us, stop=make_pacer(stop))
        except GangerError as error:
            pause_s = min(every_s, RETRY_S)
            notify(f"the log was not pruned, next try in {pause_s:.0f}s: {error}")
            continue
        pause_s = every_s
        if pruned.removed:
            notify(f"pruned {count_noun(pruned.removed, 'event')} up to position {pruned.base.position}")
