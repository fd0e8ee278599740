"""Brings the table `job_periods` up to date: it then has the rows of the list, as if no event followed.

The mark has a position up to which the beginnings of periods are `settled`. An update lists only what can
have changed since then, so it costs the same after a restart:

1. The periods of the jobs that were under way at that position replace their rows. Only these can grow, or
   turn out to be a teardown or a part of another job.
2. The later periods are added, a part of the log at a time, so that an interrupted update is not lost.
3. The periods of the log's last seconds are provisional. Their rows are deleted if they are not listed again.
"""

import hashlib
from collections.abc import Callable, Iterable
from itertools import filterfalse
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.audit.all_periods.items import PeriodItem, has_row, row_of_item
from ganger.audit.code_digest import code_digest
from ganger.domain.kube.times import parse_rfc3339
from ganger.history.times.present import present_time
from ganger.store.chain import LogHead
from ganger.store.log_reader import LogReader
from ganger.store.period_table import PeriodMark, PeriodTable, Values
from ganger.worker.cluster_view import ClusterView
lazy from ganger.audit.all_periods.pages import list_changed_periods
lazy from ganger.audit.all_periods.shared_list import SharedPeriodList
lazy from ganger.audit.periods.finality import final_moment


class LogEnd(NamedTuple):
    """The last event of a log, and the time up to which its lasting periods count."""

    head: LogHead
    now: int

    def is_reached_by(self, mark: PeriodMark) -> bool:
        return (mark.position, mark.now) == (self.head.position, self.now)


def read_log_end(cluster: ClusterView) -> LogEnd:
    present, head = present_time(cluster), cluster.log.head()
    return LogEnd(head, max(present, head.at))


def is_mark_of(log: LogReader, mark: PeriodMark, code: bytes) -> bool:
    """Whether the rows were computed by this code, from this log, and since its last prune."""
    if mark.code != code or mark.begins != log.position_before_start():
        return False
    event = log.get(mark.head)
    return event is not None and event.hash == mark.chain_hash


def update_period_table(
    cluster: ClusterView, *, starts_again: bool = False, give_way: Callable[[], None] = lambda: None
) -> None:
    """Write the periods up to the end of the log. Raises StoreError, TableTaken, CorruptLog and Expired.

    It replaces all rows if some are missing, or if it `starts_again`. It does not notice an edited row.
    """
    log, table, code = cluster.log, PeriodTable(cluster.log), code_digest()
    mark, end = table.read_counted_mark(), read_log_end(cluster)
    if mark is not None and not starts_again and is_mark_of(log, mark, code):
        is_current = end.is_reached_by(mark)
        if is_current or _go_on(cluster, table, mark, end, give_way):
            return
    start = log.head_before_start()
    empty = PeriodMark(
        code=code,
        begins=start.position,
        head=end.head.position,
        chain_hash=end.head.hash,
        position=0,
        now=start.at,
        settled=0,
    )
    _go_on(cluster, table, table.start_again(empty), end, give_way)


def _go_on(
    cluster: ClusterView, table: PeriodTable, mark: PeriodMark, end: LogEnd, give_way: Callable[[], None]
) -> bool:
    """Update the rows after a mark. Return False if a lasting row is left over, so that all are in doubt."""
    log, head = cluster.log, end.head
    # Time alone can begin further periods at the last final position.
    settled = max(final_moment(log, head.at).position - 1, mark.settled)
    unconfirmed = set(mark.provisional)
    lasting = {row_id: job for row_id, job in table.lasting_jobs().items() if row_id not in unconfirmed}
    mark = replace(mark, head=head.position, chain_hash=head.hash)
    shared = SharedPeriodList(cluster, is_complete=True, known_jobs=set(lasting.values()))
    parts = list_changed_periods(shared, mark.settled, end.now, give_way)

    # 1. Before the first update, these are the periods that were under way at the start of a pruned log.
    _, items = next(parts)
    rows = _rows_by_id(filter(has_row, items))
    merged = _rows_by_id(filterfalse(has_row, items)).keys()
    if not lasting.keys() <= rows.keys() | merged:
        return False
    mark = table.delete_rows(mark, set(merged))
    mark = table.write_rows(mark, rows, may_add=mark.settled == 0)

    # 2. Until a part is written whole, all its rows count as provisional.
    unsettled: set[int] = set()
    for last, listed in parts:
        items = list(filter(has_row, listed))
        rows = _rows_by_id(items)
        unconfirmed -= rows.keys()
        mark = table.write_rows(replace(mark, provisional=mark.provisional.union(rows)), rows, may_add=True)
        unsettled.update(_rows_by_id(each for each in items if each.position > settled))
        mark = replace(mark, settled=min(last, settled), provisional=frozenset(unconfirmed | unsettled))
        if mark.position < last < head.position:
            now = parse_rfc3339(items[-1].time) if items else mark.now
            mark = table.write_mark(replace(mark, position=last, now=now))

    # 3. The provisional rows that were not listed again have vanished.
    mark = table.delete_rows(mark, unconfirmed)
    table.write_mark(replace(mark, position=head.position, now=end.now, provisional=frozenset(unsettled)))
    return True


def _rows_by_id(items: Iterable[PeriodItem]) -> dict[int, Values]:
    """The id of a row is a hash of those of its values that are final."""
    rows: dict[int, Values] = {}
    for row in map(row_of_item, items):
        final = (row.kind, row.namespace, row.name, row.position, row.since, row.activity, row.cause)
        digest = hashlib.sha256(msgspec.json.encode(final)).digest()
        rows[int.from_bytes(digest[:8]) >> 1] = row.to_dict()
    return rows
