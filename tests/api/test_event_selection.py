"""`since`, `until` and `object` select the same attempts in `/log`, `/attempts` and `/rejections`."""

import asyncio
from functools import partial

import pytest

from ganger.api.log_stream import MEDIA_TYPE, stream_sse_events
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.cursors import make_cursor
from ganger.history.selection import object_event_positions
from support.objects.build import composite, group, node, pod
from support.running.api_world import GANGER_V1

ROUTES = ("log?type=GroupAttempted", "attempts?outcome=unschedulable", "rejections?order=oldest")


@pytest.fixture(autouse=True)
def rejected(api):
    """Return the positions at which a tree was rejected, an hour apart. A single Pod is rejected, too."""
    cluster = api.served.requests.cluster
    cluster.apply([composite("tree", 2), pod("single", gpu=99, namespace="lab")])
    for child in ("left", "right"):
        cluster.apply(
            [
                group(
                    child,
                    4,
                    parentCompositePodGroupName="tree",
                    workloadRef={"workloadName": "job", "templateName": child},
                )
            ]
        )
        cluster.apply([pod(f"{child}-{number}", gpu=8, group=child) for number in range(4)])
    for number in range(3):
        api.clock.advance_to(api.clock.now() + 3600 * SECOND)
        cluster.apply([node(f"n{number}", gpu=8)])
        api.settle()
    attempts = positions(api, "attempts?entity=cpg/tree")
    assert len(attempts) == 3
    return attempts


def positions(api, query):
    items = api.get(f"{GANGER_V1}/{query}")["items"]
    return sorted(each.get("event", each)["position"] for each in items)


@pytest.mark.parametrize("route", ROUTES)
def test_child_group_finds_the_attempts_of_its_tree_in_a_period(api, rejected, route):
    for name in ("cpg/tree", "pg/left", "default/right", "right"):
        assert positions(api, f"{route}&object={name}") == rejected
    of_child = f"{route}&object=pg/right"
    assert positions(api, f"{of_child}&since={rejected[1]}") == rejected[1:]
    assert positions(api, f"{of_child}&until={rejected[1]}") == rejected[:2]
    assert positions(api, f"{of_child}&since=90m&until=30m") == [rejected[1]]
    assert positions(api, f"{of_child}&since=1&after={rejected[1]}") == rejected[2:]
    assert positions(api, f"{route}&since={rejected[1]}&until={rejected[1]}") == [rejected[1]]


@pytest.mark.parametrize(
    ("query", "code"), [("since=soon", 400), ("since=3&until=2", 400), ("object=pg/no", 404)]
)
def test_routes_refuse_in_the_same_words(api, query, code):
    (refusal,) = {api.refused("GET", f"{GANGER_V1}/{route}&{query}") for route in ROUTES}
    assert refusal[0] == code


def test_log_is_paged_within_the_selection(api, rejected):
    assert positions(api, "log?since=2&until=4") == [2, 3, 4]
    assert api.get(f"{GANGER_V1}/log?until=4&limit=4")["next"] is None
    assert api.get(f"{GANGER_V1}/{ROUTES[0]}&object=pg/right&limit=2")["next"] == rejected[1]
    assert positions(api, "log?object=node/n1") == positions(api, "log?subject=node/n1")
    assert positions(api, "log?object=pg/left&subject=node/n1") == []


def test_stream_follows_an_object_and_has_no_end(api, rejected):
    cluster = api.served.cluster
    child = partial(object_event_positions, cluster, Ref("PodGroup", "default", "right"))

    async def first_frames():
        return await anext(stream_sse_events(cluster.log, api.served.tail, rejected[1], of_object=child))

    assert asyncio.run(first_frames()).startswith(
        b"id: %b\n" % make_cursor(cluster.log, rejected[2]).encode()
    )
    code, _, message = api.refused("GET", f"{GANGER_V1}/log?until=3", headers={"Accept": MEDIA_TYPE})
    assert (code, message) == (
        400,
        'until: Invalid value: "3": cannot be used with a stream, which has no end',
    )
