"""How many Pods a Job or a service wants. Source: Kubernetes 1.34, batch/v1 and apps/v1."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from ganger.domain.kube.job_indexes import count_indexes
from ganger.domain.state.objects import Pod, Vacancy
from ganger.domain.state.read_objects import ReadObjects

JOB_NAME: Final = "batch.kubernetes.io/job-name"
_JOB_SET_NAME: Final = "jobset.sigs.k8s.io/jobset-name"
_OWNERS: Final = {
    _JOB_SET_NAME: "jobset.x-k8s.io",
    "leaderworkerset.sigs.k8s.io/name": "leaderworkerset.x-k8s.io",
    "training.kubeflow.org/job-name": "kubeflow.org",
}
"""By the label with which Pods name a job of an operator, the API group of that job."""
_ENDED: Final = frozenset({"Complete", "Completed", "Failed", "FailureTarget", "Succeeded", "Suspended"})
"""Conditions with which a job says that it makes no more Pods."""


class _Metadata(msgspec.Struct, rename="camel"):
    deletion_timestamp: str | None = None


class _Spec(msgspec.Struct):
    replicas: int | None = None
    parallelism: int | None = None
    completions: int | None = None
    suspend: bool | None = None


class _Condition(msgspec.Struct):
    type: str = ""
    status: str = ""


class _Status(msgspec.Struct, rename="camel"):
    succeeded: int = 0
    failed_indexes: str = ""
    conditions: tuple[_Condition, ...] = ()


class _Controller(msgspec.Struct):
    metadata: _Metadata = msgspec.field(default_factory=_Metadata)
    spec: _Spec = msgspec.field(default_factory=_Spec)
    status: _Status = msgspec.field(default_factory=_Status)


def controller_of(pod: Pod) -> str | None:
    """The subject of the service or the Job that replaces `pod`."""
    job = dict(pod.labels).get(JOB_NAME)
    return pod.service or (job and f"Job/{pod.namespace}/{job}")


def final_controller_of(pod: Pod) -> str | None:
    """`controller_of`, but None for a Job of a JobSet, since the JobSet makes a deleted Job again."""
    return None if _JOB_SET_NAME in dict(pod.labels) else controller_of(pod)


def owner_of(pod: Pod) -> str | None:
    """The job of an operator that `pod` names, as `API group/namespace/name`."""
    named = ((_OWNERS[key], name) for key, name in pod.labels if key in _OWNERS)
    return next((f"{group}/{pod.namespace}/{name}" for group, name in named), None)


def will_replace(objects: ReadObjects, lost: Vacancy) -> bool:
    """Whether a job or a service is known that goes on making Pods in place of `lost`."""
    if lost.owner is None:
        return bool(pods_wanted(objects, lost.controller)) and not _has_ended(objects, lost.controller)
    group, _, key = lost.owner.partition("/")
    bodies = (some[key].body for kind, some in objects.items() if kind.endswith(f".{group}") and key in some)
    return any(map(_goes_on, bodies))


def _has_ended(objects: ReadObjects, controller: str | None) -> bool:
    kind, _, key = (controller or "").partition("/")
    return kind == "Job" and not _goes_on(objects["Job.batch"][key].body)


def _goes_on(body: bytes) -> bool:
    if (job := _read(body)) is None or job.metadata.deletion_timestamp or job.spec.suspend:
        return False
    return not any(each.status == "True" and each.type in _ENDED for each in job.status.conditions)


def _read(body: bytes) -> _Controller | None:
    try:
        return msgspec.json.decode(body, type=_Controller)
    except msgspec.ValidationError:
        return None  # `why` reports the field that is wrong


def pods_wanted(objects: ReadObjects, controller: str | None) -> int | None:
    """How many Pods `controller` wants at once: 0 if it is suspended or deleted, None if that is unknown."""
    kind, _, key = (controller or "").partition("/")
    of_kind = objects.get("Job.batch" if kind == "Job" else f"{kind}.apps")
    if of_kind is None:
        return None
    if key not in of_kind:
        return 0
    if (found := _read(of_kind[key].body)) is None:
        return None
    spec, succeeded = found.spec, found.status.succeeded
    if found.metadata.deletion_timestamp or spec.suspend:
        return 0
    if spec.parallelism is None:
        return spec.replicas
    if spec.completions is None:
        return 0 if succeeded else spec.parallelism
    given_up = count_indexes(found.status.failed_indexes) or 0
    return max(0, min(spec.parallelism, spec.completions - succeeded - given_up))


def still_wanted(
    objects: ReadObjects, vacancies: Sequence[Vacancy], bound: Mapping[str | None, int], *, if_unknown: bool
) -> list[Vacancy]:
    """The last `vacancies` of each controller, as many as it wants beside the Pods that it has `bound`.

    If it is unknown how many Pods a controller wants, `if_unknown` says whether its vacancies are kept.
    """
    lacking: dict[str | None, int] = {}
    for name in {each.controller for each in vacancies}:
        wanted = pods_wanted(objects, name)
        lacking[name] = len(vacancies) * if_unknown if wanted is None else wanted - bound.get(name, 0)
    kept = []
    for each in reversed(vacancies):
        lacking[each.controller] -= 1
        if lacking[each.controller] >= 0:
            kept.append(each)
    return kept[::-1]
