"""The cluster-wide objects that tell of namespaces, and the fields by which they belong to namespaces.

`NameIndex.may_see` has the rule that follows from them.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from ganger.domain.kube.kinds import PERSISTENT_VOLUME
from ganger.domain.kube.phrase import CROSS_NAMESPACE_KINDS, QUEUE_KINDS
from ganger.domain.kube.pod_affinity import NAME_LABEL
from ganger.domain.kube.wording import HIDDEN
from ganger.interpreting.workloads.queues.volcano import DEFAULT_QUEUE
from ganger.interpreting.workloads.read_kinds.autoscaler_status import is_status_subject

NAMESPACE_FIELDS: Final = ("namespaceSelector", "namespaces")
"""The fields with which a cluster-wide object chooses namespaces. No tenant sees their values."""

_VOLCANO_GROUP: Final = "PodGroup.scheduling.volcano.sh"
_QUEUE_FIELDS: Final = {
    "LocalQueue.kueue.x-k8s.io": ("ClusterQueue", ("clusterQueue",)),
    "Workload.kueue.x-k8s.io": ("ClusterQueue", ("clusterQueue",)),
    "ClusterQueue.kueue.x-k8s.io": ("Cohort", ("cohort", "cohortName")),
    "Cohort.kueue.x-k8s.io": ("Cohort", ("parentName",)),
    "Job.batch.volcano.sh": ("Queue", ("queue",)),
    _VOLCANO_GROUP: ("Queue", ("queue",)),
    "Queue.scheduling.volcano.sh": ("Queue", ("parent",)),
    "PodGroup.scheduling.run.ai": ("Queue", ("queue",)),
    "Queue.scheduling.run.ai": ("Queue", ("parentQueue",)),
}
"""By kind: the kind of the queue that an object is in, and the fields which can name that queue."""

KINDS_IN_QUEUES: Final = frozenset(_QUEUE_FIELDS)


def needs_cluster_wide_right(subject: str) -> bool:
    """Return whether the object is visible only to users who may see all namespaces.

    False for a PersistentVolume, which the namespaces that claim it may see too.
    """
    if is_status_subject(subject):
        return True  # a provider's error can name an account
    kind, slash, _ = subject.partition("/")
    return bool(slash) and kind in CROSS_NAMESPACE_KINDS and kind != PERSISTENT_VOLUME.name


def is_queue(subject: str) -> bool:
    kind, *key = subject.split("/")
    return kind in QUEUE_KINDS and len(key) == 1


def is_volume(subject: str) -> bool:
    return subject.startswith(f"{PERSISTENT_VOLUME.name}/")


def queue_named_by(kind: str, manifest: Mapping[str, Any]) -> str | None:
    """Return the subject of the queue that an object of `KINDS_IN_QUEUES` is in; for a queue, its parent."""
    queue_kind, fields = _QUEUE_FIELDS[kind]
    naming = mapping_at(mapping_at(manifest, "status"), "admission") or mapping_at(manifest, "spec")
    for field in fields:
        if name := naming.get(field):
            return f"{queue_kind}/{name}"
    return f"Queue/{DEFAULT_QUEUE}" if kind == _VOLCANO_GROUP else None


def claiming_namespace(volume: Mapping[str, Any]) -> str | None:
    """Return the namespace in the `claimRef` of a PersistentVolume."""
    return mapping_at(mapping_at(volume, "spec"), "claimRef").get("namespace") or None


def mapping_at(fields: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """Return a field that is a map; an empty map if it is absent, or has another type."""
    part = fields.get(name)
    return part if isinstance(part, Mapping) else {}


def without_chosen_namespaces(value: Any) -> Any:
    """Return a copy of decoded JSON in which the `NAMESPACE_FIELDS` are hidden, unless they are empty."""
    if isinstance(value, list):
        return [without_chosen_namespaces(each) for each in value]
    if not isinstance(value, dict):
        return value
    return {
        name: HIDDEN if name in NAMESPACE_FIELDS and each else without_chosen_namespaces(each)
        for name, each in value.items()
    }


def texts_choosing_namespaces(value: Any, path: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield the names, label keys and label values in the `NAMESPACE_FIELDS` of decoded JSON."""
    if isinstance(value, list):
        for each in value:
            yield from texts_choosing_namespaces(each, path)
    elif isinstance(value, dict):
        if path[-1:] == ("matchLabels",):
            yield from texts_choosing_namespaces(list(value), path)
        for name, each in value.items():
            yield from texts_choosing_namespaces(each, (*path, name))
    elif isinstance(value, str) and value != NAME_LABEL and any(each in path for each in NAMESPACE_FIELDS):
        yield value
