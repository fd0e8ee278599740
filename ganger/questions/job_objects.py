"""Replaces the jobs among manifests by their groups and Pods, for `ganger apply` and `ganger delete`.

A simulated cluster has no controllers for jobs, and does not store a job. It only has what the controller
would make, with the job as the owner. Where that is less than the job asks for, the user gets a warning.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from typing import Any, TypeAlias

from msgspec.structs import replace

from ganger.domain.admission.api_types.meta import DEFAULT_NAMESPACE
from ganger.domain.admission.documents import Document
from ganger.domain.errors import Refused
from ganger.domain.kube.kinds import POD, POD_GROUP, WORKLOAD, Kind
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.workloads.jobs.declared_gangs import describe_ignored_gang
from ganger.domain.workloads.jobs.pods_of_jobs import (
    ExpandedJob,
    expand_job,
    is_named_by_jobs,
    is_of_known_job_kind,
)
from ganger.questions.errors import CannotDo
from ganger.questions.manifest_files import Manifests
from ganger.questions.notes import format_kind_counts, print_note, warn

_Manifest: TypeAlias = dict[str, Any]

ListStored: TypeAlias = Callable[[Kind, str], Sequence[_Manifest]]
"""Lists a cluster's objects of a kind in a namespace."""


class JobObjects:
    """Expands the jobs in `manifests` for one simulated cluster. `namespace` is for manifests without one."""

    def __init__(self, manifests: Manifests, list_stored: ListStored, namespace: str | None) -> None:
        self._manifests = manifests
        self._list_stored = cache(list_stored)
        self._namespace = namespace or DEFAULT_NAMESPACE
        self._runtimes = [each.value for each in manifests.documents if is_named_by_jobs(each.value)]
        self._workloads = [each.value for each in manifests.documents if _is_workload(each.value)]

    def to_apply(self, served_schedulers: Callable[[], Collection[str]]) -> Manifests:
        """Return the manifests to apply, and warn of gangs that will not start whole. Raises CannotDo."""
        documents: list[Document] = []
        bare_pods = []
        for document in self._manifests.documents:
            if is_of_known_job_kind(document.value) or is_named_by_jobs(document.value):
                _validate_scheduling(document)
        for document, job in self._documents_with_jobs():
            if job is None:
                documents.append(document)
                bare_pods += [document.value] if _is_unbound_pod(document.value) else []
            elif self._is_to_be_applied(document, job):
                _warn_of_scheduling(job, served_schedulers)
                documents += (replace(document, value=each) for each in (*job.objects, *job.pods))
        for scheduler, number in _count_pods_without_scheduler(bare_pods, served_schedulers).items():
            warn(f"{count_noun(number, 'Pod')} {_describe_missing_scheduler(scheduler, number)}")
        return Manifests(documents, self._manifests.skipped)

    def to_delete(self) -> Manifests:
        """Return the manifests to delete. A job stands for its Pods, and for its stored groups."""
        documents: list[Document] = []
        for document, job in self._documents_with_jobs():
            objects = [document.value] if job is None else self._pods_and_stored_groups(job)
            documents += (replace(document, value=each) for each in objects)
        return Manifests(documents, self._manifests.skipped)

    def _documents_with_jobs(self) -> Iterator[tuple[Document, ExpandedJob | None]]:
        if self._runtimes:
            kinds = format_kind_counts(Counter(each["kind"] for each in self._runtimes))
            print_note(f"not stored, only used for the jobs in these files: {kinds}")
        for document in self._manifests.documents:
            if is_of_known_job_kind(document.value):
                yield document, self._expand(document)
            elif not is_named_by_jobs(document.value):
                yield document, None

    def _expand(self, document: Document) -> ExpandedJob:
        namespace = self._namespace_of(document.value)
        with _naming_location(document):
            job = expand_job(document.value, lambda: self._workloads_in(namespace), self._runtimes)
        if not job.pods:
            print_note(f"{document.location}: this {document.value['kind']} is suspended or wants no Pods")
        return job

    def _workloads_in(self, namespace: str) -> dict[str, _Manifest]:
        given = (each for each in self._workloads if self._namespace_of(each) == namespace)
        return {_name_of(each): each for each in (*self._list_stored(WORKLOAD, namespace), *given)}

    def _is_to_be_applied(self, document: Document, job: ExpandedJob) -> bool:
        """Warn of what an earlier version of the job has left, and return False if that is in the way."""
        if job.obstacle:
            raise CannotDo(f"{document.location}: {job.title} would get no Pods: {job.obstacle}")
        if not job.objects:
            return True
        stored = self._stored_objects_of(job, POD)
        wanted = {_name_of(pod): _group_of(pod) for pod in job.pods}
        kept = [pod for pod in stored if _name_of(pod) in wanted]
        misplaced = [pod for pod in kept if _group_of(pod) != wanted[_name_of(pod)]]
        is_being_deleted = bool(misplaced) and all(map(_is_terminating, misplaced))
        if is_being_deleted or any(map(_is_terminating, self._stored_objects_of(job, POD_GROUP))):
            warn(f"{job.title} is not applied: it is still being deleted. Try again when its Pods are gone")
            return False
        if misplaced:
            where = "in another PodGroup" if any(map(_group_of, misplaced)) else "without a PodGroup"
            warn(
                f"{job.title} is not applied: its Pods are already stored {where}, and a Pod cannot change "
                "its group. The job must be deleted and applied again"
            )
            return False
        if surplus := [_name_of(pod) for pod in stored if _name_of(pod) not in wanted]:
            pods = by_count(len(surplus), "the Pod", "the Pods")
            warn(f"{job.title} no longer wants {pods} {first_few(surplus)}, which apply does not delete")
        return True

    def _pods_and_stored_groups(self, job: ExpandedJob) -> list[_Manifest]:
        """A job with groups also stands for the Pods that an earlier, larger version has left in them."""
        groups = [*self._stored_objects_of(job, POD_GROUP), *self._stored_objects_of(job, WORKLOAD)]
        if not groups:
            return job.pods
        return [*self._stored_objects_of(job, POD), *groups]

    def _stored_objects_of(self, job: ExpandedJob, kind: Kind) -> list[_Manifest]:
        stored = self._list_stored(kind, self._namespace_of(job.manifest))
        return [each for each in stored if job.owner in (each["metadata"].get("ownerReferences") or ())]

    def _namespace_of(self, manifest: Mapping[str, Any]) -> str:
        metadata = manifest.get("metadata")
        return str((isinstance(metadata, dict) and metadata.get("namespace")) or self._namespace)


@contextmanager
def _naming_location(document: Document) -> Iterator[None]:
    try:
        yield
    except Refused as refusal:
        raise CannotDo(f"{document.location}: {refusal}") from refusal


def _validate_scheduling(document: Document) -> None:
    """Check only what becomes a group. The rest of a job becomes Pods, and admission judges these."""
    if not _has_field(document.value.get("spec"), "scheduling"):
        return
    from ganger.domain.workloads.validation.operators.registry import raise_if_scheduling_is_invalid  # slow

    with _naming_location(document):
        raise_if_scheduling_is_invalid(document.value)


def _has_field(value: Any, name: str) -> bool:
    if isinstance(value, dict):
        return name in value or any(_has_field(each, name) for each in value.values())
    return isinstance(value, list) and any(_has_field(each, name) for each in value)


def _warn_of_scheduling(job: ExpandedJob, served_schedulers: Callable[[], Collection[str]]) -> None:
    ignored_gang = describe_ignored_gang(job.facts, job.pods)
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


def _count_pods_without_scheduler(
    pods: Sequence[_Manifest], served_schedulers: Callable[[], Collection[str]]
) -> Counter[str]:
    names = [str(pod["spec"].get("schedulerName") or DEFAULT_SCHEDULER) for pod in pods]
    return Counter(name for name in names if name not in served_schedulers())


def _describe_missing_scheduler(scheduler: str, number: int) -> str:
    they_name = by_count(number, "it names", "they name")
    return f"will not be scheduled: {they_name} the scheduler {scheduler}, which this cluster does not have"


def _is_workload(manifest: _Manifest) -> bool:
    is_named = isinstance(manifest.get("metadata"), dict) and "name" in manifest["metadata"]
    is_of_kubernetes = str(manifest.get("apiVersion")).startswith(f"{WORKLOAD.group}/")
    return manifest.get("kind") == WORKLOAD.name and is_of_kubernetes and is_named


def _is_unbound_pod(manifest: _Manifest) -> bool:
    spec = manifest.get("spec")
    return manifest.get("kind") == POD.name and isinstance(spec, dict) and not spec.get("nodeName")


def _is_terminating(stored: _Manifest) -> bool:
    return "deletionTimestamp" in stored["metadata"]


def _name_of(manifest: _Manifest) -> str:
    return str(manifest["metadata"]["name"])


def _group_of(pod: _Manifest) -> object:
    return pod["spec"].get("schedulingGroup")
