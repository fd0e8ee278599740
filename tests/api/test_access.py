"""Each request needs a valid token, and exactly the rights for what it asks."""

import re
from pathlib import Path

import pytest
from fastapi.routing import iter_route_contexts

from api_world import BOOK, PODS, Api
from build import pod
from ganger.api.auth.rules import OPEN_PATHS, access_rules
from tokens import bearer, require_tokens


def _guarded_routes(api: Api) -> list[tuple[str, str]]:
    return [
        (method, str(route.path))
        for route in iter_route_contexts(api.app.routes)
        for method in route.methods or ["without a method"]
        if route.path not in OPEN_PATHS and method != "HEAD"
    ]


def _filled(path: str) -> str:
    return re.sub(r"\{\w+\}", "1", path.replace("{kind}", "pods" if "{namespace}" in path else "nodes"))


def test_every_route_has_a_rule(api: Api) -> None:
    missing = {" ".join(route) for route in _guarded_routes(api)} - access_rules().keys()
    assert not missing, "add them to api/auth/rules.py and docs/access.md"


@pytest.mark.parametrize(
    "headers", [{}, bearer("foreign"), bearer("late")], ids=["none", "foreign", "expired"]
)
def test_every_route_needs_a_valid_token(api: Api, tmp_path: Path, headers: dict[str, str]) -> None:
    require_tokens(api, tmp_path, late={"namespaces": ["*"], "expires": "2001-01-01T00:00:00Z"})
    for method, path in _guarded_routes(api):
        reply = api.client.request(method, _filled(path), headers=headers)
        assert (reply.status_code, reply.headers["www-authenticate"]) == (401, "Bearer"), path


def test_present_deleted_and_unknown_objects_are_refused_alike(api: Api, tmp_path: Path) -> None:
    api.post(PODS, pod("gone"), pod("present"))
    before = api.served.cluster.position
    api.client.delete(f"{PODS}/gone").raise_for_status()
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, bob={"namespaces": ["b"]})
    own = f"{BOOK}/namespaces/default/po/NAME"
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
