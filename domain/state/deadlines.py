"""Deadlines: by when a Pod must have ended. Ganger only reads them; their owners enforce them.

- The kubelet counts `activeDeadlineSeconds` of a Pod from the Pod's `startTime`.
- The Job controller counts the same field of a Job from the Job's `startTime`, also while Pods are pending.
- Kueue copies the label `max-exec-time-seconds` into the Workload. It counts the time for which the Workload
  has been admitted, over all its admissions.

Source: Kubernetes, pastActiveDeadline of the kubelet and of the Job controller; Kueue,
reconcileMaxExecutionTime. The time that a Pod then takes to stop is not counted.
"""

from collections.abc import Iterable, Iterator

from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.time_limits import TimeLimit, job_time_limit


def deadline_of(state: State, pod: Pod, now: int) -> int | None:
    """Return the earliest deadline of `pod`. A Pod that has not started counts as starting at `now`.

    None if it has no deadline that can be read, or has outlived one.
    """
    first = None
    for since_us, seconds in _time_limits_of(state, pod, now):
        end = since_us + seconds * SECOND
        if first is None or end < first:
            first = end
    return None if first is None or first < now else first


def latest_deadline(state: State, pods: Iterable[Pod], now: int) -> int | None:
    """Return the latest deadline among `pods`; None if one of them has none, or if there are no Pods."""
    ends = []
    for pod in pods:
        if (end := deadline_of(state, pod, now)) is None:
            return None
        ends.append(end)
    return max(ends, default=None)


def max_run_seconds(state: State, pod: Pod) -> int | None:
    """Return the shortest time limit that applies to the Pod, in seconds; None if there is none."""
    return min((limit.seconds for limit in _time_limits_of(state, pod, state.at)), default=None)


def time_limits_revision(state: State) -> object:
    return state.time_limits.revision


def _time_limits_of(state: State, pod: Pod, now: int) -> Iterator[TimeLimit]:
    if pod.spec.deadline_s is not None:
        started = None if pod.node is None else pod.started_us  # a failed binding leaves the old start
        yield TimeLimit(now if started is None else started, pod.spec.deadline_s)
    if not state.read_objects:
        return
    name = dict(pod.labels).get(JOB_NAME)
    if name and (of_job := job_time_limit(state.read_objects, f"{pod.namespace}/{name}")):
        start, seconds = of_job
        # The controller takes the start before it makes Pods, but writes it afterwards.
        yield TimeLimit(pod.created_us if start is None else start, seconds)
    if limits := state.time_limits.workload_limits_by_subject():
        subjects = (f"PodGroup/{pod.group}", f"Job/{pod.namespace}/{name}", pod.subject)
        yield from (limits[each] for each in subjects if each in limits)
