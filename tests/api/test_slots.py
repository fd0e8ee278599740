"""Questions that take long have slots of their own, so that all else is answered at once."""

import asyncio
from concurrent.futures import ThreadPoolExecutor, as_completed
from itertools import islice
from pathlib import Path
from threading import Event, Semaphore, Thread
from typing import Any

import pytest
from fastapi import Request
from fastapi.testclient import TestClient
from hypothesis import given
from hypothesis import strategies as st

from ganger.api.access import ACCESS_KEY, UNRESTRICTED
from ganger.api.concurrency_limits import ConcurrencyLimit, has_disconnected
from ganger.api.errors import TooManyRequests
from ganger.api.routers import objects
from ganger.api.routers import replay as replay_route
from ganger.domain.errors import BadRequest, NotFound
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, GROUPS, NODES, PODS, Api
from support.running.tokens import bearer, require_tokens

LONG = [
    ("POST", f"{GANGER_V1}/replay"),
    ("POST", f"{GANGER_V1}/whatif"),
    ("GET", f"{GANGER_V1}/state"),
    ("GET", f"{GANGER_V1}/diff?from=1"),
    ("GET", f"{GANGER_V1}/nodes/n/why"),
    ("GET", f"{GANGER_V1}/namespaces/default/pods/p/why"),
    ("GET", f"{GANGER_V1}/queue?at=1"),
    ("GET", f"{GANGER_V1}/config?at=1"),
    ("GET", f"{NODES}?at=1"),
    ("GET", f"{NODES}?resourceVersion=1&resourceVersionMatch=Exact"),
    ("GET", f"{NODES}/n?at=1"),
    ("GET", "/ui?at=1"),
    ("GET", "/ui/nodes?at=1"),
    ("GET", "/ui/decisions?at=1"),
    ("GET", "/ui/decisions"),
    ("GET", f"{GANGER_V1}/rejections?explain=true"),
    ("GET", "/ui/report"),
    ("GET", "/ui/report.csv"),
    ("GET", "/ui/log/1"),
    ("GET", "/ui/changes"),
    ("GET", f"{GANGER_V1}/changes"),
    ("GET", "/ui/nodes/n"),
    ("GET", "/ui/namespaces/default/pods/p"),
]
SHORT = [
    *("/livez", "/readyz", "/healthz", "/metrics", "/version", "/openapi/v2", "/", "/docs"),
    *(
        NODES,
        f"{NODES}/n",
        f"{NODES}?limit=1",
        PODS,
        f"{PODS}/p",
        "/api/v1/events",
        "/ui",
        "/ui/nodes",
    ),
    *(
        f"{GANGER_V1}/queue",
        f"{GANGER_V1}/config",
        f"{GANGER_V1}/log",
        f"{GANGER_V1}/log/head",
        f"{GANGER_V1}/attempts",
    ),
    f"{GANGER_V1}/nodes/n/history",
]


@pytest.mark.slow
def test_without_a_free_slot_slow_routes_return_429_and_fast_ones_200(api: Api) -> None:
    api.post(NODES, node("n"))
    api.post(GROUPS, group("g", min_count=1))
    api.post(PODS, pod("p"))
    api.app.state.slots.questions = ConcurrencyLimit(made=0, waiting=0)
    for method, path in LONG:
        reply = api.client.request(method, path)
        assert (reply.status_code, reply.headers.get("retry-after")) == (429, "2"), path
        assert "try again later" in reply.text
    assert {path: api.client.get(path).status_code for path in SHORT} == dict.fromkeys(SHORT, 200)
    api.post(PODS, pod("q"))
    api.app.state.slots.questions = ConcurrencyLimit(made=1, waiting=0)
    assert {path: api.client.request(*path).status_code for path in LONG} == dict.fromkeys(LONG, 200)


def test_second_slow_request_gets_429_while_the_only_slot_is_busy(
    api: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.post(NODES, node("n"))
    asked, go_on = Event(), Event()
    replay = replay_route.replay

    def slowly(*words: Any, **named: Any) -> Any:
        asked.set()
        assert go_on.wait(60)
        return replay(*words, **named)

    monkeypatch.setattr(replay_route, "replay", slowly)
    api.app.state.slots.questions = ConcurrencyLimit(made=1, waiting=0)
    codes: list[int] = []
    first = Thread(target=lambda: codes.append(api.client.post(f"{GANGER_V1}/replay").status_code))
    first.start()
    assert asked.wait(60)
    assert api.refused("POST", f"{GANGER_V1}/replay") == (
        429,
        "TooManyRequests",
        "the server is busy with slow requests: try again later",
    )
    assert api.client.get("/readyz").text == "ok"
    go_on.set()
    first.join(60)
    assert codes == [200]
    assert api.client.post(f"{GANGER_V1}/replay").status_code == 200


@pytest.mark.slow
@pytest.mark.parametrize("known_by", ["token", "address"])
def test_slow_requests_of_one_user_leave_a_slot_for_another_user(
    api: Api, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, known_by: str
) -> None:
    api.post(NODES, node("n"))
    api.post(PODS, pod("p"))
    if known_by == "token":
        require_tokens(api, tmp_path, ada={"namespaces": ["*"]}, bob={"namespaces": ["*"]})
    go_on, replay = Event(), replay_route.replay

    def slowly(*words: Any, **named: Any) -> Any:
        assert go_on.wait(60)
        return replay(*words, **named)

    monkeypatch.setattr(replay_route, "replay", slowly)
    address = "192.0.2.1" if known_by == "address" else "testclient"
    bob = TestClient(api.app, str(api.client.base_url), headers=bearer("bob"), client=(address, 1))
    bob.portal = api.client.portal  # a server has one event loop
    with ThreadPoolExecutor(20) as threads:
        asked = [
            threads.submit(api.client.post, f"{GANGER_V1}/replay", headers=bearer("ada")) for _ in range(20)
        ]
        try:
            assert [each.result().status_code for each in islice(as_completed(asked, 60), 5)] == [429] * 5
            assert {path: bob.request(*path).status_code for path in LONG[1:]} == dict.fromkeys(LONG[1:], 200)
        finally:
            go_on.set()
    assert {each.result().status_code for each in asked} == {200, 429}


def test_long_lists_have_slots_of_their_own(api: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(objects, "LARGE_LIST_SIZE", 2)
    api.post(NODES, node("n1"), node("n2"), node("n3"))
    api.post(PODS, pod("p"))
    api.app.state.slots.lists = ConcurrencyLimit(made=0, waiting=0)
    long = [
        NODES,
        f"{NODES}?limit=3",
        f"{NODES}?limit=1&labelSelector=a",
        f"{NODES}?limit=1&fieldSelector=metadata.name=n",
    ]
    long += ["/api/v1/events", f"{GANGER_V1}/attempts", f"{NODES}?watch=true"]
    assert {path: api.client.get(path).status_code for path in long} == dict.fromkeys(long, 429)
    short = [f"{NODES}?limit=2", f"{NODES}/n1", PODS, "/api/v1/pods", f"{NODES}?at=3", "/ui/nodes"]
    assert {path: api.client.get(path).status_code for path in short} == dict.fromkeys(short, 200)


def test_a_cluster_that_takes_long_to_open_delays_no_other(api: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    api.post(NODES, node("n"))
    asked, go_on = Semaphore(0), Event()

    def open_slowly(*_: Any, **__: Any) -> None:
        asked.release()
        assert go_on.wait(60)
        raise NotFound("there is none")

    monkeypatch.setattr(api.clusters, "open", open_slowly)
    codes: list[int] = []
    waiting = [
        Thread(target=lambda: codes.append(api.client.get(f"/clusters/large{NODES}").status_code))
        for _ in range(45)
    ]
    for each in waiting:
        each.start()
    assert asked.acquire(timeout=60)
    assert api.client.get(NODES).status_code == 200
    go_on.set()
    for each in waiting:
        each.join(60)
    assert codes == [404] * 45


class Client:
    """A client with one question, which is answered when it `ends`, and which may leave before."""

    def __init__(self, slots: ConcurrencyLimit, reader: object) -> None:
        self.reader = reader
        self.ends = asyncio.Event()
        self.leaves = asyncio.Event()
        self.answered = False
        self.request = Request(
            {"type": "http", "client": (str(reader), 1), ACCESS_KEY: UNRESTRICTED}, self._receive
        )
        self.task = asyncio.ensure_future(self._ask(slots))

    async def _receive(self) -> dict[str, str]:
        await self.leaves.wait()
        return {"type": "http.disconnect"}

    async def _ask(self, slots: ConcurrencyLimit) -> None:
        async with slots.acquire(self.request):
            self.answered = True
            await self.ends.wait()
            self.answered = False


async def _settled() -> None:
    for _ in range(40):
        await asyncio.sleep(0)


@given(
    st.integers(1, 3),
    st.integers(0, 3),
    st.lists(st.tuples(st.sampled_from(["comes", "ends", "leaves"]), st.integers(0, 9)), max_size=30),
)
def test_slots_are_granted_in_arrival_order_and_never_leak(
    answered: int, waiting: int, moves: list[tuple[str, int]]
) -> None:
    """In any order of moves, as many are answered as can be, in the order in which they came."""

    async def play() -> None:
        slots, clients = ConcurrencyLimit(answered, waiting), list[Client]()
        for move, number in moves:
            there = [each for each in clients if not each.task.done()]
            if move == "comes":
                clients.append(Client(slots, reader=len(clients)))
                await _settled()
                if len(there) >= answered + waiting:
                    assert isinstance(clients.pop().task.exception(), TooManyRequests)
            elif there:
                client = there[number % len(there)]
                was_answered = client.answered
                (client.ends if move == "ends" else client.leaves).set()
                await _settled()
                if move == "leaves":
                    assert has_disconnected(client.request)
                    assert was_answered or isinstance(client.task.exception(), BadRequest)
            there = [each for each in clients if not each.task.done()]
            assert [each.answered for each in there] == [place < answered for place in range(len(there))]
        for client in clients:
            client.ends.set()
        await asyncio.gather(*(each.task for each in clients), return_exceptions=True)

    asyncio.run(play())


def test_new_user_gets_a_slot_ahead_of_other_users_request_backlogs() -> None:
    async def play() -> list[object]:
        slots, answered = ConcurrencyLimit(made=3, waiting=12), []
        clients = [Client(slots, reader) for reader in ["ada"] * 14 + ["bob"] * 14 + ["eve"]]
        await _settled()
        while clients:
            running = [each for each in clients if each.answered]
            assert len(running) < 3 or len({each.reader for each in running}) > 1
            answered += [each for each in running if each not in answered]
            running[0].ends.set()
            await running[0].task
            clients.remove(running[0])
            await _settled()
        return [each.reader for each in answered]

    assert asyncio.run(play()).index("eve") == 4
