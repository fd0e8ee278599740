"""Compares each logged version of an object with the version before it."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.group_terms import terms_in
from ganger.domain.state.read_objects import REPORT_KINDS
from ganger.interpreting.describing.change_words import without_implied_fields
from ganger.interpreting.describing.field_changes import changed_fields
from ganger.interpreting.describing.term_changes import with_terms_beside
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.findings.changes import FieldChange
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader

type EarlierEvents = Callable[[str, int, Sequence[str]], Iterable[StoredEvent]]
"""Returns the events of a subject before a position that have one of some types, the newest first."""

_NODE_NAME: Final = ("spec", "nodeName")


def earlier_events_in(
    log: LogReader, subject: str, before: int, types: Sequence[str]
) -> Iterator[StoredEvent]:
    return (each for each in log.history(subject, until=before - 1, newest_first=True) if each.type in types)


class _Version(NamedTuple):
    kind: str
    key: str
    uid: str
    manifest: msgspec.Raw


class ObjectVersions:
    """Remembers the last version of each object in the history of `subject`, whose events come in order.

    If the history begins late, `earlier` finds the version that the subject had before.
    """

    def __init__(self, subject: str, earlier: EarlierEvents | None) -> None:
        self._own_key = Ref.parse(subject).key
        self._earlier = earlier
        self._last: dict[tuple[str, str], _Version] = {}
        self._bound_pods: set[str] = set()

    def compare(self, payload: ev.Payload, position: int) -> list[FieldChange] | None:
        """Return the fields that an event changes; None if it is no update of a known version."""
        if isinstance(payload, ev.PodPlaced | ev.PodBound):
            self._bound_pods.add(payload.pod)
        new = version_in(payload)
        if new is None:
            return None
        old = self._last.get((new.kind, new.key))
        self._last[new.kind, new.key] = new
        if isinstance(payload, ev.Added | ev.PodAdded):
            return None
        old = old or self._read_version_before(new, position)
        if old is None or old.uid != new.uid:
            return None
        return compare_versions(old, new, was_bound=new.kind == "Pod" and new.key in self._bound_pods)

    def _read_version_before(self, new: _Version, position: int) -> _Version | None:
        if self._earlier is None or new.key != self._own_key:
            return None
        types = [name for name in (f"{new.kind}Added", f"{new.kind}Updated") if name in ev.PAYLOADS]
        subject = f"{new.kind.partition('.')[0]}/{new.key}"
        for stored in self._earlier(subject, position, types or [ev.ObjectObserved.__name__]):
            old = version_in(EVENT_READER.decode_event(stored.type, stored.line).payload)
            if old is not None and (old.kind, old.key) == (new.kind, new.key):
                return old
        return None


def compare_versions(old: _Version, new: _Version, *, was_bound: bool) -> list[FieldChange]:
    """Return the changed fields. The node of a Pod that `was_bound` by an earlier event is no change."""
    fields = changed_fields(new.kind, msgspec.json.decode(old.manifest), msgspec.json.decode(new.manifest))
    if was_bound:
        fields = [field for field in fields if field.path != _NODE_NAME]
    return without_implied_fields(fields)


def version_in(payload: ev.Payload) -> _Version | None:
    match payload:
        case ev.ObjectObserved() if payload.kind not in REPORT_KINDS:
            return _Version(payload.kind, payload.key, payload.uid, payload.object)
        case ev.Added() | ev.Updated() | ev.PodAdded() | ev.PodUpdated() if payload.object is not UNSET:
            return _Version(
                ev.kind_of(payload), payload.key, "", with_terms_beside(payload.object, terms_in(payload))
            )
        case _:
            return None


def sole_writer(event: ev.Event, fields: Sequence[FieldChange] | None) -> str | None:
    """Return who changed all these fields, or else who created or deleted the object; None if unknown."""
    writers = {writer_of(event, None)} if fields is None else {writer_of(event, field) for field in fields}
    return writers.pop() if len(writers) == 1 else None
