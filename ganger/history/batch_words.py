"""A batch of events in the words of `history`. Like events share a line, such as `3 Pods created`."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import count_noun, first_few
from ganger.domain.state.read_objects import REPORT_KINDS
from ganger.domain.state.state import State
from ganger.history.history import decode_attempt, pod_phase_in
from ganger.history.read_object_changes import ObservedChangeDescriber
from ganger.history.updates import compare_versions, version_in
from ganger.interpreting.describing.effects import format_entity
from ganger.interpreting.describing.event_summaries import OUTCOME_LABELS, summarize_event
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.describing.rejection_reasons import attempt_reasons
from ganger.interpreting.findings.changes import FieldChange
from ganger.store.chain import StoredEvent
from ganger.worker.object_views import record_of

EventAt = Callable[[int], StoredEvent | None]
"""Returns the event at a position; None if it was pruned, or if the reader may not see it."""


class _Words(NamedTuple):
    """What an event did to its object. `one` follows the object's name, and `many` follows a count.

    Without `many`, only events with the same `one` share a line. `to_nodes` stands before their nodes.
    """

    subject: str
    one: str
    many: str = ""
    to_nodes: str = ""
    is_quote: bool = False


@dataclass
class _SharedLine:
    position: int
    first: _Words
    keys: list[str] = field(default_factory=list)
    nodes: dict[str, None] = field(default_factory=dict)

    def __str__(self) -> str:
        words = self.first
        gap = ": " if words.is_quote else " "
        if len(self.keys) == 1:
            return f"{format_subject(words.subject)}{gap}{words.one}"
        objects = count_noun(len(self.keys), Ref.parse(words.subject).kind)
        names = first_few(self.keys)
        if not words.many:
            return f"each of {objects} ({names}){gap}{words.one}"
        if words.to_nodes:
            return f"{objects} {words.many} {words.to_nodes} {first_few(self.nodes)} ({names})"
        return f"{objects} {words.many} ({names})"


class BatchWords:
    """Collects the events of one batch. Add each event before it is folded into `state`."""

    def __init__(self, state: State, event_at: EventAt, real_subject: Callable[[str], str]) -> None:
        self._state = state
        self._real_subject = real_subject
        self._event_at = event_at
        self.decisions: dict[int, ev.GroupAttempted | ev.Advised] = {}
        """The attempts and the advice, by position."""
        self._lines: dict[int, _SharedLine | str] = {}
        """By the position of their first event."""
        self._line_by_wording: dict[tuple[str, ...], _SharedLine] = {}
        self._last_line_about: dict[str, int] = {}
        """By object. Its next event needs a later line, so that its events stay in order."""

    def add(self, stored: StoredEvent, payload: ev.Payload) -> None:
        if isinstance(payload, ev.GroupAttempted | ev.Advised):
            self.decisions[stored.position] = payload
            self._lines[stored.position] = self._describe_decision(payload)
        elif words := self._describe_object(stored, payload):
            words = words._replace(subject=self._real_subject(words.subject))
            line = self._line_for(words, stored.position)
            line.keys.append(words.subject.partition("/")[2])
            if node := getattr(payload, "node", None):
                line.nodes[node] = None
        else:
            self._lines[stored.position] = summarize_event(payload, "", real_subject=self._real_subject)

    def lines(self, remarks: Mapping[int, str]) -> list[str]:
        """Return the lines. That of an event in `remarks`, which is by position, ends with the remark."""
        return [f"{line} ({remarks[at]})" if at in remarks else str(line) for at, line in self._lines.items()]

    def _line_for(self, words: _Words, position: int) -> _SharedLine:
        wording = (words.subject.partition("/")[0], words.many or words.one, words.to_nodes)
        line = self._line_by_wording.get(wording)
        if line is None or line.position <= self._last_line_about.get(words.subject, 0):
            line = _SharedLine(position, words)
            self._lines[position] = self._line_by_wording[wording] = line
        self._last_line_about[words.subject] = line.position
        return line

    def _describe_decision(self, decision: ev.GroupAttempted | ev.Advised) -> str:
        name = format_entity(decision.entity)
        if isinstance(decision, ev.Advised):
            return f"{name}: {summarize_event(decision, decision.entity)}"
        text = f"{name}, attempt {decision.number}: {OUTCOME_LABELS.get(decision.outcome, decision.outcome)}"
        if decision.same_as is not None:
            findings = self._event_at(decision.same_as)
            if findings is None:
                return f"{text}, as at position {decision.same_as}"
            decision = decode_attempt(findings)
        return ", ".join((text, *attempt_reasons(decision)))

    def _describe_object(self, stored: StoredEvent, payload: ev.Payload) -> _Words | None:
        """Return None for an event that needs a line of its own."""
        match payload:
            case ev.Added() | ev.PodAdded():
                return _words_of(payload, f"{ev.kind_of(payload)}/{payload.key}", "created", "on")
            case ev.Deleted() | ev.PodDeleted():
                return _words_of(payload, f"{ev.kind_of(payload)}/{payload.key}", "deleted", "from")
            case ev.Updated() | ev.PodUpdated():
                return self._describe_update(payload)
            case ev.PodBound() | ev.PodPlaced():
                return _words_of(payload, f"Pod/{payload.pod}", "bound", "to")
            case ev.PodAssumed():
                return _words_of(payload, f"Pod/{payload.pod}", "not bound yet, with a place", "on")
            case ev.PodNominated(node=str()):
                return _words_of(payload, f"Pod/{payload.pod}", "nominated", "to")
            case ev.PodEvicted(released=False):
                words = f"preempted by {format_entity(payload.preemptor)}"
                return _Words(f"Pod/{payload.pod}", f"{words} on {payload.node}", words, "on")
            case ev.PodNominated() | ev.PodEvicted() | ev.BindingFailed():
                return _words_of(payload, f"Pod/{payload.pod}")
            case ev.VerdictObserved():
                return _Words(payload.subject, summarize_event(payload, payload.subject), is_quote=True)
            case ev.ObjectObserved() | ev.ObjectGone() if payload.kind in REPORT_KINDS:
                return self._describe_report(stored, payload)
            case ev.ObjectObserved():
                return self._describe_read_object(stored, payload)
            case ev.ObjectGone():
                return _words_of(payload, ev.subject_of_read_object(payload), "deleted")
            case _:
                return None

    def _describe_update(self, update: ev.Payload) -> _Words:
        assert isinstance(update, ev.Updated | ev.PodUpdated)
        kind = ev.kind_of(update)
        subject = f"{kind}/{update.key}"
        record = record_of(self._state, kind, update.key)
        pod = self._state.pods.get(update.key) if isinstance(update, ev.PodUpdated) else None
        fields = None
        if record is not None and update.object is not UNSET:
            was_bound = pod is not None and pod.node is not None
            fields = _changed_fields(self._payload_at(record.manifest), update, was_bound=was_bound)
        clauses = [summarize_event(update, subject, changed=fields or ())]
        many = ""
        if pod is not None and isinstance(update, ev.PodUpdated):
            phase = pod_phase_in(update)
            if update.status is UNSET and phase not in (None, pod.phase):
                clauses.append(f"is {phase}")
            if update.group != pod.group:
                clauses.append(f"moved to the gang {update.group}" if update.group else "left its gang")
            elif _has_only_status(update):
                many = f"are {phase}"
        return _Words(subject, ", ".join(filter(None, clauses)) or "changed", many)

    def _describe_read_object(self, stored: StoredEvent, seen: ev.ObjectObserved) -> _Words:
        ref = Ref.parse(ev.subject_of_read_object(seen))
        describer = ObservedChangeDescriber("")
        known = self._state.read_objects.get(seen.kind, {}).get(seen.key)
        if known is not None and known.uid != seen.uid:
            known = None
        earlier = None if known is None else self._payload_at(known.revision)
        if earlier is not None:
            describer.describe(earlier, stored)
        change = describer.describe(seen, stored, _changed_fields(earlier, seen))
        assert change is not None
        if change.is_noise:
            return _Words(ref.subject, "changed in status or metadata", "changed in status or metadata")
        if earlier is not None:
            return _Words(ref.subject, change.predicate)
        verb = "first recorded" if known is None else "changed"
        has_details = not change.said
        if has_details:
            return _Words(ref.subject, f"{verb}: {change.predicate}")
        return _Words(ref.subject, verb, verb)

    def _describe_report(self, stored: StoredEvent, report: ev.ObjectObserved | ev.ObjectGone) -> _Words:
        """Describe a Kubernetes Event or a Pod's status as a quote about its object."""
        ref = Ref.parse(ev.subject_of_read_object(report))
        about = Ref("Pod", ref.namespace, ref.name)
        if report.kind == "Event":
            if isinstance(report, ev.ObjectObserved):
                named = msgspec.json.decode(report.object)["about"]
            elif known := self._state.read_objects.get(report.kind, {}).get(report.key):
                named = known.manifest["about"]
            else:
                return _words_of(report, ref.subject)
            about = Ref(named["kind"], ref.namespace, named["name"])
        if isinstance(report, ev.ObjectGone):
            what = "an Event" if report.kind == "Event" else "its kubelet's report"
            return _Words(about.subject, f"{what} is no longer kept", is_quote=True)
        if report.kind == "Event":
            return _Words(about.subject, summarize_event(report, about.subject), is_quote=True)
        change = ObservedChangeDescriber(about.subject).describe(report, stored)
        assert change is not None
        return _Words(about.subject, change.text, is_quote=True)

    def _payload_at(self, position: int) -> ev.Payload | None:
        stored = self._event_at(position)
        return stored and EVENT_READER.decode_event(stored.type, stored.line).payload


def _words_of(payload: ev.Payload, subject: str, many: str = "", to_nodes: str = "") -> _Words:
    has_node = getattr(payload, "node", None) is not None
    return _Words(subject, summarize_event(payload, subject), many, to_nodes if has_node else "")


def _has_only_status(update: ev.PodUpdated) -> bool:
    has_more = update.object is not UNSET or update.spared or update.deletion or update.wait
    return update.status is not UNSET and not has_more


def _changed_fields(
    earlier: ev.Payload | None, later: ev.Payload, *, was_bound: bool = False
) -> list[FieldChange] | None:
    old = earlier and version_in(earlier)
    new = version_in(later)
    return compare_versions(old, new, was_bound=was_bound) if old and new else None
