"""The verification at a server's start covers the index by subject."""

from contextlib import closing, contextmanager

import pytest
from sqlalchemy import delete, event, insert, update

from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import decode_line
from ganger.store.background_verifier import BackgroundVerifier
from ganger.store.beginnings import LogStart, StateLine
from ganger.store.chain import LogHead
from ganger.store.engine import Store, open_store
from ganger.store.log import EventLog
from ganger.store.retention.pruning import delete_pruned_rows, move_log_start
from ganger.store.subject_index import SubjectIndexChecker
from ganger.store.tables import events, objects, streams, subjects
from ganger.store.verify import find_damage, verify_log
from support.stores.drafts import draft, drafts
from support.stores.waiting import wait_for

LOSE_ENTRY = delete(subjects).where(subjects.c.position == 5)
OF_P1 = objects.c.subject == "Pod/default/p1"


@pytest.fixture
def log(store, monkeypatch):
    """Twelve events about the Pods p0 to p3, in several pages and spans."""
    monkeypatch.setattr("ganger.store.background_verifier.IDLE_S", 0.01)
    monkeypatch.setattr("ganger.store.background_verifier.PAUSE_FACTOR", 0)
    monkeypatch.setattr("ganger.store.background_verifier.PAGE", 5)
    monkeypatch.setattr("ganger.store.subject_index.PAGE", 2)
    monkeypatch.setattr("ganger.store.subject_index._SPAN", 3)
    log = EventLog(store, "default")
    for at in range(3):
        log.append([draft(f"p{number}") for number in range(4)], at=at)
    return log


def execute(store, statement):
    with store.write_transaction() as connection:
        assert connection.execute(statement).rowcount


@contextmanager
def verifying(store):
    log = EventLog(store, "default")
    with closing(BackgroundVerifier(store)) as verifier:
        verifier.add_log(log, log.head().position)
        verifier.start()
        yield verifier


def verify_in_background(store):
    with verifying(store) as verifier:
        wait_for(lambda: verifier.count_unverified_events() == {"default": 0})


def checker_of(log):
    index = SubjectIndexChecker(log)
    assert not list(find_damage(log, on_event=index.expect_subjects_of))
    return index


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(LOSE_ENTRY, id="entry missing"),
        pytest.param(delete(subjects), id="all entries missing"),
        pytest.param(insert(subjects).values(stream_id=1, object_id=1, position=6), id="extra entry"),
        pytest.param(insert(subjects).values(stream_id=1, object_id=1, position=99), id="after the head"),
        pytest.param(update(subjects).filter_by(position=6).values(object_id=1), id="wrong entry"),
        pytest.param(delete(objects).where(OF_P1), id="object missing"),
        pytest.param(update(objects).where(OF_P1).values(id=1), id="wrong id"),
        pytest.param(update(objects).where(OF_P1).values(subject="Pod/default/q"), id="wrong name"),
        pytest.param(insert(objects).values(stream_id=1, subject="Pod/default/q", id=2), id="shared id"),
        pytest.param(update(streams).values(objects=1), id="wrong count"),
    ],
)
def test_a_damaged_index_is_rebuilt(log, damage, caplog):
    execute(log.store, damage)
    verify_in_background(log.store)
    assert "the index by subject of cluster 'default' was rebuilt" in caplog.text
    log.append([draft("p1"), draft("new")], at=9)
    verify_log(log, deep=True)
    for name in ("p0", "p1", "q", "new"):
        subject = f"Pod/default/{name}"
        named = [each for each in log.read() if subject in decode_line(each.line).subjects]
        assert list(log.history(subject)) == named


@pytest.mark.parametrize("refuser", ["the server", "the database"])
def test_an_index_that_may_not_be_rebuilt_gets_a_warning(log, location, refuser, caplog, monkeypatch):
    execute(log.store, LOSE_ENTRY)
    if refuser == "the database":
        monkeypatch.setattr(
            Store, "open_writable_twin", lambda _: Store(location, create=False, read_only=True)
        )
    with closing(open_store(location, create=False, read_only=refuser == "the server")) as store:
        verify_in_background(store)
    assert "position 5: the index by subject differs" in caplog.text
    assert "ganger log verify" in caplog.text
    with pytest.raises(CorruptLog, match="position 5"):
        verify_log(log, deep=True)


def test_a_damaged_event_keeps_its_entries(log, caplog):
    execute(log.store, update(events).filter_by(position=5).values(line=b"{}"))
    assert SubjectIndexChecker(log).find_damage() is None
    verify_in_background(log.store)
    assert "index" not in caplog.text


@pytest.mark.parametrize("is_swept", [False, True])
def test_appends_and_a_prune_during_the_check_are_no_damage(log, is_swept):
    index, cut = checker_of(log), log.get(8)
    log.append(drafts(5), at=9)
    state = StateLine(at=cut.at, format=1, position=8, state=b"state")
    move_log_start(log, LogStart(LogHead(8, cut.hash, cut.at), state.canonical_line), [2, 7], expected=0)
    if is_swept:
        delete_pruned_rows(log)
    assert index.find_damage(rest=lambda: log.append(drafts(1), at=9)) is None


def test_the_statements_of_a_check_grow_linearly_if_the_whole_index_is_wrong(log):
    def count_statements(name, count):
        other = EventLog(log.store, name)
        other.append(drafts(count), at=1)
        execute(log.store, update(subjects).values(object_id=subjects.c.object_id + 1000))
        index, statements = checker_of(other), []

        def note(*_):
            statements.append(None)

        event.listen(log.store.engine, "after_cursor_execute", note)
        assert index.find_damage() is not None
        event.remove(log.store.engine, "after_cursor_execute", note)
        return len(statements)

    assert 0 < count_statements("long", 90) <= 3.3 * count_statements("short", 30)
