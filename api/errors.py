"""Errors as HTTP answers: each is a Kubernetes `Status`."""

import json
import logging
from collections.abc import Mapping
from typing import Any, Final

from fastapi import FastAPI, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import Response
from starlette.exceptions import HTTPException

from ganger.api.replies import json_reply
from ganger.domain.errors import BadRequest, GangerError, NotFound, Refused
from ganger.worker.error_status import status_body, status_code

log = logging.getLogger("ganger.api")

RETRY_AFTER_S: Final = 2
"""`Retry-After` of `TooManyRequests`, in seconds."""

_NO_ROUTE = "the server could not find the requested resource"
_NO_METHOD = "the server does not allow this method on the requested resource"


class MethodNotAllowed(Refused):
    """The path exists, but not with this method."""

    reason = "MethodNotAllowed"


class NotAcceptable(Refused):
    """The client accepts none of the formats."""

    reason = "NotAcceptable"


class RequestEntityTooLarge(Refused):
    """The body is too large."""

    reason = "RequestEntityTooLarge"


class UnsupportedMediaType(Refused):
    """The body is in a format that is not accepted."""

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


def bad_value(field: str, value: object, rule: str) -> BadRequest:
    """The refusal of a value in a request: field, value and rule."""
    return BadRequest(f"{field}: Invalid value: {json.dumps(value, default=str)}: {rule}")


def bad_parameter(error: RequestValidationError) -> BadRequest:
    """The refusal of a parameter, from FastAPI's error."""
    first = error.errors()[0]
    return wrong_field(str(first["loc"][-1]), first)


def wrong_field(field: str, found: Mapping[str, Any]) -> BadRequest:
    """The refusal of `field`, from pydantic's error `found`."""
    if found["type"] == "missing":
        return BadRequest(f"{field}: Required value")
    if found["type"] == "extra_forbidden":
        return BadRequest(f"{field}: unknown field")
    return bad_value(field, found["input"], found["msg"].replace("Input should be", "must be"))


def no_such_route() -> NotFound:
    """The refusal of an unknown path."""
    return NotFound(_NO_ROUTE)


def no_such_method() -> MethodNotAllowed:
    """The refusal of a method that a path does not have."""
    return MethodNotAllowed(_NO_METHOD)


def add_error_handlers(app: FastAPI) -> None:
    """Answer every error with a Status."""
    app.add_exception_handler(GangerError, ganger_error)
    app.add_exception_handler(HTTPException, _http_error)
    app.add_exception_handler(RequestValidationError, _invalid_parameter)
    app.add_exception_handler(Exception, _defect)


def status_reply(error: GangerError) -> Response:
    """`error` as a response."""
    reply = json_reply(status_body(error), code=status_code(error))
    if isinstance(error, TooManyRequests):
        reply.headers["Retry-After"] = str(RETRY_AFTER_S)
    if reply.status_code == 401:
        reply.headers["WWW-Authenticate"] = "Bearer"
    return reply


async def ganger_error(request: Request, error: Exception) -> Response:
    """The answer for `error`, a GangerError; errors of the server are logged."""
    assert isinstance(error, GangerError)
    reply = status_reply(error)
    if reply.status_code == 503:  # no traceback: an outage would fill the log with them
        log.warning("%s %s: %s", request.method, request.url.path, error)
    elif reply.status_code >= 500:
        log.error("%s %s: %s", request.method, request.url.path, error, exc_info=error.__cause__)
    return reply


async def _http_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    match error.status_code:
        case 404:
            return status_reply(no_such_route())
        case 405:
            reply = status_reply(no_such_method())
            reply.headers.update(error.headers or {})
            return reply
        case _:
            return status_reply(BadRequest(str(error.detail)))


async def _invalid_parameter(request: Request, error: Exception) -> Response:
    assert isinstance(error, RequestValidationError)
    return status_reply(bad_parameter(error))


async def _defect(request: Request, error: Exception) -> Response:
    return status_reply(
        InternalError(f"an internal error of ganger: {type(error).__name__}; see the server's log")
    )
