"""The output of `ganger db size`."""

from collections.abc import Sequence

from rich.filesize import decimal

from ganger.cli.text.tables import print_table
from ganger.store.retention.sizes import RowsSize, StoreSize


def print_store_size(size: StoreSize) -> None:
    free = f", of which {decimal(size.free_bytes)} are free for new events" if size.free_bytes else ""
    print(f"{decimal(size.disk_bytes)} on disk{free}")
    if size.disk_bytes_by_table:
        print()
        print_table(
            ["TABLE", "ON DISK"], [[name, decimal(used)] for name, used in size.disk_bytes_by_table.items()]
        )
    _print_size_table("TABLE", [(each.name, part) for each in size.clusters for part in each.tables])
    _print_size_table("EVENT", [(each.name, part) for each in size.clusters for part in each.event_types])


def _print_size_table(title: str, parts: Sequence[tuple[str, RowsSize]]) -> None:
    if parts:
        print()
        rows = [[cluster, part.name, str(part.rows), decimal(part.bytes)] for cluster, part in parts]
        print_table(["CLUSTER", title, "ROWS", "DATA"], rows)
