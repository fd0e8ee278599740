"""Simulates the admission of a change's new jobs and single Pods in an observed cluster.

Its API server completes or refuses the Pods, Kueue's webhooks put them into a queue, and groups are made.
"""

import dataclasses
from collections.abc import Callable, Container, Iterator, Sequence
from functools import cached_property
from typing import Final

from ganger.domain.events import PersistentVolumeClaimAdded, PersistentVolumeClaimDeleted, PodAdded
from ganger.domain.events.envelope import USER
from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.edits import Manifest, PutObject
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.interpreting.workloads.controllers import kueue
from ganger.interpreting.workloads.creation.added_tolerations import describe_added_tolerations
from ganger.interpreting.workloads.creation.claim_limits import refused_claims
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.reader import JobPart, PodRole
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.jobs.unchecked_fields import unchecked_clauses, unchecked_fields_of_pod
from ganger.interpreting.workloads.queues.kueue.reading import has_cluster_queues
from ganger.interpreting.workloads.validation.manifest_faults import raise_if_invalid
from ganger.trial.as_observed import observed_events_for
from ganger.trial.editing import events_for_read_only_edit
from ganger.trial.job_removal import pod_deleted_event
from ganger.trial.job_submission import CreatedObjects, create_pods_with_gang
from ganger.trial.planned_claims import PlannedClaims
from ganger.trial.trial import Trial
from ganger.whatif.forking.forks import Fork
from ganger.whatif.kueue_cycles import case_in_fork
from ganger.whatif.submissions import Submission
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from ganger.why.checks.submitted_job import (
    CheckedObjects,
    check_created_objects,
    findings_at_stages,
    needs_change_or_is_unknown,
)
from ganger.why.submitted.unchecked import unchecked_queue_clauses
from ganger.worker.batch import RequestOutcome

MAX_SINGLE_PODS: Final = 100
"""Only so many single Pods of a change are judged one by one."""


def admit_new_objects(
    without: Fork,
    changed: Fork,
    outcomes: Sequence[RequestOutcome],
    accepted: Container[str],
    may_submit: Callable[[], bool],
) -> list[Submission]:
    """Simulate admission of new jobs and Pods; return a Submission per bare Pod. May raise BadRequest.

    The objects whose subjects are `accepted` have passed the real admission in a dry run.
    """
    claims = {one.key: one.object for one in outcomes if one.kind is PERSISTENT_VOLUME_CLAIM and one.object}
    for key, refusals in refused_claims(without.state, changed.state, list(claims)):
        raise_if_invalid({**claims[key], "kind": PERSISTENT_VOLUME_CLAIM.name}, refusals)
    if changed.state.observed is None:
        return []

    def passed_dry_run(ref: Ref) -> bool:  # a dry run does not see a default queue among the manifests
        had, has = (kueue.has_default_queue(each.state, ref.namespace) for each in (without, changed))
        return ref.subject in accepted and had >= has

    new = [each for each in outcomes if each.change == "created" and each.object is not None]
    for each in new:
        if each.kind.qualified_name in readers_in(changed.state):
            _apply_kueue_webhook(changed, each, passed_dry_run(Ref.parse(f"{each.kind.name}/{each.key}")))
    records = (changed.state.pods.get(each.key) for each in new if each.kind is POD)
    manifests = (changed.cluster.manifest_at(pod.manifest) for pod in records if pod and pod.node is None)
    pods = [_with_pod_type_meta(each) for each in manifests if not each["metadata"].get("ownerReferences")]
    if checked := [changed.state.pods[_pod_ref(pod).key] for pod in pods[:MAX_SINGLE_PODS]]:
        # They come again, in turn.
        changed.cluster.append([pod_deleted_event(each) for each in checked], actor=USER)
    gated: list[Manifest] = []
    members: list[Ref] = []
    submissions = [
        _admit_pod(without, changed, pod, gated.append, members.append, passed_dry_run(_pod_ref(pod)))
        if may_submit()
        else Submission.skipped(_pod_ref(pod))
        for pod in pods[:MAX_SINGLE_PODS]
    ]
    of_gangs = _check_whole_gangs(changed, members)
    submissions = [_with_result_of_gang(each, of_gangs.get(each.ref)) for each in submissions]
    doubts = {
        Ref.parse(f"{POD.name}/{each.key}"): clause
        for each in new
        if each.kind is POD
        for clause in unchecked_clauses(unchecked_fields_of_pod(each.object))[:1]
    } | dict(_add_gated_pods_and_workloads(changed, gated))
    return [
        *(each._replace(not_judged=doubts.get(each.ref, each.not_judged)) for each in submissions),
        *(
            Submission(_pod_ref(pod), (), 1, f"only {MAX_SINGLE_PODS} single Pods are checked")
            for pod in pods[MAX_SINGLE_PODS:]
        ),
    ]


def _apply_kueue_webhook(fork: Fork, job: RequestOutcome, has_passed: bool) -> None:
    """Add Kueue's queue labels to the job. Raises BadRequest if the webhook would refuse it."""
    reader, state = readers_in(fork.state)[job.kind.qualified_name], fork.state
    declared = reader.declared
    stored = state.read_objects[declared.name][job.key]
    written = job.object or {}
    labelled = kueue.with_queue_labels(
        state, stored.manifest, written, readers_in(state), has_passed=has_passed
    )
    if labelled is not None:
        edit = events_for_read_only_edit(
            state, fork.cluster.manifests_at, declared, PutObject(labelled), stored.uid
        )
        fork.cluster.append(edit, actor=USER)
    if has_cluster_queues(state) and not has_passed:
        raise_if_invalid(
            stored.manifest,
            reader.kueue_webhook_errors(written, kueue.queue_name_of(labelled or stored.manifest)),
        )


def _admit_pod(
    without: Fork,
    fork: Fork,
    written: Manifest,
    gate: Callable[[Manifest], None],
    defer: Callable[[Ref], None],
    has_passed: bool,
) -> Submission:
    """Simulate a bare Pod's admission, and add it to the fork, or pass it to `gate` if Kueue gates it.

    `defer` gets a Pod that names a gang of Volcano or KAI, whose other members may be yet to come.
    After a server dry run (`has_passed`), only ResourceQuotas are checked: that run ignored the other new
    Pods.
    """
    ref, state = _pod_ref(written), fork.state
    assumed = () if has_passed else describe_added_tolerations(state, written["spec"])
    case = _UncreatedPodCase.from_manifest(
        fork, ref, written, original=_UncreatedPodCase.from_manifest(without, ref, written)
    )
    if refusals := [
        each
        for each in _creation_refusals(case)
        if not has_passed or each.code == Code.CREATION_QUOTA_EXCEEDED
    ]:
        return Submission(ref, refusals, 1, "", assumed=assumed)
    pod = written if has_passed else template_as_created(state, ref.namespace, written)
    if not has_passed and (labelled := kueue.with_queue_labels(state, pod, pod, {})) is not None:
        pod, assumed = labelled, (*kueue.describe_assumed_labels(labelled, pod), *assumed)
    if kueue.queue_name_of(pod) and has_cluster_queues(state):
        gate(kueue.with_admission_gate(pod))
        return Submission(ref, (), 1, "", assumed=assumed)
    objects = create_pods_with_gang(case.trial(), pod, [pod], 1)
    if objects.has_gang_queue and _joins_existing_group(fork, objects):
        defer(ref)
        objects = objects._replace(has_gang_queue=False)
    created = check_created_objects(case, objects)
    findings = created.findings
    if created.blocked is None:
        planned = PlannedClaims(case.trial(), ref.namespace, pod["spec"]).events_for_pod(
            pod["metadata"], pod["spec"], None
        )
        claims = [
            each
            for each in planned
            if isinstance(each, PersistentVolumeClaimAdded | PersistentVolumeClaimDeleted)
        ]
        fork.cluster.append([*claims, *created.events], actor=USER)  # the next Pod finds their quota used
        findings = findings or [
            each for each in findings_of(case_in_fork(fork, ref)) if _may_block_at_scheduling(each)
        ]
    after = created.blocked or case_in_fork(fork, ref)
    of_queues = unchecked_queue_clauses(after, pod, kueue.queue_name_of(pod), is_queued=False)
    doubt = created.doubt or next(of_queues, "")
    return Submission(
        ref, findings, 1, doubt, assumed=assumed, blocked=created.blocked, has_passed_dry_run=has_passed
    )


def _joins_existing_group(fork: Fork, objects: CreatedObjects) -> bool:
    return any(isinstance(each, PodAdded) and each.group in fork.state.groups for each in objects.steps[-1])


def _check_whole_gangs(fork: Fork, members: Sequence[Ref]) -> dict[Ref, CheckedObjects]:
    """Return what Volcano or KAI makes of each new member. The blocked members leave the fork."""
    if not members:
        return {}
    state = fork.state.fork(share_pods=False)  # the Case of a blocked member must keep its Pods
    cases = (dataclasses.replace(case_in_fork(fork, ref), state=state) for ref in members)
    nothing_more = CreatedObjects([[]], has_gang_queue=True)
    checked = {case.ref: check_created_objects(case, nothing_more) for case in cases}
    if blocked := [fork.state.pods[ref.key] for ref in members if checked[ref].blocked is not None]:
        fork.cluster.append([pod_deleted_event(pod) for pod in blocked], actor=USER)
    return checked


def _with_result_of_gang(submission: Submission, gang: CheckedObjects | None) -> Submission:
    return submission if gang is None else submission._replace(findings=gang.findings, blocked=gang.blocked)


def _may_block_at_scheduling(finding: Finding) -> bool:
    """Return True if `finding` can apply even to a Pod that gets a node in a fork."""
    return finding.stage is Stage.SCHEDULING and needs_change_or_is_unknown(finding)


def _add_gated_pods_and_workloads(fork: Fork, gated: Sequence[Manifest]) -> Iterator[tuple[Ref, str]]:
    """Add Kueue-gated Pods and their Workloads; yield (Pod, reason) where no Workload can be built."""
    groups: dict[tuple[str, str], list[Manifest]] = {}
    for pod in gated:
        ref = _pod_ref(pod)
        groups.setdefault((ref.namespace, kueue.pod_group_name_of(pod) or ref.key), []).append(pod)
    for turn, pods in enumerate(groups.values(), 1):  # the times of objects have whole seconds
        try:
            workload = kueue.build_workload(fork.state, pods, fork.clock.now() + turn * SECOND)
        except ValueError as error:
            yield from ((_pod_ref(pod), str(error)) for pod in pods)
        else:
            trial = Trial(fork.cluster, fork.state, fork.clock.now())
            fork.cluster.append(observed_events_for(trial, [workload, *pods]), actor=USER)


@dataclasses.dataclass(frozen=True)
class _UncreatedPodCase(Case):
    """A Pod that does not exist yet, seen as a job that lacks this one Pod."""

    written: Manifest = dataclasses.field(default_factory=dict)

    @classmethod
    def from_manifest(
        cls, fork: Fork, ref: Ref, written: Manifest, original: Case | None = None
    ) -> _UncreatedPodCase:
        forked_at = fork.branch.base.position
        return cls(
            fork.cluster,
            fork.state,
            fork.clock.now(),
            ref,
            forked_at=forked_at,
            original=original,
            written=written,
        )

    @cached_property
    def job(self) -> JobView:
        role = PodRole("main", 1, self.written)
        return JobView(self.ref, (JobPart(self.ref, ""),), wanted=1, needed=1, missing=(role,))

    @cached_property
    def record(self) -> None:
        return None


def _creation_refusals(case: Case) -> list[Finding]:
    return [each for each in findings_at_stages(case, Stage.CREATION) if each.needs_change]


def _with_pod_type_meta(manifest: Manifest) -> Manifest:
    return {**manifest, "apiVersion": POD.api_version, "kind": POD.name}


def _pod_ref(pod: Manifest) -> Ref:
    return Ref(POD.name, pod["metadata"]["namespace"], pod["metadata"]["name"])
