"""Objects of an observed cluster as manifests that an empty cluster admits.

They are trimmed to what filters read. They have no priorities, so that no Pod is preempted, and no scheduler
name. A gang of another system becomes a PodGroup of Kubernetes.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from ganger.domain.kube import kinds
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import BIND_COMPLETED, SELECTED_NODE
from ganger.interpreting.admission.api_types.storage import PersistentVolumeSource
from ganger.interpreting.admission.claims.volumes import volume_sources_of

Manifest = dict[str, Any]

_POD_FIELDS: Final = (
    "affinity hostNetwork nodeSelector overhead resources tolerations topologySpreadConstraints"
)
_ANNOTATIONS: Final = (BIND_COMPLETED, SELECTED_NODE)


def minimal_node_manifest(manifest: Manifest, *, cordoned: bool) -> Manifest:
    """Return a minimal Node manifest. With `cordoned` it takes no new Pod, but its Pods still count."""
    spec = _pick_fields(manifest.get("spec", {}), "taints unschedulable")
    if cordoned:
        spec["unschedulable"] = True
    status = _pick_fields(manifest.get("status", {}), "allocatable capacity")
    return {**kind_and_metadata_of(manifest), **({"spec": spec} if spec else {}), "status": status}


def minimal_pod_manifest(manifest: Manifest, pod: Pod, *, in_group: bool) -> Manifest:
    """Return a minimal Pod manifest, with its node if any. Only with `in_group` does it name its group."""
    spec = _pick_fields(manifest["spec"], _POD_FIELDS)
    for field, containers in _pick_fields(manifest["spec"], "containers initContainers").items():
        spec[field] = list(map(_minimal_container, containers))
    if pod.node is not None:
        spec["nodeName"] = pod.node
    if in_group and pod.group is not None:
        spec["schedulingGroup"] = {"podGroupName": pod.group.partition("/")[2]}
    return {**kind_and_metadata_of(manifest), "spec": spec}


def minimal_group_manifest(manifest: Manifest, group: Group) -> Manifest:
    """Return a minimal group manifest. Groups in a tree must name a Workload, which need not exist."""
    spec = _pick_fields(
        manifest["spec"], "parentCompositePodGroupName schedulingConstraints schedulingPolicy"
    )
    if group.kind != POD_GROUP or group.parent is not None:
        spec["workloadRef"] = {"workloadName": "example", "templateName": "example"}
    return {**kind_and_metadata_of(manifest), "spec": spec}


def kind_and_metadata_of(manifest: Manifest) -> Manifest:
    """Return a manifest with only the apiVersion, kind, name, namespace and labels."""
    return {
        **_pick_fields(manifest, "apiVersion kind"),
        "metadata": _pick_fields(manifest["metadata"], "name namespace labels"),
    }


def _minimal_container(container: Manifest) -> Manifest:
    resources = _pick_fields(container.get("resources") or {}, "limits requests")
    return _pick_fields({**container, "resources": resources}, "name image ports resources restartPolicy")


def _pick_fields(fields: Mapping[str, Any], names: str) -> Manifest:
    return {name: fields[name] for name in names.split() if fields.get(name)}


# The volumes and devices of an example, as manifests that an empty cluster admits.
#
# The objects get new uids there. So claims have no owners and no consumers, and Pods name their claims
# directly, without templates.


def with_claim_references(state: State, pod: Pod, manifest: Manifest) -> Manifest:
    """Return the Pod's manifest with its PersistentVolumeClaims and, if pending, ResourceClaims added."""
    volumes = [
        {"name": f"volume-{number}", "persistentVolumeClaim": {"claimName": key.partition("/")[2]}}
        for number, key in enumerate(_volume_claim_keys(state, pod))
    ]
    claims = [
        {"name": entry, "resourceClaimName": name} for entry, name in _entry_and_claim_names(state, pod)
    ]
    fields = {"volumes": volumes, "resourceClaims": claims}
    return {**manifest, "spec": manifest["spec"] | {name: items for name, items in fields.items() if items}}


def volume_manifests(state: State, pods: Sequence[Pod], nodes: Collection[str]) -> Iterator[Manifest]:
    """Yield manifests of the Pods' PersistentVolumeClaims and the storage objects that they depend on."""
    objects = state.volumes
    claims = [objects.claims[key] for pod in pods for key in _volume_claim_keys(state, pod)]
    if not claims:
        return
    unbound = {claim.request.storage_class for claim in claims if not claim.is_bound}
    volumes = [claim.volume for claim in claims if claim.volume is not None]
    volumes += [volume.name for claim in claims for volume in objects.volumes_with_claim_ref(claim.key)]
    volumes += [
        volume.name for volume in objects.volumes_with_claim_ref(None) if volume.storage_class in unbound
    ]
    attachments = [name for node in nodes for name in objects.attachments_on(node)]
    volumes += [objects.attachments[name].volume for name in attachments]
    capacities = (key for key, each in objects.capacities.items() if each.storage_class in unbound)
    yield from _minimal_manifests(state, kinds.CSI_DRIVER, objects.drivers)
    yield from _minimal_manifests(state, kinds.CSI_NODE, nodes)
    yield from _minimal_manifests(state, kinds.CSI_STORAGE_CAPACITY, capacities)
    yield from _minimal_manifests(state, kinds.STORAGE_CLASS, unbound)
    yield from _minimal_manifests(state, kinds.PERSISTENT_VOLUME, volumes)
    yield from _minimal_manifests(state, kinds.PERSISTENT_VOLUME_CLAIM, (claim.key for claim in claims))
    yield from _minimal_manifests(state, kinds.VOLUME_ATTACHMENT, attachments)


def device_manifests(state: State, pods: Sequence[Pod], nodes: Collection[str]) -> Iterator[Manifest]:
    """Yield manifests of the Pods' ResourceClaims, the nodes' device pools, and other claims on them."""
    objects = state.devices
    own = [f"{pod.namespace}/{name}" for pod in pods for _, name in _entry_and_claim_names(state, pod)]
    if not own and not any(state.requests_served_by_devices(pod.spec) for pod in pods):
        return
    named = {None, *nodes}
    pools = {each.pool for each in objects.pools.slices.values() if each.node_names & named}
    slices = (key for key, each in objects.pools.slices.items() if each.pool in pools)
    others = (
        key
        for key, claim in objects.claims.items()
        if claim.allocation is not None
        and any(each.device_id.pool_id in pools for each in claim.allocation.devices)
    )
    yield from _minimal_manifests(state, kinds.DEVICE_CLASS, objects.classes)
    yield from _minimal_manifests(state, kinds.DEVICE_TAINT_RULE, objects.taint_rules)
    yield from _minimal_manifests(state, kinds.RESOURCE_SLICE, slices)
    yield from _minimal_manifests(state, kinds.RESOURCE_CLAIM, (*own, *others))


def _volume_claim_keys(state: State, pod: Pod) -> list[str]:
    keys = () if pod.spec.volumes is None else pod.spec.volumes.claim_keys(pod.key)
    return [key for key in keys if key in state.volumes.claims]


def _entry_and_claim_names(state: State, pod: Pod) -> list[tuple[str, str]]:
    """Return each `resourceClaims` entry of a pending Pod with its claim's name; none for a bound Pod."""
    named = state.claimant_of(pod).claim_names_by_entry() if pod.node is None else {}
    return [(entry, name) for entry, name in named.items() if name is not None]


def _minimal_manifests(state: State, kind: kinds.Kind, keys: Iterable[str]) -> Iterator[Manifest]:
    """Yield the manifests of those `keys` that exist, sorted and each once."""
    stored = state.other_objects.get(kind.name, {})
    for key in sorted(stored.keys() & keys):
        manifest = stored[key].current_manifest()
        plain = {**manifest, **kind_and_metadata_of(manifest)}
        given = manifest["metadata"].get("annotations") or {}
        if annotations := {name: given[name] for name in _ANNOTATIONS if name in given}:
            plain["metadata"]["annotations"] = annotations
        (plain.get("status") or {}).pop("reservedFor", None)
        ((plain.get("spec") or {}).get("claimRef") or {}).pop("uid", None)
        _add_required_fields(kind, plain.get("spec") or {})
        yield plain


def _add_required_fields(kind: kinds.Kind, spec: Manifest) -> None:
    """Add the fields that admission requires, and that a log does not store since no filter reads them."""
    if kind is kinds.CSI_NODE:
        for driver in spec.get("drivers", ()):
            driver.setdefault("nodeID", "example")
    if kind is kinds.PERSISTENT_VOLUME and not volume_sources_of(
        PersistentVolumeSource.read(spec), PersistentVolumeSource
    ):
        spec["hostPath"] = {"path": "/example"}
