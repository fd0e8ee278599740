"""A volume claim is tried anew on a copy that has the StorageClass which the claim lacked."""

from collections.abc import Iterable, Iterator

from msgspec import Raw

from ganger.domain.events import ObjectGone, Payload, PersistentVolumeClaimUpdated, StorageClassUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import VolumeClaimFacts
from ganger.interpreting.admission.claims.volume_claims import default_storage_class_name
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT, SLOTS, stored_event_key
from ganger.trial.trial import Trial


def events_of_retry(real: Trial, trial: Trial, claims: Iterable[VolumeClaimFacts]) -> Iterator[Payload]:
    """Yield the events that take back what followed from the lack of a class, for unbound `claims`.

    As in Kubernetes, a claim that names no class gets a default class that comes later.
    """
    objects = trial.new_batch()
    new_default = (
        None if default_storage_class_name(real.new_batch()) else default_storage_class_name(objects)
    )
    immediate = set()
    for claim in claims:
        name = claim.request.storage_class
        if new_default and not name and claim.volume is None:
            manifest = objects.get(PERSISTENT_VOLUME_CLAIM.name, claim.key) or {}
            spec = manifest.get("spec") or {}
            if spec.get("storageClassName") is None:  # "" asks for a volume without a class
                name = new_default
                assigned = {**manifest, "spec": {**spec, "storageClassName": name}}
                yield PersistentVolumeClaimUpdated(key=claim.key, object=Raw(canonical_json(assigned)))
        storage_class = trial.state.volumes.classes.get(name)
        if storage_class is None:
            continue
        yield from _without_kube_events(trial.state, claim.key.partition("/")[0], claim.uid)
        if not storage_class.waits_for_consumer:
            immediate.add(storage_class.name)
    for name in sorted(immediate):
        yield _with_delayed_binding(trial, name)


def _without_kube_events(state: State, namespace: str, uid: str) -> Iterator[Payload]:
    stored = state.read_objects.get(KUBE_EVENT.name, {})
    for slot in SLOTS:
        if event := stored.get(stored_event_key(namespace, uid, slot)):
            yield ObjectGone(key=event.key, kind=KUBE_EVENT.name, uid=event.uid)


def _with_delayed_binding(trial: Trial, name: str) -> Payload:
    """No provisioner runs on a copy, so a volume that would be made at once is made for the chosen node."""
    manifest = trial.new_batch().get(STORAGE_CLASS.name, name) or {}
    delayed = {**manifest, "volumeBindingMode": "WaitForFirstConsumer"}
    return StorageClassUpdated(key=name, object=Raw(canonical_json(delayed)))
