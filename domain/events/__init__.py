"""The types of event that a log can have, and no others. Import them from here.

Begin with `Payload` and `Event`, below the imports. The classes are in these modules:

- `object_events.py`: an object was added, updated or deleted, as in PodAdded and PodGroupUpdated.
- `decision_events.py`: what the scheduler decided. GroupAttempted begins each decision, and PodBound,
  PodNominated or PodEvicted follow in its batch.
- `observed_events.py`: what a recorder saw in a real cluster, such as VerdictObserved.

Names and fields are in users' logs for ever: a change is a new schema version with an upcaster (`upcasters`).
Fields are in the alphabetical order of their names on the wire, so that encoding a payload gives canonical
bytes. `object` is always the whole manifest as admitted, in canonical JSON; the reducer reads what scheduling
needs of it.

The imports have the form `X as X`, which tells type checkers that this module exports the name.
"""

from functools import lru_cache
from typing import Any, get_args

import msgspec

from ganger.domain.answers import to_plain_dict
from ganger.domain.events.decision_events import BINDING_REFUSED as BINDING_REFUSED
from ganger.domain.events.decision_events import FILTER_FAILED as FILTER_FAILED
from ganger.domain.events.decision_events import BindingCompleted as BindingCompleted
from ganger.domain.events.decision_events import BindingFailed as BindingFailed
from ganger.domain.events.decision_events import ClaimChange as ClaimChange
from ganger.domain.events.decision_events import ClaimPayload as ClaimPayload
from ganger.domain.events.decision_events import ClaimReserved as ClaimReserved
from ganger.domain.events.decision_events import DevicesAllocated as DevicesAllocated
from ganger.domain.events.decision_events import DevicesDeallocated as DevicesDeallocated
from ganger.domain.events.decision_events import GroupAttempted as GroupAttempted
from ganger.domain.events.decision_events import GroupFinding as GroupFinding
from ganger.domain.events.decision_events import HeldRoom as HeldRoom
from ganger.domain.events.decision_events import HoldPaused as HoldPaused
from ganger.domain.events.decision_events import NodeReason as NodeReason
from ganger.domain.events.decision_events import NodeRefused as NodeRefused
from ganger.domain.events.decision_events import NodesHeld as NodesHeld
from ganger.domain.events.decision_events import Paused as Paused
from ganger.domain.events.decision_events import PlacementFinding as PlacementFinding
from ganger.domain.events.decision_events import PodAssumed as PodAssumed
from ganger.domain.events.decision_events import PodBound as PodBound
from ganger.domain.events.decision_events import PodEvicted as PodEvicted
from ganger.domain.events.decision_events import PodNominated as PodNominated
from ganger.domain.events.decision_events import PodStuck as PodStuck
from ganger.domain.events.decision_events import PreemptionFinding as PreemptionFinding
from ganger.domain.events.decision_events import PreemptionPaused as PreemptionPaused
from ganger.domain.events.decision_events import ResourceFinding as ResourceFinding
from ganger.domain.events.decision_events import SchedulerConfigured as SchedulerConfigured
from ganger.domain.events.decision_events import Setback as Setback
from ganger.domain.events.decision_events import ShapeFinding as ShapeFinding
from ganger.domain.events.decision_events import VolumeChosen as VolumeChosen
from ganger.domain.events.envelope import Fact as Fact
from ganger.domain.events.envelope import Writers
from ganger.domain.events.object_events import Added as Added
from ganger.domain.events.object_events import CompositePodGroupAdded as CompositePodGroupAdded
from ganger.domain.events.object_events import CompositePodGroupDeleted as CompositePodGroupDeleted
from ganger.domain.events.object_events import CompositePodGroupUpdated as CompositePodGroupUpdated
from ganger.domain.events.object_events import CSIDriverAdded as CSIDriverAdded
from ganger.domain.events.object_events import CSIDriverDeleted as CSIDriverDeleted
from ganger.domain.events.object_events import CSIDriverUpdated as CSIDriverUpdated
from ganger.domain.events.object_events import CSINodeAdded as CSINodeAdded
from ganger.domain.events.object_events import CSINodeDeleted as CSINodeDeleted
from ganger.domain.events.object_events import CSINodeUpdated as CSINodeUpdated
from ganger.domain.events.object_events import CSIStorageCapacityAdded as CSIStorageCapacityAdded
from ganger.domain.events.object_events import CSIStorageCapacityDeleted as CSIStorageCapacityDeleted
from ganger.domain.events.object_events import CSIStorageCapacityUpdated as CSIStorageCapacityUpdated
from ganger.domain.events.object_events import Deleted as Deleted
from ganger.domain.events.object_events import Deletion as Deletion
from ganger.domain.events.object_events import DeviceClassAdded as DeviceClassAdded
from ganger.domain.events.object_events import DeviceClassDeleted as DeviceClassDeleted
from ganger.domain.events.object_events import DeviceClassUpdated as DeviceClassUpdated
from ganger.domain.events.object_events import DevicePayload as DevicePayload
from ganger.domain.events.object_events import DeviceTaintRuleAdded as DeviceTaintRuleAdded
from ganger.domain.events.object_events import DeviceTaintRuleDeleted as DeviceTaintRuleDeleted
from ganger.domain.events.object_events import DeviceTaintRuleUpdated as DeviceTaintRuleUpdated
from ganger.domain.events.object_events import NamespaceAdded as NamespaceAdded
from ganger.domain.events.object_events import NamespaceDeleted as NamespaceDeleted
from ganger.domain.events.object_events import NamespaceUpdated as NamespaceUpdated
from ganger.domain.events.object_events import NodeAdded as NodeAdded
from ganger.domain.events.object_events import NodeDeleted as NodeDeleted
from ganger.domain.events.object_events import NodeUpdated as NodeUpdated
from ganger.domain.events.object_events import ObjectPayload as ObjectPayload
from ganger.domain.events.object_events import PersistentVolumeAdded as PersistentVolumeAdded
from ganger.domain.events.object_events import PersistentVolumeClaimAdded as PersistentVolumeClaimAdded
from ganger.domain.events.object_events import PersistentVolumeClaimDeleted as PersistentVolumeClaimDeleted
from ganger.domain.events.object_events import PersistentVolumeClaimUpdated as PersistentVolumeClaimUpdated
from ganger.domain.events.object_events import PersistentVolumeDeleted as PersistentVolumeDeleted
from ganger.domain.events.object_events import PersistentVolumeUpdated as PersistentVolumeUpdated
from ganger.domain.events.object_events import PodAdded as PodAdded
from ganger.domain.events.object_events import PodDeleted as PodDeleted
from ganger.domain.events.object_events import PodDisruptionBudgetAdded as PodDisruptionBudgetAdded
from ganger.domain.events.object_events import PodDisruptionBudgetDeleted as PodDisruptionBudgetDeleted
from ganger.domain.events.object_events import PodDisruptionBudgetUpdated as PodDisruptionBudgetUpdated
from ganger.domain.events.object_events import PodGroupAdded as PodGroupAdded
from ganger.domain.events.object_events import PodGroupDeleted as PodGroupDeleted
from ganger.domain.events.object_events import PodGroupUpdated as PodGroupUpdated
from ganger.domain.events.object_events import PodTimes as PodTimes
from ganger.domain.events.object_events import PodUpdated as PodUpdated
from ganger.domain.events.object_events import PriorityClassAdded as PriorityClassAdded
from ganger.domain.events.object_events import PriorityClassDeleted as PriorityClassDeleted
from ganger.domain.events.object_events import PriorityClassUpdated as PriorityClassUpdated
from ganger.domain.events.object_events import ResourceClaimAdded as ResourceClaimAdded
from ganger.domain.events.object_events import ResourceClaimDeleted as ResourceClaimDeleted
from ganger.domain.events.object_events import ResourceClaimTemplateAdded as ResourceClaimTemplateAdded
from ganger.domain.events.object_events import ResourceClaimTemplateDeleted as ResourceClaimTemplateDeleted
from ganger.domain.events.object_events import ResourceClaimTemplateUpdated as ResourceClaimTemplateUpdated
from ganger.domain.events.object_events import ResourceClaimUpdated as ResourceClaimUpdated
from ganger.domain.events.object_events import ResourceSliceAdded as ResourceSliceAdded
from ganger.domain.events.object_events import ResourceSliceDeleted as ResourceSliceDeleted
from ganger.domain.events.object_events import ResourceSliceUpdated as ResourceSliceUpdated
from ganger.domain.events.object_events import StorageClassAdded as StorageClassAdded
from ganger.domain.events.object_events import StorageClassDeleted as StorageClassDeleted
from ganger.domain.events.object_events import StorageClassUpdated as StorageClassUpdated
from ganger.domain.events.object_events import Updated as Updated
from ganger.domain.events.object_events import VolumeAttachmentAdded as VolumeAttachmentAdded
from ganger.domain.events.object_events import VolumeAttachmentDeleted as VolumeAttachmentDeleted
from ganger.domain.events.object_events import VolumeAttachmentUpdated as VolumeAttachmentUpdated
from ganger.domain.events.object_events import VolumePayload as VolumePayload
from ganger.domain.events.object_events import Wait as Wait
from ganger.domain.events.object_events import WorkloadAdded as WorkloadAdded
from ganger.domain.events.object_events import WorkloadDeleted as WorkloadDeleted
from ganger.domain.events.object_events import WorkloadUpdated as WorkloadUpdated
from ganger.domain.events.observed_events import AGREES as AGREES
from ganger.domain.events.observed_events import ALL_ADVICE as ALL_ADVICE
from ganger.domain.events.observed_events import CLUSTER as CLUSTER
from ganger.domain.events.observed_events import DIFFERING_ADVICE as DIFFERING_ADVICE
from ganger.domain.events.observed_events import DIFFERS as DIFFERS
from ganger.domain.events.observed_events import INCOMPLETE as INCOMPLETE
from ganger.domain.events.observed_events import NOT_JUDGED as NOT_JUDGED
from ganger.domain.events.observed_events import WOULD_NOT_BIND as WOULD_NOT_BIND
from ganger.domain.events.observed_events import WOULD_START as WOULD_START
from ganger.domain.events.observed_events import Advised as Advised
from ganger.domain.events.observed_events import ClusterObserved as ClusterObserved
from ganger.domain.events.observed_events import GapCause as GapCause
from ganger.domain.events.observed_events import Keep as Keep
from ganger.domain.events.observed_events import KindListed as KindListed
from ganger.domain.events.observed_events import NotUnderstood as NotUnderstood
from ganger.domain.events.observed_events import NotWatched as NotWatched
from ganger.domain.events.observed_events import ObjectGone as ObjectGone
from ganger.domain.events.observed_events import ObjectObserved as ObjectObserved
from ganger.domain.events.observed_events import ObservedPayload as ObservedPayload
from ganger.domain.events.observed_events import PodAndNode as PodAndNode
from ganger.domain.events.observed_events import PodPlaced as PodPlaced
from ganger.domain.events.observed_events import ReadScope as ReadScope
from ganger.domain.events.observed_events import VerdictObserved as VerdictObserved

Payload = (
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
    "PodGroupUpdated": 2,
    "SchedulerConfigured": 7,
}
"""The schema version that this program writes, by type. `upcasters` reads the earlier versions."""

SCHEDULER_SUBJECT = "Scheduler"
"""The subject of the configurations."""


class Event(msgspec.Struct, frozen=True, gc=False):
    """A decoded event of the log: its position, the time when it was appended, and its payload.

    `actor`, `writers` and `batch` are those of its line. Only an event that was read from a log has them.
    `batch` is the position of the first of the events that were appended together.
    """

    position: int
    at: int
    payload: Payload
    actor: str = ""
    writers: Writers | None = None
    batch: int | None = None

    @property
    def type(self) -> str:
        """The name of the payload's class, such as `PodBound`."""
        return self.payload.__class__.__name__

    def to_dict(self) -> dict[str, Any]:
        """Return the fields and the type as plain data, under the names that they have in the log."""
        fields = {name: getattr(self, name) for name in ("type", *Event.__struct_fields__)}
        return to_plain_dict({name: value for name, value in fields.items() if value is not None})


def kind_of(payload: Fact) -> str:
    """The Kubernetes kind that `payload` is about: `Pod` for PodAdded."""
    return _object_kind_of_event_class(type(payload))


@lru_cache  # there are few classes, and many events
def _object_kind_of_event_class(payload: type[Fact]) -> str:
    name = payload.__name__
    return name.removesuffix("Added").removesuffix("Updated").removesuffix("Deleted")


def subjects_of_event(payload: Payload) -> tuple[str, ...]:
    """Every object that `payload` concerns, such as `Pod/default/a`, sorted, without duplicates.

    The store indexes an event under its subjects, which is how the history of an object finds it. They are
    also in the event's line, and sorted so that one event has one encoding.

    A scheduling attempt lists the Pod or the groups that were tried, but not the groups' member Pods, of
    which there can be thousands. The history of a Pod takes its attempts from its group.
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
            # These two subjects are no objects. They let a reader list advice without reading the whole log.
            lists = (ALL_ADVICE, DIFFERING_ADVICE) if payload.agreement == DIFFERS else (ALL_ADVICE,)
            return tuple(sorted({*lists, payload.entity, *(finding.group for finding in payload.groups)}))
        case SchedulerConfigured():
            return (SCHEDULER_SUBJECT,)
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
            if payload.volume is None:
                return (claim,)
            return (f"PersistentVolume/{payload.volume}", claim)
        case DevicesAllocated() | ClaimReserved() | DevicesDeallocated():
            return (f"ResourceClaim/{payload.claim}",)
        case _:  # any other object was added, updated or deleted
            return (f"{kind_of(payload)}/{payload.key}",)


def subject_of_read_object(payload: ObjectObserved | ObjectGone) -> str:
    """Return the subject of the event's object. It leaves out the kind's API group: `Job/ml/train`."""
    kind, _, _api_group = payload.kind.partition(".")
    return f"{kind}/{payload.key}"


def _pod_subjects(pod: str, group: str | None, node: str | None) -> tuple[str, ...]:
    """What happens to a Pod is also in the history of its node and its group. The result is sorted."""
    own = (f"Pod/{pod}",) if group is None else (f"Pod/{pod}", f"PodGroup/{group}")
    return own if node is None else (f"Node/{node}", *own)


def only_changes_group(updated: PodUpdated) -> bool:
    """Return whether an event only moves a Pod to its group. No other event moves a simulated Pod."""
    return updated == PodUpdated(key=updated.key, group=updated.group, node=updated.node)
