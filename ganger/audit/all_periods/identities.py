"""The uid and the labels by which a program knows a job as its own."""

from bisect import bisect
from collections.abc import Iterator
from itertools import pairwise
from operator import attrgetter
from typing import NamedTuple

import msgspec

from ganger.domain import events as ev
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.history.followed_pods import decode_in_order
from ganger.history.lives import ObjectLife, log_subject_of_job
from ganger.interpreting.workloads.lives.standings import HINDSIGHT_US


class Identity(NamedTuple):
    """What a job's manifest says from a position on."""

    position: int
    uid: str | None
    labels: dict[str, str]
    created: int = 0
    has_owner: bool = False


class _Owner(msgspec.Struct):
    kind: str = ""
    name: str = ""
    uid: str | None = None


class _Metadata(msgspec.Struct, rename="camel"):
    uid: str | None = None
    creation_timestamp: str | None = None
    labels: dict[str, str] | None = None
    owner_references: list[_Owner] | None = None


class _Manifest(msgspec.Struct):
    metadata: _Metadata = msgspec.field(default_factory=_Metadata)


class Identities:
    """The versions of a job's own object. While the job lacks that, the first of its Pods stands for it."""

    def __init__(self, job: Ref, history: ObjectLife) -> None:
        self._job = job
        self._history = history
        self._versions = list(_versions_of(job, history)) or [_of_first_pod(job, history)]

    def at(self, position: int) -> Identity:
        """Return the version at a position. An object that was created soon enough counts before, too."""
        if known := bisect(self._versions, position, key=attrgetter("position")):
            return self._versions[known - 1]
        events, first = self._history.events, self._versions[0]
        last = events[max(bisect(events, position, key=attrgetter("position")) - 1, 0)]
        is_late = first.created > last.at + HINDSIGHT_US  # readers may have the item already
        return _of_first_pod(self._job, self._history) if is_late else first

    def has_lost_owner_between(self, after: int, last: int) -> bool:
        """Whether the job's own object has lost its last owner at a position in (`after`, `last`]."""
        return any(
            before.has_owner and not version.has_owner and after < version.position <= last
            for before, version in pairwise(self._versions)
        )


def _versions_of(job: Ref, history: ObjectLife) -> Iterator[Identity]:
    types = (f"{job.kind}Added", f"{job.kind}Updated", ev.ObjectObserved.__name__)
    for event in decode_in_order(each for each in history.events if each.type in types):
        change = event.payload
        assert isinstance(change, ev.Added | ev.Updated | ev.PodAdded | ev.PodUpdated | ev.ObjectObserved)
        if isinstance(change, ev.ObjectObserved):
            is_own = ev.subject_of_read_object(change) == log_subject_of_job(job)
        else:
            is_own = change.key == job.key
        if is_own and isinstance(change.object, msgspec.Raw):
            metadata = _metadata_of(change.object)
            created = min(parse_time_or(metadata.creation_timestamp, event.at), event.at)
            has_owner = bool(metadata.owner_references)
            yield Identity(event.position, history.uid, metadata.labels or {}, created, has_owner)


def _of_first_pod(job: Ref, history: ObjectLife) -> Identity:
    added = [each for each in history.events if each.type == ev.PodAdded.__name__]
    for event in decode_in_order(added[:1]):
        assert isinstance(event.payload, ev.PodAdded)
        metadata = _metadata_of(event.payload.object)
        owners = metadata.owner_references or ()
        uid = next((each.uid for each in owners if (each.kind, each.name) == (job.kind, job.name)), None)
        return Identity(event.position, uid, metadata.labels or {})
    return Identity(0, history.uid, {})


def _metadata_of(manifest: msgspec.Raw) -> _Metadata:
    return msgspec.json.decode(manifest, type=_Manifest).metadata
