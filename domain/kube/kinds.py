"""The kinds of object that ganger accepts, and their names."""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from ganger.domain.errors import AlreadyExists, BadRequest, Conflict, NotFound
from ganger.domain.kube.traits import DEFAULT_TRAITS, OF_JOB, Traits

SCHEDULING = "scheduling.k8s.io"
STORAGE = "storage.k8s.io"
RESOURCE = "resource.k8s.io"


class Kind(msgspec.Struct, frozen=True, kw_only=True):
    """A Kubernetes resource type, with its API group, versions and names.

    The first of `versions` is the storage version. `converted` are other versions that admission accepts.
    `group` is empty for the core API, and `short` has kubectl's short names.
    """

    name: str
    group: str = ""
    versions: tuple[str, ...]
    plural: str
    short: tuple[str, ...] = ()
    namespaced: bool = True
    converted: tuple[str, ...] = ()
    traits: Traits = DEFAULT_TRAITS

    @property
    def singular(self) -> str:
        return self.name.lower()

    @property
    def version(self) -> str:
        return self.versions[0]

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def resource(self) -> str:
        """The resource as error messages have it: `pods`, `podgroups.scheduling.k8s.io`."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def qualified_name(self) -> str:
        """The kind as error messages have it: `Pod`, `PodGroup.scheduling.k8s.io`."""
        return f"{self.name}.{self.group}" if self.group else self.name

    def key_of(self, namespace: str | None, name: str) -> str:
        """`namespace/name`, or `name` for a cluster-wide kind."""
        return f"{namespace}/{name}" if self.namespaced else name


NODE = Kind(
    name="Node",
    versions=("v1",),
    plural="nodes",
    short=("no",),
    namespaced=False,
    traits=Traits(
        compared_status=("allocatable", "capacity", "conditions"),
        tested=(
            "metadata.labels",
            "spec",
            "status.allocatable",
            "status.capacity",
            "status.conditions.Ready",
        ),
    ),
)
NAMESPACE = Kind(
    name="Namespace",
    versions=("v1",),
    plural="namespaces",
    short=("ns",),
    namespaced=False,
    traits=Traits(tested=("metadata.labels",)),
)
POD = Kind(name="Pod", versions=("v1",), plural="pods", short=("po",), traits=OF_JOB)
POD_GROUP = Kind(
    name="PodGroup",
    group=SCHEDULING,
    versions=("v1beta1", "v1alpha3"),
    plural="podgroups",
    short=("pg",),
    converted=("v1alpha2", "v1"),
    traits=Traits(belongs_to_job=True, shares_out=True, tested=("spec.schedulingPolicy",)),
)
COMPOSITE_POD_GROUP = Kind(
    name="CompositePodGroup",
    group=SCHEDULING,
    versions=("v1alpha3", "v1beta1"),
    plural="compositepodgroups",
    short=("cpg",),
    traits=Traits(belongs_to_job=True, shares_out=True, tested=("spec.schedulingPolicy",)),
)
WORKLOAD = Kind(
    name="Workload",
    group=SCHEDULING,
    versions=("v1beta1", "v1alpha3"),
    plural="workloads",
    short=("wl",),
    converted=("v1alpha2", "v1alpha1", "v1"),
    traits=OF_JOB,
)
PRIORITY_CLASS = Kind(
    name="PriorityClass",
    group=SCHEDULING,
    versions=("v1",),
    plural="priorityclasses",
    short=("pc",),
    namespaced=False,
    traits=Traits(
        immutable=("value", "preemptionPolicy"), tested=("globalDefault", "preemptionPolicy", "value")
    ),
)
POD_DISRUPTION_BUDGET = Kind(
    name="PodDisruptionBudget",
    group="policy",
    versions=("v1",),
    plural="poddisruptionbudgets",
    short=("pdb",),
)

PERSISTENT_VOLUME = Kind(
    name="PersistentVolume",
    versions=("v1",),
    plural="persistentvolumes",
    short=("pv",),
    namespaced=False,
    traits=Traits(
        has_data=True,
        immutable=("spec.csi", "spec.nodeAffinity", "spec.volumeMode"),
        tested=("metadata.labels", "spec.accessModes", "spec.capacity", "spec.claimRef", "spec.nodeAffinity"),
    ),
)
PERSISTENT_VOLUME_CLAIM = Kind(
    name="PersistentVolumeClaim",
    versions=("v1",),
    plural="persistentvolumeclaims",
    short=("pvc",),
    traits=Traits(is_claim=True, has_data=True, immutable=("spec",), tested=("spec",)),
)
STORAGE_CLASS = Kind(
    name="StorageClass",
    group=STORAGE,
    versions=("v1",),
    plural="storageclasses",
    short=("sc",),
    namespaced=False,
    traits=Traits(
        immutable=("provisioner", "reclaimPolicy", "volumeBindingMode"),
        tested=("allowedTopologies", "metadata.annotations", "volumeBindingMode"),
    ),
)
CSI_NODE = Kind(
    name="CSINode",
    group=STORAGE,
    versions=("v1",),
    plural="csinodes",
    namespaced=False,
    traits=Traits(is_reported=True, is_part_of_node=True, tested=("spec.drivers",)),
)
CSI_DRIVER = Kind(
    name="CSIDriver",
    group=STORAGE,
    versions=("v1",),
    plural="csidrivers",
    namespaced=False,
    traits=Traits(
        immutable=("spec.attachRequired", "spec.volumeLifecycleModes"),
        tested=("spec.preventPodSchedulingIfMissing", "spec.storageCapacity"),
    ),
)
CSI_STORAGE_CAPACITY = Kind(
    name="CSIStorageCapacity",
    group=STORAGE,
    versions=("v1",),
    plural="csistoragecapacities",
    traits=Traits(
        is_reported=True,
        gauges=("capacity", "maximumVolumeSize"),
        tested=("nodeTopology", "storageClassName"),
    ),
)
VOLUME_ATTACHMENT = Kind(
    name="VolumeAttachment",
    group=STORAGE,
    versions=("v1",),
    plural="volumeattachments",
    namespaced=False,
    traits=OF_JOB,
)
DEVICE_CLASS = Kind(
    name="DeviceClass",
    group=RESOURCE,
    versions=("v1",),
    plural="deviceclasses",
    namespaced=False,
    traits=Traits(tested=("spec",)),
)
RESOURCE_SLICE = Kind(
    name="ResourceSlice",
    group=RESOURCE,
    versions=("v1",),
    plural="resourceslices",
    namespaced=False,
    traits=Traits(is_reported=True, tested=("spec",)),
)
RESOURCE_CLAIM = Kind(
    name="ResourceClaim",
    group=RESOURCE,
    versions=("v1",),
    plural="resourceclaims",
    traits=Traits(is_claim=True, immutable=("spec",), tested=("spec",)),
)
RESOURCE_CLAIM_TEMPLATE = Kind(
    name="ResourceClaimTemplate",
    group=RESOURCE,
    versions=("v1",),
    plural="resourceclaimtemplates",
    traits=Traits(immutable=("spec",), tested=("spec",)),
)
DEVICE_TAINT_RULE = Kind(
    name="DeviceTaintRule",
    group=RESOURCE,
    versions=("v1",),
    plural="devicetaintrules",
    namespaced=False,
    traits=Traits(only_restricts=True, tested=("spec",)),
)

VOLUME_KINDS = (
    STORAGE_CLASS,
    CSI_DRIVER,
    CSI_NODE,
    CSI_STORAGE_CAPACITY,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    VOLUME_ATTACHMENT,
)
DEVICE_KINDS = (DEVICE_CLASS, RESOURCE_SLICE, DEVICE_TAINT_RULE, RESOURCE_CLAIM_TEMPLATE, RESOURCE_CLAIM)
CLAIM_KINDS = (*VOLUME_KINDS, *DEVICE_KINDS)
"""The kinds that matter only to Pods with volumes or devices."""

EVENT = Kind(name="Event", versions=("v1",), plural="events", short=("ev",))
"""Kubernetes Events, which can only be read."""
EVENT_OF_GROUP = Kind(name="Event", group="events.k8s.io", versions=("v1",), plural="events", short=("ev",))
"""Kubernetes Events in the newer API, `events.k8s.io`."""

KINDS = (
    NODE,
    NAMESPACE,
    POD,
    POD_GROUP,
    COMPOSITE_POD_GROUP,
    WORKLOAD,
    PRIORITY_CLASS,
    POD_DISRUPTION_BUDGET,
    *CLAIM_KINDS,
)

_BY_NAME = {
    name: kind
    for kind in KINDS
    for name in (kind.singular, kind.plural, kind.resource, f"{kind.singular}.{kind.group}", *kind.short)
}
_BY_GROUP_VERSION = {
    (f"{kind.group}/{version}" if kind.group else version, kind.name): kind
    for kind in KINDS
    for version in (*kind.versions, *kind.converted)
}


def find_kind(text: str) -> Kind | None:
    """Look up a kind by its singular, plural or short name, ignoring case; None if it is unknown."""
    return _BY_NAME.get(text.lower())


def kind_named(text: str) -> Kind:
    """Look up a kind by its singular, plural or short name, ignoring case. Raises NotFound."""
    kind = _BY_NAME.get(text.lower())
    if kind is None:
        raise _unknown_kind_error(text, KINDS)
    return kind


def kind_or_event_named(text: str) -> Kind:
    """Look up a kind by its singular, plural or short name, including Event. Raises NotFound."""
    if text.lower() in ("event", "events", *EVENT.short):
        return EVENT
    kind = _BY_NAME.get(text.lower())
    if kind is None:
        raise _unknown_kind_error(text, (*KINDS, EVENT))
    return kind


def is_word_for_gangs(text: str) -> bool:
    """Whether `text` is the everyday word for PodGroups, which is not the name of a kind."""
    return text.lower() in ("gang", "gangs")


def _unknown_kind_error(text: str, known: Iterable[Kind]) -> NotFound:
    names = ", ".join(kind.plural for kind in known)
    advice = "a gang is a PodGroup: use podgroups" if is_word_for_gangs(text) else f"it has {names}"
    return NotFound(f'the server doesn\'t have a resource type "{text}" ({advice})', kind=text)


def kind_of(manifest: Mapping[str, Any]) -> Kind:
    """The kind of `manifest`. Raises BadRequest if ganger does not accept it."""
    name, api_version = manifest.get("kind"), manifest.get("apiVersion")
    for field, value in (("kind", name), ("apiVersion", api_version)):
        if not isinstance(value, str) or not value:
            raise BadRequest(f"{field}: Required value: every object must have an apiVersion and a kind")
    kind = _BY_GROUP_VERSION.get((str(api_version), str(name)))
    if kind is None:
        known = [version for version, known in _BY_GROUP_VERSION if known == name]
        takes = (
            f"it is accepted in {' and '.join(known)}"
            if known
            else f"known kinds are {_format_known_kinds()}"
        )
        raise BadRequest(f'no matches for kind "{name}" in version "{api_version}" ({takes})')
    return kind


def not_found_error(kind: Kind, name: str) -> NotFound:
    return NotFound(f'{kind.resource} "{name}" not found', name=name, group=kind.group, kind=kind.plural)


def already_exists_error(kind: Kind, name: str, *, terminating: bool) -> AlreadyExists:
    being_deleted = "object is being deleted: " if terminating else ""
    text = f'{being_deleted}{kind.resource} "{name}" already exists'
    return AlreadyExists(text, name=name, group=kind.group, kind=kind.plural)


def conflict_error(kind: Kind, name: str, why: str) -> Conflict:
    """Return the Conflict error for an update; `why` is added to Kubernetes' text."""
    text = f'Operation cannot be fulfilled on {kind.resource} "{name}": {why}'
    return Conflict(text, name=name, group=kind.group, kind=kind.plural)


def _format_known_kinds() -> str:
    return ", ".join(kind.name for kind in KINDS)
