"""Reads the rows of all periods from the table `job_periods`, if a new computation would give the same."""

from collections.abc import Callable

import msgspec

from ganger.audit.all_periods.rows import PeriodRow, in_order
from ganger.audit.all_periods.upkeep import is_mark_of, read_log_end, update_period_table
from ganger.audit.code_digest import code_digest
from ganger.store.period_table import PeriodMark, PeriodTable, Values
from ganger.worker.cluster_view import ClusterView


def read_current_rows(cluster: ClusterView) -> list[PeriodRow] | None:
    """Return the stored rows in order; None unless they are valid and complete. Raises StoreError."""
    stored = _read_valid_rows(cluster)
    if stored is None:
        return None
    mark, rows = stored
    return _decode(rows) if read_log_end(cluster).is_reached_by(mark) else None


def has_valid_mark(cluster: ClusterView) -> bool:
    """Whether an update can go on from the stored rows. Raises StoreError."""
    mark = PeriodTable(cluster.log).read_counted_mark()
    return mark is not None and is_mark_of(cluster.log, mark, code_digest())


def update_and_read_rows(
    cluster: ClusterView, give_way: Callable[[], None] = lambda: None
) -> list[PeriodRow] | None:
    """Bring the table up to date, and return its rows; None if another process has emptied it meanwhile.

    Raises as `update_period_table`.
    """
    position = cluster.log.head().position
    update_period_table(cluster, starts_again=_read_valid_rows(cluster) is None, give_way=give_way)
    stored = _read_valid_rows(cluster)
    if stored is None:
        return None
    mark, rows = stored
    return _decode(rows) if mark.position >= position else None


def _read_valid_rows(cluster: ClusterView) -> tuple[PeriodMark, list[Values]] | None:
    stored = PeriodTable(cluster.log).read_rows()
    return stored if stored is not None and is_mark_of(cluster.log, stored[0], code_digest()) else None


def _decode(rows: list[Values]) -> list[PeriodRow]:
    return in_order(msgspec.convert(rows, list[PeriodRow]))
