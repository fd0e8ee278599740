"""The streams of a store, found without reading an event."""

from typing import NamedTuple

from sqlalchemy import func, select

from ganger.store.engine import Store
from ganger.store.tables import beginnings, origins, streams


class StreamSummary(NamedTuple):
    """A stream with the number of its events, and the stream of which it is a fork."""

    name: str
    events: int
    newest_at_us: int
    parent: str | None


def stream_summaries(store: Store) -> list[StreamSummary]:
    """Return a summary of each stream that has events, sorted by name."""
    events = streams.c.position - func.coalesce(beginnings.c.position, 0)
    query = (
        select(streams.c.name, events, streams.c.at_us, origins.c.parent)
        .outerjoin_from(streams, beginnings, beginnings.c.stream_id == streams.c.id)
        .outerjoin(origins, origins.c.stream_id == streams.c.id)
        .where(streams.c.position > 0)
        .order_by(streams.c.name)
    )
    with store.read_transaction() as connection:
        return [StreamSummary._make(row) for row in connection.execute(query)]


def stream_names(store: Store) -> list[str]:
    """Return the sorted names of the streams that have events."""
    with store.read_transaction() as connection:
        found = connection.execute(
            select(streams.c.name).where(streams.c.position > 0).order_by(streams.c.name)
        )
        return [name for (name,) in found]
