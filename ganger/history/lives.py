"""Splits the history of a name into lives: an object that is deleted and created again is another object."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

import msgspec

from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.log import events as ev
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.state.stored_manifests import read_group
from ganger.store.chain import StoredEvent
from ganger.store.log import EventLog

_PARENT = b"parentCompositePodGroupName"


@dataclass(eq=False)
class ObjectLife:
    """The log events of one object (one UID), from its creation until it and its Pods are gone.

    `uid` and `created`, a time in microseconds, are None if the log does not have the object itself.
    """

    events: list[StoredEvent] = field(default_factory=list)
    uid: str | None = None
    created: int | None = None
    deletion: StoredEvent | None = None


def split_history_by_uid(events: Iterable[StoredEvent], subject: str) -> list[ObjectLife]:
    """Split the events of a reused name into one ObjectLife for each object that had it, oldest first.

    After a deletion, the next creation starts a new object, even that of a member Pod created before its
    group. A Pod's later events stay with the object under which it was created or bound.
    """
    lives = [ObjectLife()]
    life_of_pod: dict[str, ObjectLife] = {}
    for stored in events:
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        metadata, life = _metadata_if_creation_event(payload, subject), lives[-1]
        is_replaced = metadata is not None and life.uid not in (None, metadata.get("uid"))
        if is_replaced or (life.deletion and (metadata or isinstance(payload, ev.Added | ev.PodAdded))):
            life.deletion = life.deletion or stored
            lives.append(life := ObjectLife())
        if metadata is not None and life.uid is None:
            life.uid, created = metadata.get("uid"), metadata.get("creationTimestamp")
            life.created = parse_rfc3339(created) if created else None
        match payload:
            case ev.PodAdded(key=pod) | ev.PodBound(pod=pod) | ev.PodPlaced(pod=pod):
                life_of_pod[pod] = life
            case ev.PodUpdated(key=pod) | ev.PodDeleted(key=pod):
                life = life_of_pod.get(pod, life)
            case _:
                pass
        if (
            isinstance(payload, ev.Deleted | ev.PodDeleted | ev.ObjectGone)
            and _subject_of(payload) == subject
        ):
            life.deletion, life.uid = stored, payload.uid
        life.events.append(stored)
    return [life for life in lives if life.events]


def log_subject_of_job(job: Ref) -> str:
    """Return `Kind/namespace/name` for `job`, without the API group, as the log indexes it."""
    return f"{job.kind.partition('.')[0]}/{job.key}"


def descendant_group_events(log: EventLog, composite: str, until: int) -> Iterator[StoredEvent]:
    """Yield the events of all groups under a CompositePodGroup, and of their Pods, in no order.

    The log has no index by parent, so the manifests of all groups that have a parent are read.
    """
    children: dict[str, dict[str, set[int]]] = {}
    for kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name):
        for stored in (
            each for each in log.events_of_type(f"{kind}Added", until=until) if _PARENT in each.line
        ):
            added = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(added, ev.Added)
            group = read_group(added.object, kind, arrival=0, created_us=0)
            siblings = children.setdefault(f"{COMPOSITE_POD_GROUP.name}/{group.parent_key}", {})
            siblings.setdefault(f"{kind}/{added.key}", set()).add(stored.position)
    parents = [composite]
    for each in parents:
        for child, creations in children.pop(each, {}).items():
            parents.append(child)
            for life in split_history_by_uid(log.history(child, until=until), child):
                if any(stored.position in creations for stored in life.events):
                    yield from life.events


def _metadata_if_creation_event(payload: ev.Payload, subject: str) -> dict[str, str] | None:
    if isinstance(payload, ev.Added | ev.PodAdded | ev.ObjectObserved) and _subject_of(payload) == subject:
        metadata: dict[str, str] = msgspec.json.decode(payload.object).get("metadata", {})
        return metadata | {"uid": payload.uid} if isinstance(payload, ev.ObjectObserved) else metadata
    return None


def _subject_of(
    payload: ev.Added | ev.PodAdded | ev.ObjectObserved | ev.Deleted | ev.PodDeleted | ev.ObjectGone,
) -> str:
    if isinstance(payload, ev.ObjectObserved | ev.ObjectGone):
        return f"{payload.kind.partition('.')[0]}/{payload.key}"
    return f"{ev.kind_of(payload)}/{payload.key}"
