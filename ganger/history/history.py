"""The history of an object: all events and attempts that concern it, in order, even if it is deleted.

The store indexes each event under its *subjects*, such as `Pod/default/a`. So the cost depends on the number
of the object's events, not on the length of the log. An attempt is indexed under its groups, but not under
their members, of which there can be thousands. `stored_events_of` adds the attempts that the index lacks, and
`to_history_entries` puts the events into words.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from itertools import groupby
from typing import NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from ganger.advising.logged_advice import ADVISED, decode_advice
from ganger.domain.errors import CorruptLog
from ganger.domain.events import (
    Advised,
    BindingCompleted,
    Event,
    GroupAttempted,
    NodeUpdated,
    ObjectGone,
    ObjectObserved,
    PodAdded,
    PodAssumed,
    PodBound,
    PodGroupDeleted,
    PodPlaced,
    PodUpdated,
    VerdictObserved,
)
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, Kind
from ganger.domain.kube.phrase import Ref, always_visible, as_logged
from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.domain.objects import POD_SCHEDULED
from ganger.domain.state.stored_manifests import read_pod, read_status
from ganger.history.gaps import gaps_to_report
from ganger.history.updates import ObjectVersions, earlier_events_in, sole_writer
from ganger.interpreting.describing.event_summaries import reason_of_decision, summarize_event
from ganger.interpreting.describing.rejection_reasons import GANG_REJECTED, VAGUE_REASONS, message_reasons
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import ATTEMPT, LogReader
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.worker.cluster_view import ClusterView
lazy from ganger.history.read_object_changes import ObservedChangeDescriber
lazy from ganger.interpreting.workloads.lives.follower import PodFollower

_CATCH_UP_US = 2 * SECOND
"""An object that comes so soon after a gap may have been created in it."""

MAX_PAUSE_US = 5 * SECOND
"""The longest pause between the verdicts of one attempt. kube-scheduler's longest backoff is 10 seconds.
A wait that is no longer than this also counts as the usual time that Pods take to start."""

NODE_ASSIGNMENT_TYPES = (PodBound.__name__, PodAssumed.__name__)
"""The events by which a Pod gets its node, in the batch of an attempt."""

BOUND_EVENT_TYPES = (PodBound.__name__, BindingCompleted.__name__, PodPlaced.__name__)


class HistoryEntry(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """An event in the history of an object, or a gap in its record."""

    position: int
    """The event's position in the log."""
    at: str
    """When the event was appended, in RFC 3339."""
    type: str
    """The type of the event, such as `PodBound`. A gap has the type `NotWatched`."""
    summary: str
    """What happened, in one line."""
    reason: str | UnsetType = UNSET
    """The outcome or reason that `summary` names, such as `Unschedulable`. Left out if there is none."""
    writer: str | None = None
    """Who made the change. None if that is unknown, or if its fields have different writers."""
    actor: str
    """Who appended the event."""
    cause: int | None
    """The position of the event that led to this event, or None."""
    batch: int
    """The batch in which the event was appended."""
    subjects: tuple[str, ...]
    """The objects that the event concerns, such as `Pod/default/a`."""
    payload: msgspec.Raw
    """The fields of the event's type."""

    @property
    def summary_with_writer(self) -> str:
        return f"{self.summary} (by {self.writer})" if self.writer else self.summary


class EntryPage(msgspec.Struct, frozen=True, kw_only=True, tag=True, tag_field="kind"):
    """A page of a history in words, as `ganger history` prints it."""

    items: tuple[HistoryEntry, ...]
    """The entries, the oldest first unless the request asks for another order."""
    next: int | None
    """The `after` of the next page, or its `before` if the newest are first. None on the last page."""
    notes: tuple[str, ...] = ()
    """Why the answer may lack entries, such as damage in the log."""


def recording_gap_entries(
    cluster: ClusterView, subject: str, since: int | None, until: int | None
) -> Iterator[HistoryEntry]:
    """Yield a history entry for each recording gap during an object's lifetime, within a time range."""
    first = next(cluster.log.history(subject, limit=1), None)
    if first is None:
        return
    last = next(cluster.log.history(subject, limit=1, newest_first=True))
    # A gap can hide something about the object only while the object exists.
    kind, _, _ = subject.partition("/")
    is_gone = last.type in (f"{kind}Deleted", ObjectGone.__name__)
    if is_gone and (not until or until > last.at):
        until = last.at
    if since is None:
        since = 0
    since = max(since, first.at - _CATCH_UP_US)
    # One event can begin several gaps, for different kinds. They share its position, and so one entry.
    for stored, gaps in groupby(gaps_to_report(cluster, since, until), key=lambda logged: logged.first):
        summary = ". ".join(summarize_event(logged.gap, subject) for logged in gaps)
        yield _build_entry(stored, summary)


def to_history_entries(
    events: Iterable[StoredEvent],
    subject: str,
    event_at: Callable[[int], Event],
    cluster: ClusterView | None = None,
    sees: Callable[[str], bool] = always_visible,
    real_subject: Callable[[str], str] = as_logged,
) -> Iterator[HistoryEntry]:
    """Convert stored log events to the history entries of one object.

    Repeats of the same verdict by another scheduler are dropped, and so are changes of status counters. The
    callback `event_at` reads the event at a log position. `cluster` is used to look up preemptors, the
    reasons of a gang's members, and the object's version before `events`. `real_subject` is that of
    `GroupOrigins`.

    Some descriptions depend on earlier events, and a page can begin anywhere. So whoever adds such a
    description must make `outlines.Outline` know the events that it depends on.
    """
    # Many repeated attempts refer to the same earlier attempt, so that is read only once.
    findings_at = cache(lambda position: require_attempt_payload(event_at(position)))
    read_earlier = None if cluster is None else partial(earlier_events_in, cluster.log)
    versions = ObjectVersions(subject, read_earlier)
    last_verdicts: dict[tuple[str, str], tuple[str, str]] = {}
    describer = None
    for stored in events:
        event = EVENT_READER.decode_event(stored.type, stored.line)
        payload = event.payload
        fields = versions.compare(payload, stored.position)  # None unless it updates a known version
        reason = reason_of_decision(payload)
        match payload:
            case ObjectObserved() | ObjectGone():
                if describer is None:
                    describer = ObservedChangeDescriber(subject, cluster, sees)
                change = describer.describe(payload, stored, fields)
                assert change is not None
                summary = "" if change.is_noise else change.text
                reason = change.reason
            case VerdictObserved():
                summary = ""
                if _is_new_verdict(payload, last_verdicts):
                    summary = summarize_event(payload, subject, real_subject=real_subject)
                if summary and cluster is not None and payload.subject == subject:
                    summary += _member_reason_suffix(cluster.log, stored, payload)
            case NodeUpdated(deletion=None) if fields == []:  # none of the compared fields has changed
                summary = ""
            case PodGroupDeleted():
                summary = _summarize_deleted_group(payload, subject, real_subject)
            case GroupAttempted(same_as=int(position)):
                # Only the earlier attempt has the findings. If that is damaged, the shorter summary stays.
                summary = summarize_event(payload, subject)
                with left_out_if_unreadable():
                    summary = summarize_event(payload, subject, findings_at(position))
            case _:
                summary = summarize_event(payload, subject, changed=fields or (), real_subject=real_subject)
                if not summary:
                    summary = "changed"
        if summary:  # an empty summary drops the event
            yield _build_entry(stored, summary, sole_writer(event, fields), reason)


def _summarize_deleted_group(
    deleted: PodGroupDeleted, subject: str, real_subject: Callable[[str], str]
) -> str:
    """A group can stand for an object such as a Workload, whose deletion has an entry of its own."""
    group = f"PodGroup/{deleted.key}"
    real = real_subject(group)
    if group in (subject, real):
        return summarize_event(deleted, subject)
    return f"the gang of {Ref.parse(real).kind_and_name} is gone"


def _is_new_verdict(verdict: VerdictObserved, last_verdicts: dict[tuple[str, str], tuple[str, str]]) -> bool:
    """Note a verdict in `last_verdicts`, and return False if it repeats the last one."""
    about = (verdict.subject, verdict.condition)
    words = (verdict.status, verdict.message)
    is_new = last_verdicts.get(about) != words
    last_verdicts[about] = words
    return is_new


def _member_reason_suffix(log: LogReader, stored: StoredEvent, verdict: VerdictObserved) -> str:
    """Return " (Pod a: Insufficient cpu)" if a verdict says only that the gang was rejected; else "".

    kube-scheduler writes the causes only on the members that did not fit, and no field says which verdicts
    belong to one attempt. So the reasons are those of the nearest such verdict, within `MAX_PAUSE_US`.
    """
    if verdict.status != "False" or message_reasons(verdict.message) != (GANG_REJECTED,):
        return ""
    gang = verdict.subject if verdict.group is None else f"PodGroup/{verdict.group}"
    earlier = log.history(gang, until=stored.position, newest_first=True)
    later = log.history(gang, after=stored.position)
    # Both lead away from the verdict, so the merge has the nearest events first.
    for near in heapq.merge(earlier, later, key=lambda event: abs(event.at - stored.at)):
        if abs(near.at - stored.at) > MAX_PAUSE_US:
            break
        other = EVENT_READER.decode_event(near.type, near.line).payload
        if not isinstance(other, VerdictObserved) or other.condition != POD_SCHEDULED:
            continue
        reasons = message_reasons(other.message)
        if other.reason.startswith("Unschedulable") and reasons not in VAGUE_REASONS:
            _, _, pod_name = other.subject.rpartition("/")
            return f" (Pod {pod_name}: {', '.join(reasons)})"
    return ""


def stored_events_of(
    log: LogReader, kind: Kind, key: str, *, after: int = 0, until: int | None = None
) -> Iterator[StoredEvent]:
    """Return the raw log events of an object, after position `after` and up to `until`."""
    subject = f"{kind.name}/{key}"
    if kind in (POD_GROUP, COMPOSITE_POD_GROUP):
        return _group_events_and_root_attempts(log, subject, after=after, until=until)
    if kind is not POD:
        return log.history(subject, after=after, until=until)
    # A member takes part in the attempts of its group while it is pending. That can have begun before
    # `after`, so its events are read from the start.
    pod_events = list(log.history(subject, until=until))
    attempts = (
        attempt
        for wait in pod_pending_periods(pod_events)
        for attempt in _group_attempts_while_pending(log, wait, after=after, until=until)
    )
    own_events = (event for event in pod_events if event.position > after)
    return heapq.merge(own_events, attempts)  # stored events sort by their position


class _PendingPeriod(NamedTuple):
    """The range of log positions in which a Pod was pending in a group; `end` is None if it still is."""

    group: str
    start: int
    end: int | None


def pod_pending_periods(pod_events: Iterable[StoredEvent]) -> Iterator[_PendingPeriod]:
    """Yield the periods in which a Pod was pending in a group. Several Pods can have had its name."""
    wait: _PendingPeriod | None = None
    follower = PodFollower(None)
    for stored in pod_events:
        life = follower.apply(EVENT_READER.decode_event(stored.type, stored.line))
        if life is None:
            continue
        pending_in = life.group if life.is_unscheduled else None
        if wait is not None and wait.group != pending_in:  # it is pending no more, or in another group
            yield wait._replace(end=stored.position)
            wait = None
        if wait is None and pending_in is not None:
            wait = _PendingPeriod(pending_in, stored.position, None)
    if wait is not None:
        yield wait


def pod_phase_in(payload: PodAdded | PodUpdated) -> str | None:
    """Return the phase of the Pod; None if this event has no status."""
    if payload.object is not UNSET:
        return read_pod(payload.object).status.phase
    if payload.status is not UNSET:
        return read_status(payload.status).phase
    return None


def _group_attempts_while_pending(
    log: LogReader, wait: _PendingPeriod, *, after: int, until: int | None
) -> Iterator[StoredEvent]:
    """Yield the group's scheduling attempts while its Pod was pending, between two positions."""
    after = max(after, wait.start)
    if wait.end is not None:
        until = wait.end if until is None else min(until, wait.end)
    for stored in _group_events_and_root_attempts(log, f"PodGroup/{wait.group}", after=after, until=until):
        # An attempt can be committed after a Pod that it has not seen. Its snapshot tells.
        if stored.type in (ATTEMPT, ADVISED) and decode_attempt_or_advice(stored).snapshot >= wait.start:
            yield stored


def _group_events_and_root_attempts(
    log: LogReader, subject: str, *, after: int, until: int | None
) -> Iterator[StoredEvent]:
    """Return a group's events, merged with the repeated scheduling attempts of its root group.

    A repeated attempt only refers to an earlier one, so the log does not index it under each child group.
    """
    group_events = list(log.history(subject, until=until))  # a repeat can refer to an attempt before `after`
    attempts_by_root: dict[str, set[int]] = {}
    for stored in group_events:
        if stored.type == ATTEMPT and (entity := decode_attempt(stored).entity) != subject:
            attempts_by_root.setdefault(entity, set()).add(stored.position)
    repeats = [_repeats_of(log, root, attempts, until) for root, attempts in attempts_by_root.items()]
    return (event for event in heapq.merge(group_events, *repeats) if event.position > after)


def _repeats_of(log: LogReader, root: str, attempts: set[int], until: int | None) -> list[StoredEvent]:
    """Return the attempts of `root` that repeat one of its attempts at these positions."""
    return [
        stored
        for stored in log.history(root, after=min(attempts), until=until)
        if stored.type == ATTEMPT and decode_attempt(stored).same_as in attempts
    ]


def newest_event_of(
    log: LogReader, types: str | tuple[str, ...], subject: str, *, after: int = 0, until: int
) -> StoredEvent | None:
    """Return an object's newest log event of the given types in a range of positions; None if none."""
    event_types = (types,) if isinstance(types, str) else types
    concerning = log.history(subject, after=after, until=until, newest_first=True)
    return next((stored for stored in concerning if stored.type in event_types), None)


def decode_attempt(stored: StoredEvent) -> GroupAttempted:
    """Decode a scheduling attempt. Raises CorruptLog if `stored` is another event."""
    return require_attempt_payload(EVENT_READER.decode_event(stored.type, stored.line))


def decode_attempt_or_advice(stored: StoredEvent) -> GroupAttempted | Advised:
    """Decode a GroupAttempted or Advised event. Raises CorruptLog for any other type."""
    return decode_advice(stored) if stored.type == ADVISED else decode_attempt(stored)


def _build_entry(
    stored: StoredEvent, summary: str, writer: str | None = None, reason: str = ""
) -> HistoryEntry:
    envelope = decode_line(stored.line)
    return HistoryEntry(
        position=stored.position,
        at=rfc3339_micro(stored.at),
        type=stored.type,
        summary=summary,
        reason=UNSET if reason == "" else reason,
        writer=writer,
        actor=envelope.actor,
        cause=envelope.cause,
        batch=envelope.batch,
        subjects=envelope.subjects,
        payload=envelope.payload,
    )


def require_attempt_payload(event: Event) -> GroupAttempted:
    """Return the GroupAttempted payload of `event`. Raises CorruptLog for another type."""
    if not isinstance(event.payload, GroupAttempted):
        raise CorruptLog(
            f"expected a GroupAttempted event, got {type(event.payload).__name__}", position=event.position
        )
    return event.payload
