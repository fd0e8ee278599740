"""Chooses the moment and the object at which a rejection is examined.

For a Pod without a group, the question is about its job, if that lacks nodes and its pending Pods are alike.
A queue's refusal is about the job, too, unless that has further gangs or runs.
A rejection in a list, or during one, is examined after the rest of the cluster was read. If a recorded gang
seems to fit, it is examined again a second later, when the other changes of that moment have arrived.
"""

from typing import Final, NamedTuple

from ganger.audit.periods.examination import NO_CAUSE, Examination, RecordedLists, case_in, examine
from ganger.audit.periods.sweep import BURST_US, Sweep
from ganger.audit.rejection_items import RejectionCause
from ganger.domain import events as ev
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.objects import Pod
from ganger.history.history import MAX_PAUSE_US, decode_attempt
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.lookup.jobs import top_owner_of
from ganger.history.times.decisions import end_of_decision
from ganger.interpreting.findings.codes import Trait, codes_with
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.store.bounded_store import BoundedStore
from ganger.store.chain import StoredEvent
from ganger.store.log import ATTEMPT
from ganger.why.case.case import Case
from ganger.why.waiting.failed_checks import CheckGuard

_MAX_CACHED: Final = 20_000


class ExaminedGang(NamedTuple):
    """An examination of the subject `object`, which is a rejected gang or its `job`."""

    found: Examination
    position: int
    """The rejection's position if that was an attempt, although its decision may end later."""
    object: str
    job: str

    def render_for(self, audience: Audience) -> RejectionCause:
        return RejectionCause(
            position=self.position,
            object=self.object,
            job=self.job,
            code=self.found.code,
            outlook=self.found.outlook,
            summary=audience.render(self.found.summary),
            detail=audience.render(self.found.detail),
        )


class ExaminationCache(BoundedStore[ExaminedGang]):
    """The examinations of one log, by gang and position. They never change, so all readers can share them."""

    def __init__(self) -> None:
        super().__init__(_MAX_CACHED)
        self.outdated = BoundedStore[bool](_MAX_CACHED)
        """Whether other jobs have caused a turn, by the positions of an examination and a later rejection."""


def ends_wait(gang: str, event: StoredEvent) -> bool:
    """Return True if an event of the gang's history gives a member its node, or deletes the gang."""
    if event.type == ATTEMPT:
        return decode_attempt(event).outcome == "scheduled"
    return event.type == ev.PodPlaced.__name__ or deletes_gang(gang, event)


def deletes_gang(gang: str, event: StoredEvent) -> bool:
    return event.type == f"{gang.partition('/')[0]}Deleted"


class PastGangs:
    """Looks at gangs as they were when they were rejected. It is fastest in the order of the log."""

    def __init__(self, sweep: Sweep, cache: ExaminationCache) -> None:
        self._cluster = cluster = sweep.cluster
        self._log = cluster.log
        self._cache = cache
        self._sweep = sweep
        self._later_sweep = Sweep(cluster)
        self._lists = RecordedLists(cluster.log)

    def examine(self, rejection: LoggedRejection) -> ExaminedGang:
        """Examine a rejection. If a gang seems to fit, a record may still lack what its scheduler knew."""
        first = self._examine_once(self._sweep, rejection, self._position_to_examine(rejection))
        if rejection.attempt is not None:
            return first._replace(position=rejection.position)
        if first.found.code not in codes_with(Trait.SEEMS_TO_FIT):
            return first
        position = rejection.while_standing(self._log.position_at(rejection.time_of_reasons + BURST_US))
        later = self._examine_once(self._later_sweep, rejection, max(position, first.position))
        return later if later.found.needs_change else first

    def _examine_once(self, sweep: Sweep, rejection: LoggedRejection, position: int) -> ExaminedGang:
        key = rejection.gang, rejection.stage, position
        examined = self._cache.get(key)
        if examined is None:
            examined = _examine(sweep, rejection, position)
            examined = examined._replace(found=examined.found._replace(findings=()))
            self._cache.put(key, examined)
        return examined

    def job_of(self, rejection: LoggedRejection) -> str:
        case = _case_of(self._sweep, rejection, self._position_to_examine(rejection))
        return rejection.gang if case is None else _job_of(case).subject

    def _position_to_examine(self, rejection: LoggedRejection) -> int:
        """Return the end of the rejection. If it was read in a list, the rest of the cluster must follow."""
        if rejection.attempt is not None:
            return end_of_decision(self._log, rejection.position)
        if is_snapshot_without_history(self._cluster.state):
            return self._cluster.position
        if rejection.stage is not Stage.SCHEDULING:  # the object that reports it follows in the same batch
            return rejection.while_standing(self._lists.end_at(rejection.time_of_reasons))
        if not self._was_read_in_list(rejection):
            return rejection.position
        end = self._lists.end_at(rejection.at)
        later = self._log.history(rejection.gang, after=rejection.position, until=end)
        return next((event.position - 1 for event in later if ends_wait(rejection.gang, event)), end)

    def _was_read_in_list(self, rejection: LoggedRejection) -> bool:
        """Return True for a verdict that precedes the end of a list, or is old and came with its object."""
        log = self._log
        if self._lists.end_at(rejection.at) > log.position_at(rejection.at):
            return True
        batch = log.history(rejection.gang, after=log.position_at(rejection.at - 1), until=rejection.position)
        is_old = rejection.at - rejection.verdicts[0].since > MAX_PAUSE_US
        return is_old and any(event.type.endswith("Added") for event in batch)


def _job_of(case: Case) -> Ref:
    if case.record is None:
        return top_owner_of(case.cluster, case.state, case.ref)
    return case.job_of(case.record)


def _case_of(sweep: Sweep, rejection: LoggedRejection, position: int) -> Case | None:
    state = sweep.state_at(position)
    return case_in(sweep.cluster, state, state.at, Ref.parse(rejection.gang))


def _examine(sweep: Sweep, rejection: LoggedRejection, position: int) -> ExaminedGang:
    gang, case = rejection.gang, _case_of(sweep, rejection, position)
    if case is None:
        return ExaminedGang(Examination.of_findings(position, rejection.at, [NO_CAUSE]), position, gang, gang)
    with CheckGuard(case.ref) as guard:
        job = _job_of(case)
        owner = Case(case.cluster, case.state, case.now, job)
        is_of_queue = rejection.stage is Stage.QUEUE and job.kind not in REPEATING_KINDS
        if is_of_queue and owner.job.groups == case.job.groups:
            case = owner
        elif _stands_for_pods_of(owner, case) and _says_why_pods_wait(of_job := examine(owner)):
            return ExaminedGang(of_job, position, job.subject, job.subject)
        return ExaminedGang(examine(case), position, case.ref.subject, job.subject)
    assert guard.failure is not None
    return ExaminedGang(Examination.of_findings(position, case.now, [guard.failure]), position, gang, gang)


def _stands_for_pods_of(owner: Case, case: Case) -> bool:
    """One Pod may only have to wait for a node, while its job needs more nodes than there are."""
    pod = case.record
    if not isinstance(pod, Pod) or owner.ref == case.ref:
        return False
    return {each.spec.shape for each in owner.job.pending} == {pod.spec.shape}


def _says_why_pods_wait(found: Examination) -> bool:
    return found.outlook is not None and found.needs_change and found.findings[0].stage is Stage.SCHEDULING
