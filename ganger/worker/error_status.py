"""Errors as Kubernetes reports them: a `Status` object and its HTTP code.

Source: metav1.Status; k8s.io/apimachinery, api/errors.
"""

from collections.abc import Iterable
from typing import Any

import msgspec

from ganger.domain.errors import CorruptLog, FieldError, GangerError, PositionConflict, Refused
from ganger.interpreting.admission.faults import MAX_REFUSAL_BYTES, faults_to_report, shorten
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
    """Return the `Status` for an error. Its texts are shortened if it would exceed `MAX_REFUSAL_BYTES`."""
    body = _whole_status_body(error)
    if len(msgspec.json.encode(body)) <= MAX_REFUSAL_BYTES:
        return body
    body["message"] = shorten(body["message"])
    details = body.get("details", {})
    details |= {field: shorten(value) for field, value in details.items() if isinstance(value, str)}
    if isinstance(error, Refused) and error.causes:
        details["causes"] = _causes_field(faults_to_report(error.causes))
    return body


def _whole_status_body(error: GangerError) -> dict[str, Any]:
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
    causes = _causes_field(error.causes)
    details = {"name": error.name, "group": error.group, "kind": error.kind, "causes": causes}
    return {key: value for key, value in details.items() if value}


def _causes_field(causes: Iterable[FieldError]) -> list[dict[str, str]]:
    return [{"reason": cause.reason, "message": cause.message, "field": cause.field} for cause in causes]
