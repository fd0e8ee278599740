"""Appends to SQLite and PostgreSQL, compared to the raw driver and the peer library."""

import itertools
import sqlite3
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from uuid import UUID

import msgspec
import psycopg
from eventsourcing.persistence import ApplicationRecorder, JSONTranscoder, StoredEvent
from eventsourcing.postgres import PostgresApplicationRecorder, PostgresDatastore
from eventsourcing.sqlite import SQLiteApplicationRecorder, SQLiteDatastore
from sqlalchemy import make_url

from benchmarks.databases import postgres
from benchmarks.harness import AS_FAST, Row, median_ratio, sized
from benchmarks.sample_logs import sample_log
from ganger.domain.events.envelope import Draft, canonical_json
from ganger.store.append import EventBatch, PendingAppends
from ganger.store.engine import Store, open_store, upgrade_store
from ganger.store.log import EventLog
from ganger.store.rows import RowsToWrite, StreamRow
from ganger.testing.manifests import Manifest, pod
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from ganger.worker.requests import RequestBatcher, RequestReply

BATCH = sized(1000, tiny=20)
BATCHES = sized(10, tiny=1)
"""How many batches of `BATCH` events a run has."""
RUNS = sized(5, tiny=1)
CALLERS = 16
SINGLES = sized(480, tiny=16)
"""How many appends of one event a run has."""


def measure() -> list[Row]:
    """The rows of this module."""
    rows: list[Row] = []
    with tempfile.TemporaryDirectory() as folder:
        rows += [_insert(Path(folder)), _end_to_end(Path(folder)), _requests(Path(folder))]
    with postgres() as url:
        rows += [_copy(url), _single(url)]
    return rows


def _insert(folder: Path) -> Row:
    """Insert prepared rows, with a check of the head."""
    store = open_store(str(folder / "p1.db"), create=True)
    open_store(str(folder / "p1-raw.db"), create=True).close()
    raw = sqlite3.connect(folder / "p1-raw.db", isolation_level=None)
    raw.execute("PRAGMA synchronous = FULL")
    raw.execute(
        "INSERT INTO streams (name, position, hash, at_us, objects, lease_epoch)"
        " VALUES ('s', 0, x'', 0, 0, 0)"
    )
    with store.write_transaction() as connection:
        stream = store.backend.lock_stream(connection, "s")
    plans = _planned(stream, (RUNS + 1) * BATCHES)
    for_us, for_them = iter(plans), iter(plans)

    def ours() -> None:
        for rows in itertools.islice(for_us, BATCHES):
            with store.write_transaction() as connection:
                head = store.backend.lock_stream(connection, "s")
                assert head.position == rows.before.position
                store.backend.write_rows(connection, rows)

    def reference() -> None:
        for rows in itertools.islice(for_them, BATCHES):
            _raw_insert(raw, rows)

    ratio = median_ratio(ours, reference, RUNS)
    raw.close()
    store.close()
    return Row("P1", f"SQLite, batches of {BATCH:,}: insert and head check", "raw sqlite3", ratio, AS_FAST)


def _planned(stream: StreamRow, batches: int) -> list[RowsToWrite]:
    """The rows of so many batches, one after the other."""
    plans: list[RowsToWrite] = []
    known: dict[str, int] = {}
    for drafts in _batches(batches):
        unwritten = PendingAppends("s", stream, known, lambda _key: None)
        unwritten.append(EventBatch(drafts=drafts, at=1))
        plans.append(unwritten.to_rows())
        known.update(unwritten.new_ids)
        stream = unwritten.head
    return plans


def _raw_insert(raw: sqlite3.Connection, rows: RowsToWrite) -> None:
    raw.execute("BEGIN IMMEDIATE")
    (position,) = raw.execute("SELECT position FROM streams WHERE name = 's'").fetchone()
    assert position == rows.before.position
    raw.executemany("INSERT INTO objects VALUES (?, ?, ?)", rows.objects)
    raw.executemany("INSERT INTO events VALUES (?, ?, ?, ?, ?, ?)", rows.events)
    raw.executemany("INSERT INTO subjects VALUES (?, ?, ?)", rows.subjects)
    raw.execute(
        "UPDATE streams SET position = ?, hash = ?, at_us = ?, objects = ? WHERE name = 's'",
        (rows.after.position, rows.after.hash, rows.after.at_us, rows.after.objects),
    )
    raw.execute("COMMIT")


def _end_to_end(folder: Path) -> Row:
    """From plain data to a durable batch, with canonical bytes and hash chain."""
    store = open_store(str(folder / "p2.db"), create=True)
    recorder = SQLiteApplicationRecorder(SQLiteDatastore(str(folder / "p2-peer.db")))
    recorder.create_table()
    work = [[(draft, msgspec.json.decode(draft.payload)) for draft in drafts] for drafts in _batches(60)]
    for_us, for_them = itertools.cycle(work), itertools.cycle(work)
    log = EventLog(store, "s")
    peer = _Peer(recorder)

    head = 0

    def ours() -> None:
        nonlocal head
        for batch in itertools.islice(for_us, BATCHES):
            head = log.append(
                [
                    Draft(
                        type=draft.type,
                        version=draft.version,
                        subjects=draft.subjects,
                        payload=canonical_json(plain),
                        actor=draft.actor,
                    )
                    for draft, plain in batch
                ],
                at=1,
                expected=head,
            ).last

    def reference() -> None:
        for batch in itertools.islice(for_them, BATCHES):
            peer.insert(
                [(draft.type, peer.transcoder.encode(_whole(draft, plain))) for draft, plain in batch]
            )

    ratio = median_ratio(ours, reference, RUNS)
    store.close()
    return Row(
        "P2",
        "SQLite, from events to a durable batch with hashes",
        "eventsourcing, transcoder and insert_events, no chain",
        ratio,
        AS_FAST,
    )


def _requests(folder: Path) -> Row:
    """How much many clients that create Pods gain from shared transactions."""
    store = open_store(str(folder / "p3.db"), create=True)
    names = map(str, itertools.count())

    def creating(requests: RequestBatcher, callers: ThreadPoolExecutor) -> None:
        def create(manifest: Manifest) -> RequestReply:
            return requests.submit(lambda batch: batch.create(manifest, namespace=None)).result()

        assert len(list(callers.map(create, [pod(f"p{next(names)}") for _ in range(SINGLES)]))) == SINGLES

    with (
        ThreadPoolExecutor(1) as writer,
        ThreadPoolExecutor(1) as one,
        ThreadPoolExecutor(CALLERS) as many,
    ):
        alone, shared = (
            RequestBatcher(Cluster.open(store, name, clock=SystemClock()), writer)
            for name in ("alone", "shared")
        )
        ratio = median_ratio(lambda: creating(shared, many), lambda: creating(alone, one), RUNS)
    store.close()
    return Row("P3", f"{CALLERS} clients that create Pods", "1 client", ratio, AS_FAST)


def _copy(url: str) -> Row:
    """Bulk append on PostgreSQL."""
    store = _postgres_store(url, "p4")
    log = EventLog(store, "s")
    # Its server-side function: by default it sends a pipeline, which hangs with batches of this size.
    peer = _postgres_peer(url, "p4_peer", enable_db_functions=True)
    work = list(_batches(60))
    lines = [[(draft, _line(draft)) for draft in drafts] for drafts in work]
    for_us, for_them = itertools.cycle(work), itertools.cycle(lines)

    def ours() -> None:
        for drafts in itertools.islice(for_us, BATCHES):
            log.append(drafts, at=1)

    def reference() -> None:
        for batch in itertools.islice(for_them, BATCHES):
            peer.insert([(draft.type, line) for draft, line in batch])

    ratio = median_ratio(ours, reference, RUNS)
    store.close()
    peer.close()
    what = f"PostgreSQL, batches of {BATCH:,} by COPY, encoded and chained"
    return Row("P4", what, "eventsourcing insert_events, encoded before", ratio, AS_FAST)


def _single(url: str) -> Row:
    """One event in each transaction."""
    store = _postgres_store(url, "p5")
    log = EventLog(store, "s")
    peer = _postgres_peer(url, "p5_peer")
    drafts = next(_batches(1))[:SINGLES]

    def ours() -> None:
        for draft in drafts:
            log.append([draft], at=1)

    lines = [(draft, _line(draft)) for draft in drafts]

    def reference() -> None:
        for draft, line in lines:
            peer.insert([(draft.type, line)])

    ratio = median_ratio(ours, reference, RUNS)
    store.close()
    peer.close()
    return Row("P5", "PostgreSQL, appends of one event", "eventsourcing insert_events", ratio, AS_FAST)


def _batches(count: int) -> Iterator[list[Draft]]:
    """Batches of new Pods. Each event is about one object, like the peer's aggregates."""
    pods = (draft for draft in sample_log(20 * count * BATCH) if draft.type == "PodAdded")
    drafts = (msgspec.structs.replace(pod, subjects=pod.subjects[:1]) for pod in pods)
    for _ in range(count):
        yield list(itertools.islice(drafts, BATCH))


def _whole(draft: Draft, payload: object) -> dict[str, Any]:
    """The content of our line as plain data, which the peer library stores for an event."""
    return {
        "actor": draft.actor,
        "at": 1_767_225_600_000_000,
        "batch": 1,
        "cause": draft.cause,
        "index": 0,
        "payload": payload,
        "position": 1,
        "subjects": list(draft.subjects),
        "type": draft.type,
        "version": draft.version,
    }


def _line(draft: Draft) -> bytes:
    return canonical_json(_whole(draft, msgspec.Raw(draft.payload)))


class _Peer:
    """The peer library's recorder, with ids in the order of time, which are its fastest."""

    def __init__(self, recorder: ApplicationRecorder, close: Callable[[], object] = lambda: None) -> None:
        self.transcoder = JSONTranscoder()
        self.close = close
        self._recorder = recorder
        self._ids = itertools.count(1)

    def insert(self, events: list[tuple[str, bytes]]) -> None:
        """Append (type, state) pairs in one transaction."""
        self._recorder.insert_events(
            [StoredEvent(UUID(int=next(self._ids)), 1, kind, state) for kind, state in events]
        )


def _postgres_store(url: str, name: str) -> Store:
    location = _database(url, name)
    upgrade_store(location)
    return open_store(location, create=False)


def _postgres_peer(url: str, name: str, **options: Any) -> _Peer:
    parts = make_url(_database(url, name))
    datastore = PostgresDatastore(
        dbname=name,
        host=str(parts.query["host"]),
        port=5432,
        user="postgres",
        password="",
        pool_size=1,
        **options,
    )
    recorder = PostgresApplicationRecorder(datastore)
    recorder.create_table()
    return _Peer(recorder, datastore.close)


def _database(url: str, name: str) -> str:
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {name}")
    return url.replace("/postgres?", f"/{name}?")
