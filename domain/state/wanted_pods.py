"""How many Pods a Job or a service wants. Source: Kubernetes 1.34, batch/v1 and apps/v1."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from ganger.domain.state.objects import Pod, Vacancy
from ganger.domain.state.read_objects import ReadObjects

JOB_NAME: Final = "batch.kubernetes.io/job-name"
_JOB_SET_NAME: Final = "jobset.sigs.k8s.io/jobset-name"


class _Metadata(msgspec.Struct, rename="camel"):
    deletion_timestamp: str | None = None


class _Spec(msgspec.Struct):
    replicas: int | None = None
    parallelism: int | None = None
    completions: int | None = None
    suspend: bool | None = None


class _Status(msgspec.Struct):
    succeeded: int = 0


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


def pods_wanted(objects: ReadObjects, controller: str | None) -> int | None:
    """How many Pods `controller` wants at once: 0 if it is suspended or deleted, None if that is unknown."""
    kind, _, key = (controller or "").partition("/")
    of_kind = objects.get("Job.batch" if kind == "Job" else f"{kind}.apps")
    if of_kind is None:
        return None
    if key not in of_kind:
        return 0
    try:
        found = msgspec.json.decode(of_kind[key].body, type=_Controller)
    except msgspec.ValidationError:
        return None  # `why` reports the field that is wrong
    spec, succeeded = found.spec, found.status.succeeded
    if found.metadata.deletion_timestamp or spec.suspend:
        return 0
    if spec.parallelism is None:
        return spec.replicas
    if spec.completions is None:
        return 0 if succeeded else spec.parallelism
    return max(0, min(spec.parallelism, spec.completions - succeeded))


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
