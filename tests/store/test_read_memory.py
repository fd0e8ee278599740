"""A log that remembers its reads answers as one that does not, with fewer queries."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial
from random import Random

import pytest
from sqlalchemy import event, update

from ganger.store import read_memory, tables
from ganger.store.beginnings import LogStart, StateLine
from ganger.store.chain import LogHead
from ganger.store.errors import DamagedEvent
from ganger.store.log import EventLog
from ganger.store.read_memory import forget_reads, remembering_reads
from ganger.store.retention.pruning import delete_pruned_rows, move_log_start
from support.stores.drafts import SUBJECTS, draft

SIZE = 300


def fill(log):
    random = Random(1)
    for at in range(0, SIZE, 10):
        log.append([draft(subjects=random.sample(SUBJECTS, 2)) for _ in range(10)], at=at)
    return log


def prune(log, position, carried=()):
    last = log.get(position)
    state = StateLine(at=last.at, format=1, position=position, state=b"state")
    start = LogStart(LogHead(position, last.hash, last.at), state.canonical_line)
    move_log_start(log, start, carried, expected=0)
    delete_pruned_rows(log)


def answers(log, start):
    random = Random(2)
    for _ in range(40):
        after, until = sorted(random.choices(range(start, SIZE + 5), k=2))
        limit, newest_first = random.choice((None, 0, 3)), random.random() < 0.5
        history = partial(log.history, limit=limit, newest_first=newest_first)
        yield log.events_at_positions(random.choices(range(SIZE + 5), k=3))
        yield log.position_at(random.randrange(-5, SIZE + 5))
        yield list(history(random.choice(SUBJECTS), after=after, until=random.choice((until, None))))
        yield sorted(log.events_with_their_subject(random.sample(SUBJECTS, 3), after=after, until=until))
        yield list(log.read(after, min(until, after + 9)))


@pytest.mark.parametrize("max_bytes", [read_memory.MAX_BYTES, 10_000])
@pytest.mark.parametrize("start", [0, 50])
def test_answers_are_those_of_the_store(log, start, max_bytes, monkeypatch):
    monkeypatch.setattr(read_memory, "MAX_BYTES", max_bytes)
    fill(log)
    if start:
        prune(log, start, carried=[10, 11, 20, 21, 50])
    expected = list(answers(log, start))
    with remembering_reads(log) as memory:
        memory.read_ahead(SUBJECTS[:5], 200)
        assert list(answers(log, start)) == expected


def test_what_was_read_ahead_needs_no_query(sqlite_store):
    log, statements = fill(EventLog(sqlite_store, "c")), []
    with remembering_reads(log) as memory:
        memory.read_ahead(SUBJECTS, SIZE)
        assert log.position_before_start() == 0
        event.listen(sqlite_store.engine, "before_cursor_execute", lambda *each: statements.append(each[2]))
        assert list(log.history(SUBJECTS[0], until=100))
        assert list(log.events_with_their_subject(SUBJECTS, until=SIZE))
        assert (log.get(7).position, log.position_at(15), statements) == (7, 20, [])
    assert log.get(7).position == 7
    assert statements


def test_damage_is_raised_only_to_its_readers_and_each_time(log):
    fill(log)
    with log.store.write_transaction() as connection:
        connection.execute(update(tables.events).where(tables.events.c.position == 20).values(line=b"{}"))
    with remembering_reads(log):
        assert [log.get(each).position for each in range(1, 20)] == list(range(1, 20))
        for read in (lambda: log.get(20), lambda: list(log.read()), lambda: log.get(20)):
            with pytest.raises(DamagedEvent):
                read()


def test_prune_is_seen_by_other_threads_and_after_forgetting(log):
    fill(log)
    with remembering_reads(log), ThreadPoolExecutor(1) as other:
        assert log.position_before_start() == 0
        other.submit(prune, log, 50).result()
        assert other.submit(log.position_before_start).result() == 50
        forget_reads()
        assert log.position_before_start() == 50
