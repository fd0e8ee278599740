"""Each option of a verb, and each media type, is followed or refused."""

import json

import pytest

from support.api_servers.real_api_server import has_pod_groups, needs_assets
from support.api_servers.shared_planes import shared_api_server
from support.objects.build import group, node, pod
from support.running.api_world import CORE, GROUPS, NODES, PODS, Api

PROTOBUF = "application/vnd.kubernetes.protobuf"
TABLE, METADATA, METADATA_LIST = (
    f"application/json;as={kind};g=meta.k8s.io;v=v1"
    for kind in ("Table", "PartialObjectMetadata", "PartialObjectMetadataList")
)
MERGE = {"Content-Type": "application/merge-patch+json"}

WITH_DEPENDENTS = [
    {"json": {"propagationPolicy": "Orphan"}},
    {"json": {"propagationPolicy": "Foreground"}},
    {"json": {"orphanDependents": True}},
    {"params": {"propagationPolicy": "Orphan"}},
    {"params": {"orphanDependents": "true"}, "json": {"gracePeriodSeconds": 0}},
]


def _owned_by(owner, manifest):
    reference = {key: owner[key] for key in ("apiVersion", "kind")}
    reference |= {key: owner["metadata"][key] for key in ("name", "uid")}
    manifest["metadata"]["ownerReferences"] = [reference]
    return manifest


def _names(api, path):
    return [each["metadata"]["name"] for each in api.get(path)["items"]]


@pytest.mark.parametrize("options", WITH_DEPENDENTS)
@pytest.mark.parametrize("path", [f"{PODS}/owner", PODS])
def test_orphan_and_foreground_are_refused_while_there_are_dependents(api: Api, path, options) -> None:
    _, owner = api.post(PODS, pod("other"), pod("owner"))
    api.post(GROUPS, _owned_by(owner, group("child", min_count=1)))

    code, _, message = api.refused("DELETE", path, **options)
    assert code == 400
    assert "there are dependent podgroups, and this server has no garbage collector" in message
    assert _names(api, PODS) == ["other", "owner"]
    assert api.client.request("DELETE", f"{PODS}/other", **options).status_code == 200

    api.client.patch(f"{GROUPS}/child", json={"metadata": {"ownerReferences": None}}, headers=MERGE)
    assert api.client.request("DELETE", path, **options).status_code == 200
    assert (_names(api, PODS), _names(api, GROUPS)) == ([], ["child"])


def test_system_class_is_protected_under_any_policy(api: Api) -> None:
    api.post(NODES, node("n"))
    path = "/apis/scheduling.k8s.io/v1/priorityclasses/system-node-critical?propagationPolicy=Orphan"
    assert api.refused("DELETE", path)[0] == 403


def test_cluster_wide_owner_has_dependents_in_namespaces(api: Api) -> None:
    (owner,) = api.post(NODES, node("n"))
    api.post(PODS, _owned_by(owner, pod("child")))
    assert api.refused("DELETE", f"{NODES}/n?propagationPolicy=Orphan")[0] == 400
    assert api.client.delete(f"{NODES}/n?propagationPolicy=Background").status_code == 200


@pytest.mark.parametrize(
    ("method", "rest", "body", "option"),
    [
        ("DELETE", "?limit=1", None, "limit"),
        ("DELETE", "?continue=x", None, "continue"),
        ("DELETE", "?resourceVersion=1&resourceVersionMatch=Exact", None, "resourceVersion"),
        ("DELETE", "?at=0", None, "at"),
        ("DELETE", "?shardSelector=x", None, "shardSelector"),
        ("DELETE", "/a?gracePeriodSeconds=0", {"gracePeriodSeconds": 9}, "gracePeriodSeconds"),
        ("GET", "?shardSelector=x", None, "shardSelector"),
        ("GET", "?watch=true&shardSelector=x", None, "shardSelector"),
        ("GET", "?watch=true&continue=x", None, "continue"),
        ("GET", "/a?watch=true", None, "watch"),
        ("PATCH", "/a?force=true", {"metadata": {"labels": {"a": "b"}}}, "force"),
    ],
)
def test_option_that_is_not_followed_is_refused_by_name(api: Api, method, rest, body, option) -> None:
    created = api.post(PODS, pod("a"), pod("b"))
    headers = MERGE if method == "PATCH" else {}
    code, _, message = api.refused(method, PODS + rest, json=body, headers=headers)
    assert (code, message.partition(":")[0]) == (400, option)
    assert api.get(PODS)["items"] == created


def test_options_that_cannot_change_the_result_are_accepted(api: Api) -> None:
    harmless = "pretty=true&timeout=32s&fieldManager=me"
    api.post(f"{PODS}?{harmless}", pod("a"))
    assert api.client.patch(f"{PODS}/a?{harmless}&force=False", json={}, headers=MERGE).status_code == 200
    assert api.client.delete(f"{PODS}?{harmless}&limit=0&continue=&timeoutSeconds=5").status_code == 200
    assert _names(api, PODS) == []


def test_watch_for_metadata_has_only_metadata_also_in_bookmarks(api: Api, monkeypatch) -> None:
    monkeypatch.setattr("ganger.api.kubernetes.watch_start.DEFAULT_TIMEOUT_S", 0.0)
    created = api.post(PODS, pod("a"), pod("b"))
    accept = {"Accept": f"{METADATA.replace('application/json', PROTOBUF)},{METADATA},application/json"}
    partial = {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1"}
    first, second = (partial | {"metadata": each["metadata"]} for each in created)

    def watched(query):
        lines = api.client.get(f"{PODS}?watch=true&{query}", headers=accept).text.splitlines()
        return [json.loads(line)["object"] for line in lines]

    assert watched(f"resourceVersion={first['metadata']['resourceVersion']}") == [second]
    *added, mark = watched(
        "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
    )
    assert added == [first, second]
    assert mark == partial | {"metadata": mark["metadata"]}
    assert mark["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}


def test_pages_and_events_can_be_listed_as_metadata(api: Api) -> None:
    created = api.post(PODS, pod("a"), pod("b"))
    api.settle()
    page = api.get(f"{PODS}?limit=1", Accept=METADATA_LIST)
    rest = api.get(f"{PODS}?continue={page['metadata']['continue']}", Accept=METADATA_LIST)
    items = page["items"] + rest["items"]
    assert [each["metadata"]["uid"] for each in items] == [each["metadata"]["uid"] for each in created]
    events = api.get(f"{CORE}/events", Accept=METADATA_LIST)["items"]
    assert events
    assert {tuple(each) for each in items + events} == {("kind", "apiVersion", "metadata")}


@pytest.mark.parametrize("accept", [PROTOBUF, "application/yaml", "application/json;q=0", "*/*;q=x", TABLE])
def test_request_whose_answer_is_not_accepted_changes_nothing(api: Api, accept) -> None:
    created = api.post(PODS, pod("a"))
    changed = pod("a", labels={"a": "b"})
    for method, path, body in [
        ("POST", PODS, pod("b")),
        ("PUT", f"{PODS}/a", changed),
        ("PATCH", f"{PODS}/a", changed),
        ("DELETE", f"{PODS}/a", None),
        ("DELETE", PODS, None),
        ("GET", CORE, None),
    ]:
        refusal = api.refused(method, path, json=body, headers={"Accept": accept})
        assert refusal == (
            406,
            "NotAcceptable",
            "only the following media types are accepted: application/json",
        )
    assert api.get(PODS)["items"] == created


ONLY_IF_CORRUPT = "ignoreStoreReadErrorWithClusterBreakingPotential"


@pytest.mark.parametrize("place", ["params", "json"])
def test_a_delete_of_a_corrupt_object_leaves_an_intact_one(api: Api, place) -> None:
    created = api.post(NODES, node("a"))
    assert api.refused("DELETE", f"{NODES}/a", **{place: {ONLY_IF_CORRUPT: True}})[:2] == (409, "Conflict")
    assert api.get(NODES)["items"] == created


ACCEPTS = [
    "",
    "text/html",
    "text/html,*/*;q=0.8",
    "application/json;stream=watch",
    "application/json;as=Table",
    "application/json;as=Other;g=meta.k8s.io;v=v1,application/json",
    f"text/html,{TABLE}",
    f"*/*,{TABLE}",
    f"application/json;q=0.5,{TABLE}",
    METADATA,
    METADATA_LIST,
]
REQUESTS = [
    *(("GET", rest, accept) for rest in ("", "/a") for accept in ACCEPTS),
    ("GET", "/a?includeObject=All", TABLE),
    ("GET", "?continue={token}&resourceVersion=1", "*/*"),
    ("GET", "?continue={token}&resourceVersion=0", "*/*"),
    *(
        ("DELETE", f"/a?dryRun=All&{query}", "*/*")
        for query in (
            "propagationPolicy=orphan",
            "propagationPolicy=Orphan&orphanDependents=true",
            "orphanDependents=false",
            "uid=another",
            "resourceVersion=99999",
            f"{ONLY_IF_CORRUPT}={str(has_pod_groups()).lower()}",  # before 1.37, the server ignores it
        )
    ),
]


@needs_assets
def test_codes_and_kinds_are_those_of_a_real_api_server(api: Api, tmp_path) -> None:
    def answers(server):
        server.post(NODES, node("a"), node("b"))
        token = server.client.get(f"{NODES}?limit=1").json()["metadata"]["continue"]
        found = {}
        for method, rest, accept in REQUESTS:
            reply = server.client.request(
                method, NODES + rest.format(token=token), headers={"Accept": accept}
            )
            found[method, rest, accept] = reply.status_code, reply.json()["kind"], reply.json()["apiVersion"]
        return found

    with shared_api_server(tmp_path) as real:
        assert answers(api) == answers(real)
