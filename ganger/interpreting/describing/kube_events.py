"""Kubernetes Events, computed from the log: FailedScheduling, Scheduled, Preempted and Released.

They are not stored. Each follows from an event of the log and from the Pod as it was before. Sources:
kube-scheduler 1.37, failure handler, binding and preemption; client-go, tools/events.
"""

from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Final, NamedTuple, Protocol

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.events import (
    Added,
    BindingFailed,
    ClaimChange,
    Deleted,
    Event,
    GroupAttempted,
    NodesHeld,
    ObservedPayload,
    PodAdded,
    PodAssumed,
    PodBound,
    PodDeleted,
    PodEvicted,
    PodNominated,
    PodPlaced,
    PodUpdated,
    SchedulerConfigured,
    Setback,
    Updated,
    VerdictObserved,
)
from ganger.domain.kube.messages import (
    GATED_MESSAGE,
    RELEASED_MESSAGE,
    pod_assigned_text,
    pod_skipped_text,
    preempted_by_text,
)
from ganger.domain.kube.times import SECOND
from ganger.domain.state.conditions import SCHEDULER_ERROR, pod_condition_messages
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import SpecCache, read_pod

HOUR: Final = 3600 * SECOND
"""Repeats within one hour of the clock count as one Event."""

NOTE_BYTES: Final = 1024
_ELLIPSIS = " ..."
_WHOLE_CLUSTER = "cluster"
"""Used instead of a node name if a group preempts."""


class EventType(NamedTuple):
    reason: str
    type: str
    action: str


FAILED: Final = EventType("FailedScheduling", "Warning", "Scheduling")
SCHEDULED: Final = EventType("Scheduled", "Normal", "Binding")
PREEMPTED: Final = EventType("Preempted", "Normal", "Preempting")
RELEASED: Final = EventType("Released", "Normal", "Releasing")


class RegardedPod(NamedTuple):
    """The Pod that an Event is about; `revision` is the resourceVersion that the scheduler saw."""

    key: str
    uid: str
    scheduler: str
    revision: int


class Preemptor(NamedTuple):
    """The Pod or group that preempted a Pod.

    `node` is a preempting Pod's nominated node; None for a group. `attempt` is the log position of the
    scheduling attempt that caused the eviction.
    """

    subject: str
    uid: str
    node: str | None
    attempt: int


class Occurrence(NamedTuple):
    """One occurrence of a Kubernetes Event, at a position of the log and a time (microseconds)."""

    position: int
    at: int
    regarding: RegardedPod
    what: EventType
    note: str
    related: Preemptor | None = None


class KubeEvent(msgspec.Struct, frozen=True):
    """A Kubernetes Event, with the count and the last time of its identical repeats."""

    first: Occurrence
    last: int
    """The position of the last occurrence."""
    last_at: int
    count: int = 1

    @property
    def namespace(self) -> str:
        return self.first.regarding.key.partition("/")[0]

    @property
    def name(self) -> str:
        """The Event's name: the Pod's name, a dot, and the first log position in hexadecimal."""
        return f"{self.first.regarding.key.partition('/')[2]}.{self.first.position:016x}"


class ClusterBefore(Protocol):
    """Lookups in the cluster state just before a log event, used to derive Kubernetes Events."""

    def pod(self, key: str) -> RegardedPod | None:
        """Return the Pod with this key; None if it does not exist or this view does not track it."""
        ...

    def preemptor(self, evicted: PodEvicted, position: int) -> Preemptor:
        """Return the Pod or group that caused the eviction at this log position."""
        ...

    def attempt_with_findings(self, attempt: GroupAttempted) -> GroupAttempted:
        """Return the attempt itself, or, if it only repeats an earlier one, that one with the details."""
        ...


def kube_events_caused_by(event: Event, world: ClusterBefore) -> Iterator[Occurrence]:
    """Yield the Kubernetes Events (Scheduled, FailedScheduling, ...) that one log event produces."""
    position, at = event.position, event.at
    match event.payload:
        case GroupAttempted() as attempt:
            for key, note in unplaced_pod_messages(world.attempt_with_findings(attempt)):
                if (pod := world.pod(key)) is not None:
                    yield Occurrence(position, at, pod, FAILED, truncate_note(note))
        case PodBound(pod=key, node=node) | PodPlaced(pod=key, node=node):
            if (pod := world.pod(key)) is not None:
                yield Occurrence(position, at, pod, SCHEDULED, pod_assigned_text(key, node))
        case BindingFailed(pod=key, message=message):
            if (pod := world.pod(key)) is not None:
                yield Occurrence(position, at, pod, FAILED, truncate_note(message))
        case PodEvicted(pod=key, released=True):
            if (pod := world.pod(key)) is not None:
                yield Occurrence(position, at, pod, RELEASED, RELEASED_MESSAGE)
        case PodEvicted(pod=key) as evicted:
            if (pod := world.pod(key)) is not None:
                by = world.preemptor(evicted, position)
                kind = by.subject.partition("/")[0].lower()
                note = preempted_by_text(kind, by.uid, _WHOLE_CLUSTER if by.node is None else by.node)
                yield Occurrence(position, at, pod, PREEMPTED, note, by if by.node is None else None)
        case PodAdded() | PodUpdated() | PodDeleted() | PodNominated() | PodAssumed():
            return
        case Added() | Updated() | Deleted() | SchedulerConfigured() | NodesHeld():
            return
        case VerdictObserved(subject=subject, message=message, status="False"):
            if (pod := world.pod(subject.removeprefix("Pod/"))) is not None:
                yield Occurrence(position, at, pod, FAILED, truncate_note(message))
        case other if isinstance(other, ClaimChange | ObservedPayload | Setback):
            return


def unplaced_pod_messages(findings: GroupAttempted) -> Iterator[tuple[str, str]]:
    """Yield each Pod that an attempt did not place, with the message of its Event."""
    for key in findings.skipped:
        yield key, pod_skipped_text(key)
    for keys, _, message in pod_condition_messages(findings):
        for key in keys:
            yield key, message


def truncate_note(note: str, size: int = NOTE_BYTES) -> str:
    """Shorten the message of an Event to `size` bytes, with an ellipsis."""
    encoded = note.encode()
    if len(encoded) <= size:
        return note
    return encoded[: size - len(_ELLIPSIS)].decode(errors="ignore") + _ELLIPSIS


class EventAggregator:
    """Merges repeated occurrences into Kubernetes Events with a count.

    Repeats are merged if the Pod has not changed and they fall in the same clock hour. Fixed hours make the
    result independent of where reading the log begins.
    """

    def __init__(self) -> None:
        self._events: dict[tuple[object, ...], KubeEvent] = {}

    def add_occurrence(self, occurrence: Occurrence) -> None:
        """Count an occurrence in its matching Event, or start a new Event. Call in log order."""
        seen = (*occurrence[2:], occurrence.at // HOUR)
        event = self._events.get(seen)
        if event is None:
            self._events[seen] = KubeEvent(occurrence, occurrence.position, occurrence.at)
        else:
            self._events[seen] = replace(
                event, last=occurrence.position, last_at=occurrence.at, count=event.count + 1
            )

    @property
    def events(self) -> list[KubeEvent]:
        """All Events, in the order of their first occurrence."""
        return list(self._events.values())


class WholeClusterView:
    """Looks up any Pod, preemptor or earlier attempt of the cluster, to derive Kubernetes Events."""

    def __init__(self, state: State, attempt_at: Callable[[int], GroupAttempted]) -> None:
        self._state = state
        self._attempt_at = attempt_at

    def pod(self, key: str) -> RegardedPod | None:
        pod = self._state.pods.get(key)
        if pod is None:
            return None
        return RegardedPod(key, pod.uid, pod.spec.scheduler, pod.revision)

    def preemptor(self, evicted: PodEvicted, position: int) -> Preemptor:
        """Return the Pod or group that preempts, with the nominated node if it is a Pod."""
        kind, _, key = evicted.preemptor.partition("/")
        attempt = self._state.queue.entities[evicted.preemptor].last_attempt
        if kind == "Pod":
            pod = self._state.pods[key]
            return Preemptor(evicted.preemptor, pod.uid, pod.nominated, attempt)
        return Preemptor(evicted.preemptor, self._state.groups_of_kind(kind)[key].uid, None, attempt)

    def attempt_with_findings(self, attempt: GroupAttempted) -> GroupAttempted:
        return attempt if attempt.same_as is None else self._attempt_at(attempt.same_as)


class OnePodView:
    """Tracks one Pod through the log events about it, to derive its Kubernetes Events.

    It does not see the event that reports a group tree as incomplete for too long, so after that the Pod's
    resourceVersion may be stale. The callbacks `attempt_at` and `preemptor_at` look up an attempt and a
    preemptor by log position.
    """

    def __init__(
        self,
        key: str,
        attempt_at: Callable[[int], GroupAttempted],
        preemptor_at: Callable[[PodEvicted, int], Preemptor],
    ) -> None:
        self._key = key
        self._attempt_at = lru_cache(1)(attempt_at)
        self._preemptor_at = preemptor_at
        self._specs = SpecCache()
        self._pod: RegardedPod | None = None
        self._refused: list[str] | None = None
        """Reason and message of its condition PodScheduled if that is False."""

    def pod(self, key: str) -> RegardedPod | None:
        return self._pod if key == self._key else None

    def preemptor(self, evicted: PodEvicted, position: int) -> Preemptor:
        return self._preemptor_at(evicted, position)

    def attempt_with_findings(self, attempt: GroupAttempted) -> GroupAttempted:
        return attempt if attempt.same_as is None else self._attempt_at(attempt.same_as)

    def apply_event(self, event: Event) -> None:
        position = event.position
        match event.payload:
            case PodAdded() as added:
                manifest = read_pod(added.object)
                spec = self._specs.read(manifest)
                self._pod = RegardedPod(self._key, manifest.metadata.uid, spec.scheduler, position)
                gated = bool(spec.gates) and added.node is None
                self._refused = ["SchedulingGated", GATED_MESSAGE] if gated else None
            case PodUpdated(object=changed) if changed is not UNSET and self._pod is not None:
                spec = self._specs.read(read_pod(changed))
                self._pod = self._pod._replace(scheduler=spec.scheduler, revision=position)
            case PodDeleted():
                self._pod = None
            case GroupAttempted() as attempt:
                self._update_unschedulable_condition(self.attempt_with_findings(attempt), position)
            case PodUpdated(key=key) | PodNominated(pod=key) | PodEvicted(pod=key):
                if key == self._key:
                    self._set_pod_resource_version(position)
            case PodBound() | BindingFailed() as payload:
                if payload.pod == self._key:
                    self._set_pod_resource_version(position)
                    self._refused = (
                        None if isinstance(payload, PodBound) else [SCHEDULER_ERROR, payload.message]
                    )
            case VerdictObserved(subject=subject):
                if subject == f"Pod/{self._key}":
                    self._set_pod_resource_version(position)
            case PodPlaced(pod=key) | PodAssumed(pod=key):
                if key == self._key:
                    self._set_pod_resource_version(position)
                    self._refused = None
            case Added() | Updated() | Deleted() | SchedulerConfigured() | NodesHeld():
                return
            case other if isinstance(other, ClaimChange | ObservedPayload | Setback):
                return

    def _update_unschedulable_condition(self, findings: GroupAttempted, position: int) -> None:
        for keys, *refused in pod_condition_messages(findings):
            if self._key in keys and refused != self._refused:
                self._refused = refused
                self._set_pod_resource_version(position)

    def _set_pod_resource_version(self, position: int) -> None:
        if self._pod is not None:
            self._pod = self._pod._replace(revision=position)
