"""The history from a server of release 0.7.0 or older, which sends only the stored events.

The client words them itself. It cannot see the gaps of a record, so it says that they are missing.
"""

from collections.abc import Iterator, Sequence

import msgspec

from ganger.cli.source.client import Client, Query, history_path
from ganger.domain.events import Event
from ganger.domain.events.envelope import OBSERVER, decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import HIDDEN
from ganger.history.history import EntryPage, to_history_entries
from ganger.questions.history_question import LARGEST_PAGE, HistoryQuestion, take_page
from ganger.store.chain import StoredEvent

_NO_GAPS_NOTE = "The server runs an older release, so this history does not show when its recorder was down."


class _EventItem(msgspec.Struct):
    """An event from the server: its line in the log, byte for byte, and its hash."""

    event: msgspec.Raw
    hash: str


class _EventPage(msgspec.Struct):
    items: list[_EventItem]
    next: int | None = None
    notes: tuple[str, ...] = ()


def word_stored_events(client: Client, ref: Ref, question: HistoryQuestion) -> EntryPage:
    """Fetch the stored events of an object or a job, and describe each. Raises FromServer."""
    notes: dict[str, None] = {}

    def fetch_events(query: Query, cursor: str, start: int) -> Iterator[StoredEvent]:
        position: int | None = start
        while position is not None:
            page = client.request("GET", history_path(ref), _EventPage, {**query, cursor: str(position)})
            notes.update(dict.fromkeys(page.notes))
            yield from (_to_stored_event(each) for each in page.items if each.hash != HIDDEN)
            position = page.next

    def fetch_earlier_events(_: str, before: int, types: Sequence[str]) -> Iterator[StoredEvent]:
        return fetch_events({"order": "newest", "type": types}, "before", before)

    def fetch_event(position: int) -> Event:
        stored = _to_stored_event(client.read(f"/ganger/v1/log/{position}", _EventItem))
        return EVENT_READER.decode_event(stored.type, stored.line)

    period = {"since": question.since, "until": question.until, "uid": question.uid}
    events = fetch_events({**period, "limit": str(LARGEST_PAGE)}, "after", 0)
    earlier = None if question.since is None else fetch_earlier_events
    entries = to_history_entries(events, ref.subject, fetch_event, earlier=earlier)
    items, following = take_page(entries, question)
    if any(each.actor == OBSERVER for each in items):
        notes[_NO_GAPS_NOTE] = None
    return EntryPage(items=tuple(items), next=following, notes=tuple(notes))


def _to_stored_event(item: _EventItem) -> StoredEvent:
    line = bytes(item.event)
    envelope = decode_line(line)
    return StoredEvent(envelope.position, envelope.kind, envelope.at, line, bytes.fromhex(item.hash))
