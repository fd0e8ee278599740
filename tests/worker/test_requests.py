import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from typing import Any

import pytest

from ganger.domain.errors import AlreadyExists, Conflict
from ganger.domain.events.envelope import decode_line
from ganger.domain.kube.kinds import NODE
from ganger.interpreting.admission.admit import update
from ganger.store.engine import Store
from ganger.store.errors import StoreFull, StoreUnavailable
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.requests import RequestBatcher, RequestReply
from support.objects.build import VIRTUAL_START_US, node, pod
from support.stores.transactions import count_batches

TIMEOUT_S = 60


@pytest.fixture
def cluster(sqlite_store: Store) -> Cluster:
    return Cluster.open(sqlite_store, "default", clock=VirtualClock(VIRTUAL_START_US))


@pytest.fixture
def threads() -> Iterator[Executor]:
    with ThreadPoolExecutor(2) as threads:
        yield threads


@pytest.fixture
def requests(cluster: Cluster, threads: Executor) -> Iterator[RequestBatcher]:
    requests = RequestBatcher(cluster, threads)
    yield requests
    requests.close()


def _create(requests: RequestBatcher, manifest: dict[str, Any], **options: Any) -> Future[RequestReply]:
    return requests.submit(lambda batch: batch.create(manifest, namespace=None), **options)


def _answers(futures: Sequence[Future[RequestReply]]) -> list[RequestReply | BaseException]:
    return [future.exception(TIMEOUT_S) or future.result() for future in futures]


def test_queued_requests_are_committed_in_one_transaction(cluster: Cluster, requests: RequestBatcher) -> None:
    transactions = count_batches(cluster.log)
    with cluster.lock:
        futures = [_create(requests, node(f"n{number}")) for number in range(20)]
    shown = [future.result(TIMEOUT_S).shown for future in futures]
    assert sum(transactions) == 20
    assert len(transactions) <= 2, "the first may have been on its way alone"
    for position, (event, object_) in enumerate(zip(cluster.log.read(), shown, strict=True), start=1):
        assert decode_line(event.line).batch == position, "each is a batch of its own"
        assert object_ is not None
        assert object_["metadata"]["resourceVersion"] == str(position)


def test_rejected_request_does_not_affect_other_queued_requests(
    cluster: Cluster, requests: RequestBatcher
) -> None:
    with cluster.lock:
        futures = [_create(requests, each) for each in (node("a"), node("a"), node("Bad_Name"), node("b"))]
    first, second, third, fourth = _answers(futures)
    assert isinstance(second, AlreadyExists)
    assert type(third).__name__ == "Invalid"
    for answer, name in ((first, "a"), (fourth, "b")):
        assert isinstance(answer, RequestReply)
        assert answer.outcome.key == name
    assert [event.type for event in cluster.log.read()] == ["NodeAdded", "NodeAdded"]


def test_dry_run_is_invisible_to_next_request(cluster: Cluster, requests: RequestBatcher) -> None:
    with cluster.lock:
        futures = [_create(requests, node("a"), dry_run=True), _create(requests, node("a"))]
    assert [type(answer) for answer in _answers(futures)] == [RequestReply, RequestReply]
    assert cluster.log.head().position == 1


def test_second_replace_with_same_resource_version_gets_conflict(
    cluster: Cluster, requests: RequestBatcher
) -> None:
    created = _create(requests, node("n")).result(TIMEOUT_S).shown
    assert created is not None
    changed = [created | {"spec": {"unschedulable": value}} for value in (True, False)]
    with cluster.lock:
        futures = [
            requests.submit(
                lambda batch, each=each: batch.add_admitted_object(update(batch, each, namespace=None)),
                about="Node/n",
            )
            for each in changed
        ]
    first, second = _answers(futures)
    assert isinstance(first, RequestReply)
    assert isinstance(second, Conflict)
    assert cluster.get_object(NODE, "n") == first.shown


def test_delete_response_equals_object_as_read_afterwards(cluster: Cluster, requests: RequestBatcher) -> None:
    requests.submit(lambda batch: batch.create(pod("p", node="n"), namespace=None)).result(TIMEOUT_S)
    kind = next(iter(cluster.apply([pod("q")]))).kind
    going = requests.submit(lambda batch: batch.delete(kind, "default/p", grace=5)).result(TIMEOUT_S)
    assert going.outcome.change == "terminating"
    assert going.shown == cluster.get_object(kind, "default/p")
    gone = requests.submit(lambda batch: batch.delete(kind, "default/q")).result(TIMEOUT_S)
    assert (gone.outcome.change, gone.shown) == ("deleted", None)


def test_failed_transaction_fails_all_its_requests(
    cluster: Cluster, requests: RequestBatcher, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object, **__: object) -> None:
        raise StoreFull("the store x cannot grow")

    with monkeypatch.context() as patch:
        patch.setattr(cluster.log, "transaction", full)
        with cluster.lock:
            futures = [_create(requests, node(name)) for name in "ab"]
        assert [type(answer) for answer in _answers(futures)] == [StoreFull, StoreFull]
    assert _create(requests, node("a")).result(TIMEOUT_S).outcome.change == "created"


def test_close_finishes_queued_requests_and_rejects_new_ones(cluster: Cluster, threads: Executor) -> None:
    requests = RequestBatcher(cluster, threads)
    closing = threading.Thread(target=requests.close)
    with cluster.lock:
        futures = [_create(requests, node(f"n{number}")) for number in range(5)]
        closing.start()
    closing.join(TIMEOUT_S)
    assert all(future.done() for future in futures)
    assert cluster.log.head().position == 5
    with pytest.raises(StoreUnavailable):
        _create(requests, node("late"))


def test_two_servers_writing_to_one_store_lose_no_request(store: Store, threads: Executor) -> None:
    clusters = [Cluster.open(store, "default", clock=VirtualClock(VIRTUAL_START_US)) for _ in range(2)]
    servers = [RequestBatcher(cluster, threads) for cluster in clusters]
    futures = [
        _create(server, node(f"n{number}-{index}"))
        for number in range(30)
        for index, server in enumerate(servers)
    ]
    versions = [future.result(TIMEOUT_S).shown["metadata"]["resourceVersion"] for future in futures]  # type: ignore[index]
    for server in servers:
        server.close()
    assert sorted(map(int, versions)) == list(range(1, 61))
    for cluster in clusters:
        cluster.refresh()
        assert len(cluster.state.node_records) == 60
