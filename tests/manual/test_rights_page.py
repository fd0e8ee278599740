"""docs/reference/rights.md has the rights that the access rules demand."""

from collections import defaultdict

from starlette.requests import Request

from ganger.api.access import PathRight
from ganger.api.auth.rules import OPEN_PATHS, READER_PATHS, access_rules_by_route
from support.manual.markdown import REFERENCE, table, with_generated

PAGE = REFERENCE / "rights.md"
SCOPES = {"path": " in the namespace", "query": " in the namespace of `?namespace=`, if given"}


def _rights(route, rule):
    """Yield the rights that `rule` demands of a sample request, as Markdown."""
    sample = {"kind": "podgroups", "namespace": "path"} if "{namespace}" in route else {"kind": "nodes"}
    for right in rule(Request({"type": "http", "path_params": sample, "query_string": b"namespace=query"})):
        if isinstance(right, PathRight):
            yield f"`{right.verb} {right.path}`"
        else:
            resource = f"{right.resource}/{right.subresource}".rstrip("/").replace(sample["kind"], "{kind}")
            yield f"`{right.verb} {resource}`{SCOPES.get(right.namespace, ' cluster-wide')}"


def _as_code(names):
    return ", ".join(f"`{name}`" for name in names)


def test_rights_page_is_up_to_date(golden_page):
    routes = defaultdict(list)
    for route, rule in sorted(access_rules_by_route().items(), key=lambda item: item[0].split()[1]):
        rights = "; ".join(_rights(route, rule))
        if not (rights and " /api" in route):  # the routes of objects are as in Kubernetes
            routes[rights or "any valid token"].append(route)
    routes["no token"] = sorted(OPEN_PATHS)
    rows = [(_as_code(names), rights) for rights, names in routes.items()]
    parts = {"routes": table(["route", "rights"], rows), "for every user": _as_code(sorted(READER_PATHS))}
    golden_page(PAGE, with_generated(PAGE, parts))
