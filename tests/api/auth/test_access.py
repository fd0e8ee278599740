"""Each request needs a valid token, and exactly the rights for what it asks."""

import asyncio
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from fastapi.routing import iter_route_contexts
from fastapi.testclient import TestClient
from starlette.datastructures import Headers
from starlette.types import Message

from ganger.api.app import create_app
from ganger.api.auth.guard import RECHECK_US
from ganger.api.auth.rules import OPEN_PATHS, READ_ONLY_POSTS, access_rules_by_route
from ganger.store.errors import StoreError
from support.objects.build import node, pod
from support.running.api_world import GANGER_V1, NODES, PODS, Api
from support.running.tokens import bearer, require_tokens, write_tokens

ADMIN = {"namespaces": ["*"], "write": True}


def _guarded_routes(api: Api) -> list[tuple[str, str]]:
    return [
        (method, str(route.path))
        for route in iter_route_contexts(api.app.routes)
        for method in route.methods or ["without a method"]
        if route.path not in OPEN_PATHS and method != "HEAD"
    ]


def _example_path(path: str) -> str:
    return re.sub(r"\{\w+\}", "1", path.replace("{kind}", "pods" if "{namespace}" in path else "nodes"))


def test_every_guarded_route_has_an_access_rule(api: Api) -> None:
    missing = {" ".join(route) for route in _guarded_routes(api)} - access_rules_by_route().keys()
    assert not missing, "add them to api/auth/rules.py, and run `make docs`"


@pytest.mark.slow
@pytest.mark.parametrize(
    "headers", [{}, bearer("foreign"), bearer("late")], ids=["none", "foreign", "expired"]
)
def test_every_route_needs_a_valid_token(api: Api, tmp_path: Path, headers: dict[str, str]) -> None:
    require_tokens(api, tmp_path, late={"namespaces": ["*"], "expires": "2001-01-01T00:00:00Z"})
    for method, path in _guarded_routes(api):
        reply = api.client.request(method, _example_path(path), headers=headers)
        assert (reply.status_code, reply.headers["www-authenticate"]) == (401, "Bearer"), path


def test_403_is_identical_for_present_deleted_and_unknown_objects(api: Api, tmp_path: Path) -> None:
    api.post(PODS, pod("gone"), pod("present"))
    before = api.served.log.head().position
    api.client.delete(f"{PODS}/gone").raise_for_status()
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, bob={"namespaces": ["b"]})
    own = f"{GANGER_V1}/namespaces/default/po/NAME"
    for path, resource in [
        (f"{PODS}/NAME?at={before}", "pods"),
        (f"{own}/why", "pods/why"),
        (f"{own}/history", "pods/history"),
    ]:
        api.get(path.replace("NAME", "gone"), **bearer("ada"))
        text = f'User "bob" cannot get resource "{resource}" in API group "" in the namespace "default"'
        for name in ("gone", "present", "unknown"):
            refusal = api.refused("GET", path.replace("NAME", name), headers=bearer("bob"))
            assert refusal == (403, "Forbidden", f"forbidden: {text}")


def test_route_without_access_rule_returns_403_even_to_an_admin(api: Api, tmp_path: Path) -> None:
    require_tokens(api, tmp_path, admin=ADMIN)
    app = create_app(api.clusters, policy=api.app.state.policy)
    app.get("/new")(lambda: "secret")
    assert TestClient(app, "http://localhost").get("/new", headers=bearer("admin")).status_code == 403


@pytest.mark.slow
def test_tenant_gets_403_on_routes_of_other_namespaces_and_clusters(api: Api, tmp_path: Path) -> None:
    require_tokens(api, tmp_path, bob={"namespaces": ["b"], "write": True})
    for method, path in _guarded_routes(api):
        is_not_his = "/namespaces" in path or method != "GET" or path.endswith(("/pods", "/events", "/state"))
        prefix = "" if is_not_his else "/clusters/other"
        assert (
            api.client.request(method, prefix + _example_path(path), headers=bearer("bob")).status_code == 403
        ), path


def test_write_with_another_namespace_in_its_body_returns_400(api: Api, tmp_path: Path) -> None:
    api.post(PODS, pod("a"))
    require_tokens(api, tmp_path, ada={"namespaces": ["default"], "write": True})
    moved, before = pod("a") | {"metadata": {"name": "a", "namespace": "b"}}, api.served.log.head().position
    for method, path, form in [
        ("POST", "", "json"),
        ("PUT", "/a", "json"),
        ("PATCH", "/a", "merge-patch+json"),
    ]:
        headers = bearer("ada") | {"Content-Type": f"application/{form}"}
        assert api.refused(method, PODS + path, json=moved, headers=headers)[0] == 400
    assert api.served.log.head().position == before


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("by", ["token", "server", "server without tokens"])
def test_read_only_token_or_server_returns_403_for_every_write(api: Api, tmp_path: Path, by: str) -> None:
    api.post(PODS, pod("a"))
    if by != "server without tokens":
        require_tokens(api, tmp_path, ada={"namespaces": ["*"], "clusters": ["*"], "write": by == "server"})
    api.app.state.policy = replace(api.app.state.policy, read_only=by != "token")
    api.client.headers.update(bearer("ada"))
    for method, path in _guarded_routes(api):
        if method != "GET":
            code = api.client.request(method, _example_path(path), json={}).status_code
            assert code == (200 if path in READ_ONLY_POSTS else 403), path
    assert api.refused("POST", f"{GANGER_V1}/whatif", json={"save": "fork"})[0] == 403


def test_token_can_read_list_and_save_only_its_allowed_clusters(api: Api, tmp_path: Path) -> None:
    for cluster in ("default", "stage", "stage-hidden"):
        api.post(f"/clusters/{cluster}{PODS}", pod("a"))
    require_tokens(api, tmp_path, ada=ADMIN | {"clusters": ["default", "stage", "fork"]})
    api.client.headers.update(bearer("ada"))
    api.get(f"/clusters/stage{PODS}/a")
    assert api.refused("GET", f"/clusters/stage-hidden{PODS}/a")[0] == 403
    for page in ("/ui/clusters", "/ui/find?object=stag"):
        assert set(re.findall(r"/clusters/(stage[\w-]*)", api.client.get(page).text)) == {"stage"}
    saved = [api.client.post(f"{GANGER_V1}/whatif", json={"save": name}) for name in ("fork", "other")]
    assert [reply.status_code for reply in saved] == [200, 403]


def test_log_records_authenticated_actor_with_a_user_prefix(api: Api, tmp_path: Path) -> None:
    require_tokens(api, tmp_path, scheduler=ADMIN)
    api.client.headers.update(bearer("scheduler"))
    api.post(NODES, node("n"))
    api.post(f"{PODS}?fieldValidation=Warn", pod("a"), pod("b"))
    api.client.delete(f"{PODS}/b").raise_for_status()
    assert {each["event"]["actor"] for each in api.get(f"{GANGER_V1}/log")["items"]} == {"user:scheduler"}


def test_unauthenticated_routes_reveal_no_cluster_names(api: Api, tmp_path: Path) -> None:
    require_tokens(api, tmp_path)
    assert api.client.get("/readyz").text == "ok"
    api.clusters.store.change_feed.failure = StoreError("of the cluster default")
    assert api.client.get("/readyz").status_code == 503
    for path in map(_example_path, OPEN_PATHS):
        own, unknown = (api.client.get(f"/clusters/{name}{path}?at=yesterday") for name in ("default", "x"))
        assert own.status_code == unknown.status_code
        assert path.endswith(".css") or "default" not in api.client.get(path).text


@pytest.mark.parametrize("lost", [{"expires": "2001-01-01T00:00:00Z"}, {"namespaces": ["b"]}], ids=str)
@pytest.mark.parametrize(("path", "query"), [(PODS, b"watch=1"), (f"{GANGER_V1}/log", b"")])
def test_watch_and_log_streams_end_when_the_token_loses_access(
    api: Api, tmp_path: Path, path: str, query: bytes, lost: dict[str, Any]
) -> None:
    api.post(PODS, pod("pod-1"))
    require_tokens(api, tmp_path, ada=ADMIN)
    sent: list[bytes] = []

    async def send(message: Message) -> None:
        for number in re.findall(rb"pod-(\d)", message.get("body", b""))[:1]:
            sent.append(number)
            if number == b"2":
                write_tokens(tmp_path, ada=ADMIN | lost)
            api.clock.advance_to(api.clock.now() + RECHECK_US)
            api.served.requests.cluster.apply([pod(f"pod-{int(number) + 1}")])

    headers = Headers(bearer("ada") | {"Host": "localhost", "Accept": "text/event-stream, */*"}).raw
    scope = {"type": "http", "method": "GET", "path": path, "query_string": query, "headers": headers}
    asyncio.run(asyncio.wait_for(api.app(scope, asyncio.Queue[Message]().get, send), 30))
    assert sent == [b"1", b"2"]


@pytest.mark.parametrize("route", ["log", "export"])
def test_lines_have_no_normal_end_if_the_token_expires(
    api: Api, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, route: str
) -> None:
    monkeypatch.setattr("ganger.api.line_streams.CHUNK_BYTES", 1)
    api.post(PODS, pod("a"), pod("b"))
    require_tokens(api, tmp_path, ada=ADMIN)
    has_more: list[bool] = []

    async def send(message: Message) -> None:
        if "body" in message:
            has_more.append(message.get("more_body", False))
            write_tokens(tmp_path, ada=ADMIN | {"expires": "2001-01-01T00:00:00Z"})
            api.clock.advance_to(api.clock.now() + RECHECK_US)

    headers = Headers(bearer("ada") | {"Host": "localhost", "Accept": "application/x-ndjson"}).raw
    scope = {
        "type": "http",
        "method": "GET",
        "path": f"{GANGER_V1}/{route}",
        "query_string": b"",
        "headers": headers,
    }
    asyncio.run(asyncio.wait_for(api.app(scope, asyncio.Queue[Message]().get, send), 30))
    assert has_more == [True]
