"""The memory that request bodies need is bounded, while they wait and after they are refused."""

import asyncio
import gc
import json
import time
import tracemalloc

import httpx2
import pytest

from ganger.api import bodies, body_turns
from ganger.api.body_turns import MAX_BODY_BYTES, SMALL_BODY_BYTES, BodyLimits, BodyTurn
from ganger.api.errors import TooManyRequests
from ganger.api.kubernetes import writing
from ganger.api.kubernetes.patches import JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH
from ganger.api.protobuf import MAX_PROTOBUF_BYTES, PROTOBUF
from ganger.interpreting.admission.faults import MAX_REFUSAL_BYTES
from support.objects.build import node, pod
from support.running.api_world import CORE, NODES, PODS
from support.stores.waiting import wait_for

JSON = "application/json"
LONG = "x" * 1_200_000
CONFIG = "/ganger/v1/config"
WHATIF = "/ganger/v1/whatif"


def with_limits(limits):
    return pod("q") | {"spec": {"containers": [{"name": "c", "image": "x", "resources": {"limits": limits}}]}}


def send(client, method, path, body, media_type=JSON):
    content = body if isinstance(body, bytes) else json.dumps(body, ensure_ascii=False).encode()
    return client.request(method, path, content=content, headers={"Content-Type": media_type})


def client_of(api):
    return httpx2.AsyncClient(transport=httpx2.ASGITransport(api.client.app), base_url="http://localhost")


REFUSED = {
    "invalid": ("POST", PODS, with_limits({f"a.b/{LONG}": "1"})),
    "dry run": ("POST", f"{PODS}?dryRun=All", with_limits({f"a.b/{LONG}": "1"})),
    "quantity": ("POST", PODS, with_limits({"cpu": "0" * len(LONG)})),
    "time": ("POST", PODS, {"metadata": {"creationTimestamp": f"2026-01-01T00:00:00.{'0' * len(LONG)}Z"}}),
    "name": ("POST", NODES, node("a." * (len(LONG) // 2))),
    "escapes": ("POST", NODES, node("n") | {"spec": {"taints": [{"key": "\x01" * 5000}] * 90}}),
    "exists": ("POST", PODS, pod("p") | {"a": LONG}),
    "class": ("POST", PODS, pod("q", priorityClassName=LONG)),
    "kind": ("POST", PODS, {"kind": LONG}),
    "unknown field": ("POST", f"{PODS}?fieldValidation=Strict", pod("q") | {LONG: 1}),
    "malformed": ("POST", PODS, b'{"a": "%b' % LONG.encode()),
    "yaml": ("POST", PODS, b"a: [%b" % LONG.encode(), "application/yaml"),
    "missing": ("PUT", f"{PODS}/q", pod("q") | {"a": LONG}),
    "merge": ("PATCH", f"{PODS}/p", {"metadata": {"labels": {LONG: "a"}}}, MERGE_PATCH),
    "strict": ("PATCH", f"{PODS}/p?fieldValidation=Strict", {LONG: 1}, MERGE_PATCH),
    "strategic": ("PATCH", f"{PODS}/p", {"$patch": LONG}, STRATEGIC_MERGE_PATCH),
    "json patch": ("PATCH", f"{PODS}/p", [{"op": "test", "path": "/kind", "value": LONG}], JSON_PATCH),
    "kind to delete": ("POST", WHATIF, {"delete": [{"kind": LONG, "name": "p"}]}),
    "unknown fields": ("POST", WHATIF, dict.fromkeys(map(str, range(60_000)), 1)),
    "inner unknown fields": ("POST", WHATIF, {"addNodes": [dict.fromkeys(map(str, range(60_000)), 1)]}),
    "precondition": ("DELETE", f"{PODS}/p", {"preconditions": {"uid": LONG}}),
    "duration": ("PUT", CONFIG, {"ganger": {"policy": "gpu", "holdAfter": "1ns" * 400_000}}),
    "whatif": ("POST", WHATIF, {"apply": [with_limits({f"a.b/{LONG}": "1"})]}),
    "whatif duration": ("POST", WHATIF, {"for": "1ns" * 400_000}),
    "whatif moment": ("POST", WHATIF, {"at": "1ns" * 400_000}),
}


@pytest.mark.parametrize("name", REFUSED)
def test_a_refusal_is_short_needs_little_memory_and_leaves_nothing_behind(api, name):
    api.post(PODS, pod("p"))

    async def refuse():
        async with client_of(api) as client:
            reply = await send(client, *REFUSED[name])
        assert 400 <= reply.status_code < 500
        assert len(reply.content) <= MAX_REFUSAL_BYTES
        reply.request.stream = reply.request._content = reply._content = None  # the client has cycles too
        reply.stream = None

    asyncio.run(refuse())
    gc.disable()
    tracemalloc.start()
    try:
        for _ in range(3):
            asyncio.run(refuse())
        wait_for(lambda: tracemalloc.get_traced_memory()[0] < len(LONG))  # a thread may still be returning
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        gc.enable()
    assert peak < 30 * len(LONG)


def test_a_shortened_error_keeps_its_field_and_its_rule(api):
    (cause,) = send(api.client, *REFUSED["invalid"]).json()["details"]["causes"][:1]
    assert cause["field"].startswith("spec.containers[0].resources.limits[a.b/xxx")
    assert cause["message"].endswith('xxx": name part must be no more than 63 characters')


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("quantity", "a quantity may not be more than 256 characters"),
        ("time", "a time may not be more than 256 characters"),
        ("duration", "ganger.holdAfter: Too long: may not be more than 256 bytes"),
    ],
)
def test_a_value_that_is_too_long_is_refused_with_the_limit(api, name, text):
    assert text in send(api.client, *REFUSED[name]).json()["message"]


def test_an_object_that_defaults_would_grow_beyond_the_limit_is_not_created(api):
    capacity = {f"a.b/{'r' * 200}{number}": "1" for number in range(8000)}
    code, _, message = api.refused("POST", NODES, json=node("n") | {"status": {"capacity": capacity}})
    assert (code, api.get(NODES)["items"]) == (413, [])
    assert "with its defaults" in message


@pytest.mark.parametrize(
    ("method", "path", "media_type"),
    [("POST", PODS, JSON), ("POST", PODS, "application/yaml"), ("PATCH", f"{PODS}/p", MERGE_PATCH)],
)
def test_a_body_may_have_only_so_many_objects_and_lists(api, method, path, media_type):
    many = pod("p") | {"a": [{}] * bodies.MAX_COLLECTIONS}
    assert send(api.client, method, path, many, media_type).status_code == 413


def test_brackets_in_a_text_are_no_objects(api):
    assert api.post(PODS, pod("p") | {"a": '"{' * bodies.MAX_COLLECTIONS * 2})


def test_protobuf_has_a_lower_limit(api):
    type_meta = b"\x0a\x0f\x0a\x02v1\x12\x09Namespace"
    body = b"k8s\x00" + type_meta + b"\x1a\x00" * (MAX_PROTOBUF_BYTES // 2)
    assert send(api.client, "POST", f"{CORE}/namespaces", body, PROTOBUF).status_code == 413


@pytest.fixture
def paused(monkeypatch):
    """Large writes pause after their body is parsed, until the Event is set. The list has one item each."""
    go_on, begun, prepare = asyncio.Event(), [], writing._prepare_in_thread

    async def pause_and_prepare(work):
        begun.append(work)
        await go_on.wait()
        return await prepare(work)

    monkeypatch.setattr(writing, "_prepare_in_thread", pause_and_prepare)
    return go_on, begun


def large_pod(name):
    return pod(name) | {"a": "x" * (MAX_BODY_BYTES - SMALL_BODY_BYTES)}


@pytest.mark.parametrize("method", ["POST", "PATCH"])
def test_large_writes_wait_for_their_turn_and_small_ones_pass_them(api, paused, method):
    go_on, begun = paused
    if method == "PATCH":
        api.served.requests.cluster.apply([large_pod("p")])

    def write(client, number):
        if method == "POST":
            return send(client, method, PODS, large_pod(f"p{number}"))
        return send(client, method, f"{PODS}/p", {"metadata": {"labels": {f"a{number}": "b"}}}, MERGE_PATCH)

    async def run():
        async with client_of(api) as client:
            large = asyncio.gather(*(write(client, number) for number in range(5)))
            while len(begun) < 2:
                await asyncio.sleep(0.01)
            assert (await send(client, "POST", PODS, pod("small"))).status_code == 201
            assert len(begun) == 2
            go_on.set()
            assert [reply.is_success for reply in await large] == [True] * 5

    asyncio.run(run())


def test_the_wait_for_a_turn_counts_towards_the_wait_for_a_locked_store(api, paused, monkeypatch):
    go_on, _ = paused
    requests, arrivals = api.served.requests, []
    submit = requests.submit

    def note_and_submit(admit, **options):
        arrivals.append(options["arrival_s"])
        return submit(admit, **options)

    monkeypatch.setattr(requests, "submit", note_and_submit)

    async def run():
        async with client_of(api) as client:
            writes = asyncio.gather(*(send(client, "POST", PODS, large_pod(name)) for name in "pqr"))
            while not api.app.state.body_limits.parsed_large._waiting:
                await asyncio.sleep(0.01)
            all_arrived = time.monotonic()
            go_on.set()
            await writes
        assert [each <= all_arrived for each in arrivals] == [True] * 3

    asyncio.run(run())


def test_a_body_that_gets_no_turn_in_time_gets_429(api, paused, monkeypatch):
    go_on, _ = paused
    monkeypatch.setattr(body_turns, "TURN_TIMEOUT_S", 0.01)

    async def run():
        async with client_of(api) as client:
            writes = [send(client, "POST", PODS, large_pod(f"p{number}")) for number in range(3)]
            replies = asyncio.as_completed(writes)
            first = await next(replies)
            assert (first.status_code, first.headers["Retry-After"]) == (429, "2")
            go_on.set()
            assert [(await reply).status_code for reply in replies] == [201, 201]
            assert (await send(client, "POST", PODS, large_pod("later"))).status_code == 201

    asyncio.run(run())


def test_one_user_gets_half_of_the_room_for_bodies_and_small_bodies_have_their_own():
    limits = BodyLimits()

    def fill(user):
        turns = []
        while True:
            turns.append(BodyTurn(limits, user))
            try:
                turns[-1].count_received(MAX_BODY_BYTES)
            except TooManyRequests:
                turns.pop().end()
                return turns

    first, second, third = map(fill, "abc")
    assert [len(first), len(second), len(third)] == [16, 16, 0]
    BodyTurn(limits, "a").count_received(SMALL_BODY_BYTES)
    for turn in first:
        turn.end()
    assert len(fill("c")) == 16


def test_a_cancelled_request_gives_its_turn_to_the_next():
    async def run():
        limits = BodyLimits()
        first, second, cancelled, last = (BodyTurn(limits, None) for _ in range(4))
        await first.wait(MAX_BODY_BYTES)
        await second.wait(MAX_BODY_BYTES)
        waits = [asyncio.ensure_future(turn.wait(MAX_BODY_BYTES)) for turn in (cancelled, last)]
        await asyncio.sleep(0)
        first.end()
        waits[0].cancel()
        assert await waits[1] is None

    asyncio.run(run())
