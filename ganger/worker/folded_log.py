"""The log of one cluster, and the State that is folded from it: at its head, or at a past position.

Nothing here appends an event. A long fold saves a snapshot, which is only a cache.
"""

import time
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, nullcontext
from itertools import islice

from ganger.domain.errors import CorruptLog, Expired
from ganger.domain.events import Event
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, decode_state, encode_state
from ganger.domain.state.state import State
from ganger.store.chain import LogHead, StoredEvent
from ganger.store.errors import (
    DamagedEvent,
    DamageFound,
    StoreError,
    StoreLocked,
    StoreWentBack,
    UnreadableSpan,
)
from ganger.store.log_reader import MAX_POSITION, LogReader, before_log_start_error
from ganger.store.patience import current_patience, limited_patience
from ganger.store.read_memory import forget_reads
from ganger.store.saved_states import state_at_start
from ganger.store.skipped_damage import keeping_skips_in, skip_or_raise, skipped_events, skipping_damage
from ganger.worker.clocks import Clock
from ganger.worker.current_state import CurrentState, Listener
from ganger.worker.past_totals import TOTALS_FORMAT, PastTotals, TotalsBetween, sample_while_folding
lazy from ganger.store.samples import TimelineSampleCache
lazy from ganger.store.snapshots import Snapshots

SNAPSHOT_EVERY = 1_000
"""Events between two snapshots of a small cluster. Folding them takes some hundredths of a second."""

SMALL_CLUSTER_SIZE = 5_000
"""Nodes and Pods of the largest small cluster. Larger clusters have more events between two snapshots, so
that saving snapshots remains a small part of the work."""

MAX_SNAPSHOT_FACTOR = 20
"""The largest factor by which SNAPSHOT_EVERY grows with the cluster. Folding the events between two snapshots
then takes a fraction of a second."""

WAYPOINT_EVERY = 1_000
"""Events between the snapshots that are saved when a past state is read, so that the next read is faster."""

CACHE_WAIT_S = 0.25
"""How long a server waits for a locked store to save a cache, since clients wait meanwhile."""


class FoldedLog:
    """A log and its current State. Safe to use from several threads, which need `lock` to read `state`."""

    copied_at: int = MAX_POSITION
    """The last position at which `original` has the same event."""

    def __init__(
        self,
        log: LogReader,
        snapshots: Snapshots | None,
        *,
        clock: Clock,
        samples: TimelineSampleCache | None = None,
        is_lazy: bool = False,
    ) -> None:
        """Fold the log up to its head; with `is_lazy`, only when `state` is first read."""
        self.log = log
        self.clock = clock
        self._current = CurrentState(self._state_at_or_after, clock)
        self.lock = self._current.lock
        self.is_served = False
        """Whether a server answers its clients from this object."""
        self.notes: list[str] = []
        self.jumps = 0
        """How often the State skipped events that are not in the log. Listeners did not get these events."""
        self.is_recording = False
        """Whether this process records into the log.

        Then `refresh` leaves `reload_after_store_rollback` to the recorder.
        """
        self.lost_head: LogHead | None = None
        """The head before the store went back, until the log has a gap for it."""
        self.on_state_loaded: Callable[[State], None] = lambda _: None
        """Gets each State that comes from a snapshot or from the log's beginning, before it is used."""
        self.past_totals = PastTotals(samples)
        self._snapshots = snapshots
        self._damage_after_state: DamageFound | None = None
        self._locked_out: tuple[float, str] | None = None
        """When `refresh` last gave up on a locked store, by the monotonic clock, and the message."""
        if not is_lazy:
            self._current.replace(self._state_at_or_after(None))

    def listen(self, listener: Listener) -> None:
        """Call `listener` with the State and the new events each time there are new events."""
        self._current.listeners.append(listener)

    def unlisten(self, listener: Listener) -> None:
        """Stop calling `listener`."""
        with self.lock:
            self._current.listeners.remove(listener)

    @property
    def state(self) -> State:
        """The State after the events that were read last, or written."""
        return self._current.state

    @property
    def original(self) -> FoldedLog:
        """The cluster of which this is a ClusterCopy, or else itself. Its State has the shared caches."""
        return self

    @property
    def is_observed(self) -> bool:
        """Whether the log follows a real cluster, under any scheduler. False for a fork of such a log."""
        return self.state.observed is not None and not self.log.is_fork()

    def describe_observed_cluster(self) -> str:
        """Return the start of an error message, which says that the cluster is only a recording."""
        by = "`ganger schedule`" if self.state.schedules else "another scheduler"
        return f"cluster {self.log.stream!r} is a record of a cluster that {by} schedules"

    @property
    def position(self) -> int:
        """Return the log position of the State. Never blocks, even while the State is rebuilt."""
        return self._current.position

    def refresh(self) -> list[Event]:
        """Apply the log's new events to the State, and return them. Reloads if the store was rolled back."""
        with self.lock:
            self._raise_if_locked_out_meanwhile()
            try:
                events = list(self.read_events(self.state.position))
            except StoreLocked as error:
                self._locked_out = time.monotonic(), str(error)
                raise
            except Expired:  # the log was pruned, or a window was written into the empty stream
                self._current.drop(self.position)
                return self.refresh()
            except StoreWentBack:
                if self.is_recording:
                    raise
                self.reload_after_store_rollback()
                return []
            except DamagedEvent as error:
                known = self._damage_after_state
                if known is not None and known.position == error.position:
                    raise DamageFound(str(known), known.position) from error
                raise
            position = self.position
            try:
                self._current.fold(events)
            except BaseException:
                self._current.drop(position)
                raise
            self._current.notify(events)
            return events

    def _raise_if_locked_out_meanwhile(self) -> None:
        """Let all who waited behind a failed `refresh` fail with it, or their waits would add up."""
        if self._locked_out is not None:
            at, message = self._locked_out
            if min(self.lock.owner_waited_since, current_patience().since) < at:
                raise StoreLocked(message)

    def reload_after_store_rollback(self) -> None:
        """If the store was rolled back, rebuild the State from the log as it is now. Raises StoreError.

        `log` becomes a new object. The old object keeps failing, so that no reader mixes two histories.
        """
        with self.lock:
            lost, store = self.log.seen, self.log.store
            if lost.loss is None:
                return
            self._current.drop(self.position)
            store.recreate_file_if_removed()
            log = self.log
            while log.seen.loss is not None:  # another reader of `log` may have seen it go back again
                log = log.successor
            snapshots, samples = open_caches(log)
            new = FoldedLog(log, snapshots, clock=self.clock, samples=samples)
            self.on_state_loaded(new.state)
            self.log, self._snapshots, self.past_totals = new.log, snapshots, new.past_totals
            self._current.replace(new.state)
            self.lost_head = lost.head
            self.jumps += 1

    def refresh_if_empty(self) -> None:
        """Read new events if none was read yet, since the first shows whether the cluster is observed."""
        if self.position == 0:
            self.refresh()

    def state_at(self, position: int) -> State:
        """A new State for `position`. Raises Expired if the log does not contain it.

        Raises DamagedEvent, with its span, if such an event follows the last snapshot up to `position`.
        """
        head, begins = self.log.head().position, self.log.position_before_start()
        if position > head:
            raise Expired(f"position {position} is in the future: the log ends at {head}")
        if position < begins:
            raise before_log_start_error(position, begins)
        for known in skipped_events().values():
            if known.span is not None and known.span.after < position < known.span.before:
                raise known.with_span(known.span)  # a question can ask for thousands of such States
        try:
            return self._fold_from_snapshot(position)
        except DamagedEvent as damage:
            raise self.with_unreadable_span(damage) from None

    def last_readable_state(self, position: int) -> State:
        """Return the State at `position`, or else skip the damage and return the State just before that."""
        try:
            return self.state_at(position)
        except DamagedEvent as damage:
            if damage.position <= self.log.position_before_start():
                raise
            skip_or_raise(damage)
            return self.state_at(damage.position - 1)

    def advance_state(self, state: State, position: int) -> State:
        """Fold the caller's past `state` up to `position`, or load a new State if that is faster."""
        if position - state.position > 2 * snapshot_interval(state):
            return self.state_at(position)
        try:
            return fold(state, self.read_events(state.position, position))
        except DamagedEvent:  # a snapshot may lie between the damage and `position`
            return self.state_at(position)

    def resume_after[T](self, damage: DamagedEvent, start: Callable[[State], T], reached: int) -> T:
        """Skip the damage that has stopped a fold at the position `reached`, and `start` at a later State.

        Raises DamagedEvent outside of `skipping_damage`, and if the present state rests on the damage.
        """
        while True:
            skip_or_raise(damage)
            damage = self.with_unreadable_span(damage, also_manifest=True)
            if damage.next_readable_position <= reached or damage.span is None:
                raise damage
            skip_or_raise(damage)
            reached = damage.span.before
            try:
                return start(self.state_at(reached))
            except DamagedEvent as further:
                damage = further

    def with_unreadable_span(self, damage: DamagedEvent, *, also_manifest: bool = False) -> DamagedEvent:
        """Return `damage` with the span from its event to the next snapshot; without one if there is none.

        With `also_manifest`, the span lasts until a snapshot that does not refer to the event any more.
        """
        if self._snapshots is None:
            return damage
        snapshots = self._snapshots
        later = sorted(each for each in snapshots.positions() if each >= damage.position)

        def is_independent(position: int) -> bool:
            return damage.position not in self._load_snapshot_up_to(position).needed_positions()

        first = bisect_left(later, True, key=is_independent) if also_manifest else 0
        end = next((each for each in later[first:] if snapshots.read_body_or_fault(each)[0]), None)
        if end is None and also_manifest and damage.position not in self._positions_of_present_facts():
            end = self.position
        if end is None:
            return damage
        start = self.log.head_before_start()
        after = max(damage.position - 1, start.position)
        earlier = self.log.scan_positions([after]) if after > start.position else []
        after_us = next((each.at for each in earlier if isinstance(each, StoredEvent)), start.at)
        following = (each.at for each in self.log.scan(end - 1) if isinstance(each, StoredEvent))
        return damage.with_span(UnreadableSpan(after, after_us, end, next(following, self.log.head().at)))

    def _positions_of_present_facts(self) -> Collection[int]:
        with self.lock:
            return set(self.state.needed_positions())

    def event(self, position: int) -> Event:
        """The event at `position`. Raises Expired if there is none."""
        stored = self.log.get(position)
        if stored is None:
            raise Expired(f"there is no event at position {position}")
        return EVENT_READER.decode_event(stored.type, stored.line)

    def events_at(self, positions: Collection[int]) -> dict[int, Event]:
        """Return the events at these log positions, by position. Missing ones are left out."""
        stored = self.log.events_at_positions(list(positions))
        return {each.position: EVENT_READER.decode_event(each.type, each.line) for each in stored}

    def read_events(self, after: int, until: int | None = None) -> Iterator[Event]:
        if after == 0 and (begins := self.log.position_before_start()):
            raise before_log_start_error(0, begins)
        return (EVENT_READER.decode_event(stored.type, stored.line) for stored in self.log.read(after, until))

    def read_all_events(self) -> list[Event]:
        """Return the events from the log's beginning, which a prune moves, up to the State."""
        return list(self.read_events(self.log.position_before_start(), self.position))

    def saving_caches(self) -> AbstractContextManager[None]:
        """Return a context in which a server's writes soon give up on a locked store."""
        return limited_patience(most_s=CACHE_WAIT_S) if self.is_served else nullcontext()

    def save_snapshot(self, state: State) -> None:
        """Save a snapshot of `state`, unless the store cannot be written."""
        if self._snapshots is None or self.log.store.read_only:
            return
        try:
            stored = self.log.get(state.position)
            self.log.head()  # raises if `stored` belongs to another history than `state`
            if stored is not None:
                with self.saving_caches():
                    self._snapshots.save(state.position, stored.hash, encode_state(state))
        except (StoreError, DamagedEvent) as error:
            self.notes.append(f"no snapshot was saved at position {state.position}: {error}")

    def _state_at_or_after(
        self, position: int | None, progress: Callable[[int], None] | None = None
    ) -> State:
        """The State at `position`, or at the beginning of the log if that is later. None means the head."""
        if position is None:
            position = self.log.head().position
        while True:
            try:
                return self._fold_from_snapshot(position, progress)
            except Expired:
                forget_reads()
                position = max(position, self.log.position_before_start())
                self.jumps += 1

    def _fold_from_snapshot(self, position: int, progress: Callable[[int], None] | None = None) -> State:
        """Fold a new State from the last snapshot up to `position`. A long fold saves another snapshot."""
        # The start of a pruned log is completed from manifests. A damaged one does no harm once a later
        # event has replaced it. Until then the State may lack facts, so it is not saved on the way.
        damaged_manifests: dict[int, DamagedEvent] = {}
        with skipping_damage(), keeping_skips_in(damaged_manifests):
            state = self._load_snapshot_up_to(position)
        if state.position > position:
            raise before_log_start_error(position, state.position)
        self.on_state_loaded(state)
        waypoint = position - position % WAYPOINT_EVERY
        if waypoint - state.position >= WAYPOINT_EVERY and not damaged_manifests:
            counted: list[TotalsBetween] = []
            events = sample_while_folding(state, self.read_events(state.position, waypoint), counted)
            while state.position + WAYPOINT_EVERY < waypoint and progress is not None:
                progress(state.position)
                fold(state, islice(events, WAYPOINT_EVERY))
            fold(state, events)
            self.save_snapshot(state)
            with self.saving_caches():
                self.past_totals.save_samples(counted)
        state = fold(state, self.read_events(state.position, position))
        if damaged_manifests:
            for manifest in sorted(damaged_manifests.keys() & state.needed_positions()):
                skip_or_raise(damaged_manifests[manifest])
        return state

    def _load_snapshot_up_to(self, position: int) -> State:
        """The State of the newest usable snapshot up to `position`, or the State before the first event."""
        if self._snapshots is None:
            return first_state(self.log)
        with self.saving_caches():  # it deletes invalid snapshots
            found = self._snapshots.load(position)
        self.notes.extend(found.notes)
        if found.snapshot is None:
            return first_state(self.log)
        try:
            return decode_state(found.snapshot.body)
        except CorruptLog as error:
            self.notes.append(f"a snapshot was not used: {error}")
            return first_state(self.log)


def open_caches(log: LogReader) -> tuple[Snapshots, TimelineSampleCache]:
    """Return the snapshots and the samples that are stored beside `log`."""
    return (
        Snapshots(log.store, log.stream, format=SNAPSHOT_FORMAT),
        TimelineSampleCache(log.store, log.stream, format=TOTALS_FORMAT),
    )


def first_state(log: LogReader) -> State:
    """Return an empty State, or the saved one if `log` is a window of a longer log.

    Raises CorruptLog if it has a format that this program does not know.
    """
    return state_at_start(log.read_start(), log.search_in_pages)


def snapshot_interval(state: State) -> int:
    """The number of events between two snapshots of a cluster of this size.

    Pending Pods and groups count three times, since they take that much longer to encode.
    """
    size = len(state.pods) + len(state.node_records) + 2 * len(state.queue.entities)
    return SNAPSHOT_EVERY * min(1 + size // SMALL_CLUSTER_SIZE, MAX_SNAPSHOT_FACTOR)
