"""Reading events of any schema version.

A line of the current version is decoded in one typed pass. The payload of an older one is decoded to plain
data and goes through every upcaster from its version on: each turns it into a payload of the next version.
"""

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

import msgspec

from ganger.domain.errors import CorruptLog
from ganger.domain.events import PAYLOADS, VERSIONS, Event, Payload, subjects_of_event
from ganger.domain.events.envelope import Draft, Writers, canonical_json, decode_line
from ganger.domain.events.observed_events import FULL_SCOPE, ReadScope

_Finding = dict[str, Any]
_REFUSED = ("unschedulable", "waitingOnPreemption")
_ONGOING = (
    "ongoing preemption on nominated nodes",
    "not eligible due to a terminating pod on the nominated node.",
)
_FAULT_MESSAGES = {
    "levels": "exceeds maximum allowed depth",
    "groupPriority": "all pod groups in a hierarchy should have the same priority",
    "groupPreemptionPolicy": "all pod groups in a hierarchy should have the same preemption policy",
    "schedulerName": "all pods in a single pod group should have the same .spec.schedulerName",
    "priority": "all pods in a single pod group should have the same priority",
    "preemptionPolicy": "all pods in a single pod group should have the same preemption policy",
    "noDomain": "no topology domain found for pod",
    "severalDomains": "more than 1 domain found for pod group",
}
"""By broken rule, a part of its message."""


# The facts of an attempt of schema version 1, read from its sentences.
#
# Version 1 has no fields for them. Only this module reads facts from text. It has its own copy of the texts,
# as they were then, so that `domain/kube/messages.py` can change.


def _upcast_attempt_v1(attempt: dict[str, Any]) -> dict[str, Any]:
    """Convert the payload of a GroupAttempted from version 1 to version 2."""
    groups = attempt.get("groups", [])
    by_subject = {found["group"]: found for found in groups}
    changed: dict[str, Any] = (
        {"groups": [_with_ancestor_that_refused(found, by_subject) for found in groups]} if groups else {}
    )
    message = _extract_preemption_message(attempt) if attempt["outcome"] in _REFUSED else None
    if message is not None:
        changed["preemption"] = {
            "answer": _classify_preemption_result(message, attempt["outcome"]),
            "message": message,
        }
    if attempt["outcome"] == "error" and groups:
        text = groups[0].get("text", "")
        changed["fault"] = next((rule for rule, words in _FAULT_MESSAGES.items() if words in text), None)
    return {**attempt, **changed}


def _extract_preemption_message(attempt: dict[str, Any]) -> str | None:
    """Return the part about preemption of a failed attempt's message; None if it was not tried."""
    if attempt.get("groups"):
        root = attempt["groups"][0]
        tail = root.get("message", "").removeprefix(root.get("text", ""))
        return str(tail.partition(", pod group preemption: ")[2])
    if attempt.get("shapes") and attempt["shapes"][0]["total"]:
        return str(attempt["shapes"][0]["message"].partition(" preemption: ")[2])
    return None  # there is no node at all, or the findings are in an earlier attempt


def _classify_preemption_result(message: str, outcome: str) -> str:
    if outcome == "waitingOnPreemption":
        return "ongoing" if message in _ONGOING else "victims"
    return "never" if message == "not eligible due to preemptionPolicy=Never." else "none"


def _with_ancestor_that_refused(finding: _Finding, groups: dict[str, _Finding]) -> _Finding:
    """Add `refusedWith` to a group's result if an ancestor caused its refusal or error."""
    ancestor = None
    if finding["status"] == "Unschedulable":
        ancestor = _refusing_ancestor(finding, groups)
    elif finding["status"] == "Error":
        ancestor = _top_ancestor_with_same_error(finding, groups)
    return finding if ancestor is None else {**finding, "refusedWith": ancestor}


def _refusing_ancestor(finding: _Finding, groups: dict[str, _Finding]) -> str | None:
    """Return the ancestor group that an unschedulable group's message blames; None if there is none."""
    which, above = "parent", groups.get(finding.get("parent", ""))
    while above is not None:
        name = above["group"].rpartition("/")[2]
        text = f'{which} composite pod group "{name}" is unschedulable: {above.get("text", "")}'
        if finding.get("text", "") == text:
            return str(above["group"])
        which, above = "ancestor", groups.get(above.get("parent", ""))
    return None


def _top_ancestor_with_same_error(finding: _Finding, groups: dict[str, _Finding]) -> str | None:
    """Return the highest ancestor group with the same error message, which is where the error arose."""
    ancestor, above = None, groups.get(finding.get("parent", ""))
    while above is not None and above.get("text", "") == finding.get("text", ""):
        ancestor, above = str(above["group"]), groups.get(above.get("parent", ""))
    return ancestor


# The scope of a source, read from the sentences that ganger 0.4.0 and older have written in its place.
#
# This is no upcaster, since dumps and the saved States of pruned logs have such sentences, too.


def stated_scope(scope: ReadScope | None, lacks: tuple[str, ...]) -> ReadScope:
    """Return the `scope` of a log or a dump. Without that field, return what its sentences say."""
    return _parse_scope(lacks) if scope is None else scope


@lru_cache(maxsize=64)
def _parse_scope(lacks: tuple[str, ...]) -> ReadScope:
    return FULL_SCOPE.with_limits_of(*map(_parse_scope_sentence, lacks))


def _parse_scope_sentence(sentence: str) -> ReadScope:
    unread = re.match(r"([a-z0-9.-]+) (?:(?:\S+ )?could not be read|were read in namespace )", sentence)
    incomplete = (unread[1],) if unread else ()
    forbidden: tuple[str, ...] = ()
    if rule := re.search(
        r"(?:in a ClusterRole: `list` on|who saved the objects may not list) (.+)", sentence
    ):
        forbidden = incomplete or tuple(rule[1].split(", "))
    own_pods = re.match(r"pods were read in namespace (.+) only\. ", sentence)
    return ReadScope(
        forbidden=forbidden,
        incomplete=incomplete,
        namespaces=tuple(own_pods[1].split(" and ")) if own_pods else (),
        some_namespaces=sentence.startswith("only some namespaces are recorded"),
        unknown=sentence == "(redacted)",
    )


Upcaster = Callable[[dict[str, Any]], dict[str, Any]]


def _upcast_unchanged(payload: dict[str, Any]) -> dict[str, Any]:
    """Return the payload unchanged, for a schema version that only adds fields."""
    return payload


UPCASTERS: dict[tuple[str, int], Upcaster] = {
    ("ClusterObserved", 1): _upcast_unchanged,  # 2 has `keep`
    ("ClusterObserved", 2): _upcast_unchanged,  # 3 has the version of Kubernetes
    ("ClusterObserved", 3): _upcast_unchanged,  # 4 records for which Pods ganger decides
    ("ClusterObserved", 4): _upcast_unchanged,  # 5 has `gpuResources`
    ("ClusterObserved", 5): _upcast_unchanged,  # 6 has `scope`; see `stated_scope`
    ("GroupAttempted", 1): _upcast_attempt_v1,  # 2 has fields for facts that were only in sentences
    ("PodGroupUpdated", 1): _upcast_unchanged,  # 2 has ganger's terms beside the object, not in it
    ("SchedulerConfigured", 1): _upcast_unchanged,  # 2 has profiles and siblings
    ("SchedulerConfigured", 2): _upcast_unchanged,  # 3 has plugins of other packages in profiles
    ("SchedulerConfigured", 3): _upcast_unchanged,  # 4 has the policy
    # 5 has more settings of `gpu`, and `fair` as its default order.
    ("SchedulerConfigured", 4): _upcast_unchanged,
    ("SchedulerConfigured", 5): _upcast_unchanged,  # 6 has `stuckAfter`
    ("SchedulerConfigured", 6): _upcast_unchanged,  # 7 has `releaseShortGangAuto`
}
"""The upcasters by event type and the version that they read; their result has the next one."""

_encode = msgspec.json.Encoder().encode


class EventReader:
    """Turns stored lines into events, for a given set of types, versions and upcasters."""

    def __init__(
        self,
        payloads: Mapping[str, type[Payload]] = PAYLOADS,
        versions: Mapping[str, int] = VERSIONS,
        upcasters: Mapping[tuple[str, int], Upcaster] = UPCASTERS,
    ) -> None:
        self._versions = versions
        self._upcasters = upcasters
        self._payloads = payloads
        self._typed: dict[str, Callable[[bytes], _Line]] = {}
        """The decoders of the types that were read so far. Most logs have few of the types."""

    def decode_event(self, kind: str, line: bytes) -> Event:
        """Decode one line of the log into an event of the given type, upgrading older schema versions.

        Raises CorruptLog for an unknown type or version, or a payload that is not of its type.
        """
        decode = self._typed.get(kind)
        if decode is None:
            if kind not in self._payloads:
                raise CorruptLog(f"unknown event type {kind!r}", position=_position_of_line(line))
            decode = self._typed[kind] = _line_decoder(self._payloads[kind])
        try:
            read = decode(line)
        except msgspec.DecodeError as error:
            return self._decode_older_version(kind, line, error)
        if read.version != self._versions[kind]:
            return self._decode_older_version(kind, line, None)
        return read

    def _decode_older_version(self, kind: str, line: bytes, error: Exception | None) -> Event:
        position = _position_of_line(line)
        envelope = decode_line(line)
        version = envelope.version
        current = self._versions[kind]
        if version == current:
            raise CorruptLog(f"{kind} cannot be read: {error}", position=position)
        if version > current:
            raise CorruptLog(
                f"{kind} has schema version {version}, this program knows up to {current}: use a newer one",
                position=position,
            )
        payload = msgspec.json.decode(envelope.payload)
        try:
            while version < current:
                step = self._upcasters.get((kind, version))
                if step is None:
                    raise CorruptLog(f"{kind} has the unknown schema version {version}", position=position)
                payload = step(payload)
                version += 1
            typed = msgspec.json.decode(canonical_json(payload), type=self._payloads[kind])
        except msgspec.ValidationError as failure:
            raise CorruptLog(f"{kind} cannot be read: {failure}", position=position) from failure
        except (AttributeError, LookupError, TypeError, ValueError) as failure:
            raise CorruptLog(
                f"{kind} of schema version {envelope.version} cannot be read: {failure!r}", position=position
            ) from failure
        return Event(position, envelope.at, typed, envelope.actor, envelope.writers or None, envelope.batch)


class _Line(Event, frozen=True, kw_only=True, gc=False):
    """An event plus its schema version, so that one pass decodes both."""

    version: int


def _line_decoder(payload: type[Payload]) -> Callable[[bytes], _Line]:
    line = msgspec.defstruct(f"{payload.__name__}Line", [("payload", payload)], bases=(_Line,), frozen=True)
    decoder: msgspec.json.Decoder[Any] = msgspec.json.Decoder(line)
    return decoder.decode


def _position_of_line(line: bytes) -> int:
    try:
        return decode_line(line).position
    except msgspec.DecodeError as error:
        raise CorruptLog(f"not an event: {error}") from error


EVENT_READER = EventReader()


def encode_event_for_append(
    payload: Payload, *, actor: str, cause: int | None = None, writers: Writers | None = None
) -> Draft:
    """Wrap `payload` as a Draft in the current schema version."""
    kind = type(payload).__name__
    return Draft(
        type=kind,
        version=VERSIONS[kind],
        subjects=subjects_of_event(payload),
        payload=_encode(payload),
        actor=actor,
        cause=cause,
        writers=writers,
    )
