"""One cluster: its log, the State computed from it, and requests to it.

The State is changed in place. Requests, observations and runs of decisions are folded into it before their
transaction commits. If the commit fails, the State is ahead of the log. It is then dropped, and computed
again from a snapshot and the log when it is next read. Listeners are called only after the commit.
"""

import re
import uuid
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

import msgspec
from msgspec import UNSET

from ganger.domain.errors import CorruptLog, Expired, Forbidden, GangerError, PositionConflict, Unfoldable
from ganger.domain.kube.kinds import Kind
from ganger.domain.log.envelope import Draft
from ganger.domain.log.events import Added, Event, Payload, PodAdded, PodUpdated, Updated
from ganger.domain.log.upcasters import CURRENT, draft
from ganger.domain.scheduling.commit_check import still_holds
from ganger.domain.state.budgets import Counted
from ganger.domain.state.reducer import fold
from ganger.domain.state.snapshots.codec import FORMAT, decode_state, encode_state
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import MANIFESTS_AT_A_TIME
from ganger.store.append import EventBatch as AppendedBatch
from ganger.store.chain import Head
from ganger.store.errors import StoreError, StoreWentBack
from ganger.store.fair_lock import FairLock
from ganger.store.log import Alongside, EventLog, before_beginning
from ganger.store.log import AppendOutcome as AppendOutcome
from ganger.worker.clocks import Clock, SystemClock
from ganger.worker.object_views import (
    SystemClass,
    Visible,
    all_visible,
    as_shown,
    counts_of,
    record_at,
    records_of,
    visible_of,
)
from ganger.worker.past_totals import TOTALS_FORMAT, PastTotals, TotalsBetween, counting

if TYPE_CHECKING:  # slow to import, and not needed for reading a file
    from ganger.domain.scheduling.decision import Decision
    from ganger.store.engine import Store
    from ganger.store.samples import Samples
    from ganger.store.snapshots import Snapshots
    from ganger.worker.batch import Batch, Request, RequestOutcome

SNAPSHOT_EVERY = 1_000
"""Events between two snapshots of a small cluster. Folding them takes some hundredths of a second."""

SMALL = 5_000
"""Nodes and Pods of the largest small cluster. Larger clusters have more events between two snapshots, so
that saving snapshots remains a small part of the work."""

MOST_SMALL_ONES = 20
"""The largest factor by which SNAPSHOT_EVERY grows with the cluster. Folding the events between two snapshots
then takes a fraction of a second."""

WAYPOINT_EVERY = 1_000
"""Events between the snapshots that are saved when a past state is read, so that the next read is faster."""


CLUSTER_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?")
CLUSTER_NAME_RULE = "must be a lowercase RFC 1123 subdomain, such as 'team-a'"
"""The rule for cluster names, which are part of URL paths."""

SCHEDULER = "scheduler"
USER = "user"
IMPORT = "import"
OBSERVER = "observer"
"""The actors of events, in this order: ganger's decisions, users' requests, recorded facts that are imported
for ganger to decide on, and facts that are observed in a real cluster."""

Result = TypeVar("Result")


def random_uid() -> str:
    """A new random uid, in the form of Kubernetes' uids."""
    return str(uuid.uuid4())


class Cluster:
    """The log of one cluster and its current State. Safe to use from several threads.

    Other threads than the one that writes must hold `lock` to read `state`. Listeners are called with durable
    events only.
    """

    def __init__(
        self,
        log: EventLog,
        snapshots: "Snapshots | None",
        *,
        clock: Clock,
        new_uid: Callable[[], str] = random_uid,
        samples: "Samples | None" = None,
    ) -> None:
        self.log = log
        self.clock = clock
        self.lock = FairLock()
        self.notes: list[str] = []
        self.jumps = 0
        """How often the State skipped events that are not in the log. Listeners did not get these events."""
        self.is_recording = False
        """Whether this process records into the log. Then `refresh` leaves `start_over` to the recorder."""
        self.lost_head: Head | None = None
        """The head before the store went back, until the log has a gap for it."""
        self.past_totals = PastTotals(samples)
        self._snapshots = snapshots
        self._is_snapshot_due = False
        self._new_uid = new_uid
        self._listeners: list[Callable[[State, Sequence[Event]], None]] = []
        self._state: State | None = self._state_from(log.head().position)
        self.clock.advance_to(self._state.at)
        self._reload_position = 0
        """While the State is dropped: the log position for which it will be computed again."""

    @classmethod
    def open(
        cls,
        store: "Store",
        name: str,
        *,
        clock: Clock,
        new_uid: Callable[[], str] = random_uid,
        verify: bool = False,
    ) -> "Cluster":
        """The cluster `name` of `store`, with the State at the head of its log.

        With `verify`, the whole chain is checked first. Raises CorruptLog with the position.
        """
        from ganger.store.samples import Samples
        from ganger.store.snapshots import Snapshots
        from ganger.store.verify import verify as verify_chain

        log = EventLog(store, name, is_followed=True)
        if verify:
            verify_chain(log)
        return cls(
            log,
            Snapshots(store, name, format=FORMAT),
            clock=clock,
            new_uid=new_uid,
            samples=Samples(store, name, format=TOTALS_FORMAT),
        )

    def listen(self, listener: Callable[[State, Sequence[Event]], None]) -> None:
        """Call `listener` with the State and the new events each time there are new events."""
        self._listeners.append(listener)

    def unlisten(self, listener: Callable[[State, Sequence[Event]], None]) -> None:
        """Stop calling `listener`."""
        with self.lock:
            self._listeners.remove(listener)

    @property
    def state(self) -> State:
        """The current State. During `commit_run`, it includes decisions that are not durable yet."""
        if self._state is None:
            with self.lock:
                if self._state is None:
                    self._state = self._state_from(self._reload_position)
        return self._state

    @property
    def is_observed(self) -> bool:
        """Whether the log follows a real cluster, under any scheduler. False for a fork of such a log."""
        return self.state.observed is not None and not self.log.is_fork()

    def whose_record(self) -> str:
        """The beginning of an error about a cluster that `is_observed`."""
        by = "`ganger schedule`" if self.state.schedules else "another scheduler"
        return f"cluster {self.log.stream!r} is a record of a cluster that {by} runs"

    @property
    def position(self) -> int:
        """The position of the State. Never waits, even while the State is computed again."""
        state = self._state
        return self._reload_position if state is None else state.position

    def count(self, kind: Kind) -> int:
        """How many objects of a kind there are. Never waits; 0 while the State is computed again."""
        state = self._state
        return 0 if state is None else len(records_of(state, kind.name))

    # Reading

    def refresh(self) -> list[Event]:
        """Fold new events of the log, and return them. If the store went back, `start_over`."""
        with self.lock:
            try:
                events = list(self._read(self.state.position))
            except Expired:  # the log was pruned, or a window was written into the empty stream
                self._drop_state(self.position)
                return self.refresh()
            except StoreWentBack:
                if self.is_recording:
                    raise
                self.start_over()
                return []
            self._fold_and_publish(events)
            return events

    def start_over(self) -> None:
        """If the store went back, drop the State and fold the log that it has now. Raises StoreError.

        `log` becomes a new object. The old object keeps failing, so that no reader mixes two histories.
        """
        with self.lock:
            lost, store = self.log.seen, self.log.store
            if lost.loss is None:
                return
            self._drop_state(self.position)
            store.create_if_removed()
            new = Cluster.open(store, self.log.stream, clock=self.clock)
            self.log, self._snapshots, self.past_totals = new.log, new._snapshots, new.past_totals
            self._state, self.lost_head = new.state, lost.head
            self.jumps += 1

    def read_beginning(self) -> None:
        """`refresh` if the log was empty so far: its first event says whether the cluster is observed."""
        if self.position == 0:
            self.refresh()

    def state_at(self, position: int) -> State:
        """A new State for `position`. Raises Expired if the log does not contain it."""
        head, begins = self.log.head().position, self.log.begins_after()
        if position > head:
            raise Expired(f"position {position} is in the future: the log ends at {head}")
        if position < begins:
            raise before_beginning(position, begins)
        return self._state_as_of(position)

    def moved_on(self, state: State, position: int) -> State:
        """Fold the caller's past `state` up to `position`, or load a new State if that is faster."""
        if position - state.position > 2 * snapshot_every(state):
            return self.state_at(position)
        return fold(state, self._read(state.position, position))

    def event(self, position: int) -> Event:
        """The event at `position`. Raises Expired if there is none."""
        stored = self.log.get(position)
        if stored is None:
            raise Expired(f"there is no event at position {position}")
        return CURRENT.event(stored.type, stored.line)

    def events_at(self, positions: Collection[int]) -> dict[int, Event]:
        """The events at those of `positions` that the log has."""
        stored = self.log.read_positions(list(positions))
        return {each.position: CURRENT.event(each.type, each.line) for each in stored}

    def manifest_at(self, position: int) -> dict[str, Any]:
        """The manifest in the event at `position`. Raises CorruptLog if it has none."""
        return manifest_in(self.event(position))

    def manifests_at(self, positions: Collection[int]) -> dict[int, dict[str, Any]]:
        """The manifests at `positions`. Raises CorruptLog if an event has none, Expired if it is gone."""
        found = {position: manifest_in(each) for position, each in self.events_at(positions).items()}
        missing = set(positions).difference(found)
        if missing:
            raise Expired(f"there is no event at position {min(missing)}")
        return found

    def shown(
        self, kind: Kind, key: str, state: State | None = None, now: int | None = None
    ) -> dict[str, Any] | None:
        """The object as Kubernetes shows it, now or in `state` at `now`; None if it does not exist.

        The default of `now` for a past State is the time of its last event.
        """
        then = self.state if state is None else state
        record = visible_of(then, kind.name, key)
        if record is None:
            return None
        manifest = record.body if isinstance(record, SystemClass) else self.manifest_at(record.manifest)
        return as_shown(self.seen(record, state, now), manifest, counts_of(then, kind.name, [key]).get(key))

    def seen(self, record: Visible, state: State | None = None, now: int | None = None) -> Visible:
        """`record` as it appears in `state` at `now`; by default, in the current State and time."""
        if now is None:
            now = self.clock.now() if state is None else state.at
        return record_at(self.state if state is None else state, record, now)

    def shown_all(
        self,
        kind: Kind,
        *,
        namespace: str | None = None,
        state: State | None = None,
        now: int | None = None,
    ) -> list[dict[str, Any]]:
        """All objects of a kind as Kubernetes shows them, by namespace and name; `now` as for `shown`."""
        then = self.state if state is None else state
        records = all_visible(then, kind.name)
        wanted = [
            self.seen(record, state, now)
            for key, record in sorted(records.items())
            if namespace is None or key.startswith(f"{namespace}/")
        ]
        return list(self.shown_records(wanted, counts_of(then, kind.name, [each.key for each in wanted])))

    def shown_records(
        self, records: Sequence[Visible], counts: Mapping[str, Counted]
    ) -> Iterator[dict[str, Any]]:
        """The objects of `records` as Kubernetes shows them, in the same order, read page by page.

        `counts` has the computed status of PodDisruptionBudgets without a status, by key.
        """
        for start in range(0, len(records), MANIFESTS_AT_A_TIME):
            page = records[start : start + MANIFESTS_AT_A_TIME]
            manifests = self.manifests_at(
                [record.manifest for record in page if not isinstance(record, SystemClass)]
            )
            for record in page:
                manifest = record.body if isinstance(record, SystemClass) else manifests[record.manifest]
                yield as_shown(record, manifest, counts.get(record.key))

    # Requests

    def apply(
        self,
        manifests: Sequence[dict[str, Any]],
        *,
        namespace: str | None = None,
        actor: str = USER,
        dry_run: bool = False,
        idempotency_key: str | None = None,
    ) -> "list[RequestOutcome]":
        """Create or update objects by their whole manifests, as one batch in the given order.

        Raises a Refused, and appends nothing, if one of them is not admitted.
        """
        return self._request(
            lambda batch: [batch.apply(manifest, namespace=namespace) for manifest in manifests],
            actor=actor,
            dry_run=dry_run,
            idempotency_key=idempotency_key,
        )

    def configure(
        self, document: dict[str, Any], *, actor: str = USER, dry_run: bool = False
    ) -> "RequestOutcome":
        """Configure the scheduler by a whole KubeSchedulerConfiguration. Raises Invalid, BadRequest."""
        return self._request(lambda batch: batch.configure(document), actor=actor, dry_run=dry_run)

    def delete(
        self,
        targets: Sequence[tuple[Kind, str]],
        *,
        grace: int | None = None,
        actor: str = USER,
        dry_run: bool = False,
    ) -> "list[RequestOutcome]":
        """Delete objects as one batch. Raises NotFound, and deletes nothing, if one does not exist."""
        return self._request(
            lambda batch: [batch.delete(kind, key, grace=grace) for kind, key in targets],
            actor=actor,
            dry_run=dry_run,
        )

    def answer(self, requests: "Sequence[Request[Result]]", *, actor: str = USER) -> list[Result | Exception]:
        """The results of independent requests. Each sees the ones before it, and is a batch of its own.

        All are committed in one transaction, so that many callers share one sync of the disk. If a request
        fails while it is admitted, encoded or folded, its result is the error, and the others are not
        affected. Raises Forbidden for an observed cluster.
        """
        unfoldable: dict[int, Exception] = {}
        admit_all = partial(self._admit_all, requests, actor, unfoldable)
        with self.lock:
            while True:
                self.refresh()
                if self.is_observed:
                    raise Forbidden(
                        f"{self.whose_record()}, and takes no changes: try them with `ganger whatif`"
                    )
                results, admitted = admit_all()
                if not admitted:
                    return results
                try:
                    events = self._append_folded(results, admitted, admit_all)
                except PositionConflict:
                    continue
                except _CannotFold as fault:
                    unfoldable[fault.request] = fault.error  # try again without this request
                    continue
                self._publish(events)
                return results

    def append_observed(
        self, payloads: Sequence[Payload], alongside: Alongside | None = None, *, listing: bool = False
    ) -> list[Event]:
        """Append what was observed in a real cluster as one batch, which may be empty.

        `listing` means that more of the same list follows, so no snapshot is saved until a batch without it.
        Raises Unfoldable, and writes nothing, if the fold cannot take one of `payloads`.
        """
        drafts = [draft(payload, actor=OBSERVER) for payload in payloads]

        def admit() -> tuple[list[Exception | None], list[_Admitted]]:
            return [None], [_Admitted(0, payloads, AppendedBatch(drafts=drafts, at=self.clock.now()))]

        with self.lock:
            while True:
                try:
                    events = self._append_folded(*admit(), admit, alongside)
                except PositionConflict:
                    continue
                except _CannotFold as fault:
                    raise fault.error from fault.__cause__
                self._publish(events, listing=listing)
                return events[len(events) - len(payloads) :]

    def _admit_all(
        self, requests: "Sequence[Request[Result]]", actor: str, unfoldable: Mapping[int, Exception]
    ) -> "tuple[list[Result | Exception], list[_Admitted]]":
        """Admit `requests` in order. Returns the result or error of each, and the events to append."""
        batch = self.new_batch()
        results: list[Result | Exception] = []
        admitted: list[_Admitted] = []
        at = self.clock.now()
        for index, request in enumerate(requests):
            if index in unfoldable:
                results.append(unfoldable[index])
                continue
            mark = batch.mark()
            try:
                result = request.admit(batch)
                payloads = [] if request.dry_run else batch.payloads[mark.count :]
                # With the prefix, a user named "scheduler" is not taken for the scheduler.
                by = actor if request.user is None else f"{USER}:{request.user}"
                drafts = [draft(payload, actor=by) for payload in payloads]
                appended = AppendedBatch(drafts=drafts, at=at, idempotency_key=request.idempotency_key)
            except Exception as error:  # noqa: BLE001 — raised in the caller's thread
                results.append(error)
                batch.back_to(mark)
                continue
            results.append(result)
            if payloads:
                admitted.append(_Admitted(index, payloads, appended))
            else:
                batch.back_to(mark)
        return results, admitted

    def _append_folded(
        self,
        results: list[Result | Exception],
        admitted: "list[_Admitted]",
        admit_again: "Callable[[], tuple[list[Result | Exception], list[_Admitted]]]",
        alongside: Alongside | None = None,
    ) -> list[Event]:
        """Fold and append the `admitted` batches in one transaction. Returns all events new to the State.

        They are folded before the commit, so the log never has an event that cannot be folded. If the log has
        grown, other processes wait while the requests are admitted again. Otherwise a slow process could be
        overtaken for ever. `results` and `admitted` are updated in place. Raises _CannotFold, and
        PositionConflict if the connection was lost and the log has grown.
        """
        start_position = self.state.position
        events: list[Event] = []
        folding = False

        def catch_up() -> list[AppendedBatch]:
            events.extend(self._read(start_position))
            self._fold(events)
            results[:], admitted[:] = admit_again()
            return [each.batch for each in admitted]

        def fold_all(outcomes: Sequence[AppendOutcome]) -> None:
            nonlocal folding
            if folding:
                return  # called again after a lost connection: they are folded already
            folding = True
            for each, outcome in zip(admitted, outcomes, strict=True):
                if isinstance(outcome, GangerError):
                    results[each.request] = outcome
                elif not outcome.replayed:
                    new = _events(each.payloads, outcome.first, each.batch.at)
                    try:
                        self._fold(new)
                    except Exception as error:
                        raise _CannotFold(
                            each.request, self.state.position + 1 - outcome.first, error
                        ) from error
                    events.extend(new)

        try:
            batches = [each.batch for each in admitted]
            self._log_for_append().append_all(
                batches, expected=start_position, check=fold_all, catch_up=catch_up, alongside=alongside
            )
        except BaseException:
            if folding or events:  # the State may have been changed
                self._drop_state(start_position)
            raise
        return events

    def new_batch(self) -> "Batch":
        """An empty batch on the current State."""
        from ganger.worker.batch import Batch

        return Batch(self.state, self.manifest_at, now=self.clock.now(), new_uid=self._new_uid)

    def append(
        self,
        payloads: Sequence[Payload],
        *,
        actor: str,
        cause: int | None = None,
        epoch: int | None = None,
        idempotency_key: str | None = None,
    ) -> list[Event]:
        """Append `payloads` as one batch right after the current State, and fold them.

        Raises PositionConflict if the log has moved on since the last refresh.
        """
        with self.lock:
            at = self.clock.now()
            appended = self._log_for_append().append(
                [draft(payload, actor=actor, cause=cause) for payload in payloads],
                at=at,
                expected=self.state.position,
                epoch=epoch,
                idempotency_key=idempotency_key,
            )
            if appended.replayed:
                return []
            return self._fold_own(payloads, appended.first, at)

    def commit(self, decision: "Decision", *, epoch: int | None = None) -> list[Event]:
        """Append a decision as one batch, if it is still valid after the events since its snapshot.

        Raises CommitConflict, and appends nothing, if it is not, and StaleEpoch if another worker has taken
        over.
        """
        with self.lock:
            at = self.clock.now()
            appended = self._log_for_append().append(
                _drafts(decision),
                at=at,
                epoch=epoch,
                snapshot_position=decision.snapshot,
                guard=lambda tail: all(
                    still_holds(decision, CURRENT.event(stored.type, stored.line), self.state)
                    for stored in tail
                ),
            )
            return self._fold_own(decision.payloads, appended.first, at)

    def commit_run(self, decisions: "Iterable[Decision]", *, epoch: int | None = None) -> list[Event]:
        """Append decisions in one transaction, each as a batch of its own.

        Each decision is folded before the next is requested, so the next is based on the new State. Raises
        PositionConflict, and appends nothing, if the log has moved on since the first decision, and
        StaleEpoch if another worker has taken over.
        """
        with self.lock:
            start_position = self.state.position
            try:
                batches, events = self._assume(decisions, epoch)
                for outcome in self._log_for_append().append_all(batches, expected=start_position):
                    if isinstance(outcome, GangerError):
                        raise outcome
            except BaseException:
                self._drop_state(start_position)
                raise
            self._publish(events)
            return events

    def _assume(
        self, decisions: "Iterable[Decision]", epoch: int | None
    ) -> tuple[list[AppendedBatch], list[Event]]:
        """Fold `decisions` before they are durable, without calling listeners. Returns batches and events."""
        batches: list[AppendedBatch] = []
        events: list[Event] = []
        for decision in decisions:
            at = self.clock.now()
            batches.append(AppendedBatch(drafts=_drafts(decision), at=at, epoch=epoch))
            new = _events(decision.payloads, self.state.position + 1, at)
            self._fold(new)
            events += new
        return batches, events

    def _request(
        self,
        admit: "Callable[[Batch], Result]",
        *,
        actor: str,
        dry_run: bool,
        idempotency_key: str | None = None,
    ) -> Result:
        from ganger.worker.batch import Request

        (result,) = self.answer([Request(admit, dry_run, idempotency_key)], actor=actor)
        if isinstance(result, Exception):
            raise result
        return result

    def _log_for_append(self) -> EventLog:
        """The log, for appending. Raises ClockWrong if this machine's clock is wrong."""
        if isinstance(self.clock, SystemClock):
            self.log.store.clock_skew.check(self.clock.wall, self.clock.steady)
        return self.log

    # Folding

    def _read(self, after: int, until: int | None = None) -> Iterator[Event]:
        if after == 0 and (begins := self.log.begins_after()):
            raise before_beginning(0, begins)
        return (CURRENT.event(stored.type, stored.line) for stored in self.log.read(after, until))

    def _fold_own(self, payloads: Sequence[Payload], first: int, at: int) -> list[Event]:
        """Fold events that this process has just appended, without reading them from the log."""
        if first != self.state.position + 1:  # another process has appended events before these
            return self.refresh()
        events = _events(payloads, first, at)
        self._fold_and_publish(events)
        return events

    def _fold_and_publish(self, events: Sequence[Event]) -> None:
        start_position = self.state.position
        try:
            self._fold(events)
        except BaseException:
            self._drop_state(start_position)
            raise
        self._publish(events)

    def _drop_state(self, position: int) -> None:
        """Drop the State, which may be half changed. It is computed again for `position` when it is read."""
        self._reload_position, self._state = position, None
        self.past_totals.drop()

    def _fold(self, events: Sequence[Event]) -> None:
        state = self.state
        self.clock.advance_to(fold(state, self.past_totals.follow(state, events)).at)

    def _publish(self, events: Sequence[Event], *, listing: bool = False) -> None:
        """Pass `events`, which are durable and folded, to the listeners. Save a snapshot if one is due."""
        if events:
            self.past_totals.save()
            for listener in self._listeners:
                listener(self.state, events)
            before, every = events[0].position - 1, snapshot_every(self.state)
            self._is_snapshot_due |= before // every != self.state.position // every
        if self._is_snapshot_due and not listing:
            self._is_snapshot_due = False
            self._save_snapshot(self.state)

    def _save_snapshot(self, state: State) -> None:
        """Save a snapshot of `state`, unless the store cannot be written."""
        if self._snapshots is None or self.log.store.read_only:
            return
        try:
            stored = self.log.get(state.position)
            self.log.head()  # raises if `stored` belongs to another history than `state`
            if stored is not None:
                self._snapshots.save(state.position, stored.hash, encode_state(state))
        except StoreError as error:
            self.notes.append(f"no snapshot was saved at position {state.position}: {error}")

    def _state_from(self, position: int) -> State:
        """The State at `position`, or at the beginning of the log if that is later."""
        while True:
            try:
                return self._state_as_of(position)
            except Expired:
                position = max(position, self.log.begins_after())
                self.jumps += 1

    def _state_as_of(self, position: int) -> State:
        """Fold a new State from the last snapshot up to `position`. A long fold saves another snapshot."""
        state = self._snapshot_at(position)
        if state.position > position:
            raise before_beginning(position, state.position)
        waypoint = position - position % WAYPOINT_EVERY
        if waypoint - state.position >= WAYPOINT_EVERY:
            counted: list[TotalsBetween] = []
            fold(state, counting(state, self._read(state.position, waypoint), counted))
            self._save_snapshot(state)
            self.past_totals.keep(counted)
        return fold(state, self._read(state.position, position))

    def _snapshot_at(self, position: int) -> State:
        """The State of the newest usable snapshot up to `position`, or the State before the first event."""
        if self._snapshots is None:
            return first_state(self.log)
        found = self._snapshots.load(position)
        self.notes.extend(found.notes)
        if found.snapshot is None:
            return first_state(self.log)
        try:
            return decode_state(found.snapshot.body)
        except CorruptLog as error:
            self.notes.append(f"a snapshot was not used: {error}")
            return first_state(self.log)


class _Admitted(NamedTuple):
    """The events of one admitted request. `request` is its index in the list of requests."""

    request: int
    payloads: Sequence[Payload]
    batch: AppendedBatch


class _CannotFold(Exception):
    """The events of a request cannot be folded."""

    def __init__(self, request: int, index: int, error: Exception) -> None:
        super().__init__(request)
        self.request = request
        self.error = Unfoldable(f"nothing was changed: ganger cannot apply the change: {error!r}", index)
        self.error.__cause__ = error


def first_state(log: EventLog) -> State:
    """The State before the first event of `log`: empty, unless the log is a window of a longer one.

    Raises CorruptLog if it has a format that this program does not know.
    """
    start = log.start()
    return State() if start is None else decode_state(start.state.state)


def snapshot_every(state: State) -> int:
    """The number of events between two snapshots of a cluster of this size.

    What waits in the queue counts twice more, since it takes that much longer to encode.
    """
    size = len(state.pods) + len(state.node_records) + 2 * len(state.queue.entities)
    return SNAPSHOT_EVERY * min(1 + size // SMALL, MOST_SMALL_ONES)


def _drafts(decision: "Decision") -> list[Draft]:
    return [draft(payload, actor=SCHEDULER, cause=decision.cause) for payload in decision.payloads]


def _events(payloads: Sequence[Payload], first: int, at: int) -> list[Event]:
    return [Event(position, at, payload) for position, payload in enumerate(payloads, first)]


def manifest_in(event: Event) -> dict[str, Any]:
    payload = event.payload
    if isinstance(payload, Added | Updated | PodAdded | PodUpdated) and payload.object is not UNSET:
        manifest: dict[str, Any] = msgspec.json.decode(payload.object)
        return manifest
    raise CorruptLog(f"{type(payload).__name__} contains no manifest", position=event.position)
