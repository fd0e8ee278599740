"""Jobs and other objects that ganger only reads, as a change in a fork: would a job start?

A fork has no controller for jobs. The Pods of a job are made once, if no stage before scheduling stops it.
"""

import dataclasses
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.headline import headline_first
from ganger.domain.findings.phrase import Audience, Ref, joined
from ganger.domain.findings.shown import shown_finding
from ganger.live.jobs.reader import PodRole
from ganger.live.jobs.registry import READER_OF
from ganger.live.queues.kueue.job_workloads import queue_named_by
from ganger.queries.lookup.jobs import all_jobs
from ganger.queries.why.case.planned_pods import created_pods
from ganger.queries.why.checks.runner import findings_of
from ganger.queries.why.remedies.judging import doubts_placement
from ganger.queries.why.trial.queue_placing import QueuePlacing
from ganger.queries.why.trial.read_edits import declared_for
from ganger.replay.comparing.kueue_turns import case_in
from ganger.replay.comparing.submitted_jobs import SubmittedJob
from ganger.replay.forking.forks import Fork
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import USER

_EARLY: Final = (Stage.CONTROLLER, Stage.QUEUE, Stage.CREATION)
"""The stages that decide whether a job gets Pods."""

_NO_SCHEDULER: Final = "scheduling.noScheduler"


class QueueAnswer(NamedTuple):
    """Whether Kueue lets a job have Pods, or else the `doubt`. With `placings` it has just admitted it.

    The job then makes Pods of `roles`, and `needed` of its Pods must get a node.
    """

    admits: bool
    roles: Sequence[PodRole] = ()
    placings: Mapping[str, QueuePlacing] | None = None
    needed: int = 0
    doubt: str = ""


class Submission(NamedTuple):
    """A job after its controller has acted: what the checks found before, and how many Pods must be bound."""

    ref: Ref
    findings: Sequence[Finding]
    needed: int
    not_judged: str
    is_queued: bool = False

    @property
    def is_stopped(self) -> bool:
        return self.is_queued or _stops(self.findings)

    def result(self, fork: Fork) -> SubmittedJob:
        """What has become of it at the end of `fork`."""
        findings, is_placed = self.findings, False
        if not self.is_stopped:
            case = case_in(fork, self.ref)
            placed = sum(pod.bound_to is not None and pod.phase != "Failed" for pod in case.job.pods)
            is_placed = placed >= self.needed
            if is_placed:  # room can have come with time. But a fork also places the Pods of any scheduler
                findings = [each for each in findings if not each.needs_change or each.code == _NO_SCHEDULER]
            elif case.job.pods and not any(each.needs_change for each in findings):
                late = (each for each in findings_of(case) if each.stage not in _EARLY)
                findings = [*findings, *(each for each in late if each.is_blocking)]
        audience = Audience(self.ref.namespace)
        ahead = (replace(each, status=Effect.WOULD_BLOCK) if each.needs_change else each for each in findings)
        doubts = (audience.text(joined(each.clauses, "; ")) for each in findings if doubts_placement(each))
        is_blocked = any(each.needs_change for each in findings)
        doubt = "" if is_blocked else self.not_judged or next(doubts, "")
        return SubmittedJob(
            kind=self.ref.kind,
            namespace=self.ref.namespace,
            name=self.ref.name,
            starts=None if doubt else is_placed and not is_blocked,
            findings=tuple(shown_finding(each, audience) for each in headline_first(ahead)),
            not_judged=doubt,
        )


def submit(
    without: Fork, changed: Fork, outcomes: Iterable[RequestOutcome], queued: Mapping[Ref, Submission | None]
) -> list[Submission]:
    """Let the controllers of the jobs among `outcomes` act, in order, unless Kueue has `queued` them."""
    jobs = {
        Ref.of(f"{each.kind.name}/{each.key}"): None for each in outcomes if each.kind.qualified in READER_OF
    }
    return [queued.get(ref) or submitted(without, changed, ref) for ref in jobs]


def release(
    without: Fork, changed: Fork, outcomes: Sequence[RequestOutcome], queued: Container[Ref]
) -> Iterator[Submission]:
    """Let the controllers of other jobs act that were stopped, if `outcomes` have or free a quota."""
    read = [each for each in outcomes if each.object is not None and declared_for(each.object) is not None]
    own = {Ref.of(f"{each.kind.name}/{each.key}") for each in read if each.kind.qualified in READER_OF}
    places = {ref.namespace for each in read if (ref := Ref.of(f"{each.kind.name}/{each.key}")) not in own}
    places.update(each.key.partition("/")[0] for each in outcomes if each.object is None and "/" in each.key)
    for namespace in [""] if "" in places else sorted(places):
        for ref in all_jobs(without.cluster, without.state, namespace or None):
            before = case_in(without, ref)
            if ref not in own and ref not in queued and before.job.missing and _stops(findings_of(before)):
                yield submitted(without, changed, ref)


def submitted(without: Fork, fork: Fork, ref: Ref, queue: QueueAnswer | None = None) -> Submission:
    """Let the controller of a job act in `fork`. `queue` is the answer of Kueue, if that is known."""
    case = dataclasses.replace(case_in(fork, ref), original=case_in(without, ref))
    job, facts = case.job, case.job.parts[0].facts if case.job.parts else None
    found = (each for each in findings_of(case) if not each.code.endswith(".nothingFound"))
    findings = [each for each in found if each.needs_change or each.status is Effect.UNKNOWN]
    roles: Sequence[PodRole] = job.missing if job.pods or facts is None else facts.roles
    needed = (job.needed if job.pods else (facts and facts.minimum) or sum(one.number for one in roles)) or 0
    if queue is not None and (queue.placings is not None or queue.doubt):
        findings = [each for each in findings if each.stage is not Stage.QUEUE]
        roles, needed = queue.roles, queue.needed
    if queue is not None and not queue.admits:
        return Submission(ref, findings, needed, queue.doubt, is_queued=True)
    if _stops(findings):
        return Submission(ref, findings, needed, "")
    payloads, reason = created_pods(case, roles, queue.placings if queue else None)
    if payloads:
        fork.cluster.append(payloads, actor=USER)
    if queue is None and job.parts and (named := queue_named_by(job.parts[0])):
        reason = reason or f"no ClusterQueue was read, so it is not known whether Kueue admits it to {named}"
    return Submission(ref, findings, needed, reason)


def _stops(findings: Iterable[Finding]) -> bool:
    return any(each.needs_change and each.stage in _EARLY for each in findings)
