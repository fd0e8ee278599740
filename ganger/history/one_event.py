"""One event of the log in the words of `history`, with its object's fields before and after."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import NODE
from ganger.domain.state.read_objects import REPORT_KINDS
from ganger.history.group_origins import GroupOrigins
from ganger.history.history import to_history_entries
from ganger.history.updates import version_in
from ganger.interpreting.admission.configuration.write import dump_configuration
from ganger.interpreting.describing.event_summaries import summarize_event
from ganger.interpreting.describing.field_changes import changed_fields
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.describing.writers import writer_of
from ganger.interpreting.findings.changes import SCHEDULER_CONFIGURATION, FieldChange
from ganger.interpreting.findings.edits import Manifest
from ganger.store.chain import StoredEvent
from ganger.worker.cluster_view import ClusterView


class DescribedEvent(NamedTuple):
    """An event in words. `fields` are the changed fields with their writers.

    `earlier` is the position of the version with which the event was compared. Without such a version, all
    fields count as new.
    """

    summary: str
    writer: str | None
    fields: Sequence[tuple[FieldChange, str | None]]
    earlier: int | None


class _Content(NamedTuple):
    """What an object is after an event. A deleted object has no manifest."""

    kind: str
    subject: str
    manifest: Manifest | None


def describe_event(
    cluster: ClusterView, stored: StoredEvent, as_visible: Callable[[StoredEvent], StoredEvent | None]
) -> DescribedEvent:
    """Describe an event. `as_visible` returns an earlier event as the reader may see it, or None."""
    event = _decode(stored)
    content = _content_after(event.payload)
    earlier = None
    fields = []
    if content is not None:
        earlier = _find_version_before(cluster, content, stored.position)
        earlier = earlier and as_visible(earlier)
        fields = _compare(earlier and _content_after(_decode(earlier).payload), content)
    summary, writer = _summarize(cluster, stored, earlier)
    with_writers = [(field, writer_of(event, field)) for field in fields]
    return DescribedEvent(summary, writer, with_writers, earlier and earlier.position)


def _decode(stored: StoredEvent) -> ev.Event:
    return EVENT_READER.decode_event(stored.type, stored.line)


def _content_after(payload: ev.Payload) -> _Content | None:
    """Return None for an event that neither has a manifest nor deletes an object."""
    if version := version_in(payload):
        manifest = msgspec.json.decode(version.manifest)
        return _Content(version.kind, _subject_of(version.kind, version.key), manifest)
    match payload:
        case ev.SchedulerConfigured():
            (subject,) = ev.subjects_of_event(payload)
            return _Content(SCHEDULER_CONFIGURATION, subject, dump_configuration(payload))
        case ev.ObjectGone():
            return _Content(payload.kind, _subject_of(payload.kind, payload.key), None)
        case ev.Deleted() | ev.PodDeleted():
            kind = ev.kind_of(payload)
            return _Content(kind, _subject_of(kind, payload.key), None)
        case _:
            return None


def _subject_of(kind: str, key: str) -> str:
    return f"{kind.partition('.')[0]}/{key}"


def _find_version_before(cluster: ClusterView, content: _Content, position: int) -> StoredEvent | None:
    """Return the last event with the object's manifest; None if the object is new, or that was pruned."""
    for stored in cluster.log.history(content.subject, until=position - 1, newest_first=True):
        if content.kind == NODE.name and not stored.type.startswith(NODE.name):
            continue  # most events of a node are about its Pods
        older = _content_after(_decode(stored).payload)
        if older is not None and (older.kind, older.subject) == (content.kind, content.subject):
            return None if older.manifest is None else stored
    return None


def _compare(before: _Content | None, after: _Content) -> list[FieldChange]:
    old_manifest = None if before is None else before.manifest
    return changed_fields(after.kind, old_manifest or {}, after.manifest or {})


def _summarize(
    cluster: ClusterView, stored: StoredEvent, earlier: StoredEvent | None
) -> tuple[str, str | None]:
    """Return the event's line in a history, with the name of its object, and its writer."""
    payload = _decode(stored).payload
    if isinstance(payload, ev.ObjectGone) and payload.kind in REPORT_KINDS:
        return summarize_event(payload, ""), None
    real_subject = GroupOrigins(cluster).real_subject
    subject = ""  # a line names every object but the subject of its history
    lead = ""
    if isinstance(payload, ev.GroupAttempted | ev.Advised):
        subject = payload.entity
        lead = f"{format_subject(real_subject(subject))}: "
    elif isinstance(payload, ev.ObjectObserved):
        subject = _subject_of(payload.kind, payload.key)
    events = [stored] if earlier is None else [earlier, stored]
    for entry in to_history_entries(events, subject, cluster.event, real_subject=real_subject):
        if entry.position == stored.position:
            return lead + entry.summary, entry.writer
    name = format_subject(real_subject(subject or ev.subjects_of_event(payload)[0]))
    return f"{name} was updated, but only in its status or in other parts that are not compared", None
