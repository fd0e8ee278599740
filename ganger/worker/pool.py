"""The workers of a store: a few threads for all of its clusters, and the queue of their work.

A process works on a cluster while it has the cluster's lease, which it takes when the log has grown. A
cluster is settled when nothing waits and nothing becomes due. Some time later the process releases the lease
and writes up to which position the cluster is settled. No process opens the cluster again before its log
grows. Every few seconds each process looks for clusters that are not settled and have no worker, and takes
them over.

So a settled cluster costs nothing, and a process writes one heartbeat for all its clusters.
"""

import heapq
import logging
import time
from collections.abc import Callable, Hashable
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from threading import Condition, Event, Thread
from typing import Final

from ganger.domain.errors import CorruptLog, GangerError, Unfoldable
from ganger.domain.kube.times import SECOND
from ganger.store.engine import Store
from ganger.store.errors import LeaseHeld, NotAStore, StaleEpoch, StoreDamaged, StoreError, StoreUpgraded
from ganger.store.leases import (
    UNSETTLED,
    Lease,
    LeaseStatus,
    acquire,
    leases_of_streams_with_work,
    release,
    write_heartbeat,
)
from ganger.worker.cycle_worker import Worker
from ganger.worker.peers import Peers, new_process_name

THREADS: Final = 4
"""How many clusters are worked on at the same time. While one waits for the disk, others are scheduled."""

HEARTBEAT_INTERVAL_S: Final = 3.0
"""How often a process with leases writes its heartbeat."""

SEARCH_INTERVAL_S: Final = 2.0
"""How often the store is searched for clusters without a worker."""

LINGER_S: Final = 10.0
"""How long a lease is retained after its cluster has settled, since more changes are likely."""

_YIELD_S: Final = 0.05
"""How long the worker pauses after it has decided all that is due, so that callers can write. Their changes
are then decided in one run, which shares one sync of the disk."""

_BACKOFF_RANGE_S: Final = (1.0, 15.0)
"""How long the worker of a cluster pauses after an error: the first time, and at most."""

FATAL_ERRORS: Final[tuple[type[Exception], ...]] = (
    CorruptLog,
    Unfoldable,
    StoreDamaged,
    NotAStore,
    StoreUpgraded,
)
"""Errors that a retry cannot fix. After any other error the worker tries again."""

_SEARCH_ITEM: Final = ""
"""The work queue's item for the search for clusters without a worker. All other items are cluster names."""

log = logging.getLogger("ganger.worker")

_HEAP_SLACK = 64


@dataclass(slots=True)
class _ClusterWork:
    """This process's work on one cluster. Only the thread that took it from the work queue changes it."""

    worker: Worker | None = None
    lease: Lease | None = None
    position: int = 0
    """The position up to which everything due was done."""
    due: int | None = None
    """When something is next due without a new event, by the clock of the cluster; None: never."""
    settled_s: float | None = None
    """Since when the cluster is settled, by the steady clock; None if it is not."""

    def seconds_until_due(self) -> float | None:
        if self.due is None or self.worker is None:
            return None
        return max(0, self.due - self.worker.cluster.clock.now()) / SECOND


class Pool:
    """A thread pool that runs the workers of all clusters in a store that have work, or of just one.

    `open_worker` creates a cluster's worker on first use, and again after an error. `paused` maps clusters to
    errors that will be retried, and `ended` to fatal errors, whose types `final` lists. `on_rest` is called
    when a cluster is idle, with the time of its next step or None. `on_end` is called after a fatal error.
    """

    def __init__(
        self,
        store: Store,
        open_worker: Callable[[str], Worker],
        *,
        only: str | None = None,
        final: tuple[type[Exception], ...] = FATAL_ERRORS,
        on_rest: Callable[[int | None], None] | None = None,
        on_end: Callable[[Exception], None] | None = None,
        steady: Callable[[], float] = time.monotonic,
    ) -> None:
        self.name = new_process_name()
        self.paused: dict[str, Exception] = {}
        self.ended: dict[str, Exception] = {}
        self._store = store
        self._open_worker = open_worker
        self._only = only
        self._final = final
        self._on_rest = on_rest
        self._on_end = on_end
        self._steady = steady
        self._peers = Peers(steady)
        self._work_queue: WorkQueue[str] = WorkQueue(steady)
        self._jobs: dict[str, _ClusterWork] = {}
        self._abandoned: dict[str, int] = {}
        """Clusters without a worker, each with the epoch of its last lease."""
        self._elsewhere: set[str] = set()
        """Clusters with a worker in another process."""
        self._backoff_s: dict[str, float] = {}
        self._threads: list[Thread] = []
        self._stopping = Event()
        self._unsubscribe: Callable[[], None] = lambda: None
        self._work_queue.add_after(_SEARCH_ITEM)

    def start(self, threads: int = THREADS) -> None:
        self._threads = [
            Thread(target=self._run_worker_thread, name=f"worker-{n}", daemon=True) for n in range(threads)
        ]
        self._threads.append(Thread(target=self._send_heartbeats, name="heartbeat", daemon=True))
        for thread in self._threads:
            thread.start()
        self._unsubscribe = self._store.change_feed.subscribe(self._enqueue_on_append)

    def stop(self) -> None:
        """Stop after the current steps, and release the leases."""
        self._unsubscribe()
        self._stopping.set()
        self._work_queue.close()
        for thread in self._threads:
            thread.join()
        positions = {
            job.lease: UNSETTLED if job.settled_s is None else job.position
            for job in self._jobs.values()
            if job.lease is not None
        }
        try:
            release(self._store, positions)
        except StoreError as error:
            log.warning("leases could not be released, so other processes must wait for them: %s", error)

    def process_next_item(self, *, wait: bool = False) -> bool:
        """Process one work queue item. Return False if none is due or, with `wait`, once the pool stops."""
        name = self._work_queue.take(wait=wait)
        if name is None:
            return False
        try:
            delay_s = self._enqueue_unsettled_clusters() if name == _SEARCH_ITEM else self._step_cluster(name)
            if delay_s is not None:
                self._work_queue.add_after(name, delay_s)
            self._clear_backoff(name)
        except self._final as error:
            self._retire_failed_worker(name, error)
        except Exception as error:  # noqa: BLE001 — logged, and tried again
            self._back_off_after_error(name, error)
        finally:
            self._work_queue.done(name)
        return True

    def write_heartbeat(self) -> None:
        """Write the heartbeat of this process if it has a lease. Raises StoreError."""
        if any(job.lease is not None for job in list(self._jobs.values())):
            write_heartbeat(self._store, self.name)

    def _run_worker_thread(self) -> None:
        while not self._stopping.is_set():
            try:
                self.process_next_item(wait=True)
            except Exception:  # even error handling failed; the thread must continue
                log.exception("internal error in a worker thread")

    def _send_heartbeats(self) -> None:
        missed = False
        while not self._stopping.wait(HEARTBEAT_INTERVAL_S):
            try:
                self.write_heartbeat()
            except Exception as error:  # noqa: BLE001 — the next heartbeat may succeed
                if not missed:
                    log.warning("heartbeats are failing, so another process may take over: %s", error)
                missed = True
            else:
                missed = False

    def _enqueue_on_append(self, stream: str, position: int) -> None:
        """Enqueue a cluster whose log has grown to `position`. Called by the store's change feed."""
        if self._only not in (None, stream) or any(
            stream in each for each in (self._elsewhere, self.paused, self.ended)
        ):
            return
        job = self._jobs.get(stream)
        if job is None or job.lease is None:
            self._work_queue.add_after(_SEARCH_ITEM)
        elif position > job.position:
            self._work_queue.add_after(stream)

    # Which clusters to work on

    def _enqueue_unsettled_clusters(self) -> float:
        """Enqueue clusters that have work but no worker; return the seconds until the next search."""
        if self._only is None:
            self._release_settled_leases()
        elsewhere = set()
        for status in leases_of_streams_with_work(self._store):
            name = status.stream
            if self._only not in (None, name) or name in self.ended:
                continue
            job = self._jobs.get(name)
            # The lease belongs to this process, or it is free or abandoned, or a running process has it.
            if job is not None and job.lease is not None and job.lease.epoch >= status.epoch:
                self._requeue_leased_cluster(name, job, status)
            elif status.holder in (None, self.name) or self._peers.has_process_ended(
                status.holder, status.beat
            ):
                self._abandoned[name] = status.epoch
                self._work_queue.add_after(name)
            else:
                elsewhere.add(name)
                if name == self._only and name not in self._elsewhere:
                    log.warning("%s; waiting until it stops", LeaseHeld(name, holder=status.holder))
        self._elsewhere = elsewhere
        if self._only is not None and self._only not in elsewhere | self.ended.keys():
            self._work_queue.add_after(self._only)
        return SEARCH_INTERVAL_S

    def _requeue_leased_cluster(self, name: str, job: _ClusterWork, found: LeaseStatus) -> None:
        """Requeue a cluster that this process has leased, since the wall clock may have been changed."""
        if found.position != job.position:  # it is lower if the store went back
            self._work_queue.add_after(name)
        elif (wait_s := job.seconds_until_due()) is not None:
            self._work_queue.add_after(name, wait_s)

    def _release_settled_leases(self) -> None:
        """Release the leases of clusters that settled some time ago, in one transaction."""
        # Claim each cluster, so that no thread works on it, and then check again that it is still settled.
        settled = {
            name: job
            for name, job in list(self._jobs.items())
            if self._can_release_lease(job) and self._work_queue.claim(name)
        }
        try:
            positions = {
                job.lease: job.position
                for job in settled.values()
                if self._can_release_lease(job) and job.lease
            }
            release(self._store, positions)
            for job in settled.values():
                if job.lease in positions:
                    job.lease = None
        finally:
            for name in settled:
                self._work_queue.done(name)

    def _can_release_lease(self, job: _ClusterWork) -> bool:
        return (
            job.lease is not None and job.settled_s is not None and self._steady() - job.settled_s >= LINGER_S
        )

    # Working on one cluster

    def _step_cluster(self, name: str) -> float | None:
        """Run one worker step in a cluster; return the seconds until it is due again, or None."""
        job = self._jobs.setdefault(name, _ClusterWork())
        lease = job.lease = self._ensure_lease(name, job)
        if lease is None:
            return None
        worker = job.worker = job.worker or self._open_worker(name)
        worker.epoch = lease.epoch
        try:
            has_progressed = worker.step()
        except StaleEpoch:  # another process has taken over
            self._release_lease(name)
            return None
        if not has_progressed:
            return self._record_idle_cluster(job, worker)
        job.settled_s = None
        # Continue at once, unless a caller is using the cluster and the worker is not behind.
        if not worker.cluster.lock.is_locked or worker.behind:
            return 0.0
        self._work_queue.postpone(name, _YIELD_S)
        return None

    def _ensure_lease(self, name: str, job: _ClusterWork) -> Lease | None:
        """The lease of a cluster, taken if this process does not have it; None if another process has it."""
        abandoned_epoch = self._abandoned.pop(name, None)
        if job.lease is not None and (abandoned_epoch is None or abandoned_epoch < job.lease.epoch):
            return job.lease
        with suppress(LeaseHeld):  # another process was faster
            return acquire(self._store, name, self.name, abandoned=abandoned_epoch)
        return None

    def _record_idle_cluster(self, job: _ClusterWork, worker: Worker) -> float | None:
        """Record that a cluster has nothing due; return the seconds until its next step, or None."""
        with worker.cluster.lock:
            state = worker.cluster.state
            job.position, job.due = state.position, worker.next_due()
            settled = job.due is None and not state.queue.entities
            # They repeat for ever.
            only_timeouts = bool(state.assumed) and worker.next_progress_time() is None
        if not settled:
            job.settled_s = None
        elif job.settled_s is None:
            job.settled_s = self._steady()
        if self._on_rest is not None:
            self._on_rest(None if only_timeouts else job.due)
        return job.seconds_until_due()

    # When something is wrong

    def _back_off_after_error(self, name: str, error: Exception) -> None:
        """Log the first error, release the lease, and plan a retry with exponential backoff."""
        if name not in self.paused:
            expected = isinstance(error, GangerError)
            log.warning("%s pauses: %s", describe_worker(name), error, exc_info=not expected)
        first, most = _BACKOFF_RANGE_S
        self._backoff_s[name] = min(2 * self._backoff_s.get(name, first / 2), most)
        self.paused[name] = error
        self._work_queue.postpone(name, self._backoff_s[name])
        self._release_lease(name)

    def _clear_backoff(self, name: str) -> None:
        """Reset a paused cluster's backoff after a success, and log that its worker continues."""
        if self.paused.pop(name, None) is not None:
            del self._backoff_s[name]
            log.warning("%s continues", describe_worker(name))

    def _retire_failed_worker(self, name: str, error: Exception) -> None:
        log.error("%s has ended: %s", describe_worker(name), error)
        self.ended[name] = error
        self._release_lease(name)
        if self._on_end is not None:
            self._on_end(error)

    def _release_lease(self, name: str) -> None:
        """Release the lease and drop the worker: after an error its state may be incomplete."""
        job = self._jobs.get(name)
        if job is None:
            return
        if job.worker is not None:
            job.worker.close()
            job.worker = None
        if job.lease is not None:
            lease, job.lease = job.lease, None
            with suppress(StoreError):  # the next search finds that this process still has the lease
                release(self._store, {lease: UNSETTLED})


def describe_worker(name: str) -> str:
    """Return a worker's name for messages, such as `the scheduler of cluster 'a'`."""
    return (
        "the search for clusters to schedule"
        if name == _SEARCH_ITEM
        else f"the scheduler of cluster {name!r}"
    )


# A work queue with delays: several threads take items, and no item is taken by two threads at once.


class WorkQueue[Item: Hashable]:
    """A thread-safe queue of delayed items, each of which only one thread processes at a time.

    Items are taken in order of due time. A requeued item goes behind all that are already due, so it cannot
    starve them.
    """

    def __init__(self, steady: Callable[[], float] = time.monotonic) -> None:
        self._steady = steady
        self._changed = Condition()
        self._order = count()
        self._heap: list[tuple[float, int, Item]] = []
        self._due: dict[Item, float] = {}
        self._postponed: dict[Item, float] = {}
        self._taken: set[Item] = set()
        self._closed = False

    def add_after(self, item: Item, delay_s: float = 0.0) -> None:
        """Enqueue an item after `delay_s` seconds, unless it is already due earlier."""
        due = self._steady() + delay_s
        with self._changed:
            due = max(due, self._postponed.get(item, due))
            if due < self._due.get(item, float("inf")):
                self._due[item] = due
                if item not in self._taken:
                    self._push(item)

    def postpone(self, item: Item, delay_s: float) -> None:
        """Requeue an item that the caller has taken, due in `delay_s` seconds and no earlier."""
        with self._changed:
            self._postponed[item] = self._due[item] = self._steady() + delay_s

    def take(self, *, wait: bool = True) -> Item | None:
        """Take the next item. No other thread gets it until `done` is called. None if the queue is closed.

        Waits until an item is due; without `wait`, returns None if there is none.
        """
        with self._changed:
            while not self._closed:
                left = self._seconds_until_next()
                if left is not None and left <= 0:
                    _, _, item = heapq.heappop(self._heap)
                    del self._due[item]
                    self._postponed.pop(item, None)
                    self._taken.add(item)
                    self._changed.notify()  # let another thread wait for the next item
                    return item
                if not wait:
                    return None
                self._changed.wait(left)
        return None

    def claim(self, item: Item) -> bool:
        """Take `item` although it is not due; False if another thread has it."""
        with self._changed:
            if item in self._taken:
                return False
            self._taken.add(item)
            return True

    def done(self, item: Item) -> None:
        """Allow other threads to take `item` again."""
        with self._changed:
            self._taken.remove(item)
            if item in self._due:
                self._push(item)

    def close(self) -> None:
        """Make `take` return None from now on."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def _push(self, item: Item) -> None:
        if len(self._heap) > 2 * len(self._due) + _HEAP_SLACK:  # most entries are outdated plans
            self._heap = [each for each in self._heap if self._is_current_entry(each)]
            heapq.heapify(self._heap)
        heapq.heappush(self._heap, (self._due[item], next(self._order), item))
        self._changed.notify()

    def _is_current_entry(self, planned: tuple[float, int, Item]) -> bool:
        due, _, item = planned
        return item not in self._taken and self._due.get(item) == due

    def _seconds_until_next(self) -> float | None:
        while self._heap:
            if self._is_current_entry(self._heap[0]):
                return self._heap[0][0] - self._steady()
            heapq.heappop(self._heap)
        return None
