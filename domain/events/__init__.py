"""The types of event that a log can have, and no others. The modules `*_events` define them by topic.

Names and fields are in users' logs for ever: a change is a new schema version with an upcaster (`upcasters`).
Fields are in the alphabetical order of their names on the wire, so that encoding a payload gives canonical
bytes. `object` is always the whole manifest as admitted, in canonical JSON; the reducer reads what scheduling
needs of it.
"""

# ruff: noqa: F403, F405
# All code imports the events from here.
from functools import lru_cache
from typing import TypeAlias, get_args

import msgspec

from ganger.domain.events.decision_events import *
from ganger.domain.events.envelope import Fact as Fact
from ganger.domain.events.envelope import Writers
from ganger.domain.events.object_events import *
from ganger.domain.events.observed_events import *

Payload: TypeAlias = (
    ObjectPayload
    | SchedulerConfigured
    | BindingFailed
    | GroupAttempted
    | PodBound
    | PodAssumed
    | BindingCompleted
    | ClaimChange
    | PodNominated
    | PodEvicted
    | NodesHeld
    | Setback
    | ObservedPayload
)

PAYLOADS: dict[str, type[Payload]] = {payload.__name__: payload for payload in get_args(Payload)}
"""Every type of event by its name on the wire."""

VERSIONS: dict[str, int] = dict.fromkeys(PAYLOADS, 1) | {
    "ClusterObserved": 6,
    "GroupAttempted": 2,
    "SchedulerConfigured": 6,
}
"""The schema version that this program writes, by type."""


class Event(msgspec.Struct, frozen=True, gc=False):
    """A decoded event of the log: its position, the time when it was appended, and its payload.

    `actor` and `writers` are those of its line. Only an event that was read from a log has them.
    """

    position: int
    at: int
    payload: Payload
    actor: str = ""
    writers: Writers | None = None


def kind_of(payload: Fact) -> str:
    """The Kubernetes kind that `payload` is about: `Pod` for PodAdded."""
    return _object_kind_of_event_class(type(payload))


@lru_cache
def _object_kind_of_event_class(payload: type[Fact]) -> str:
    name = payload.__name__
    return name.removesuffix("Added").removesuffix("Updated").removesuffix("Deleted")


def subjects_of_event(payload: Payload) -> tuple[str, ...]:
    """Every object that `payload` concerns, such as `Pod/default/a`, sorted, without duplicates.

    A scheduling attempt lists the Pod or the groups that were tried, but not the groups' member Pods.
    """
    match payload:
        case PodUpdated() | PodAdded() | PodDeleted():
            return _pod_subjects(payload.key, payload.group, payload.node)
        case PodBound() | PodPlaced() | PodNominated() | PodEvicted() | BindingFailed() | PodAssumed():
            return _pod_subjects(payload.pod, payload.group, payload.node)
        case GroupAttempted():
            return tuple(sorted({payload.entity, *(finding.group for finding in payload.groups)}))
        case PodStuck() | NodeRefused():
            return _pod_subjects(payload.pod, payload.group, payload.node)
        case NodesHeld() | PreemptionPaused() | HoldPaused():
            return (payload.entity,)
        case Advised():
            lists = (ALL_ADVICE, DIFFERING_ADVICE) if payload.agreement == DIFFERS else (ALL_ADVICE,)
            return tuple(sorted({*lists, payload.entity, *(finding.group for finding in payload.groups)}))
        case SchedulerConfigured():
            return ("Scheduler",)
        case ClusterObserved() | NotWatched() | KindListed():
            return (CLUSTER,)
        case ObjectObserved() | ObjectGone():
            about = payload.about if isinstance(payload, ObjectObserved) else ()
            return tuple(sorted({subject_of_read_object(payload), *about}))
        case VerdictObserved(group=str(group)):
            return tuple(sorted({payload.subject, f"PodGroup/{group}"}))
        case VerdictObserved():
            return (payload.subject,)
        case VolumeChosen():
            claim = f"PersistentVolumeClaim/{payload.claim}"
            return (claim,) if payload.volume is None else (f"PersistentVolume/{payload.volume}", claim)
        case DevicesAllocated() | ClaimReserved() | DevicesDeallocated():
            return (f"ResourceClaim/{payload.claim}",)
        case _:
            return (f"{kind_of(payload)}/{payload.key}",)


def subject_of_read_object(payload: ObjectObserved | ObjectGone) -> str:
    """Return the subject of the event's object, whose kind has no API group: `Job/ml/train`."""
    return f"{payload.kind.partition('.')[0]}/{payload.key}"


def _pod_subjects(pod: str, group: str | None, node: str | None) -> tuple[str, ...]:
    own = (f"Pod/{pod}",) if group is None else (f"Pod/{pod}", f"PodGroup/{group}")
    return own if node is None else (f"Node/{node}", *own)


def only_changes_group(updated: PodUpdated) -> bool:
    """Return whether an event only moves a Pod to its group. No other event moves a simulated Pod."""
    return updated == PodUpdated(key=updated.key, group=updated.group, node=updated.node)
