"""`verify_log` detects any damage to a log, and reports its position."""

import tracemalloc
from collections.abc import Callable
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from sqlalchemy import Connection, delete, func, insert, select, update

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.hash_chain import chained_hash
from ganger.store.log_reader import LogReader
from ganger.store.repair import verify_and_update_mark
from ganger.store.tables import events, objects, streams, subjects
from ganger.store.verify import find_damage, verify_log
from support.stores.drafts import any_drafts, draft, drafts

NewLog = Callable[[], LogReader]
Tamper = Callable[[Connection, int], object]


def set_event(position: int, /, **values: Any) -> Tamper:
    """Overwrite columns of one event."""

    def tamper(connection: Connection, stream_id: int) -> None:
        at = (events.c.stream_id == stream_id) & (events.c.position == position)
        connection.execute(update(events).where(at).values(**values))

    return tamper


def set_head(**values: Any) -> Tamper:
    """Overwrite columns of the stream."""
    return lambda connection, stream_id: connection.execute(
        update(streams).where(streams.c.id == stream_id).values(**values)
    )


def drop_event(position: int) -> Tamper:
    """Delete one event."""
    return lambda connection, stream_id: connection.execute(
        delete(events).where(events.c.stream_id == stream_id, events.c.position == position)
    )


def swap_events(one: int, two: int) -> Tamper:
    """Exchange the positions of two events."""

    def tamper(connection: Connection, stream_id: int) -> None:
        for source, target in ((one, -1), (two, one), (-1, two)):
            set_event(source, position=target)(connection, stream_id)

    return tamper


def rechain(position: int, /, **changes: Any) -> Tamper:
    """Change the content of a line, and every hash from there on so that the chain is valid again."""

    def tamper(connection: Connection, stream_id: int) -> None:
        query = select(events).where(events.c.stream_id == stream_id).order_by(events.c.position)
        rows = connection.execute(query).all()
        previous = rows[position - 2].hash if position > 1 else bytes(32)
        for row in rows[position - 1 :]:
            line = row.line
            if row.position == position:
                line = msgspec.json.encode(msgspec.structs.replace(decode_line(line), **changes))
            previous = chained_hash(previous, line)
            set_event(row.position, line=line, hash=previous)(connection, stream_id)
        set_head(hash=previous)(connection, stream_id)

    return tamper


TAMPERS = [
    pytest.param(set_event(4, line=b"{}"), 4, id="line replaced"),
    pytest.param(set_event(1, hash=bytes(32)), 1, id="first hash"),
    pytest.param(set_event(9, hash=bytes(32)), 9, id="last hash"),
    pytest.param(set_event(4, hash=b""), 4, id="hash emptied"),
    pytest.param(set_event(4, type="PodDeleted"), 4, id="type"),
    pytest.param(set_event(4, at_us=3), 4, id="time"),
    pytest.param(set_event(9, position=12), 9, id="last moved away"),
    pytest.param(set_event(9, position=0), 9, id="last moved before the first"),
    pytest.param(drop_event(1), 1, id="first dropped"),
    pytest.param(drop_event(5), 5, id="inner dropped"),
    pytest.param(drop_event(9), 9, id="last dropped"),
    pytest.param(swap_events(5, 6), 5, id="two swapped"),
    pytest.param(set_head(position=8), 9, id="head behind"),
    pytest.param(set_head(position=10), 10, id="head ahead"),
    pytest.param(set_head(hash=bytes(32)), 9, id="hash of the head"),
    pytest.param(set_head(at_us=99), 9, id="time of the head"),
    pytest.param(rechain(4, position=3), 4, id="position in a line, chain mended"),
    pytest.param(rechain(4, kind="PodDeleted"), 4, id="type in a line, chain mended"),
    pytest.param(rechain(4, at=3), 4, id="time in a line, chain mended"),
    pytest.param(rechain(5, batch=5), 5, id="batch in a line, chain mended"),
    pytest.param(rechain(5, index=0), 5, id="index in a line, chain mended"),
]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(("tamper", "position"), TAMPERS)
def test_verify_detects_tampering_at_its_position(log: LogReader, tamper: Tamper, position: int) -> None:
    append_nine_events(log)
    verify_log(log, deep=True)
    damage(log, tamper)
    with pytest.raises(CorruptLog, match=f"^position {position}: ") as caught:
        verify_log(log)
    assert caught.value.position == position


def test_verify_detects_event_older_than_its_predecessor(log: LogReader) -> None:
    append_nine_events(log)
    damage(log, rechain(7, at=1))
    damage(log, set_event(7, at_us=1))
    with pytest.raises(CorruptLog, match="position 7: the time 1 is before the time of the last event, 2"):
        verify_log(log)


def drop_index(position: int) -> Tamper:
    """Take one event out of the index by subject."""
    return lambda connection, stream_id: connection.execute(
        delete(subjects).where(subjects.c.stream_id == stream_id, subjects.c.position == position)
    )


def add_index(position: int) -> Tamper:
    """Index an event under a subject that it does not have."""

    def tamper(connection: Connection, stream_id: int) -> None:
        newest = select(func.max(objects.c.id)).where(objects.c.stream_id == stream_id)
        other = connection.execute(newest).scalar_one()
        connection.execute(insert(subjects).values(stream_id=stream_id, object_id=other, position=position))

    return tamper


def forget_object(name: str) -> Tamper:
    """Take an object out of the index."""
    return lambda connection, stream_id: connection.execute(
        delete(objects).where(objects.c.stream_id == stream_id, objects.c.subject == name)
    )


def index_unknown_object(connection: Connection, stream_id: int) -> None:
    connection.execute(insert(subjects).values(stream_id=stream_id, object_id=999, position=6))


def swap_entries_5_and_6(connection: Connection, stream_id: int) -> None:
    both = (subjects.c.stream_id == stream_id) & subjects.c.position.in_([5, 6])
    rows = connection.execute(delete(subjects).where(both).returning(subjects)).mappings().all()
    connection.execute(insert(subjects), [{**row, "position": 11 - row["position"]} for row in rows])


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("tamper", "position"),
    [
        pytest.param(index_unknown_object, 6, id="entry of no object"),
        pytest.param(swap_entries_5_and_6, 5, id="entries swapped"),
        pytest.param(drop_index(1), 1, id="first entry dropped"),
        pytest.param(drop_index(5), 5, id="inner entry dropped"),
        pytest.param(drop_index(9), 9, id="last entry dropped"),
        pytest.param(add_index(3), 3, id="entry added"),
        pytest.param(forget_object("Pod/default/p2"), 3, id="object forgotten"),
    ],
)
def test_wrong_subject_index_is_detected_by_deep_verify_and_rebuilt(
    log: LogReader, tamper: Tamper, position: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.store.subject_index._SPAN", 3)
    append_nine_events(log)
    damage(log, tamper)
    verify_log(log)
    with pytest.raises(CorruptLog) as caught:
        verify_log(log, deep=True)
    assert caught.value.position == position

    found = verify_and_update_mark(log)
    assert (found.rebuilt_index, found.mark.is_damaged) == (str(caught.value), False)
    log.append(drafts(3), at=log.head().at)  # the writer has the old ids in its cache
    verify_log(log, deep=True)
    about_p2 = [each for each in log.read() if b'"Pod/default/p2"' in each.line]
    assert list(log.history("Pod/default/p2")) == about_p2


@pytest.mark.slow
def test_memory_of_deep_verify_does_not_grow_with_the_log(new_log: NewLog) -> None:
    def peak_bytes(count: int) -> int:
        log = new_log()
        log.append(drafts(count), at=1)
        tracemalloc.start()
        try:
            verify_log(log, deep=True)
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    assert 1.2 * peak_bytes(3_000) > peak_bytes(9_000)


def test_verify_reports_progress_after_10000_events(log: LogReader) -> None:
    log.append(drafts(10_001), at=1)
    told: list[int] = []
    assert list(find_damage(log, progress=told.append)) == []
    assert told == [10_000]


@pytest.mark.slow(one_in=2)
@given(st.lists(any_drafts(max_size=4), max_size=4), st.data())
def test_verify_detects_flipped_bit_at_its_position(
    new_log: NewLog, batches: list[list[Any]], data: st.DataObject
) -> None:
    log = new_log()
    for number, batch in enumerate(batches):
        log.append(batch, at=number)
    assert verify_log(log, deep=True) == log.head()
    stored = list(log.read())
    if not stored:
        return
    event = data.draw(st.sampled_from(stored))
    column = data.draw(st.sampled_from(["line", "hash"]))
    value = bytearray(getattr(event, column))
    bit = data.draw(st.integers(0, 8 * len(value) - 1))
    value[bit // 8] ^= 1 << bit % 8
    damage(log, set_event(event.position, **{column: bytes(value)}))
    with pytest.raises(CorruptLog) as caught:
        verify_log(log)
    assert caught.value.position == event.position


def append_nine_events(log: LogReader) -> None:
    """Batches of 3, 3, 2 and 1 events at times 1, 2, 2 and 9; the Pods are p0 to p2, p9 only in the last."""
    log.append(drafts(3), at=1)
    log.append([draft("p0"), draft("p1"), draft("p2")], at=2)
    log.append([draft("p0"), draft("p1")], at=2)
    log.append([draft("p9")], at=9)


def damage(log: LogReader, tamper: Tamper) -> None:
    """Change the rows of `log` behind its back."""
    with log.store.write_transaction() as connection:
        stream_id = connection.execute(select(streams.c.id).where(streams.c.name == log.stream)).scalar_one()
        tamper(connection, stream_id)


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("wrong_time", [0, 99])
def test_a_damaged_time_moves_no_intact_event_across_a_cut(log: LogReader, wrong_time: int) -> None:
    positions = range(1, 8)
    for position in positions:
        log.append(drafts(1), at=position)

    def set_time(position: int, time: int) -> None:
        change = update(events).values(at_us=time).filter_by(position=position)
        damage(log, lambda connection, stream_id: connection.execute(change.filter_by(stream_id=stream_id)))

    for damaged in positions:
        set_time(damaged, wrong_time)
        for at in positions:
            assert set(positions[: log.position_at(at)]) ^ set(positions[:at]) <= {damaged}
        set_time(damaged, damaged)
