"""Leader election: the replica that has the store's lease is the leader.

The lease fences the log, but not the API server. So a leader also stops sending requests well before another
replica may consider it dead.

A leader that cannot do its work stops its heartbeats. A healthy standby then takes over, as from a dead
leader. If there is no such standby, the leader retains the lease, and its next heartbeat makes the lease
valid again.
"""

import logging
from collections.abc import Callable
from threading import Event, Thread
from typing import Final, Self

from ganger.record.handover import LEASE_POLL_S
from ganger.record.obstacles import Obstacle, obstacle_from_error
from ganger.store.engine import Store
from ganger.store.errors import LeaseHeld, StaleEpoch, StoreError, StoreUpgraded
from ganger.store.leases import UNSETTLED, Lease, acquire, read_lease_status, release, renew
from ganger.worker.peers import TTL_S, Peers
from ganger.worker.pool import HEARTBEAT_INTERVAL_S

RENEW_DEADLINE_S: Final = TTL_S * 2 / 3
"""The time after the beginning of its last heartbeat in which a leader may send requests."""
_UNCONFIRMED: Final = Obstacle("store", f"the store has not confirmed the lease for {RENEW_DEADLINE_S:.0f}s")
_OFFERED: Final = Obstacle("starting", "this replica has offered its lease to a standby", is_usual=True)
_ENDED: Final = Obstacle("starting", "the term of this replica ends", is_usual=True)

log = logging.getLogger("ganger.recorder")


class Leadership:
    """A context manager that renews `lease` on a thread, and releases it on exit.

    `taken_s` is the time just before the lease was taken, on the monotonic clock `steady`. `after` is the
    previous holder, if that holder had not released the lease.
    """

    def __init__(
        self, store: Store, lease: Lease, after: str | None, taken_s: float, steady: Callable[[], float]
    ) -> None:
        self.lease = lease
        self.after = after
        self.is_useless: Callable[[], bool] = lambda: False
        """Asked before each heartbeat, on its thread."""
        self._store = store
        self._steady = steady
        self._until_s = taken_s + RENEW_DEADLINE_S
        self._failure = _UNCONFIRMED
        self._ended = Event()
        self._lost: StaleEpoch | StoreUpgraded | None = None
        self._thread = Thread(target=self._run_heartbeat_loop, name="heartbeat", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()
        try:
            release(self._store, {self.lease: UNSETTLED})
        except StoreError as error:
            log.warning("the lease could not be released, so another replica must wait for it: %s", error)

    def is_leading(self) -> bool:
        """Whether the store recently confirmed the lease, and has not failed since. Thread-safe."""
        return self.lease_obstacle() is None

    def lease_obstacle(self) -> Obstacle | None:
        """Return why this replica cannot rely on its lease; None if it can. Thread-safe."""
        if self._lost is not None or self._ended.is_set():
            return _ENDED
        return None if self._steady() < self._until_s else self._failure

    def raise_if_lost(self) -> None:
        """Raise StaleEpoch if a heartbeat has found that another replica leads, or StoreUpgraded."""
        if self._lost is not None:
            raise self._lost

    def renew(self) -> None:
        """Send one heartbeat. `is_leading` and `raise_if_lost` show its result."""
        began = self._steady()
        try:
            renew(self._store, self.lease)
        except (StaleEpoch, StoreUpgraded) as error:
            self._lost = error
        except StoreError as error:
            self._until_s, self._failure = 0, obstacle_from_error(error)
        else:
            self._until_s, self._failure = began + RENEW_DEADLINE_S, _UNCONFIRMED

    def _run_heartbeat_loop(self) -> None:
        pause_s = HEARTBEAT_INTERVAL_S
        while not self._ended.wait(pause_s):
            if self.is_useless():
                self._failure, pause_s = _OFFERED, LEASE_POLL_S
            else:
                self.renew()
                pause_s = HEARTBEAT_INTERVAL_S


class LeaderCandidate:
    """A replica that competes for the leader lease of a log. `steady` is a monotonic clock in seconds."""

    def __init__(self, store: Store, stream: str, name: str, steady: Callable[[], float]) -> None:
        self._store = store
        self._stream = stream
        self._name = name
        self._steady = steady
        self._peers = Peers(steady)
        self._waits_for: str | None = None
        self._checked_until_s = 0.0

    def try_acquire_lease(self, *, is_fit: bool = True) -> Leadership | None:
        """Take the leader lease; None if a live process has it, or `is_fit` is False. Raises StoreError.

        While waiting, it periodically takes the log's write lock, to verify that it could write.
        """
        standing, began = read_lease_status(self._store, self._stream), self._steady()
        holder, beat, epoch = (
            (None, None, None) if standing is None else (standing.holder, standing.beat, standing.epoch)
        )
        try:
            if (
                holder is not None
                and holder != self._name
                and not self._peers.has_process_ended(holder, beat)
            ):
                raise LeaseHeld(self._stream, holder=holder)
            if not is_fit:
                return None
            lease = acquire(self._store, self._stream, self._name, abandoned=epoch)
        except LeaseHeld as held:
            if held.holder != self._waits_for:
                log.warning("%s; this replica is waiting", held)
            self._waits_for = held.holder
            if began >= self._checked_until_s:
                with self._store.write_transaction() as connection:
                    self._store.backend.lock_stream(connection, self._stream)
                self._checked_until_s = began + HEARTBEAT_INTERVAL_S
            return None
        self._waits_for = None
        return Leadership(self._store, lease, holder, began, self._steady)
