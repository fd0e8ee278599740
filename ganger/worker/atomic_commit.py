"""The atomic commit: the one way in which requests, observations and decisions get into the log.

The *log* is a table of events. The *State* is the cluster in memory, and to *fold* an event is to apply it to
the State. A commit is one SQL transaction:

    BEGIN
    lock the log's row             other writers wait from here on, also those of other processes
    check the work                 whatever was done before the lock must still hold
    catch up                       fold what other writers have appended
    for each new batch:            give it the present time, and fold it
    INSERT the batches
    COMMIT                         and then tell the listeners

A batch is folded before it is stored, so the log never has an event that cannot be folded, and the next batch
can build on it. That puts the State ahead of the log until COMMIT. Nobody sees that, since the writer has the
State's lock all the time. Readers that must not wait for a writer have a State of their own, which they fold
from the log. After a ROLLBACK, the writer drops its State, and computes it again from the log.
"""

import math
import time
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from ganger.domain.errors import Unfoldable
from ganger.domain.events import Event, Payload
from ganger.domain.events.envelope import Draft
from ganger.store.append import EventBatch, PendingAppends
from ganger.store.errors import RolledBack
from ganger.store.log import EventLog, ExtraWrite
from ganger.worker.clocks import SystemClock
from ganger.worker.current_state import CurrentState
from ganger.worker.folded_log import FoldedLog
lazy from ganger.store.branch import Branch


class NewBatch(NamedTuple):
    """Events that belong together, but have no position and no time yet. `drafts` are `payloads`, encoded.

    The store refuses the batch if another worker has taken over from the lease with the number `epoch`. It
    skips a batch whose `idempotency_key` it has seen.
    """

    payloads: Sequence[Payload]
    drafts: Sequence[Draft]
    epoch: int | None = None
    idempotency_key: str | None = None


class Write(NamedTuple):
    """What one transaction does. Its functions are called while the log is locked.

    `check` comes first, and gets the position at which the log ends. It raises an error if work that was done
    before the lock is outdated. `batches` is called once the State is up to date. It may make each batch only
    when it is asked for, on the State that the batch before it has left. `alongside` writes rows of other
    tables, such as the place of a recorder in its watches. A second try calls all three again.
    """

    batches: Callable[[], Iterable[NewBatch]]
    check: Callable[[int], None] = lambda _head: None
    alongside: ExtraWrite | None = None


class Committer:
    """Commits the writes to `cluster`, whose State is `current`."""

    def __init__(self, cluster: FoldedLog, current: CurrentState) -> None:
        self._cluster = cluster
        self._current = current
        self.began_s = math.inf
        """When the open transaction began, by the monotonic clock; infinite if there is none."""
        self.committed_s = -math.inf
        """When the last commit ended, by the same clock."""

    def commit(self, log: EventLog | Branch, write: Write) -> list[Event]:
        """Append all batches of `write` or none, and return their events.

        Raises Unfoldable if an event cannot be folded, StoreError, and whatever `write` raises.
        """
        with self._current.lock:
            try:
                events = self._run_transaction(log, write)
            except RolledBack:  # the connection broke, as in a failover, so try once on a new one
                events = self._run_transaction(log, write)
            self._current.notify(events)
            return events

    def _run_transaction(self, log: EventLog | Branch, write: Write) -> list[Event]:
        cluster, events = self._cluster, list[Event]()
        last_stored = self._current.state.position  # loading a State is slow, so it comes before the lock
        self.began_s = time.monotonic()
        try:
            self._require_right_clock()
            with log.transaction(write.alongside) as transaction:  # BEGIN, and lock
                write.check(transaction.head.position)
                if transaction.head.position > last_stored:
                    cluster.refresh()
                    last_stored = cluster.position
                for batch in write.batches():
                    self._add(batch, transaction, events)
            # The end of that block has sent INSERT and COMMIT.
        except BaseException:  # ROLLBACK
            if events:  # the State has them, but the log has not
                self._current.drop(last_stored)
                cluster.past_totals.drop_pending()
            raise
        finally:
            self.began_s = math.inf
        self.committed_s = time.monotonic()
        return events

    def _require_right_clock(self) -> None:
        """Raise ClockWrong if this machine would write wrong times into a log that others share."""
        clock = self._cluster.clock
        if isinstance(clock, SystemClock):
            self._cluster.log.store.clock_skew.raise_if_skewed(clock.wall, clock.steady)

    def _add(self, batch: NewBatch, transaction: PendingAppends, events: list[Event]) -> None:
        """Add a batch to the transaction, to `events` and to the State."""
        state, at = self._current.state, self._cluster.clock.now()
        appended = transaction.append(
            EventBatch(drafts=batch.drafts, at=at, epoch=batch.epoch, idempotency_key=batch.idempotency_key)
        )
        if appended.replayed:
            return
        new = [Event(position, at, each) for position, each in enumerate(batch.payloads, appended.first)]
        events += new
        try:  # for charts, `past_totals` counts the State's totals at round times
            self._current.fold(self._cluster.past_totals.sample_during_fold(state, new))
        except Exception as error:
            index = state.position + 1 - appended.first  # a fold stops before the event that fails
            raise Unfoldable(
                f"nothing was changed: ganger cannot apply the change: {error!r}", index
            ) from error
