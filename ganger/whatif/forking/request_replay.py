"""Replays the requests of a log in a fork with other events.

Requests of users and changes from outside are made again at the same times. Decisions of the scheduler and
actions of simulated nodes and controllers are left out, since the fork has its own.

A Pod keeps its recorded node only if it was already bound when the recorder first saw it.

A Pod that was deleted before it finished is deleted at the same time. A Pod that only kube-scheduler
preempted ends as its recorded replacement did, or else with its group. A Pod that failed because another
Pod was preempted also fails.
"""

from collections.abc import Iterator, Mapping
from typing import Any, assert_never

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.devices.resource_claims import DELETE_PROTECTION
from ganger.domain.events import Payload
from ganger.domain.events.envelope import SCHEDULER, canonical_json, decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import POD, RESOURCE_CLAIM, kind_named
from ganger.domain.kube.profile import GANGER_SCHEDULER
from ganger.domain.objects import TERMINAL_PHASES, Pod, PodStage
from ganger.domain.state.labelled_manifests import is_derived_from_labels
from ganger.domain.state.state import State
from ganger.store.chain import StoredEvent
from ganger.store.errors import DamagedEvent
from ganger.store.log_reader import LogReader
from ganger.worker import kubelet, podgc
from ganger.worker.batch import Batch
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import ClusterView
from ganger.worker.controllers import manager
from ganger.worker.controllers.controller import existing_manifest
from ganger.worker.controllers.volume_claims import with_finalizer_if_needed
from ganger.worker.object_views import record_of


class RequestReplayer:
    """Replays in a fork the user requests that the parent cluster logged later, up to position `until`.

    `made` has the log positions of the replayed requests. Impossible ones, such as an edit of a deleted
    object, are skipped. The requests end at a damaged event, which then is in `damage`.
    """

    def __init__(self, parent: ClusterView, fork: Cluster, until: int) -> None:
        self._fork = fork
        self._events = _request_events(parent.log, fork.position, until)
        self.damage: DamagedEvent | None = None
        self._next = self._read_next_request()
        self.made: set[int] = set()
        self.first_configuration: int | None = None
        """When a repeated request has first configured the scheduler."""

    @property
    def next_due(self) -> int | None:
        """The time of the next request in microseconds; None if there is none left."""
        return None if self._next is None else self._next.at

    @property
    def next_position(self) -> int | None:
        """The position of the next request in the log; None if there is none left."""
        return None if self._next is None else self._next.position

    @property
    def pods_with_unknown_run_time(self) -> list[str]:
        """The keys of Pods that never end in the fork because their run time was not recorded."""
        return []

    @property
    def started_stand_ins(self) -> set[str]:
        """The keys of the simulated Pods that got a node, and stand in for Pods of a record."""
        return set()

    @property
    def first_edits(self) -> Mapping[str, int]:
        """When the log has first edited or deleted each job, quota or queue of a real cluster, by subject."""
        return {}

    def replay_next(self) -> None:
        stored = self._next
        if stored is None:
            return
        self._next = self._read_next_request()
        batch = self._fork.new_batch()
        if self._replay_event(batch, EVENT_READER.decode_event(stored.type, stored.line)):
            self.made.add(stored.position)
        if batch.payloads:
            self._fork.append(batch.payloads, actor=decode_line(stored.line).actor)

    def _read_next_request(self) -> StoredEvent | None:
        try:
            return next(self._events, None)
        except DamagedEvent as damage:
            self.damage = damage
            return None

    def _replay_event(self, batch: Batch, event: ev.Event) -> bool:
        if self._is_implied_configuration(event):
            return True  # it would undo the configuration of the fork, which derives its own
        if isinstance(event.payload, ev.SchedulerConfigured) and self.first_configuration is None:
            self.first_configuration = event.at
        return _add_request_to_batch(batch, self._fork.state, event.payload)

    def _is_implied_configuration(self, event: ev.Event) -> bool:
        """Return whether an event only adds the scheduler `ganger`, for a Pod of the same request."""
        if not isinstance(event.payload, ev.SchedulerConfigured) or self._fork.state.observed is not None:
            return False
        has_more_events = self._next is not None and decode_line(self._next.line).batch <= event.position
        return has_more_events and GANGER_SCHEDULER in event.payload.scheduler_names


def _request_events(log: LogReader, after: int, until: int) -> Iterator[StoredEvent]:
    own = (SCHEDULER, kubelet.ACTOR, podgc.ACTOR, manager.ACTOR)
    return (stored for stored in log.read(after, until) if decode_line(stored.line).actor not in own)


def _add_request_to_batch(batch: Batch, state: State, payload: Payload) -> bool:
    """Add the request in `payload` to `batch`; return False if `state` does not allow it."""
    if state.observed is None and _follows_from_gang_labels(batch, payload):
        return True  # the fork derives its own
    match payload:
        case ev.SchedulerConfigured():
            batch.payloads.append(payload)
            return True
        case ev.PodAdded() | ev.Added():
            renames_gang = isinstance(payload, ev.PodGroupAdded) and batch.is_labelled_gang(payload.key)
            if record_of(state, ev.kind_of(payload), payload.key) is not None and not renames_gang:
                return False
            batch.add_event(payload, msgspec.json.decode(payload.object))
            return True
        case ev.PodUpdated() | ev.Updated() if payload.deletion is not None:
            return _replay_deletion(batch, state, payload, payload.deletion.grace)
        case ev.PodDeleted() | ev.Deleted():
            return _replay_deletion(batch, state, payload, None)
        case ev.PodUpdated():
            pod = state.pods.get(payload.key)
            return pod is not None and replay_pod_update(batch, state, pod, payload)
        case ev.Updated():
            record = record_of(state, ev.kind_of(payload), payload.key)
            if record is None or record.uid != _manifest_uid(payload.object):
                return False
            batch.payloads.append(_with_fork_device_allocation(batch, payload))
            return True
        case ev.BindingFailed():
            pod = state.pods.get(payload.pod)
            if pod is None or (pod.uid, pod.node) != (payload.uid, payload.node):
                return False
            batch.payloads.append(payload)
            return True
        case ev.GroupAttempted() | ev.PodBound() | ev.PodNominated() | ev.PodEvicted() | ev.PodAssumed():
            return False  # a decision of another scheduler
        case other if isinstance(other, ev.ClaimChange | ev.NodesHeld | ev.Setback | ev.ObservedPayload):
            return False  # decided or observed in another cluster, not requested
        case unknown:
            assert_never(unknown)


def _follows_from_gang_labels(batch: Batch, payload: Payload) -> bool:
    """Return whether ganger has added an event to a request, for the gang that Pods declare by labels."""
    match payload:
        case ev.PodGroupAdded() | ev.PodGroupUpdated() if payload.object is not UNSET:
            return is_derived_from_labels(msgspec.json.decode(payload.object))
        case ev.PodGroupDeleted():
            return batch.is_labelled_gang(payload.key)
        case ev.PodUpdated():
            return ev.only_changes_group(payload)
        case _:
            return False


def _replay_deletion(
    batch: Batch,
    state: State,
    request: ev.PodUpdated | ev.Updated | ev.PodDeleted | ev.Deleted,
    grace: int | None,
) -> bool:
    kind = kind_named(ev.kind_of(request))
    if record_of(state, kind.name, request.key) is None:
        return False
    if isinstance(request, ev.NamespaceDeleted):  # the log has the deletion of each object that went with it
        batch.remove(kind, request.key)
    else:
        batch.delete(kind, request.key, grace=grace if kind is POD else None)
    return True


def replay_pod_update(batch: Batch, state: State, pod: Pod, updated: ev.PodUpdated) -> bool:
    """Update a Pod, but preserve its node and phase in this fork, unless the update ends the Pod."""
    foreign = state.stage_of(pod) is PodStage.FOREIGN
    node = pod.bound_to or (updated.node if foreign else None)
    if updated.object is UNSET:
        batch.payloads.append(msgspec.structs.replace(updated, node=node))
        return True
    manifest = msgspec.json.decode(updated.object)
    if manifest["metadata"]["uid"] != pod.uid:
        return False
    status = manifest.setdefault("status", {})
    if status.get("phase") not in TERMINAL_PHASES:
        status["phase"] = pod.phase
    manifest["spec"].pop("nodeName", None)
    if node is not None:
        manifest["spec"]["nodeName"] = node
    changed = msgspec.structs.replace(updated, node=node, object=msgspec.Raw(canonical_json(manifest)))
    batch.add_event(changed, manifest)
    return True


def _with_fork_device_allocation[Update: ev.Updated](batch: Batch, updated: Update) -> Update:
    """Return a ResourceClaim update with the fork's device allocation in place of the logged one."""
    if not isinstance(updated, ev.ResourceClaimUpdated) or updated.object is UNSET:
        return updated
    in_fork, requested = (
        existing_manifest(batch, RESOURCE_CLAIM, updated.key),
        msgspec.json.decode(updated.object),
    )
    here, there = (
        DELETE_PROTECTION in (each["metadata"].get("finalizers") or ()) for each in (in_fork, requested)
    )
    if not here and not there:
        return updated
    status = dict(in_fork.get("status") or {})
    if reported := (requested.get("status") or {}).get("devices"):
        status["devices"] = reported
    manifest = with_finalizer_if_needed({**requested, "status": status}, DELETE_PROTECTION, needed=here)
    return msgspec.structs.replace(updated, object=msgspec.Raw(canonical_json(manifest)))


def _manifest_uid(manifest: msgspec.Raw | msgspec.UnsetType) -> Any:
    return None if manifest is UNSET else msgspec.json.decode(manifest)["metadata"]["uid"]
