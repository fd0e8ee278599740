"""The time limits that Jobs and Kueue's Workloads set, updated as these objects change.

`deadlines` has the rules by which their owners count them.
"""

from typing import Annotated, Final, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.state.read_objects import ReadObject, ReadObjects
from ganger.domain.state.wanted_pods import end_and_operator_of

_JOBS: Final = "Job.batch"
_WORKLOADS: Final = "Workload.kueue.x-k8s.io"


class TimeLimit(NamedTuple):
    since_us: int
    seconds: int


def job_time_limit(objects: ReadObjects, key: str) -> tuple[int | None, int] | None:
    """The start time of a Job, if it has one, and its deadline in seconds; None if it has no deadline."""
    found = objects.get(_JOBS, {}).get(key)
    return None if found is None else _parse_job_limit(found.body)


class TimeLimits:
    """An index of the time limits of Jobs and Workloads.

    `revision` is a new object after each change of a limit, or of what else determines whether a Pod ends.
    """

    def __init__(self, objects: ReadObjects) -> None:
        self.revision = object()
        self._workloads: dict[str, tuple[TimeLimit, tuple[_Owner, ...]]] = {}
        """The Workloads whose limit is running."""
        self._by_subject: dict[str, TimeLimit] | None = None
        for key, found in objects.get(_WORKLOADS, {}).items():
            self.update_for_object(_WORKLOADS, key, None, found)

    def update_for_object(
        self, kind: str, key: str, before: ReadObject | None, after: ReadObject | None
    ) -> None:
        """Update the limits after an object of any kind has changed. None stands for a missing object."""
        is_gang = kind.startswith(("Workload.", "PodGroup."))  # it has an owner, but owns no Pod
        if not is_gang and end_and_operator_of(before) != end_and_operator_of(after):
            self.revision = object()
        if kind == _JOBS:
            if (before and _parse_job_limit(before.body)) != (after and _parse_job_limit(after.body)):
                self.revision = object()
        elif kind == _WORKLOADS:
            limit = None if after is None else _parse_workload_limit(after.body)
            if limit != self._workloads.pop(key, None):
                self.revision, self._by_subject = object(), None
            if limit is not None:
                self._workloads[key] = limit

    def workload_limits_by_subject(self) -> dict[str, TimeLimit]:
        """Return each Kueue Workload's time limit, keyed by `Kind/namespace/name` of its gang and owners."""
        if self._by_subject is None:
            self._by_subject = limits = {}
            for key, (limit, owners) in sorted(self._workloads.items()):
                namespace = key.partition("/")[0]
                limits[f"PodGroup/{key}"] = limit
                limits.update((f"{owner.kind}/{namespace}/{owner.name}", limit) for owner in owners)
        return self._by_subject


# The fields that are read, of Jobs and Workloads alike

_Seconds = Annotated[int, msgspec.Meta(ge=0, lt=2**31)]


class _CamelStruct(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    pass


class _Owner(_CamelStruct, frozen=True):
    kind: str
    name: str


class _Metadata(_CamelStruct, frozen=True):
    owner_references: tuple[_Owner, ...] = ()


class _Spec(_CamelStruct, frozen=True):
    active_deadline_seconds: _Seconds | None = None
    maximum_execution_time_seconds: _Seconds | None = None
    suspend: bool = False


class _Condition(_CamelStruct, frozen=True):
    last_transition_time: str = ""
    status: str = ""
    type: str = ""


class _Status(_CamelStruct, frozen=True):
    accumulated_past_execution_time_seconds: _Seconds = 0
    accumulated_past_exexcution_time_seconds: _Seconds = 0  # as v1beta1 spells it
    conditions: tuple[_Condition, ...] = ()
    start_time: str | None = None


class _Object(_CamelStruct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Spec = _Spec()
    status: _Status = _Status()


_decode: Final = msgspec.json.Decoder(_Object).decode


@bounded_cache(4096, key_bytes=4096)
def _parse_job_limit(body: bytes) -> tuple[int | None, int] | None:
    """The start time of a Job and its deadline in seconds; None if it has no deadline or is suspended."""
    if b"activeDeadlineSeconds" not in body:
        return None
    try:
        job = _decode(body)
        start = None if job.status.start_time is None else parse_rfc3339(job.status.start_time)
    except ValueError:
        return None
    seconds = job.spec.active_deadline_seconds
    return None if seconds is None or job.spec.suspend else (start, seconds)


@bounded_cache(4096, key_bytes=4096)
def _parse_workload_limit(body: bytes) -> tuple[TimeLimit, tuple[_Owner, ...]] | None:
    """The limit and the owners of a Workload; None unless it has a limit, is admitted and is unfinished."""
    if b"maximumExecutionTimeSeconds" not in body:
        return None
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
    return TimeLimit(admitted, seconds - used), workload.metadata.owner_references
