"""The stream of the periods sends the items of the pages, and goes on from each of its ids."""

import asyncio
import json
from types import SimpleNamespace

import pytest

from ganger.api import period_stream
from ganger.api.access import PathRight, UserAccess
from ganger.api.period_stream import Follower, PeriodStreams
from ganger.audit.all_periods.items import PeriodPage
from ganger.domain.errors import Expired
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1
from support.running.tokens import bearer, require_tokens

ROUTE = f"{GANGER_V1}/periods"
STREAM = {"Accept": "text/event-stream"}


def submit(api, name, *, cpu="1", namespace="default"):
    """Create a job that runs for 20 seconds if it fits, and let the scheduler come to rest."""
    annotations = {"ganger.dev/run-seconds": "20"}
    member = pod(f"{name}-0", cpu=cpu, group=name, namespace=namespace, annotations=annotations)
    api.served.requests.cluster.apply([group(name, 1, namespace=namespace), member])
    api.settle()


def wait(api, seconds=10):
    api.clock.advance_to(api.clock.now() + seconds * SECOND)


@pytest.fixture(autouse=True)
def jobs(api):
    api.served.requests.cluster.apply([node("n1", cpu="4")])
    submit(api, "secret", namespace="lab")
    api.served.requests.cluster.apply([pod(name, cpu="9") for name in ("a", "b")])
    submit(api, "small")
    wait(api)


@pytest.fixture
def follow(api, monkeypatch):
    """Return the events of a stream. Each of `steps` is done when the stream has nothing more to send."""
    read_in_turn = PeriodStreams._read_in_turn
    monkeypatch.setattr(period_stream, "POLL_S", 0)
    monkeypatch.setattr("ganger.api.routers.periods.PAGE", 2)

    def follow(query="", *steps, **headers):
        left, cursors = list(steps), []

        async def read_and_step(streams, follower, cursor):
            frames = await read_in_turn(streams, follower, cursor)
            cursors.append(cursor)
            if len(cursors) > 1 and not frames.text:
                if not left:
                    raise Expired("the test client returns only a stream that has ended")
                left.pop(0)()
            return frames

        monkeypatch.setattr(PeriodStreams, "_read_in_turn", read_and_step)
        reply = api.client.get(f"{ROUTE}?{query}", headers=STREAM | headers)
        assert reply.status_code == 200, reply.text
        blocks = (block.splitlines() for block in reply.text.split("\n\n"))
        return [dict(line.split(": ", 1) for line in block) for block in blocks]

    return follow


def items_of(events):
    return [json.loads(each["data"]) for each in events if "data" in each]


def brief(items):
    return [(each["position"], each["job"], each["state"]) for each in items]


def test_stream_has_the_items_of_the_pages_and_goes_on_from_each_id(api, follow):
    events, items = follow(), api.get(ROUTE)["items"]
    assert items_of(events) == items
    assert len({each["position"] for each in items}) == sum("id" in each for each in events) > 4
    for index, event in enumerate(events):
        if "id" in event:
            rest = items_of(events[index + 1 :])
            assert items_of(follow("after=1", **{"Last-Event-ID": event["id"]})) == rest
            assert api.get(f"{ROUTE}?cursor={event['id']}")["items"] == rest


def test_new_items_follow(api, follow):
    events = follow("", lambda: submit(api, "late"), lambda: wait(api))
    assert brief(items_of(events)) == brief(api.get(ROUTE)["items"])
    assert brief(items_of(events))[-1][1:] == ("PodGroup/default/late", "succeeded")


def test_age_skips_nothing_while_the_clock_moves(api, follow):
    def run_a_job_unobserved(name):
        submit(api, name)
        wait(api, 100)

    first = follow("since=1s", lambda: run_a_job_unobserved("late"))
    run_a_job_unobserved("later")
    last_id = [each["id"] for each in first if "id" in each][-1]
    items = items_of(first + follow("since=1s", **{"Last-Event-ID": last_id}))
    assert [job.rpartition("/")[2] for _, job, state in brief(items) if state == "succeeded"] == [
        "late",
        "later",
    ]


def test_follower_without_items_gets_a_cursor(api, follow):
    [cursor] = [each["id"] for each in follow("labelSelector=no=job") if "id" in each]
    assert cursor == api.get(ROUTE)["cursor"]


def test_tenant_gets_what_its_pages_have(api, follow, tmp_path):
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})
    events = follow(**bearer("ada"))
    assert items_of(events) == api.get(ROUTE, **bearer("ada"))["items"] != []
    assert "secret" not in str(events)


def test_streams_share_a_page_only_for_the_same_query_user_and_rights(api, monkeypatch):
    monkeypatch.setattr(period_stream, "POLL_S", 3600)
    streams, why, readers = api.served.tool_cache(PeriodStreams), PathRight("get", "/ganger/v1/why"), []

    def open_stream(query, user, *, may_ask_why):
        access = UserAccess(SimpleNamespace(user=user, has_right=lambda right: right != why or may_ask_why))

        def read(_cursor):
            readers.append((query, user, access.has_right(why)))
            return PeriodPage(items=(), next=None, notes=(), cursor="end")

        asyncio.run(streams.open(Follower(query, access, read), api.served.tail, None))

    distinct = [("a", "ada", True), ("b", "ada", True), ("a", "bob", True), ("a", "ada", False)]
    for query, user, may_ask_why in distinct:
        for _ in range(2):
            open_stream(query, user, may_ask_why=may_ask_why)
    assert readers == distinct


def test_damaged_event_ends_the_stream_and_is_named(api, follow):
    cluster, damaged = api.served.cluster, []

    def damage():
        damaged.append(cluster.log.head().position + 1)
        submit(api, "late")
        wait(api)
        with cluster.log.store.write_transaction() as connection:
            connection.exec_driver_sql(f"UPDATE events SET line = x'7b7d' WHERE position = {damaged[0]}")

    events = follow("", damage)

    assert "late" not in str(brief(items_of(events)))
    last_id = [each["id"] for each in events if "id" in each][-1]
    for headers in ({}, STREAM | {"Last-Event-ID": last_id}):
        code, _, message = api.refused("GET", ROUTE, headers=headers)
        assert code == 500
        assert f"position {damaged[0]}" in message
        assert "`ganger log verify`" in message


def test_prune_past_a_follower_ends_its_stream_and_its_cursor(api, follow):
    def overtake():
        submit(api, "late")
        submit(api, "later")
        wait(api)
        prune(api.served.cluster, api.served.log.head().position - 1)

    events = follow("", overtake)
    assert "late" not in str(brief(items_of(events)))
    last_id = [each["id"] for each in events if "id" in each][-1]
    code, _, message = api.refused("GET", ROUTE, headers=STREAM | {"Last-Event-ID": last_id})
    assert (code, message.startswith("Last-Event-ID has expired")) == (410, True)


@pytest.mark.parametrize(
    ("query", "last_id"), [("until=3", ""), ("labelSelector=a b c", ""), ("since=soon", ""), ("", "7")]
)
def test_bad_input_is_refused_before_the_stream_begins(api, query, last_id):
    assert api.refused("GET", f"{ROUTE}?{query}", headers=STREAM | {"Last-Event-ID": last_id})[0] == 400
