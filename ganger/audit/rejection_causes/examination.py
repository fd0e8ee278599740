"""Asks `why` about a gang at the moment of one of its rejections, without remedies or blame.

For a Pod without a group, the question is about its job, if that lacks nodes and its pending Pods are alike.
A queue's refusal is about the job, too, unless that has further gangs or runs.
A rejection that was read in a list is examined after the rest of the cluster was read. If a recorded gang
seems to fit, it is examined again a second later, when the other changes of that moment have arrived. In a
pruned log, a wait is examined at its first remaining rejection.
"""

from collections.abc import Hashable
from typing import Final, NamedTuple

from ganger.audit.periods.examination import as_its_attempt_saw_it, key_of_cause
from ganger.audit.rejection_items import RejectionCause
from ganger.audit.story.past_job import PastCases
from ganger.domain import events as ev
from ganger.domain.kube.phrase import Audience, Phrase, Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.history.history import MAX_PAUSE_US, decode_attempt
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.lookup.jobs import top_owner_of
from ganger.history.times.decisions import end_of_decision
from ganger.interpreting.findings.codes import Trait, codes_with
from ganger.interpreting.findings.finding import Effect, Finding, Outlook, Stage
from ganger.interpreting.findings.headline import main_detail_of
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.store.bounded_store import BoundedStore
from ganger.store.chain import StoredEvent
from ganger.store.log import ATTEMPT
from ganger.why.answer.concluding import figured_findings_and_prospect
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.waiting.failed_checks import CheckGuard
from ganger.worker.cluster import Cluster

_MAX_CACHED: Final = 20_000

_MAX_LIST_US: Final = 60 * SECOND
"""A recorder's first read of a cluster goes on as long as another kind is listed within this time."""

_BURST_US: Final = SECOND
"""Another scheduler's verdicts and bindings of one cycle reach a record within this time."""

_NO_CAUSE: Final = Finding(
    code=f"{Stage.SCHEDULING}.nothingFound",
    status=Effect.UNKNOWN,
    summary=("ganger found no cause",),
    clauses=(),
)


class Examination(NamedTuple):
    """The headline of `why` at `position`, for no reader yet. Equal causes have the same `cause_key`."""

    position: int
    object: str
    job: str
    code: str
    outlook: Outlook | None
    summary: Phrase
    detail: Phrase
    needs_change: bool
    cause_key: Hashable

    def render_for(self, audience: Audience) -> RejectionCause:
        return RejectionCause(
            position=self.position,
            object=self.object,
            job=self.job,
            code=self.code,
            outlook=self.outlook,
            summary=audience.render(self.summary),
            detail=audience.render(self.detail),
        )


class ExaminationCache(BoundedStore[Examination]):
    """The examinations of one log, by gang and position. They never change, so all readers can share them."""

    def __init__(self) -> None:
        super().__init__(_MAX_CACHED)


def ends_wait(gang: str, event: StoredEvent) -> bool:
    """Return True if an event of the gang's history gives a member its node, or deletes the gang."""
    if event.type == ATTEMPT:
        return decode_attempt(event).outcome == "scheduled"
    return event.type == ev.PodPlaced.__name__ or deletes_gang(gang, event)


def deletes_gang(gang: str, event: StoredEvent) -> bool:
    return event.type == f"{gang.partition('/')[0]}Deleted"


class PastGangs:
    """Looks at gangs as they were when they were rejected. It is fastest in the order of the log."""

    def __init__(self, cluster: Cluster, cache: ExaminationCache) -> None:
        self._cluster = cluster
        self._log = cluster.log
        self._cache = cache
        self._cases = PastCases(cluster)
        self._later_cases = PastCases(cluster)
        self._list_ends: dict[int, int] = {}

    def examine(self, rejection: LoggedRejection) -> Examination:
        """Examine a rejection. If a gang seems to fit, a record may still lack what its scheduler knew."""
        first = self._examine_once(self._cases, rejection, self._position_to_examine(rejection))
        if rejection.attempt is not None:
            return first._replace(position=rejection.position)
        if first.code not in codes_with(Trait.SEEMS_TO_FIT):
            return first
        position = rejection.while_standing(self._log.position_at(rejection.time_of_reasons + _BURST_US))
        later = self._examine_once(self._later_cases, rejection, max(position, first.position))
        return later if later.needs_change else first

    def _examine_once(self, cases: PastCases, rejection: LoggedRejection, position: int) -> Examination:
        key = rejection.gang, rejection.stage, position
        examination = self._cache.get(key)
        if examination is None:
            examination = _examine(cases, rejection, position)
            self._cache.put(key, examination)
        return examination

    def job_of(self, rejection: LoggedRejection) -> str:
        case = self._cases.case_at(Ref.parse(rejection.gang), self._position_to_examine(rejection))
        return rejection.gang if case is None else _job_of(case).subject

    def _position_to_examine(self, rejection: LoggedRejection) -> int:
        """Return the end of the rejection. If it was read in a list, the rest of the cluster must follow."""
        if rejection.attempt is not None:
            return end_of_decision(self._log, rejection.position)
        if is_snapshot_without_history(self._cluster.state):
            return self._cluster.position
        if rejection.stage is not Stage.SCHEDULING:  # the object that reports it follows in the same batch
            return rejection.while_standing(self._end_of_lists(rejection.time_of_reasons))
        if not self._was_read_in_list(rejection):
            return rejection.position
        end = self._end_of_lists(rejection.at)
        later = self._log.history(rejection.gang, after=rejection.position, until=end)
        return next((event.position - 1 for event in later if ends_wait(rejection.gang, event)), end)

    def _was_read_in_list(self, rejection: LoggedRejection) -> bool:
        """Return True for a verdict that came with its object, and is old or precedes the end of a list."""
        log = self._log
        batch = log.history(rejection.gang, after=log.position_at(rejection.at - 1), until=rejection.position)
        if not any(event.type.endswith("Added") for event in batch):
            return False
        is_old = rejection.at - rejection.verdicts[0].since > MAX_PAUSE_US
        return is_old or self._end_of_lists(rejection.at) > log.position_at(rejection.at)

    def _end_of_lists(self, at: int) -> int:
        """Return the position at which the lists end that a recorder was reading at a time."""
        if at not in self._list_ends:
            end = self._log.position_at(at)
            soon = self._log.position_at(at + _MAX_LIST_US)
            listed = list(self._log.events_of_type(ev.KindListed.__name__, after=end, until=soon))
            self._list_ends[at] = self._end_of_lists(listed[-1].at) if listed else end
        return self._list_ends[at]


def _job_of(case: Case) -> Ref:
    if case.record is None:
        return top_owner_of(case.cluster, case.state, case.ref)
    return case.job_of(case.record)


def _examine(cases: PastCases, rejection: LoggedRejection, position: int) -> Examination:
    ref = Ref.parse(rejection.gang)
    case = cases.case_at(ref, position)
    if case is None:
        return _to_examination(position, ref, ref, _NO_CAUSE)
    with CheckGuard(ref) as guard:
        case = as_its_attempt_saw_it(case)
        job = _job_of(case)
        if rejection.stage is Stage.QUEUE and job.kind not in REPEATING_KINDS:
            of_owner = Case(case.cluster, case.state, case.now, job)
            case = of_owner if of_owner.job.groups == case.job.groups else case
        if (of_job := _headline_of_owner(case, job)) is not None:
            return _to_examination(position, job, job, *of_job)
        return _to_examination(position, case.ref, job, *_headline_of(case))
    assert guard.failure is not None
    return _to_examination(position, ref, ref, guard.failure)


def _headline_of(case: Case) -> tuple[Finding, Outlook | None]:
    findings, prospect = figured_findings_and_prospect(case, findings_of(case))
    return next(iter(findings), _NO_CAUSE), None if prospect is None else prospect.outlook


def _headline_of_owner(case: Case, job: Ref) -> tuple[Finding, Outlook] | None:
    """Return the headline of a single Pod's job, if it says why such Pods get no nodes.

    One Pod may only have to wait for a node, while its job needs more nodes than there are.
    """
    pod = case.record
    if not isinstance(pod, Pod) or job == case.ref:
        return None
    owner = Case(case.cluster, case.state, case.now, job)
    if {each.spec.shape for each in owner.job.pending} != {pod.spec.shape}:
        return None
    cause, outlook = _headline_of(owner)
    if outlook is None or cause.stage is not Stage.SCHEDULING or not cause.needs_change:
        return None
    return cause, outlook


def _to_examination(
    position: int, asked: Ref, job: Ref, cause: Finding, outlook: Outlook | None = Outlook.UNKNOWN
) -> Examination:
    return Examination(
        position=position,
        object=asked.subject,
        job=job.subject,
        code=cause.code,
        outlook=outlook,
        summary=cause.summary,
        detail=main_detail_of(cause),
        needs_change=cause.needs_change,
        cause_key=(key_of_cause(cause), outlook),
    )
