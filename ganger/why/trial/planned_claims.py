"""The claims that controllers will make for a Pod which does not exist yet."""

from collections.abc import Iterator, Mapping
from itertools import chain, count
from typing import TYPE_CHECKING, Any

from msgspec import Raw

from ganger.domain.admission.claims.volume_claims import default_storage_class_name
from ganger.domain.devices.resource_claims import parse_claim_entries
from ganger.domain.kube.kinds import (
    PERSISTENT_VOLUME_CLAIM,
    POD,
    RESOURCE_CLAIM,
    RESOURCE_CLAIM_TEMPLATE,
    STORAGE_CLASS,
    Kind,
)
from ganger.domain.kube.storage_classes import is_default_class
from ganger.domain.log.envelope import canonical_json
from ganger.domain.log.events import (
    Payload,
    PersistentVolumeClaimAdded,
    PersistentVolumeClaimDeleted,
    PodAdded,
    ResourceClaimAdded,
    StorageClassAdded,
    StorageClassUpdated,
)
from ganger.domain.log.upcasters import EVENT_READER
from ganger.why.trial.trial import Trial
from ganger.worker.object_views import manifest_in

if TYPE_CHECKING:
    from ganger.worker.batch import Batch


def count_claims_per_pod(spec: Mapping[str, Any]) -> int:
    volumes = sum("ephemeral" in volume for volume in spec.get("volumes") or ())
    return volumes + sum(bool(entry.template) for entry in parse_claim_entries(spec))


class PlannedClaims:
    """The volume and device claims that controllers would create for each Pod of a valid spec.

    `left_out` maps each volume that could not be simulated for a Pod to the reason.
    """

    def __init__(self, trial: Trial, namespace: str, spec: Mapping[str, Any]) -> None:
        state, objects = trial.state, trial.new_batch()
        self.left_out: dict[str, str] = {}
        self._existing = state.volumes.claims
        self._device_claims = state.devices.claims
        self._unplannable: dict[str, str] = {}
        self._volumes: dict[str, Mapping[str, Any]] = {}
        self._devices: dict[str, Mapping[str, Any]] = {}
        for volume in spec.get("volumes") or ():
            if "ephemeral" in volume:
                template = volume["ephemeral"].get("volumeClaimTemplate") or {}
                self._plan_volume(trial, objects, volume.get("name", ""), template.get("spec") or {})
        for entry in parse_claim_entries(spec):
            key = f"{namespace}/{entry.template}"
            if entry.template and (found := objects.get(RESOURCE_CLAIM_TEMPLATE.name, key)):
                self._devices[entry.name] = (found.get("spec") or {}).get("spec") or {}

    def _plan_volume(self, trial: Trial, objects: "Batch", name: str, spec: Mapping[str, Any]) -> None:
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
        owner = {"apiVersion": POD.api_version, "kind": POD.name, "name": pod, "uid": uid, "controller": True}
        namespace = metadata["namespace"]
        owned = {"namespace": namespace, "ownerReferences": [owner]}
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
        key = f"{namespace}/{pod}"
        made = []
        for name, asked in self._devices.items():
            unused = self._unused_claim_name(namespace, f"{pod}-{name}")
            claim = _build_manifest(RESOURCE_CLAIM, {**owned, "name": unused, "uid": f"{uid}-{name}"}, asked)
            yield ResourceClaimAdded(key=f"{namespace}/{unused}", object=Raw(canonical_json(claim)))
            made.append({"name": name, "resourceClaimName": unused})
        body = _build_manifest(POD, metadata, {**spec, "volumes": volumes})
        body["status"] = {"resourceClaimStatuses": made}
        yield PodAdded(key=key, group=group, object=Raw(canonical_json(body)))

    def _unused_claim_name(self, namespace: str, wanted: str) -> str:
        names = chain([wanted], (f"{wanted}-{number}" for number in count(2)))
        return next(each for each in names if f"{namespace}/{each}" not in self._device_claims)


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
