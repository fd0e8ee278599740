"""The closing of nodes to new Pods after device errors.

Other refusals count only for the job that was refused (`refusals`). But if a kubelet cannot allocate devices
for three jobs, its node is closed for a while. A tenant can cause such errors itself, so the node is closed
only to that namespace, unless a second namespace has had them too. When the time is over, one Pod, the
*probe*, tests the node. If it is admitted, the node is open again. If it fails, the time doubles.
"""

from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import ChangeKind
from ganger.domain.state.gpu.pauses import exponential_backoff
from ganger.domain.state.gpu.policy_state import DeviceErrors, namespace_of_job
from ganger.domain.state.state import State

DEVICE_ERROR: Final = "UnexpectedAdmissionError"
"""The reason with which a kubelet rejects a Pod if it cannot allocate its devices."""
JOBS_TO_CLOSE: Final = 3
"""So many jobs must fail on a node before it is closed. One job's error may be its own."""

_FIRST_CLOSURE_US: Final = 60 * SECOND
_LONGEST_CLOSURE_US: Final = 4 * 3600 * SECOND


def is_closed_to_namespace(errors: DeviceErrors, namespace: str) -> bool:
    """Whether device errors have closed a node to the namespace, with no successful Pod start since."""
    return errors.times > 0 and errors.namespace in (None, namespace)


def record_device_error(state: State, node: str, job: str, at: int) -> None:
    """Record that the kubelet of `node` could not allocate devices for `job`; this may close the node."""
    by_node = state.gpu.setbacks.device_errors
    errors = by_node.get(node, DeviceErrors())
    jobs = errors.jobs
    # Once there are enough jobs, only the first of a second namespace matters: it closes the node to all.
    if job not in jobs and (len(jobs) < JOBS_TO_CLOSE or _is_of_second_namespace(errors, job)):
        jobs = (*jobs, job)
    # A closure doubles only if the node fails again after it, not for each Pod that was on its way there.
    if len(jobs) < JOBS_TO_CLOSE or at < errors.until_us:
        by_node[node] = replace(errors, jobs=jobs)
    else:
        closure = min(exponential_backoff(_FIRST_CLOSURE_US, errors.times), _LONGEST_CLOSURE_US)
        by_node[node] = DeviceErrors(jobs, errors.times + 1, at + closure)


def _is_of_second_namespace(errors: DeviceErrors, job: str) -> bool:
    return errors.namespace not in (None, namespace_of_job(job))


def track_probe_pod(state: State, pod: Pod, position: int, *, was_placed: bool, is_admitted: bool) -> None:
    """Track the one Pod that tests a node closed for device errors; reopen the node if it is admitted.

    The Pod may be deleted already. `was_placed` says whether it was on a node before the event.
    """
    if not pod.spec.extended:
        return  # a Pod without devices does not test them
    by_node = state.gpu.setbacks.device_errors
    is_placed = pod.key in state.pods and pod.node is not None and not pod.terminal
    for node, errors in list(by_node.items()):
        may_be_probe = is_placed and not was_placed and errors.probe is None  # the first Pod that comes
        if node == pod.node and is_admitted:
            del by_node[node]
            state.queue.record_change(ChangeKind.FREED, position)  # other jobs may use its devices again
        elif errors.probe == pod.key and not is_placed:
            by_node[node] = replace(errors, probe=None)  # else the node would wait for its answer for ever
        elif node == pod.node and may_be_probe and is_closed_to_namespace(errors, pod.namespace):
            by_node[node] = replace(errors, probe=pod.key)


def reopen_changed_node(state: State, node: str, at: int, *, forgets: bool) -> None:
    """Let one job test a closed node that may have been repaired; drop the record of a deleted node.

    With `forgets`, as after an uncordon, the doubling of its closures begins anew.
    """
    by_node = state.gpu.setbacks.device_errors
    errors = by_node.pop(node, None)
    if errors is None or node not in state.nodes:
        return
    times = errors.times
    if forgets:
        times = min(times, 1)  # not 0, which would open the node before a job has tested it
    by_node[node] = replace(errors, times=times, until_us=min(errors.until_us, at))
