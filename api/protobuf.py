"""Reading Kubernetes' protobuf, which some commands of kubectl always send.

Answers are JSON, which every client accepts. Unknown fields are refused, not dropped.
Source: generated.proto of k8s.io/api and k8s.io/apimachinery, Kubernetes 1.37.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from ganger.api.errors import RequestEntityTooLarge
from ganger.domain.errors import BadRequest
from ganger.domain.kube.times import EARLIEST, LATEST, SECOND, rfc3339

PROTOBUF: Final = "application/vnd.kubernetes.protobuf"

MAX_PROTOBUF_BYTES: Final = 400 << 10
"""An object in a list needs only two bytes, so this allows about as many as a body in JSON may have."""

_MAGIC: Final = b"k8s\x00"

Value = int | bytes
"""The value of a field: a number, or the bytes of a text or message."""
Reader = Callable[[Value], Any]


class Field(NamedTuple):
    """The schema of one protobuf field. If `zero` is set, a zero value is included in the JSON."""

    name: str
    read: Reader
    many: bool = False
    zero: bool = False


Message = Mapping[int, Field]


class UnknownKind(Exception):
    """The body has an object of a kind that cannot be read from protobuf."""


def read_protobuf(body: bytes) -> dict[str, Any]:
    """Decode a Kubernetes protobuf body into its JSON form. Raises a Refused or UnknownKind."""
    if not body.startswith(_MAGIC):
        raise BadRequest("body: not Kubernetes protobuf: it does not begin with k8s\\0")
    envelope = _decode_message(body[len(_MAGIC) :], _ENVELOPE)
    type_meta: dict[str, Any] = envelope.get("typeMeta", {})
    message = _KINDS.get((type_meta.get("apiVersion", ""), type_meta.get("kind", "")))
    if message is None:
        raise UnknownKind
    if len(body) > MAX_PROTOBUF_BYTES:
        raise RequestEntityTooLarge(
            f"Request entity too large: limit is {MAX_PROTOBUF_BYTES} for protobuf: use JSON"
        )
    return {**type_meta, **_decode_message(envelope.get("raw", b""), message)}


def _decode_message(data: bytes, message: Message) -> dict[str, Any]:
    decoded: dict[str, Any] = {}
    for number, value in _iter_wire_fields(data):
        field = message.get(number)
        if field is None:
            raise BadRequest(f"body: field {number} of a protobuf message is unknown")
        read = field.read(value)
        if isinstance(read, _MapEntry):
            decoded.setdefault(field.name, {})[read.key] = read.value
        elif field.many:
            decoded.setdefault(field.name, []).append(read)
        elif read or field.zero:
            decoded[field.name] = read
    return decoded


def _iter_wire_fields(data: bytes) -> Iterator[tuple[int, Value]]:
    """Number and value of each field, in the order of the wire."""
    at = 0
    while at < len(data):
        tag, at = _read_varint(data, at)
        if tag & 7 == 0:
            value, at = _read_varint(data, at)
            yield tag >> 3, value
        elif tag & 7 == 2:
            length, at = _read_varint(data, at)
            if at + length > len(data):
                raise BadRequest("body: a protobuf message is incomplete")
            yield tag >> 3, data[at : at + length]
            at += length
        else:
            raise BadRequest(f"body: wire type {tag & 7} of a protobuf message is unknown")


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    value = 0
    for place in range(10):
        if at + place >= len(data):
            raise BadRequest("body: a protobuf message is incomplete")
        byte = data[at + place]
        value |= (byte & 0x7F) << 7 * place
        if byte < 0x80:
            return value, at + place + 1
    raise BadRequest("body: a number of a protobuf message is too long")


class _MapEntry(NamedTuple):
    key: str
    value: Any


def _as_bytes(value: Value) -> bytes:
    if isinstance(value, int):
        raise BadRequest("body: a field of a protobuf message has the wrong type")
    return value


def _as_text(value: Value) -> str:
    try:
        return _as_bytes(value).decode()
    except UnicodeDecodeError as error:
        raise BadRequest("body: a text of a protobuf message is not UTF-8") from error


def _as_int64(value: Value) -> int:
    if not isinstance(value, int):
        raise BadRequest("body: a field of a protobuf message has the wrong type")
    value &= 2**64 - 1
    return value - 2**64 if value >= 2**63 else value


def _as_bool(value: Value) -> bool:
    return _as_int64(value) != 0


def _nested_message_reader(message: Message) -> Reader:
    return lambda value: _decode_message(_as_bytes(value), message)


def _as_map_entry(value: Value) -> _MapEntry:
    entry = _decode_message(_as_bytes(value), {1: Field("key", _as_text), 2: Field("value", _as_text)})
    return _MapEntry(entry.get("key", ""), entry.get("value", ""))


def _as_timestamp(value: Value) -> str | None:
    """Decode a protobuf timestamp to RFC 3339; None if it is unset."""
    read = _decode_message(_as_bytes(value), {1: Field("seconds", _as_int64), 2: Field("nanos", _as_int64)})
    if not read:
        return None
    at = read.get("seconds", 0) * SECOND
    if not EARLIEST <= at <= LATEST:
        raise BadRequest("body: a time of a protobuf message is out of range")
    return rfc3339(at)


def _as_int_or_string(value: Value) -> int | str:
    read = _decode_message(
        _as_bytes(value),
        {1: Field("type", _as_int64), 2: Field("number", _as_int64), 3: Field("text", _as_text)},
    )
    found: int | str = read.get("text", "") if read.get("type") else read.get("number", 0)
    return found


_ENVELOPE: Final[Message] = {
    1: Field(
        "typeMeta", _nested_message_reader({1: Field("apiVersion", _as_text), 2: Field("kind", _as_text)})
    ),
    2: Field("raw", _as_bytes),
    3: Field("contentEncoding", _as_text),
    4: Field("contentType", _as_text),
}
_OWNER: Final[Message] = {
    1: Field("kind", _as_text),
    3: Field("name", _as_text),
    4: Field("uid", _as_text),
    5: Field("apiVersion", _as_text),
    6: Field("controller", _as_bool, zero=True),
    7: Field("blockOwnerDeletion", _as_bool, zero=True),
}
_METADATA: Final[Message] = {
    1: Field("name", _as_text),
    2: Field("generateName", _as_text),
    3: Field("namespace", _as_text),
    4: Field("selfLink", _as_text),
    5: Field("uid", _as_text),
    6: Field("resourceVersion", _as_text),
    7: Field("generation", _as_int64),
    8: Field("creationTimestamp", _as_timestamp),
    9: Field("deletionTimestamp", _as_timestamp),
    10: Field("deletionGracePeriodSeconds", _as_int64, zero=True),
    11: Field("labels", _as_map_entry),
    12: Field("annotations", _as_map_entry),
    13: Field("ownerReferences", _nested_message_reader(_OWNER), many=True),
    14: Field("finalizers", _as_text, many=True),
}
_REQUIREMENT: Final[Message] = {
    1: Field("key", _as_text),
    2: Field("operator", _as_text),
    3: Field("values", _as_text, many=True),
}
_SELECTOR: Final[Message] = {
    1: Field("matchLabels", _as_map_entry),
    2: Field("matchExpressions", _nested_message_reader(_REQUIREMENT), many=True),
}
_CONDITION: Final[Message] = {
    1: Field("type", _as_text),
    2: Field("status", _as_text),
    3: Field("observedGeneration", _as_int64),
    4: Field("lastTransitionTime", _as_timestamp),
    5: Field("reason", _as_text),
    6: Field("message", _as_text),
}
_BUDGET_STATUS: Final[Message] = {
    1: Field("observedGeneration", _as_int64),
    3: Field("disruptionsAllowed", _as_int64),
    4: Field("currentHealthy", _as_int64),
    5: Field("desiredHealthy", _as_int64),
    6: Field("expectedPods", _as_int64),
    7: Field("conditions", _nested_message_reader(_CONDITION), many=True),
}
_BUDGET_SPEC: Final[Message] = {
    1: Field("minAvailable", _as_int_or_string, zero=True),
    2: Field("selector", _nested_message_reader(_SELECTOR), zero=True),
    3: Field("maxUnavailable", _as_int_or_string, zero=True),
    4: Field("unhealthyPodEvictionPolicy", _as_text),
}
_PRECONDITIONS: Final[Message] = {1: Field("uid", _as_text), 2: Field("resourceVersion", _as_text)}
_OPTIONS: Final[Message] = {
    1: Field("gracePeriodSeconds", _as_int64, zero=True),
    2: Field("preconditions", _nested_message_reader(_PRECONDITIONS)),
    3: Field("orphanDependents", _as_bool, zero=True),
    4: Field("propagationPolicy", _as_text),
    5: Field("dryRun", _as_text, many=True),
    6: Field("ignoreStoreReadErrorWithClusterBreakingPotential", _as_bool, zero=True),
}
_METADATA_FIELD: Final = Field("metadata", _nested_message_reader(_METADATA))

_KINDS: Final[Mapping[tuple[str, str], Message]] = {
    ("v1", "Namespace"): {
        1: _METADATA_FIELD,
        2: Field("spec", _nested_message_reader({1: Field("finalizers", _as_text, many=True)})),
        3: Field("status", _nested_message_reader({1: Field("phase", _as_text)})),
    },
    ("scheduling.k8s.io/v1", "PriorityClass"): {
        1: _METADATA_FIELD,
        2: Field("value", _as_int64, zero=True),
        3: Field("globalDefault", _as_bool),
        4: Field("description", _as_text),
        5: Field("preemptionPolicy", _as_text, zero=True),
    },
    ("policy/v1", "PodDisruptionBudget"): {
        1: _METADATA_FIELD,
        2: Field("spec", _nested_message_reader(_BUDGET_SPEC)),
        3: Field("status", _nested_message_reader(_BUDGET_STATUS)),
    },
    **{
        (version, "DeleteOptions"): _OPTIONS
        for version in ("v1", "meta.k8s.io/v1", "scheduling.k8s.io/v1", "policy/v1")
    },
}
