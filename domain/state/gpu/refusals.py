"""The record of nodes that have refused a job: a binding has failed, or the kubelet has rejected a Pod.

After one refusal, the job tries that node last. After the next, it *skips* the node for a while. If the Pod
is pending again, the job also gets a *backoff* in the queue, in which it tries no node at all. A job avoids
only the nodes that have refused it (`scheduling/gpu/avoided_nodes`), and those that are closed
(`node_closures`).
"""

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
"""If more nodes refuse a job, the cause is likely its own, such as an admission policy for its namespace."""
_FIRST_SKIP_OF_BINDING_US: Final = 2 * SECOND
_FIRST_SKIP_OF_KUBELET_US: Final = 60 * SECOND
"""A rejection by the kubelet costs more than a refused binding: it fails the Pod."""
_RETENTION_US: Final = 3600 * SECOND
"""How long after its last refusal a job without Pods is forgotten. It must not be at once, since its
controller waits up to 10 minutes before it replaces the Pods."""


def nodes_with_refused_binding(refusals: Iterable[NodeRefusal]) -> set[str]:
    return {refusal.node for refusal in refusals if refusal.reason == ev.BINDING_REFUSED}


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
    last = next((refusal for refusal in before if refusal.node == refused.node), None)
    if last is None or _was_placed_after(pod, last, if_unknown=at):
        others = [refusal for refusal in before if refusal is not last]
        setbacks.refusals[job] = (*others, _build_refusal(state, job, last, refused, at))
    # 2. If the Pod is pending again, its next attempt follows.
    if (entity := state.entity_of(pod)) is not None:
        # A preemptor whose first nodes refuse it may choose other victims at once. That holds only for its
        # first refusal, and only before its first pause: else a refusing node would end the pauses.
        pause = setbacks.preemptions.get(entity.name)
        if pause is not None and not pause.times and not before:
            del setbacks.preemptions[entity.name]
        if not was_binding_refused(pod):  # the dry run of a preemptor counts as a failed binding
            message = binding_refused_text(pod.key, refused.node, refused.message)
            set_failed_binding_condition(state, pod, message, position, at)
        _requeue_with_backoff(state, entity, setbacks.refusals[job], position, at)
    # 3. Device errors count against the node itself. A Pod that requests no devices says nothing about them.
    if refused.reason == node_closures.DEVICE_ERROR and pod.spec.extended and refused.node in state.nodes:
        node_closures.record_device_error(state, refused.node, job, at)
    state.queue.record_change(ChangeKind.FREED, position)  # capacity that was kept on that node moves


def _requeue_with_backoff(
    state: State, entity: Entity, refusals: Sequence[NodeRefusal], position: int, at: int
) -> None:
    """Requeue an entity that a node has refused, with a second of backoff for each refusal after the first.

    Only the last node's refusals count, unless so many nodes have refused that the job itself is at fault.
    """
    is_at_fault = len(refusals) > _MAX_REFUSALS_BLAMED_ON_NODES
    if is_at_fault:
        times = sum(refusal.times for refusal in refusals)
    else:
        times = refusals[-1].times
        # A failed binding has reset its wait. But a faulty node must not send a job to the end of the queue.
        if entity.verdict is LastOutcome.ERROR:
            newest = max(state.pending_pods_of(entity), key=lambda pod: pod.created_us)
            waiting_since = newest.created_us - carried_over_wait(state, entity, newest)
            entity.timestamp = min(entity.timestamp, waiting_since)
    entity.verdict, entity.changed = LastOutcome.ERROR, position
    # Even the first refusal costs a second, but a short gang retries before another takes its capacity.
    least_seconds = 0 if entity.is_short else 1
    backoff = min(max(times - 1, least_seconds) * SECOND, LONGEST_BACKOFF_US)
    entity.due_us = max(entity.due_us, at + backoff)
    state.queue.put(entity)


def _build_refusal(
    state: State, job: str, last: NodeRefusal | None, refused: ev.NodeRefused, at: int
) -> NodeRefusal:
    """Build the record that makes a job skip a node that has refused its Pod.

    The skip lasts as long as the node has been refusing so far. Refusals of other jobs in the namespace count
    too if the reason is the same, so that not every queued job has to fail there first.
    """
    earlier = _skips_in_namespace(state, namespace_of_job(job), refused, at)
    if last is not None:
        earlier.append(last)
    if earlier:
        since = min(refusal.since_us for refusal in earlier)
        is_binding = refused.reason == ev.BINDING_REFUSED
        shortest_skip = _FIRST_SKIP_OF_BINDING_US if is_binding else _FIRST_SKIP_OF_KUBELET_US
        skip = max(shortest_skip, at - since)  # so the time doubles with each refusal
    else:
        since, skip = at, 0  # the node may be sound, so after one refusal it is only tried last
    root = state.group_of(job)
    return NodeRefusal(
        refused.node,
        refused.pod,
        refused.reason,
        times=1 if last is None else last.times + 1,
        at_us=at,
        until_us=at + skip,
        since_us=since,
        was_late=root is not None and root.min_count > 1 and state.has_bound_pods(root),
        message=refused.message,
    )


def _skips_in_namespace(state: State, namespace: str, refused: ev.NodeRefused, at: int) -> list[NodeRefusal]:
    """Return the refusals for which jobs of `namespace` still skip the same node, for the same reason."""
    return [
        refusal
        for job, of_job in state.gpu.setbacks.refusals.items()
        if namespace_of_job(job) == namespace
        for refusal in of_job
        if refusal.node == refused.node and refusal.reason == refused.reason and at < refusal.until_us
    ]


def _was_placed_after(pod: Pod, refusal: NodeRefusal, *, if_unknown: int) -> bool:
    """Whether `pod` got its node after `refusal`. `if_unknown` stands in if no condition tells that time."""
    if pod.node is None or pod.condition is None:
        return if_unknown > refusal.at_us
    return pod.condition.since > refusal.at_us


def _drop_refusals_of_ended_jobs(state: State, at: int) -> None:
    refusals = state.gpu.setbacks.refusals
    old = {job for job, of_job in refusals.items() if of_job[-1].at_us + _RETENTION_US < at}
    if old:  # only then is it worth a look at all Pods
        with_pods = {job_subject_of(state, pod) for pod in state.pods.values() if not pod.terminal}
        for job in old - with_pods:
            del refusals[job]


def drop_outdated_refusals(state: State, pod: Pod, *, is_admitted: bool) -> None:
    """Forget that a node refused a job once it admits the job's Pod, or the refused Pod is deleted.

    A deletion clears only refused bindings. A Pod that the kubelet has rejected is replaced, and its
    replacement must still avoid the node.
    """
    job = job_subject_of(state, pod)
    refusals = state.gpu.setbacks.refusals.get(job)
    if not refusals:
        return
    is_deleted = pod.key not in state.pods
    left = []
    for refusal in refusals:
        # A Pod that was placed before the refusal does not show that the node works again.
        if is_admitted and refusal.node == pod.node and _was_placed_after(pod, refusal, if_unknown=0):
            continue
        if is_deleted and refusal.pod == pod.key and refusal.reason == ev.BINDING_REFUSED:
            continue
        left.append(refusal)
    _store_refusals(state, job, tuple(left))


def stop_skipping_node(state: State, node: str, position: int, at: int, *, forgets: bool) -> None:
    """Let jobs retry a node that may have been repaired. With `forgets`, erase its refusals too."""
    refused_jobs = {
        job: of_job
        for job, of_job in state.gpu.setbacks.refusals.items()
        if any(refusal.node == node for refusal in of_job)
    }
    for job, of_job in refused_jobs.items():
        left = []
        for refusal in of_job:
            if refusal.node != node:
                left.append(refusal)
            elif not forgets:
                left.append(replace(refusal, until_us=min(refusal.until_us, at)))
        _store_refusals(state, job, tuple(left))
    if not (refused_jobs and forgets):
        return
    # The refusals have lengthened the backoff of these jobs, so that ends with them.
    for entity in list(state.queue.entities.values()):
        if job_subject_of_entity(state, entity) in refused_jobs:
            entity.due_us, entity.changed = min(entity.due_us, at), position
            state.queue.put(entity)


def _store_refusals(state: State, job: str, refusals: tuple[NodeRefusal, ...]) -> None:
    if refusals:
        state.gpu.setbacks.refusals[job] = refusals
    else:
        del state.gpu.setbacks.refusals[job]
