"""Appending: places, conditions, and that a refusal leaves nothing behind."""

from collections.abc import Callable

import msgspec
import pytest

from ganger.domain.errors import PositionConflict
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.store.append import EventBatch
from ganger.store.errors import IdempotencyMismatch, StaleEpoch
from ganger.store.leases import acquire
from ganger.store.log import EventLog
from ganger.store.verify import verify_log
from support.stores.drafts import draft, drafts

NewLog = Callable[[], EventLog]
BULK = 300  # more than PostgreSQL writes in one statement


@pytest.mark.parametrize("size", [1, 3, BULK])
def test_a_batch_gets_the_next_positions(log: EventLog, size: int) -> None:
    log.append(drafts(2), at=1)
    appended = log.append(drafts(size), at=7)

    assert (appended.first, appended.last, appended.replayed) == (3, 2 + size, False)
    events = list(log.read(2))
    envelopes = [decode_line(event.line) for event in events]
    assert [e.position for e in events] == [e.position for e in envelopes] == list(range(3, 3 + size))
    assert [(e.batch, e.index, e.at) for e in envelopes] == [(3, index, 7) for index in range(size)]
    assert log.head() == (2 + size, appended.head_hash, 7)
    assert events[-1].hash == appended.head_hash
    verify_log(log, deep=True)


def test_hash_chain_starts_at_genesis_and_continues_across_batches(log: EventLog) -> None:
    log.append([draft()], at=1)
    log.append([draft()], at=1)
    one, two = log.read()
    assert one.hash == chained_hash(GENESIS, one.line)
    assert two.hash == chained_hash(one.hash, two.line)


def test_streams_of_one_store_have_independent_positions_and_times(log: EventLog, new_log: NewLog) -> None:
    other = new_log()
    log.append(drafts(3), at=5)
    assert other.append(drafts(2), at=1).last == 2
    assert other.head().at == 1
    assert [e.position for e in other.history("Pod/default/p1")] == [2]
    assert [verify_log(each, deep=True).position for each in (log, other)] == [3, 2]


def test_earlier_timestamp_is_clamped_to_that_of_the_previous_event(log: EventLog) -> None:
    log.append([draft()], at=10)
    log.append([draft()], at=4)
    log.append([draft()], at=11)
    assert [event.at for event in log.read()] == [10, 10, 11]


def test_an_empty_batch_appends_nothing(log: EventLog) -> None:
    assert log.append([], at=1)[:2] == (1, 0)
    before = log.append([draft()], at=1)
    assert log.append([], at=9, idempotency_key="k") == (2, 1, before.head_hash, False)
    assert log.head() == (1, before.head_hash, 1)


@pytest.mark.parametrize("size", [0, 1, BULK])
@pytest.mark.parametrize("expected", [0, 1, 3])
def test_wrong_expected_position_raises_conflict_and_appends_nothing(
    log: EventLog, expected: int, size: int
) -> None:
    log.append(drafts(2), at=1)
    with pytest.raises(PositionConflict) as caught:
        log.append(drafts(size), at=1, expected=expected)
    assert (caught.value.expected, caught.value.head) == (expected, 2)
    assert log.head().position == 2
    assert log.append(drafts(size), at=1, expected=2).last == 2 + size


def test_append_notices_events_appended_by_another_event_log_instance(log: EventLog) -> None:
    """Each object has its own cache of the ids of subjects."""
    other = EventLog(log.store, log.stream)
    log.append([draft("a")], at=1)
    other.append([draft("b"), draft("c")], at=2)
    assert log.append([draft("c"), draft("d")], at=3).first == 4
    assert other.append([draft("d")], at=4, expected=5).first == 6
    with pytest.raises(PositionConflict):
        log.append([draft()], at=5, expected=5)
    assert [e.position for e in log.history("Pod/default/c")] == [3, 4]
    verify_log(log, deep=True)


def test_repeated_idempotency_key_returns_first_result_without_appending(log: EventLog) -> None:
    first = log.append(drafts(2), at=1, idempotency_key="k")
    log.append([draft("later")], at=2)
    again = log.append(drafts(2), at=3, expected=0, epoch=77, idempotency_key="k")
    assert again == first._replace(replayed=True)
    assert log.head().position == 3


def test_idempotency_keys_are_scoped_to_their_stream(log: EventLog, new_log: NewLog) -> None:
    log.append([draft("a")], at=1, idempotency_key="k")
    assert not new_log().append([draft("b")], at=1, idempotency_key="k").replayed


def test_idempotency_key_reused_for_different_events_is_rejected(log: EventLog) -> None:
    log.append(drafts(2), at=1, idempotency_key="k")
    for others in (drafts(1), drafts(3), [draft("p0"), draft("p1", cause=1)], []):
        with pytest.raises(IdempotencyMismatch):
            log.append(others, at=1, idempotency_key="k")
    assert log.head().position == 2


def test_rejected_append_does_not_consume_its_idempotency_key(log: EventLog) -> None:
    with pytest.raises(PositionConflict):
        log.append([draft()], at=1, expected=5, idempotency_key="k")
    assert not log.append([draft()], at=1, idempotency_key="k").replayed


def test_append_with_stale_lease_epoch_is_rejected(log: EventLog) -> None:
    old = acquire(log.store, log.stream, "one")
    log.append([draft()], at=1, epoch=old.epoch)
    new = acquire(log.store, log.stream, "two", abandoned=old.epoch)
    with pytest.raises(StaleEpoch) as caught:
        log.append([draft()], at=1, epoch=old.epoch)
    assert (caught.value.epoch, caught.value.current) == (old.epoch, new.epoch)
    log.append([draft()], at=1, epoch=new.epoch)
    assert log.append([draft()], at=1).last == 3  # what is not a worker's needs no lease


@pytest.mark.parametrize("size", [1, BULK])
def test_an_error_in_a_transaction_cancels_its_batches(log: EventLog, size: int) -> None:
    def append_then_fail() -> None:
        with log.transaction() as pending:
            pending.append(EventBatch(drafts=drafts(size, "new"), at=2, idempotency_key="k"))
            raise InterruptedError

    log.append(drafts(3), at=1)
    head = log.head()
    with pytest.raises(InterruptedError):
        append_then_fail()
    assert log.head() == head
    assert log.append(drafts(size, "new"), at=2, idempotency_key="k")[:2] == (4, 3 + size)
    verify_log(log, deep=True)


def test_a_transaction_reads_what_another_instance_appended(log: EventLog) -> None:
    log.append([draft("a")], at=1)
    EventLog(log.store, log.stream).append([draft("b"), draft("c")], at=1)
    with log.transaction() as pending:
        assert pending.head.position == 3
        assert [event.position for event in log.read(1)] == [2, 3]


@pytest.mark.parametrize("subjects", [("b", "a"), ("a", "a")])
def test_unsorted_or_duplicate_subjects_raise_value_error(log: EventLog, subjects: tuple[str, ...]) -> None:
    wrong = msgspec.structs.replace(draft(), subjects=subjects)
    with pytest.raises(ValueError, match="sorted"):
        log.append([wrong], at=1)


@pytest.mark.parametrize("warm", [False, True], ids=["first append", "later append"])
def test_a_refused_batch_leaves_the_others_of_its_transaction_intact(log: EventLog, warm: bool) -> None:
    start = log.append(drafts(2), at=1).last if warm else 0
    with log.transaction() as pending:
        assert pending.append(EventBatch(drafts=drafts(2), at=5))[:2] == (start + 1, start + 2)
        with pytest.raises(PositionConflict):
            pending.append(EventBatch(drafts=drafts(1), at=5, expected=99))
        keyed = pending.append(EventBatch(drafts=[draft("x")], at=3, idempotency_key="k"))
        assert (keyed.first, keyed.last, keyed.replayed) == (start + 3, start + 3, False)
        with pytest.raises(IdempotencyMismatch):
            pending.append(EventBatch(drafts=[draft("y")], at=5, idempotency_key="k"))
        again = pending.append(EventBatch(drafts=[draft("x")], at=5, idempotency_key="k"))
        assert again == keyed._replace(replayed=True)
        with pytest.raises(StaleEpoch):
            pending.append(EventBatch(drafts=drafts(1), at=5, epoch=1))
        last = pending.append(EventBatch(drafts=drafts(2), at=6, expected=start + 3))
        assert last[:2] == (start + 4, start + 5)
    assert [decode_line(e.line).batch - start for e in log.read(start)] == [1, 1, 3, 4, 4]
    assert [e.at for e in log.read(start)] == [5, 5, 5, 6, 6]
    verify_log(log, deep=True)


def test_a_transaction_of_only_refused_and_empty_batches_appends_nothing(log: EventLog) -> None:
    log.append([draft()], at=1)
    with log.transaction() as pending:
        with pytest.raises(PositionConflict):
            pending.append(EventBatch(drafts=[draft()], at=1, expected=7))
        assert pending.append(EventBatch(drafts=[], at=1))[:2] == (2, 1)
    assert log.head().position == 1


def test_append_all_appends_nothing_if_a_later_batch_is_refused(log: EventLog) -> None:
    with pytest.raises(StaleEpoch):
        log.append_all([EventBatch(drafts=drafts(2), at=1), EventBatch(drafts=drafts(1), at=1, epoch=1)])
    assert log.head().position == 0


@pytest.mark.parametrize("moved", [1, 2], ids=["by as much as the first batch", "by more"])
def test_append_all_with_expected_position_is_all_or_nothing(log: EventLog, moved: int) -> None:
    log.append([draft()], at=1)
    EventLog(log.store, log.stream).append(drafts(moved), at=1)  # as another process would
    second = EventBatch(drafts=[draft()], at=1)
    with pytest.raises(PositionConflict):
        log.append_all([EventBatch(drafts=[draft()], at=1, expected=1), second])
    assert log.head().position == 1 + moved
    outcomes = log.append_all([EventBatch(drafts=[draft()], at=1, expected=1 + moved), second])
    assert [outcome[:2] for outcome in outcomes] == [(2 + moved, 2 + moved), (3 + moved, 3 + moved)]
    verify_log(log, deep=True)


def test_history_stays_complete_after_object_id_cache_eviction(
    log: EventLog, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.store.log.MAX_CACHED_IDS", 3)
    for _ in range(3):
        log.append(drafts(5), at=1)
    assert [e.position for e in log.history("Pod/default/p4")] == [5, 10, 15]
    verify_log(log, deep=True)
