"""Reading: ranges, history by subject, by type, by time; and that an index serves them."""

from collections.abc import Callable
from functools import partial
from unittest.mock import Mock

import pytest
from sqlalchemy import event as sa_event

from ganger.domain.errors import CorruptLog, Expired
from ganger.domain.events.hash_chain import GENESIS
from ganger.store import tables
from ganger.store.catalog import stream_names
from ganger.store.chain import EMPTY_HEAD
from ganger.store.engine import Store
from ganger.store.errors import DamagedEvent
from ganger.store.log import EventLog
from ganger.store.log_reader import ATTEMPT, HISTORY_PAGE, PAGE, PLACEMENT, LogReader
from ganger.store.skipped_damage import skipping_damage
from support.stores.drafts import draft, drafts
from tests.store.test_pruning import prune

NewLog = Callable[[], LogReader]


@pytest.mark.parametrize(
    ("after", "until", "expected"),
    [
        pytest.param(0, None, [1, 2, 3, 4, 5], id="all"),
        pytest.param(2, None, [3, 4, 5], id="after"),
        pytest.param(0, 3, [1, 2, 3], id="until"),
        pytest.param(1, 2, [2], id="one"),
        pytest.param(3, 3, [], id="empty range"),
        pytest.param(4, 2, [], id="backwards"),
        pytest.param(3, 99, [4, 5], id="until beyond the head"),
        pytest.param(5, None, [], id="after the head"),
        pytest.param(9, None, [], id="after beyond the head"),
    ],
)
def test_read_returns_the_events_between_after_and_until(
    log: LogReader, after: int, until: int | None, expected: list[int]
) -> None:
    log.append(drafts(5), at=1)
    assert [event.position for event in log.read(after, until)] == expected


def test_missing_stream_reads_as_empty(log: LogReader) -> None:
    assert log.head() == EMPTY_HEAD == (0, GENESIS, 0)
    assert (
        list(log.read()) == list(log.history("Pod/default/a")) == list(log.events_of_type("PodAdded")) == []
    )
    assert log.get(1) is None
    assert log.position_at(10**18) == 0


def test_paged_read_excludes_events_appended_meanwhile(log: LogReader) -> None:
    log.append(drafts(2 * PAGE + 5), at=1)
    reader = log.read()
    positions = [next(reader).position]
    log.append(drafts(1), at=1)
    positions += [event.position for event in reader]
    assert positions == list(range(1, 2 * PAGE + 6))


@pytest.mark.parametrize(
    "gone",
    [
        pytest.param(1, id="first"),
        pytest.param(3, id="inner"),
        pytest.param(5, id="last"),
        pytest.param(PAGE + 3, id="on the second page"),
    ],
)
def test_read_raises_corrupt_log_at_a_missing_event(log: LogReader, gone: int) -> None:
    log.append(drafts(PAGE + 5 if gone > 5 else 5), at=1)
    stream_id = _stream_id(log)
    with log.store.write_transaction() as connection:
        connection.execute(
            tables.events.delete().where(
                tables.events.c.stream_id == stream_id, tables.events.c.position == gone
            )
        )
    read: list[int] = []
    with pytest.raises(CorruptLog) as caught:
        read.extend(event.position for event in log.read())
    assert caught.value.position == gone
    assert read == list(range(1, gone))


def test_read_positions_returns_existing_events_in_log_order(log: LogReader) -> None:
    log.append(drafts(5), at=1)
    assert [event.position for event in log.events_at_positions([5, 2, 9, 2])] == [2, 5]
    assert log.events_at_positions([]) == []
    assert log.get(3) == list(log.read())[2]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("options", "expected"),
    [
        pytest.param({}, [1, 3, 5, 7, 9], id="all"),
        pytest.param({"newest_first": True}, [9, 7, 5, 3, 1], id="newest first"),
        pytest.param({"limit": 2}, [1, 3], id="limit"),
        pytest.param({"limit": 2, "newest_first": True}, [9, 7], id="limit, newest first"),
        pytest.param({"limit": 0}, [], id="limit 0"),
        pytest.param({"after": 3}, [5, 7, 9], id="after"),
        pytest.param({"until": 7}, [1, 3, 5, 7], id="until"),
        pytest.param({"after": 2, "until": 8, "limit": 1, "newest_first": True}, [7], id="everything"),
    ],
)
@pytest.mark.parametrize("by", ["subject", "type"])
def test_history_and_of_type_apply_range_limit_and_order(
    log: LogReader, by: str, options: dict[str, int], expected: list[int]
) -> None:
    for number in range(1, 11):
        log.append([draft("odd", kind="Odd") if number % 2 else draft("even", kind="Even")], at=number)
    found = (
        log.history("Pod/default/odd", **options) if by == "subject" else log.events_of_type("Odd", **options)  # type: ignore[arg-type]
    )
    assert [event.position for event in found] == expected


def test_reads_accept_positions_beyond_64_bits(log: LogReader) -> None:
    log.append([draft("a")], at=1)
    far = 2**70
    assert log.get(far) is None
    for read in (log.read, partial(log.history, "Pod/default/a"), partial(log.events_of_type, "Odd")):
        assert list(read(after=far)) == []
        assert list(read(after=far, until=far + 1)) == []
    assert [event.position for event in log.history("Pod/default/a", until=far)] == [1]


def test_history_longer_than_a_page_is_complete_and_ordered(log: LogReader) -> None:
    count = 2 * HISTORY_PAGE + 3
    log.append([draft("a") for _ in range(count)], at=1)
    everything = list(range(1, count + 1))
    assert [e.position for e in log.history("Pod/default/a")] == everything
    assert [e.position for e in log.history("Pod/default/a", newest_first=True)] == everything[::-1]
    assert [e.position for e in log.history("Pod/default/a", limit=HISTORY_PAGE + 1)] == everything[
        : HISTORY_PAGE + 1
    ]


def test_an_event_is_in_the_history_of_all_its_subjects(log: LogReader) -> None:
    log.append([draft(subjects=["Pod/default/a", "Node/n1"]), draft("a"), draft(subjects=[])], at=1)
    assert [e.position for e in log.history("Node/n1")] == [1]
    assert [e.position for e in log.history("Pod/default/a")] == [1, 2]
    assert list(log.history("Pod/default/b")) == []


def test_many_histories_are_read_in_few_queries(log: LogReader, monkeypatch: pytest.MonkeyPatch) -> None:
    names = [f"Pod/default/p{number}" for number in range(50)]
    log.append([draft(subjects=["Node/n1", name]) for name in names * 3], at=1)
    asked = ["Pod/default/none", "Node/n1", *names[1:]]
    expected = {name: list(log.history(name, until=120)) for name in asked}
    monkeypatch.setattr("ganger.store.log_reader.PAGE", 40)
    reading = Mock(wraps=log.store.read_transaction)
    monkeypatch.setattr(log.store, "read_transaction", reading)

    found = list(log.events_with_their_subject(asked, until=120))

    assert {name: [event for about, event in found if about == name] for name in asked} == expected
    assert len(found) == 120 + 117
    assert reading.call_count == 6


@pytest.mark.parametrize("warm", [False, True], ids=["first use", "later use"])
@pytest.mark.parametrize(
    ("look", "index"),
    [
        pytest.param(lambda log: log.history("Pod/default/p7"), "subjects", id="history"),
        pytest.param(
            lambda log: log.events_of_type(ATTEMPT, newest_first=True), "ix_events_attempts", id="attempts"
        ),
        pytest.param(lambda log: log.events_of_type(PLACEMENT), "ix_events_placements", id="placements"),
        pytest.param(lambda log: log.events_of_type("NodeUpdated"), "ix_events_nodes", id="nodes"),
        pytest.param(lambda log: log.read(3), "events", id="read"),
    ],
)
def test_log_queries_use_an_index_without_scan_or_sort(
    sqlite_store: Store, look: Callable[[LogReader], object], index: str, warm: bool
) -> None:
    log = EventLog(sqlite_store, "default")
    log.append(
        [*drafts(20), draft("p7", kind=ATTEMPT), draft(kind=PLACEMENT), draft(kind="NodeUpdated")], at=1
    )
    if warm:
        list(look(log))  # type: ignore[call-overload]
    statements: list[tuple[str, object]] = []

    def listener(
        _connection: object, _cursor: object, statement: str, parameters: object, *_: object
    ) -> None:
        statements.append((statement, parameters))

    sa_event.listen(sqlite_store.engine, "before_cursor_execute", listener)
    assert list(look(log))  # type: ignore[call-overload]
    sa_event.remove(sqlite_store.engine, "before_cursor_execute", listener)

    plans: list[str] = []
    with sqlite_store.read_transaction() as connection:
        for statement, parameters in statements:
            if statement.startswith("SELECT"):
                rows = connection.exec_driver_sql(f"EXPLAIN QUERY PLAN {statement}", parameters)  # type: ignore[arg-type]
                plans += [row.detail for row in rows]
    assert plans
    assert any(index in plan for plan in plans)
    assert not [plan for plan in plans if plan.startswith("SCAN") or "TEMP B-TREE" in plan]


@pytest.mark.parametrize(
    ("at", "expected"),
    [(0, 0), (4, 0), (5, 2), (6, 2), (7, 3), (8, 3), (9, 6), (10**18, 6)],
)
def test_position_at_returns_last_event_at_or_before_the_time(log: LogReader, at: int, expected: int) -> None:
    for time, count in ((5, 2), (7, 1), (9, 3)):
        log.append(drafts(count), at=time)
    assert log.position_at(at) == expected


def test_stream_names_lists_only_nonempty_streams_sorted(store: Store) -> None:
    assert stream_names(store) == []
    for name in ("b", "é", "B", "a"):
        EventLog(store, name).append([draft()], at=1)
    EventLog(store, "empty").append([], at=1)
    assert stream_names(store) == ["B", "a", "b", "é"]


def _stream_id(log: LogReader) -> int:
    with log.store.read_transaction() as connection:
        query = tables.streams.select().where(tables.streams.c.name == log.stream)
        return int(connection.execute(query).one().id)


def test_line_sizes_are_those_of_the_stored_lines(log: LogReader) -> None:
    log.append([draft("a"), draft("a-longer-name")], at=1)
    assert log.line_sizes([2, 1, 9]) == {event.position: len(event.line) for event in log.read()}


def test_hash_at_gives_the_chain_from_its_genesis_to_its_head(log: LogReader) -> None:
    log.append(drafts(2), at=1)
    first, second = log.read()
    assert [log.hash_at(position) for position in range(4)] == [GENESIS, first.hash, second.hash, None]


def test_search_for_keys_finds_each_key_once_beyond_its_first_page(log: LogReader) -> None:
    log.append([*drafts(5), draft("other")], at=1)
    assert sorted(log.search_object_keys("Pod", "p", page=2)) == [f"default/p{n}" for n in range(5)]


def test_only_searches_leave_out_a_damaged_event_and_only_if_they_are_told_to(log: LogReader) -> None:
    log.append([draft()] * 3, at=1)
    second = (tables.events.c.stream_id == _stream_id(log)) & (tables.events.c.position == 2)
    with log.store.write_transaction() as connection:
        connection.execute(tables.events.update().where(second).values(line=log.get(1).line))
    searches = (
        lambda: log.history("Pod/default/a"),
        lambda: log.events_of_type("PodAdded"),
        lambda: log.search_positions([1, 2, 3]),
        lambda: (event for _, event in log.events_with_their_subject(["Pod/default/a"], until=3)),
    )
    for search in searches:
        with pytest.raises(DamagedEvent):
            list(search())
        with skipping_damage():
            assert [event.position for event in search()] == [1, 3]
    with skipping_damage(), pytest.raises(DamagedEvent):
        list(log.read())


def test_pruned_log_is_read_from_its_start_and_not_before_although_the_rows_are_still_there(
    log: LogReader,
) -> None:
    log.append(drafts(5), at=1)
    prune(log, 3, swept=False)
    assert [event.position for event in log.read()] == [event.position for event in log.read(3)] == [4, 5]
    with pytest.raises(Expired):
        list(log.read(2))
