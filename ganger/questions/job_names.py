"""Replaces the names of jobs by the objects that stand for them, since a simulated cluster stores no job."""

from collections import defaultdict
from collections.abc import Sequence
from functools import cache, partial
from typing import Final

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, KINDS, POD, POD_GROUP, WORKLOAD, Kind, kind_named
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata, normalize_kind
from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.questions.job_objects import ListStored
from ganger.questions.targets import NamedObject

_JOB_KINDS: Final = {normalize_kind(each.declared.name): each.declared.kind for each in READERS}


def kind_or_job_kind_named(word: str) -> Kind:
    """Return the kind of object or of job that a word such as `pg` or `jobs.batch` means. Raises NotFound."""
    kind = _JOB_KINDS.get(normalize_kind(word))
    if kind is None or ("." in word and not word.lower().endswith(f".{kind.group}")):
        return kind_named(word)
    return kind


def expand_job_names(
    targets: Sequence[NamedObject], list_stored: ListStored, *, ignore_not_found: bool
) -> list[NamedObject]:
    """Replace each job by all that it owns, and name each object once. Raises NotFound if it owns nothing."""
    jobs_in = cache(partial(_objects_by_job, list_stored))
    found: list[NamedObject] = []
    for target in targets:
        kind, namespace, name = target
        if kind in KINDS:
            found.append(target)
        elif owned := jobs_in(namespace).get((f"{kind.name}.{kind.group}", name)):
            found += owned
        elif not ignore_not_found:
            text = f"no Pod and no PodGroup in namespace {namespace} belongs to {kind.singular}/{name}"
            namesakes = [f"{other.lower()}/{name}" for other, each in jobs_in(namespace) if each == name]
            hint = f"; did you mean {' or '.join(namesakes)}?" if namesakes else ""
            raise NotFound(text + hint, name=name, group=kind.group, kind=kind.plural)
    return list(dict.fromkeys(found))


def _objects_by_job(list_stored: ListStored, namespace: str) -> dict[tuple[str, str], list[NamedObject]]:
    """Return the objects of a namespace by the qualified kind and the name of their jobs.

    A Pod from a real cluster can belong to two jobs, such as a ReplicaSet and its Deployment.
    """
    found: dict[tuple[str, str], list[NamedObject]] = defaultdict(list)
    for kind in (POD, POD_GROUP, COMPOSITE_POD_GROUP, WORKLOAD):
        for stored in list_stored(kind, namespace):
            metadata = OwnerMetadata.from_metadata(stored["metadata"])
            if not metadata.owners:
                continue
            owner = metadata.owners[0]
            for job in filter(None, (owner, metadata.parent_by_labels(owner))):
                found[job.qualified, job.name].append(
                    NamedObject(kind, namespace, stored["metadata"]["name"])
                )
    return found
