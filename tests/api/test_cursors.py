"""A follower gets all that came after its place in the log, or else 410."""

from contextlib import closing

import pytest

from ganger.exporting.retention import prune
from ganger.store.engine import open_store
from support.objects.build import node, pod
from support.running.advising import Advising, refused
from support.running.api_world import GANGER_V1, Api
from support.running.tokens import bearer, require_tokens

REJECTIONS = f"{GANGER_V1}/rejections"
HISTORY = f"{GANGER_V1}/namespaces/default/pods/old/history"


def reject(record, *names):
    for name in names:
        record.see(refused(pod(name, cpu="9")))


def gangs(page):
    return [each["gang"].rpartition("/")[2] for each in page["items"]]


def status(api, path):
    return api.client.get(path).status_code


@pytest.fixture
def record(sqlite_store, api):
    recorder = Advising(sqlite_store, node("n1"))
    reject(recorder, "old", "a", "b")
    api.served.cluster.refresh()
    return recorder


def test_cursor_goes_on_after_a_page_and_after_the_end(api, record, sqlite_store):
    first = api.get(f"{REJECTIONS}?limit=1")
    rest = api.get(f"{REJECTIONS}?cursor={first['cursor']}")
    idle = api.get(f"{REJECTIONS}?cursor={rest['cursor']}")
    assert (gangs(first), gangs(rest), gangs(idle)) == (["old"], ["a", "b"], [])
    reject(record, "c")
    other_server = Api(sqlite_store)
    assert gangs(other_server.get(f"{REJECTIONS}?cursor={idle['cursor']}")) == ["c"]
    other_server.clusters.close()


@pytest.mark.parametrize("end", ["until={}", "before={}", "order=newest&limit=1&until={}"])
def test_cursor_of_a_period_goes_on_after_its_end(api, record, end):
    second = api.get(REJECTIONS)["items"][1]["position"]
    page = api.get(f"{REJECTIONS}?{end.format(second + end.startswith('before'))}")
    assert gangs(api.get(f"{REJECTIONS}?cursor={page['cursor']}")) == ["b"]


def test_tenant_can_follow(api, record, tmp_path):
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})
    cursor = api.get(f"{REJECTIONS}?limit=2", **bearer("ada"))["cursor"]
    assert gangs(api.get(f"{REJECTIONS}?cursor={cursor}", **bearer("ada"))) == ["b"]


def test_only_a_prune_past_a_cursor_ends_it(api, record):
    early, late = (api.get(f"{REJECTIONS}{query}")["cursor"] for query in ("?limit=1", ""))
    reject(record, "c", "d")
    prune(record.cluster, api.get(REJECTIONS)["items"][2]["position"] + 1)
    code, _, message = api.refused("GET", f"{REJECTIONS}?cursor={early}")
    assert (code, "was pruned" in message) == (410, True)
    assert gangs(api.get(f"{REJECTIONS}?cursor={late}")) == ["c", "d"]


@pytest.mark.parametrize("names", [["old"], ["old", "x", "y", "z"]])
def test_cursor_of_another_history_is_refused(api, record, tmp_path, names):
    shared, lost = (api.get(f"{REJECTIONS}{query}")["cursor"] for query in ("?limit=1", ""))
    with closing(open_store(str(tmp_path / "restored.db"), create=True)) as store:
        reject(Advising(store, node("n1")), *names)
        restored = Api(store)
        code, _, message = restored.refused("GET", f"{REJECTIONS}?cursor={lost}")
        assert (code, "another history" in message) == (410, True)
        assert gangs(restored.get(f"{REJECTIONS}?cursor={shared}")) == names[1:]
        restored.clusters.close()


@pytest.mark.parametrize(
    "query", ["cursor=7", "cursor=aaaaaaaa", "cursor=ü", "cursor=" + "7" * 48, "after=1&cursor={}"]
)
def test_text_that_is_no_cursor_is_refused(api, record, query):
    assert status(api, f"{REJECTIONS}?{query.format(api.get(REJECTIONS)['cursor'])}") == 400


@pytest.mark.parametrize(
    "route",
    [
        f"{REJECTIONS}?",
        f"{REJECTIONS}?by=reason&",
        f"{GANGER_V1}/attempts?",
        f"{GANGER_V1}/log?",
        f"{HISTORY}?",
        f"{HISTORY}?view=entries&",
        f"{HISTORY}?view=story&",
    ],
)
def test_pruned_position_is_gone(api, record, route):
    prune(record.cluster, api.get(REJECTIONS)["items"][-1]["position"] - 1)
    begins = record.cluster.log.position_before_start()
    assert [status(api, f"{route}after={each}") for each in (0, 1, begins)] == [200, 410, 200]
    if "/log" not in route:
        assert status(api, f"{route}after=1&since={begins + 1}") == 200


@pytest.mark.parametrize("view", ["", "&view=entries", "&view=story"])
def test_pages_lead_through_the_events_that_a_prune_has_kept(api, record, view):
    prune(record.cluster, api.get(REJECTIONS)["items"][-1]["position"] - 1)
    pages = [api.get(f"{HISTORY}?limit=1{view}")]
    while pages[-1]["next"]:
        pages.append(api.get(f"{HISTORY}?limit=1{view}&after={pages[-1]['next']}"))
    assert [item for page in pages for item in page["items"]] == api.get(f"{HISTORY}?{view}")["items"]
    assert pages[0]["next"] < record.cluster.log.position_before_start()
    assert "were pruned" in pages[1]["notes"][0]
