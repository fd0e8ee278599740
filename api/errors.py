"""Errors as HTTP answers: each is a Kubernetes `Status`."""

import json
import logging
from collections.abc import Mapping
from typing import Any, Final

from fastapi import FastAPI, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import Response
from starlette.exceptions import HTTPException

from ganger.api.kubernetes.resource import served_versions_of
from ganger.api.replies import json_reply
from ganger.domain.errors import BadRequest, GangerError, NotFound, Refused, drop_tracebacks
from ganger.domain.kube.kinds import KINDS
from ganger.worker.error_status import http_status_code, status_body

log = logging.getLogger("ganger.api")

RETRY_AFTER_S: Final = 2
"""`Retry-After` of `TooManyRequests`, in seconds."""

_NO_ROUTE = "the server could not find the requested resource"
_NO_METHOD = "the server does not allow this method on the requested resource"
_NO_JOBS = (
    "this server has no Jobs, only the kinds that `kubectl api-resources` lists."
    " `ganger apply --server URL -f FILE` turns a Job into its Pods, and converts older PodGroups"
)


class KindNotServed(NotFound):
    """The client looks for a kind that this server lacks. The message is also sent as a warning.

    `kubectl apply` never sends an object of an unknown kind. It looks for a CustomResourceDefinition, and
    prints only the warnings of that answer.
    """


class WrongPath(NotFound):
    """The path can name nothing, whatever the cluster has. `suggestions.py` adds the path that was meant."""


class UnknownPath(WrongPath):
    """No route takes the path."""

    def __init__(self, message: str = _NO_ROUTE) -> None:
        super().__init__(message)


class MethodNotAllowed(Refused):
    """The path exists, but not with this method."""

    reason = "MethodNotAllowed"


class NotAcceptable(Refused):
    """The client accepts none of the formats."""

    reason = "NotAcceptable"


class RequestEntityTooLarge(Refused):
    reason = "RequestEntityTooLarge"


class RequestHeaderFieldsTooLarge(Refused):
    reason = "RequestHeaderFieldsTooLarge"


class UnsupportedMediaType(Refused):
    reason = "UnsupportedMediaType"


class TooManyRequests(Refused):
    """The server is busy: the client may try again later."""

    reason = "TooManyRequests"


class ServiceUnavailable(Refused):
    """The answer is not ready yet."""

    reason = "ServiceUnavailable"


class InternalError(Refused):
    """A bug in ganger; the server's log has the details."""

    reason = "InternalError"


def internal_error(bug: Exception) -> InternalError:
    return InternalError(f"an internal error of ganger: {type(bug).__name__}; see the server's log")


def bad_value_error(field: str, value: object, rule: str) -> BadRequest:
    return BadRequest(f"{field}: Invalid value: {json.dumps(value, default=str)}: {rule}")


def bad_parameter_error(error: RequestValidationError) -> BadRequest:
    """Convert FastAPI's first validation error to a BadRequest."""
    first = error.errors()[0]
    return pydantic_error_to_bad_request(str(first["loc"][-1]), first)


def pydantic_error_to_bad_request(field: str, found: Mapping[str, Any]) -> BadRequest:
    if found["type"] == "missing":
        return BadRequest(f"{field}: Required value")
    if found["type"] == "extra_forbidden":
        return BadRequest(f"{field}: unknown field")
    return bad_value_error(field, found["input"], found["msg"].replace("Input should be", "must be"))


def unknown_route_error(path: str = "") -> NotFound:
    """Return the error for a path without a route. For a wrong kind or version, say what is served."""
    match path.split("/")[1:]:
        case ["apis", "batch", *_]:
            return NotFound(_NO_JOBS)
        case ["apis", "apiextensions.k8s.io", *_]:
            return KindNotServed(_NO_JOBS)
        case ["apis", group, version, "namespaces", _, *rest] | ["apis", group, version, *rest] if group:
            if hint := _served_versions_hint(group, version, next(iter(rest), None)):
                return NotFound(f"{_NO_ROUTE}: {hint}")
    return NotFound(_NO_ROUTE)


def _served_versions_hint(group: str, version: str, plural: str | None) -> str | None:
    """Name the versions of a resource, or of its whole group; None if it is unknown or has `version`."""
    kinds = [kind for kind in KINDS if kind.group == group and plural in (None, kind.plural)]
    if not kinds or any(version in served_versions_of(kind) for kind in kinds):
        return None
    served = "; ".join(f"{kind.plural} in {', '.join(served_versions_of(kind))}" for kind in kinds)
    hint = f"of {group}, it serves {served}"
    if any(version in kind.converted for kind in kinds):
        hint += f"; `ganger apply -f FILE` converts objects of {version}"
    return hint


def wrong_method_error() -> MethodNotAllowed:
    return MethodNotAllowed(_NO_METHOD)


def add_error_handlers(app: FastAPI) -> None:
    """Make `app` answer every error with a Kubernetes `Status`."""
    app.add_exception_handler(GangerError, handle_ganger_error)
    app.add_exception_handler(HTTPException, _handle_http_error)
    app.add_exception_handler(RequestValidationError, _handle_validation_error)
    app.add_exception_handler(Exception, _handle_internal_error)


def error_response(error: GangerError) -> Response:
    """Return `error` as a response with a Kubernetes `Status`."""
    warnings = [str(error)] if isinstance(error, KindNotServed) else []
    reply = json_reply(status_body(error), code=http_status_code(error), warnings=warnings)
    if isinstance(error, TooManyRequests):
        reply.headers["Retry-After"] = str(RETRY_AFTER_S)
    if reply.status_code == 401:
        reply.headers["WWW-Authenticate"] = "Bearer"
    return reply


async def handle_ganger_error(request: Request, error: Exception) -> Response:
    """Convert a GangerError to a Kubernetes `Status` response, and log it if it is a 5xx."""
    assert isinstance(error, GangerError)
    reply = error_response(error)
    if reply.status_code == 503:  # no traceback: an outage would fill the log with them
        log.warning("%s %s: %s", request.method, request.url.path, error)
    elif reply.status_code >= 500:
        log.error("%s %s: %s", request.method, request.url.path, error, exc_info=error.__cause__)
    drop_tracebacks(error)
    return reply


async def _handle_http_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    match error.status_code:
        case 405:
            reply = error_response(wrong_method_error())
            reply.headers.update(error.headers or {})
            return reply
        case _:
            return error_response(BadRequest(str(error.detail)))


async def _handle_validation_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, RequestValidationError)
    return error_response(bad_parameter_error(error))


async def _handle_internal_error(request: Request, error: Exception) -> Response:
    return error_response(internal_error(error))
