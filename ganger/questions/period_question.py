"""The question of `ganger periods`. Its rows come from the table `job_periods` or from the log."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import count

from ganger.audit.all_periods.items import rows_of_items
from ganger.audit.all_periods.log_notes import notes_on_log
from ganger.audit.all_periods.rows import PeriodRow, PeriodRows
from ganger.audit.all_periods.stored_rows import has_valid_mark, read_current_rows, update_and_read_rows
from ganger.domain.kube.phrase import Ref
from ganger.history.selection import EventSelection, parse_period
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.questions.notes import print_note, progress_bar
from ganger.store.errors import StoreError
from ganger.store.period_table import TableTaken
from ganger.worker.cluster_view import ClusterView
lazy from ganger.audit.all_periods.pages import PeriodFilter, list_periods
lazy from ganger.audit.all_periods.shared_list import SharedPeriodList


@dataclass(frozen=True, kw_only=True)
class PeriodQuestion:
    """The rows to select. None selects all. `since` and `until` are those of a `PeriodFilter`."""

    since: str | None = None
    until: str | None = None
    namespace: str | None = None
    job: Ref | None = None
    activity: PeriodActivity | None = None
    cause: str | None = None

    def select(self, rows: Sequence[PeriodRow], notes: Iterable[str]) -> PeriodRows:
        """Return the rows that pass all filters but those by time. If none has the cause, name the others."""
        items = tuple(filter(self._wants, rows))
        if self.cause and not items:
            others = filter(replace(self, cause=None)._wants, rows)
            if codes := sorted({each.cause for each in others if each.cause}):
                notes = (f"The waits have other causes: {', '.join(codes)}.", *notes)
        return PeriodRows(items=items, notes=tuple(notes))

    def _wants(self, row: PeriodRow) -> bool:
        if self.namespace not in (None, row.namespace) or self.activity not in (None, row.activity):
            return False
        if self.job is not None and self.job.subject != f"{row.kind}/{row.namespace}/{row.name}":
            return False
        return not self.cause or self.cause.casefold() == (row.cause or "").casefold()


def read_period_rows(cluster: ClusterView, question: PeriodQuestion) -> PeriodRows:
    """Return the periods up to the end of the log. Shows progress on a terminal. Raises as `list_periods`."""
    is_whole_time = not (question.since or question.until)
    if is_whole_time and cluster.log.has_store:
        rows = _rows_of_table(cluster, may_fill=question.namespace is None)
        if rows is not None:
            notes = notes_on_log(cluster, parse_period(cluster, EventSelection()))
            return question.select(rows, notes)
    wanted = PeriodFilter(since=question.since, until=question.until, namespace=question.namespace, wide=True)
    with _counting_steps() as count_step:
        page = list_periods(SharedPeriodList(cluster, is_complete=True), wanted, give_way=count_step).page
    return question.select(rows_of_items(page.items), page.notes)


def _rows_of_table(cluster: ClusterView, *, may_fill: bool) -> list[PeriodRow] | None:
    """Return all rows, or None if they must be computed. Only if it `may_fill`, it starts from no rows."""
    try:
        rows = read_current_rows(cluster)
        if rows is not None or cluster.log.store.read_only:
            return rows
        if not (may_fill or has_valid_mark(cluster)):
            return None
        with _counting_steps() as count_step:
            return update_and_read_rows(cluster, count_step)
    except TableTaken:  # the other process goes on with it
        return None
    except StoreError as error:
        print_note(f"The table job_periods was not used: {error}")
        return None


@contextmanager
def _counting_steps() -> Iterator[Callable[[], None]]:
    """Yield a function that shows one more step. How many there are is only known in the end."""
    steps = count(1)
    with progress_bar("finding the periods and their causes; steps") as bar:
        yield lambda: bar(next(steps))
