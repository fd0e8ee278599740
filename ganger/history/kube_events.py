"""Kubernetes Events, computed from the log: those of one Pod, and the recent ones of a cluster."""

import uuid
from collections.abc import Iterable, Iterator
from typing import Any

from ganger.domain.errors import CorruptLog
from ganger.domain.events import Added, Event, GroupAttempted, PodAdded, PodNominated
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import EVENT, EVENT_OF_GROUP, POD, kind_named
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.reducer import fold
from ganger.domain.state.stored_manifests import read_metadata
from ganger.history.history import require_attempt_payload, stored_events_of
from ganger.interpreting.describing.kube_events import (
    HOUR,
    EventAggregator,
    KubeEvent,
    OnePodView,
    Preemptor,
    RegardedPod,
    WholeClusterView,
    kube_events_caused_by,
)
from ganger.store.chain import StoredEvent
from ganger.worker.cluster_view import ClusterView

EVENT_TTL_US = HOUR
"""The time for which Kubernetes retains an Event after its last change (kube-apiserver, --event-ttl)."""

_UUID_NAMESPACE = uuid.UUID("6f1d1a5e-2f2b-5b0e-9c57-0d6a5d1f7c11")


def events_about_pod(cluster: ClusterView, key: str, *, until: int | None = None) -> list[KubeEvent]:
    """All Events about the Pod `key`, including earlier Pods with that name, up to position `until`.

    The cost depends on the history of the Pod.
    """
    pod = OnePodView(
        key,
        lambda position: require_attempt_payload(cluster.event(position)),
        lambda evicted, position: _read_preemptor_from_log(cluster, evicted.preemptor, position),
    )
    recorder = EventAggregator()
    for event in _decode_events(stored_events_of(cluster.log, POD, key, until=until)):
        for occurrence in kube_events_caused_by(event, pod):
            recorder.add_occurrence(occurrence)
        pod.apply_event(event)
    return recorder.events


def recent_events(cluster: ClusterView, *, now: int, until: int | None = None) -> list[KubeEvent]:
    """The Events of the hour before `now` (microseconds), up to position `until`.

    The cost depends on the log events of the last one to two hours, and on the size of the cluster, not
    on the length of the log.
    """
    head = cluster.log.head().position if until is None else until
    begin = min(head, cluster.log.position_at((now - EVENT_TTL_US) // HOUR * HOUR - 1))
    state = cluster.state_at(begin)
    world = WholeClusterView(state, lambda position: require_attempt_payload(cluster.event(position)))
    recorder = EventAggregator()
    for event in _decode_events(cluster.log.read(begin, head)):
        for occurrence in kube_events_caused_by(event, world):
            recorder.add_occurrence(occurrence)
        fold(state, (event,))
    return [event for event in recorder.events if event.last_at > now - EVENT_TTL_US]


def as_core_v1_event(event: KubeEvent) -> dict[str, Any]:
    first = event.first
    return {
        "apiVersion": EVENT.api_version,
        "kind": EVENT.name,
        "metadata": _event_metadata(event),
        "involvedObject": _pod_reference(first.regarding),
        "reason": first.what.reason,
        "message": first.note,
        "source": {},
        "firstTimestamp": None,
        "lastTimestamp": None,
        "type": first.what.type,
        **_common_event_fields(event),
        "reportingComponent": first.regarding.scheduler,
        "reportingInstance": _reporting_instance(first.regarding),
    }


def as_events_k8s_io_v1(event: KubeEvent) -> dict[str, Any]:
    first = event.first
    return {
        "apiVersion": EVENT_OF_GROUP.api_version,
        "kind": EVENT_OF_GROUP.name,
        "metadata": _event_metadata(event),
        **_common_event_fields(event),
        "reportingController": first.regarding.scheduler,
        "reportingInstance": _reporting_instance(first.regarding),
        "reason": first.what.reason,
        "regarding": _pod_reference(first.regarding),
        "note": first.note,
        "type": first.what.type,
        "deprecatedSource": {},
        "deprecatedFirstTimestamp": None,
        "deprecatedLastTimestamp": None,
    }


def _event_metadata(event: KubeEvent) -> dict[str, Any]:
    identity = f"{event.first.regarding.uid}/{event.first.position}"
    return {
        "name": event.name,
        "namespace": event.namespace,
        "uid": str(uuid.uuid5(_UUID_NAMESPACE, identity)),
        "resourceVersion": str(event.last),
        "creationTimestamp": rfc3339(event.first.at),
    }


def _common_event_fields(event: KubeEvent) -> dict[str, Any]:
    """Return the Event fields that `v1` and `events.k8s.io/v1` share."""
    shown: dict[str, Any] = {"eventTime": rfc3339_micro(event.first.at)}
    if event.count > 1:
        shown["series"] = {"count": event.count, "lastObservedTime": rfc3339_micro(event.last_at)}
    shown["action"] = event.first.what.action
    if event.first.related is not None:
        shown["related"] = _preemptor_reference(event.first.related)
    return shown


def _reporting_instance(regarding: RegardedPod) -> str:
    return f"{regarding.scheduler}-ganger"


def _pod_reference(regarding: RegardedPod) -> dict[str, str]:
    return _object_reference("Pod", regarding.key, regarding.uid, regarding.revision)


def _preemptor_reference(preemptor: Preemptor) -> dict[str, str]:
    kind, _, key = preemptor.subject.partition("/")
    return _object_reference(kind, key, preemptor.uid, preemptor.attempt)


def _object_reference(kind: str, key: str, uid: str, revision: int) -> dict[str, str]:
    namespace, _, name = key.partition("/")
    return {
        "kind": kind,
        "namespace": namespace,
        "name": name,
        "uid": uid,
        "apiVersion": kind_named(kind).api_version,
        "resourceVersion": str(revision),
    }


def _read_preemptor_from_log(cluster: ClusterView, subject: str, position: int) -> Preemptor:
    """Return a preemptor's UID, nominated node and attempt, by reading the log backwards from `position`."""
    node, attempt, key = None, 0, subject.partition("/")[2]
    for event in _decode_events(cluster.log.history(subject, until=position, newest_first=True)):
        match event.payload:
            case PodNominated(pod=pod, node=str(hoped_for)) if node is None and f"Pod/{pod}" == subject:
                node = hoped_for
            case GroupAttempted(entity=entity) if not attempt and entity == subject:
                attempt = event.position
            case PodAdded() | Added() as added if added.key == key:
                return Preemptor(subject, read_metadata(added.object).uid, node, attempt)
    raise CorruptLog(
        f"{subject} preempts a Pod, but the log does not contain its creation", position=position
    )


def _decode_events(events: Iterable[StoredEvent]) -> Iterator[Event]:
    return (EVENT_READER.decode_event(stored.type, stored.line) for stored in events)
