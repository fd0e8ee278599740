"""While a write is open, a server answers with what is committed, and calls nothing final too early."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from ganger.audit.periods.finality import LOOK_AHEAD_US
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.store.engine import open_store
from ganger.worker.cluster import Cluster
from support.objects.build import node, pod
from support.running.api_world import GANGER_V1, PODS, Api

TIMEOUT_S = 30


@contextmanager
def hanging(cluster, write, *, before_lock):
    """Let `write` wait for the lock on the log, or else in its commit, until the block ends."""
    backend, hangs, goes_on = cluster.log.store.backend, threading.Event(), threading.Event()
    begin = backend.write_transaction

    def hang():
        if threading.current_thread().name.startswith("hanging"):
            hangs.set()
            assert goes_on.wait(TIMEOUT_S)

    @contextmanager
    def transaction():
        if before_lock:
            hang()
        with begin() as connection:
            yield connection
            hang()

    backend.write_transaction = transaction
    with ThreadPoolExecutor(1, "hanging") as thread:
        written = thread.submit(write)
        try:
            assert hangs.wait(TIMEOUT_S)
            yield
        finally:
            goes_on.set()
        written.result(TIMEOUT_S)


@pytest.fixture
def api(store):
    api = Api(store)
    api.served.requests.cluster.apply([node("n", cpu="1"), pod("runs", node="n"), pod("waits", cpu="9")])
    api.settle()
    return api


@pytest.mark.parametrize("before_lock", [True, False], ids=["it waits for the lock", "its commit hangs"])
def test_a_read_passes_a_write_and_does_not_see_it(api, before_lock):
    writing = api.served.requests.cluster
    with hanging(writing, lambda: writing.apply([pod("new")]), before_lock=before_lock):
        assert len(api.get(PODS)["items"]) == 2
    assert len(api.get(PODS)["items"]) == 3


@pytest.mark.parametrize("before_lock", [True, False], ids=["it waits for the lock", "its commit hangs"])
def test_a_follower_of_the_periods_misses_nothing_of_a_slow_write_of_another_server(
    api, location, before_lock
):
    def pass_time_and_read(cursor=None):
        api.clock.advance_to(api.clock.now() + LOOK_AHEAD_US + SECOND)
        return api.get(f"{GANGER_V1}/periods" + (f"?cursor={cursor}" if cursor else ""))

    def beginnings(*pages):
        items = [each for page in pages for each in page["items"]]
        return [(each["job"], each["position"], (each["period"] or {}).get("since")) for each in items]

    with closing(open_store(location, create=False)) as store:
        other = Cluster.open(store, "default", clock=api.clock)
        other.delete([(POD, "default/runs")], grace=0)
        with hanging(other, lambda: other.apply([pod("runs", node="n")]), before_lock=before_lock):
            first = pass_time_and_read()
        times = [event.at for event in other.read_all_events()]
    second = pass_time_and_read(first["cursor"])

    assert (times[-1] > times[-2]) == before_lock, "an event gets its time when the log is locked"
    assert beginnings(first, second) == beginnings(pass_time_and_read())
    assert before_lock or not first["items"], "all is as young as the open write"
