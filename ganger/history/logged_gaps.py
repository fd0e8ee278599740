"""The times in which a recorder did not watch its cluster."""

from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.events import CLUSTER, NotWatched
from ganger.domain.events.upcasters import EVENT_READER
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader
from ganger.store.skipped_damage import skipping_damage


class LoggedGap(NamedTuple):
    """A period without a watch: the `first` log event about it, and its latest state (`gap`)."""

    first: StoredEvent
    gap: NotWatched


def read_gaps_split_by_kind(log: LogReader, until: int | None = None) -> list[LoggedGap]:
    """Return the watch gaps logged up to position `until`, one per kind, sorted by start time.

    A damaged event is left out: every answer about a record, and each start of a recorder, reads them all.
    """
    with skipping_damage():
        events = list(log.history(CLUSTER, until=until))
    gaps: dict[tuple[int, str], LoggedGap] = {}
    for stored in events:
        fact = EVENT_READER.decode_event(stored.type, stored.line).payload
        if isinstance(fact, NotWatched):
            for kind in fact.kinds:
                known = gaps.get((fact.since, kind))
                first = stored if known is None else known.first
                gaps[fact.since, kind] = LoggedGap(first, replace(fact, kinds=(kind,)))
    return [gaps[key] for key in sorted(gaps)]
