"""Asks `why` about a job at a past moment, without remedies or blame. Every view of a wait asks here."""

from collections.abc import Hashable, Sequence
from typing import Final, NamedTuple

from msgspec import structs

from ganger.audit.kept_results import KeptResults
from ganger.audit.periods.exposure import Exposure, exposure_of
from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD, POD_GROUP, find_kind
from ganger.domain.kube.phrase import Audience, Phrase, Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.history.excerpt import Excerpt
from ganger.history.times.decisions import start_of_decision
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Effect, Finding, Outlook, Stage, Topic
from ganger.interpreting.findings.headline import main_detail_of
from ganger.interpreting.findings.shortage import Horizon, Obstacle
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.doors.audit import case_for_cause, cause_and_outlook
from ganger.why.waiting.failed_checks import CheckGuard
from ganger.worker.cluster_copy import ClusterCopy, SubjectIndex
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of

_KEEPS_FROM_NODES: Final = frozenset(
    obstacle.code
    for obstacle in (
        Obstacle.AFFINITY,
        Obstacle.CORDONS,
        Obstacle.FEATURES,
        Obstacle.TAINTS,
        Obstacle.TOPOLOGY,
        Obstacle.VOLUMES,
    )
)
"""The codes of causes that are about which nodes a job may use, and not about a resource."""

NO_CAUSE: Final = Finding(
    code=f"{Stage.SCHEDULING}.nothingFound",
    status=Effect.UNKNOWN,
    topic=Topic.NO_CAUSE,
    summary=("ganger found no cause",),
)


class Examination(NamedTuple):
    """What `why` says at `position` and the time `at`, for no reader yet.

    `outlook` is None if the job has started. `findings` begin with the cause, and need not name the holders
    of a shortage, or be complete beside it. They have no remedies.
    """

    position: int
    at: int
    code: str
    outlook: Outlook | None
    summary: Phrase
    detail: Phrase
    needs_change: bool
    cause_key: Hashable
    exposure: Exposure
    findings: Sequence[Finding]

    @classmethod
    def of_findings(
        cls, position: int, at: int, findings: Sequence[Finding], outlook: Outlook | None = Outlook.UNKNOWN
    ) -> Examination:
        cause = findings[0]
        is_stuck = outlook is Outlook.STUCK
        return cls(
            position=position,
            at=at,
            code=cause.code,
            outlook=outlook,
            summary=cause.summary,
            detail=main_detail_of(cause),
            needs_change=cause.needs_change,
            cause_key=(key_of_cause(cause), outlook, cause.code if is_stuck else None),
            exposure=Exposure(),
            findings=tuple(structs.replace(each, remedies=()) for each in findings),
        )

    @property
    def explains_wait(self) -> bool:
        return self.outlook is not None and self.findings[0].topic is not Topic.NO_CAUSE

    @property
    def may_pass(self) -> bool:
        """Whether time alone can change the cause, as when a program is slow or a reservation expires."""
        return not self.needs_change or self.findings[0].has(Trait.BEHIND_OTHERS)

    @property
    def is_repeatable(self) -> bool:
        """False if a check has failed, since the next try may succeed."""
        return self.code != Code.CONTROLLER_CHECK_FAILED

    def has_cause_of(self, other: Examination) -> bool:
        """Whether both have one cause and outlook. The figures may differ."""
        if self.cause_key == other.cause_key:
            return True
        words = Audience().render
        return self.outlook is other.outlook and words(self.summary) == words(other.summary)


def key_of_cause(cause: Finding) -> Hashable:
    """Return what two waits with the same cause have in common. In a tree, that includes the group.

    Resources come free together as jobs end, so a wait for room goes on whichever of them is scarcest.
    Likewise, cordons are one cause, whether they leave the job no node or too few for some resource.
    """
    if cause.shortage is not None and cause.is_contention:
        return cause.stage, Horizon.NOW
    groups = (each for each in cause.members if each.kind in SCHEDULED_KINDS)
    resource = None if cause.code in _KEEPS_FROM_NODES else cause.resource
    return cause.code, resource, *groups


def examine_once(case: Case, kept: KeptResults) -> Examination:
    """Return the examination of a Case from `case_in`, and compute it only if it was not kept."""
    position = case.state.position
    question = case.ref, position, case.now
    found = kept.recall(Examination, question)
    if found is None:
        found = examine(case)
        if found.is_repeatable:
            kept.keep(found, question, until=max(case.now, case.state.at), position=position)
    return found


def examine(case: Case) -> Examination:
    """Return what `why` says. If a check fails, that failure is the cause.

    The jobs of one moment share their work through the Case's State, so no other thread may use that.
    """
    position = case.state.position
    with CheckGuard(case.ref) as guard:
        seen = case_for_cause(as_its_attempt_saw_it(case))
        findings, outlook = cause_and_outlook(seen)
        found = Examination.of_findings(position, case.now, findings or [NO_CAUSE], outlook)
        return found._replace(exposure=exposure_of(seen, found.findings[0], outlook))
    assert guard.failure is not None
    return Examination.of_findings(position, case.now, [guard.failure])


def case_in(cluster: ClusterView, state: State, now: int, ref: Ref) -> Case | None:
    """Return the Case of a job, group or Pod; None if it is absent.

    For a PodGroup that does not exist yet, it is the Case of a Pod that waits for the group.
    """
    if find_kind(ref.kind) is None or isinstance(record_of(state, ref.kind, ref.key), Pod | Group):
        return Case(cluster, state, now, ref).with_foreign_pods_queued()
    members = state.members_of(ref.key).pending if ref.kind == POD_GROUP.name else ()
    first = next(iter(members), None)
    return None if first is None else case_in(cluster, state, now, Ref.parse(f"{POD.name}/{first}"))


def case_of_excerpt(excerpt: Excerpt, state: State, now: int) -> Case | None:
    """Return the Case of an excerpt's job, or while it has no Pods, of the job that declares it."""
    case = case_in(excerpt.cluster, state, now, excerpt.ref)
    lacks_pods = case is None or not case.job.pods
    if lacks_pods and (job := excerpt.declaring_job_at(state.position)) is not None:
        return case_in(excerpt.cluster, state, now, job)
    return case


def as_its_attempt_saw_it(case: Case) -> Case:
    """Return `case`, or if its last decision is a rejection, the Case on the snapshot of that attempt.

    They differ if other events were committed while the attempt was being decided.
    """
    cluster, position = case.cluster, case.state.position
    start = cluster.log.position_before_start()
    entity = None if case.unit is None else case.unit.entity
    if entity is None or not entity.attempts or not start <= entity.snapshot < position - 1:
        return case
    first = start_of_decision(cluster.log, position)
    if first is None or entity.snapshot == first - 1:
        return case
    attempt = cluster.event(first).payload
    if not isinstance(attempt, ev.GroupAttempted) or attempt.outcome != "unschedulable":
        return case
    if attempt.entity != entity.name:
        return case
    decision = map(cluster.event, range(first, position + 1))
    at_once = [structs.replace(each, position=at) for at, each in enumerate(decision, attempt.snapshot + 1)]
    state = fold(cluster.state_at(attempt.snapshot), at_once)
    copy = ClusterCopy(cluster, at_once, state, SubjectIndex())
    return Case(copy, state, case.now, case.ref).with_foreign_pods_queued()
