"""Replaces the jobs among manifests by their groups and Pods, for `ganger apply` and `ganger delete`.

A simulated cluster has no controllers for jobs, and does not store a job. It only has what the controller
would make, with the job as the owner. Where that is less than the job asks for, the user gets a warning.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from typing import Any, NamedTuple

from msgspec.structs import replace

from ganger.domain.errors import Refused
from ganger.domain.kube.kinds import POD, POD_GROUP, WORKLOAD, Kind, kind_of
from ganger.interpreting.admission.api_types.meta import DEFAULT_NAMESPACE
from ganger.interpreting.admission.documents import Document
from ganger.interpreting.workloads.jobs.owners import controller_reference
from ganger.interpreting.workloads.jobs.pods_of_jobs import (
    ExpandedJob,
    expand_job,
    is_named_by_jobs,
    is_of_known_job_kind,
    qualified_kind,
    simulated_owner_reference,
)
from ganger.questions.errors import CannotDo
from ganger.questions.job_warnings import ServedSchedulers, warn_of_bare_pods, warn_of_job
from ganger.questions.manifest_files import Manifests, add_location_to_errors
from ganger.questions.notes import format_kind_counts, print_note, warn
from ganger.questions.targets import NamedObject
lazy from ganger.interpreting.workloads.validation.made_objects import first_refused_object
lazy from ganger.whatif.manifest_checks import validate_submitted_manifest

_Manifest = dict[str, Any]

type ListStored = Callable[[Kind, str], Sequence[_Manifest]]
"""Lists a cluster's objects of a kind in a namespace."""


class Application(NamedTuple):
    """The manifests to apply, and the objects to delete, which jobs with groups no longer want.

    `updated_jobs` has the job of each Workload and PodGroup that is stored already, by kind and name.
    `has_left_job` says that the manifests have nothing of some job that was given.
    """

    manifests: Manifests
    surplus: list[NamedObject]
    updated_jobs: dict[tuple[str, str], str]
    has_left_job: bool

    @contextmanager
    def explaining_refusals(self) -> Iterator[None]:
        """Name the file of a refused manifest. If it is the stored group of a job, name that job, too."""
        with add_location_to_errors(self.manifests):
            try:
                yield
            except Refused as refusal:
                if (job := self.updated_jobs.get((refusal.kind, refusal.name))) is None:
                    raise
                advice = f"this change of {job} needs new groups, so delete the job and apply it again"
                raise CannotDo(f"{self.manifests.last_read_location}: {advice}: {refusal}") from refusal


class JobObjects:
    """Expands the jobs in `manifests` for one simulated cluster. `namespace` is for manifests without one."""

    def __init__(self, manifests: Manifests, list_stored: ListStored, namespace: str | None) -> None:
        self._manifests = manifests
        self._list_stored = cache(list_stored)
        self._stored_by_name = cache(self._index_by_name)
        self._stored_by_owner = cache(self._index_by_owner)
        self._namespace = namespace or DEFAULT_NAMESPACE
        self._use_documents(manifests.documents)

    def _use_documents(self, documents: Sequence[Document]) -> None:
        self._documents = [each for each in documents if not is_named_by_jobs(each.value)]
        self._runtimes = [each.value for each in documents if is_named_by_jobs(each.value)]
        self._workloads = [each.value for each in documents if _is_workload(each.value)]

    def to_apply(self, served_schedulers: ServedSchedulers) -> Application:
        """Return what to change, and warn of gangs that will not start whole. Raises CannotDo."""
        self._use_documents(list(map(_validated, self._manifests.documents)))
        if self._runtimes:
            kinds = format_kind_counts(Counter(each["kind"] for each in self._runtimes))
            print_note(f"used for the jobs in these files, but not stored: {kinds}")
        documents: list[Document] = []
        applied: list[ExpandedJob] = []
        is_any_job_blocked = False
        for document in self._documents:
            if not is_of_known_job_kind(document.value):
                documents.append(document)
                continue
            job = self._expand(document)
            refused = first_refused_object(job.facts.made_objects)
            if obstacle := refused.error.message if refused else job.obstacle:
                raise CannotDo(f"{document.location}: {job.title} would get no Pods: {obstacle}")
            if reason := self._reason_to_leave(job):
                warn(f"{job.title} is not applied: {reason}")
                is_any_job_blocked = True
            elif job.pods:
                warn_of_job(job, served_schedulers)
                applied.append(job)
                documents += (replace(document, value=each) for each in (*job.objects, *job.pods))
        if not documents and not is_any_job_blocked:
            raise self._no_objects_error()
        warn_of_bare_pods([each.value for each in self._documents], served_schedulers)
        return Application(
            Manifests(documents, self._manifests.skipped),
            [each for job in applied for each in self._surplus_of(job)],
            {key: job.title for job in applied for key in self._stored_groups_of(job)},
            has_left_job=len(applied) < sum(is_of_known_job_kind(each.value) for each in self._documents),
        )

    def to_delete(self) -> Manifests:
        """Return the manifests to delete. A job stands for all that it owns. Raises CannotDo."""
        documents: list[Document] = []
        for document in self._documents:
            objects = [document.value]
            if is_of_known_job_kind(document.value):
                with _naming_location(document):
                    owned = self._owned_by(document.value, POD, POD_GROUP, WORKLOAD)
                objects = owned or self._expand(document).pods  # the error will name a Pod that is missing
            documents += (replace(document, value=each) for each in objects)
        if not documents:
            raise self._no_objects_error()
        return Manifests(documents, self._manifests.skipped)

    def _no_objects_error(self) -> CannotDo:
        sources = dict.fromkeys(each.source for each in self._manifests.documents)
        return CannotDo(f"no objects found in {', '.join(sources)}")

    def _expand(self, document: Document) -> ExpandedJob:
        namespace = self._namespace_of(document.value)
        with _naming_location(document):
            job = expand_job(document.value, lambda: self._workloads_in(namespace), self._runtimes)
        if not job.pods:
            print_note(f"{document.location}: this {document.value['kind']} is suspended or requests no Pods")
        for pod in self._stored_pods_of(job):
            owner = controller_reference(pod["metadata"]) or job.owner
            if qualified_kind(owner) != qualified_kind(job.owner):
                other = f'{owner["kind"]} "{owner["name"]}" of {owner["apiVersion"]}'
                text = f"the Pod {_name_of(pod)} belongs to {other}, which is another job"
                raise CannotDo(f"{document.location}: {text}")
        return job

    def _workloads_in(self, namespace: str) -> dict[str, _Manifest]:
        given = (each for each in self._workloads if self._namespace_of(each) == namespace)
        return {**self._stored_by_name(WORKLOAD, namespace), **{_name_of(each): each for each in given}}

    def _reason_to_leave(self, job: ExpandedJob) -> str:
        """Say why the Pods of an earlier version of the job are in the way; empty if they are not."""
        stored, wanted = self._stored_pods_of(job), {_name_of(pod): _group_of(pod) for pod in job.pods}
        misplaced = [pod for pod in stored if _group_of(pod) != wanted[_name_of(pod)]]
        if not job.objects and not self._stored_groups_of(job):
            return ""
        if any(map(_is_terminating, (*stored, *self._owned_by(job.manifest, POD_GROUP)))):
            return "some of its Pods are still being deleted. Try again when they are gone"
        if not misplaced:
            return ""
        where = "in another PodGroup" if any(map(_group_of, misplaced)) else "without a PodGroup"
        named = (
            f"{qualified_kind(job.owner).lower()}/{job.owner['name']} -n {self._namespace_of(job.manifest)}"
        )
        return (
            f"its Pods are already stored {where if job.objects else 'in a PodGroup'}, and a Pod cannot "
            f"change its group. The job must be deleted with `ganger delete {named}`, and applied again"
        )

    def _surplus_of(self, job: ExpandedJob) -> list[NamedObject]:
        """Return what a job with groups no longer wants. Such a Pod could take a needed member's place."""
        wanted = {(each["kind"], _name_of(each)) for each in (*job.objects, *job.pods)}
        owned = self._owned_by(job.manifest, POD, POD_GROUP, WORKLOAD) if job.objects else []
        return [
            NamedObject(kind_of(each), each["metadata"]["namespace"], _name_of(each))
            for each in owned
            if (each["kind"], _name_of(each)) not in wanted and not _is_terminating(each)
        ]

    def _stored_groups_of(self, job: ExpandedJob) -> list[tuple[str, str]]:
        return [(each["kind"], _name_of(each)) for each in self._owned_by(job.manifest, WORKLOAD, POD_GROUP)]

    def _stored_pods_of(self, job: ExpandedJob) -> list[_Manifest]:
        """Return the stored Pods that have the names of the job's Pods."""
        stored = self._stored_by_name(POD, self._namespace_of(job.manifest))
        return [stored[name] for name in map(_name_of, job.pods) if name in stored]

    def _owned_by(self, job: Mapping[str, Any], *kinds: Kind) -> list[_Manifest]:
        uid, namespace = simulated_owner_reference(job)["uid"], self._namespace_of(job)
        return [each for kind in kinds for each in self._stored_by_owner(kind, namespace).get(uid, ())]

    def _index_by_name(self, kind: Kind, namespace: str) -> dict[str, _Manifest]:
        return {_name_of(each): each for each in self._list_stored(kind, namespace)}

    def _index_by_owner(self, kind: Kind, namespace: str) -> dict[str, list[_Manifest]]:
        found: dict[str, list[_Manifest]] = {}
        for each in self._list_stored(kind, namespace):
            if (owner := controller_reference(each["metadata"])) is not None:
                found.setdefault(owner["uid"], []).append(each)
        return found

    def _namespace_of(self, manifest: Mapping[str, Any]) -> str:
        metadata = manifest.get("metadata")
        named = metadata.get("namespace") if isinstance(metadata, dict) else None
        return str(named or self._namespace)


@contextmanager
def _naming_location(document: Document) -> Iterator[None]:
    try:
        yield
    except Refused as refusal:
        raise CannotDo(f"{document.location}: {refusal}") from refusal


def _validated(document: Document) -> Document:
    """Return a job or a runtime as an API server would store it. Admission judges the other kinds."""
    if not (is_of_known_job_kind(document.value) or is_named_by_jobs(document.value)):
        return document
    with _naming_location(document):
        return replace(document, value=validate_submitted_manifest(document.value))


def _is_workload(manifest: _Manifest) -> bool:
    is_named = isinstance(manifest.get("metadata"), dict) and "name" in manifest["metadata"]
    is_of_kubernetes = str(manifest.get("apiVersion")).startswith(f"{WORKLOAD.group}/")
    return manifest.get("kind") == WORKLOAD.name and is_of_kubernetes and is_named


def _is_terminating(stored: _Manifest) -> bool:
    return "deletionTimestamp" in stored["metadata"]


def _name_of(manifest: _Manifest) -> str:
    return str(manifest["metadata"]["name"])


def _group_of(pod: _Manifest) -> object:
    return pod["spec"].get("schedulingGroup")
