"""An event as it is stored: canonical bytes, and the hash that chains it to the event before.

A *line* is the canonical JSON of envelope and payload together: keys sorted, UTF-8, no spaces, whole numbers
only. `hash = sha256(previous hash ‖ line)`; that before the first event is 32 zero bytes. So a change of any
event changes all later hashes. The name of the stream is not in the line: a copy under another name has the
same hashes.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec
from msgspec import UNSET, UnsetType

SCHEDULER = "scheduler"
USER = "user"
IMPORT = "import"
OBSERVER = "observer"
"""The actors of events, in this order: ganger's decisions, users' requests, recorded facts that are imported
for ganger to decide on, and facts that are observed in a real cluster."""

TOO_DEEP = "it is nested too deep"


class Writers(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Who changed an object of a real cluster."""

    audited: bool = False
    """Whether the names are users of an audit log. Otherwise they are managers in `managedFields`."""
    fields: dict[str, str] = {}
    """The writer of each field, by a path such as `/spec/taints`. The longest matching path counts. An empty
    name means that the writer is unknown."""
    object: str = ""
    """Who created or deleted the object."""


NO_WRITERS: Mapping[int, Writers] = frozendict()
"""The writers of a batch by the index of each event, if no writer is known."""


def path_step(name: str) -> str:
    """Return a step of a path in `Writers.fields`, escaped as in a JSON Pointer (RFC 6901)."""
    return "/" + name.replace("~", "~0").replace("/", "~1")


def item_step(identity: Iterable[tuple[str, object]]) -> str:
    """Return the step to the item of a list that has these values, such as `/type=Ready`."""
    return path_step(",".join(sorted(f"{name}={value}" for name, value in identity)))


class Draft(msgspec.Struct, frozen=True, kw_only=True):
    """An event that is not yet appended to the log, and so has no position or timestamp.

    `payload` is canonical JSON. `subjects` are the objects that it concerns, such as `Pod/default/trainer-0`
    or `Node/n1`, sorted, without duplicates. `cause` is the position of the event that led to it, if any.
    """

    type: str
    version: int
    subjects: tuple[str, ...]
    payload: bytes
    actor: str
    cause: int | None = None
    writers: Writers | None = None


class Envelope(msgspec.Struct, frozen=True, kw_only=True, rename={"kind": "type"}):
    """An event as a line of the log, in the schema version in which it was written.

    The fields stand in the order of the line.
    """

    actor: str
    """What appended the event, such as `apply` or `user:NAME`."""
    at: int
    """When the event was appended, in microseconds since 1970. It never decreases along the log."""
    batch: int
    """The position of the first of the events that were appended together with this event."""
    cause: int | None = None
    """The position of the event that led to this event, or None."""
    index: int
    """The place of the event in its batch, counted from 0."""
    payload: msgspec.Raw
    """What happened. A field that has its default value is left out."""
    position: int
    """The number of the event in the log: 1, 2, 3 and so on, without gaps."""
    subjects: tuple[str, ...]
    """What the event is about, sorted and without duplicates: `Kind/namespace/name` or `Kind/name`."""
    kind: str
    """The type of the event. It decides which fields the payload has."""
    version: int
    """The schema version of the payload. An older version lacks the fields that were added later."""
    writers: Writers | UnsetType = UNSET
    """Who changed the object in a real cluster. It is left out for Pods, and if no writer is known."""


_decode_envelope = msgspec.json.Decoder(Envelope).decode
_encode = msgspec.json.Encoder().encode
_encode_sorted = msgspec.json.Encoder(order="sorted").encode


def canonical_json(value: Any) -> bytes:
    """The canonical JSON of plain data: keys sorted, no spaces, UTF-8."""
    return _encode_sorted(value)


def is_utf8_encodable(text: str) -> bool:
    """Whether a string can be encoded as UTF-8. A lone surrogate, which JSON allows, cannot."""
    if text.isascii():
        return True
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True


def encode_line(draft: Draft, *, position: int, batch: int, at: int) -> bytes:
    """Serialize an event as one JSON line of the log. `batch` is the position where its batch starts."""
    return _encode(
        Envelope(
            actor=draft.actor,
            at=at,
            batch=batch,
            cause=draft.cause,
            index=position - batch,
            payload=msgspec.Raw(draft.payload),
            position=position,
            subjects=draft.subjects,
            kind=draft.type,
            version=draft.version,
            writers=draft.writers or UNSET,
        )
    )


def decode_line(line: bytes) -> Envelope:
    """Parse a line of the log. Raises msgspec.DecodeError or ValidationError if it is malformed."""
    try:
        return _decode_envelope(line)
    except RecursionError as error:
        raise msgspec.DecodeError(TOO_DEEP) from error


def decode_json[Form](line: bytes, form: type[Form]) -> Form:
    """Parse another line of a log or a backup. Raises msgspec.DecodeError, also if it is nested too deep."""
    try:
        return msgspec.json.decode(line, type=form)
    except RecursionError as error:
        raise msgspec.DecodeError(TOO_DEEP) from error


class Fact(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel", gc=False):
    """Base of all payloads. A field at its default is left out of the bytes."""
