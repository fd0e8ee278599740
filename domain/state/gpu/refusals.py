"""Which nodes have refused which jobs, and which nodes are closed after device errors.

A refusal counts against the node only for the job that was refused. Only device errors close a node to other
jobs, and only to other namespaces if two namespaces have had them: a tenant can cause such errors itself.
"""

from collections.abc import Sequence
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.errors import CorruptLog
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.state.gpu.pauses import doubled
from ganger.domain.state.gpu.setbacks import DeviceErrors, Refusal
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import ChangeKind, Entity, LastOutcome
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import controller_of

DEVICE_ERROR: Final = "UnexpectedAdmissionError"
"""The reason with which a kubelet rejects a Pod if it cannot allocate its devices."""
JOBS_TO_CLOSE: Final = 3

_NODES_AT_FAULT: Final = 3
_MINUTE: Final = 60 * SECOND
_FIRST_SKIP_US: Final = {True: 2 * SECOND, False: _MINUTE}
"""By whether a binding was refused. A rejection by the kubelet costs more: it fails the Pod."""
_LONGEST_BACKOFF_US: Final = 5 * _MINUTE
_LONGEST_CLOSURE_US: Final = 240 * _MINUTE
_REMEMBERED_US: Final = 60 * _MINUTE
"""For a job without Pods. Its controller waits up to 10 minutes before it replaces them."""


def job_of(state: State, pod: Pod) -> str:
    """The subject that `pod` shares with its replacements: its gang, else its controller, else its own."""
    return (pod.group is None and controller_of(pod)) or state.entity_name(pod)


def node_refused(state: State, refused: ev.NodeRefused, position: int, at: int) -> None:
    pod = state.pods.get(refused.pod)
    if pod is None or pod.uid != refused.uid:
        raise CorruptLog(f"there is no Pod {refused.pod} with uid {refused.uid}")
    if state.policy is None:
        return
    setbacks, job = state.gpu.setbacks, job_of(state, pod)
    _drop_ended_jobs(state, at)
    before = setbacks.refusals.get(job, ())
    # 1. The job remembers the node. The Pods of one attempt count as one refusal.
    last = next((each for each in before if each.node == refused.node), None)
    if last is None or _was_placed_after(pod, last, at):
        others = [each for each in before if each is not last]
        setbacks.refusals[job] = (*others, _after_refusal(state, job, last, refused, at))
    # 2. If the Pod is pending again, its next attempt follows.
    if (entity := state.entity_of(pod)) is not None:
        if not before:  # a preemptor whose first nodes refuse its dry run chooses other victims at once
            setbacks.preemptions.pop(entity.name, None)
        _requeue(state, entity, setbacks.refusals[job], position, at)
    # 3. Device errors count against the node itself.
    if refused.reason == DEVICE_ERROR and pod.spec.extended and refused.node in state.nodes:
        errors = setbacks.device_errors.get(refused.node, DeviceErrors())
        setbacks.device_errors[refused.node] = _after_error(errors, job, at)
    state.queue.note(ChangeKind.FREED, position)  # capacity that was kept on that node moves


def _requeue(state: State, entity: Entity, refusals: Sequence[Refusal], position: int, at: int) -> None:
    # A failed binding has reset the wait. That stays so only if many nodes refuse: then the job is at fault.
    if entity.verdict is LastOutcome.ERROR and len(refusals) <= _NODES_AT_FAULT:
        entity.timestamp = min(entity.timestamp, max(pod.created_us for pod in state.pending_of(entity)))
    # A job that cannot do without the node waits a second longer after each refusal.
    backoff = min((refusals[-1].times - 1) * SECOND, _LONGEST_BACKOFF_US)
    entity.due_us, entity.changed = max(entity.due_us, at + backoff), position
    state.queue.put(entity)


def _after_refusal(state: State, job: str, last: Refusal | None, refused: ev.NodeRefused, at: int) -> Refusal:
    """The job skips the node for as long as the node has refused it. So that time doubles.

    If other jobs of its namespace skip the node for the same reason, their time counts. Else each job of a
    long line would find out for itself.
    """
    namespace, root = job.split("/")[1], state.group_of(job)
    of_jobs = (some for name, some in state.gpu.setbacks.refusals.items() if name.split("/")[1] == namespace)
    skips = (one for some in of_jobs for one in some if at < one.until_us and one.reason == refused.reason)
    earlier = [each.since_us for each in (last, *skips) if each is not None and each.node == refused.node]
    since = min(earlier, default=at)
    skip = max(_FIRST_SKIP_US[refused.reason == ev.BINDING_REFUSED], at - since) if earlier else 0
    times = 1 if last is None else last.times + 1
    was_late = root is not None and root.min_count > 1 and state.has_bound(root)
    return Refusal(refused.node, refused.pod, refused.reason, times, at, at + skip, since, was_late)


def _was_placed_after(pod: Pod, refusal: Refusal, at: int) -> bool:
    placed = at if pod.node is None or pod.condition is None else pod.condition.since
    return placed > refusal.at_us


def _after_error(errors: DeviceErrors, job: str, at: int) -> DeviceErrors:
    jobs = errors.jobs
    if job not in jobs and (len(jobs) < JOBS_TO_CLOSE or errors.namespace not in (None, job.split("/")[1])):
        jobs = (*jobs, job)
    if len(jobs) < JOBS_TO_CLOSE or at < errors.until_us:
        return replace(errors, jobs=jobs)
    closure = min(doubled(_MINUTE, errors.times), _LONGEST_CLOSURE_US)
    return DeviceErrors(jobs, errors.times + 1, at + closure)


def closes_to(errors: DeviceErrors, namespace: str) -> bool:
    """Whether the node has been closed to the Pods of `namespace`, and has not admitted one since."""
    return errors.times > 0 and errors.namespace in (None, namespace)


def _drop_ended_jobs(state: State, at: int) -> None:
    refusals = state.gpu.setbacks.refusals
    if old := {job for job, found in refusals.items() if found[-1].at_us + _REMEMBERED_US < at}:
        for job in old - {job_of(state, pod) for pod in state.pods.values() if not pod.terminal}:
            del refusals[job]


def pod_changed(state: State, pod: Pod, position: int, *, was_placed: bool, had_started: bool) -> None:
    """Follow a change of `pod`, which may be gone. Before, it `was_placed` on a node, and `had_started`."""
    setbacks, node, exists = state.gpu.setbacks, pod.node or "", pod.key in state.pods
    is_placed = exists and pod.node is not None and not pod.terminal
    # A kubelet sets the start time when it admits a Pod, and also with the phase Failed when it rejects it.
    is_admitted = was_placed and not had_started and pod.started_us is not None and pod.phase != "Failed"
    if found := setbacks.refusals.get(job := job_of(state, pod)):
        left = tuple(
            each
            for each in found
            if not (is_admitted and each.node == node and _was_placed_after(pod, each, 0))
            and (exists or (each.pod, each.reason) != (pod.key, ev.BINDING_REFUSED))
        )
        setbacks.refusals[job] = left
        if not left:
            del setbacks.refusals[job]
    for name, errors in list(setbacks.device_errors.items()) if pod.spec.extended else ():
        if name == node and is_admitted:
            del setbacks.device_errors[name]
            state.queue.note(ChangeKind.FREED, position)
        elif errors.probe == pod.key and not is_placed:
            setbacks.device_errors[name] = replace(errors, probe=None)
        elif name == node and is_placed and not was_placed and closes_to(errors, pod.namespace):
            setbacks.device_errors[name] = replace(errors, probe=errors.probe or pod.key)


def repair_signs(state: State, changed: ev.NodeUpdated | ev.NodeDeleted) -> object:
    """The parts of a node that a repair changes, such as its cordon."""
    if changed.key not in state.nodes or getattr(changed, "object", None) is UNSET:
        return None
    facts = state.nodes.facts(changed.key)
    return facts.allocatable, facts.taints, facts.unschedulable


def node_changed(state: State, node: str, at: int) -> None:
    """The node may have been repaired, so it may be tried at once. A deleted node is forgotten."""
    setbacks, exists = state.gpu.setbacks, node in state.nodes
    if (errors := setbacks.device_errors.pop(node, None)) is not None and exists:
        setbacks.device_errors[node] = replace(errors, until_us=min(errors.until_us, at))
    for job, found in list(setbacks.refusals.items()):
        setbacks.refusals[job] = tuple(
            replace(each, until_us=min(each.until_us, at)) if each.node == node else each
            for each in found
            if exists or each.node != node
        )
        if not setbacks.refusals[job]:
            del setbacks.refusals[job]
