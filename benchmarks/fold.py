"""Fold a million events from an SQLite file, in events for a CPU second.

Reading, checking and decoding are about a third of a fold, and no type of event takes much more than 20%.
"""

import sqlite3
import tempfile
import time
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import msgspec
from eventsourcing.domain import DomainEvent
from eventsourcing.persistence import DatetimeAsISO, JSONTranscoder, Mapper, UUIDAsHex
from eventsourcing.sqlite import SQLiteApplicationRecorder, SQLiteDatastore

from benchmarks.harness import AS_FAST, Row, median_ratio, sized
from benchmarks.sample_logs import filled, folded, sample_log
from ganger.domain.events.envelope import decode_line
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader

EVENTS = sized(1_000_000, tiny=500)
_BATCH = 10_000


def measure() -> list[Row]:
    """The rows of this module."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "log.db"
        store = open_store(str(path), create=True, durable=False)
        log = filled(EventLog(store, "bench"), sample_log(EVENTS))
        ours = partial(folded, log)

        def raw_select() -> int:
            connection = sqlite3.connect(path)
            query = "SELECT position, type, at_us, line, hash FROM events ORDER BY position"
            return sum(1 for _ in connection.execute(query))

        recorder, mapper = _peer(Path(folder) / "peer.db", log)

        def peer() -> int:
            read = recorder.select_notifications(start=1, limit=EVENTS)
            return sum(1 for each in read if mapper.to_domain_event(each))

        assert ours().position == raw_select() == peer() == EVENTS
        speed = partial(median_ratio, ours, timer=time.process_time)
        rows = [
            ("P6", "SQLite SELECT of the same rows, undecoded", speed(raw_select)),
            ("P7", "eventsourcing, read and decoded, no reducer", speed(peer)),
        ]
        store.close()
    return [
        Row(name, f"fold of {EVENTS:,} events into State", reference, ratio, AS_FAST)
        for name, reference, ratio in rows
    ]


class Recorded(DomainEvent):
    """A payload as an event of the peer library."""

    payload: dict[str, Any]


def _peer(path: Path, log: LogReader) -> tuple[SQLiteApplicationRecorder, Mapper[UUID]]:
    """The same events, stored by the peer library."""
    transcoder = JSONTranscoder()
    transcoder.register(UUIDAsHex())
    transcoder.register(DatetimeAsISO())
    mapper: Mapper[UUID] = Mapper(transcoder)
    recorder = SQLiteApplicationRecorder(SQLiteDatastore(str(path)))
    recorder.create_table()
    stream = uuid4()
    events = log.read()
    while batch := list(islice(events, _BATCH)):
        recorder.insert_events(
            [
                mapper.to_stored_event(
                    Recorded(
                        originator_id=stream,
                        originator_version=event.position,
                        timestamp=Recorded.create_timestamp(),
                        payload=msgspec.json.decode(decode_line(event.line).payload),
                    )
                )
                for event in batch
            ]
        )
    return recorder, mapper
