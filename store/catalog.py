"""The streams of a store and the objects of a stream, found without reading an event."""

from typing import NamedTuple

from sqlalchemy import func, select

from ganger.store.engine import Store
from ganger.store.tables import beginnings, objects, origins, streams


class StreamSummary(NamedTuple):
    """A stream with the number of its events, and the stream of which it is a fork."""

    name: str
    events: int
    newest_at_us: int
    parent: str | None


def stream_summaries(store: Store) -> list[StreamSummary]:
    """The streams that have events, by name."""
    events = streams.c.position - func.coalesce(beginnings.c.position, 0)
    query = (
        select(streams.c.name, events, streams.c.at_us, origins.c.parent)
        .outerjoin_from(streams, beginnings, beginnings.c.stream_id == streams.c.id)
        .outerjoin(origins, origins.c.stream_id == streams.c.id)
        .where(streams.c.position > 0)
        .order_by(streams.c.name)
    )
    with store.reading() as connection:
        return [StreamSummary._make(row) for row in connection.execute(query)]


def keys_with(store: Store, stream: str, kind: str, part: str, *, limit: int) -> list[str]:
    """The keys with `part` in them of all objects of `kind` which events name, the shortest first.

    A key is `namespace/name`, or `name`. The cost depends on the number of objects of this kind.
    """
    key = func.substr(objects.c.subject, len(kind) + 2)
    query = (
        select(key)
        .join_from(streams, objects, objects.c.stream_id == streams.c.id)
        .where(streams.c.name == stream, key.contains(part, autoescape=True))
        .where(objects.c.subject > f"{kind}/", objects.c.subject < f"{kind}0")  # `0` follows `/`
        .order_by(func.length(key), key)
        .limit(limit)
    )
    with store.reading() as connection:
        return list(connection.scalars(query))
