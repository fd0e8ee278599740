"""Chooses the Kubernetes Events that a log stores, and decides when a repetition is logged again."""

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

import msgspec

from ganger.domain.events import ObjectGone, ObjectObserved
from ganger.domain.kube.times import parse_rfc3339
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.workloads.read_kinds import other_schedulers
from ganger.interpreting.workloads.read_kinds.events import (
    AUTOSCALER_REASONS,
    KUBE_EVENT,
    ROUTINE,
    SLOTS,
    SUCCESSES,
    is_eviction_event,
    repeat_interval_us,
    stored_event_key,
)
from ganger.interpreting.workloads.read_kinds.field_selection import encode_within_size_limit, trim_message
from ganger.interpreting.workloads.reporters import disruptions
from ganger.interpreting.workloads.reporters.kai import EVICTION_ANNOTATIONS
from ganger.interpreting.workloads.reporters.karpenter import NODE_CLAIM_EVENT_NAMESPACE, is_failed_launch
from ganger.interpreting.workloads.reporters.kubelet import PULLED, PULLING, STARTED, parse_probe_kill
from ganger.interpreting.workloads.trimming.observed_manifests import digest_of, validate_indexable_name
from ganger.interpreting.workloads.trimming.trimmed_objects import EventObjectRef, TrimmedEvent

MAX_SLOTS_PER_REASON: Final = 3
"""Slots of an object that one reason may take, so that a flood does not push out the others."""
MAX_OBJECTS: Final = 50_000

_MAX_REASON_LENGTH: Final = 128
_MAX_COUNT: Final = 2**31 - 1
_AUTOSCALERS: Final = ("cluster-autoscaler", "karpenter")
_CORE_KINDS: Final = frozenset({"PersistentVolumeClaim", "Pod", "ReplicationController"})
_SECRET_KIND_WORDS: Final = ("Certificate", "Secret")


class _Slot(NamedTuple):
    """A stored Kubernetes Event, in one of an object's few slots. Persisted: do not change the fields."""

    number: int
    event: str
    uid: str
    reason: str
    digest: bytes
    since: int
    last: int


def is_worth_storing(event: TrimmedEvent) -> bool:
    """Return whether to store a Kubernetes Event: an autoscaler's, a warning, or the cause of a stop.

    It must be about a Pod, a claim or a possible job, such as any custom resource. FailedScheduling is
    skipped, since the log already has it as a verdict.
    """
    about = _involved_object(event)
    # Kubernetes lets a user write an Event about an object of another namespace.
    if not about.name or not about.namespace or event.metadata.namespace not in (None, about.namespace):
        return False
    if _is_of_autoscaler(event):
        return True
    if event.reason == "FailedScheduling" or not (_is_warning_or_eviction(event) or _explains_stop(event)):
        return False
    if about.api_version == "v1":
        return about.kind in _CORE_KINDS
    group = about.api_version.rpartition("/")[0]
    makes_no_pods = group in ("autoscaling", "policy") or group.endswith(
        ("networking.k8s.io", "discovery.k8s.io")
    )
    return not makes_no_pods and not any(word in about.kind for word in _SECRET_KIND_WORDS)


def _is_of_autoscaler(event: TrimmedEvent) -> bool:
    is_theirs = event.reason in AUTOSCALER_REASONS or event.reporter.startswith(_AUTOSCALERS)
    return is_theirs and event.subject_ref.kind == "Pod"


def _is_warning_or_eviction(event: TrimmedEvent) -> bool:
    return event.type not in ("", "Normal") or is_eviction_event(event.reason, event.text)


def _explains_stop(event: TrimmedEvent) -> bool:
    if event.reason in ROUTINE:
        return False
    said = Quoted(by=event.reporter, reason=event.reason, message=event.text, since=0, last=0)
    sign = disruptions.parse_stop_event(event.subject_ref.kind, said)
    return bool(sign or parse_probe_kill(said) or disruptions.parse_replaced_ray_pod(said.message))


def may_be_worth_storing(event: TrimmedEvent) -> bool:
    """Return whether a Kubernetes Event may be stored, if only to end a warning or explain a wait."""
    is_progress = event.reason in (*SUCCESSES, PULLING, STARTED)
    return is_progress or is_worth_storing(event) or other_schedulers.may_be_scheduler_message(event)


def _involved_object(event: TrimmedEvent) -> EventObjectRef:
    """Return the object that an Event is about. A NodeClaim is identified by name, as in Pod Events."""
    about = event.subject_ref
    if about.namespace or not is_failed_launch(about.kind, event.reason):
        return about
    return msgspec.structs.replace(about, namespace=NODE_CLAIM_EVENT_NAMESPACE, uid=about.name)


class EventSlots:
    """Stores a limited number of Kubernetes Events per object.

    The callback `subjects_of` returns the objects in whose history an Event is listed.
    """

    def __init__(self, journal: Journal, subjects_of: Callable[[EventObjectRef], tuple[str, ...]]) -> None:
        self._subjects_of = subjects_of
        self._slots = journal.open_dict("eventSlots", tuple[str, str], tuple[_Slot, ...])
        """By namespace and uid of the object."""
        self._about = journal.open_dict("eventAbout", str, tuple[str, str])
        """That object, by the key of a stored Event."""

    def __iter__(self) -> Iterator[str]:
        return iter(self._about)

    def may_resolve_stored_warning(self, event: TrimmedEvent) -> bool:
        """Return whether an Event reports a success for an object that has a stored Event."""
        about = event.subject_ref
        if event.reason not in SUCCESSES or event.metadata.namespace not in (None, about.namespace):
            return False
        return bool(self._slots.get((about.namespace, about.uid or about.key), ()))

    def put(
        self, event: TrimmedEvent, at: int, *, is_note: bool = False
    ) -> Iterator[ObjectObserved | ObjectGone]:
        """Store a Kubernetes Event and yield the log changes, unless newer Events fill its slots.

        `at` is used if the Event has no timestamp. `is_note` keeps it out of the warnings in any case.
        """
        about, name = _involved_object(event), validate_indexable_name(event.metadata.key)
        place = about.namespace, about.uid or about.key
        for each in (stored_event_key(*place, 0), f"{about.kind}/{about.key}", event.metadata.uid):
            validate_indexable_name(each)
        reason = event.reason[:_MAX_REASON_LENGTH]
        message = trim_message(disruptions.without_program_output(event.message or event.note))
        first = event.first_time or event.last_time or event.metadata.creation_timestamp
        since = parse_rfc3339(first) if first else at
        last = max(since, parse_rfc3339(event.last_time)) if event.last_time else since
        if self._about.get(name, place) != place:
            yield from self.drop(name)
        slots = self._slots.get(place, ())
        if reason == PULLED and all(each.reason == PULLING for each in slots):
            for pull in slots:  # a pull that went well leaves nothing behind
                if pull.last <= last:
                    yield from self.drop(pull.event)
            return
        digest = digest_of(ascii((reason, message)).encode())
        new = _Slot(0, name, event.metadata.uid, reason, digest, since, last)
        is_stop = _explains_stop(event)
        is_note |= is_stop and not (_is_warning_or_eviction(event) or _is_of_autoscaler(event))
        count = event.occurrence_count if is_stop and disruptions.counts_stops(reason) else 1
        number = _choose_slot(new, slots, is_another_stop=count > 1)
        if number is None:
            return
        key = stored_event_key(*place, number)
        notes = event.metadata.annotations or {}
        eviction = {field: notes[each][:253] for each, field in EVICTION_ANNOTATIONS.items() if each in notes}
        body = encode_within_size_limit(
            {
                "about": {"kind": about.kind, "name": about.name, "uid": place[1]},
                "by": event.reporter,
                **({"count": min(count, _MAX_COUNT)} if count > 1 else {}),
                **({"eviction": eviction} if eviction else {}),
                **({"isNote": True} if is_note else {}),
                "last": last,
                "message": message,
                "metadata": {"name": key.partition("/")[2], "namespace": about.namespace, "uid": new.uid},
                "reason": reason,
                "since": since,
            }
        )
        for replaced in slots:
            if replaced.number == number and replaced.event != name:
                self._about.pop(replaced.event)
        self._slots[place] = (*(each for each in slots if each.number != number), new._replace(number=number))
        self._about[name] = place
        subjects = self._subjects_of(about)
        yield ObjectObserved(
            about=subjects, key=key, kind=KUBE_EVENT.name, object=msgspec.Raw(body), uid=new.uid
        )
        if len(self._slots) > MAX_OBJECTS:
            for oldest in self._slots[next(iter(self._slots))]:
                yield from self.drop(oldest.event)

    def drop(self, name: str) -> Iterator[ObjectGone]:
        place = self._about.pop(name)
        if place is None:
            return
        slots = self._slots[place]
        gone = next(each for each in slots if each.event == name)
        if len(slots) > 1:
            self._slots[place] = tuple(each for each in slots if each is not gone)
        else:
            self._slots.pop(place)
        yield ObjectGone(key=stored_event_key(*place, gone.number), kind=KUBE_EVENT.name, uid=gone.uid)


def _choose_slot(new: _Slot, slots: tuple[_Slot, ...], *, is_another_stop: bool) -> int | None:
    """Return the slot number in which to store a Kubernetes Event; None to skip the Event.

    A repeated Event is stored again once its age has doubled, but after at least a minute and at most an
    hour. A changed message is stored after a minute, and another stop at once.
    """
    if logged := next((each for each in slots if each.event == new.event), None):
        age = logged.last - logged.since if logged.digest == new.digest else 0
        is_due = new.last - logged.last >= repeat_interval_us(age)
        is_due |= is_another_stop and new.last > logged.last
        return logged.number if is_due or (logged.uid, logged.reason) != (new.uid, new.reason) else None
    rivals = tuple(each for each in slots if each.reason == new.reason)
    if len(rivals) < MAX_SLOTS_PER_REASON:
        if len(slots) < len(SLOTS):
            return min(set(SLOTS).difference(each.number for each in slots))
        rivals = slots
    oldest = min((new, *rivals), key=lambda each: (each.last, each.event))
    return None if oldest is new else oldest.number
