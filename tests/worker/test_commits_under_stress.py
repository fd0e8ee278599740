"""Two busy servers read and write all the time, on a store that pauses and fails. The log is the judge."""

import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import msgspec
import pytest

from ganger.domain.events import PodAdded
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import encode_state
from ganger.domain.state.state import State
from ganger.store.errors import ConnectionLost, RolledBack, StoreLocked
from ganger.worker import folded_log
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import ClusterView
from ganger.worker.cycle_worker import SERVER_LIMITS, Worker
from ganger.worker.requests import RequestBatcher
from support.objects.build import node, pod

TIMEOUT_S = 120
CPUS = 40
REQUESTS_PER_CLIENT = 15


@pytest.fixture(autouse=True)
def _save_snapshots_often(monkeypatch):
    monkeypatch.setattr(folded_log, "SNAPSHOT_EVERY", 20)
    monkeypatch.setattr(folded_log, "CACHE_WAIT_S", 0.01)


class Server:
    """Notes what its clients and listeners get."""

    def __init__(self, store, threads, dice):
        self.cluster = Cluster.open(store, "default", clock=SystemClock())
        self.view = ClusterView.of_log(self.cluster.log, clock=self.cluster.clock)
        self.view.load()
        self.cluster.is_served = self.view.is_served = True
        self.requests = RequestBatcher(self.cluster, threads)
        self.heard, self.reads, self.answers = [], set(), {}
        self.cluster.listen(lambda _state, events: self.heard.extend(events))
        self._dice, self._worker = dice, None

    def create_pods(self, client):
        for number in range(REQUESTS_PER_CLIENT):
            name = f"{client}{number}"
            answer = self.create_two_pods(name)
            self.answers[name] = answer.exception(TIMEOUT_S) or answer.result()
            if answer.exception() is None:
                assert self.read() >= int(answer.result().shown["metadata"]["resourceVersion"])

    def create_two_pods(self, name):
        def admit(batch):
            batch.create(pod(f"{name}-twin", cpu="1"), namespace=None)
            return batch.create(pod(name, cpu="1"), namespace=None)

        return self.requests.submit(admit)

    def read(self):
        with self.view.lock:
            self.view.refresh()
            if self._dice.random() < 0.02:
                time.sleep(0.03)
            self.reads.add((self.view.state.position, encode_state(self.view.state)))
            return self.view.state.position

    def work(self):
        """Do as the pool does: after an error, a new worker continues."""
        self._worker = self._worker or Worker(self.cluster, limits=SERVER_LIMITS)
        with suppress(StoreLocked, ConnectionLost, RolledBack):
            return self._worker.step()
        self._worker.close()
        self._worker = None
        return True


def make_unreliable(backend, dice):
    begin = backend.write_transaction

    def pause_or_fail(error):
        time.sleep(dice.choice([0, 0, 0.002, 0.008]))
        if dice.random() < 0.06:
            raise error("as planned")

    @contextmanager
    def transaction():
        pause_or_fail(StoreLocked)
        with begin() as connection:
            yield connection
            pause_or_fail(ConnectionLost)
        pause_or_fail(ConnectionLost)

    backend.write_transaction = transaction


def facts_of(events):
    return [(each.position, each.at, type(each.payload)) for each in events]


def states_after_batches(cluster, events):
    ends = {msgspec.json.decode(each.line)["batch"] - 1 for each in cluster.log.read()} | {len(events)}
    state = State()
    return {(end, encode_state(fold(state, events[state.position : end]))) for end in sorted(ends)}


@pytest.mark.slow
def test_clients_readers_and_listeners_get_what_the_log_has(store):
    dice, ended = random.Random(1), threading.Event()

    def repeat(step):
        while not ended.wait(0.003):
            step()

    with closing(store.open_writable_twin()) as twin, ThreadPoolExecutor(12) as threads:
        one, other = servers = Server(store, threads, dice), Server(twin, threads, dice)
        one.cluster.apply([node("a", cpu=str(CPUS))])
        for each in (store, twin):
            make_unreliable(each.backend, dice)
        loops = [threads.submit(repeat, step) for step in (one.work, one.read, other.read)]
        try:
            list(threads.map(Server.create_pods, 2 * servers, "pqrs", timeout=TIMEOUT_S))
        finally:
            ended.set()
        for loop in loops:
            loop.result(TIMEOUT_S)
        while one.work():
            pass
        assert one.read() == other.read()
        other.cluster.refresh()

    events = one.cluster.read_all_events()
    states = states_after_batches(one.cluster, events)
    added = [each for each in events if isinstance(each.payload, PodAdded)]
    for server in servers:
        assert facts_of(server.heard) == facts_of(events)
        assert sorted(position for position, _ in server.reads - states) == []
        for name, answer in server.answers.items():
            logged = [str(each.position) for each in added if each.payload.key == f"default/{name}"]
            if isinstance(answer, ConnectionLost):  # it says that the change may have been made
                assert len(logged) <= 1
            elif isinstance(answer, Exception):
                assert (isinstance(answer, StoreLocked | RolledBack), logged) == (True, [])
            else:
                assert logged == [answer.shown["metadata"]["resourceVersion"]]
    assert sum(each.phase == "Running" for each in one.cluster.state.pods.values()) == CPUS
