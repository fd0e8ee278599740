"""Errors as Kubernetes reports them: a `Status` object and its HTTP code.

Source: metav1.Status; k8s.io/apimachinery, api/errors.
"""

from typing import Any

from ganger.domain.errors import CorruptLog, GangerError, PositionConflict, Refused
from ganger.store.errors import StoreError, StreamNotEmpty

_HTTP_CODES = {
    "BadRequest": 400,
    "Unauthorized": 401,
    "Forbidden": 403,
    "NotFound": 404,
    "MethodNotAllowed": 405,
    "NotAcceptable": 406,
    "AlreadyExists": 409,
    "Conflict": 409,
    "Expired": 410,
    "RequestEntityTooLarge": 413,
    "UnsupportedMediaType": 415,
    "Invalid": 422,
    "TooManyRequests": 429,
    "RequestHeaderFieldsTooLarge": 431,
    "InternalError": 500,
    "ServiceUnavailable": 503,
}


def status_reason(error: GangerError) -> str:
    """Return the Kubernetes `Status.reason` for an error, such as `NotFound` or `Conflict`."""
    match error:
        case Refused():
            return error.reason
        case PositionConflict():
            return "Conflict"
        case StreamNotEmpty():
            return "AlreadyExists"
        case CorruptLog():
            return "InternalError"
        case StoreError():
            return "ServiceUnavailable"
        case _:
            return "InternalError"


def http_status_code(error: GangerError) -> int:
    return _HTTP_CODES[status_reason(error)]


def status_body(error: GangerError) -> dict[str, Any]:
    body: dict[str, Any] = {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": str(error),
        "reason": status_reason(error),
    }
    if isinstance(error, Refused) and (details := _status_details_field(error)):
        body["details"] = details
    body["code"] = http_status_code(error)
    return body


def _status_details_field(error: Refused) -> dict[str, Any]:
    causes = [
        {"reason": cause.reason, "message": cause.message, "field": cause.field} for cause in error.causes
    ]
    details = {"name": error.name, "group": error.group, "kind": error.kind, "causes": causes}
    return {key: value for key, value in details.items() if value}
