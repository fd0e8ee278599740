"""Stops the setbacks of the policy `gpu` from healing by themselves while a remedy is tested.

On a copy, every kubelet stops every Pod and admits every Pod, and a pause is over in no time. A remedy would
then seem to be enough although it relies on a stuck Pod ending, or on a node that refuses the job.
"""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from ganger.domain.events import Payload, PodAssumed, PodBound
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.avoided_nodes import node_refusals_of_job
from ganger.domain.state.gpu.node_closures import is_closed_to_namespace
from ganger.domain.state.gpu.refusals import is_refused_on_several_nodes
from ganger.domain.state.state import State
from ganger.interpreting.workloads.read_kinds.events import events_about

_TERMINATION_SLACK_US: Final = 60 * SECOND
"""The time that a kubelet may need after the grace period."""


def extend_node_skips_and_pauses(state: State, now: int, end: int) -> None:
    """Extend until `end` the policy's active node skips, node closures and pauses."""
    setbacks = state.gpu.setbacks

    def prolonged(until: int) -> int:
        return max(until, end) if now < until else until

    for job, refusals in setbacks.refusals.items():
        setbacks.refusals[job] = tuple(replace(each, until_us=prolonged(each.until_us)) for each in refusals)
    for node, errors in setbacks.device_errors.items():
        setbacks.device_errors[node] = replace(errors, until_us=prolonged(errors.until_us))
    for name, pause in setbacks.preemptions.items():
        setbacks.preemptions[name] = replace(pause, until_us=prolonged(pause.until_us))
    for job, record in state.gpu.jobs.items():
        if record.pause is not None:
            longer = replace(record.pause, until_us=prolonged(record.pause.until_us))
            state.gpu.jobs[job] = replace(record, pause=longer)


def relies_on_node_recovery(before: State, after: State, entity: Entity, happened: Iterable[Payload]) -> bool:
    """Return True if the job was placed on a node that may reject it, or that a stuck Pod occupies.

    `before` is the real cluster, and `after` its edited copy, where deleting a job removes even stuck Pods.
    """
    setbacks = before.gpu.setbacks
    own = before.queue.entities.get(entity.name)
    refusals = setbacks.refusals.get(entity.name, ()) if own is None else node_refusals_of_job(before, own)
    if is_refused_on_several_nodes(refusals):
        return True
    unreliable = {each.node for each in refusals}
    unreliable.update(
        str(before.pods[key].node) for key in setbacks.stuck if key not in after.gpu.terminating
    )
    closed = {
        node
        for node, errors in setbacks.device_errors.items()
        if is_closed_to_namespace(errors, entity.namespace)
    }
    if not (unreliable or closed):
        return False
    placed = (
        (after.pods.get(each.pod), each.node) for each in happened if isinstance(each, PodBound | PodAssumed)
    )
    return any(
        node in unreliable or (node in closed and pod.spec.extended)
        for pod, node in placed
        if pod is not None and after.entity_name(pod) == entity.name
    )


def is_termination_overdue(state: State, pod: Pod, now: int) -> bool:
    """Return True if a terminating Pod was declared stuck, or is a minute past its grace period."""
    if (deletion := pod.deletion) is None:
        return False
    return now > deletion.at + deletion.grace * SECOND + _TERMINATION_SLACK_US or is_declared_stuck(
        state, pod
    )


def is_declared_stuck(state: State, pod: Pod) -> bool:
    """Return True if the policy `gpu` marked the Pod as stuck, in its State or by a PodStuck Event."""
    if pod.key in state.gpu.setbacks.stuck:
        return True
    if pod.deletion is None or not state.is_observe_only:
        return False
    return any(each.reason == "PodStuck" for each in events_about(state, pod.namespace, pod.uid))
