"""Small reads of SQLite bypass SQLAlchemy and its pool. They must answer as if they did not."""

import pytest
from sqlalchemy import bindparam, event, func, select
from sqlalchemy.exc import ResourceClosedError

from ganger.store.databases.queries import fetch_rows
from ganger.store.log import EventLog
from ganger.store.tables import events
from support.stores.drafts import draft, drafts

QUERY = (
    select(events.c.position, func.substr(events.c.line, 1, 5))
    .where(events.c.position.in_(bindparam("positions", expanding=True)))
    .where(events.c.type == bindparam("type", literal_execute=True), events.c.position > bindparam("after"))
    .order_by(events.c.position)
    .limit(3)
)
COUNT = select(func.count()).select_from(events)


def test_rows_are_those_of_sqlalchemy(store):
    EventLog(store, "c").append([*drafts(5), draft(kind="PodBound")], at=1)
    with store.read_transaction() as connection:
        for kind in ("PodAdded", "PodBound", "it's ?"):
            for positions in ([], [2], [6], [6, 3], [1, 2, 3, 4, 5, 6]):
                asked = {"positions": positions, "type": kind, "after": 1}
                assert fetch_rows(connection, QUERY, **asked) == connection.execute(QUERY, asked).all()


def test_each_transaction_sees_one_state_and_the_next_sees_the_newest(store):
    log = EventLog(store, "c")
    for size in range(3):
        with store.read_transaction() as connection:
            assert fetch_rows(connection, COUNT) == [(size,)]
            log.append([draft()], at=1)
            assert log.head().position == size + 1
            assert fetch_rows(connection, COUNT) == [(size,)]


@pytest.mark.parametrize("through_sqlalchemy", [False, True])
def test_a_failed_read_leaves_no_transaction_open(sqlite_store, through_sqlalchemy):
    def fail():
        with sqlite_store.read_transaction() as connection:
            assert connection.execute(COUNT).all() if through_sqlalchemy else fetch_rows(connection, COUNT)
            raise KeyboardInterrupt

    log = EventLog(sqlite_store, "c")
    log.append([draft()], at=1)
    with pytest.raises(KeyboardInterrupt):
        fail()
    log.append([draft()], at=1)
    assert log.head().position == 2


def test_further_reads_take_no_connection_from_the_pool(sqlite_store):
    log, checkouts = EventLog(sqlite_store, "c"), []
    log.append([draft()], at=1)
    log.head()
    event.listen(sqlite_store.engine, "checkout", lambda *_: checkouts.append(1))
    assert list(log.read()) == [log.get(1)]
    assert not checkouts


def test_a_read_that_outlasts_its_store_closes_the_file(sqlite_store, sqlite_path):
    with sqlite_store.read_transaction() as connection:
        fetch_rows(connection, COUNT)
        sqlite_store.close()
    assert list(sqlite_path.parent.glob("*-wal")) == []


def test_a_view_cannot_be_read_after_its_block(log):
    with log.consistent_view() as view:
        view.head()
    with pytest.raises(ResourceClosedError):
        view.head()
