"""Measures the size of a store, by cluster, table and event type."""

import msgspec
from sqlalchemy import Connection, Integer, Table, func, literal, select

from ganger.store.engine import Store
from ganger.store.tables import events, metadata, streams


class RowsSize(msgspec.Struct, frozen=True):
    """The row count of a table or event type, and the stored bytes of its texts and binary values."""

    name: str
    rows: int
    bytes: int


class ClusterSize(msgspec.Struct, frozen=True, rename="camel"):
    """A cluster's row counts and bytes by table and by event type, the largest first."""

    name: str
    tables: list[RowsSize]
    event_types: list[RowsSize]


class StoreSize(msgspec.Struct, frozen=True, rename="camel"):
    """The size of a store on disk, and the rows of each cluster."""

    disk_bytes: int
    free_bytes: int | None
    """The part of `disk_bytes` that is unused, and that new rows fill first. None if it is not known."""
    disk_bytes_by_table: dict[str, int]
    clusters: list[ClusterSize]


def measure_store_size(store: Store) -> StoreSize:
    """Return the size on disk and the sizes of each cluster's rows. Reads all rows."""
    query = select(streams.c.id, streams.c.name).where(streams.c.position > 0).order_by(streams.c.name)
    with store.read_transaction() as connection:
        disk = store.backend.disk_usage(connection)
        clusters = [_cluster_size(connection, *stream) for stream in connection.execute(query).all()]
    tables = dict(sorted(disk.tables.items(), key=lambda table: (-table[1], table[0])))
    return StoreSize(disk.total, disk.free, tables, clusters)


def _cluster_size(connection: Connection, stream_id: int, name: str) -> ClusterSize:
    types = _table_row_sizes(connection, events, stream_id)
    tables = [RowsSize("events", sum(each.rows for each in types), sum(each.bytes for each in types))]
    for table in metadata.sorted_tables:
        if "stream_id" in table.c and table is not events:
            tables += _table_row_sizes(connection, table, stream_id)
    return ClusterSize(name, sorted(tables, key=_size_sort_key), sorted(types, key=_size_sort_key))


def _table_row_sizes(connection: Connection, table: Table, stream_id: int) -> list[RowsSize]:
    """Return the count and bytes of a stream's rows in `table`; for events, one entry per type."""
    lengths = [func.sum(func.length(column)) for column in table.c if not isinstance(column.type, Integer)]
    label = events.c.type if table is events else literal(table.name)
    query = select(label.label("name"), func.count(), *lengths).where(table.c.stream_id == stream_id)
    found = connection.execute(query.group_by(label) if table is events else query)
    return [RowsSize(name, rows, sum(filter(None, sizes))) for name, rows, *sizes in found if rows]


def _size_sort_key(size: RowsSize) -> tuple[int, str]:
    return -size.bytes, size.name
