"""A volume claim is tried anew on a copy that has the StorageClass which the claim lacked."""

from collections.abc import Iterable, Iterator

from msgspec import Raw

from ganger.domain.kube.kinds import STORAGE_CLASS
from ganger.domain.log.envelope import canonical_json
from ganger.domain.log.events import ObjectGone, Payload, StorageClassUpdated
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.read_kinds.events import KUBE_EVENT, SLOTS, stored_event_key
from ganger.why.trial.trial import Trial


def events_of_retry(real: State, trial: Trial, pods: Iterable[Pod]) -> Iterator[Payload]:
    """Yield the events that take back what followed from the lack of a class, for the claims of `pods`."""
    volumes = trial.state.volumes
    keys = {key for pod in pods if pod.spec.volumes for key in pod.spec.volumes.claim_keys(pod.key)}
    immediate = set()
    for claim in filter(None, map(volumes.claims.get, sorted(keys))):
        storage_class = volumes.class_of(claim)
        if claim.is_bound or storage_class is None or storage_class.name in real.volumes.classes:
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
