"""One flipped bit, wherever it is in a file or in the rows of a store, is found where it is."""

import io
import re

import msgspec
import pytest
from sqlalchemy import Table, select, update

from ganger.domain.errors import CorruptLog
from ganger.exporting.log_window import build_start_with_older_events
from ganger.store import tables
from ganger.store.engine import Store
from ganger.store.errors import BadArchive, StoreError
from ganger.store.files.archive import export_log, read_archive
from ganger.store.files.importing import import_log
from ganger.store.log_reader import LogReader
from ganger.store.verify import verify_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, group, node, pod
from support.suite.rounds import rounds

MARK_COLUMNS = ("damage", "found_damage", "removed_damage")


@pytest.fixture
def cluster(sqlite_store: Store) -> Cluster:
    """A gang that runs, and one that has to wait."""
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(sqlite_store, "whole", clock=clock)
    cluster.apply([node("n", cpu="2"), group("g", 2), *[pod(f"g-{n}", cpu="1", group="g") for n in range(2)]])
    Worker(cluster).settle(clock)
    cluster.apply([pod("late", cpu="1")])
    Worker(cluster).settle(clock)
    return cluster


@pytest.fixture(params=["whole", "window"])
def archive(cluster: Cluster, request: pytest.FixtureRequest) -> bytes:
    """The log of `cluster`, or what came after its first binding."""
    out = io.BytesIO()
    export_log(
        cluster.log,
        out,
        beginning=build_start_with_older_events(cluster, 7) if request.param == "window" else None,
    )
    return out.getvalue()


@pytest.mark.slow(one_in=2)
def test_bit_flip_in_any_archive_byte_is_detected_at_its_line(archive: bytes) -> None:
    label = re.search(rb'"stream":"([^"]*)"', archive)
    assert label is not None
    header = archive.index(b"\n")
    found = 0
    for place in range(len(archive)):
        if label.start(1) <= place < label.end(1):
            continue  # a log has one head hash under whatever name it is kept
        flipped = bytearray(archive)
        flipped[place] ^= 1 << place % 8
        with pytest.raises(BadArchive) as caught:
            list(read_archive(io.BytesIO(flipped)).events)
        if place > header:
            assert caught.value.line == archive.count(b"\n", 0, place) + 1
        found += 1
    assert found > 2000


@pytest.mark.slow
def test_verify_detects_a_bit_flip_in_any_stored_log_value(cluster: Cluster, archive: bytes) -> None:
    log = LogReader(cluster.log.store, "copy")
    import_log(log.store, log.stream, io.BytesIO(archive))
    with log.store.read_transaction() as connection:
        stream_id = connection.execute(
            select(tables.streams.c.id).where(tables.streams.c.name == log.stream)
        ).scalar_one()
    found = 0
    for table, skipped in (
        (tables.events, {"stream_id"}),
        (tables.objects, {"stream_id"}),
        (tables.subjects, {"stream_id"}),
        (tables.beginnings, {"stream_id"}),
        (tables.streams, {"id", "name", "lease_epoch", "lease_holder", "settled", *MARK_COLUMNS}),
    ):
        found += _flip_all(log, table, stream_id, skipped)
    verify_log(log, deep=True)
    assert found > rounds(100, full=300)


def _flip_all(log: LogReader, table: Table, stream_id: int, skipped: set[str]) -> int:
    """Flip one bit of every value in the stream's rows of `table`, bytes by bytes; how many were found."""
    owner = table.c.id if table is tables.streams else table.c.stream_id
    with log.store.read_transaction() as connection:
        rows = [row._asdict() for row in connection.execute(select(table).where(owner == stream_id))]
    keys = [column.name for column in table.primary_key]
    found = 0
    for row in rows:
        same = [table.c[name] == row[name] for name in keys]
        for name, value in row.items():
            if name in skipped:
                continue
            for flipped in _flipped(value):
                changed = {name: flipped}
                at = [column == changed.get(column.name, row[column.name]) for column in table.primary_key]
                with log.store.write_transaction() as connection:
                    taken = connection.execute(select(table).where(*at)).all() if at != same else []
                    if name in keys and taken:
                        continue
                    connection.execute(update(table).where(*same).values(changed))
                with pytest.raises((CorruptLog, StoreError)) as caught:
                    verify_log(LogReader(log.store, log.stream), deep=True)
                if table is tables.events and name in ("line", "hash"):
                    assert isinstance(caught.value, CorruptLog)
                    assert caught.value.position == row["position"]
                with log.store.write_transaction() as connection:
                    connection.execute(update(table).where(*at).values({name: value}))
                found += 1
    return found


def _flipped(value: object) -> list[object]:
    """`value` with a bit flipped, in some of its bytes."""
    match value:
        case None:
            return [b"\x01"]
        case int():
            return [value ^ 1, value ^ 64]
        case str():
            return [chr(ord(value[0]) ^ 1) + value[1:]]
        case bytes():
            places = range(0, len(value), rounds(61, full=7))
            return [
                value[:place] + bytes([value[place] ^ 1 << place % 8]) + value[place + 1 :]
                for place in places
            ]
        case _:
            raise AssertionError(msgspec.json.encode(value))
