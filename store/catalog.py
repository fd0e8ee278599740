"""The streams of a store and the objects of a stream, found without reading an event."""

from collections.abc import Iterator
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


def keys_with(
    store: Store, stream: str, kind: str, part: str, *, page: int, newest_first: bool = False
) -> Iterator[str]:
    """The keys with `part` in them of all objects of `kind` which events name.

    A key is `namespace/name`, or `name`. By default the shortest come first. Each query reads all objects
    of this kind. So only the first is for `page` keys, and each further one is for eight times as many.
    """
    key = func.substr(objects.c.subject, len(kind) + 2)
    query = (
        select(key)
        .join_from(streams, objects, objects.c.stream_id == streams.c.id)
        .where(streams.c.name == stream, key.contains(part, autoescape=True))
        .where(objects.c.subject > f"{kind}/", objects.c.subject < f"{kind}0")  # `0` follows `/`
        .order_by(objects.c.id.desc() if newest_first else func.length(key), key)
    )
    known: set[str] = set()
    while True:
        with store.reading() as connection:
            keys = list(connection.scalars(query.limit(page)))
        yield from (each for each in keys if each not in known)
        if len(keys) < page:
            return
        known.update(keys)
        page *= 8
