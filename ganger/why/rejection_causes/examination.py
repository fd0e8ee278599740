"""Asks `why` about a gang at the moment of one of its rejections, without remedies or blame."""

from collections.abc import Hashable
from typing import Final, NamedTuple

from ganger.domain.findings.finding import Effect, Finding, Outlook, Stage
from ganger.domain.findings.phrase import Audience, Phrase, Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.workloads.read_scope import is_snapshot_without_history
from ganger.history.history import MAX_PAUSE_US, decode_attempt
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.rejection_items import RejectionCause
from ganger.store.chain import StoredEvent
from ganger.store.log import ATTEMPT
from ganger.why.answer.concluding import shown_findings_and_prospect
from ganger.why.answer.outlook import with_holders_of_shortages
from ganger.why.bounded_store import BoundedStore
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.story.past_job import PastCases
from ganger.why.story.steps import key_of_cause
from ganger.why.waiting.failed_checks import CheckGuard
from ganger.worker.cluster import Cluster

_MAX_CACHED: Final = 20_000

_MAX_LIST_US: Final = 60 * SECOND
"""A recorder's first read of a cluster goes on as long as another kind is listed within this time."""

_NO_CAUSE: Final = Finding(
    code=f"{Stage.SCHEDULING}.nothingFound",
    status=Effect.UNKNOWN,
    summary=("ganger found no cause",),
    clauses=(),
)


class Examination(NamedTuple):
    """The headline of `why` at `position`, for no reader yet. Equal causes have the same `cause_key`."""

    position: int
    job: str
    code: str
    outlook: Outlook | None
    summary: Phrase
    needs_change: bool
    cause_key: Hashable

    def render_for(self, audience: Audience) -> RejectionCause:
        return RejectionCause(
            position=self.position,
            job=self.job,
            code=self.code,
            outlook=self.outlook,
            summary=audience.render(self.summary),
        )


class ExaminationCache(BoundedStore[Examination]):
    """The examinations of one log, by gang and position. They never change, so all readers can share them."""

    def __init__(self) -> None:
        super().__init__(_MAX_CACHED)


def ends_wait(gang: str, event: StoredEvent) -> bool:
    """Return True if an event of the gang's history gives a member its node, or deletes the gang."""
    if event.type == ATTEMPT:
        return decode_attempt(event).outcome == "scheduled"
    return event.type in (ev.PodPlaced.__name__, f"{gang.partition('/')[0]}Deleted")


class PastGangs:
    """Looks at gangs as they were when they were rejected. It is fastest in the order of the log."""

    def __init__(self, cluster: Cluster, cache: ExaminationCache) -> None:
        self._cluster = cluster
        self._log = cluster.log
        self._cache = cache
        self._cases = PastCases(cluster)
        self._list_ends: dict[int, int] = {}

    def examine(self, rejection: LoggedRejection) -> Examination:
        key = rejection.gang, self._position_to_examine(rejection)
        examination = self._cache.get(key)
        if examination is None:
            examination = _examine(self._cases, *key)
            self._cache.put(key, examination)
        return examination

    def job_of(self, rejection: LoggedRejection) -> str:
        case = self._cases.case_at(Ref.parse(rejection.gang), self._position_to_examine(rejection))
        return rejection.gang if case is None else _job_of(case)

    def _position_to_examine(self, rejection: LoggedRejection) -> int:
        """Return the rejection's position. If it was read in a list, the rest of the cluster must follow."""
        if rejection.attempt is not None:
            return rejection.position
        if is_snapshot_without_history(self._cluster.state):
            return self._cluster.position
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


def _job_of(case: Case) -> str:
    return (case.ref if case.record is None else case.job_of(case.record)).subject


def _examine(cases: PastCases, gang: str, position: int) -> Examination:
    case = cases.case_at(Ref.parse(gang), position)
    if case is None:
        return _to_examination(position, gang, _NO_CAUSE)
    with CheckGuard(case.ref) as guard:
        found = with_holders_of_shortages(case, findings_of(case))
        findings, prospect = shown_findings_and_prospect(case, found)
        outlook = None if prospect is None else prospect.outlook
        return _to_examination(position, _job_of(case), next(iter(findings), _NO_CAUSE), outlook)
    assert guard.failure is not None
    return _to_examination(position, gang, guard.failure)


def _to_examination(
    position: int, job: str, cause: Finding, outlook: Outlook | None = Outlook.UNKNOWN
) -> Examination:
    return Examination(
        position=position,
        job=job,
        code=cause.code,
        outlook=outlook,
        summary=cause.summary,
        needs_change=cause.needs_change,
        cause_key=(key_of_cause(cause), outlook),
    )
