"""The Pods that the controller of a job would make, for a cluster that has no such controller."""

from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, Final

from ganger.domain.errors import BadRequest
from ganger.domain.kube.uids import uid_for_name
from ganger.domain.workloads.jobs.reader import JobFacts, JobReader, PodRole
from ganger.domain.workloads.jobs.registry import READER_OF

MOST_PODS: Final = 20_000


def qualified_kind(manifest: Mapping[str, Any]) -> str:
    """`Job.batch`, `ResourceQuota`."""
    group = str(manifest.get("apiVersion")).rpartition("/")[0]
    return ".".join(filter(None, (str(manifest.get("kind")), group)))


def name_in(manifest: Mapping[str, Any]) -> str:
    """The name of an object that is not created yet. Raises BadRequest if it has none."""
    metadata = manifest.get("metadata")
    name = metadata.get("name") or metadata.get("generateName") if isinstance(metadata, dict) else None
    if not isinstance(name, str) or not name.rstrip("-"):
        raise BadRequest(f"metadata.name: Required value: a {manifest.get('kind')} must have a name")
    return name.rstrip("-")


def facts_in(reader: JobReader, manifest: Mapping[str, Any]) -> JobFacts:
    """Raises BadRequest if `manifest` is no valid job."""
    try:
        return reader.facts(manifest)
    except ValueError as error:
        raise BadRequest(f'{manifest["kind"]} "{name_in(manifest)}" is invalid: {error}') from error


def owner_reference(manifest: Mapping[str, Any], uid: str) -> dict[str, Any]:
    """What a Pod of the job `manifest` has in `ownerReferences`."""
    kind = {name: manifest[name] for name in ("apiVersion", "kind")}
    return {**kind, "name": name_in(manifest), "uid": uid, "controller": True}


def pods_in_place_of(manifest: dict[str, Any]) -> list[dict[str, Any]]:
    """The Pods of a job, with the same names every time. Any other object stands for itself.

    A suspended job has none. Raises BadRequest if the job is invalid, or does not say what its Pods are.
    """
    reader = READER_OF.get(qualified_kind(manifest))
    if reader is None:
        return [manifest]
    title, facts = f'{manifest["kind"]} "{name_in(manifest)}"', facts_in(reader, manifest)
    if any(role.template is None for role in facts.roles):
        raise BadRequest(f"{title} does not say what its Pods request: give the Pods instead")
    if (number := sum(role.number for role in facts.roles)) > MOST_PODS:
        raise BadRequest(f"{title} has {number:,} Pods: must have at most {MOST_PODS:,}")
    roles = () if facts.suspended else facts.roles
    return [pod for role in roles for pod in _pods_of(manifest, role, is_named=len(roles) > 1)]


def _pods_of(job: Mapping[str, Any], role: PodRole, *, is_named: bool) -> Iterator[dict[str, Any]]:
    name = f"{name_in(job)}-{role.name.lower()}" if is_named else name_in(job)
    owner = owner_reference(job, uid_for_name(f"{qualified_kind(job)}/{name_in(job)}"))
    place = {"namespace": job["metadata"]["namespace"]} if job["metadata"].get("namespace") else {}
    for index in range(role.number):
        pod = deepcopy(dict(role.template or {}))
        metadata = {
            **(pod.get("metadata") or {}),
            **place,
            "name": f"{name}-{index}",
            "ownerReferences": [owner],
        }
        yield {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod.get("spec")}
