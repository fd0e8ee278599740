"""The requests in an audit log, in whatever form its lines come.

An API server writes a JSON object a line (`audit.k8s.io/v1`). Clouds wrap it: as text in a field of their own
entry, in lists, or with a time before it. So an entry is opened until something in it is an audited request.
Two forms have fields of their own: the `LogEntry` of Google Cloud, and the tables AKSAudit of Azure.
"""

import re
from codecs import BOM_UTF8
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec

from ganger.domain.kube.times import parse_rfc3339

_MARKS: Final = (b"auditID", b"AuditId", b"protoPayload")
"""Every entry that contains a request has one of these."""

NO_OBJECT: Final = msgspec.Raw(b"null")
"""Stands where a log has no object."""


class AuditedRequest(msgspec.Struct, frozen=True, array_like=True, gc=False, kw_only=True):
    """One API request in an audit log. `at` is when the API server received it, in microseconds.

    `carried_out` is false for a rejected request, a dry run, or an audit stage before ResponseComplete.
    `sent` and `answer` are the request and response bodies as JSON; null if not logged. `cut` marks a body
    that was too big to log. `selective` marks a request with a label or field selector. `cluster` is the
    cluster's name, or empty.
    """

    at: int
    verb: str
    carried_out: bool = True
    api_group: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    uid: str = ""
    user: str = ""
    sent: msgspec.Raw = NO_OBJECT
    answer: msgspec.Raw = NO_OBJECT
    cut: bool = False
    selective: bool = False
    cluster: str = ""


class _ObjectRef(msgspec.Struct, rename="camel"):
    api_group: str = ""
    name: str = ""
    namespace: str = ""
    resource: str = ""
    subresource: str = ""
    uid: str = ""


class _Code(msgspec.Struct):
    code: int = 0


class _User(msgspec.Struct):
    username: str = ""


class _AuditEvent(msgspec.Struct, rename="camel"):
    """`Event` of `audit.k8s.io/v1`."""

    audit_id: str = msgspec.field(name="auditID")
    stage: str
    verb: str
    request_received_timestamp: str
    request_uri: str = msgspec.field(default="", name="requestURI")
    object_ref: _ObjectRef | None = None
    response_status: _Code | None = None
    user: _User | None = None
    request_object: msgspec.Raw = NO_OBJECT
    response_object: msgspec.Raw = NO_OBJECT
    annotations: Any = None


class _Caller(msgspec.Struct, rename="camel"):
    principal_email: str = ""


class _Payload(msgspec.Struct, rename="camel"):
    method_name: str
    service_name: str = ""
    resource_name: str = ""
    authentication_info: _Caller | None = None
    request: msgspec.Raw = NO_OBJECT
    response: msgspec.Raw = NO_OBJECT
    status: _Code | None = None


class _Monitored(msgspec.Struct):
    labels: dict[str, str] = {}


class _LogEntry(msgspec.Struct, rename="camel"):
    """`LogEntry` of Google Cloud."""

    proto_payload: _Payload
    timestamp: str
    resource: _Monitored | None = None
    labels: Any = None


_AKS_COLUMNS: Final = {
    "Annotations": "annotations",
    "AuditId": "auditID",
    "ObjectRef": "objectRef",
    "RequestObject": "requestObject",
    "RequestReceivedTime": "requestReceivedTimestamp",
    "RequestUri": "requestURI",
    "ResponseObject": "responseObject",
    "ResponseStatus": "responseStatus",
    "Stage": "stage",
    "User": "user",
    "Verb": "verb",
}
"""The columns of AKSAudit and AKSAuditAdmin, and what `audit.k8s.io/v1` calls them."""

_EMPTY_CELLS: Final = (None, "", "None")
"""`az` prints each cell as Python's text of it."""

_TRUNCATED: Final = "audit.k8s.io/truncated"
"""The annotation of an entry from which the API server has dropped the objects, since they are too big."""

_DRY_RUN: Final = re.compile(rb'"dryRun":\s*\["All"')

_events: Final = msgspec.json.Decoder(_AuditEvent)
_log_entries: Final = msgspec.json.Decoder(_LogEntry)


def is_audit_log(entries: Iterable[bytes]) -> bool:
    """Whether any of `entries` (a file's lines, or its whole text) contains an audited API request."""
    return any(request is not None for entry in entries for request in parse_audit_entry(entry))


def parse_audit_entry(text: bytes) -> Iterator[AuditedRequest | None]:
    """Yield the API requests in one audit log entry, and None for each that cannot be parsed."""
    if not any(mark in text for mark in _MARKS):
        return
    text = text.strip().removesuffix(b",")  # a list with an entry a line
    text = text.removeprefix(BOM_UTF8)  # files that were joined
    try:
        yield from _decode_requests(text)
    except UnicodeDecodeError, ValueError, RecursionError:
        time, _, rest = text.partition(b" ")
        if b"{" not in time and rest.startswith(b"{"):
            yield from parse_audit_entry(rest)
        else:
            yield None


def _decode_requests(text: bytes) -> Iterator[AuditedRequest | None]:
    try:
        event = _events.decode(text)
    except msgspec.ValidationError:
        return _find_nested_audit_requests(msgspec.json.decode(text))
    return iter([_request_from_audit_event(event)])


def _find_nested_audit_requests(value: Any) -> Iterator[AuditedRequest | None]:
    if isinstance(value, str):
        if value.lstrip().startswith(("{", "[")):
            yield from parse_audit_entry(value.encode())
    elif isinstance(value, list):
        for each in value:
            yield from _find_nested_audit_requests(each)
    elif isinstance(value, dict):
        try:
            if "protoPayload" in value:
                yield from _request_from_gcp_entry(_log_entries.decode(msgspec.json.encode(value)))
            elif "auditID" in value:
                yield _request_from_audit_event(_events.decode(msgspec.json.encode(value)))
            elif "AuditId" in value:
                yield _request_from_audit_event(
                    _events.decode(msgspec.json.encode(_aks_row_to_audit_event(value)))
                )
            elif "apiVersion" not in value or "items" in value:  # else an object that only mentions one
                for each in value.values():
                    yield from _find_nested_audit_requests(each)
        except ValueError:
            yield None


def _aks_row_to_audit_event(row: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a row of Azure's AKSAudit table to an `audit.k8s.io/v1` Event, decoding JSON cells."""
    fields = {
        name: row[column] for column, name in _AKS_COLUMNS.items() if row.get(column) not in _EMPTY_CELLS
    }
    for name, value in fields.items():
        if isinstance(value, str) and value.startswith("{"):
            with suppress(msgspec.DecodeError):
                fields[name] = msgspec.json.decode(value)
    return fields


def _request_from_audit_event(event: _AuditEvent) -> AuditedRequest:
    about = event.object_ref or _ObjectRef()
    refused = event.response_status is not None and event.response_status.code >= 400
    only_tried = "dryRun=" in event.request_uri or _has_dry_run_option(event.request_object)
    return AuditedRequest(
        at=parse_rfc3339(event.request_received_timestamp),
        carried_out=event.stage == "ResponseComplete" and not refused and not only_tried,
        verb=event.verb,
        api_group=about.api_group,
        resource=about.resource,
        subresource=about.subresource,
        namespace=about.namespace,
        name=about.name,
        uid=about.uid,
        user="" if event.user is None else event.user.username,
        sent=_json_object_on_one_line(event.request_object),
        answer=_json_object_on_one_line(event.response_object),
        cut=_is_truncated(event.annotations)
        or _is_json_string(event.request_object)
        or _is_json_string(event.response_object),
        selective="Selector=" in event.request_uri,
    )


def _request_from_gcp_entry(entry: _LogEntry) -> Iterator[AuditedRequest]:
    """Yield the request in a Google Cloud `LogEntry`, parsed from its method and resource name."""
    payload = entry.proto_payload
    api_group, *path = payload.resource_name.split("/")
    rest = path[1:]
    if payload.service_name != "k8s.io" or not rest:
        return
    namespace = ""
    if rest[0] == "namespaces" and len(rest) > 2:
        namespace, rest = rest[1], rest[2:]
    resource, name, subresource = [*rest, "", ""][:3]
    caller, labels = payload.authentication_info, {} if entry.resource is None else entry.resource.labels
    yield AuditedRequest(
        at=parse_rfc3339(entry.timestamp),
        verb=payload.method_name.rpartition(".")[2],
        carried_out=not (payload.status and payload.status.code) and not _has_dry_run_option(payload.request),
        api_group="" if api_group == "core" else api_group,
        resource=resource,
        subresource=subresource,
        namespace=namespace,
        name=name,
        user="" if caller is None else caller.principal_email,
        sent=_json_object_on_one_line(payload.request),
        answer=_json_object_on_one_line(payload.response),
        cut=_is_truncated(entry.labels),
        cluster="/".join(
            filter(None, (labels.get(part) for part in ("project_id", "location", "cluster_name")))
        ),
    )


def _has_dry_run_option(sent: msgspec.Raw) -> bool:
    return _DRY_RUN.search(bytes(sent)) is not None


def _json_object_on_one_line(found: msgspec.Raw) -> msgspec.Raw:
    """Return a JSON object with its newlines replaced by spaces; JSON null for any other value."""
    text = bytes(found)
    return msgspec.Raw(text.replace(b"\n", b" ")) if text.startswith(b"{") else NO_OBJECT


def _is_truncated(annotations: Any) -> bool:
    return isinstance(annotations, dict) and annotations.get(_TRUNCATED) == "true"


def _is_json_string(found: msgspec.Raw) -> bool:
    return bytes(found).startswith(b'"')
