"""The events of objects other than Pods, nodes and groups, and that of the scheduler's configuration."""

from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.handlers.claims import sync_volume_or_device
from ganger.domain.handlers.manifest_fields import parse_deletion
from ganger.domain.handlers.pod_changes import PodChange, store_incomplete_condition
from ganger.domain.kube.kinds import (
    DEVICE_KINDS,
    NAMESPACE,
    POD_DISRUPTION_BUDGET,
    PRIORITY_CLASS,
    VOLUME_KINDS,
    WORKLOAD,
)
from ganger.domain.objects import (
    PodStage,
    StoredObject,
)
from ganger.domain.queue.queue import ChangeKind
from ganger.domain.state.claims.claim_changes import reapply_unconfirmed_choice
from ganger.domain.state.gpu import fold as gpu
from ganger.domain.state.gpu.fold import Reducer
from ganger.domain.state.requeueing import (
    update_entity_of_pod,
)
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import (
    parse_time_or,
    read_disruption_budget,
    read_metadata,
    read_namespace_labels,
    read_priority_class,
)


def _apply_stored_object_added(state: State, added: ev.Added, position: int, at: int) -> None:
    kind = ev.kind_of(added)
    objects = state.other_objects.setdefault(kind, {})
    if added.key in objects:
        raise CorruptLog(f"{kind} {added.key} exists already")
    metadata = read_metadata(added.object)
    created = parse_time_or(metadata.creation_timestamp, at)
    stored = objects[added.key] = StoredObject(added.key, metadata.uid, position, position, position, created)
    stored.deletion = parse_deletion(metadata, at)
    _index_stored_object(state, kind, added.key, added.object, position)
    sync_volume_or_device(state, kind, added.key, position, at)


def _apply_stored_object_updated(state: State, updated: ev.Updated, position: int, at: int) -> None:
    kind = ev.kind_of(updated)
    stored = state.other_objects.get(kind, {}).get(updated.key)
    if stored is None:
        raise CorruptLog(f"there is no {kind} {updated.key}")
    stored.revision = position
    if updated.object is not UNSET:
        stored.manifest, chosen = position, stored.body
        _index_stored_object(state, kind, updated.key, updated.object, position)
        if stored.observed:
            reapply_unconfirmed_choice(kind, stored, chosen)
    if updated.deletion is not None:
        stored.deletion = updated.deletion
    sync_volume_or_device(state, kind, updated.key, position, at)


def _apply_stored_object_deleted(state: State, deleted: ev.Deleted, position: int, at: int) -> None:
    kind = ev.kind_of(deleted)
    if state.other_objects.get(kind, {}).pop(deleted.key, None) is None:
        raise CorruptLog(f"there is no {kind} {deleted.key}")
    if kind == "PriorityClass":
        del state.priority_classes[deleted.key]
    if kind == "PodDisruptionBudget":
        del state.budgets[deleted.key]
    if kind == "Namespace":
        _set_namespace_labels(state, deleted.key, {}, position)
    sync_volume_or_device(state, kind, deleted.key, position, at)


def _index_stored_object(state: State, kind: str, key: str, manifest: msgspec.Raw, position: int) -> None:
    if state.volume_or_device_store(kind) is not None:
        state.other_objects[kind][key].body = bytes(manifest)
    if kind == "PriorityClass":
        state.priority_classes[key] = read_priority_class(manifest)
    if kind == "PodDisruptionBudget":
        state.budgets[key] = read_disruption_budget(key, manifest)
    if kind == "Namespace":
        _set_namespace_labels(state, key, read_namespace_labels(manifest), position)


def _set_namespace_labels(state: State, name: str, labels: dict[str, str], position: int) -> None:
    """Set the labels of a namespace. Affinity rules that select namespaces may match other Pods now."""
    if state.nodes.pods_on_nodes.namespaces.get(name, {}) != labels:
        if labels:
            state.nodes.pods_on_nodes.namespaces[name] = labels
        else:
            del state.nodes.pods_on_nodes.namespaces[name]
        # The anti-affinity of a placed Pod can keep any Pod off a node. If no placed Pod has affinity terms,
        # the labels matter only to Pods with rules of their own.
        state.queue.record_and_wake(
            ChangeKind.FREED if state.has_affinity_terms else ChangeKind.RULE, position
        )


def _apply_scheduler_configured(state: State, config: ev.SchedulerConfigured, position: int, at: int) -> None:
    before = [(pod, state.stage_of(pod)) for pod in map(state.writable_pod, list(state.pods))]
    changes = []
    for pod, _ in before:
        store_incomplete_condition(state, pod, at)
        changes.append(PodChange(state, pod))
    is_new_policy = config.gpu != state.config.gpu
    state.configure(config)
    for change in changes:
        change.finish()
    state.queue.record_and_wake(ChangeKind.FREED, position)
    for pod, stage in before:
        if stage is not state.stage_of(pod) or (
            stage is PodStage.PENDING and (is_new_policy or pod.spec.entries)
        ):
            update_entity_of_pod(state, pod, position, at)
    for entity in list(state.queue.entities.values()):
        if entity.wakes_on is not ChangeKind.OWN:
            entity.woken = position  # with `byClock`, these were in no index that waits for changes
        state.queue.put(entity)
    gpu.rebuild_gpu_policy_state(state, at)


_KINDS: Final = (WORKLOAD, PRIORITY_CLASS, POD_DISRUPTION_BUDGET, NAMESPACE, *VOLUME_KINDS, *DEVICE_KINDS)

REDUCERS: Final[Mapping[type[ev.Fact], Reducer]] = {
    **{ev.PAYLOADS[f"{kind.name}Added"]: _apply_stored_object_added for kind in _KINDS},
    **{ev.PAYLOADS[f"{kind.name}Updated"]: _apply_stored_object_updated for kind in _KINDS},
    **{ev.PAYLOADS[f"{kind.name}Deleted"]: _apply_stored_object_deleted for kind in _KINDS},
    ev.SchedulerConfigured: _apply_scheduler_configured,
}
"""The reducers for the other objects, and for the configuration."""
