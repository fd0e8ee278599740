"""The rights that each route needs. A route without a rule is refused. `make docs` lists them.

A rule reads only the request, never the cluster. So deleted objects and past moments are checked like all
others, and a refusal does not reveal whether an object exists.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from starlette.requests import Request

from ganger.api.access import PathRight, ResourceRight, Right, job_rights, list_pods_right
from ganger.api.kubernetes.reading import ListQuery
from ganger.api.kubernetes.resource import Resource, stored_and_event_resources
from ganger.api.subjects import parse_path_kind
from ganger.domain.kube.kinds import NAMESPACE, Kind, find_kind
from ganger.history.lookup.recorded_kinds import find_recorded_kind

AccessRule = Callable[[Request], Sequence[Right]]

_API_ROOT: Final = "/ganger/v1"
_IN_NAMESPACE: Final = "namespaces/{namespace}/{kind}/{name}"
UI_RIGHT: Final = PathRight("get", "/ui")

OPEN_PATHS: Final = frozenset(
    "/livez /readyz /healthz /ui/style.css /ui/icon.svg /ui/scripts/{file} /ui/sign-in /ui/sign-out "
    "/docs/{file}".split()
)
"""The routes that need no token."""

READ_ONLY_POSTS: Final = frozenset({f"{_API_ROOT}/whatif", f"{_API_ROOT}/replay"})
"""The routes that change nothing, although their method is POST."""

READER_PATHS: Final = (
    UI_RIGHT.path,
    *(
        f"{_API_ROOT}/{name}"
        for name in (
            "queue quota report timeline attempts rejections periods changes diff log config why".split()
        )
    ),
)
"""The non-resource URLs for readers of single namespaces. Their answers name only what the user sees."""

_DISCOVERY: Final = (
    "/version /api /api/v1 /apis /apis/{group} /apis/{group}/{version} /openapi/v2 /openapi/v3 "
    "/openapi/v3/api/{version} /openapi/v3/apis/{group}/{version} /openapi.json /docs /ganger/v1"
).split()


def access_rules_by_route() -> Mapping[str, AccessRule]:
    """The rules by method and path of their routes, such as `GET /ui/{kind}`."""
    log = _rule_with_fixed_rights(PathRight("get", f"{_API_ROOT}/log"))
    changes_page = _rule_with_fixed_rights(UI_RIGHT, PathRight("get", f"{_API_ROOT}/changes"))
    return {
        **{f"GET {path}": _rule_with_fixed_rights() for path in _DISCOVERY},
        **{
            route: rule
            for resource in stored_and_event_resources()
            for route, rule in _routes_and_rules_of(resource)
        },
        **{
            f"GET {path}": _rule_with_fixed_rights(PathRight("get", path))
            for path in (*READER_PATHS, "/metrics")
        },
        **{
            f"GET {_API_ROOT}/{place}/{subresource}": partial(_subresource_rights, [subresource])
            for place in (_IN_NAMESPACE, "{kind}/{name}")
            for subresource in ("why", "history", "map", "whatif")
        },
        **{
            f"GET {_API_ROOT}/{name}": partial(_path_and_namespace_rights, name)
            for name in ("why", "report", "rejections", "periods")
        },
        **{
            f"GET {_API_ROOT}/{_IN_NAMESPACE}/{each}": partial(_job_or_object_rights, [each])
            for each in ("why", "history")
        },
        f"GET {_API_ROOT}/{_IN_NAMESPACE}/rejections": partial(_job_or_object_rights, ["history"]),
        f"GET {_API_ROOT}/find": partial(_path_and_namespace_rights, "why"),
        f"GET {_API_ROOT}/log/head": log,
        f"GET {_API_ROOT}/log/{{position}}": log,
        f"GET {_API_ROOT}/attempts/{{position}}": _rule_with_fixed_rights(
            PathRight("get", f"{_API_ROOT}/attempts")
        ),
        f"GET {_API_ROOT}/state": _rule_with_fixed_rights(
            PathRight("get", f"{_API_ROOT}/state"), list_pods_right()
        ),
        f"GET {_API_ROOT}/disagreements": _rule_with_fixed_rights(
            PathRight("get", f"{_API_ROOT}/disagreements"), list_pods_right()
        ),
        f"GET {_API_ROOT}/export": _rule_with_fixed_rights(
            list_pods_right(), PathRight("get", f"{_API_ROOT}/export")
        ),
        f"PUT {_API_ROOT}/config": _rule_with_fixed_rights(PathRight("put", f"{_API_ROOT}/config")),
        f"POST {_API_ROOT}/replay": _rule_with_fixed_rights(
            PathRight("post", f"{_API_ROOT}/replay"), list_pods_right()
        ),
        f"POST {_API_ROOT}/whatif": _rule_with_fixed_rights(
            ResourceRight("create", "pods", subresource="whatif"), list_pods_right()
        ),
        **{f"GET {path}": _rule_with_fixed_rights(UI_RIGHT) for path in ("/", "/ui/clusters", "/ui/find")},
        "GET /ui": lambda request: [UI_RIGHT, *_queried_namespace_rights(request)],
        "GET /ui/decisions": lambda request: [UI_RIGHT, *_queried_namespace_rights(request)],
        "GET /ui/why": lambda request: [UI_RIGHT, *_path_and_namespace_rights("why", request)],
        "GET /ui/report": lambda request: [UI_RIGHT, *_path_and_namespace_rights("report", request)],
        "GET /ui/report.csv": lambda request: [UI_RIGHT, *_path_and_namespace_rights("report", request)],
        "GET /ui/quota": _rule_with_fixed_rights(UI_RIGHT, PathRight("get", f"{_API_ROOT}/quota")),
        "GET /ui/changes": changes_page,
        "GET /ui/changes/{position}": changes_page,
        "GET /ui/log": log,
        "GET /ui/log/{position}": log,
        "GET /ui/{kind}": _list_page_rights,
        f"GET /ui/{_IN_NAMESPACE}": partial(_job_or_object_rights, ["why", "history", "map"]),
        f"GET /ui/{_IN_NAMESPACE}/whatif": partial(_subresource_rights, ["why", "map", "whatif"]),
        "GET /ui/{kind}/{name}": partial(_subresource_rights, ["why", "history"]),
    }


def _rule_with_fixed_rights(*rights: Right) -> AccessRule:
    return lambda _: rights


def _routes_and_rules_of(resource: Resource) -> Iterator[tuple[str, AccessRule]]:
    kind = resource.kind
    for path in (resource.collection, resource.everywhere):
        yield f"GET {path}", partial(_list_or_watch_rights, kind)
    for method, verb in (("POST", "create"), ("DELETE", "deletecollection")):
        yield f"{method} {resource.collection}", partial(_resource_rights, kind, verb)
    for method, verb in (("GET", "get"), ("PUT", "update"), ("PATCH", "patch"), ("DELETE", "delete")):
        yield f"{method} {resource.item}", partial(_resource_rights, kind, verb)
        yield (
            f"{method} {resource.item}/status",
            partial(_resource_rights, kind, verb, subresources=["status"]),
        )


def _resource_rights(
    kind: Kind, verb: str, request: Request, subresources: Sequence[str] = ("",)
) -> list[Right]:
    """Return the RBAC rights for a verb on the URL's objects. A Namespace is its own namespace."""
    name = request.path_params.get("name", "")
    namespace = name if kind is NAMESPACE else request.path_params.get("namespace", "")
    return [ResourceRight(verb, kind.plural, namespace, kind.group, each, name) for each in subresources]


def _list_or_watch_rights(kind: Kind, request: Request) -> list[Right]:
    try:  # by the route's own parser, so that both agree on what a watch is
        is_watch = ListQuery.model_validate({"watch": request.query_params.get("watch", "false")}).watch
    except ValueError:  # the route refuses the value
        is_watch = False
    return _resource_rights(kind, "watch" if is_watch else "list", request)


def _subresource_rights(names: Sequence[str], request: Request) -> list[Right]:
    if (
        find_recorded_kind(request.path_params["kind"]) is not None
    ):  # a queue concerns the Pods of all tenants
        return [ResourceRight("get", "pods", "", subresource=each) for each in names]
    kind = parse_path_kind(request.path_params["kind"], namespaced="namespace" in request.path_params)
    return _resource_rights(kind, "get", request, names)


def _path_and_namespace_rights(route: str, request: Request) -> list[Right]:
    return [PathRight("get", f"{_API_ROOT}/{route}"), *_queried_namespace_rights(request)]


def _queried_namespace_rights(request: Request) -> Iterator[Right]:
    """Yield the right to list Pods in each namespace that the request's query names.

    Without this check, an empty answer about a namespace that the user may not see would suggest that all is
    well there.
    """
    return map(list_pods_right, filter(None, request.query_params.getlist("namespace")))


def _job_or_object_rights(names: Sequence[str], request: Request) -> list[Right]:
    """Return the rights needed to get subresources, such as `why`, of the job or object in the URL."""
    if find_kind(request.path_params["kind"]) is not None:
        return _subresource_rights(names, request)
    return job_rights(request.path_params["namespace"], names)


def _list_page_rights(request: Request) -> list[Right]:
    """Return the rights needed for a UI list page: `list` only if the kind is cluster-scoped.

    The rows of a namespaced kind are filtered instead.
    """
    kind = find_kind(request.path_params["kind"])
    return (
        [UI_RIGHT]
        if kind is None or kind.namespaced
        else [UI_RIGHT, *_resource_rights(kind, "list", request)]
    )
