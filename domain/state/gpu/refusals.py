"""The record of nodes that have refused a job. A refusal counts against a node only for that job."""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.messages import binding_refused_text
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import ChangeKind, Entity, LastOutcome
from ganger.domain.state.conditions import set_failed_binding_condition, was_binding_refused
from ganger.domain.state.gpu import node_closures
from ganger.domain.state.gpu.job_records import carried_over_wait, job_subject_of, job_subject_of_entity
from ganger.domain.state.gpu.policy_state import LONGEST_BACKOFF_US, NodeRefusal, namespace_of_job
from ganger.domain.state.state import State

_MAX_REFUSALS_BLAMED_ON_NODES: Final = 3
_FIRST_SKIP_OF_BINDING_US: Final = 2 * SECOND
_FIRST_SKIP_OF_KUBELET_US: Final = 60 * SECOND
"""A rejection by the kubelet costs more than a refused binding: it fails the Pod."""
_RETENTION_US: Final = 3600 * SECOND
"""For a job without Pods. Its controller waits up to 10 minutes before it replaces them."""


def nodes_with_refused_binding(refusals: Iterable[NodeRefusal]) -> set[str]:
    return {each.node for each in refusals if each.reason == ev.BINDING_REFUSED}


def is_refused_on_several_nodes(refusals: Iterable[NodeRefusal]) -> bool:
    """Whether the API server has refused bindings to several nodes. Then it may refuse any node."""
    return len(nodes_with_refused_binding(refusals)) > 1


def apply_node_refused(state: State, refused: ev.NodeRefused, position: int, at: int) -> None:
    pod = state.pods.get(refused.pod)
    if pod is None or pod.uid != refused.uid:
        raise CorruptLog(f"there is no Pod {refused.pod} with uid {refused.uid}")
    if state.policy is None:
        return
    setbacks, job = state.gpu.setbacks, job_subject_of(state, pod)
    _drop_refusals_of_ended_jobs(state, at)
    before = setbacks.refusals.get(job, ())
    # 1. The job remembers the node. The Pods of one attempt count as one refusal.
    last = next((each for each in before if each.node == refused.node), None)
    if last is None or _was_placed_after(pod, last, at):
        others = [each for each in before if each is not last]
        setbacks.refusals[job] = (*others, _build_refusal(state, job, last, refused, at))
    # 2. If the Pod is pending again, its next attempt follows.
    if (entity := state.entity_of(pod)) is not None:
        pause = setbacks.preemptions.get(entity.name)
        if pause and not pause.times and not before:  # if its first nodes refuse it, it chooses other victims
            del setbacks.preemptions[entity.name]
        if not was_binding_refused(pod):  # the dry run of a preemptor counts as a failed binding
            message = binding_refused_text(pod.key, refused.node, refused.message)
            set_failed_binding_condition(state, pod, message, position, at)
        _requeue_with_backoff(state, entity, setbacks.refusals[job], position, at)
    # 3. Device errors count against the node itself.
    if refused.reason == node_closures.DEVICE_ERROR and pod.spec.extended and refused.node in state.nodes:
        node_closures.record_device_error(state, refused.node, job, at)
    state.queue.record_change(ChangeKind.FREED, position)  # capacity that was kept on that node moves


def _requeue_with_backoff(
    state: State, entity: Entity, refusals: Sequence[NodeRefusal], position: int, at: int
) -> None:
    """Requeue an entity that a node has refused, with one more second of backoff per refusal.

    Only the last node's refusals count, unless so many nodes have refused that the job itself is at fault.
    """
    is_at_fault = len(refusals) > _MAX_REFUSALS_BLAMED_ON_NODES
    if entity.verdict is LastOutcome.ERROR and not is_at_fault:  # the failed binding has reset its wait
        newest = max(state.pending_pods_of(entity), key=lambda pod: pod.created_us)
        entity.timestamp = min(entity.timestamp, newest.created_us - carried_over_wait(state, entity, newest))
    times = sum(each.times for each in refusals) if is_at_fault else refusals[-1].times
    entity.verdict, entity.changed = LastOutcome.ERROR, position
    backoff = min(max(times - 1, 0 if entity.is_short else 1) * SECOND, LONGEST_BACKOFF_US)
    entity.due_us = max(entity.due_us, at + backoff)
    state.queue.put(entity)


def _build_refusal(
    state: State, job: str, last: NodeRefusal | None, refused: ev.NodeRefused, at: int
) -> NodeRefusal:
    """Build the record that makes a job skip a node that has refused its Pod.

    The skip lasts as long as the node has been refusing so far. Refusals of other jobs in the namespace count
    too if the reason is the same, so that not every queued job has to fail there first.
    """
    namespace, root = namespace_of_job(job), state.group_of(job)
    of_jobs = (
        some for name, some in state.gpu.setbacks.refusals.items() if namespace_of_job(name) == namespace
    )
    skips = (one for some in of_jobs for one in some if at < one.until_us and one.reason == refused.reason)
    earlier = [each.since_us for each in (last, *skips) if each is not None and each.node == refused.node]
    since = min(earlier, default=at)
    first = _FIRST_SKIP_OF_BINDING_US if refused.reason == ev.BINDING_REFUSED else _FIRST_SKIP_OF_KUBELET_US
    return NodeRefusal(
        refused.node,
        refused.pod,
        refused.reason,
        times=1 if last is None else last.times + 1,
        at_us=at,
        until_us=at + (max(first, at - since) if earlier else 0),
        since_us=since,
        was_late=root is not None and root.min_count > 1 and state.has_bound_pods(root),
        message=refused.message,
    )


def _was_placed_after(pod: Pod, refusal: NodeRefusal, at: int) -> bool:
    placed = at if pod.node is None or pod.condition is None else pod.condition.since
    return placed > refusal.at_us


def _drop_refusals_of_ended_jobs(state: State, at: int) -> None:
    refusals = state.gpu.setbacks.refusals
    if old := {job for job, found in refusals.items() if found[-1].at_us + _RETENTION_US < at}:
        for job in old - {job_subject_of(state, pod) for pod in state.pods.values() if not pod.terminal}:
            del refusals[job]


def drop_outdated_refusals(state: State, pod: Pod, *, is_admitted: bool) -> None:
    """Forget that a node refused a job once it admits the job's Pod, or the refused Pod is deleted.

    A deletion clears only refused bindings, not rejections by the kubelet.
    """
    if refusals := state.gpu.setbacks.refusals.get(job := job_subject_of(state, pod)):
        left = (
            each
            for each in refusals
            if not (is_admitted and each.node == pod.node and _was_placed_after(pod, each, 0))
            and (pod.key in state.pods or (each.pod, each.reason) != (pod.key, ev.BINDING_REFUSED))
        )
        _store_refusals(state, job, tuple(left))


def stop_skipping_node(state: State, node: str, position: int, at: int, *, forgets: bool) -> None:
    """Let jobs retry a node that may have been repaired. With `forgets`, erase its refusals too."""
    refusals = state.gpu.setbacks.refusals
    jobs = dict.fromkeys(job for job, found in refusals.items() if any(each.node == node for each in found))
    for job in jobs:
        left = (
            replace(each, until_us=min(each.until_us, at)) if each.node == node else each
            for each in refusals[job]
            if not (forgets and each.node == node)
        )
        _store_refusals(state, job, tuple(left))
    for entity in list(state.queue.entities.values()) if jobs and forgets else ():
        if job_subject_of_entity(state, entity) in jobs:
            entity.due_us, entity.changed = min(entity.due_us, at), position
            state.queue.put(entity)


def _store_refusals(state: State, job: str, refusals: tuple[NodeRefusal, ...]) -> None:
    if refusals:
        state.gpu.setbacks.refusals[job] = refusals
    else:
        del state.gpu.setbacks.refusals[job]
