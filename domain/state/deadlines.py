"""Deadlines: by when a Pod must have ended. Ganger only reads them; their owners enforce them.

- The kubelet counts `activeDeadlineSeconds` of a Pod from the Pod's `startTime`.
- The Job controller counts the same field of a Job from the Job's `startTime`, also while Pods are pending.
- Kueue copies the label `max-exec-time-seconds` into the Workload. It counts the time for which the Workload
  has been admitted, over all its admissions.

Source: Kubernetes, pastActiveDeadline of the kubelet and of the Job controller; Kueue,
reconcileMaxExecutionTime. The time that a Pod then takes to stop is not counted.
"""

from collections.abc import Iterable, Iterator, Sequence

from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.kube.times import SECOND
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.time_limits import Limit, limit_of_job


def deadline_of(state: State, pod: Pod, now: int) -> int | None:
    """The first deadline of `pod`. If it has not started, as if it started at `now`.

    None if it has no deadline that can be read, or has outlived one.
    """
    first = None
    for since_us, seconds in _limits(state, pod, now):
        end = since_us + seconds * SECOND
        if first is None or end < first:
            first = end
    return None if first is None or first < now else first


def latest_end(state: State, pods: Iterable[Pod], now: int) -> int | None:
    """The deadline of the last of `pods`; None if one of them has none, or if there are no Pods."""
    ends = []
    for pod in pods:
        if (end := deadline_of(state, pod, now)) is None:
            return None
        ends.append(end)
    return max(ends, default=None)


def soonest_first(state: State, pods: Sequence[Pod]) -> tuple[bool, bool, int]:
    """Return the sort key for the job of `pods`: first the jobs whose Pods all run, by their deadline."""
    alive = [pod for pod in pods if not pod.terminal]
    end = latest_end(state, alive, state.at)
    return any(pod.node is None for pod in alive), end is None, end or 0


def longest_run(state: State, pod: Pod) -> int | None:
    """For how many seconds `pod` could run if it did not have to wait; None: for ever."""
    return min((limit.seconds for limit in _limits(state, pod, state.at)), default=None)


def limits_revision(state: State) -> object:
    """A value that differs after each change of the limit of a Job or a Workload."""
    return state.time_limits.revision


def _limits(state: State, pod: Pod, now: int) -> Iterator[Limit]:
    if pod.spec.deadline_s is not None:
        started = None if pod.node is None else pod.started_us  # a failed binding leaves the old start
        yield Limit(now if started is None else started, pod.spec.deadline_s)
    if not state.read_objects:
        return
    name = dict(pod.labels).get(JOB_NAME)
    if name and (of_job := limit_of_job(state.read_objects, f"{pod.namespace}/{name}")):
        start, seconds = of_job
        # The controller takes the start before it makes Pods, but writes it afterwards.
        yield Limit(pod.created_us if start is None else start, seconds)
    if limits := state.time_limits.of_workloads():
        subjects = (f"PodGroup/{pod.group}", f"Job/{pod.namespace}/{name}", pod.subject)
        yield from (limits[each] for each in subjects if each in limits)
