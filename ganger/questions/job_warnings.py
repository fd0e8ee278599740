"""The warnings of `ganger apply` for Pods that a simulated cluster will not schedule as expected."""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.interpreting.workloads.jobs.declared_gangs import describe_ignored_gang
from ganger.interpreting.workloads.jobs.pods_of_jobs import ExpandedJob
from ganger.questions.notes import warn

type ServedSchedulers = Callable[[], Collection[str] | None]
"""Returns the values of `schedulerName` that a cluster serves; None if the user may not read them."""


def warn_of_job(job: ExpandedJob, served_schedulers: ServedSchedulers) -> None:
    ignored_gang = describe_ignored_gang(job)
    unserved = _count_pods_without_scheduler(job.pods, served_schedulers)
    for scheduler, number in unserved.items():
        text = f"{count_noun(number, 'Pod')} of {job.title} {_describe_missing_scheduler(scheduler, number)}"
        if ignored_gang:
            text += ". With another schedulerName, they would be scheduled one by one, not as a gang"
        warn(text)
    if ignored_gang and not unserved:
        warn(
            f"the Pods of {job.title} will be scheduled one by one, because a simulated cluster ignores "
            f"{ignored_gang}. To start them together, name a PodGroup in their spec.schedulingGroup"
        )
    if job.later_roles:
        warn(
            f"{job.title} gets no Pods and no gang for {first_few(job.later_roles)}, which must wait for "
            "other Pods to complete. A simulated cluster has no controller that would create them then"
        )


def warn_of_bare_pods(manifests: Sequence[Mapping[str, Any]], served_schedulers: ServedSchedulers) -> None:
    """Warn once for each scheduler that the cluster lacks. The manifests are not validated yet."""
    pods = [each for each in manifests if each.get("kind") == POD.name and isinstance(each.get("spec"), dict)]
    unbound = [pod for pod in pods if not pod["spec"].get("nodeName")]
    for scheduler, number in _count_pods_without_scheduler(unbound, served_schedulers).items():
        warn(f"{count_noun(number, 'Pod')} {_describe_missing_scheduler(scheduler, number)}")


def _count_pods_without_scheduler(
    pods: Sequence[Mapping[str, Any]], served_schedulers: ServedSchedulers
) -> Counter[str]:
    names = [str(pod["spec"].get("schedulerName") or DEFAULT_SCHEDULER) for pod in pods]
    served = served_schedulers() if names else None
    return Counter(name for name in names if served is not None and name not in served)


def _describe_missing_scheduler(scheduler: str, number: int) -> str:
    they_name = by_count(number, "it names", "they name")
    return f"will not be scheduled: {they_name} the scheduler {scheduler}, which this cluster does not have"
