"""How many Pods a job or a service wants, as the reader of its kind has summed it up for the log."""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

import msgspec

from ganger.domain.kube.job_indexes import JOB_NAME
from ganger.domain.state.objects import Pod, Vacancy
from ganger.domain.state.read_objects import ReadObjects

SUMMARY: Final = "ganger"
"""The field that ganger adds to the object of a job."""
ANY_LABEL: Final = "*"


class _Summary(msgspec.Struct, frozen=True, rename="camel"):
    """`wanted_pods` is 0 for a job that is suspended, has ended or is being deleted."""

    wanted_pods: int | None = None
    name_label: str = ""
    failed_pods: int = 0


class _Job(msgspec.Struct, frozen=True):
    summary: _Summary = msgspec.field(default=_Summary(), name=SUMMARY)


@lru_cache(maxsize=1024)
def _summary_in(body: bytes) -> _Summary:
    try:
        return msgspec.json.decode(body, type=_Job).summary
    except msgspec.ValidationError:
        return _Summary()  # an object of another kind can have any field


def controller_of(pod: Pod) -> str | None:
    """The subject of the service or the Job that replaces `pod`."""
    job = dict(pod.labels).get(JOB_NAME)
    return pod.service or (job and f"Job/{pod.namespace}/{job}")


def owner_of(objects: ReadObjects, pod: Pod) -> str | None:
    """Return the job of an operator that a label of `pod` names, as `Kind.group/namespace/name`."""
    for kind in sorted(objects):
        for label, name in pod.labels:
            job = objects[kind].get(f"{pod.namespace}/{name}")
            if job and label != JOB_NAME and _summary_in(job.body).name_label in (label, ANY_LABEL):
                return f"{kind}/{job.key}"
    return None


def will_replace(objects: ReadObjects, lost: Vacancy) -> bool:
    """Whether a job or a service is known that goes on making Pods in place of `lost`."""
    return bool(pods_wanted(objects, lost.owner or lost.controller))


def pods_wanted(objects: ReadObjects, controller: str | None) -> int | None:
    """How many Pods `controller` wants at once: 0 if it is gone, None if that is unknown."""
    kind, _, key = (controller or "").partition("/")
    of_kind = objects.get(kind if "." in kind else "Job.batch" if kind == "Job" else f"{kind}.apps")
    if of_kind is None:
        return None
    return _summary_in(of_kind[key].body).wanted_pods if key in of_kind else 0


def failed_pods(objects: ReadObjects, job: str) -> int:
    """How many failed Pods the status of the Job with this subject counts."""
    found = objects.get("Job.batch", {}).get(job.partition("/")[2])
    return 0 if found is None else _summary_in(found.body).failed_pods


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
