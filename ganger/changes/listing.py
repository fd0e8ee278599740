"""Lists the operations of a period, each with the jobs that it has hurt.

It judges no change by itself, but groups what `why` blames, so the two cannot contradict each other. A trial
of each job before and after each change would cost jobs times changes.
"""

import math
import time
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.audit.kept_results import KeptResults
from ganger.changes.deleted_jobs import deleted_jobs
from ganger.changes.items import MINOR_HARMS, Changes, HurtJob, JobHarm, ListedOperation
from ganger.changes.period import (
    ExaminedPeriod,
    case_at_end,
    gaps_of_pods,
    notes_on,
    period_until,
    unrecorded_parts,
    was_made_in,
)
from ganger.changes.stopped_jobs import stopped_jobs
from ganger.changes.stuck_jobs import StuckJobs
from ganger.changes.tested_changes import can_be_judged
from ganger.changes.unrecorded_fields import admission_doubts
from ganger.changes.victims import HarmSearch, OnProgress, Victim
from ganger.changes.waiting_jobs import delayed_jobs
from ganger.counterfactuals.search_budget import BudgetExhausted
from ganger.domain.errors import NotFound
from ganger.domain.kube.phrase import Audience, Ref, always_visible
from ganger.domain.kube.times import rfc3339_micro
from ganger.history.group_origins import GroupOrigins
from ganger.history.recent_versions import WEEK_US
from ganger.history.times.moments import Moment, log_start_time
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.interpreting.describing.hints import FLAGS, Hint, HintWords, Note, word_note
from ganger.interpreting.findings.changes import Action, Change, Operation
from ganger.interpreting.findings.headline import main_detail_of
from ganger.report.projection import ProjectionStopped, build_projection, estimate_projection_cost
from ganger.report.rows import JobRow
from ganger.store.errors import DamagedEvent
from ganger.store.skipped_damage import (
    keeping_skips_in,
    left_out_if_unreadable,
    skip_or_raise,
    skipped_events,
    skipping_damage,
)
from ganger.why.answer.shown_changes import render_changes, render_operation
from ganger.why.answer.shown_remedies import render_remedies
from ganger.why.case.case import Case
from ganger.why.doors.changes import operations_since
from ganger.why.next_runs.listing import NextRuns, blocked_cron_runs, blocked_next_runs
from ganger.worker.cluster_view import ClusterView

_NOT_FINISHED: Final = "The search has not finished, so more jobs may be hurt."
_QUICK_PROJECTION_EVENTS: Final = 20_000
"""Folding so many events into rows takes about two seconds."""


@dataclass
class _Account:
    """An operation, with the first victim for each job and harm."""

    operation: Operation
    victims: dict[tuple[Ref, JobHarm], Victim] = field(default_factory=dict)
    is_suspect: bool = False

    def add(self, victim: Victim) -> None:
        is_known = victim.harm is not JobHarm.STOPPED and (victim.job, JobHarm.CANNOT_START) in self.victims
        if not is_known:
            self.victims.setdefault((victim.job, victim.harm), victim)

    def add_contribution(self, victim: Victim) -> None:
        """The victim's first remedy is left to the operation that is blamed."""
        if not any((victim.job, harm) in self.victims for harm in JobHarm):
            self.add(victim._replace(harm=JobHarm.CONTRIBUTED, joint_harm=victim.harm, first_remedy=None))

    def is_blamed(self) -> bool:
        return any(harm is not JobHarm.CONTRIBUTED for _, harm in self.victims)

    def is_tested(self, search: HarmSearch) -> bool:
        if self.victims:
            return any(each.untested is None for each in self.victims.values())
        if self.is_suspect or search.was_cut_short or skipped_events():
            return False
        if any(change.identity in search.admission_doubts for change in self.operation.changes):
            return False
        if any(
            each.may_be_hurt_by(self.operation) for each in (*search.undecided, *search.undecided_earlier)
        ):
            return False
        if any(was_made_in(gap, self.operation) for gap in search.gaps_of_pods):
            return False
        return can_be_judged(self.operation, search.refusing_namespaces)

    def is_in(self, period: ExaminedPeriod) -> bool:
        """A drain belongs to its cordon, so an operation lasts until the last stop that it has caused."""
        has_stopped = any(harm in (JobHarm.STOPPED, JobHarm.DELETED) for _, harm in self.victims)
        return has_stopped or period.has_change_of(self.operation)


def list_changes(
    cluster: ClusterView,
    since: Moment | None = None,
    until: Moment | None = None,
    *,
    position: int | None = None,
    with_harmless: bool = False,
    deadline: float | None = None,
    sees: Callable[[str], bool] = always_visible,
    unwanted: Callable[[], bool] = lambda: False,
    on_progress: OnProgress = lambda what, done, total: None,
) -> Changes:
    """Return the operations between two moments that have hurt a job; by default, those of the last day.

    With a `position`, return the operation that has a change there, with its objects and remedies. Its
    period begins with it. `deadline` is in seconds, and `unwanted` ends the search as a deadline does.
    Raises BadRequest for a source without a history, and NotFound for a position of no operation.
    """
    ends = math.inf if deadline is None else time.monotonic() + deadline
    search = ChangesSearch(cluster, since, until, position=position, with_harmless=with_harmless, sees=sees)
    return search.run(lambda: unwanted() or time.monotonic() >= ends, on_progress).worded(FLAGS)


class Draft(NamedTuple):
    """An answer whose notes about single jobs are not worded yet, since pages and programs share a search."""

    changes: Changes
    job_notes: Sequence[Note]

    def worded(self, hints: HintWords) -> Changes:
        notes = (word_note(each, hints) for each in self.job_notes)
        return replace(self.changes, notes=(*notes, *self.changes.notes))


class NoChangeAt(NotFound):
    """No operation that the reader may see has a change at the position."""

    def __init__(self, position: int, hints: HintWords = FLAGS) -> None:
        super().__init__(f"there is no change at position {position}; {hints[Hint.LIST_CHANGES]}")
        self.position = position


class _Found(NamedTuple):
    """What a search has found. `victims` grows while the search runs."""

    period: ExaminedPeriod
    operations: Sequence[Operation]
    victims: list[Victim]


class ChangesSearch:
    """The search of `list_changes`. While one thread runs it, other threads may ask for `answer_so_far`.

    The constructor fixes the end of the period, and raises the errors of a wrong period.
    """

    def __init__(
        self,
        cluster: ClusterView,
        since: Moment | None = None,
        until: Moment | None = None,
        *,
        position: int | None = None,
        with_harmless: bool = False,
        sees: Callable[[str], bool] = always_visible,
    ) -> None:
        self._since = since
        self._position = position
        self._with_harmless = with_harmless
        self._sees = sees
        self._origins = GroupOrigins(cluster, sees)
        self._skipped: dict[int, DamagedEvent] = {}
        with skipping_damage(), keeping_skips_in(self._skipped):
            self._end = case_at_end(cluster, since, until)
            self._found = _Found(self._period_of([]), [], [])

    @property
    def period(self) -> ExaminedPeriod:
        """The period of one operation begins earlier once the search has read that operation."""
        return self._found.period

    @property
    def has_skipped_damage(self) -> bool:
        return bool(self._skipped)

    def run(self, is_late: Callable[[], bool], on_progress: OnProgress) -> Draft:
        """Search until `is_late` returns True. `on_progress` is never called while a lock is held."""
        search = HarmSearch(self._sees, is_late, on_progress, self._origins.real_subject)
        with skipping_damage(), keeping_skips_in(self._skipped):
            operations = _read_operations(self._end, self._oldest_change_time(), search)
            found = self._found = _Found(self._period_of(operations), operations, [])
            search.gaps_of_pods = gaps_of_pods(found.period)
            with KeptResults(self._end.cluster, self._end.state.position, has_messages=True) as past:
                for victim in _find_victims(found.period, operations, search, past):
                    found.victims.append(victim)
            search.was_cut_short = any(search.unexamined()) and search.is_late()
            return self._answer(found, search)

    def answer_so_far(self) -> Draft:
        """Return the victims that were found so far, without remedies. Nothing counts as harmless yet."""
        search = HarmSearch(
            self._sees, lambda: True, lambda what, done, total: None, self._origins.real_subject
        )
        search.was_cut_short = True
        search.sentences.append(_NOT_FINISHED)
        found = self._found
        victims = [each._replace(first_remedy=None) for each in found.victims.copy()]
        with skipping_damage():
            return self._answer(found._replace(victims=victims), search)

    def _oldest_change_time(self) -> int:
        if self._position is None:
            return self.period.since.now
        return self._end.cluster.event(self._position).at

    def _period_of(self, operations: Sequence[Operation]) -> ExaminedPeriod:
        if self._position is None:
            return period_until(self._end, self._since)
        before = _moment_before_operation(self._end, self._position, operations)
        return period_until(self._end, self._since or before)

    def _answer(self, found: _Found, search: HarmSearch) -> Draft:
        if self._position is not None:
            return Draft(_one_operation(found, self._position, search), search.notes(lists_all=True))
        changes = _all_operations(found, search, with_harmless=self._with_harmless)
        return Draft(changes, search.notes(lists_all=self._with_harmless))


def _all_operations(found: _Found, search: HarmSearch, *, with_harmless: bool) -> Changes:
    period, operations, victims = found
    accounts = _accounts_of(operations, victims)
    visible = [each for each in accounts if each.victims or _is_visible(each.operation, search)]
    in_period = [each for each in visible if each.is_in(period)]
    listed = [each for each in in_period if each.victims or with_harmless]
    earlier = [each for each in visible if each.is_blamed() and not each.is_in(period)]
    return replace(
        _build_answer(period, [_render_account(each, search) for each in listed], search),
        other_operations=len(in_period) - len(listed),
        untested_operations=sum(not (each.victims or each.is_tested(search)) for each in in_period),
        possibly_hurt=tuple(_render_victim(each, search) for each in _possibly_hurt(victims)),
        earlier_operations=tuple(_render_account(each, search) for each in earlier),
        unexplained=tuple(_render_victim(each, search) for each in _unexplained(victims)),
    )


def _unexplained(victims: Sequence[Victim]) -> Iterator[Victim]:
    stuck = {each.job for each in victims if each.harm is JobHarm.CANNOT_START}
    for victim in _stuck_jobs_first(victims):
        wanted = JobHarm.CANNOT_START if victim.job in stuck else JobHarm.NEXT_RUN
        if victim.harm is wanted and not victim.operations:
            yield victim


def _possibly_hurt(victims: Iterable[Victim]) -> Iterable[Victim]:
    """Return the first victim for each job and its suspects."""
    first: dict[Hashable, Victim] = {}
    for victim in victims:
        if suspects := tuple(change.identity for change in victim.suspects.changes):
            first.setdefault((victim.job, suspects), victim)
    return first.values()


def _moment_before_operation(end: Case, position: int, operations: Sequence[Operation]) -> Moment:
    """Return the moment before the event at `position`, and before the `operations` that it belongs to."""
    if position > end.state.position:
        raise NotFound(
            f"position {position} is after the end of the period, at position {end.state.position}"
        )
    event = Moment(position, end.cluster.event(position).at)
    asked = [each for each in operations if _has_change_at(each, position)]
    first = min([event, *(Moment(each.changes[0].position, each.changes[0].at) for each in asked)])
    return Moment(first.position - 1, first.now)


def _one_operation(found: _Found, position: int, search: HarmSearch) -> Changes:
    """One event can belong to several operations. A job's own change is one only if it is named."""
    period, operations, victims = found
    accounts = [
        each
        for each in _accounts_of(operations, victims)
        if _has_change_at(each.operation, position) and _is_visible(each.operation, search)
    ]
    if not accounts and not search.is_late():
        raise NoChangeAt(position)
    suspecting = (each for each in victims if position in {one.position for one in each.suspects.changes})
    return replace(
        _build_answer(period, [_render_account(each, search, in_full=True) for each in accounts], search),
        untested_operations=sum(not (each.victims or each.is_tested(search)) for each in accounts),
        possibly_hurt=tuple(_render_victim(each, search) for each in _possibly_hurt(suspecting)),
    )


def _read_operations(end: Case, since: int, search: HarmSearch) -> list[Operation]:
    """Return the operations since a time, and at least those of the week in which blame looks."""
    try:
        return operations_since(end, min(since - 1, end.now - WEEK_US), search.new_budget().raise_if_stopped)
    except BudgetExhausted:
        search.note_late("the changes")
    except DamagedEvent as damage:
        skip_or_raise(damage)
    return []


def _find_victims(
    period: ExaminedPeriod, operations: Sequence[Operation], search: HarmSearch, past: KeptResults
) -> Iterator[Victim]:
    """Yield first what is quick and matters most, so that a deadline takes what matters least.

    Stops need the rows of the week's jobs. If these take long to read, the jobs that are stuck now go first.
    """
    end = period.end
    budget, on_progress = search.new_budget(), partial(search.on_progress, "next runs")
    yield from _next_runs(period, blocked_cron_runs(end, budget, search.sees, on_progress), search)
    stuck = StuckJobs(period, operations, search)
    since = min(period.since.now, end.now - WEEK_US)
    are_rows_quick = estimate_projection_cost(end.cluster, since) <= _QUICK_PROJECTION_EVENTS
    if not are_rows_quick:
        yield from stuck.at_end()
    rows = _read_rows(end, since, search)
    deleted = {}
    if rows is not None:
        yield from stopped_jobs(period, rows, operations, search, past)
        with left_out_if_unreadable():
            for victim in deleted_jobs(period, rows, operations, search):
                deleted[victim.job] = _blamed_changes(victim)
                yield victim
    if are_rows_quick:
        yield from stuck.at_end()
    if rows is None:
        search.note_late("the stops, the next runs and the earlier waits")
        return
    runs = blocked_next_runs(end, rows, budget, search.sees, on_progress)
    recent = filter(period.has_change_of, operations)
    search.admission_doubts = admission_doubts(recent, runs.with_trimmed_pods)
    yield from _next_runs(period, runs, search)
    # Just before its deletion, a job cannot start for the same reason.
    for victim in stuck.earlier(rows, past):
        if _blamed_changes(victim).isdisjoint(deleted.get(victim.job, ())):
            yield victim
    if any(each.taken_back is None for each in operations):
        yield from delayed_jobs(period, stuck.waiting, search)


def _blamed_changes(victim: Victim) -> set[Hashable]:
    return {_account_key(change) for operation in victim.operations for change in operation.changes}


def _read_rows(end: Case, since: int, search: HarmSearch) -> list[JobRow] | None:
    """Return the reader's jobs since a time; None if the deadline comes first."""
    search.on_progress("history of the jobs", 0, 0)
    try:
        projection = build_projection(end.cluster, since, end.now, search.is_late)
    except ProjectionStopped:
        return None
    return [row for row in projection.jobs if search.sees(row.ref.subject)]


def _next_runs(period: ExaminedPeriod, runs: NextRuns, search: HarmSearch) -> Iterator[Victim]:
    search.sentences += runs.unexamined
    for run in runs.blocked:
        harm = JobHarm.IF_SUBMITTED_AGAIN if run.ran_once else JobHarm.NEXT_RUN
        detail = main_detail_of(run.cause)
        yield Victim(
            run.job,
            harm,
            period.until,
            run.cause.summary,
            run.blame.operations,
            run.first_remedy,
            detail,
            contributors=run.blame.contributors,
        )


def _stuck_jobs_first(victims: Iterable[Victim]) -> list[Victim]:
    """Order victims for an answer, which must not depend on the order of the search."""
    return sorted(victims, key=lambda each: each.harm is not JobHarm.CANNOT_START)


def _accounts_of(operations: Iterable[Operation], victims: Sequence[Victim]) -> list[_Account]:
    """Give each victim to its operations. Blame at an earlier moment has seen only their beginning."""
    accounts: list[_Account] = []
    by_change: dict[Hashable, _Account] = {}

    def account_of(operation: Operation) -> _Account:
        identities = list(map(_account_key, operation.changes))
        if known := next(filter(None, map(by_change.get, identities)), None):
            return known
        accounts.append(_Account(operation))
        by_change.update(dict.fromkeys(identities, accounts[-1]))
        return accounts[-1]

    for operation in operations:
        account_of(operation)
    for victim in _stuck_jobs_first(victims):
        blamed = [account_of(operation) for operation in victim.operations]
        for account in blamed:
            if not _is_dip(account.operation, [each.operation for each in blamed]):
                account.add(victim)
        for operation in victim.suspects.operations:
            account_of(operation).is_suspect = True
    for victim in _stuck_jobs_first(victims):
        for change in victim.contributors:
            if contributor := by_change.get(_account_key(change)):
                contributor.add_contribution(victim)
    return sorted(accounts, key=lambda each: each.operation.changes[0].position)


def _account_key(change: Change) -> Hashable:
    """One edit of a service is both a rollout and a difference from its last run."""
    is_edit_of_job = change.action in (Action.ROLLED_OUT, Action.RESUBMITTED)
    return (change.position, change.ref) if is_edit_of_job else change.identity


def _is_dip(operation: Operation, blamed: Sequence[Operation]) -> bool:
    """Whether it only made the fields of other `blamed` operations worse for a while: 8, 7, 0, 7 GPUs."""
    if operation.taken_back is None:
        return False
    around = {
        (change.ref, change.fields[0].path)
        for each in blamed
        for change in each.changes
        if change.fields and (change.taken_back is None or change.taken_back > operation.taken_back)
    }
    return all(each.fields and (each.ref, each.fields[0].path) in around for each in operation.changes)


def _has_change_at(operation: Operation, position: int) -> bool:
    return any(change.position == position for change in operation.changes)


def _is_visible(operation: Operation, search: HarmSearch) -> bool:
    return any(search.sees(change.ref.subject) for change in operation.changes)


def _build_answer(
    period: ExaminedPeriod, operations: Sequence[ListedOperation], search: HarmSearch
) -> Changes:
    log = period.end.cluster.log
    start = Moment(log.position_before_start(), min(log_start_time(log) or 0, period.end.now))
    harms = {job.harm for each in operations for job in each.hurt}
    return Changes(
        since=_render_moment(max(period.since, start)),
        until=_render_moment(period.until),
        any_hurt=bool(harms - MINOR_HARMS),
        operations=tuple(operations),
        is_cut_short=search.was_cut_short,
        unexamined=(*search.unexamined(), *unrecorded_parts(period)),
        notes=tuple(notes_on(period)),
        progress=None,
    )


def _render_account(account: _Account, search: HarmSearch, *, in_full: bool = False) -> ListedOperation:
    operation = account.operation
    shown = render_operation(operation, Audience("", search.sees, search.real_subject))
    order = list(JobHarm)
    victims = sorted(account.victims.values(), key=lambda each: (order.index(each.harm), each.job.key))
    is_tested = account.is_tested(search)
    hurt = []
    for done, victim in enumerate(victims):
        if in_full:
            search.on_progress("remedies", done, len(victims))
        hurt.append(_render_victim(victim, search, with_remedy=in_full))
    return ListedOperation(
        position=shown.position,
        since=rfc3339_micro(operation.changes[0].at),
        until=rfc3339_micro(operation.changes[-1].at),
        writer=shown.writer,
        summary=shown.summary,
        taken_back=None if operation.taken_back is None else rfc3339_micro(operation.taken_back),
        hurt=tuple(hurt),
        changes=tuple(replace(each, tested=is_tested) for each in shown.changes) if in_full else (),
        tested=is_tested,
        is_new_job=all(each.is_new_job for each in operation.changes),
        labels=_edited_labels(each for each in operation.changes if search.sees(each.ref.subject)),
    )


def _edited_labels(changes: Iterable[Change]) -> tuple[str, ...]:
    """Return the keys of the labels that `changes` edit; none if one of them does something else."""
    keys = set()
    for change in changes:
        match change.action, change.fields[0].path if change.fields else ():
            case Action.UPDATED, ("metadata", "labels", str(key)):
                keys.add(key)
            case _:
                return ()
    return tuple(sorted(keys))


def _render_victim(victim: Victim, search: HarmSearch, *, with_remedy: bool = False) -> HurtJob:
    audience = Audience(victim.job.namespace, search.sees, search.real_subject)
    remedy = None
    if with_remedy and victim.first_remedy is not None:
        with search.examining(victim.job):
            remedy = victim.first_remedy(search.new_budget())
    blamed = () if victim.joint_harm is None else victim.operations
    positions = (render_operation(each, audience).position for each in blamed)
    return HurtJob(
        job=victim.job.subject,
        harm=victim.harm,
        at=_render_moment(victim.at),
        cause=audience.render_cause(victim.cause),
        detail=audience.render_cause(victim.detail),
        remedy=None if remedy is None else render_remedies([remedy], audience)[0],
        tested=victim.untested is None,
        suspects=render_changes(victim.suspects, audience),
        unrecorded_kinds=tuple(victim.unrecorded_kinds),
        joint_harm=victim.joint_harm,
        together_with=tuple(filter(None, positions)),
    )


def _render_moment(moment: Moment) -> LogMoment:
    return LogMoment(position=moment.position, time=rfc3339_micro(moment.now))
