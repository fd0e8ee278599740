"""Deleted Pods and groups: what the log has of them, and when their deletion began."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice, takewhile
from typing import Any, Final, NamedTuple

from msgspec import UNSET
from msgspec.json import decode

from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, Kind
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import ObjectGone, ObjectObserved, PodAdded, PodBound, PodPlaced, PodUpdated
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import read_pod
from ganger.history.history import event_ends_pod
from ganger.history.lives import descendant_group_events
from ganger.store.chain import StoredEvent
from ganger.store.log import EventLog
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import records_of

MAX_DELETED: Final = 500
"""Most deleted objects of one kind whose events are read for a name."""

_SAME_END_WINDOW_US: Final = 60 * SECOND
"""Members which end within this time end together."""

_KINDS: Final = (COMPOSITE_POD_GROUP, POD_GROUP, POD)
_BINDINGS: Final = (PodBound.__name__, PodPlaced.__name__)


class DeletedObject(NamedTuple):
    """A deleted Pod or group. `group` is the key of a Pod's PodGroup, if the log has its creation."""

    kind: Kind
    key: str
    metadata: Mapping[str, Any]
    group: str | None
    started: bool


def find_deleted_by_name(
    cluster: Cluster, state: State, part: str, namespace: str | None, kinds: Sequence[Kind] = _KINDS
) -> Iterator[DeletedObject]:
    """Yield deleted Pods and groups whose name contains the text `part`: groups first, newest first."""
    for kind in kinds:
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


def _read_deleted_object(cluster: Cluster, kind: Kind, key: str, until: int) -> DeletedObject | None:
    """Read a deleted object from the log; None if it was not created up to position `until`."""
    started = False
    for stored in cluster.log.history(f"{kind.name}/{key}", until=until, newest_first=True):
        started = started or stored.type in _BINDINGS
        if stored.type != f"{kind.name}Added":
            continue
        metadata = cluster.manifests_at({stored.position})[stored.position]["metadata"]
        added = EVENT_READER.decode_event(stored.type, stored.line).payload
        if not isinstance(added, PodAdded):
            return DeletedObject(kind, key, metadata, None, started)
        known = added.group and _was_group_created(cluster.log, added.group, until)
        return DeletedObject(kind, key, metadata, added.group if known else None, started or bool(added.node))
    return None


def _was_group_created(log: EventLog, group: str, until: int) -> bool:
    events = log.history(f"{POD_GROUP.name}/{group}", until=until)
    return any(stored.type == f"{POD_GROUP.name}Added" for stored in events)


def position_before_deletion(cluster: Cluster, kind: Kind, key: str, last: int) -> int:
    """Return the log position just before an object's deletion began; `last` is where it last exists.

    A Pod's deletion begins with its deletionTimestamp, and a group's when its members start to end.
    """
    log = cluster.log
    events = log.history(
        f"{kind.name}/{key}", after=log.position_before_start(), until=last, newest_first=True
    )
    if kind is COMPOSITE_POD_GROUP:
        below = descendant_group_events(cluster, f"{kind.name}/{key}", last)
        events = iter(
            sorted({*events, *(each for each in below if each.position > log.position_before_start())})[::-1]
        )
    begins = (f"{kind.name}Added", PodAdded.__name__, *_BINDINGS)
    ends = list(filter(_ends_or_terminates_pod, takewhile(lambda stored: stored.type not in begins, events)))
    together = (each for each in ends if kind is POD or ends[0].at - each.at <= _SAME_END_WINDOW_US)
    return min((each.position - 1 for each in together), default=last)


def first_job_deletion_event(log: EventLog, job: Ref, until: int) -> StoredEvent | None:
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


def _ends_or_terminates_pod(stored: StoredEvent) -> bool:
    payload = EVENT_READER.decode_event(stored.type, stored.line).payload
    return event_ends_pod(payload) or (isinstance(payload, PodUpdated) and has_deletion_timestamp(payload))


def has_deletion_timestamp(payload: PodAdded | PodUpdated) -> bool:
    return payload.object is not UNSET and read_pod(payload.object).metadata.deletion_timestamp is not None
