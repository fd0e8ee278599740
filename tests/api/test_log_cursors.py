"""A follower of the log gets all events after its last id, or else 410."""

import json

import pytest

from ganger.api.log_stream import LogGrowthWaiter
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from support.objects.build import node, pod
from support.running.api_world import GANGER_V1, NODES, PODS, Api
from support.stores.restoring import backed_up

LOG = f"{GANGER_V1}/log"
STREAM = {"Accept": "text/event-stream"}


@pytest.fixture(autouse=True)
def _streams_end_at_the_head(monkeypatch):
    async def end(*_):
        monkeypatch.setattr(LogGrowthWaiter, "closed", True)

    monkeypatch.setattr(LogGrowthWaiter, "wait", end)


@pytest.fixture
def follow(monkeypatch):
    """Return the keys in a stream's events, and its last id."""

    def follow(api, query="", last_id=""):
        monkeypatch.setattr(LogGrowthWaiter, "closed", False)
        reply = api.client.get(f"{LOG}?{query}", headers=STREAM | {"Last-Event-ID": last_id})
        assert reply.status_code == 200, reply.text
        fields = [line.split(": ", 1) for line in reply.text.splitlines() if line]
        keys = [json.loads(text)["event"]["payload"]["key"] for name, text in fields if name == "data"]
        return keys, dict(fields)["id"]

    return follow


@pytest.mark.parametrize("query", ["", "type=NodeAdded", "after=3", "type=PodBound"])
@pytest.mark.parametrize("later", ["", "xy", "xyz"], ids=["shorter", "as long", "longer"])
def test_id_from_before_a_restore_gets_410(sqlite_store, sqlite_path, follow, query, later):
    api = Api(sqlite_store)
    api.post(NODES, node("kept"))
    with backed_up(str(sqlite_path)) as restore:
        _, kept_id = follow(api)
        api.post(NODES, node("lost-1"), node("lost-2"))
        _, lost_id = follow(api, query)
        api.clusters.close()
        restore()
    restored = Api(sqlite_store)
    restored.post(NODES, *map(node, later))
    code, _, message = restored.refused("GET", f"{LOG}?{query}", headers=STREAM | {"Last-Event-ID": lost_id})
    assert (code, "Last-Event-ID has expired: the log has another history" in message) == (410, True)
    assert restored.refused("GET", f"{LOG}?cursor={lost_id}")[0] == 410
    assert follow(restored, last_id=kept_id)[0] == list(later)
    restored.clusters.close()


def test_stream_goes_on_from_an_id_or_a_position(api, follow):
    api.post(NODES, node("a"))
    _, cursor = follow(api)
    api.post(NODES, node("b"), node("c"))
    starts = [("", cursor), ("after=2", cursor), (f"cursor={cursor}", ""), ("", "1"), ("after=1", "")]
    assert [follow(api, *each)[0] for each in starts] == [["b", "c"]] * len(starts)


def test_pages_go_on_from_an_id(api, follow):
    api.post(NODES, node("a"))
    _, cursor = follow(api)
    api.post(NODES, node("b"), node("c"))
    first = api.client.get(f"{LOG}?cursor={cursor}&limit=1", headers={"Accept": "application/x-ndjson"})
    rest = api.get(LOG + first.links["next"]["url"])
    assert [each["event"]["position"] for each in (first.json(), *rest["items"])] == [2, 3]


def test_age_in_since_does_not_pass_the_last_id(api, follow):
    api.post(NODES, node("a"))
    _, cursor = follow(api, "since=5s")
    api.post(NODES, node("b"))
    api.clock.advance_to(api.clock.now() + 60 * SECOND)
    api.post(NODES, node("c"))
    assert follow(api, "since=5s", cursor)[0] == ["b", "c"]


def test_idle_follower_with_a_filter_stays_ahead_of_a_prune(api, follow):
    api.post(NODES, node("a"))
    _, early = follow(api, "type=NodeAdded")
    api.post(PODS, pod("p"), pod("q"), pod("r"))
    _, late = follow(api, "type=NodeAdded", early)
    prune(api.served.cluster, 3)
    api.post(NODES, node("b"))
    assert api.refused("GET", LOG, headers=STREAM | {"Last-Event-ID": early})[0] == 410
    assert follow(api, "type=NodeAdded", late)[0] == ["b"]
