"""The route of rejections: its items, bad input, pruned periods and tenants."""

from types import SimpleNamespace

import pytest

from ganger.api.access import AccessPolicy, PathRight, list_pods_right
from ganger.exporting.retention import prune
from support.objects.build import node, pod
from support.running.advising import NO_CPU, Advising, refused
from support.running.api_world import GANGER_V1
from support.running.tokens import bearer, require_tokens

ROUTE = f"{GANGER_V1}/rejections"


@pytest.fixture(autouse=True)
def record(sqlite_store, api):
    recorder = Advising(sqlite_store, node("n1"))
    recorder.see(refused(pod("ours", cpu="9")))
    recorder.see(refused(pod("theirs", namespace="lab"), "0/1 nodes are available: 1 Too many pods."))
    api.served.cluster.refresh()
    return recorder


def test_page_has_readable_items_and_leads_to_the_next_page(api):
    page = api.get(f"{ROUTE}?limit=1")
    assert page["items"] == [
        {
            "position": page["next"],
            "time": "2026-01-01T00:00:03.000000Z",
            "namespace": "default",
            "gang": "Pod/default/ours",
            "scheduler": "default-scheduler",
            "outcome": "unschedulable",
            "reasons": ["Insufficient cpu"],
            "message": NO_CPU,
            "stage": "scheduling",
            "fitted": 0,
            "members": 1,
            "minimum": 1,
            "history": f"{GANGER_V1}/namespaces/default/pods/ours/history",
        }
    ]
    assert page["notes"] == []
    last_page = api.get(f"{ROUTE}?limit=1&after={page['next']}")
    assert [each["gang"] for each in last_page["items"]] == ["Pod/lab/theirs"]
    assert last_page == api.get(f"{ROUTE}?object=po/theirs&namespace=lab&reason=too many pods")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("query", "code", "message"),
    [
        ("by=node", 400, 'by: Invalid value: "node": must be one of reason, namespace, gang'),
        ("stage=quota", 400, 'stage: Invalid value: "quota": must be one of queue, creation, scheduling'),
        ("since=1h&until=2h", 400, 'since: Invalid value: "1h": must be at or before until, which is 2h'),
        ("since=2&until=1", 400, "must be at or before until"),
        ("object=a/b/c/d", 400, "must be NAME, KIND/NAME, NAMESPACE/NAME or KIND/NAMESPACE/NAME"),
        ("object=node/n1", 400, "must be a Pod, a PodGroup, a CompositePodGroup or a job"),
        ("object=pod/missing", 404, '"missing" not found'),
        ("after=999", 410, "is in the future"),
    ],
)
def test_bad_input_is_refused_with_its_rule(api, query, code, message):
    actual_code, _, actual_message = api.refused("GET", f"{ROUTE}?{query}")
    assert actual_code == code
    assert message in actual_message


def test_pruned_period_says_so(api, record):
    ours, theirs = api.get(ROUTE)["items"]
    prune(record.cluster, theirs["position"] - 1)
    for query in ("", "by=reason", "since=1", f"since={ours['time']}"):
        assert "were pruned" in api.get(f"{ROUTE}?{query}")["notes"][0]
    assert api.get(f"{ROUTE}?since={theirs['time']}")["notes"] == []
    for until in (ours["position"], "1h"):
        code, _, message = api.refused("GET", f"{ROUTE}?until={until}")
        assert code == 410
        assert "was pruned: the log begins after position" in message


def test_period_after_the_log_says_when_the_log_ends(api):
    page = api.get(f"{ROUTE}?since=2026-02-01T00:00:00Z")
    assert page["items"] == []
    assert page["notes"][0] == "The log ends before this period, at 2026-01-01T00:00:06Z."


def test_reader_of_one_namespace_gets_only_its_items_and_counts(api, tmp_path):
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})
    page = api.get(f"{ROUTE}?limit=1", **bearer("ada"))
    assert [each["gang"] for each in page["items"]] == ["Pod/default/ours"]
    assert page["next"] is None
    counts = api.get(f"{ROUTE}?by=reason", **bearer("ada"))
    assert counts["items"] == [{"name": "Insufficient cpu", "rejections": 1, "gangs": 1}]
    assert (counts["rejections"], counts["gangs"]) == (1, 1)
    assert "in which you may list Pods" in counts["notes"][0]
    for query in ("namespace=lab", "object=pod/lab/theirs", "object=job/lab/missing"):
        assert api.refused("GET", f"{ROUTE}?{query}", headers=bearer("ada"))[0] == 403


@pytest.mark.parametrize("prefix", ["", "/clusters/default"])
def test_item_links_to_its_history(api, prefix):
    item = api.get(f"{prefix}{ROUTE}")["items"][0]
    assert item["history"].startswith(f"{prefix}{GANGER_V1}/")
    assert item["position"] in [each["event"]["position"] for each in api.get(item["history"])["items"]]


def test_rejections_past_the_deadline_stay_in_lists_and_counts(api):
    page = api.get(f"{ROUTE}?cause=scheduling.taints&deadline=0")
    assert [each["cause"] for each in page["items"]] == [None, None]
    assert "not examined before the deadline" in page["notes"][0]
    for by in ("cause", "job"):
        counts = api.get(f"{ROUTE}?by={by}&deadline=0")
        assert counts["items"] == [{"name": "not examined", "rejections": 2, "gangs": 2}]
        assert "jobs" not in counts


def test_tenant_gets_the_cause_that_why_gives_it(api, tmp_path):
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})
    (item,) = api.get(f"{ROUTE}?explain=true", **bearer("ada"))["items"]
    cause = item["cause"]
    why = api.get(f"{item['history'].removesuffix('history')}why?at={cause['position']}", **bearer("ada"))
    main = why["findings"][0]
    assert (cause["code"], cause["outlook"], cause["summary"]) == (
        main["code"],
        why["outlook"],
        main["summary"],
    )
    (count,) = api.get(f"{ROUTE}?by=cause", **bearer("ada"))["items"]
    assert count == {
        "name": main["code"],
        "rejections": 1,
        "gangs": 1,
        "jobs": 1,
        "stuck": 1,
        "example": item,
    }


def test_user_who_may_not_ask_why_gets_no_cause_even_from_the_cache(api):
    assert api.get(f"{ROUTE}?explain=true")["items"][0]["cause"]
    rights = {PathRight("get", ROUTE), list_pods_right("default")}
    account = SimpleNamespace(user="ada", has_right=rights.__contains__, can_access_cluster=lambda _: True)
    api.app.state.policy = AccessPolicy(SimpleNamespace(authenticate=lambda _: account))

    page = api.get(f"{ROUTE}?cause=scheduling.taints", **bearer("ada"))

    assert [each["cause"] for each in page["items"]] == [None]
    assert "you may not ask `why`" in page["notes"][0]


@pytest.mark.parametrize(
    ("query", "note"),
    [
        ("namespace=labs", "Other namespaces have rejections: lab, default."),
        ("namespace=default&cause=resources", "The rejections have other causes: scheduling.resources."),
        ("until=2025-12-31", "The period ends at 2025-12-31T00:00:00Z, before the log begins at 2026"),
    ],
)
def test_empty_answer_says_where_rejections_are(api, query, note):
    assert api.get(f"{ROUTE}?{query}")["notes"][0].startswith(note)


def test_empty_answer_names_no_hidden_namespace(api, tmp_path):
    require_tokens(api, tmp_path, ada={"namespaces": ["default", "empty"]})
    notes = api.get(f"{ROUTE}?namespace=empty", **bearer("ada"))["notes"]
    assert notes[0] == "Other namespaces have rejections: default."
