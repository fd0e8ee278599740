"""The answer to a path that can name nothing: 404, with the path that was most likely meant."""

import logging
from functools import partial
from typing import Final
from urllib.parse import parse_qsl, quote, urlencode

from fastapi import FastAPI, Request
from fastapi.responses import Response
from fastapi.routing import APIRoute, iter_route_contexts

from ganger.api.access import CLUSTER_KEY, access_policy_of
from ganger.api.concurrency_limits import run_in_question_slot
from ganger.api.errors import UnknownPath, WrongPath, error_response, unknown_route_error
from ganger.api.nearest_route import API_ROOT, Suggestion, find_nearest_path, form_of_bare_question
from ganger.api.served_cluster import get_existing_cluster
from ganger.api.subjects import resolve_parameter
from ganger.api.url_parameters import query_parameter_names, required_parameter_names
from ganger.domain.errors import GangerError, NotFound
from ganger.domain.kube.phrase import Ref
from ganger.questions.named_objects import Purpose

log = logging.getLogger("ganger.api")

_ONLY_WITH_TOKENS: Final = "/ui/sign-"


def add_wrong_path_handlers(app: FastAPI) -> None:
    """Make `app` suggest a path if no route takes a request, or if a route refuses its path."""
    app.add_exception_handler(404, _handle_wrong_path)
    app.add_exception_handler(WrongPath, _handle_wrong_path)


async def _handle_wrong_path(request: Request, error: Exception) -> Response:
    refusal = error if isinstance(error, WrongPath) else UnknownPath()
    return error_response(await with_suggestion(request, refusal))


async def with_suggestion(request: Request, error: WrongPath) -> NotFound:
    """Return `error` with the path that the request most likely means, or else with where to look."""
    path, prefix = request.scope["path"], cluster_prefix_of(request)
    routes = _routes_of(request.app)
    parameters = {each.path: partial(query_parameter_names, each) for each in routes}
    namespace = request.query_params.get("namespace", "")
    nearest = await find_nearest_path(path, parameters, partial(_locate, request), namespace)
    if nearest and nearest.path != path and (meant := _format_suggestion(request, nearest, routes)):
        advice = f"did you mean {meant}?"
    elif not isinstance(error, UnknownPath):
        return error
    elif form := form_of_bare_question(path):
        advice = f"name an object: {prefix}{form}; {prefix}{API_ROOT} lists the routes"
    elif path.startswith("/ganger"):
        advice = f"{prefix}{API_ROOT} lists the routes"
    else:
        return unknown_route_error(path)
    return NotFound(f"{error}; {advice}", kind=error.kind)


def cluster_prefix_of(request: Request) -> str:
    """Return the `/clusters/NAME` with which the request's path began, or an empty text."""
    return f"/clusters/{request.scope[CLUSTER_KEY]}" if CLUSTER_KEY in request.scope else ""


def _routes_of(app: FastAPI) -> list[APIRoute]:
    routes = (each.original_route for each in iter_route_contexts(app.routes))
    return [
        each for each in routes if isinstance(each, APIRoute) and not each.path.startswith(_ONLY_WITH_TOKENS)
    ]


async def _locate(request: Request, name: str) -> Ref | None:
    """Return the object that `name` means in the request's cluster; None if that is not known.

    With tokens, nothing is looked up: no route has checked the user's rights.
    """
    if access_policy_of(request).authority is not None:
        return None
    try:
        cluster = (await get_existing_cluster(request)).cluster
        resolve = partial(resolve_parameter, request, cluster, name, Purpose.HISTORY)
        return (await run_in_question_slot(request, resolve)).ref
    except GangerError as error:  # the answer is a 404 in any case, and only its advice is less exact
        log.debug("no object for the path %s: %s", request.url.path, error)
        return None


def _format_suggestion(request: Request, nearest: Suggestion, routes: list[APIRoute]) -> str | None:
    """Write the URL with the request's cluster and query, and with its method if that differs.

    Parameters that the route would refuse are left out. Returns None if the route needs a further parameter.
    """
    taking = [each for each in routes if each.path_regex.match(nearest.path)]
    methods = sorted({method for each in taking for method in each.methods or ()})
    method = next(each for each in (request.method, "GET", *methods) if each in methods)
    route = next(each for each in taking if method in (each.methods or ()))
    own = parse_qsl(nearest.query)
    known = set(query_parameter_names(route)).difference(name for name, _ in own)
    query = [*own, *((name, value) for name, value in request.query_params.multi_items() if name in known)]
    if not set(required_parameter_names(route)) <= {name for name, _ in query}:
        return None
    url = cluster_prefix_of(request) + quote(nearest.path, safe="/{}")
    if query:
        url += f"?{urlencode(query, safe='/{}:')}"
    return url if method == request.method else f"{method} {url}"
