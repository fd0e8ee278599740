"""How many Pods a job or a service wants, and whether it ends, by the summary of its reader in the log."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.objects import Pod, Vacancy
from ganger.domain.state.read_objects import ReadObject, ReadObjects
from ganger.domain.state.stored_manifests import operator_job_in

SUMMARY: Final = "ganger"
"""The field that ganger adds to the object of a job."""
ANY_LABEL: Final = "*"


class _Summary(msgspec.Struct, frozen=True, rename="camel"):
    """The Pod counts that ganger adds to a stored job. A suspended, ended or deleting job wants 0."""

    wanted_pods: int | None = None
    name_label: str = ""
    failed_pods: int = 0
    safe_evictions: int = 0
    ends: bool | None = None


class _Owners(msgspec.Struct, frozen=True, rename="camel"):
    owner_references: msgspec.Raw = msgspec.Raw(b"[]")


class _Job(msgspec.Struct, frozen=True):
    metadata: _Owners = _Owners()
    summary: _Summary = msgspec.field(default=_Summary(), name=SUMMARY)


@bounded_cache(1024, key_bytes=4096)
def _parse_job(body: bytes) -> _Job:
    try:
        return msgspec.json.decode(body, type=_Job)
    except msgspec.ValidationError:
        return _Job()  # an object of another kind can have any field


def end_and_operator_of(job: ReadObject | None) -> tuple[bool | None, str | None]:
    """Return whether the kind of `job` declares that it ends, and the custom resource that controls it."""
    if job is None or not (b'"ends"' in job.body or b'"ownerReferences"' in job.body):
        return None, None
    parsed = _parse_job(job.body)
    return parsed.summary.ends, operator_job_in(parsed.metadata.owner_references, job.key)


def find_job(objects: ReadObjects, job: str) -> ReadObject | None:
    """Return the object of `Kind/namespace/name`. The kind of a custom resource has its API group."""
    kind, _, key = job.partition("/")
    return objects.get(_qualified_kind(kind), {}).get(key)


def _qualified_kind(kind: str) -> str:
    return kind if "." in kind else "Job.batch" if kind == "Job" else f"{kind}.apps"


def controller_of(pod: Pod) -> str | None:
    """Return the Job or service that would recreate the Pod, as `Kind/namespace/name`; else None."""
    job = dict(pod.labels).get(JOB_NAME)
    return pod.service or (job and f"Job/{pod.namespace}/{job}")


def operator_job_of(objects: ReadObjects, pod: Pod) -> str | None:
    """Return the custom-resource job that a Pod's label names, as `Kind.group/namespace/name`."""
    for kind in sorted(objects):
        for label, name in pod.labels:
            job = objects[kind].get(f"{pod.namespace}/{name}")
            if job and label != JOB_NAME and _parse_job(job.body).summary.name_label in (label, ANY_LABEL):
                return f"{kind}/{job.key}"
    return None


def will_replace_lost_pod(objects: ReadObjects, lost: Vacancy) -> bool:
    """Whether a known job or service still wants Pods, and so will replace the lost Pod."""
    return bool(wanted_pod_count(objects, lost.owner or lost.controller))


def are_replaced_safely(objects: ReadObjects, pods: Sequence[Pod]) -> bool:
    """Whether controllers are known to replace all of `pods` after an eviction, and no job fails for it."""
    services = {pod.service for pod in pods if pod.service}
    # A service cannot fail. If its kind is not recorded, the owner reference of its Pod shows that it exists.
    if any(wanted_pod_count(objects, service) == 0 for service in services):
        return False
    by_job = Counter(controller_of(pod) for pod in pods if not pod.service)
    return all(count <= _safe_eviction_count(objects, job) for job, count in by_job.items())


def _safe_eviction_count(objects: ReadObjects, job: str | None) -> int:
    found = find_job(objects, job) if job else None
    return 0 if found is None else _parse_job(found.body).summary.safe_evictions


def wanted_pod_count(objects: ReadObjects, controller: str | None) -> int | None:
    """Return how many Pods `controller` wants at once: 0 if it is gone, None if that is unknown."""
    kind, _, key = (controller or "").partition("/")
    of_kind = objects.get(_qualified_kind(kind))
    if of_kind is None:
        return None
    return _parse_job(of_kind[key].body).summary.wanted_pods if key in of_kind else 0


def failed_pod_count(objects: ReadObjects, job: str) -> int:
    """Return the failed Pod count in a Job's status; 0 if the Job was not read."""
    found = objects.get("Job.batch", {}).get(job.partition("/")[2])
    return 0 if found is None else _parse_job(found.body).summary.failed_pods


def still_wanted_vacancies(
    objects: ReadObjects, vacancies: Sequence[Vacancy], bound: Mapping[str | None, int], *, if_unknown: bool
) -> list[Vacancy]:
    """Return the lost Pods that their controllers will still replace, preferring the latest losses.

    Each controller replaces as many Pods as it wants, minus those that are bound. If its desired count is
    unknown, `if_unknown` says whether to include its lost Pods.
    """
    lacking: dict[str | None, int] = {}
    for name in {each.controller for each in vacancies}:
        wanted = wanted_pod_count(objects, name)
        lacking[name] = len(vacancies) * if_unknown if wanted is None else wanted - bound.get(name, 0)
    kept = []
    for each in reversed(vacancies):
        lacking[each.controller] -= 1
        if lacking[each.controller] >= 0:
            kept.append(each)
    return kept[::-1]
