"""What a batch of events did to the queue and to the quorums.

Nothing is worked out from the events. They only tell which groups to look at, and the queue tells which of
its entries it has touched. Each of these is read from the State, and compared with its last reading.

A lane also depends on the time. So readings have no lane, and the end of a backoff is the effect of no batch.
"""

import enum
from collections import Counter
from collections.abc import Callable, Container, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec

from ganger.domain import events as ev
from ganger.domain.answers import JsonFields
from ganger.domain.kube.phrase import as_logged
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import count_noun, first_few
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group
from ganger.domain.queue.queue import Entity, Lane, LastOutcome, QueueGate
from ganger.domain.state.gating import is_quorum_gate
from ganger.domain.state.pre_bind import assumed_pods
from ganger.domain.state.state import State
from ganger.interpreting.describing.figures.references import format_subject

_MOST_EQUAL_LINES: Final = 3


class GroupQuorum(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """How many members a group needs and has. The members of a composite are the groups directly below it."""

    min_count: int
    """Its `minCount` or `minGroupCount`; 1 under the basic policy."""
    members: int
    """The Pods that wait or are on nodes. For a composite, the groups that have their own quorum."""
    scheduled: int
    """The Pods on nodes. For a composite, the groups that have their own minimum on nodes."""
    is_met: bool
    """Whether `members` reaches `min_count`."""


def read_quorum(state: State, group: Group) -> GroupQuorum:
    counts = state.member_counts()
    if group.kind == POD_GROUP:
        members = counts.created(group.key)
    else:
        members = state.forest.count_ready_children(group.key)
    return GroupQuorum(
        min_count=group.min_count,
        members=members,
        scheduled=state.forest.tree(group).count_toward_minimum(counts.placed),
        is_met=state.forest.has_quorum(group),
    )


class QueueAfter(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """An entry of the scheduling queue after a step."""

    lane: str
    """The queue state at the step's time: `active`, `backoff`, `unschedulable`, `gated` or `incomplete`."""
    priority: int
    pods: int
    """How many of its Pods are pending."""
    attempts: int
    """How often it was tried."""
    due: str | None
    """When its backoff ends, in RFC 3339. None in other queue states."""
    waits_for_change: bool
    """Whether only a change brings another attempt. If so, `backoff` ends in `unschedulable`."""


class QuorumAfter(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The quorum of a group after a step. The members of a composite are the groups directly below it."""

    min_count: int
    """Its `minCount` or `minGroupCount`; 1 under the basic policy."""
    members: int
    """The Pods that wait or are on nodes, or the groups that have their own quorum."""
    scheduled: int
    """The Pods on nodes, or the groups that have their own minimum on nodes."""
    is_met: bool
    """Whether it has enough members."""


class StepEffect(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A group or single Pod whose entry in the queue, or whose quorum, a step has changed."""

    subject: str
    """The group or Pod, such as `PodGroup/ml/bert`."""
    text: str
    """What has changed, in words."""
    queue: QueueAfter | None
    """Its entry in the queue, or None. Of a tree, only the root has an entry."""
    binding: int
    """How many of its Pods have their nodes, and wait to be bound."""
    quorum: QuorumAfter | None
    """None for a single Pod, and for a group that does not exist."""


class _Turn(enum.Enum):
    """What an entry without a gate waits for."""

    UNTRIED = "queued"
    WOKEN = "queued again"
    REFUSED = "waits for a change"
    PREEMPTING = "waits for its victims to end"


class _Entry(NamedTuple):
    wait: QueueGate | _Turn
    priority: int
    pods: int
    attempts: int
    due_us: int
    has_victims: bool


class _Reading(NamedTuple):
    entry: _Entry | None = None
    binding: int = 0
    quorum: GroupQuorum | None = None


_ABSENT: Final = _Reading()


class EffectReader:
    """Follows a State that the caller folds. Call `expect` before each event, and `read` after a batch."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._touched = state.queue.track_changes()
        self._binding = self._count_binding_pods()
        subjects = (*self._all_groups(), *state.queue.entities, *self._binding)
        self._readings = {subject: self._read_subject(subject) for subject in subjects}

    def expect(self, payload: ev.Payload) -> None:
        """Note the groups that an event can change, while a Pod or group still has its old parent."""
        if isinstance(payload, ev.SchedulerConfigured | ev.ClusterObserved):
            self._touched.update(self._all_groups())  # only the Pods of ganger's own names are members
        for subject in ev.subjects_of_event(payload):
            self._touched.update(lineage_of(self._state, subject))

    def read(self) -> tuple[StepEffect, ...]:
        """Return the effects since the last call. In a tree, the leaves come first."""
        binding = self._count_binding_pods()
        self._touched.update(subject for subject, _ in binding.items() ^ self._binding.items())
        self._binding = binding
        subjects = {each for subject in self._touched for each in lineage_of(self._state, subject)}
        self._touched.clear()
        effects = []
        for subject in subjects:
            before = self._readings.pop(subject, _ABSENT)
            after = self._read_subject(subject)
            if after != _ABSENT:
                self._readings[subject] = after
            if after != before:
                effects.append(self._build_effect(subject, before, after))
        return tuple(sorted(effects, key=self._place_in_forest))

    def _place_in_forest(self, effect: StepEffect) -> tuple[str, int, str]:
        lineage = lineage_of(self._state, effect.subject)
        return lineage[-1], -len(lineage), effect.subject

    def _all_groups(self) -> list[str]:
        return [each.subject for each in (*self._state.groups.values(), *self._state.composites.values())]

    def _count_binding_pods(self) -> Counter[str]:
        return Counter(map(self._state.entity_name, assumed_pods(self._state)))

    def _read_subject(self, subject: str) -> _Reading:
        entity = self._state.queue.entities.get(subject)
        group = self._state.group_of(subject) if _is_group(subject) else None
        return _Reading(
            entry=None if entity is None else self._read_entry(entity),
            binding=self._binding[subject],
            quorum=None if group is None else read_quorum(self._state, group),
        )

    def _read_entry(self, entity: Entity) -> _Entry:
        pods = 1 if entity.is_pod else len(self._state.pending_record_of(entity.name).pending)
        wait = entity.gate or self._turn_of(entity)
        has_victims = entity.verdict is LastOutcome.WAITING
        return _Entry(wait, entity.priority, pods, entity.attempts, entity.due_us, has_victims)

    def _turn_of(self, entity: Entity) -> _Turn:
        if entity.verdict is LastOutcome.UNTRIED:
            return _Turn.UNTRIED
        if self._state.queue.is_woken(entity):
            return _Turn.WOKEN
        return _Turn.PREEMPTING if entity.verdict is LastOutcome.WAITING else _Turn.REFUSED

    def _build_effect(self, subject: str, before: _Reading, after: _Reading) -> StepEffect:
        return StepEffect(
            subject=subject,
            text=_describe_change(subject, before, after, is_root=len(lineage_of(self._state, subject)) == 1),
            queue=after.entry and self._build_queue_entry(subject, after.entry),
            binding=after.binding,
            quorum=None if after.quorum is None else QuorumAfter(**msgspec.structs.asdict(after.quorum)),
        )

    def _build_queue_entry(self, subject: str, entry: _Entry) -> QueueAfter:
        queue = self._state.queue
        lane = queue.lane_of(queue.entities[subject], self._state.at)
        return QueueAfter(
            lane=lane.value,
            priority=entry.priority,
            pods=entry.pods,
            attempts=entry.attempts,
            due=rfc3339_micro(entry.due_us) if lane is Lane.BACKOFF else None,
            waits_for_change=entry.wait not in (_Turn.UNTRIED, _Turn.WOKEN),
        )


def lineage_of(state: State, subject: str) -> list[str]:
    """Return an object and the groups above it, upward. The last group need not exist."""
    kind, _, key = subject.partition("/")
    if kind == "Pod" and (pod := state.pods.get(key)) and pod.group is not None:
        return [subject, *lineage_of(state, f"{POD_GROUP}/{pod.group}")]
    if state.forest.is_flat or not _is_group(subject):
        return [subject]
    chain = state.forest.ancestor_chain(kind, key)
    existing = [each.subject for each in chain.groups]
    return existing if chain.missing is None else [*existing, chain.missing]


def _is_group(subject: str) -> bool:
    return subject.partition("/")[0] in (POD_GROUP, COMPOSITE)


# The words


def _describe_change(subject: str, before: _Reading, after: _Reading, *, is_root: bool) -> str:
    member = "group" if subject.startswith(COMPOSITE) else "Pod"
    clauses = [
        *_quorum_clauses(before, after, member, is_root=is_root),
        *_node_clauses(before, after, member),
        *_queue_clauses(before, after),
    ]
    if after.binding != before.binding:
        clauses.append(f"{count_noun(after.binding, 'Pod') if after.binding else 'no Pod'} left to bind")
    if not clauses and after.entry is not None:
        if isinstance(after.entry.wait, QueueGate):
            clauses.append(after.entry.wait.lane)
        clauses.append(f"{count_noun(after.entry.pods, 'Pod')} pending")
    return ", ".join(clauses)


def _quorum_clauses(before: _Reading, after: _Reading, member: str, *, is_root: bool) -> Iterator[str]:
    old = before.quorum
    new = after.quorum
    if new is None:
        if old is not None:
            yield "the group is gone"
        return
    was_met = old is not None and old.is_met
    has_other_counts = old is None or (old.members, old.min_count) != (new.members, new.min_count)
    is_gated = _lacks_quorum(after.entry) or (is_root and old is None and not new.members)
    if new.is_met:
        if not was_met:
            yield "quorum met"
        elif has_other_counts:
            yield f"{count_noun(new.members, member)} for a minimum of {new.min_count}"
    elif member == "Pod" and old is not None and old.members and not new.members:
        yield "no Pods left"
    elif has_other_counts or (is_gated and not _lacks_quorum(before.entry)):
        if was_met:
            yield "quorum lost"
        if is_gated:
            yield "gated"
        yield f"{new.members} of {count_noun(new.min_count, member)}"


def _node_clauses(before: _Reading, after: _Reading, member: str) -> Iterator[str]:
    """Yield how many members are on nodes, unless the other clauses imply that all members are."""
    old = before.quorum
    new = after.quorum
    if new is None or new.scheduled == (old.scheduled if old else 0):
        return
    has_left_queue = before.entry is not None and after.entry is None
    has_lost_members = old is not None and new.members < old.members
    if new.scheduled < new.members or not (has_left_queue or has_lost_members):
        yield f"{count_noun(new.scheduled, member)} on nodes"


def _lacks_quorum(entry: _Entry | None) -> bool:
    return entry is not None and isinstance(entry.wait, QueueGate) and is_quorum_gate(entry.wait)


def _queue_clauses(before: _Reading, after: _Reading) -> Iterator[str]:
    old = before.entry
    new = after.entry
    if new is None:
        if old is not None:
            yield "left the queue"
        return
    if old is not None and old.priority != new.priority:
        yield f"priority {new.priority}"
    if old is not None and (old.wait, old.attempts, old.due_us) == (new.wait, new.attempts, new.due_us):
        return
    was_tried = old is not None and new.attempts > old.attempts
    if was_tried and new.has_victims and new.wait is _Turn.WOKEN:  # by its own evictions
        yield _Turn.PREEMPTING.value
    if isinstance(new.wait, _Turn):
        yield new.wait.value
    elif not _lacks_quorum(new):
        yield f"{new.wait.lane} ({new.wait.text})"


def format_entity(subject: str) -> str:
    """Return `ml/bert` for a group, and `Pod ml/eval` for a single Pod."""
    return subject.partition("/")[2] if _is_group(subject) else format_subject(subject)


def describe_effects(
    effects: Sequence[StepEffect],
    always_named: Container[str] = (),
    real_subject: Callable[[str], str] = as_logged,
) -> tuple[str, ...]:
    """Return a line for each effect, but only one line that counts many equal effects."""

    def name_of(effect: StepEffect) -> str:
        """Return a name that the commands accept. A group that does not exist is found only with its kind."""
        if effect.quorum is None:
            return format_subject(real_subject(effect.subject))
        return format_entity(effect.subject)

    by_text: dict[str, list[StepEffect]] = {}
    for effect in effects:
        if effect.subject not in always_named:
            by_text.setdefault(effect.text, []).append(effect)
    lines = []
    for effect in effects:
        equal = by_text.get(effect.text, [])
        if effect.subject in always_named or len(equal) <= _MOST_EQUAL_LINES:
            lines.append(f"{name_of(effect)}: {effect.text}")
        elif effect is equal[0]:
            lines.append(f"{_count_entities(equal)} ({first_few(map(name_of, equal))}): {effect.text}")
    return tuple(lines)


def _count_entities(effects: Sequence[StepEffect]) -> str:
    counts = Counter("gang" if _is_group(each.subject) else "Pod" for each in effects)
    return " and ".join(count_noun(count, noun) for noun, count in counts.items())
