"""The jobs that cannot start at the end of a period, or could not at some time in it, with their blame.

A job is tested at the moments at which its periods were examined, since only there can its cause change.
Within a period, the cause stays, but other changes can be to blame for it.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import cached_property, partial
from itertools import batched
from typing import Final, NamedTuple

from ganger.audit.kept_results import KeptResults
from ganger.audit.periods.job_needs import JobNeeds
from ganger.audit.periods.sweep import Sweep
from ganger.changes.earlier_waits import EarlierWait, EarlierWaits, ExaminedTime, waits_of
from ganger.changes.items import JobHarm
from ganger.changes.period import ExaminedPeriod
from ganger.changes.victims import HarmSearch, UndecidedJob, Victim, needs_of_job
from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.times import LATEST
from ganger.domain.state.state import State
from ganger.history.lookup.jobs import all_jobs, top_owner_of
from ganger.history.timeline import DAY
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.changes import Blame, Operation
from ganger.interpreting.findings.finding import Finding, Outlook, Remedy
from ganger.interpreting.findings.headline import main_detail_of
from ganger.interpreting.workloads.jobs.daemon_pods import daemon_pods_among
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.report.rows import JobRow
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.why.answer.concluding import shown_findings_and_prospect
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.checks.runner import findings_of
from ganger.why.checks.started import is_obviously_running, is_pod_running, runs_on_lost_node
from ganger.why.doors.changes import (
    CUT_SHORT,
    blame_once_for_equal_jobs,
    case_at_next_try,
    deactivation_time,
    refusers_of,
    unrecorded_kinds,
    was_rejected_by_check,
)
from ganger.why.question import job_conclusions
from ganger.why.waiting.many_jobs import ManyJobs, is_counted_by_its_jobs
from ganger.worker.object_views import record_of

_WAITS_AT_ONCE: Final = 100
_FEW_JOBS: Final = 10
"""So many small copies cost about as much as the full copy of a busy cluster."""


class WaitingJob(NamedTuple):
    """A job that waits its turn, with the State in which its `findings` were made."""

    job: Ref
    state: State
    findings: Sequence[Finding]


class _Verdict(NamedTuple):
    """What the checks say of a job that has not started. Only a stuck job has a `cause`."""

    job: Ref
    lacks_room: bool
    """Whether it waits for nodes or quota that other jobs will free."""
    needs_if_undecided: JobNeeds | None
    """What the job depends on, if ganger cannot tell whether it can start."""
    cause: Phrase | None = None
    detail: Phrase = ()
    needs_repair: bool = False


class _Examined(NamedTuple):
    verdict: _Verdict
    case: Case
    findings: Sequence[Finding]


class _Verdicts(NamedTuple):
    """The verdicts of all tests at one moment."""

    verdicts: list[_Verdict]


class _Blamed(NamedTuple):
    """The result of a stuck job's blame. `is_refused` means that a webhook or policy has refused the job."""

    victim: Victim | None
    is_refused: bool = False


class StuckJobs:
    """Finds the stuck jobs of a period. `at_end` comes first, since it spares `earlier` most searches."""

    def __init__(self, period: ExaminedPeriod, operations: Sequence[Operation], search: HarmSearch) -> None:
        self._period = period
        self._search = search
        self._recent = [each for each in operations if period.has_change_of(each)]
        if older := [each for each in operations if not period.has_change_of(each)]:
            # A wait needs a test as long as any older operation is in effect.
            self._recent.append(max(older, key=lambda each: each.taken_back or LATEST))
        self._taken_back = {
            change.identity: each.taken_back for each in operations for change in each.changes
        }
        self._found: defaultdict[Ref, list[Victim]] = defaultdict(list)
        self.waiting: list[WaitingJob] = []
        """The jobs of which `at_end` has found that they only wait."""

    def at_end(self) -> Iterator[Victim]:
        end = self._period.end
        many = ManyJobs(end.cluster, end.state, end.now, common=end.common)
        jobs = [job for job in all_jobs(end.cluster, end.state, None) if self._search.sees(job.subject)]
        for job in self._search.until_deadline("present jobs", jobs):
            victim = None
            with self._search.examining(job):
                victim = self._victim_at_end(many, job)
            if victim is not None:
                yield victim._replace(first_remedy=partial(first_remedy_of, end, job))

    def _victim_at_end(self, many: ManyJobs, job: Ref) -> Victim | None:
        examined = _examine(many, job)
        if examined is None:
            return None
        verdict = examined.verdict
        if verdict.lacks_room:
            self.waiting.append(WaitingJob(job, examined.case.state, examined.findings))
        if needs := verdict.needs_if_undecided:
            self._search.undecided.append(UndecidedJob(job, self._period.end.now, needs))
        if not self._is_new(verdict, self._period.end.now):
            return None
        return self._add(_blame(examined, JobHarm.CANNOT_START, self._search))

    def earlier(self, rows: Iterable[JobRow], past: KeptResults) -> Iterator[Victim]:
        period = self._period
        waits = sorted(
            wait
            for row in rows
            for wait in waits_of(row, period.end.now)
            if self._may_blame(wait, wait.begin, wait.end)
        )
        reader, sweep = EarlierWaits(period, self._search, past), Sweep(period.end.cluster)
        done = 0
        try:
            for some in batched(waits, _WAITS_AT_ONCE, strict=False):
                self._search.on_progress("earlier waits", done, len(waits))
                for moment, jobs in sorted(self._jobs_to_test(reader.times_of(some)).items()):
                    self._search.new_budget().raise_if_stopped()
                    yield from self._victims_at(
                        _PastMoment(sweep, moment, jobs, self._search, past, period.end)
                    )
                done += len(some)
        except BudgetExhausted:
            self._search.note_late(f"{len(waits) - done} of {len(waits)} earlier waits")

    def _may_blame(self, wait: EarlierWait, begin: int, end: int) -> bool:
        """Whether an operation that is not yet known to block the job was in effect in a part of a wait."""
        begin = max(begin, self._period.since.now)
        is_explained = wait.end == self._period.end.now and self._is_explained_from(wait.job, begin)
        if is_explained or begin >= end:
            return False
        return any(each.changes[0].at < end and begin < (each.taken_back or LATEST) for each in self._recent)

    def _jobs_to_test(self, times: Iterable[tuple[EarlierWait, ExaminedTime]]) -> dict[Moment, list[Ref]]:
        """Return the jobs to test at each moment. One that only waited for room needs no test."""
        jobs = defaultdict(list)
        still_waiting = {each.job for each in self.waiting}
        for wait, time in times:
            if not self._may_blame(wait, time.first.now, time.until):
                continue
            if not time.lacks_room:
                jobs[time.first].append(wait.job)
            elif wait.job not in still_waiting:
                self._search.ended_waits[wait.job.key] = None
        return jobs

    def _victims_at(self, moment: _PastMoment) -> Iterator[Victim]:
        for verdict in moment.verdicts():
            if needs := verdict.needs_if_undecided:
                self._search.undecided_earlier.append(UndecidedJob(verdict.job, moment.now, needs))
            if self._is_new(verdict, moment.now) and (victim := self._add(moment.blame(verdict.job))):
                yield victim

    def _is_explained_from(self, job: Ref, time: int) -> bool:
        """Whether the operations that block a job at the end were complete at `time`."""
        ends = [each.changes[-1].at for victim in self._found[job] for each in victim.operations]
        return bool(ends) and max(ends) <= time

    def _is_new(self, verdict: _Verdict, now: int) -> bool:
        """Whether a job is stuck, and no earlier search has found the same cause and operations."""
        known = (each for each in self._found[verdict.job] if each.cause == verdict.cause)
        return verdict.cause is not None and not any(self._holds_at(each, now) for each in known)

    def _add(self, blamed: _Blamed | None) -> Victim | None:
        if blamed is None or blamed.victim is None:
            return None
        job = blamed.victim.job
        if blamed.is_refused:
            self._search.refusing_namespaces.add(job.namespace)
        self._found[job].append(blamed.victim)
        return blamed.victim

    def _holds_at(self, victim: Victim, time: int) -> bool:
        """Whether the victim's operations are in effect at `time`. That none was found holds for a day."""
        if not victim.operations:
            return abs(time - victim.at.now) <= DAY
        firsts = (each.changes[0] for each in victim.operations)
        return all(each.at <= time < (self._taken_back.get(each.identity) or LATEST) for each in firsts)


class _PastMoment:
    """The tests at one time. The State of that time is only read for a result that is not remembered.

    Equal jobs share their findings, so a result belongs to the whole list of tests.
    """

    def __init__(
        self, sweep: Sweep, at: Moment, jobs: Sequence[Ref], search: HarmSearch, past: KeptResults, end: Case
    ) -> None:
        self.now = at.now
        self._sweep = sweep
        self._position = at.position
        self._jobs = jobs
        self._search = search
        self._past = past
        self._question = at, tuple(jobs)
        self._is_final = at.now < end.state.at
        """False if the log can still get events of this time, or if a check has failed."""

    def verdicts(self) -> list[_Verdict]:
        known = self._recall(_Verdicts, self._question)
        if known is None:
            known = _Verdicts([each.verdict for each in self._examined.values()])
            self._keep(known, self._question)
        return known.verdicts

    def blame(self, job: Ref) -> _Blamed | None:
        """Return None after an error, or after the deadline."""
        question = job, self._question
        blamed = self._recall(_Blamed, question)
        if blamed is None and job in self._examined:
            with self._search.examining(job):
                blamed = _blame(self._examined[job], JobHarm.COULD_NOT_START, self._search)
            if blamed is not None:
                self._keep(blamed, question)
        return blamed

    @cached_property
    def _examined(self) -> dict[Ref, _Examined]:
        with left_out_if_unreadable():
            return self._examine_jobs(self._sweep.state_at(self._position))
        return {}

    def _examine_jobs(self, state: State) -> dict[Ref, _Examined]:
        cluster = self._sweep.cluster
        many = ManyJobs(cluster, state, self.now, has_few_jobs=len(self._jobs) <= _FEW_JOBS)
        needed = [job for job in self._jobs if _exists(many.case_of(job))]
        found = {}
        finished = 0
        for job in needed:
            with self._search.examining(job):
                if examined := _examine(many, top_owner_of(cluster, state, job)):
                    found[examined.verdict.job] = examined
                finished += 1
        if finished < len(needed):
            self._is_final = False
        return found

    def _recall[Result: (_Verdicts, _Blamed)](self, kind: type[Result], question: Hashable) -> Result | None:
        return self._past.recall(kind, question) if self._is_final else None

    def _keep[Result: (_Verdicts, _Blamed)](self, result: Result, question: Hashable) -> None:
        if self._is_final:
            self._past.keep(result, question, until=self.now)


def _examine(many: ManyJobs, job: Ref) -> _Examined | None:
    """Run the checks on a job; return None if it has started, or is no job of its own."""
    case = many.case_of(job)
    if is_counted_by_its_jobs(case) or is_obviously_running(case) or _only_went_with_its_nodes(case):
        return None
    case, findings = many.run_checks(case)
    tried = case_at_next_try(case)
    if tried is not case:
        findings = findings_of(tried)
    shown, prospect = shown_findings_and_prospect(tried, findings)
    if prospect is None:
        return None
    lacks_room = prospect.outlook is Outlook.WAITING and any(each.needs_change for each in findings)
    is_undecided = prospect.outlook is Outlook.UNKNOWN
    verdict = _Verdict(job, lacks_room, case.cached(needs_of_job) if is_undecided else None)
    is_rejected = was_rejected_by_check(case)
    if is_rejected or prospect.outlook is Outlook.STUCK:
        verdict = verdict._replace(
            cause=shown[0].summary,
            detail=main_detail_of(shown[0]),
            needs_repair=is_rejected or prospect.needs_repair,
        )
    return _Examined(verdict, case, findings)


def _blame(stuck: _Examined, harm: JobHarm, search: HarmSearch) -> _Blamed | None:
    """Search the changes that stop a job; return None if that search was cut short."""
    verdict, case, findings = stuck
    assert verdict.cause is not None
    blame = blame_once_for_equal_jobs(case, search.new_budget) if verdict.needs_repair else Blame()
    if CUT_SHORT in blame.limits:
        search.note_doubts(verdict.job, [CUT_SHORT])
        return None
    if not blame.changes and deactivation_time(case) is not None:
        return _Blamed(None)
    at = Moment(case.state.position, case.now)
    victim = Victim(verdict.job, harm, at, verdict.cause, blame.operations, detail=verdict.detail)
    if blame.changes and blame.is_tested:
        return _Blamed(victim._replace(contributors=blame.contributors))
    if blame.changes and blame.is_harm:
        return _Blamed(victim._replace(untested=blame))
    unexplained = victim._replace(
        operations=(),
        untested=blame if blame.changes else None,
        unrecorded_kinds=unrecorded_kinds(case, findings),
    )
    return _Blamed(unexplained, is_refused=bool(refusers_of(case, findings)))


def _only_went_with_its_nodes(case: Case) -> bool:
    """A DaemonSet needs no Pod on a node that is lost."""
    pods = case.job.pods
    is_on_nodes = all(
        is_pod_running(case, pod) or runs_on_lost_node(case, pod) for pod in filter(is_active, pods)
    )
    return bool(pods) and is_on_nodes and bool(daemon_pods_among(pods[:1], case.makers))


def first_remedy_of(end: Case, job: Ref, budget: SearchBudget) -> Remedy | None:
    """Return the first remedy that `why` gives for a job."""
    return next(iter(job_conclusions(Case(end.cluster, end.state, end.now, job), budget).remedies), None)


def _exists(case: Case) -> bool:
    job = case.ref
    if job.kind in SCHEDULED_KINDS and record_of(case.state, job.kind, job.key) is None:
        return False
    return bool(case.job.parts or case.job.pods or case.job.groups)
