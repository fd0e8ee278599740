"""The jobs that had not ended when their namespace was deleted.

Kubernetes first marks the namespace, and some seconds later deletes all in it. So the mark is the change to
blame. A simulated cluster deletes nothing with a namespace.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from ganger.domain.findings.changes import Change, Operation
from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.kube.times import LATEST, SECOND, parse_rfc3339
from ganger.history.times.moments import Moment
from ganger.report.rows import JobRow
from ganger.why.case.case import NO_JOB, Case
from ganger.why.operations.items import JobHarm
from ganger.why.operations.past_jobs import is_under_way
from ganger.why.operations.period import Period
from ganger.why.operations.victims import HarmSearch, Victim

_LONGEST_DELAY_US: Final = 60 * SECOND
"""If the log gets a mark later than this, it may also have missed the end of a job before the mark."""
_CAUSE: Final = ("Kubernetes deletes all jobs and Pods of a deleted namespace",)
_DOUBT: Final = "the deletion of the namespace was recorded late"


def deleted_jobs(
    period: Period, rows: Sequence[JobRow], operations: Sequence[Operation], search: HarmSearch
) -> Iterator[Victim]:
    """Yield a victim for each job that waited or ran when its namespace was deleted in the period."""
    marks = [
        (change, operation)
        for operation in operations
        for change in operation.changes
        if _marks_namespace(change) and change.position > period.since.position
    ]
    cluster = period.end.cluster
    for mark, operation in search.until_deadline("deleted namespaces", marks):
        marked_at = min(mark.at, parse_rfc3339(mark.fields[0].after))
        runs = [
            row
            for row in rows
            if row.namespace == mark.ref.name
            and row.created <= mark.at
            and marked_at <= (row.ended or LATEST)
        ]
        if mark.at - marked_at > _LONGEST_DELAY_US:
            for row in runs:
                search.note_doubts(row.ref, [_DOUBT])
        elif runs:
            before = Case(cluster, cluster.state_at(mark.position - 1), marked_at, NO_JOB)
            for row in _unfinished_runs(before, runs, search):
                yield Victim(row.ref, JobHarm.DELETED, Moment(mark.position, mark.at), _CAUSE, (operation,))


def _marks_namespace(change: Change) -> bool:
    if change.kind != NAMESPACE.name or not change.fields:
        return False
    field = change.fields[0]
    return field.path == ("metadata", "deletionTimestamp") and field.after is not None


def _unfinished_runs(before: Case, runs: Sequence[JobRow], search: HarmSearch) -> list[JobRow]:
    """Ask the State, since the times of a row cannot order what happened within one second."""
    unfinished = []
    for row in runs:
        with search.examining(row.ref):
            if is_under_way(before, row):
                unfinished.append(row)
    return unfinished
