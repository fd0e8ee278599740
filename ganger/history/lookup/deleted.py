"""Deleted Pods and groups: what the log has of them, and when their deletion began."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any, Final, NamedTuple

from msgspec.json import decode

from ganger.domain.events import Event, ObjectGone, ObjectObserved, PodAdded, PodDeleted
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.history.followed_pods import decode_in_order, stages_after
from ganger.history.lives import descendant_group_events
from ganger.interpreting.workloads.lives.pod_life import LifeStage
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import records_of

MAX_DELETED: Final = 500
"""Most deleted objects of one kind whose events are read for a name."""

_SAME_END_WINDOW_US: Final = 60 * SECOND
"""Members which end within this time end together."""

_KINDS: Final = (COMPOSITE_POD_GROUP, POD_GROUP, POD)


class DeletedObject(NamedTuple):
    """A deleted Pod or group. `group` is the key of a Pod's PodGroup, if the log has its creation."""

    kind: Kind
    key: str
    metadata: Mapping[str, Any]
    group: str | None
    started: bool


def find_deleted_by_name(
    cluster: ClusterView, state: State, part: str, namespace: str | None
) -> Iterator[DeletedObject]:
    """Yield deleted Pods and groups whose name contains the text `part`: groups first, newest first."""
    for kind in _KINDS:
        present = records_of(state, kind.name)
        keys = cluster.log.search_object_keys(
            kind.name, part, page=MAX_DELETED, namespace=namespace, newest_first=True
        )
        found = (
            _read_deleted_object(cluster, kind, key, state.position)
            for key in keys
            if key not in present and part in key.partition("/")[2]
        )
        yield from islice(filter(None, found), MAX_DELETED)


def _read_deleted_object(cluster: ClusterView, kind: Kind, key: str, until: int) -> DeletedObject | None:
    """Read a deleted object from the log; None if it was not created up to position `until`."""
    events = _events_since_creation(cluster.log, kind, key, until)
    if not events or events[0].type != f"{kind.name}Added":
        return None
    creation = events[0]
    added = EVENT_READER.decode_event(creation.type, creation.line).payload
    group = added.group if isinstance(added, PodAdded) else None
    return DeletedObject(
        kind,
        key,
        metadata=cluster.manifest_at(creation.position)["metadata"],
        group=group if group and _was_group_created(cluster.log, group, until) else None,
        started=any(life.bound is not None for _, life, _ in stages_after(cluster, decode_in_order(events))),
    )


def _events_since_creation(log: LogReader, kind: Kind, key: str, until: int) -> list[StoredEvent]:
    """Return the events of the newest object with this key, the oldest first."""
    events = []
    for stored in log.history(f"{kind.name}/{key}", until=until, newest_first=True):
        events.append(stored)
        if stored.type == f"{kind.name}Added":
            break
    return events[::-1]


def _was_group_created(log: LogReader, group: str, until: int) -> bool:
    events = log.history(f"{POD_GROUP.name}/{group}", until=until)
    return any(stored.type == f"{POD_GROUP.name}Added" for stored in events)


def position_before_deletion(cluster: ClusterView, kind: Kind, key: str, last: int) -> int:
    """Return the log position just before an object's deletion began; `last` is where it last exists.

    A Pod's deletion begins with its deletionTimestamp, and a group's when its members start to end.
    """
    subject = f"{kind.name}/{key}"
    events = set(_events_since_creation(cluster.log, kind, key, last))
    oldest = max(cluster.log.position_before_start(), min((each.position - 1 for each in events), default=0))
    if kind is COMPOSITE_POD_GROUP:
        events.update(descendant_group_events(cluster, subject, last))
    ends = [each for each in _last_ends_of_pods(cluster, decode_in_order(events)) if each.position > oldest]
    together = (each for each in ends if kind is POD or ends[-1].at - each.at <= _SAME_END_WINDOW_US)
    return min((each.position - 1 for each in together), default=last)


def _last_ends_of_pods(cluster: ClusterView, events: Sequence[Event]) -> list[Event]:
    """Return the events that end or remove Pods, since a Pod was last created or came nearer to a start."""
    ends: list[Event] = []
    stages: dict[str, LifeStage] = {}
    for event, life, stage in stages_after(cluster, events):
        if stages.get(life.uid) is stage and not isinstance(event.payload, PodDeleted):
            continue
        stages[life.uid] = stage
        if stage < LifeStage.LEAVING or event.position == life.position:
            ends.clear()
        else:
            ends.append(event)
    return ends


def first_job_deletion_event(log: LogReader, job: Ref, until: int) -> StoredEvent | None:
    """Return the first log event of a job's deletion; None if the log never saw the job before that."""
    began = None
    for stored in log.history(job.subject, until=until, newest_first=True):
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        if not isinstance(payload, ObjectObserved | ObjectGone):
            continue
        if (payload.kind.partition(".")[0], payload.key) != (job.kind, job.key):
            continue
        if (
            isinstance(payload, ObjectObserved)
            and "deletionTimestamp" not in decode(payload.object)["metadata"]
        ):
            return began
        began = stored
    return None
