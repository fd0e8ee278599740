"""The rights that each route needs. A route without a rule is refused. docs/access.md lists them.

A rule reads only the request, never the cluster. So deleted objects and past moments are checked like all
others, and a refusal does not say whether an object exists.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, TypeAlias

from starlette.requests import Request

from ganger.api.access import PathRight, ResourceRight, Right, right_to_see
from ganger.api.kubernetes.reading import ListQuery
from ganger.api.kubernetes.resource import Resource, all_resources
from ganger.api.subjects import kind_in_path
from ganger.domain.kube.kinds import NAMESPACE, Kind, known_kind

AccessRule: TypeAlias = Callable[[Request], Sequence[Right]]

_OWN: Final = "/ganger/v1"
_IN_NAMESPACE: Final = "namespaces/{namespace}/{kind}/{name}"
_PAGES: Final = PathRight("get", "/ui")

OPEN_PATHS: Final = frozenset(
    "/livez /readyz /healthz /ui/style.css /ui/icon.svg /ui/scripts/{file} /ui/sign-in /ui/sign-out".split()
)
"""The routes that need no token."""

QUESTIONS_BY_POST: Final = frozenset({f"{_OWN}/whatif", f"{_OWN}/replay"})
"""The routes that change nothing, although their method is POST."""

READER_PATHS: Final = (
    _PAGES.path,
    *(f"{_OWN}/{name}" for name in "queue quota report timeline attempts diff log config why".split()),
)
"""The non-resource URLs for readers of single namespaces. Their answers name only what the user sees."""

_DISCOVERY: Final = (
    "/version /api /api/v1 /apis /apis/{group} /apis/{group}/{version} /openapi/v2 /openapi/v3 "
    "/openapi/v3/api/{version} /openapi/v3/apis/{group}/{version} /openapi.json /docs"
).split()


def access_rules() -> Mapping[str, AccessRule]:
    """The rules by method and path of their routes, such as `GET /ui/{kind}`."""
    log = _always(PathRight("get", f"{_OWN}/log"))
    return {
        **{f"GET {path}": _always() for path in _DISCOVERY},
        **{route: rule for resource in all_resources() for route, rule in _object_rules(resource)},
        **{f"GET {path}": _always(PathRight("get", path)) for path in (*READER_PATHS, "/metrics")},
        **{
            f"GET {_OWN}/{place}/{subresource}": partial(_subresources, [subresource])
            for place in (_IN_NAMESPACE, "{kind}/{name}")
            for subresource in ("why", "history", "map", "whatif")
        },
        **{f"GET {_OWN}/{name}": partial(_of_namespaces, name) for name in ("why", "report")},
        **{
            f"GET {_OWN}/{_IN_NAMESPACE}/{each}": partial(_also_of_job, [each]) for each in ("why", "history")
        },
        f"GET {_OWN}/log/head": log,
        f"GET {_OWN}/log/{{position}}": log,
        f"GET {_OWN}/attempts/{{position}}": _always(PathRight("get", f"{_OWN}/attempts")),
        f"GET {_OWN}/state": _always(PathRight("get", f"{_OWN}/state"), right_to_see()),
        f"GET {_OWN}/disagreements": _always(PathRight("get", f"{_OWN}/disagreements"), right_to_see()),
        f"GET {_OWN}/export": _always(right_to_see(), PathRight("get", f"{_OWN}/export")),
        f"PUT {_OWN}/config": _always(PathRight("put", f"{_OWN}/config")),
        f"POST {_OWN}/replay": _always(PathRight("post", f"{_OWN}/replay"), right_to_see()),
        f"POST {_OWN}/whatif": _always(ResourceRight("create", "pods", subresource="whatif"), right_to_see()),
        **{f"GET {path}": _always(_PAGES) for path in ("/", "/ui/clusters", "/ui/find", "/ui/decisions")},
        "GET /ui": lambda request: [_PAGES, *_to_see_asked(request)],
        "GET /ui/why": lambda request: [_PAGES, *_of_namespaces("why", request)],
        "GET /ui/report": lambda request: [_PAGES, *_of_namespaces("report", request)],
        "GET /ui/quota": _always(_PAGES, PathRight("get", f"{_OWN}/quota")),
        "GET /ui/{kind}": _list_page,
        f"GET /ui/{_IN_NAMESPACE}": partial(_also_of_job, ["why", "history", "map"]),
        f"GET /ui/{_IN_NAMESPACE}/whatif": partial(_subresources, ["why", "map", "whatif"]),
        "GET /ui/{kind}/{name}": partial(_subresources, ["why", "history"]),
    }


def _always(*rights: Right) -> AccessRule:
    return lambda _: rights


def _object_rules(resource: Resource) -> Iterator[tuple[str, AccessRule]]:
    kind = resource.kind
    for path in (resource.collection, resource.everywhere):
        yield f"GET {path}", partial(_list_or_watch, kind)
    for method, verb in (("POST", "create"), ("DELETE", "deletecollection")):
        yield f"{method} {resource.collection}", partial(_on, kind, verb)
    for method, verb in (("GET", "get"), ("PUT", "update"), ("PATCH", "patch"), ("DELETE", "delete")):
        yield f"{method} {resource.item}", partial(_on, kind, verb)
        yield f"{method} {resource.item}/status", partial(_on, kind, verb, subresources=["status"])


def _on(kind: Kind, verb: str, request: Request, subresources: Sequence[str] = ("",)) -> list[Right]:
    """`verb` on the objects in the path. As in Kubernetes, a Namespace is in itself."""
    name = request.path_params.get("name", "")
    namespace = name if kind is NAMESPACE else request.path_params.get("namespace", "")
    return [ResourceRight(verb, kind.plural, namespace, kind.group, each, name) for each in subresources]


def _list_or_watch(kind: Kind, request: Request) -> list[Right]:
    try:  # by the route's own parser, so that both agree on what a watch is
        is_watch = ListQuery.model_validate({"watch": request.query_params.get("watch", "false")}).watch
    except ValueError:  # the route refuses the value
        is_watch = False
    return _on(kind, "watch" if is_watch else "list", request)


def _subresources(names: Sequence[str], request: Request) -> list[Right]:
    kind = kind_in_path(request.path_params["kind"], namespaced="namespace" in request.path_params)
    return _on(kind, "get", request, names)


def _of_namespaces(route: str, request: Request) -> list[Right]:
    return [PathRight("get", f"{_OWN}/{route}"), *_to_see_asked(request)]


def _to_see_asked(request: Request) -> Iterator[Right]:
    """An empty list for a namespace that the user does not see would say that all is well there."""
    return map(right_to_see, filter(None, request.query_params.getlist("namespace")))


def _also_of_job(names: Sequence[str], request: Request) -> list[Right]:
    """The answer about a job of any kind is that about its Pods, so it takes the right for all Pods."""
    if known_kind(request.path_params["kind"]) is not None:
        return _subresources(names, request)
    return [
        ResourceRight("get", "pods", request.path_params["namespace"], subresource=each) for each in names
    ]


def _list_page(request: Request) -> list[Right]:
    """The page of a kind in namespaces lists only those that the user sees."""
    kind = known_kind(request.path_params["kind"])
    return [_PAGES] if kind is None or kind.namespaced else [_PAGES, *_on(kind, "list", request)]
