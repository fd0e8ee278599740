"""Durable appends of one event to SQLite, in events for a CPU second, compared to the peer library.

Both use a write-ahead log, and sync it at each commit. Both get the same payloads as plain data, and encode
them. Only ganger chains hashes, compresses lines, and indexes an event under each of its subjects.
More than half of its time is spent in SQLite, where it also writes the head and that index.
"""

import tempfile
import time
from contextlib import closing
from itertools import count, islice
from pathlib import Path
from uuid import uuid4

import msgspec
from eventsourcing.persistence import JSONTranscoder, StoredEvent
from eventsourcing.sqlite import SQLiteApplicationRecorder, SQLiteDatastore
from msgspec.structs import replace

from benchmarks.harness import AS_FAST, Row, median_ratio, sized
from benchmarks.sample_logs import sample_log
from ganger.domain.events.envelope import canonical_json
from ganger.store.engine import open_store
from ganger.store.log import EventLog

APPENDS = sized(250, tiny=5)
"""How many appends a run has."""
RUNS = sized(31, tiny=1)
_SYNCHRONOUS_FULL = 2


def measure() -> list[Row]:
    """Return the rows of this module."""
    events = [(draft, msgspec.json.decode(draft.payload)) for draft in sample_log((RUNS + 1) * APPENDS)]
    our_events = enumerate(events)
    peer_events = iter(events)
    with (
        tempfile.TemporaryDirectory() as folder,
        closing(open_store(Path(folder) / "log.db", create=True)) as store,
        closing(SQLiteDatastore(f"{folder}/peer.db")) as datastore,
    ):
        log = EventLog(store, "bench", is_followed=True)
        recorder = _durable_recorder(datastore)
        transcoder = JSONTranscoder()
        stream = uuid4()
        versions = count(1)

        def ours() -> None:
            for head, (draft, payload) in islice(our_events, APPENDS):
                log.append([replace(draft, payload=canonical_json(payload))], at=1, expected=head)

        def peer() -> None:
            for draft, payload in islice(peer_events, APPENDS):
                state = transcoder.encode(payload)
                recorder.insert_events([StoredEvent(stream, next(versions), draft.type, state)])

        ratio = median_ratio(ours, peer, RUNS, time.process_time)
        assert log.head().position == recorder.max_notification_id() == len(events)
    return [Row("P190", "SQLite, durable appends of one event", "eventsourcing, no chain", ratio, AS_FAST)]


def _durable_recorder(datastore: SQLiteDatastore) -> SQLiteApplicationRecorder:
    """Create the peer's table, and check that its commits are as durable as ganger's."""
    recorder = SQLiteApplicationRecorder(datastore)
    recorder.create_table()
    with datastore.transaction(commit=False) as cursor:
        cursor.execute("SELECT * FROM pragma_journal_mode, pragma_synchronous")
        assert tuple(cursor.fetchone()) == ("wal", _SYNCHRONOUS_FULL)
    return recorder
