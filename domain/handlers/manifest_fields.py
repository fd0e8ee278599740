"""Copies the fields of a manifest into the State's record of a Pod. No count and no queue changes here."""

from sys import intern

from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.kube.times import EARLIEST, SECOND, rfc3339
from ganger.domain.kube.uids import pack_uid
from ganger.domain.objects import (
    Pod,
)
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import (
    Metadata,
    ObservedStatus,
    is_of_job_or_daemon_set_alone,
    operator_job_in,
    owner_pod_uid,
    parse_time_or,
    read_pod,
    service_subject_in,
    simulated_run_us,
    topology_request_in,
)


def read_new_pod(state: State, added: ev.PodAdded, position: int, at: int) -> Pod:
    """Return the Pod of an event. It is not in the State yet."""
    manifest = read_pod(added.object)
    metadata, status = manifest.metadata, manifest.status
    pod = Pod(
        key=added.key,
        kept_uid=pack_uid(metadata.uid),
        spec=state.specs.read(manifest),
        group=state.intern_group_key(added.group),
        node=state.intern_node_name(added.node),
        phase=intern(status.phase),
        arrival=position,
        manifest=position,
        revision=position,
        created_us=parse_time_or(metadata.creation_timestamp, at),
        queued_us=at,
        generation=metadata.generation,
    )
    if metadata.deletion_timestamp is not None:
        pod.deletion, pod.deletion_observed = parse_deletion(metadata, at), True
    if metadata.finalizers:
        pod.has_finalizers = True
    if added.wait is not None:
        pod.wait = added.wait
    if metadata.annotations is not None:
        pod.run_us, pod.rack = simulated_run_us(metadata), topology_request_in(metadata)
    owners = bytes(metadata.owner_references)
    if len(owners) > len(b"[]") and not is_of_job_or_daemon_set_alone(owners):
        _set_owners(pod, metadata)
    if status.resource_claim_statuses:
        pod.generated = status.generated_claims
    if status.nominated_node_name is not None:
        pod.nominated = status.nominated_node_name
    if status.start_time is not None:
        pod.started_us = parse_time_or(status.start_time, at)
    return pod


def replace_pod_fields(
    state: State, pod: Pod, updated: ev.PodUpdated, position: int, at: int
) -> ObservedStatus:
    """Update a Pod from its new manifest, except for the status, which is returned to the caller."""
    assert updated.object is not UNSET
    manifest = read_pod(updated.object)
    if manifest.metadata.uid != pod.uid:
        raise CorruptLog(f"Pod {pod.key} has uid {pod.uid}, not {manifest.metadata.uid}")
    pod.spec = state.specs.read(manifest)
    if state.schedules:  # a node is never taken from a Pod: a manifest without one is older than the binding
        if updated.node is not None:
            pod.node, pod.assumed = state.intern_node_name(updated.node), None
    elif pod.assumed is None or updated.node not in (None, pod.node):
        pod.node, pod.assumed = state.intern_node_name(updated.node), None
    pod.manifest = position
    pod.generation = manifest.metadata.generation
    pod.has_finalizers = bool(manifest.metadata.finalizers)
    pod.run_us, pod.rack = simulated_run_us(manifest.metadata), topology_request_in(manifest.metadata)
    _set_owners(pod, manifest.metadata)
    deletion = parse_deletion(manifest.metadata, at)
    is_news = state.observed is not None or not _is_known_deletion(manifest.metadata, pod.deletion)
    if deletion is not None and is_news:
        pod.deletion, pod.deletion_observed = deletion, True
    return manifest.status


def _set_owners(pod: Pod, metadata: Metadata) -> None:
    pod.service, pod.owner = service_subject_in(metadata), owner_pod_uid(metadata)
    pod.operator_job = operator_job_in(metadata.owner_references, pod.key)


def _is_known_deletion(metadata: Metadata, deletion: ev.Deletion | None) -> bool:
    """Whether the manifest's deletionTimestamp and grace period match the deletion already recorded."""
    if deletion is None or metadata.deletion_grace_period_seconds != deletion.grace:
        return False
    return metadata.deletion_timestamp == rfc3339(deletion.at + deletion.grace * SECOND)


def set_pod_status(pod: Pod, status: ObservedStatus, at: int) -> None:
    pod.phase = intern(status.phase)
    if status.resource_claim_statuses:
        pod.generated = status.generated_claims
    if status.start_time is not None:
        pod.started_us = parse_time_or(status.start_time, at)


def begin_deletion(pod: Pod, deletion: ev.Deletion) -> None:
    """Mark `pod` for deletion, which is a new generation of it, as in Kubernetes."""
    if pod.deletion is None:
        pod.generation += 1
    pod.deletion, pod.deletion_observed = deletion, False


def parse_deletion(metadata: Metadata, at: int) -> ev.Deletion | None:
    """Return the deletion that a manifest shows; None if the object is not being deleted."""
    if metadata.deletion_timestamp is None:
        return None
    grace = metadata.deletion_grace_period_seconds or 0
    began = parse_time_or(metadata.deletion_timestamp, at) - grace * SECOND
    return ev.Deletion(at=max(began, EARLIEST), grace=grace)
