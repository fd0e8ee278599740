"""A server that has just started hides the names of the past, although it does not read the past for that."""

from contextlib import closing, contextmanager

import pytest
from sqlalchemy import update

from ganger.api.tenants.names import NameIndex
from ganger.exporting.retention import prune
from ganger.store import tables
from support.objects import volumes
from support.objects.build import node, pod
from support.running.advising import Advising, refused
from support.running.api_world import CORE, GANGER_V1, PODS, Api
from support.running.tokens import bearer, require_tokens

READER, ADMIN = bearer("ada"), bearer("root")
OURS = f"{GANGER_V1}/namespaces/default/pods"
PRESENT = (f"{GANGER_V1}/why", f"{OURS}/stays/why", f"{OURS}/stays/history", f"{GANGER_V1}/log/head", PODS)


@contextmanager
def _new_server(store, tmp_path):
    api = Api(store)
    with closing(api.clusters):
        require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, root={"namespaces": ["*"]})
        yield api


def _delete(record, *objects):
    record.write([{"type": "DELETED", "object": each} for each in objects])


def _record_past(store):
    """Record messages about objects that are deleted later. Returns a position with a snapshot of them."""
    theirs = pod("zzllama", cpu="6", node="oldnode", namespace="zzteam")
    gone = refused(pod("early", cpu="4"), "early waits for zzllama on oldnode")
    disk = volumes.volume("zzdisk", "local", claimRef={"namespace": "zzteam", "name": "zzdata"})
    record = Advising(store, node("oldnode"), theirs, disk)
    record.see(gone, refused(pod("stays", cpu="99", labels={"app": "ourapp"}), "ourapp waits for zzalpaca"))
    record.see(node("n1"))
    past = record.cluster.position
    record.cluster.save_snapshot(record.cluster.state)
    _delete(record, gone, theirs, disk, node("oldnode"))
    record.cluster.save_snapshot(record.cluster.state)
    return record, past


@pytest.mark.slow
@pytest.mark.parametrize(
    ("users", "is_pruned"),
    [
        pytest.param((READER, ADMIN), True, id="after a prune"),
        pytest.param((ADMIN, READER), False, id="from a cache"),
    ],
)
def test_the_first_answer_of_any_route_hides_deleted_names(sqlite_store, tmp_path, users, is_pruned):
    record, past = _record_past(sqlite_store)
    if is_pruned:
        prune(record.cluster, past)
    with _new_server(sqlite_store, tmp_path) as api:
        routes = [path for path, methods in api.app.openapi()["paths"].items() if "get" in methods]
    urls = [
        *(path for path in routes if path.startswith(GANGER_V1) and "{" not in path),
        *(f"{GANGER_V1}/{each}={past}" for each in ("why?at", "queue?at", "diff?since", "log?after")),
        *(f"{OURS}/early/{each}" for each in ("why", f"why?at={past}", "history", "history?view=story")),
        *("/ui/decisions", f"/ui/namespaces/default/pods/early?at={past}"),
        *(f"{CORE}/namespaces/default/events", f"{OURS}/stays/why", PODS),
    ]
    filtered = 0
    for url in urls:
        with _new_server(sqlite_store, tmp_path) as api:
            replies = {user is READER: api.client.get(url, headers=user) for user in users}
        assert replies[True].status_code < 500, url
        assert "zz" not in replies[True].text, url
        filtered += replies[True].is_success and "zz" in replies[False].text
    assert filtered >= 8


@pytest.mark.parametrize(
    ("url", "text"),
    [
        (f"{OURS}/stays/why", "ourapp waits for (hidden)"),
        (f"{OURS}/early/history", "early waits for (hidden) on oldnode"),
    ],
)
def test_the_first_answer_shows_the_readers_names_and_deleted_nodes(sqlite_store, tmp_path, url, text):
    _record_past(sqlite_store)
    with _new_server(sqlite_store, tmp_path) as api:
        assert text in api.client.get(url, headers=READER).text


def test_a_longer_past_does_not_make_the_filter_read_more(sqlite_store, tmp_path, monkeypatch):
    record, _ = _record_past(sqlite_store)
    add_event, indexed, counts = NameIndex.add_event, [], []

    def counting_add_event(index, line, position):
        indexed.append(position)
        add_event(index, line, position)

    monkeypatch.setattr(NameIndex, "add_event", counting_add_event)
    for size in (2, 40):
        pods = [pod(f"p{size}-{number}", node="n1") for number in range(size)]
        record.see(*pods)
        _delete(record, *pods)
        record.cluster.save_snapshot(record.cluster.state)
        indexed.clear()
        with _new_server(sqlite_store, tmp_path) as api:
            api.get(PODS, **READER)
        counts.append(len(indexed))
    assert counts[0] == counts[1] > 0


@pytest.mark.parametrize("subject", ["Pod/default/early", "PersistentVolume/zzdisk"])
def test_an_unreadable_old_event_fails_only_the_answers_that_have_it(sqlite_store, tmp_path, subject):
    record, past = _record_past(sqlite_store)
    old = next(record.cluster.log.history(subject))
    with sqlite_store.write_transaction() as connection:
        is_old = tables.events.c.position == old.position
        connection.execute(update(tables.events).where(is_old).values(line=old.line[:-9]))
    with _new_server(sqlite_store, tmp_path) as api:
        reply = api.client.get(f"{GANGER_V1}/log", headers=READER)
        assert (reply.status_code, "zz" in reply.text) == (500, False)
        assert "ganger log verify" in reply.text
        for url in (*PRESENT, f"{GANGER_V1}/log?after={past}"):
            assert "zz" not in str(api.get(url, **READER)), url


def test_a_deleted_namespace_is_hidden_although_its_name_is_a_common_word(sqlite_store, tmp_path):
    theirs = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "storage"}}
    record = Advising(sqlite_store, theirs, refused(pod("stays"), "waits for storage/worker"))
    _delete(record, theirs)
    record.cluster.save_snapshot(record.cluster.state)
    with _new_server(sqlite_store, tmp_path) as api:
        assert "waits for a job in another namespace" in str(api.get(PODS, **READER))
