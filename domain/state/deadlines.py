"""Deadlines: by when a Pod must have ended. Ganger only reads them; their owners enforce them.

- The kubelet counts `activeDeadlineSeconds` of a Pod from the Pod's `startTime`.
- The Job controller counts the same field of a Job from the Job's `startTime`, also while Pods are pending.
- Kueue copies the label `max-exec-time-seconds` into the Workload. It counts the time for which the Workload
  has been admitted, over all its admissions.

Source: Kubernetes, pastActiveDeadline of the kubelet and of the Job controller; Kueue,
reconcileMaxExecutionTime. The time that a Pod then takes to stop is not counted.
"""

from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Annotated, Final, NamedTuple

import msgspec

from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import JOB_NAME

_JOBS: Final = "Job.batch"
_WORKLOADS: Final = "Workload.kueue.x-k8s.io"


class _Limit(NamedTuple):
    """A time limit of `seconds`, counted from `since_us`."""

    since_us: int
    seconds: int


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


def longest_run(state: State, pod: Pod) -> int | None:
    """For how many seconds `pod` could run if it did not have to wait; None: for ever."""
    return min((limit.seconds for limit in _limits(state, pod, state.at)), default=None)


def limits_revision(state: State) -> tuple[int, ...]:
    """A value that differs after each change of a Job or a Workload that sets a deadline."""

    def find() -> tuple[int, ...]:
        objects = (each for kind in (_JOBS, _WORKLOADS) for each in state.read_objects.get(kind, {}).values())
        return tuple(each.revision for each in objects if _sets_limit(each.body))

    return state.remembered(limits_revision, state.position, find) if state.read_objects else ()


@lru_cache(maxsize=16384)
def _sets_limit(body: bytes) -> bool:
    return b"activeDeadlineSeconds" in body or b"maximumExecutionTimeSeconds" in body


def _limits(state: State, pod: Pod, now: int) -> Iterator[_Limit]:
    if pod.spec.deadline_s is not None:
        started = None if pod.node is None else pod.started_us  # a failed binding leaves the old start
        yield _Limit(now if started is None else started, pod.spec.deadline_s)
    if not state.read_objects:
        return
    name = dict(pod.labels).get(JOB_NAME)
    job = name and state.read_objects.get(_JOBS, {}).get(f"{pod.namespace}/{name}")
    if job and (of_job := _limit_of_job(job.body)):
        start, seconds = of_job
        # The controller takes the start before it makes Pods, but writes it afterwards.
        yield _Limit(pod.created_us if start is None else start, seconds)
    if limits := state.remembered("limits of Workloads", state.position, lambda: _limits_of_workloads(state)):
        subjects = (f"PodGroup/{pod.group}", f"Job/{pod.namespace}/{name}", pod.subject)
        yield from (limits[each] for each in subjects if each in limits)


def _limits_of_workloads(state: State) -> dict[str, _Limit]:
    """The limit of each Workload, under the subject of its gang and under the subjects of its owners."""
    limits = {}
    for key, workload in sorted(state.read_objects.get(_WORKLOADS, {}).items()):
        if b"maximumExecutionTimeSeconds" in workload.body and (found := _limit_of_workload(workload.body)):
            (limit, owners), namespace = found, key.partition("/")[0]
            limits[f"PodGroup/{key}"] = limit
            limits.update((f"{owner.kind}/{namespace}/{owner.name}", limit) for owner in owners)
    return limits


# The fields that are read, of Jobs and Workloads alike

_Seconds = Annotated[int, msgspec.Meta(ge=0, lt=2**31)]


class _Part(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    pass


class _Owner(_Part, frozen=True):
    kind: str
    name: str


class _Metadata(_Part, frozen=True):
    owner_references: tuple[_Owner, ...] = ()


class _Spec(_Part, frozen=True):
    active_deadline_seconds: _Seconds | None = None
    maximum_execution_time_seconds: _Seconds | None = None
    suspend: bool = False


class _Condition(_Part, frozen=True):
    last_transition_time: str = ""
    status: str = ""
    type: str = ""


class _Status(_Part, frozen=True):
    accumulated_past_execution_time_seconds: _Seconds = 0
    accumulated_past_exexcution_time_seconds: _Seconds = 0  # as v1beta1 spells it
    conditions: tuple[_Condition, ...] = ()
    start_time: str | None = None


class _Object(_Part, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Spec = _Spec()
    status: _Status = _Status()


_decode: Final = msgspec.json.Decoder(_Object).decode


@lru_cache(maxsize=4096)
def _limit_of_job(body: bytes) -> tuple[int | None, int] | None:
    """The start time of a Job and its deadline in seconds; None if it has no deadline or is suspended."""
    try:
        job = _decode(body)
        start = None if job.status.start_time is None else parse_rfc3339(job.status.start_time)
    except ValueError:
        return None
    seconds = job.spec.active_deadline_seconds
    return None if seconds is None or job.spec.suspend else (start, seconds)


@lru_cache(maxsize=4096)
def _limit_of_workload(body: bytes) -> tuple[_Limit, tuple[_Owner, ...]] | None:
    """The limit and the owners of a Workload; None unless it has a limit, is admitted and is unfinished."""
    try:
        workload = _decode(body)
        status, seconds = workload.status, workload.spec.maximum_execution_time_seconds
        true_since = {
            each.type: each.last_transition_time for each in status.conditions if each.status == "True"
        }
        if seconds is None or "Admitted" not in true_since or "Finished" in true_since:
            return None
        admitted = parse_rfc3339(true_since["Admitted"])
    except ValueError:
        return None
    used = status.accumulated_past_execution_time_seconds or status.accumulated_past_exexcution_time_seconds
    return _Limit(admitted, seconds - used), workload.metadata.owner_references
