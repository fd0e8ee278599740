"""The jobs of a change in a fork: would they start?

A fork has no controller for jobs. The Pods of a job are made once, if no stage before scheduling stops it.
"""

import dataclasses
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.events import Payload, PodAdded
from ganger.domain.events.envelope import USER
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Audience, Phrase, Ref
from ganger.domain.objects import Pod
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.admission.configuration.write import CONFIGURATION
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.interpreting.findings.headline import sort_headline_first
from ganger.interpreting.findings.shown import render_finding
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.ownership import keep_ownership_indexes
from ganger.interpreting.workloads.jobs.pods_of_jobs import MADE_FOR_ROLE, read_job_facts
from ganger.interpreting.workloads.jobs.reader import JobReader, PodRole
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.interpreting.workloads.validation.manifest_faults import describe_possible_mistakes
from ganger.interpreting.workloads.validation.operators.registry import operator_doubts
from ganger.trial.admitted_gangs import QueueAdditions
from ganger.trial.editing import read_only_kind_of_manifest
from ganger.trial.job_submission import JobController
from ganger.whatif.forking.forks import Fork
from ganger.whatif.kueue_cycles import case_in_fork, with_case_before_change
from ganger.whatif.submitted_jobs import STOPPED_BY_DEADLINE, AbsentThing, SubmittedJob
from ganger.why.answer.shown_remedies import render_remedies
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.checks.submitted_job import (
    CheckedObjects,
    check_created_objects,
    findings_once_placed,
    needs_change_or_is_unknown,
)
from ganger.why.doors.whatif import ADDED_TOLERATIONS, RULES_OF_GROUPS
from ganger.why.submitted.pod_dry_run import AdmittedPods, PodDryRun, admit_pods_in_dry_run
from ganger.why.submitted.unchecked import (
    adjust_for_extender,
    describe_applied_copy,
    describe_unread_gang,
    job_assumption_sentences,
    may_fit_across_flavors,
    unchecked_job_clauses,
)
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster

_MAX_DOUBTS: Final = 3
_STAGES_BEFORE_PODS: Final = (Stage.CONTROLLER, Stage.QUEUE, Stage.CREATION)
"""The stages that decide whether a job gets Pods."""


class KueueAdmissionDecision(NamedTuple):
    """Whether Kueue admits a job; `doubt` is the reason if that is unknown.

    A newly admitted job has `placings` (what its flavors add to Pods), the `roles` of the Pods to create, and
    the number of Pods `needed` on nodes.
    """

    admits: bool
    roles: Sequence[PodRole] = ()
    placings: Mapping[str, QueueAdditions] | None = None
    needed: int = 0
    doubt: str = ""

    @property
    def overrides_checks(self) -> bool:
        """Whether it replaces the findings on the queue, which do not know the other submitted jobs."""
        return self.placings is not None or bool(self.doubt)


class Submission(NamedTuple):
    """A submitted job after its controller was simulated: its findings, and how many Pods need nodes.

    If Volcano or KAI gates the job, its Pods are not in the fork, but only in the Case `blocked`.
    """

    ref: Ref
    findings: Sequence[Finding]
    needed: int
    not_judged: str
    is_queued: bool = False
    assumed: tuple[str, ...] = ()
    blocked: Case | None = None
    dry_run: AdmittedPods = AdmittedPods(())
    created_pods: frozenset[str] = frozenset()
    has_passed_dry_run: bool = False

    @classmethod
    def skipped(cls, ref: Ref) -> Submission:
        """Return the Submission of a job whose turn came after the deadline."""
        return cls(ref, (), 1, STOPPED_BY_DEADLINE)

    @property
    def is_blocked_before_scheduling(self) -> bool:
        return self.is_queued or self.blocked is not None or _blocks_pod_creation(self.findings)

    def case_for_fork(self, fork: Fork) -> Case | None:
        """Return the Case to diagnose: `blocked` if set, else from the fork; None for a refused Pod."""
        if self.blocked is not None:
            return self.blocked
        if self.ref.kind == POD.name and self.ref.key not in fork.state.pods:
            return None
        return dataclasses.replace(case_in_fork(fork, self.ref), has_passed_dry_run=self.has_passed_dry_run)

    def _placement_result(self, fork: Fork, case: Case, complete: bool) -> tuple[bool, Sequence[Finding]]:
        """Return whether the Pods that the job needs have nodes, and the findings that still apply."""
        placed = {pod.key for pod in case.job.pods if pod.bound_to is not None and pod.phase != "Failed"}
        placed |= self.created_pods & fork.requests.started_stand_ins  # a record can have removed them since
        # Room can have come with time. But a fork also places the Pods of a scheduler that does not run.
        lasting = [
            each
            for each in self.findings
            if not (each.needs_change or each.code == Code.SCHEDULING_NODE_COMING)
            or each.code == Code.SCHEDULING_NO_SCHEDULER
        ]
        lasting = [each for each in lasting if ADDED_TOLERATIONS not in each.not_judged]
        has_enough = len(placed) >= min(self.needed, case.job.needed or self.needed)
        if has_enough and not _has_unplaced_gang(case, placed):
            return True, [*lasting, *findings_once_placed(case)]
        found = findings_of(case) if complete and case.job.pods else ()
        stages = (Stage.SCHEDULING, *(() if case.job.parts else (Stage.QUEUE,)))
        late = [
            each
            for each in found
            if (each.is_blocking or each.code in (Code.SCHEDULING_NODE_COMING, Code.SCHEDULING_SHARED_DISK))
            and each.stage in stages
            and each.code != Code.SCHEDULING_NO_SCHEDULER
        ]
        late = [*(each for each in found if ADDED_TOLERATIONS in each.not_judged), *late]
        if not late and any(each.code == Code.SCHEDULING_MINIMUM for each in self.findings):
            late = [each for each in found if each.leaves_placement_open]  # the other members came later
        return False, [*lasting, *late] if late else self.findings

    def final_result(self, fork: Fork, *, complete: bool) -> SubmittedJob:
        """Return whether the job starts, and its findings, at the end of `fork`.

        Unless the simulation is `complete`, Pods without a node prove nothing, and are not diagnosed.
        """
        case = None if self.is_blocked_before_scheduling else self.case_for_fork(fork)
        is_placed, findings = (
            (False, self.findings) if case is None else self._placement_result(fork, case, complete)
        )
        findings, more = adjust_for_extender(at, findings) if (at := case or self.blocked) else (findings, "")
        audience = Audience(self.ref.namespace)
        shown = (each for each in findings if not (self.not_judged and each.leaves_placement_open))
        ahead = (replace(each, status=Effect.WOULD_BLOCK) if each.needs_change else each for each in shown)
        doubts = (audience.render(_doubt_of(each)) for each in findings if each.leaves_placement_open)
        is_blocked = any(each.needs_change for each in findings)
        doubt = more if is_blocked else self.not_judged or next(doubts, "")
        if case is not None and is_placed and not doubt and (role := _role_without_bound_pod(case.job.pods)):
            doubt = f"enough Pods fit for its minimum, but no Pod of {role} fits"
        if case is not None and not doubt:
            doubt = describe_unread_gang(case) or describe_applied_copy(case)
        untested = (replace(one, commands=()) for each in self.dry_run.refusals for one in each.remedies)
        absent = _all_that_is_absent(findings)
        job = SubmittedJob(
            kind=self.ref.kind,
            namespace=self.ref.namespace,
            name=self.ref.name,
            starts=None if doubt else is_placed and not is_blocked,
            findings=tuple(render_finding(each, audience) for each in sort_headline_first(ahead)),
            not_judged=doubt,
            assumed=self.assumed,
            would_help=render_remedies(untested, audience),
            warnings=self.dry_run.notes,
            lacks=tuple(map(str, absent)) or UNSET,
            absent=absent or UNSET,
        )
        return job if complete else job.with_deadline_exceeded()


def _doubt_of(finding: Finding) -> Phrase:
    """Return why placement is open. For this code, the summary only says that the Pods have no node."""
    is_in_clause = finding.code == Code.SCHEDULING_NOT_JUDGED and finding.clauses
    return finding.clauses[0] if is_in_clause else finding.summary


def _has_unplaced_gang(case: Case, placed: Container[str]) -> bool:
    """Whether one of the job's gangs has no node. The spare Pods of its other gangs do not make up for it."""
    started = {pod.group for pod in case.job.pods if pod.key in placed}
    waiting = {pod.group for pod in case.job.pending} - started
    return any(each.key in waiting and each.policy == "gang" and not each.foreign for each in case.job.groups)


def _all_that_is_absent(findings: Iterable[Finding]) -> tuple[AbsentThing, ...]:
    """Return the missing objects and resources that stop a job; empty if it has another cause too."""
    causes = [each for each in findings if each.needs_change]
    codes = {each.code for each in causes}
    absent: list[AbsentThing] = []
    for cause in causes:
        if cause.absent:
            absent += (AbsentThing(kind=each.kind, name=each.name) for each in cause.absent)
        elif cause.code == Code.SCHEDULING_RESOURCE_ABSENT:
            absent.append(AbsentThing(kind="resource", name=str(cause.resource)))
        elif codes.isdisjoint(cause.repeats):
            return ()
    return tuple(dict.fromkeys(absent))


def submit_changed_jobs(
    without: Fork,
    changed: Fork,
    outcomes: Iterable[RequestOutcome],
    queued: Mapping[Ref, Submission | None],
    server: PodDryRun | None,
    may_submit: Callable[[], bool],
) -> Iterator[Submission]:
    """Simulate the controller of each applied job, in order, reusing any Submission in `queued`."""
    for ref, written in job_manifests_among(outcomes).items():
        if submission := queued.get(ref):
            yield submission
        elif may_submit():
            yield submit_job(without, changed, ref, written=written, server=server)
        else:
            yield Submission.skipped(ref)


def job_manifests_among(outcomes: Iterable[RequestOutcome]) -> dict[Ref, Mapping[str, Any] | None]:
    """Return the manifest of each job in `outcomes`, as its user wrote it; None if it is deleted."""
    return {
        Ref.parse(f"{one.kind.name}/{one.key}"): one.object
        for one in outcomes
        if one.kind is not CONFIGURATION and is_job_kind(one.kind.qualified_name)
    }


def count_missing_pods(cluster: Cluster, applied: Iterable[RequestOutcome]) -> int:
    """Count the Pods that the `applied` jobs lack."""
    cases = (Case(cluster, cluster.state, cluster.clock.now(), ref) for ref in job_manifests_among(applied))
    return sum(role.number for case in cases for role in case.job.missing)


def resubmit_blocked_jobs(
    without: Fork,
    changed: Fork,
    outcomes: Sequence[RequestOutcome],
    queued: Container[Ref],
    late: Callable[[], bool],
) -> Iterator[Submission]:
    """Resubmit existing jobs that could not create Pods, where the change may have freed quota."""
    readers = readers_in(changed.state)
    read = [
        each
        for each in outcomes
        if each.object is not None and read_only_kind_of_manifest(each.object, readers)
    ]
    changed_jobs = job_manifests_among(read)
    places = {
        ref.namespace
        for each in read
        if (ref := Ref.parse(f"{each.kind.name}/{each.key}")) not in changed_jobs
    }
    places.update(each.key.partition("/")[0] for each in outcomes if each.object is None and "/" in each.key)
    for namespace in [""] if "" in places else sorted(places):
        for ref in all_jobs(without.cluster, without.state, namespace or None):
            if late():
                return
            before = case_in_fork(without, ref)
            if (
                ref not in changed_jobs
                and ref not in queued
                and before.job.missing
                and case_in_fork(changed, ref).job.missing  # else the change has deleted it
                and _blocks_pod_creation(findings_of(before))
            ):
                yield submit_job(without, changed, ref)


def submit_job(
    without: Fork,
    fork: Fork,
    ref: Ref,
    queue: KueueAdmissionDecision | None = None,
    *,
    written: Mapping[str, Any] | None = None,
    server: PodDryRun | None = None,
) -> Submission:
    """Create a job's Pods in the fork as its controller would, unless a check or Kueue blocks it.

    `written` is the user's untrimmed manifest. `server` admits the Pods of such a job.
    """
    if fork.state.observed is None:
        _serve_schedulers_of_job(fork, ref)
    case = with_case_before_change(without, case_in_fork(fork, ref))
    roles, needed = _wanted_pods(case, queue)
    findings = list(filter(needs_change_or_is_unknown, findings_of(case)))
    submission = Submission(ref, findings, needed, "", assumed=tuple(job_assumption_sentences(case, written)))

    if queue is not None:
        submission = _with_kueue_decision(submission, case, queue, written)
    if submission.is_blocked_before_scheduling:
        return submission

    admitted = _admit_pods(case, roles, written, server)
    if admitted.refusals:
        return submission._replace(findings=admitted.refusals, dry_run=admitted)

    case = dataclasses.replace(case, has_passed_dry_run=admitted.has_verdict)
    controller = JobController(case.trial(), case.job, (queue.placings if queue else None) or {})
    created = check_created_objects(case, controller.create_objects(admitted.roles, needed, written))
    _append_to_fork(fork, case, created.events)

    unchecked = unchecked_job_clauses(case, case_in_fork(fork, ref), written, is_queued=queue is not None)
    return submission._replace(
        findings=_merge_findings(submission.findings, admitted, created),
        not_judged=_describe_doubts(case, written or {}, (created.doubt, admitted.doubt, *unchecked)),
        blocked=created.blocked,
        dry_run=admitted,
        has_passed_dry_run=admitted.has_verdict,
        created_pods=frozenset(each.key for each in created.events if isinstance(each, PodAdded)),
    )


def _wanted_pods(case: Case, queue: KueueAdmissionDecision | None) -> tuple[Sequence[PodRole], int]:
    """Return the roles of the Pods to create, and how many Pods the job needs on nodes."""
    if queue is not None and queue.overrides_checks:
        return queue.roles, queue.needed
    job = case.job
    if job.pods:
        return job.missing, job.needed or 0
    facts = job.parts[0].facts if job.parts else None
    if facts is None:
        return job.missing, sum(role.number for role in job.missing)
    return facts.roles, facts.minimum or sum(role.number for role in facts.roles)


def _with_kueue_decision(
    submission: Submission, case: Case, queue: KueueAdmissionDecision, written: Mapping[str, Any] | None
) -> Submission:
    other_stages = [each for each in submission.findings if each.stage is not Stage.QUEUE]
    if queue.overrides_checks:
        submission = submission._replace(findings=other_stages)
    if queue.admits:
        return submission
    if may_fit_across_flavors(case, submission.findings, written):
        doubt = "no flavor has quota for all its Pods, but Kueue admits them one by one"
        return submission._replace(findings=other_stages, not_judged=doubt, is_queued=True)
    doubts = [queue.doubt]
    if queue.doubt:
        coming = (each for each in other_stages if each.code == Code.SCHEDULING_NODE_COMING)
        doubts += (Audience(case.ref.namespace).render(each.summary) for each in coming)
    return submission._replace(not_judged="; ".join(doubts), is_queued=True)


def _admit_pods(
    case: Case, roles: Sequence[PodRole], written: Mapping[str, Any] | None, server: PodDryRun | None
) -> AdmittedPods:
    reader = case.job.parts[0].reader if case.job.parts else None
    roles = _restore_templates(roles, written, reader, with_spec=server is not None)
    return admit_pods_in_dry_run(server, case, roles) if server and written else AdmittedPods(roles)


def _append_to_fork(fork: Fork, case: Case, events: Sequence[Payload]) -> None:
    if events:
        keep_ownership_indexes(fork.state, case.makers)
        fork.cluster.append(events, actor=USER)


def _merge_findings(
    before: Sequence[Finding], admitted: AdmittedPods, created: CheckedObjects
) -> list[Finding]:
    """Return each finding once. A refusal of the job's real Pods replaces the look ahead at scheduling."""
    findings = [each for each in before if RULES_OF_GROUPS not in each.not_judged]  # its groups exist now
    findings += (each for each in admitted.open_findings if each not in findings)
    if created.blocked is not None:
        findings = [each for each in findings if each.stage is not Stage.SCHEDULING]
    findings += (each for each in created.findings if each not in findings)
    return findings


def _describe_doubts(case: Case, written: Mapping[str, Any], about_pods: Iterable[str]) -> str:
    doubts = (
        *describe_possible_mistakes(written, readers_in(case.state)),
        *operator_doubts(written),
        *about_pods,
    )
    return "; ".join(islice(dict.fromkeys(filter(None, doubts)), _MAX_DOUBTS))


def _serve_schedulers_of_job(fork: Fork, ref: Ref) -> None:
    """Let a simulated cluster take `schedulerName: ganger` before the job's first Pod exists."""
    batch = fork.cluster.new_batch()
    for role in case_in_fork(fork, ref).job.missing:
        batch.serve_scheduler(ManifestSection(role.template or {}).at("spec").fields.get("schedulerName"))
    if batch.payloads:
        fork.cluster.append(batch.payloads, actor=USER)


def _restore_templates(
    roles: Sequence[PodRole], written: Mapping[str, Any] | None, reader: JobReader | None, *, with_spec: bool
) -> Sequence[PodRole]:
    """Return `roles` with the user's Pod template metadata, since the log drops queue annotations.

    Webhooks also read the whole spec. It can have secrets, so only a dry run gets it.
    """
    if written is None or reader is None:
        return roles
    whole = {each.name.lower(): each.template for each in read_job_facts(reader, written).roles}
    return [
        role._replace(
            template=template if with_spec else {**role.template, "metadata": template.get("metadata")}
        )
        if role.template and (template := whole.get(role.name.lower()))
        else role
        for role in roles
    ]


def _role_without_bound_pod(pods: Sequence[Pod]) -> str:
    """Return a role of which no new Pod has a node. A minimum does not say that a job can do without it."""
    roles = [(dict(pod.labels).get(MADE_FOR_ROLE), pod.bound_to is not None) for pod in pods]
    if any(role is None for role, _ in roles):
        return ""  # the job has older Pods
    return next((role for role, _ in dict.fromkeys(roles) if role and (role, True) not in set(roles)), "")


def _blocks_pod_creation(findings: Iterable[Finding]) -> bool:
    return any(each.needs_change and each.stage in _STAGES_BEFORE_PODS for each in findings)
