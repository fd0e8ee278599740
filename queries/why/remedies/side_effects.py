"""Who else gains or loses by a remedy, by its edits and the result of its test. Nothing more is run."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.counterfactuals.protected_pods import SERVICES, ProtectedPods
from ganger.domain.findings.edits import DeleteObject
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref, few_of
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.taint_meanings import may_be_tolerated
from ganger.domain.kube.taints import PREFER_NO_SCHEDULE, tolerated
from ganger.domain.state.objects import Pod
from ganger.live.jobs.owners import owner_of
from ganger.live.jobs.viewing import view_of
from ganger.queries.lookup.jobs import job_of
from ganger.queries.why.case.case import SCHEDULED_KINDS, Case
from ganger.queries.why.case.job_gpus import loss_of
from ganger.queries.why.checks.awaited.examined import standstills_among
from ganger.queries.why.remedies.preemptors import has_preempted_it
from ganger.queries.why.trial.overdue_pods import is_overdue

_OPEN_NODES: Final = frozenset(("addNodes", "repairDevices", "uncordon", "untaint"))
"""Kinds of remedy that give all Pods the nodes in their `subjects`, or nodes like them."""


def with_side_effects(case: Case, remedy: Remedy) -> Remedy | None:
    """`remedy` with its `loses` and `gains`; None if it ends a Pod of the job itself, or a protected one.

    The job's own preemptor is never stopped. Where it will end by itself, the remedy is to wait for that.
    No remedy waits for a job that is at a standstill, or deletes a job whose Pods are all terminating.
    A test removes a deleted Pod at once, so it proves nothing if that Pod is stuck.
    """
    if remedy.kind == "waitForJobs" and _names_stalled_job(case, remedy):
        return None
    ended = _ended(case, remedy)
    is_forced = "delete" in remedy.kind.split("+")  # else it waits until they end by themselves
    if any(pod.deletion for pod in ended):
        if is_forced and any(all(pod.deletion for pod in pods) for pods in _by_job(case, ended).values()):
            return None
        if any(is_overdue(case.state, pod, case.now) for pod in ended):
            remedy = replace(remedy, proved=False)
    stopped = [pod for pod in ended if is_forced or pod.key in remedy.evicts]
    rooms = _rooms(case, remedy, stopped if is_forced else ())  # a preemptor takes the room itself
    if not ended and not rooms:
        return remedy
    own = case.ref if case.record is None else job_of(case.cluster, case.state, case.record)
    by_job = _by_job(case, stopped)
    if own in by_job or any(
        case.once(_protected).include(pods, are_idle=remedy.stops_no_work)
        for pods in _by_job(case, ended).values()
    ):
        return None
    if any(has_preempted_it(case, pods) for pods in by_job.values()):
        if remedy.kind != "delete" or remedy.evicts or any(job.kind in SERVICES for job in by_job):
            return None
        if _names_stalled_job(case, remedy):
            return None
        phrase = ("wait for the end of ", *few_of((Ref.of(each),) for each in remedy.subjects))
        return replace(remedy, kind="waitForJobs", phrase=phrase, commands=())
    members = {pod.key for pod in case.job.pods}
    waiting = (
        job_of(case.cluster, case.state, pod)
        for shape, pods in case.once(_refused).items()
        if any(_could_use(shape, *room) for room in rooms)
        for pod in pods
        if pod.key not in members
    )
    gains = {job.subject for job in waiting if job != own and job not in by_job} - set(remedy.subjects)
    loses = (loss_of(case, job.subject, pods) for job, pods in sorted(by_job.items()))
    return replace(remedy, loses=tuple(loses), gains=tuple(sorted(gains)))


def _names_stalled_job(case: Case, remedy: Remedy) -> bool:
    return bool(standstills_among(case, [Ref.of(each) for each in remedy.subjects]))


def _by_job(case: Case, pods: Iterable[Pod]) -> dict[Ref, list[Pod]]:
    by_job: dict[Ref, list[Pod]] = defaultdict(list)
    for pod in pods:
        by_job[job_of(case.cluster, case.state, pod)].append(pod)
    return by_job


def _protected(case: Case) -> ProtectedPods:
    from ganger.queries.why.case.planned_pods import planned

    plan = planned(case)
    return ProtectedPods(
        case.state, plan.pods, lambda pod: owner_of(plan.trial.manifest_at(pod.manifest)["metadata"])
    )


def _ended(case: Case, remedy: Remedy) -> list[Pod]:
    """The Pods on nodes that are preempted, deleted or waited for."""
    state, keys = case.state, list(remedy.evicts)
    for edit in remedy.edits:
        if not isinstance(edit, DeleteObject):
            continue
        if edit.kind == "Pod":
            keys.append(edit.key)
        elif edit.kind not in SCHEDULED_KINDS:
            job = Ref.of(f"{edit.kind.partition('.')[0]}/{edit.key}")
            keys += (pod.key for pod in view_of(state, case.manifests_at, job).pods)
    pods = (state.pods[key] for key in dict.fromkeys(keys) if key in state.pods)
    return [pod for pod in pods if pod.node is not None and not pod.terminal]


def _rooms(case: Case, remedy: Remedy, stopped: Sequence[Pod]) -> list[tuple[NodeFacts, Mapping[str, int]]]:
    """Each node on which the remedy makes room, and how much at most."""
    state = case.state
    freed: dict[str, Counter[str]] = defaultdict(Counter)
    for pod in stopped:
        freed[pod.node or ""].update({name: int(amount) for name, amount in pod.spec.shape.requests})
    if not _OPEN_NODES.isdisjoint(remedy.kind.split("+")):
        for ref in map(Ref.of, remedy.subjects):
            if ref.kind == "Node" and ref.name in state.node_records:
                has = state.nodes.facts(ref.name).allocatable
                freed[ref.name] = Counter({name: int(amount) for name, amount in has.items()})
    return [(state.nodes.facts(node), room) for node, room in freed.items() if node in state.node_records]


def _refused(case: Case) -> dict[PodShape, list[Pod]]:
    """The first Pod of all that waits for nodes, by its shape."""
    by_shape: dict[PodShape, list[Pod]] = defaultdict(list)
    for entity in case.state.queue.entities.values():
        pods: Iterator[Pod] = case.state.pending_of(entity)
        if entity.gate is None and (pod := next(pods, None)) is not None:
            by_shape[pod.spec.shape].append(pod)
    return by_shape


def _could_use(shape: PodShape, node: NodeFacts, room: Mapping[str, int]) -> bool:
    """By requests, nodeSelector and taints. A repaired or new node has no taint of a cordon or fault."""
    taints = filter(may_be_tolerated, node.taints)
    return (
        all(int(amount) <= room.get(name, 0) for name, amount in shape.requests)
        and all(node.labels.get(key) == value for key, value in shape.node_selector)
        and all(each.effect == PREFER_NO_SCHEDULE or tolerated(each, shape.tolerations) for each in taints)
    )
