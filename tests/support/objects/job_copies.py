"""The manifests with which a user submits a job of a cluster once more, under another name."""

from collections.abc import Collection, Sequence
from typing import Any

from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.worker.cluster import Cluster
from support.objects.build import Manifest

_WRITTEN_METADATA = ("namespace", "labels", "annotations")
_GENERATED = ("controller-uid", "job-name", "nodeName", "preemptionPolicy")


def copy_of_job(cluster: Cluster, job: JobView, saved: Sequence[Manifest]) -> list[Manifest]:
    """Return the job's object, or else its Pods, and the groups that have no owner.

    An object is taken from `saved` if it is there, since the log lacks some fields.
    """
    state = cluster.state
    top = job.parts[0].manifest if job.parts else None
    groups = list(job.groups)
    for group in groups:  # it grows by the children
        if group.kind == "CompositePodGroup":
            groups += state.forest.children(group.key)
    whole = {_identity(each): each for each in saved}
    of_groups = (cluster.manifest_at(each.manifest) for each in groups)
    logged = [
        *(each for each in of_groups if not each["metadata"].get("ownerReferences")),
        *([top] if top else (cluster.manifest_at(pod.manifest) for pod in job.pods)),
    ]
    originals = [whole.get(_identity(each), each) for each in logged]
    names = {each["metadata"]["name"] for each in originals}
    return [_as_written(each, names) for each in originals if "apiVersion" in each]


def _identity(manifest: Manifest) -> tuple[str | None, ...]:
    metadata = manifest.get("metadata", {})
    return manifest.get("kind"), metadata.get("namespace"), metadata.get("name")


def _as_written(manifest: Manifest, names: Collection[str]) -> Manifest:
    metadata = {key: value for key, value in manifest["metadata"].items() if key in _WRITTEN_METADATA}
    metadata["name"] = f"{manifest['metadata']['name']}-copy"
    spec = dict(manifest.get("spec") or {})
    spec.pop("priority", None)
    if manifest["kind"] == "Job":
        spec.pop("selector", None)
    elif manifest["apiVersion"] == "apps/v1" and "selector" not in spec:
        labels = {"app": metadata["name"]}
        spec["selector"] = {"matchLabels": labels}
        spec["template"] = spec.get("template", {}) | {"metadata": {"labels": labels}}
    written = {"apiVersion": manifest["apiVersion"], "kind": manifest["kind"], "metadata": metadata}
    return _adapt_to_copy(written | {"spec": spec}, names)


def _adapt_to_copy(value: Any, names: Collection[str], key: str = "") -> Any:
    """Return `value` with the new names of its groups, and without what the cluster has generated."""
    if isinstance(value, dict):
        kept = (each for each in value if not each.endswith(_GENERATED))
        return {each: _adapt_to_copy(value[each], names, each) for each in kept}
    if key in ("containers", "initContainers") and value:
        return [_as_valid_container(each, f"{key.lower()}-{number}") for number, each in enumerate(value)]
    if isinstance(value, list):
        return [_adapt_to_copy(each, names) for each in value]
    return f"{value}-copy" if "group" in key.lower() and value in names else value


def _as_valid_container(container: Manifest, name: str) -> Manifest:
    """Add the required fields that a log does not keep."""
    resources = container.get("resources") or {}
    devices = {each: amount for each, amount in (resources.get("requests") or {}).items() if "/" in each}
    limits = devices | (resources.get("limits") or {})
    return {"name": name, "image": "app:1", **container, "resources": resources | {"limits": limits}}
