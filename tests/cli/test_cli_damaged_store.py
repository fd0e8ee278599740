"""Damage is found and remembered, stops the writers if the present state rests on it, and has a way out."""

import json
import time
from contextlib import closing, contextmanager

import pytest
from sqlalchemy import delete, select, update

from ganger.domain.errors import CorruptLog
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.times import rfc3339
from ganger.domain.reducer import fold
from ganger.store.damage import remember_damage
from ganger.store.engine import Store, open_store
from ganger.store.errors import MarkedAsDamaged, StoreError
from ganger.store.log import EventLog
from ganger.store.tables import events
from ganger.store.verify import verify_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, node, pod
from support.running.api_world import NODES, Api
from support.stores.drafts import drafts
from support.stores.waiting import wait_for

WAY_OUT = "ganger db backup --salvage FILE"
DAMAGED = 'ganger_log_damaged{cluster="default"}'

on_sqlite = pytest.mark.parametrize("location", ["sqlite"], indirect=True)


@pytest.fixture
def cluster(store, location, ganger, monkeypatch):
    """Pods come and go up to position 8. Nodes follow at 9 to 12, with a snapshot at 5 and at 10."""
    monkeypatch.setenv("GANGER_STORE", location)
    monkeypatch.setattr("ganger.worker.folded_log.SNAPSHOT_EVERY", 5)
    monkeypatch.setattr("ganger.store.background_verifier.PAGE", 2)
    monkeypatch.setattr("ganger.store.background_verifier.IDLE_S", 0.01)
    monkeypatch.setattr("ganger.store.health.CHECK_INTERVAL_S", 0.02)
    cluster = Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US))
    for number in range(4):
        cluster.apply([pod(f"gone{number}")], idempotency_key=f"pod{number}")
        cluster.delete([(POD, f"default/gone{number}")])
    for number in range(4):
        cluster.apply([node(f"n{number}")], idempotency_key=f"node{number}")
    assert cluster.position == 12
    return cluster


def replace_line(store, position, line):
    """Change the line of an event, or delete the event for None."""
    statement = delete(events) if line is None else update(events).values(line=line)
    with store.write_transaction() as connection:
        connection.execute(statement.where(events.c.position == position))


def event_rows(store):
    with store.read_transaction() as connection:
        return sorted(connection.execute(select(events)))


@contextmanager
def server_of(location, *, read_only=True):
    with closing(open_store(location, create=False, read_only=read_only)) as store:
        api = Api(store)
        with closing(api.clusters), api.client:
            yield api


@pytest.mark.slow(one_in=2)
def test_damage_that_a_read_only_server_finds_stops_all_writers_until_a_repair(
    cluster, store, location, ganger
):
    cluster.apply([pod("waits")])
    line = cluster.log.get(9).line
    replace_line(store, 9, line.replace(b"n0", b"n7"))
    with server_of(location) as api:
        wait_for(lambda: 'ganger_log_refuses_writes{cluster="default"} 1' in api.client.get("/metrics").text)
        assert api.client.get("/readyz").status_code == 200
        assert WAY_OUT in api.get("/ganger/v1/namespaces/default/pods/waits/why")["notWatched"][0]
    for question in ("pod/waits", "-A"):
        answer = ganger("why", question)
        assert WAY_OUT in " ".join((answer.out + answer.err).split())
    with pytest.raises(MarkedAsDamaged, match="position 9"):
        cluster.log.append(drafts(1), at=0)  # the writer has the head in memory
    EventLog(store, "other").append(drafts(1), at=0)

    replace_line(store, 9, line)  # from here on, only the mark knows of the damage
    with server_of(location, read_only=False) as api:
        assert WAY_OUT in api.client.get("/readyz").text
        assert 'ganger_log_damaged{cluster="default"} 1' in api.client.get("/metrics").text
        assert api.client.post(NODES, json=node("new")).status_code == 503
        assert api.client.get("/livez").status_code == 200
        assert len(api.get(NODES)["items"]) == 4
        assert WAY_OUT in ganger.error("log", "prune", "--before", "3")
        upgrade = ganger("db", "upgrade")
        assert (upgrade.code, WAY_OUT in upgrade.err) == (1, True)

        assert ganger("log", "verify").code == 0
        api.post(NODES, node("new"))
        wait_for(lambda: api.client.get("/readyz").status_code == 200)
        wait_for(lambda: 'unverified_events{cluster="default"} 0' in api.client.get("/metrics").text)


@on_sqlite
def test_server_that_may_not_mark_reports_damage_until_a_repair(cluster, store, location, monkeypatch):
    monkeypatch.setattr(Store, "open_writable_twin", lambda _: Store(location, create=False, read_only=True))
    monkeypatch.setattr("ganger.store.background_verifier.RETRY_S", 0.01)
    line = cluster.log.get(10).line
    replace_line(store, 10, b"{}")
    with server_of(location) as api:
        wait_for(lambda: f"{DAMAGED} 1" in api.client.get("/metrics").text)
        assert not cluster.log.read_damage_mark().is_damaged
        replace_line(store, 10, line)
        wait_for(lambda: f"{DAMAGED} 0" in api.client.get("/metrics").text)


@on_sqlite
def test_damage_after_the_newest_snapshot_stops_the_start(cluster, store):
    replace_line(store, 11, b"{}")
    with pytest.raises(CorruptLog, match=f"position 11: .*{WAY_OUT}"):
        Api(store)


@pytest.mark.slow(one_in=3)
@on_sqlite
@pytest.mark.parametrize(
    ("command", "position"),
    [
        *((command, 3) for command in ("db backup file", "log verify", "get nodes --at 4")),
        *((command, 9) for command in ("log prune --before 12", "get nodes", "run --until-settled")),
        *((command, 11) for command in ("log prune --before 9", "db backup file", "log verify", "why -A")),
    ],
)
def test_command_marks_the_damage_and_names_the_way_out(cluster, store, ganger, command, position):
    replace_line(store, position, b"{}")
    result = ganger(*command.split())
    assert result.code != 0
    assert WAY_OUT in result.out + result.err
    mark = cluster.log.read_damage_mark()
    assert (mark.first_position, mark.harm is None) == (position, position == 3)


@on_sqlite
def test_history_goes_on_without_a_damaged_event_and_marks_it(cluster, store, ganger):
    replace_line(store, 3, b"{}")
    result = ganger("history", "pod/gone1")
    assert (result.code, "PodDeleted" in result.out) == (0, True)
    assert "leaves out the damaged event at position 3" in result.err
    assert cluster.log.read_damage_mark().first_position == 3


@pytest.mark.slow(one_in=2)
def test_damaged_history_stops_no_writer_and_is_remembered_after_its_prune(cluster, store, location, ganger):
    replace_line(store, 3, cluster.log.get(3).line.replace(b"gone1", b"gone7"))
    with server_of(location, read_only=False) as api:
        wait_for(lambda: f"{DAMAGED} 1" in api.client.get("/metrics").text)
        assert api.client.get("/readyz").status_code == 200
        api.post(NODES, node("new"))
        assert "position 3" in api.client.get("/ganger/v1/namespaces/default/pods/gone1/history").text
        (damage,) = json.loads(ganger("log", "verify", "-o", "json").out)["damage"]

        assert "stops before the damaged event at position 3" in ganger("log", "prune", "--before", "5").err
        assert ganger("log", "verify").code == 1
        assert "removes damage" in ganger("log", "prune", "--before", "7").err
        wait_for(lambda: f"{DAMAGED} 0" in api.client.get("/metrics").text)
    assert cluster.log.subjects_with_prefix("Pod/") == ["Pod/default/gone3"]
    ganger.out("db", "backup", "saved")
    ganger.out("--store", "new.db", "db", "restore", "saved")
    for each in (location, "new.db"):
        printed = ganger.out("--store", each, "log", "verify")
        assert f"position 3: {damage['fault']} (found at {damage['foundAt']})" in printed


@pytest.mark.slow
@on_sqlite
def test_intact_past_is_answered_while_the_present_cannot_be_folded(cluster, store, location, ganger):
    paths = (f"{NODES}?at=10", "/ganger/v1/namespaces/default/pods/gone1/why?at=3", "/ganger/v1/why?at=3")
    with server_of(location) as api:
        answers = [api.get(path) for path in paths]
    printed, line = ganger.out("get", "nodes", "--at", "10"), cluster.log.get(11).line
    replace_line(store, 11, line.replace(b"n2", b"n7"))

    assert ganger.out("get", "nodes", "--at", "10") == printed
    assert WAY_OUT in ganger.error("get", "nodes", "--at", "12")
    with server_of(location) as api:
        assert [api.get(path) for path in paths] == answers
        for path in ("/readyz", "/metrics", "/ui/nodes?at=10", "/ui?at=10", "/ganger/v1/log?limit=5"):
            assert api.client.get(path).status_code == 200, path
        for path in (NODES, "/ganger/v1/why", "/ganger/v1/queue", "/ui"):
            assert WAY_OUT in api.client.get(path).text, path
        replace_line(store, 11, line)
        assert len(api.get(NODES)["items"]) == 4


@on_sqlite
def test_why_answers_without_a_damaged_event_of_the_history_and_says_so(cluster, store, ganger):
    cluster.clock.advance_to(time.time_ns() // 1000)  # blame reads the last week
    cluster.delete([(NODE, "n0")])
    cluster.apply([pod("huge", cpu="9000"), pod("other")])
    Worker(cluster).settle(cluster.clock)
    intact = json.loads(ganger("why", "pod/huge", "-o", "json").out)
    replace_line(store, 13, b"{}")
    answer = json.loads(ganger("why", "pod/huge", "-o", "json").out)
    assert answer["findings"] == intact["findings"]
    assert "leaves out the damaged event at position 13" in answer["notWatched"][0]


@on_sqlite
def test_repair_drops_a_snapshot_that_has_taken_in_the_damage(cluster, store, ganger):
    line, wrong = cluster.log.get(9).line, cluster.state_at(8)
    lines = (each.line.replace(b"n0", b"n7") for each in cluster.log.read(8))
    cluster.save_snapshot(fold(wrong, (EVENT_READER.decode_event("NodeAdded", each) for each in lines)))
    replace_line(store, 9, line.replace(b"n0", b"n7"))
    assert ganger("log", "verify").code == 1
    replace_line(store, 9, line)
    assert ganger("log", "verify").code == 0
    assert Cluster.open(store, "default", clock=cluster.clock).state == cluster.state


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("location", "damage", "kept", "loss"),
    [
        pytest.param("sqlite", {3: b"{}"}, range(6, 13), "history up to position 5", id="old event"),
        pytest.param("postgres", {3: None, 7: b""}, range(11, 13), "up to position 10", id="two events"),
        pytest.param("sqlite", {9: b"{}"}, range(1, 8), "ends at position 7 of 12", id="needed manifest"),
        pytest.param("sqlite", {12: None}, range(1, 11), "ends at position 10 of 12", id="newest event"),
    ],
    indirect=["location"],
)
def test_salvage_saves_the_intact_part_and_keeps_the_evidence(cluster, store, ganger, damage, kept, loss):
    expected = cluster.log.events_at_positions(kept)
    objects = ganger("get", "nodes", "-o", "json", "--at", str(kept[-1])).out
    for position, line in damage.items():
        replace_line(store, position, line)
    Cluster.open(store, "other", clock=cluster.clock).apply([node("n")])
    evidence = event_rows(store)

    note = ganger("db", "backup", "--salvage", "saved").err
    assert loss in note
    assert "only in the damaged store" in note
    assert "restored 2 clusters" in ganger.out("--store", "new.db", "db", "restore", "saved")
    assert event_rows(store) == evidence
    assert ganger("--store", "new.db", "get", "nodes", "-o", "json").out == objects
    with closing(open_store("new.db", create=False)) as new:
        assert list(EventLog(new, "default").read()) == expected
        Cluster.open(new, "default", clock=cluster.clock).apply([node("new")])
    removed = json.loads(ganger.out("--store", "new.db", "log", "verify", "-o", "json"))["removedDamage"]
    assert [each["first"] for each in removed] == list(damage)


@on_sqlite
def test_object_that_a_prune_removed_gets_the_date_of_the_cut(cluster, location, ganger):
    assert "was cut" not in ganger.error("why", "pod/never")
    ganger.out("log", "prune", "--before", "9")
    hint = f"the log was cut at {rfc3339(VIRTUAL_START_US)}"
    for command in ("why", "history", "timeline"):
        for name in ("gone1", "pod/gone1", "job/gone1"):
            assert ganger.error(command, name).count(hint) == 1
    with server_of(location) as api:
        for path in ("/ganger/v1/{}/why", "/ganger/v1/{}/history", "/ui/{}"):
            for kind in ("pods", "jobs"):
                reply = api.client.get(path.format(f"namespaces/default/{kind}/gone1"))
                assert (reply.status_code, hint in reply.text) == (404, True), reply.url


def test_reader_from_before_a_repair_does_not_mark_the_repaired_log(cluster, store):
    line = cluster.log.get(3).line
    replace_line(store, 3, b"{}")
    with cluster.log.consistent_view() as earlier:
        earlier.head()
        replace_line(store, 3, line)
        with pytest.raises(StoreError, match="intact now: try again"), remember_damage(earlier):
            verify_log(earlier)
    assert not cluster.log.read_damage_mark().is_damaged


@pytest.mark.slow(one_in=2)
def test_salvage_survives_a_damaged_carried_event_once_its_object_is_gone(cluster, store, ganger):
    ganger.out("log", "prune", "--before", "12")
    cluster.delete([(NODE, "n0")])
    for number in range(4, 10):
        cluster.apply([node(f"n{number}")])
    objects = ganger.out("get", "nodes", "-o", "json")
    replace_line(store, 9, b"{}")  # the manifest of n0
    assert "contains its present state" in ganger("db", "backup", "--salvage", "saved").err

    replace_line(store, 10, cluster.log.get(10).line.replace(b"n1", b"nx"))
    failure = ganger("db", "backup", "--salvage", "saved")  # must not replace the file
    assert failure.code == 2
    assert "nothing can be salvaged" in failure.err

    ganger.out("--store", "new.db", "db", "restore", "saved")
    ganger.out("--store", "new.db", "log", "verify")
    assert ganger.out("--store", "new.db", "get", "nodes", "-o", "json") == objects


@on_sqlite
def test_damaged_attempt_of_a_waiting_pod_blocks_neither_why_nor_salvage_nor_prune(cluster, store, ganger):
    cluster.apply([pod("huge", cpu="9000")])
    Worker(cluster).settle(cluster.clock)
    for name in ("a", "b"):
        cluster.apply([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}])

    def causes():
        answer = json.loads(ganger("why", "pod/huge", "-o", "json").out)
        listed = json.loads(ganger("why", "-A", "-o", "json").out)["items"]
        return answer["outlook"], [each["findings"][0]["code"] for each in (answer, *listed)]

    intact = causes()
    assert cluster.log.get(14).type == "GroupAttempted"
    replace_line(store, 14, b"{}")
    assert causes() == intact
    assert "contains its present state" in ganger("db", "backup", "--salvage", "saved").err
    assert "removes damage" in ganger("log", "prune", "--before", "16").err
    assert causes() == intact
    assert ganger("log", "verify", "-", stdin=ganger.out("log", "export")).code == 0
