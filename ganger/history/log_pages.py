"""Pages of the log and of a history, as the HTTP API and the Python interface return them."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

import msgspec

from ganger.domain.answers import ItemPage, JsonFields
from ganger.domain.events import VERSIONS, Payload
from ganger.domain.events.envelope import Writers, decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.history.gaps import damage_notes
from ganger.store.chain import StoredEvent

if TYPE_CHECKING:
    AnyPayload = Payload
else:
    AnyPayload = Any  # msgspec has no schema for a union whose tag is outside of its members


class LoggedEvent(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """An event of the log. `payload` is an instance of the class that `type` names."""

    actor: str
    at: int
    batch: int
    cause: int | None = None
    index: int
    payload: AnyPayload
    position: int
    subjects: tuple[str, ...]
    type: str
    version: int
    writers: Writers | msgspec.UnsetType = msgspec.UNSET


class LogItem(JsonFields, msgspec.Struct, frozen=True):
    """An event and its hash."""

    hash: str
    """The SHA-256 of the previous event's hash and this event's line in the log, in hexadecimal."""
    event: LoggedEvent
    """The event."""

    @property
    def position(self) -> int:
        return self.event.position

    @property
    def at(self) -> int:
        return self.event.at

    @property
    def type(self) -> str:
        return self.event.type

    @property
    def batch(self) -> int:
        return self.event.batch

    @property
    def payload(self) -> AnyPayload:
        return self.event.payload


class LogPage(ItemPage[LogItem], msgspec.Struct, frozen=True, tag=True, tag_field="kind"):
    """A page of events."""

    items: list[LogItem]
    """The events, the oldest first unless the request asks for another order."""
    next: int | None
    """The `after` of the next page, or its `before` if the newest are first. None on the last page."""
    notes: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    """What the answer lacks because the log is damaged. Left out if it lacks nothing."""


def log_page_of(events: Iterable[StoredEvent]) -> LogPage:
    """Return all events as one page. Old payloads are upgraded to the current schema; hashes stay."""
    items = [LogItem(each.hash.hex(), _to_logged_event(each)) for each in events]
    return LogPage(items, None, damage_notes() or msgspec.UNSET)


def _to_logged_event(stored: StoredEvent) -> LoggedEvent:
    line = decode_line(stored.line)
    return LoggedEvent(
        actor=line.actor,
        at=line.at,
        batch=line.batch,
        cause=line.cause,
        index=line.index,
        payload=EVENT_READER.decode_event(stored.type, stored.line).payload,
        position=line.position,
        subjects=line.subjects,
        type=stored.type,
        version=VERSIONS[stored.type],
        writers=line.writers,
    )
