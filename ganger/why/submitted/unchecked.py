"""What `whatif` assumed of a submitted job, and what it did not check."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import first_few
from ganger.domain.objects import Pod
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.workloads.controllers.gangs import queue_names_of_job
from ganger.interpreting.workloads.controllers.kueue import (
    describe_assumed_labels,
    has_several_workloads,
    queue_name_of,
)
from ganger.interpreting.workloads.controllers.named_queues import named_queues
from ganger.interpreting.workloads.controllers.scale_up import count_pods_without_room
from ganger.interpreting.workloads.controllers.unlisted_capacity import (
    extender_resources,
    unlimited_resource_edits,
)
from ganger.interpreting.workloads.creation.added_tolerations import describe_added_tolerations
from ganger.interpreting.workloads.gang_systems.kueue import Kueue
from ganger.interpreting.workloads.gang_systems.registry import adapter_for_scheduler
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.ownership import pods_and_groups_in
from ganger.interpreting.workloads.jobs.pods_of_jobs import simulated_owner_reference
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.interpreting.workloads.queues.kueue.reading import QUEUE_LABEL
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.common.pod_faults import needed_pod_count
from ganger.why.checks.runner import findings_of
from ganger.why.checks.scheduling.autoscaler_outlook import is_lack_of_nodes
from ganger.why.checks.scheduling.unplaced_pods import unplaced_pods

_OS_LABEL: Final = "kubernetes.io/os"
_UNREAD_GANG: Final = (
    "Its new Pods are assumed to be scheduled one by one, without preemption, because ganger does not "
    "simulate this way of declaring a gang. A gang gets no nodes until its minimum fits."
)


def job_assumption_sentences(case: Case, written: Mapping[str, Any] | None) -> Iterator[str]:
    if written is not None:
        yield from describe_assumed_labels(_job_manifest(case), written)
    for part in case.job.parts[:1]:
        yield from part.facts.assumed if part.facts else ()
        if part.facts and part.facts.may_be_unread_gang:
            yield _UNREAD_GANG
    specs = ((role.template or {}).get("spec") or {} for role in case.job.missing)
    yield from dict.fromkeys(
        sentence for spec in specs for sentence in describe_added_tolerations(case.state, spec)
    )


def unchecked_job_clauses(
    case: Case, with_pods: Case, written: Mapping[str, Any] | None, *, is_queued: bool
) -> Iterator[str]:
    """Yield a clause for each possible blocker of the job that the simulation did not check."""
    if not case.job.parts:
        return
    top = case.job.parts[0]
    stored = _job_manifest(case)
    yield from unchecked_queue_clauses(
        with_pods, {**stored, **(written or {})}, queue_name_of(stored), is_queued=is_queued
    )
    for role in () if is_queued or queue_name_of(stored) else case.job.missing:
        for gate in ManifestSection(role.template or {}).at("spec").items_of("schedulingGates"):
            if gate.text("name").startswith(Kueue.gate):
                yield f"its Pods have the scheduling gate {gate.text('name')}, but it names no queue"
    for spec in (ManifestSection(role.template or {}).at("spec") for role in case.job.missing):
        if (system := spec.at("os").text("name")) not in (
            "",
            "linux",
            spec.at("nodeSelector").text(_OS_LABEL),
        ):
            yield f"its Pods need the OS {system}, which a scheduler ignores, and do not select {_OS_LABEL}"
    if (facts := top.facts) is None:
        return
    if top.problem:
        yield top.problem
    if facts.joins and all(each.foreign for each in case.job.groups):
        yield f"it joins Workload {facts.joins.workload}, which was not read"
    if facts.manager:
        yield f"{facts.manager} manages it, so its usual controller creates no Pods"
    yield from (*facts.unchecked, *facts.excess_minimum_clauses)
    if written and top.reader:
        yield from top.reader.possible_mistakes(written)


def describe_unread_gang(case: Case) -> str:
    """Return a doubt if some Pods of the job have no node, and a gang that ganger does not read may start.

    Its minimum may be no more than the Pods that fit. And it may preempt, which its Pods did not do here.
    """
    job = case.job
    facts = job.parts[0].facts if job.parts else None
    if facts is None or not facts.may_be_unread_gang or not job.pending:
        return ""
    schedulers = {pod.spec.scheduler for pod in job.pending}
    if any(system and system.has_queues for system in map(adapter_for_scheduler, schedulers)):
        return ""  # the gang is one of Volcano or KAI, and was simulated
    if job.bound:
        return f"only {len(job.bound)} of its Pods can be placed, and ganger does not read its minimum"
    priority = max(pod.spec.priority for pod in job.pending)
    if any(
        pod.bound_to and not pod.terminal and pod.spec.priority < priority for pod in case.state.pods.values()
    ):
        return "it would have to preempt other Pods, and ganger does not read which of its Pods are a gang"
    return ""


def describe_applied_copy(case: Case) -> str:
    """Return a doubt if the job waits, and `ganger apply` has made running Pods of it in this cluster.

    A simulated cluster does not store the job, so the submitted job is a second one.
    """
    if case.state.observed is not None or not case.job.pending or not (manifest := _job_manifest(case)):
        return ""
    uid = simulated_owner_reference(manifest)["uid"]
    records = pods_and_groups_in(case.state, case.ref.namespace)
    running = [each for each in records if isinstance(each, Pod) and each.bound_to and is_active(each)]
    if not any(
        owner.uid == uid for _, made in case.makers.pair_with_owners(running) for owner in made.owners
    ):
        return ""
    return "it does not fit beside its Pods that are already running (add --delete-file to replace them)"


def unchecked_queue_clauses(
    case: Case, written: Mapping[str, Any], of_kueue: str, *, is_queued: bool
) -> Iterator[str]:
    """Yield a clause for each queue that the job names but whose admission was not simulated."""
    if of_kueue and not is_queued:
        yield f"no ClusterQueue was read, so it is not known whether Kueue admits it to {of_kueue}"
    for one in named_queues(written):
        if not (of_kueue if one.key == QUEUE_LABEL else one.name in queue_names_of_job(case.state, case.job)):
            yield f"it names the queue {one.name} in {one.path}, and that queue was not checked"


def may_fit_across_flavors(
    case: Case, findings: Iterable[Finding], written: Mapping[str, Any] | None
) -> bool:
    """Return True if a quota refusal may be wrong, as Kueue can split the job's Pods across flavors."""
    is_in_parts = has_several_workloads(_job_manifest(case), written or _job_manifest(case))
    if not is_in_parts or (case.job.wanted or 0) < 2 or (queued := queued_workload(case)) is None:
        return False
    has_several = queued.queue is not None and any(len(each.flavors) > 1 for each in queued.queue.groups)
    return has_several and any(each.code == Code.QUEUE_QUOTA_EXCEEDED for each in findings)


def adjust_for_extender(case: Case, findings: Sequence[Finding]) -> tuple[Sequence[Finding], str]:
    """Return updated findings, and a caveat if a scheduler extender may provide what the job lacks."""
    state, causes = case.state, [each for each in findings if each.needs_change]
    are_lacks = (is_lack_of_nodes(one) or one.has(Trait.MAY_NEED_EXTENDER) for one in causes)
    if state.observed is None or not causes or not all(are_lacks):
        return findings, ""
    pods = [pod for each in unplaced_pods(case) for pod in each.pods]
    if not (
        hidden := extender_resources(state, {name for pod in pods for name, _ in pod.spec.shape.requests})
    ):
        return findings, ""
    spare = len(pods) + len(case.job.bound) - (needed_pod_count(case.job) or len(pods) + len(case.job.bound))
    if not count_pods_without_room(
        state, (_shape_without_resources(pod.spec.shape, hidden) for pod in pods), spare
    ):
        return findings, f"a scheduler extender seems to manage {first_few(hidden)}, which no node lists"
    other_lacks = (
        each
        for each in findings_of(with_ample_extender_resources(case))
        if each.needs_change or each.leaves_placement_open
    )
    return [*(list(other_lacks) or causes), *(each for each in findings if not each.needs_change)], ""


def with_ample_extender_resources(case: Case) -> Case:
    """Return `case` with unlimited extender-managed resources on the nodes, so these are no cause."""
    asked = {name for each in unplaced_pods(case) for pod in each.pods for name, _ in pod.spec.shape.requests}
    if case.state.observed is None or not (hidden := extender_resources(case.state, asked)):
        return case
    return case.after_edits(unlimited_resource_edits(case.state, hidden)) or case


def _shape_without_resources(shape: PodShape, resources: Container[str]) -> PodShape:
    return replace(shape, requests=tuple(each for each in shape.requests if each[0] not in resources))


def _job_manifest(case: Case) -> Mapping[str, Any]:
    """Return the object of the job; an empty one for a single Pod."""
    return (case.job.parts[0].manifest if case.job.parts else None) or {}
