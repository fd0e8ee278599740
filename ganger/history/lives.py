"""Splits the history of a name into lives: an object that is deleted and created again is another object."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.objects import Group
from ganger.domain.state.stored_manifests import read_group
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import ATTEMPT
from ganger.worker.cluster_view import ClusterView

_PARENT = b"parentCompositePodGroupName"


@dataclass(eq=False)
class ObjectLife:
    """The log events of one object (one UID), from its creation until it and its Pods are gone.

    `uid` and `created`, a time in microseconds, are None if the log does not have the object itself. Among
    the `events` of a gang, `events_of_job` are those of the job `declared_by`.
    """

    events: list[StoredEvent] = field(default_factory=list)
    uid: str | None = None
    created: int | None = None
    deletion: StoredEvent | None = None
    declared_by: Ref | None = None
    events_of_job: set[StoredEvent] = field(default_factory=set)


def split_history_by_uid(
    events: Iterable[StoredEvent], subject: str, *, is_simulated_job: bool = False
) -> list[ObjectLife]:
    """Split the events of a reused name into one ObjectLife for each object that had it, oldest first.

    After a deletion, the next creation starts a new object, even that of a member Pod created before its
    group. A Pod's later events stay with the object under which it was created, bound or adopted.
    A simulated job has no object of its own, so it is deleted with the last of its Pods and groups.
    """
    lives = [ObjectLife()]
    life_of_pod: dict[str, ObjectLife] = {}
    members: set[str] = set()
    for stored in events:
        if stored.type == ATTEMPT:  # that of a tree is large, and in the history of each of its groups
            lives[-1].events.append(stored)
            continue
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
            case ev.PodUpdated(key=pod) if life.uid and f'"uid":"{life.uid}"'.encode() in stored.line:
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
        is_missing_group = life.uid is None and subject.startswith(f"{POD_GROUP.name}/")
        if _removes_last_member(members, payload) and (is_simulated_job or is_missing_group):
            life.deletion = stored
        life.events.append(stored)
    return [life for life in lives if life.events]


def _removes_last_member(members: set[str], payload: ev.Payload) -> bool:
    """Update the subjects of the Pods and groups that exist."""
    match payload:
        case ev.PodAdded() | ev.PodGroupAdded() | ev.CompositePodGroupAdded():
            members.add(_subject_of(payload))
        case ev.PodDeleted() | ev.PodGroupDeleted() | ev.CompositePodGroupDeleted():
            members.discard(_subject_of(payload))
            return not members
        case _:
            pass
    return False


def log_subject_of_job(job: Ref) -> str:
    """Return `Kind/namespace/name` for `job`, without the API group, as the log indexes it."""
    return f"{job.kind.partition('.')[0]}/{job.key}"


def find_root_composites(cluster: ClusterView, group: str) -> list[str]:
    """Return the subjects of the CompositePodGroups at the top of each tree that a group has been in."""
    roots = []
    ancestors = [group]
    for ancestor in ancestors:
        created = _created_child_groups(cluster.log.history(ancestor))
        parents = {f"{COMPOSITE_POD_GROUP.name}/{each.parent_key}" for each in created}
        ancestors += sorted(parents.difference(ancestors))
        if not parents and Ref.parse(ancestor).kind == COMPOSITE_POD_GROUP.name:
            roots.append(ancestor)
    return roots


def descendant_group_events(cluster: ClusterView, composite: str, until: int) -> Iterator[StoredEvent]:
    """Yield the events of all groups under a CompositePodGroup, and of their Pods, in no order."""
    children: dict[str, set[str]] = {}
    for group in _groups_beside(cluster, composite, until):
        children.setdefault(f"{COMPOSITE_POD_GROUP.name}/{group.parent_key}", set()).add(group.subject)
    parents = [composite]
    histories: dict[str, list[StoredEvent]] = {}
    edges = []
    for parent in parents:
        for child in sorted(children.pop(parent, ())):
            parents.append(child)
            histories[child] = []
            edges.append((Ref.parse(parent).key, child))
    for child, event in cluster.log.events_with_their_subject(list(histories), until=until):
        histories[child].append(event)
    for parent_key, child in edges:
        for life in split_history_by_uid(histories[child], child):
            created = (each for each in _created_child_groups(life.events) if each.subject == child)
            if any(each.parent_key == parent_key for each in created):
                yield from life.events


def _groups_beside(cluster: ClusterView, composite: str, until: int) -> Iterator[Group]:
    """Yield the groups that existed beside a composite. The log has no index by parent.

    After its last start, only those are found that still exist. Any other has never been tried.
    """
    log = cluster.log
    if not (own := list(log.history(composite, until=until))):
        return
    begin = max(own[0].position, log.position_before_start())
    last = EVENT_READER.decode_event(own[-1].type, own[-1].line).payload
    has_started = isinstance(last, ev.GroupAttempted) and last.outcome == "scheduled"
    end = own[-1].position if has_started or isinstance(last, ev.Deleted) else until
    for kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name):
        after = begin if begin == own[0].position else 0  # a pruned log keeps some older events
        yield from _created_child_groups(log.events_of_type(f"{kind}Added", after=after, until=end))
    with cluster.lock:
        present = [*cluster.state.groups.values(), *cluster.state.composites.values()]
    past = cluster.last_readable_state(begin)
    yield from (*present, *past.groups.values(), *past.composites.values())


def _created_child_groups(events: Iterable[StoredEvent]) -> Iterator[Group]:
    for stored in (each for each in events if each.type.endswith("GroupAdded") and _PARENT in each.line):
        added = EVENT_READER.decode_event(stored.type, stored.line).payload
        assert isinstance(added, ev.Added)
        yield read_group(added.object, ev.kind_of(added), arrival=0, created_us=0)


def _metadata_if_creation_event(payload: ev.Payload, subject: str) -> dict[str, str] | None:
    if isinstance(payload, ev.Added | ev.PodAdded | ev.ObjectObserved) and _subject_of(payload) == subject:
        metadata: dict[str, str] = msgspec.json.decode(payload.object).get("metadata", {})
        return metadata | {"uid": payload.uid} if isinstance(payload, ev.ObjectObserved) else metadata
    return None


def _subject_of(
    payload: ev.Added | ev.PodAdded | ev.ObjectObserved | ev.Deleted | ev.PodDeleted | ev.ObjectGone,
) -> str:
    if isinstance(payload, ev.ObjectObserved | ev.ObjectGone):
        return ev.subject_of_read_object(payload)
    return f"{ev.kind_of(payload)}/{payload.key}"
