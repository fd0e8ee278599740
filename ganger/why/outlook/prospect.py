"""Determines whether waiting helps a job. Every command and the metrics ask here, and no check decides it.

A job that is refused or lacks quota is checked again on a copy of the cluster, on which the running jobs have
ended. Services and stalled jobs stay. A job that uses nodes or quota, but has not started, ends there only if
it passes the same test. No step depends on how long the computation takes, or on the level of detail.

The jobs that have not started can depend on each other, so `EndsOfOtherJobs` makes a series of copies. Each
copy also lacks the jobs that would start on the copy before it. The series ends when no further job would
start. So two half-started gangs that need each other's nodes stay on all copies of the series.

The outlook is `stuck` only if the cause is certain. It is `unknown` if the cluster contradicts the cause, if
a job in the way may or may not end, or if the scheduler may only have missed a placement. A certain cause at
a later stage makes the job stuck, whatever is unknown about an earlier stage.

For example, a job needs 6 of a node's 8 cpu, and another job uses 4. If a service uses 2 more, the job fits
on the copy, and its outlook is `waiting`. If the service uses 3, the outlook is `stuck`, although the job
lacks cpu today in both cases.

For some jobs, a small copy is tried first, on which only a few jobs have ended. That copy can only show that
the job waits, and gives the same answer at a lower cost.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import count
from typing import NamedTuple

from ganger.advising.not_judged import UNREAD_PODS
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import POD_GROUP
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Effect, Finding, Outlook, Stage
from ganger.interpreting.findings.quota_shortage import QuotaShortage
from ganger.interpreting.findings.shortage import NodeShortage
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.trial.lasting_nominations import pods_with_lasting_nomination
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import representative_case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.succeeded_group import waits_for_lost_pods
from ganger.why.checks.awaited.ending_jobs import pod_will_end, running_job_of
from ganger.why.checks.awaited.idle_holders import is_new_gang_without_pods
from ganger.why.checks.awaited.stalled_jobs import describe_job_time_limit, diagnose_stalled_job
from ganger.why.checks.reported_cause import with_reported_cause
from ganger.why.checks.runner import findings_of
from ganger.why.checks.scheduling.missing_members import gang_larger_than_job
from ganger.why.checks.started import enough_pods_are_bound, has_started
from ganger.why.checks.submitted_job import (
    case_once_submitted,
    case_with_claims_retried,
    unexplained_kueue_refusals,
)
from ganger.why.outlook.later_copies import (
    LaterCopy,
    copy_after_running_jobs,
    jobs_required_by_affinity,
    users_of_nodes,
    users_of_quota_alone,
)
from ganger.why.outlook.small_copy import small_copy_for
lazy from ganger.explaining.misfits.devices import are_devices_too_few
lazy from ganger.explaining.proofs.feasibility import INFEASIBLE, check_feasibility
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods
lazy from ganger.why.outlook.strict_order import blocking_workload


class Prospect(NamedTuple):
    """The outlook of a job. `remains` is a cause that the end of other jobs does not lift, if one is known.

    `is_tested` means that the outlook comes from a copy. `blocker` is a job ahead of it in a `StrictFIFO`
    queue, which never gets its quota. `doubt` says what ganger cannot check on the copy.
    """

    outlook: Outlook
    remains: Finding | None = None
    is_tested: bool = False
    blocker: Ref | None = None
    doubt: Finding | None = None
    lasting_codes: frozenset[str] = frozenset()
    """The codes of all causes on the copy."""
    is_behind_doubt: bool = False
    """Whether `remains` is at a later stage than a finding of which ganger cannot tell whether it lasts."""

    def counterpart_in(self, findings: Sequence[Finding]) -> Finding | None:
        """Return the finding of today that is about the same obstacle as `remains`, if there is one."""
        if (lasting := self.remains) is None:
            return None
        causes = [each for each in findings if each.needs_change and each.stage is lasting.stage]
        if lasting.stage is not Stage.SCHEDULING:
            return next((each for each in causes if each.code == lasting.code), None)
        if lasting.shortage is not None:
            return next((each for each in causes if each.shortage is not None), None)
        return next((each for each in causes if each.code == lasting.code and each.shortage is None), None)

    @property
    def needs_repair(self) -> bool:
        return self.remains is not None or self.blocker is not None


def prospect_of(case: Case, findings: Sequence[Finding]) -> Prospect:
    """Return whether waiting helps a job that has not started. `findings` must not be empty."""
    key = Prospect, case.ref, findings[0].code
    return case.cached_for_all_jobs(lambda _: find_prospect(case, findings), key)


def find_prospect(case: Case, findings: Sequence[Finding]) -> Prospect:
    """Compute `prospect_of` without keeping the result, for findings that may be incomplete."""
    findings = with_reported_cause(case, findings)
    job, main = case.job, findings[0]
    if main.stage in (Stage.CREATION, Stage.SCHEDULING) and enough_pods_are_bound(case):
        main = next((each for each in findings if each.stage is Stage.STARTUP), main)
    has_ended = job.pods and not job.missing and all(pod.terminal for pod in job.pods)
    is_idle = (has_ended and not waits_for_lost_pods(case)) or any(
        each.is_blocking and each.has(Trait.IDLE) for each in findings
    )
    if is_idle and main.code != Code.CONTROLLER_MISSED_RUNS:
        return Prospect(Outlook.IDLE)
    if main.status is Effect.WAITS or (main.is_contention and _is_under_way(main, findings)):
        found = Prospect(Outlook.WAITING)
        # The first Pods of a job bring neither nodes nor objects, so each later cause remains.
        is_starting = main.code == Code.CONTROLLER_PODS_NOT_MADE and not job.pods
        later = [each for each in _causes_after(main, findings) if is_starting or _is_refusal_of_spec(each)]
    else:
        found = _prospect_of_cause(case, findings, main)
        later = list(_causes_after(main, findings)) if found.outlook is Outlook.UNKNOWN else []
    if not later or has_started(case, findings) is not False:
        return found
    return _first_stuck(_prospect_of_cause(case, findings, each) for each in later) or found


def _is_refusal_of_spec(cause: Finding) -> bool:
    """Whether the API server refuses the Pods as they are. What is under way may bring nodes or objects."""
    return cause.stage is Stage.CREATION and not (cause.absent or cause.needs_test_of_waiting)


def _causes_after(doubt: Finding, findings: Sequence[Finding]) -> Iterator[Finding]:
    """Yield the causes at later stages than `doubt`, except the consequences of other findings."""
    stages = list(Stage)
    for each in findings:
        is_later = stages.index(each.stage) > stages.index(doubt.stage)
        if is_later and each.needs_change and not (each.results_from or each.repeats):
            yield each


def _first_stuck(behind_doubt: Iterable[Prospect]) -> Prospect | None:
    stuck = (each for each in behind_doubt if each.outlook is Outlook.STUCK)
    return next((each._replace(is_behind_doubt=True) for each in stuck), None)


def _prospect_of_cause(case: Case, findings: Sequence[Finding], main: Finding) -> Prospect:
    if not main.needs_change:
        return Prospect(Outlook.UNKNOWN)
    # A copy would add nothing: the cause is permanent, is not modelled, or is no lack of nodes or quota.
    if not main.needs_test_of_waiting:
        return _prospect_of_lasting_cause(main, findings)
    found = _test_on_small_copy(case, findings, main) or _test_on_copies(case, findings, main)
    if found.outlook is Outlook.STUCK and not is_certain(main, findings):
        return found._replace(outlook=Outlook.UNKNOWN)
    return found


def _is_under_way(cause: Finding, findings: Sequence[Finding]) -> bool:
    """Whether something is under way that can lift `cause`, such as a new node."""
    return any(
        each.status is Effect.WAITS and (each.stage is not Stage.SCHEDULING or each.has(Trait.ROOM_IS_COMING))
        for each in findings
        if each.stage is cause.stage
    )


def is_certain(cause: Finding, findings: Sequence[Finding]) -> bool:
    """Whether the cluster does not contradict `cause`, and nothing at its stage is unknown or under way."""
    if cause.is_unmodelled or cause.may_fit or cause.agreement is False:
        return False
    if cause.never and cause.stage is not Stage.SCHEDULING:
        return True
    beside = (each for each in findings if each.stage is cause.stage and not each.is_about_unread)
    return not (_is_under_way(cause, findings) or any(each.status is Effect.UNKNOWN for each in beside))


def _prospect_of_lasting_cause(cause: Finding, findings: Sequence[Finding]) -> Prospect:
    outlook = Outlook.STUCK if is_certain(cause, findings) else Outlook.UNKNOWN
    return Prospect(outlook, None if cause.is_unmodelled else cause)


# The test on copies


def _test_on_small_copy(case: Case, findings: Sequence[Finding], main: Finding) -> Prospect | None:
    """Return the prospect of a job that starts after the end of a few jobs; None if that is not shown."""
    if main.stage is not Stage.SCHEDULING or not _is_one_of_few_jobs(case):
        return None
    if (copy := small_copy_for(case)) is None:
        return None
    prospect = prospect_on(copy.case_of(case), findings)
    return prospect if prospect.outlook is Outlook.WAITING else None


def _is_one_of_few_jobs(case: Case) -> bool:
    """For many jobs of a State, the full copy that they share is cheaper than a small copy for each."""
    if case.shared is not None:
        return case.shared.has_few_jobs
    if case.wants_only_cause:
        return True  # whichever jobs were examined before it
    return case.ref == case.cached_for_all_jobs(lambda _: case.ref, _is_one_of_few_jobs)


def _test_on_copies(case: Case, findings: Sequence[Finding], main: Finding) -> Prospect:
    ends, queued = ends_of_other_jobs(case, main), queued_workload(case)
    likeness = case.job.pods_need_each_other, queued and (queued.workload.queue, queued.workload.priority)
    found = representative_case(case).cached(
        lambda _: ends.best_prospect(case.ref, lambda copy: prospect_on(copy.case_of(case), findings)),
        (_test_on_copies, main.code, likeness),
    )
    liked = jobs_required_by_affinity(case) if found.outlook is Outlook.STUCK else []
    if liked[1:] or any(case.for_other_job(job).job.pending for job in liked):
        return found._replace(outlook=Outlook.UNKNOWN)  # one of them may end, or start, and the others not
    if found.outlook is Outlook.STUCK or queued is None or queued.has_reservation:
        return found

    def prospect_in_queue(copy: LaterCopy) -> Prospect:
        key = blocking_workload(queued, copy, lambda other: prospect_on(other, ()).outlook is Outlook.STUCK)
        return found if key is None else Prospect(Outlook.STUCK, None, True, queued.job_of(key))

    return ends.best_prospect(case.ref, prospect_in_queue)


def findings_left_for_job_alone(after: Case, before: Sequence[Finding]) -> list[Finding]:
    """Return the findings on a changed copy, ignoring Pods that are about to be created, and jobs ahead.

    A copy creates all Pods of a changed template at once, but a real operator does not, so an earlier
    circular-wait finding is carried over.
    """
    return [each for each in findings_left(after, before) if not each.has(Trait.BEHIND_OTHERS)]


def findings_left(after: Case, before: Sequence[Finding]) -> list[Finding]:
    submitted = case_once_submitted(case_with_claims_retried(after))
    left = [*unexplained_kueue_refusals(after, before), *findings_of(submitted)]
    if submitted.job.missing and gang_larger_than_job(submitted) is None:
        return [each for each in left if each.code != Code.SCHEDULING_MINIMUM]
    if after.job.missing:
        return left
    return [*(each for each in before if each.code == Code.CONTROLLER_CIRCLE), *left]


def prospect_on(later: Case, before: Sequence[Finding]) -> Prospect:
    left = findings_left_for_job_alone(later, before)
    if (cause := next((each for each in left if each.needs_change), None)) is None:
        # A NodePool that may add the nodes is enough, unless its autoscaler leaves the Pods unanswered.
        is_ignored = any(each.code == Code.SCHEDULING_NODE_COMING and each.is_unmodelled for each in before)
        doubts = (
            each
            for each in left
            if each.leaves_placement_open
            and (
                is_ignored or each.not_judged
                if each.code == Code.SCHEDULING_NODE_COMING
                else UNREAD_PODS in each.not_judged or not _is_confirmed(later, before)
            )
        )
        doubt = next(doubts, None)
        return Prospect(Outlook.UNKNOWN if doubt else Outlook.WAITING, is_tested=True, doubt=doubt)
    found = _prospect_of_cause_on(later, left, cause)
    if found.outlook is not Outlook.UNKNOWN:
        return found
    return (
        _first_stuck(_prospect_of_cause_on(later, left, each) for each in _causes_after(cause, left)) or found
    )


def _is_confirmed(later: Case, before: Sequence[Finding]) -> bool:
    """A scheduler that names the lack of room which ganger finds has no objection of its own."""
    refusals = (each for each in before if each.is_blocking and each.stage is Stage.SCHEDULING)
    return later.has_run_before or any(each.agreement for each in refusals)


def _prospect_of_cause_on(later: Case, left: Sequence[Finding], cause: Finding) -> Prospect:
    """Return whether one of the findings that are `left` on a copy certainly lasts."""
    if isinstance(cause.shortage, QuotaShortage):
        cause = cause.with_shortage(cause.shortage.as_lasting())
    codes = frozenset(each.code for each in left if each.needs_change)
    found = _prospect_of_lasting_cause(cause, left)._replace(is_tested=True, lasting_codes=codes)
    needs_proof = found.outlook is Outlook.STUCK and _may_depend_on_order(cause)
    if cause.misses_placement and _repeats_last_attempt(later):
        return found
    if cause.code == Code.SCHEDULING_NO_SCALE_UP and _gang_exceeds_empty_nodes(later):
        return found
    return found._replace(outlook=Outlook.UNKNOWN) if needs_proof and not _has_no_placement(later) else found


def _repeats_last_attempt(later: Case) -> bool:
    """Whether ganger schedules, and no Pod has ended on the copy. Each further attempt then fails alike."""
    today = (later.original or later).state
    before, after = ({pod.key for pod in state.bound_pods()} for state in (today, later.state))
    return not today.is_observe_only and before == after


def _may_depend_on_order(cause: Finding) -> bool:
    """Whether a search may find a placement that the attempt has missed. The search knows no volumes."""
    is_of_disks = isinstance(cause.shortage, NodeShortage) and bool(cause.shortage.disks)
    if is_of_disks or cause.code == Code.SCHEDULING_VOLUMES:
        return False
    return cause.is_contention and cause.stage is Stage.SCHEDULING


def _gang_exceeds_empty_nodes(case: Case) -> bool:
    """Whether too few Pods of the job's gang fit on empty nodes, with the members of other jobs."""
    unit = case.unit
    if unit is None or (gang := unit.group) is None or gang.kind != POD_GROUP:
        return False
    members = [*unit.pods, *case.state.bound_pods_below(gang.kind, gang.key)]
    return FreeRoom(case.state, is_empty=True).count_fitting_pods(members) < gang.min_count <= len(members)


def _has_no_placement(later: Case) -> bool:
    """Whether a failed attempt is a proof. The scheduler never moves a Pod, so it can miss a placement."""
    plan = plan_job_with_all_pods(later)
    if plan.entity is None or plan.entity.gate is not None or len(plan.pods) == 1:
        return True
    shape, *others = {pod.spec.shape for pod in plan.pods}
    if not (others or shape.peer):  # then the order of the Pods makes no difference
        return True
    needs_all_pods = later.job.needed == len(plan.pods) + len(later.job.bound)
    if needs_all_pods and are_devices_too_few(plan.trial.state, plan.entity, later.now):
        return True
    return check_feasibility(plan.trial.state, plan.entity, later.now).proof == INFEASIBLE


class EndsOfOtherJobs:
    """The copies on which more and more jobs have ended, made when they are first needed.

    `stuck` has the cause of each job that uses nodes or quota, and was found never to start.
    """

    def __init__(self, case: Case, first: LaterCopy, *, with_quota: bool) -> None:
        self._case, self._copies, self._with_quota = case, [first], with_quota
        self._left: dict[Ref, Prospect] | None = None
        self._is_complete = False

    @cached_property
    def doubtful_jobs(self) -> list[Ref]:
        """The jobs that use nodes or quota, but are not known to run and end."""
        case = self._case
        nominated = (running_job_of(case, pod) for pod in pods_with_lasting_nomination(case.state))
        of_quota = users_of_quota_alone(case) if self._with_quota else ()
        return list(dict.fromkeys((*users_of_nodes(case).doubtful, *nominated, *of_quota)))

    def best_prospect(self, job: Ref, test: Callable[[LaterCopy], Prospect]) -> Prospect:
        """Return the result of `test` on the first copy where waiting helps `job`, or else on the last."""
        found = Prospect(Outlook.UNKNOWN)
        for copy in self._copies_with(job):
            if (found := test(copy)).outlook is Outlook.WAITING:
                return found
        # The job is stuck only if it also stays so when the jobs end whose end is in doubt.
        hopeful = self._hopeful_copy(job) if found.outlook is Outlook.STUCK else None
        if hopeful is not None and test(hopeful).outlook is not Outlook.STUCK:
            return found._replace(outlook=Outlook.UNKNOWN)
        return found

    def last_copy_with(self, job: Ref) -> LaterCopy:
        """Return the copy on which all other jobs have ended that are known to end."""
        *_, last = self._copies_with(job)
        return last

    def cause_of_stuck_job(self, job: Ref) -> Finding | None:
        """Return what keeps one of `doubtful_jobs` from starting for ever; None if nothing is known to."""
        while self._add_copy():
            pass
        found = (self._left or {}).get(job)
        return found.remains if found and found.outlook is Outlook.STUCK else None

    def _copies_with(self, job: Ref) -> Iterator[LaterCopy]:
        for index in count():
            if (index == len(self._copies) and not self._add_copy()) or job in self._copies[index].ended:
                return
            yield self._copies[index]

    def _add_copy(self) -> bool:
        """Add a copy without the jobs that would start on the last one; return False if there is none."""
        if self._is_complete:
            return False
        case, last = self._case, self._copies[-1]
        jobs = filter(self._ends_if_started, self.doubtful_jobs) if self._left is None else self._left
        tested = {job: prospect_on(last.case_of(case.for_other_job(job)), ()) for job in jobs}
        self._left = {job: each for job, each in tested.items() if each.outlook is not Outlook.WAITING}
        if started := [job for job in tested if job not in self._left]:
            self._copies.append(last.after_end_of(case, started))
        self._is_complete = not started
        return bool(started)

    def _ends_if_started(self, job: Ref) -> bool:
        case = self._case
        pods = (pod for pod in case.for_other_job(job).job.pods if not pod.terminal)
        return all(pod_will_end(case, pod) for pod in pods) and diagnose_stalled_job(case, job) is None

    def _hopeful_copy(self, job: Ref) -> LaterCopy | None:
        """Return a copy without the other jobs that may or may not end; None if there are none."""
        case, last = self._case, self.last_copy_with(job)
        own = {pod.key for pod in case.for_other_job(job).job.pods}
        others = (each for each in map(case.for_other_job, self._jobs_that_may_end) if each.ref != job)
        jobs = tuple(each.ref for each in others if own.isdisjoint(pod.key for pod in each.job.pods))
        key = self, id(last), jobs
        return case.cached_for_all_jobs(lambda _: last.after_end_of(case, jobs), key) if jobs else None

    @cached_property
    def _jobs_that_may_end(self) -> list[Ref]:
        """The jobs that may start for all ganger knows, and the stuck ones that have a time limit."""
        case, jobs = self._case, self.doubtful_jobs
        stuck = (job for job in jobs if self.cause_of_stuck_job(job) or diagnose_stalled_job(case, job))
        limited = [job for job in stuck if describe_job_time_limit(case.for_other_job(job))]
        return [
            *limited,
            *(job for job in jobs if is_new_gang_without_pods(case.for_other_job(job))),
            *(job for job, each in (self._left or {}).items() if each.outlook is Outlook.UNKNOWN),
        ]


def ends_of_other_jobs(case: Case, cause: Finding) -> EndsOfOtherJobs:
    first, with_quota = copy_after_running_jobs(case), cause.stage is not Stage.SCHEDULING
    return case.cached_for_all_jobs(
        lambda _: EndsOfOtherJobs(case, first, with_quota=with_quota),
        (EndsOfOtherJobs, id(first), with_quota),
    )
