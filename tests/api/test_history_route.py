"""The history of a gang that waited long: by type, newest first, from a position, and as a story."""

import pytest

from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.times import SECOND
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, GROUPS, Api
from support.running.tokens import bearer, require_tokens

HISTORY = f"{GANGER_V1}/namespaces/default/podgroups/big/history"


def _wait(api, seconds):
    Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + seconds * SECOND)


@pytest.fixture
def waited(api: Api) -> Api:
    """120 Pods come at once. Three attempts end alike, a fourth differs, and the fifth binds them."""
    cluster = api.served.requests.cluster
    holders = [pod(f"zz{each}", cpu="1", node="n1", namespace="other") for each in range(3)]
    cluster.apply([node("n1", cpu="120", pods=200), *holders])
    cluster.apply([group("big", 120), *(pod(f"big-{each}", cpu="1", group="big") for each in range(120))])
    for _ in range(2):
        _wait(api, 30)
        cluster.delete([(POD, "other/zz0")], grace=0)
        cluster.apply(holders[:1])
    for gone in (["zz0"], ["zz1", "zz2"]):
        _wait(api, 30)
        cluster.delete([(POD, f"other/{each}") for each in gone], grace=0)
    _wait(api, 30)
    return api


def _pages(api, query, cursor="after"):
    page = api.get(f"{HISTORY}?{query}")
    items = page["items"]
    while page["next"] is not None:
        page = api.get(f"{HISTORY}?{query}&{cursor}={page['next']}")
        items += page["items"]
    return items


@pytest.mark.slow
def test_story_view_groups_events_and_explains_the_wait_on_page_one(waited):
    page = waited.get(f"{HISTORY}?view=story")
    assert [(each["type"], each["count"], "findings" in each) for each in page["items"]] == [
        ("PodGroupAdded", 1, False),
        ("PodAdded", 120, False),
        ("GroupAttempted", 4, True),
        ("PodBound", 120, False),
    ]
    _, created, first, bound = page["items"]
    assert (created["text"], bound["text"]) == ("120 Pods were created", "120 Pods were bound to n1")
    summary = first["findings"][0]["summary"]
    assert {"120", "117"} <= set(summary.split())
    assert summary == page["life"]["periods"][0]["cause"]["summary"]
    assert page["summary"].endswith("waited 2m, and has run for at least 30s")
    assert first["text"].startswith("waited 2m")
    for fact in (
        summary,
        "4 rejections",
        "2 later jobs",
        "Pod other/zz1 used the needed resources longest (2m)",
        "it started after Pod other/zz1 and 1 more freed capacity",
    ):
        assert fact in first["text"]
    assert "; in its way: Pods other/zz1, other/zz2; overtaken by Pod other/zz0" in first["details"]
    assert "Insufficient cpu" in first["details"]
    assert first["message"] == "0/1 nodes are available: 1 Insufficient cpu."
    then = waited.get(HISTORY.replace("history", f"why?deadline=0&at={first['position']}"))
    for cause, with_outlook in zip(first["findings"], then["findings"], strict=True):
        assert (cause["code"], cause["status"]) == (with_outlook["code"], with_outlook["status"])
        assert (cause["shortage"], cause["clauses"]) == (with_outlook["shortage"], with_outlook["clauses"])
    blamed = waited.get(HISTORY.replace("history", f"why?at={first['position']}"))["changes"]
    assert sorted(each["position"] for each in blamed) == [2, 3, 4]
    assert page["next"] is None


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(("view", "limit"), [("", 50), ("&view=story", 2)])
@pytest.mark.parametrize("types", [(), ("GroupAttempted", "PodBound")])
def test_history_pages_add_up_to_the_full_history_in_both_orders(waited, view, limit, types):
    whole = waited.get(f"{HISTORY}?limit=1000{view}")["items"]
    asked = [each for each in whole if not types or each.get("event", each)["type"] in types]
    query = f"limit={limit}{view}" + "".join(f"&type={each}" for each in types)
    assert _pages(waited, query) == asked
    assert _pages(waited, f"{query}&order=newest", "before") == asked[::-1]


def test_position_bounds_select_exactly_among_events_with_one_timestamp(waited):
    events = waited.get(f"{HISTORY}?since=20&until=22")["items"]
    assert [each["event"]["position"] for each in events] == [20, 21, 22]
    (item,) = waited.get(f"{HISTORY}?since=20&at=22&view=story")["items"]
    assert (item["position"], item["text"]) == (20, "3 Pods were created")


@pytest.mark.slow
def test_a_gang_that_was_preempted_twenty_times_has_a_short_story(api):
    cluster = api.served.requests.cluster
    high = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "high"},
        "value": 9,
    }
    cluster.apply([node("n1", cpu="1"), high, group("big", 1)])
    for each in range(20):
        cluster.apply([pod(f"big-{each}", cpu="1", group="big")])
        _wait(api, 60)
        cluster.delete([(POD, f"default/urgent-{each - 1}")] if each else [], grace=0)
        _wait(api, 60)
        cluster.apply([pod(f"urgent-{each}", cpu="1", priorityClassName="high")])
        _wait(api, 60)
    texts = [each["text"] for each in api.get(f"{HISTORY}?view=story")["items"]]
    assert len(texts) <= 11
    assert any(each.startswith("19 Pods were preempted by Pod/default/urgent-0, ") for each in texts)
    assert any(each.startswith("waited 18 times") and "18m in total" in each for each in texts)
    assert "urgent-19" in texts[-2]


@pytest.mark.slow
def test_history_separates_recreated_objects_of_the_same_name_by_uid(api):
    cluster, uids = api.served.requests.cluster, []
    for _ in range(3):
        cluster.apply([group("big", 2), pod("a", group="big")])
        uids.append(api.get(f"{GROUPS}/big")["metadata"]["uid"])
        _wait(api, 60)
        cluster.delete([(POD, "default/a"), (POD_GROUP, "default/big")], grace=0)
    page = api.get(f"{HISTORY}?view=story")
    life = [
        "created: gang, minCount 2",
        "Pod a created; waited 1m. Cause at the time: it needs 2 Pods, and only 1 exists",
        "Pod a deleted",
        "deleted",
    ]
    assert [(each["uid"], each["text"]) for each in page["items"]] == [
        (u, text) for u in uids for text in life
    ]
    assert page["summary"].endswith("waited 1m, and never started. It is the last of 3 with this name")
    assert _pages(api, "view=story&limit=3") == page["items"]
    assert _pages(api, "view=story&limit=3&order=newest", "before") == page["items"][::-1]
    second = _pages(api, f"view=story&uid={uids[1]}")
    assert second[1].pop("briefWait").startswith("began to wait")  # its own summary has the length
    assert second == page["items"][4:8]
    assert _pages(api, f"limit=3&uid={uids[1]}") == _pages(api, "")[4:8]
    code, _, message = api.refused("GET", f"{HISTORY}?uid=none-such")
    assert code == 404
    assert 'uid "none-such" not found' in message
    assert uids[2] in message


@pytest.mark.parametrize("order", ["oldest", "newest"])
def test_the_etag_of_a_page_changes_with_a_new_event(api, order):
    api.served.requests.cluster.apply([group("big", 2)])
    tag = api.client.get(f"{HISTORY}?order={order}").headers["etag"]
    api.served.requests.cluster.apply([pod("a", group="big")])
    assert api.client.get(f"{HISTORY}?order={order}", headers={"if-none-match": tag}).status_code == 200


def test_the_etag_of_a_full_page_changes_when_a_next_page_begins(api):
    api.served.requests.cluster.apply([group("big", 2)])
    tag = api.client.get(f"{HISTORY}?limit=1").headers["etag"]
    assert api.client.get(f"{HISTORY}?limit=1", headers={"if-none-match": tag}).status_code == 304
    api.served.requests.cluster.apply([pod("a", group="big")])
    assert api.get(f"{HISTORY}?limit=1", **{"if-none-match": tag})["next"] is not None


@pytest.mark.parametrize(
    "query",
    [
        "type=PodCreated",
        "order=latest",
        "view=tale",
        "before=0",
        pytest.param(f"since={'9' * 5000}&view=story", id="more digits than int() reads"),
    ],
)
def test_invalid_history_query_returns_400_naming_the_parameter(api, query):
    api.served.requests.cluster.apply([group("big", 1)])
    code, _, message = api.refused("GET", f"{HISTORY}?{query}")
    assert code == 400
    assert query.partition("=")[0] in message


def test_a_tenant_gets_no_name_of_another_namespace(waited, tmp_path):
    waited.served.requests.cluster.apply(
        [pod("zzwaits", cpu="500", namespace="other"), pod("mine", cpu="500")]
    )
    _wait(waited, 1)
    require_tokens(waited, tmp_path, ada={"namespaces": ["default"]}, root={"namespaces": ["*"]})
    for url in (f"{GANGER_V1}/nodes/n1/history?view=story", f"{GANGER_V1}/why"):
        assert "zz" in str(waited.get(url, **bearer("root")))
        assert "zz" not in str(waited.get(url, **bearer("ada")))
    assert "zz" not in str(waited.get(f"{HISTORY}?view=story", **bearer("ada")))
    jobs = waited.get(f"{GANGER_V1}/why", **bearer("ada"))
    assert [each["job"]["name"] for each in jobs["items"]] == ["mine"]
    assert jobs["lacks"] == ["the answer covers only the namespaces in which you may list Pods"]
    assert waited.refused("GET", f"{GANGER_V1}/why?namespace=other", headers=bearer("ada"))[0] == 403


def test_if_none_match_with_a_star_matches_any_page(api):
    api.served.requests.cluster.apply([group("big", 2)])
    assert api.client.get(HISTORY, headers={"if-none-match": "*"}).status_code == 304


def test_only_a_period_that_has_not_begun_gets_a_note(api):
    api.served.requests.cluster.apply([group("big", 2)])
    assert api.get(f"{HISTORY}?view=entries&since=2026-01-01T00:00:00Z")["notes"] == []
    for view in ("entries", "story"):
        (note,) = api.get(f"{HISTORY}?view={view}&since=2036-01-01T00:00:00Z")["notes"]
        assert note.startswith("The period begins in the future")
