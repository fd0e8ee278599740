"""The claims that controllers will make for a Pod or a PodGroup which does not exist yet."""

from collections.abc import Container, Iterable, Iterator, Mapping
from itertools import chain, count
from typing import Any

from msgspec import Raw

from ganger.domain.devices.resource_claims import ClaimEntry, parse_claim_entries
from ganger.domain.events import (
    Payload,
    PersistentVolumeClaimAdded,
    PersistentVolumeClaimDeleted,
    PodAdded,
    PodGroupUpdated,
    ResourceClaimAdded,
    StorageClassAdded,
    StorageClassUpdated,
)
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import (
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_GROUP,
    RESOURCE_CLAIM,
    RESOURCE_CLAIM_TEMPLATE,
    STORAGE_CLASS,
    Kind,
)
from ganger.domain.kube.storage_classes import is_default_class
from ganger.domain.objects import Group
from ganger.interpreting.admission.claims.volume_claims import default_storage_class_name
from ganger.trial.trial import Trial
from ganger.worker.object_views import manifest_in
lazy from ganger.worker.batch import Batch


def count_claims_per_pod(spec: Mapping[str, Any]) -> int:
    volumes = sum("ephemeral" in volume for volume in spec.get("volumes") or ())
    return volumes + sum(bool(entry.template) for entry in parse_claim_entries(spec))


class PlannedClaims:
    """The volume and device claims that controllers would create for each Pod of a valid spec.

    A Pod gets no claim of its own for the entries that its group has, too (`of_group`): `group_claim_events`
    makes those. `left_out` maps each volume that could not be simulated for a Pod to the reason.
    """

    def __init__(
        self, trial: Trial, namespace: str, spec: Mapping[str, Any], of_group: Container[ClaimEntry] = ()
    ) -> None:
        state, objects = trial.state, trial.new_batch()
        self.left_out: dict[str, str] = {}
        self._existing = state.volumes.claims
        self._device_claims = state.devices.claims
        self._unplannable: dict[str, str] = {}
        self._volumes: dict[str, Mapping[str, Any]] = {}
        for volume in spec.get("volumes") or ():
            if "ephemeral" in volume:
                template = volume["ephemeral"].get("volumeClaimTemplate") or {}
                self._plan_volume(trial, objects, volume.get("name", ""), template.get("spec") or {})
        own = (entry for entry in parse_claim_entries(spec) if entry not in of_group)
        self._devices = _specs_from_templates(objects, namespace, own)

    def _plan_volume(self, trial: Trial, objects: Batch, name: str, spec: Mapping[str, Any]) -> None:
        """Plan a claim that stays unbound until scheduling. Any other volume can be in any zone."""
        class_name = spec.get("storageClassName")
        if class_name is None and (class_name := default_storage_class_name(objects)):
            spec = {**spec, "storageClassName": class_name}
        storage_class = trial.state.volumes.classes.get(class_name or "")
        if storage_class is None and _is_class_gone(trial, class_name):
            self._volumes[name] = spec
        elif storage_class is None:
            self._unplannable[name] = "has no known StorageClass"
        elif not storage_class.waits_for_consumer:
            self._unplannable[name] = "is bound before a node is chosen"
        else:
            self._volumes[name] = spec

    def events_for_pod(
        self, metadata: Mapping[str, Any], spec: Mapping[str, Any], group: str | None
    ) -> Iterator[Payload]:
        """The events that add the claims of one Pod, and then the Pod."""
        pod, uid = metadata["name"], metadata["uid"]
        namespace, owned = metadata["namespace"], _owned_by(POD, metadata)
        volumes = []
        for volume in spec.get("volumes") or ():
            name = volume.get("name", "")
            kept = (volume.get("persistentVolumeClaim") or {}).get("claimName")
            is_new = not kept or f"{namespace}/{kept}" not in self._existing
            if is_new and name in self._unplannable:
                self.left_out[name] = self._unplannable[name]
                continue
            volumes.append(volume)
            if is_new and name in self._volumes:
                named = {"namespace": namespace, "name": kept} if kept else {**owned, "name": f"{pod}-{name}"}
                if (left_over := self._existing.get(f"{namespace}/{named['name']}")) is not None:
                    yield PersistentVolumeClaimDeleted(key=left_over.key, uid=left_over.uid)
                claim = _build_manifest(
                    PERSISTENT_VOLUME_CLAIM, {**named, "uid": f"{uid}-{name}"}, self._volumes[name]
                )
                yield PersistentVolumeClaimAdded(
                    key=f"{namespace}/{named['name']}", object=Raw(canonical_json(claim))
                )
        claims, made = _device_claims_of(POD, metadata, self._devices, self._device_claims)
        yield from claims
        body = _build_manifest(POD, metadata, {**spec, "volumes": volumes})
        body["status"] = {"resourceClaimStatuses": made}
        yield PodAdded(key=f"{namespace}/{pod}", group=group, object=Raw(canonical_json(body)))


def group_claim_events(trial: Trial, group: Group) -> Iterator[Payload]:
    """Yield the events that give a PodGroup the claims that it lacks. Its Pods share them."""
    lacking = (entry for entry in group.entries if entry.name not in dict(group.generated))
    if not (specs := _specs_from_templates(trial.new_batch(), group.namespace, lacking)):
        return
    manifest = trial.manifest_at(group.manifest)
    claims, made = _device_claims_of(POD_GROUP, manifest["metadata"], specs, trial.state.devices.claims)
    yield from claims
    status = dict(manifest.get("status") or {})
    status["resourceClaimStatuses"] = [*(status.get("resourceClaimStatuses") or ()), *made]
    yield PodGroupUpdated(key=group.key, object=Raw(canonical_json({**manifest, "status": status})))


def _specs_from_templates(
    objects: Batch, namespace: str, entries: Iterable[ClaimEntry]
) -> dict[str, Mapping[str, Any]]:
    """Return the spec of a new claim for each entry whose ResourceClaimTemplate exists, by its name."""
    specs = {}
    for entry in entries:
        key = f"{namespace}/{entry.template}"
        if entry.template and (found := objects.get(RESOURCE_CLAIM_TEMPLATE.name, key)):
            specs[entry.name] = (found.get("spec") or {}).get("spec") or {}
    return specs


def _device_claims_of(
    kind: Kind, owner: Mapping[str, Any], specs: Mapping[str, Mapping[str, Any]], taken: Container[str]
) -> tuple[list[Payload], list[dict[str, str]]]:
    """Return the events of the new ResourceClaims of a Pod or a group, and its `resourceClaimStatuses`."""
    events: list[Payload] = []
    statuses = []
    namespace = owner["namespace"]
    for entry, spec in specs.items():
        wanted = f"{owner['name']}-{entry}"
        names = chain([wanted], (f"{wanted}-{number}" for number in count(2)))
        name = next(each for each in names if f"{namespace}/{each}" not in taken)
        metadata = {**_owned_by(kind, owner), "name": name, "uid": f"{owner['uid']}-{entry}"}
        claim = _build_manifest(RESOURCE_CLAIM, metadata, spec)
        events.append(ResourceClaimAdded(key=f"{namespace}/{name}", object=Raw(canonical_json(claim))))
        statuses.append({"name": entry, "resourceClaimName": name})
    return events, statuses


def _owned_by(kind: Kind, owner: Mapping[str, Any]) -> dict[str, Any]:
    reference = {
        "apiVersion": kind.api_version,
        "kind": kind.name,
        "name": owner["name"],
        "uid": owner["uid"],
    }
    return {"namespace": owner["namespace"], "ownerReferences": [{**reference, "controller": True}]}


def _is_class_gone(trial: Trial, name: str | None) -> bool:
    """Whether an absent StorageClass once existed, and has left no free volume. Another may only be unread.

    None stands for the default class.
    """
    free = trial.state.volumes.volumes_with_claim_ref(None)
    if name == "" or any(each.storage_class == (name or "") for each in free):
        return False
    if name is None:
        return _had_default_class(trial)
    subject = f"{STORAGE_CLASS.name}/{name}"
    return any(trial.cluster.log.history(subject, until=trial.state.position, limit=1))


def _had_default_class(trial: Trial) -> bool:
    log = trial.cluster.log
    subjects = list(log.subjects_with_prefix(f"{STORAGE_CLASS.name}/"))
    for _, stored in log.events_with_their_subject(subjects, until=trial.state.position):
        event = EVENT_READER.decode_event(stored.type, stored.line)
        if isinstance(event.payload, StorageClassAdded | StorageClassUpdated) and is_default_class(
            manifest_in(event)
        ):
            return True
    return False


def _build_manifest(kind: Kind, metadata: Mapping[str, Any], spec: Mapping[str, Any]) -> dict[str, Any]:
    return {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata, "spec": spec}
