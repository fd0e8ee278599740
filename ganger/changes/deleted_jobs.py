"""The jobs that had not ended when their namespace was deleted.

Kubernetes marks the namespace, some seconds later deletes all in it, and at last the namespace itself.
A simulated cluster deletes nothing with a namespace.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec import UNSET
from msgspec.json import decode

from ganger.changes.items import JobHarm
from ganger.changes.period import ExaminedPeriod
from ganger.changes.victims import HarmSearch, Victim
from ganger.domain.events import Event, ObjectObserved, PodUpdated
from ganger.domain.kube.times import LATEST, SECOND, parse_rfc3339
from ganger.history.followed_pods import read_events_of
from ganger.history.lives import log_subject_of_job
from ganger.history.times.moments import Moment
from ganger.interpreting.describing.operations import grouped, is_namespace_deletion
from ganger.interpreting.findings.changes import Action, Change, Operation
from ganger.report.rows import JobRow
from ganger.why.case.case import NO_JOB, Case
from ganger.why.doors.changes import is_deletion, is_marked_for_deletion, is_under_way

_LONGEST_DELAY_US: Final = 60 * SECOND
"""If the log gets a mark later than this, it may also have missed the end of a job before the mark."""
_CAUSE: Final = ("Kubernetes deletes all jobs and Pods of a deleted namespace",)
_DOUBT: Final = "the log does not show which jobs had ended when the deletion of the namespace began"


def deleted_jobs(
    period: ExaminedPeriod, rows: Sequence[JobRow], operations: Sequence[Operation], search: HarmSearch
) -> Iterator[Victim]:
    """Yield a victim for each job that waited or ran until its namespace was emptied in the period."""
    if period.end.state.observed is None:
        return
    deletions = [
        (stages[0], operation)
        for operation in operations
        for stages in grouped(filter(is_namespace_deletion, operation.changes), lambda change: change.ref)
    ]
    for first, operation in search.until_deadline("deleted namespaces", deletions):
        began = _beginning_of(first)
        runs = [row for row in rows if row.namespace == first.ref.name and row.created <= first.at]
        since = max(began, period.since.now - _LONGEST_DELAY_US)
        runs = [row for row in runs if since <= (row.ended or LATEST)]
        if not runs:
            continue
        if first.at - began < _LONGEST_DELAY_US:
            emptied, unfinished = _runs_cut_short(period.end, first, runs, search)
            if emptied.position > period.since.position:
                yield from (
                    Victim(row.ref, JobHarm.DELETED, emptied, _CAUSE, (operation,)) for row in unfinished
                )
        elif period.has_change_of(operation):
            for row in runs:
                search.note_doubts(row.ref, [_DOUBT])


def _beginning_of(first: Change) -> int:
    """Return the time of a namespace's mark. If the log has only its end, return a time well before that."""
    if first.action is Action.DELETED:
        return first.at - _LONGEST_DELAY_US
    return min(first.at, parse_rfc3339(first.fields[0].after))


def _runs_cut_short(
    end: Case, mark: Change, runs: Sequence[JobRow], search: HarmSearch
) -> tuple[Moment, list[JobRow]]:
    """Return when Kubernetes began to delete the jobs, or else the `mark`, and the runs that had not ended.

    States decide that, since the times of a row cannot order what happened within one second.
    """
    cluster = end.cluster
    marked = Case(cluster, cluster.state_at(mark.position - 1), _beginning_of(mark), NO_JOB)
    unfinished = _unfinished_runs(marked, runs, search)
    deletion = _first_deletion(marked, unfinished, end.state.position)
    if deletion is None:
        return Moment(mark.position, mark.at), _unfinished_runs(end, unfinished, search)
    intact = Case(cluster, cluster.advance_state(marked.state, deletion.position - 1), marked.now, NO_JOB)
    return Moment(deletion.position, deletion.at), _unfinished_runs(intact, unfinished, search)


def _unfinished_runs(case: Case, runs: Sequence[JobRow], search: HarmSearch) -> list[JobRow]:
    unfinished = []
    for row in runs:
        with search.examining(row.ref):
            if is_under_way(case, row) and not is_marked_for_deletion(case, row):
                unfinished.append(row)
    return unfinished


def _first_deletion(case: Case, runs: Sequence[JobRow], until: int) -> Event | None:
    """Return the first event after `case` that deletes or marks one of the jobs or of their Pods."""
    subjects = {log_subject_of_job(row.ref) for row in runs}
    subjects.update(pod.subject for row in runs for pod in case.for_other_job(row.ref).job.pods)
    events = read_events_of(case.cluster.log, subjects, until, after=case.state.position)
    return next(filter(_deletes_or_marks, events), None)


def _deletes_or_marks(event: Event) -> bool:
    payload = event.payload
    if isinstance(payload, PodUpdated | ObjectObserved) and payload.object is not UNSET:
        return "deletionTimestamp" in decode(payload.object).get("metadata", {})
    return is_deletion(event)
