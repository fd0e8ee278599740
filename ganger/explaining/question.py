"""The input of analyses, and common parts for Pods and groups."""

from collections import Counter
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.events import GroupAttempted, PodEvicted
from ganger.domain.events.decision_events import PreemptionAnswer
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.scheduling.gpu.preemption_pauses import pause_end
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.domain.state.pre_bind import bind_deadline_of, find_binding_blocker
from ganger.domain.state.state import State
from ganger.explaining.analysis import Analysis
from ganger.explaining.misfits.devices import cause_of_claim_gate
from ganger.explaining.proofs.feasibility import INFEASIBLE, check_feasibility
from ganger.explaining.recorded_attempt import (
    RecordedAttempt,
    group_finding_of,
    summarize_attempt,
    summarize_preemption,
)
from ganger.explaining.topology_domains import count_pods_in_best_domain
from ganger.interpreting.describing.figures.causes import Gate
from ganger.interpreting.describing.figures.groups import Quorum
from ganger.interpreting.describing.figures.preemption import Eviction
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.next_try import (
    describe_awaited_victims,
    describe_min_count_shortfall,
    describe_what_gate_awaits,
    finished_members,
    next_try_us,
    queue_position,
    retry_event_types,
)
from ganger.interpreting.describing.queue_listing import reserved_nodes_clause

_VERDICT_BY_OUTCOME = {
    LastOutcome.UNTRIED: VerdictKind.PENDING,
    LastOutcome.REJECTED: VerdictKind.UNSCHEDULABLE,
    LastOutcome.WAITING: VerdictKind.WAITING_ON_PREEMPTION,
    LastOutcome.ERROR: VerdictKind.SCHEDULER_ERROR,
}


class Binding(NamedTuple):
    """The binding of a Pod in the log; `at` in microseconds."""

    position: int
    at: int
    node: str


class Evicted(NamedTuple):
    """An eviction in the log at `position`, and the attempt that decided it."""

    position: int
    event: PodEvicted
    attempt: RecordedAttempt


class Question(NamedTuple):
    """The input of an analysis: a State, a time in microseconds, and events read from the log."""

    state: State
    now: int
    attempt: RecordedAttempt | None
    binding: Binding | None
    eviction: Evicted | None = None
    next_step: str = ""
    unread_nodes: frozenset[str] = frozenset()

    def is_node_deleted(self, node: str) -> bool:
        return node not in self.state.node_records and node not in self.unread_nodes

    @property
    def at(self) -> LogMoment:
        return LogMoment(position=self.state.position, time=rfc3339_micro(self.now))


def build_object_ref(kind: str, key: str, uid: str) -> ObjectRef:
    namespace, _, name = key.rpartition("/")
    return ObjectRef(kind=kind, namespace=namespace or None, name=name, uid=uid)


def build_quorum(question: Question, group: Group) -> Quorum:
    """Return how many members `group` needs and has. Those of a composite are its direct groups."""
    state = question.state
    created, scheduled = _created_and_scheduled_counts(state, group)
    entity = state.entity_of_group(group.kind, group.key)
    lacking: tuple[str, ...] = ()
    placeable = None
    if entity is not None:
        lacking = describe_what_gate_awaits(state, entity, group)
        found = group_finding_of(question.attempt, group.subject)
        if found is not None and found.status == "Unschedulable":
            placeable = count_pods_in_best_domain(found)
    elif not created and not _has_ended_pods(state, group):
        lacking = describe_min_count_shortfall(state, group)
    return Quorum(
        policy=group.policy,
        min_count=group.min_count,
        created=created,
        scheduled=scheduled,
        placeable=placeable,
        missing=lacking,
        ready=UNSET if group.kind == POD_GROUP else state.forest.count_ready_children(group.key),
        assumed=_count_assumed_members(state, group) or UNSET,
        terminating=_count_terminating_members(state, group) or UNSET,
    )


def _count_terminating_members(state: State, group: Group) -> int:
    """Count the bound Pods that are terminating, or the groups that have their minimum only with those."""
    if group.kind == POD_GROUP:
        bound = state.bound_pods_below(group.kind, group.key)
        return sum(pod.deletion is not None and pod.assumed is None for pod in bound)
    counts = state.member_counts()
    return sum(
        child.has_minimum(counts.placed) and not child.has_minimum(counts.staying)
        for child in state.forest.tree(group).children
        if not members_awaiting_binding(state, child.group)
    )


def _count_assumed_members(state: State, group: Group) -> int:
    pods = members_awaiting_binding(state, group)
    if group.kind == POD_GROUP or not pods:
        return len(pods)
    children = state.forest.tree(group).children
    return sum(
        state.has_minimum(child.group) for child in children if members_awaiting_binding(state, child.group)
    )


def _has_ended_pods(state: State, group: Group) -> bool:
    return group.kind == POD_GROUP and bool(finished_members(state, group))


def _created_and_scheduled_counts(state: State, group: Group) -> tuple[int, int]:
    """Return how many members of `group` exist, and how many are on nodes or have started."""
    if group.kind == POD_GROUP:
        counts = state.member_counts()
        return counts.created(group.key) + len(state.members_of(group.key).foreign), counts.placed(group.key)
    children = state.forest.tree(group).children
    return len(children), sum(state.has_minimum(child.group) for child in children)


def group_verdict(
    question: Question, group: Group, entity: Entity | None, ended: Counter[str | None]
) -> VerdictKind:
    """Return the scheduling status of a group, such as gated, pending or scheduled."""
    state = question.state
    leaves = state.leaf_group_keys(group.kind, group.key)
    bound = any(state.members_of(leaf).bound for leaf in leaves)
    if entity is None:
        if members_awaiting_binding(state, group):
            return VerdictKind.WAITING_ON_BINDING
        return VerdictKind.SCHEDULED if bound or any(ended[leaf] for leaf in leaves) else VerdictKind.GATED
    if bound:
        return VerdictKind.PARTLY_SCHEDULED
    if entity.gate is not None:
        return VerdictKind.GATED
    return _VERDICT_BY_OUTCOME[entity.verdict]


def count_ended_pods_by_group(state: State) -> Counter[str | None]:
    return Counter(pod.group for pod in state.pods.values() if pod.terminal)


def with_scheduling_queue_state(question: Question, analysis: Analysis, entity: Entity) -> Analysis:
    state, now = question.state, question.now
    due = next_try_us(state, entity, now)
    gate = entity.gate
    return replace(
        analysis,
        entity=entity.name,
        lane=state.queue.lane_of(entity, now).value,
        attempts=entity.attempts,
        next_try=None if due is None else rfc3339_micro(due),
        woken_by=retry_event_types(state, entity),
        reservation_clause="" if state.policy is None else reserved_nodes_clause(state, entity, now),
        hold=None if gate is None else Gate(plugin=gate.plugin, text=gate.text),
        cause=cause_of_claim_gate(state, entity),
        line=queue_position(state, entity, now),
        attempt=None if question.attempt is None else summarize_attempt(question.attempt),
    )


def with_preemption_and_feasibility(question: Question, analysis: Analysis, entity: Entity) -> Analysis:
    attempt = question.attempt
    if attempt is None or not entity.rejected:
        return analysis
    shown = check_feasibility(question.state, entity, question.now)
    # A proof is about free capacity, and says nothing of the search that preemption makes.
    is_open = attempt.findings.search_stopped and (
        shown.proof != INFEASIBLE or bool(policy_of(question.state).evictable_units(entity, question.now))
    )
    return replace(
        analysis,
        awaited=describe_awaited_victims(question.state, attempt.findings.victims),
        preemption=summarize_preemption(attempt),
        paused_until=_pause_end_of(attempt.findings, question.state, entity),
        proof=shown.proof,
        proof_by=shown.by,
        missed=shown.missed,
        search_stopped=is_open,
    )


def _pause_end_of(attempt: GroupAttempted, state: State, entity: Entity) -> int | None:
    if attempt.preemption is None or attempt.preemption.answer != PreemptionAnswer.PAUSED.value:
        return None
    # The State has the pause of a logged attempt, but not the pause that a trial attempt would begin.
    pause = preemption_pause(state, entity)
    return None if pause is None else pause_end(pause, attempt.at)


def build_eviction(question: Question, *, whole: bool = True) -> Eviction | None:
    """Return the eviction of the question's object, with its preemptor; None if there was none.

    If only part of a group was evicted (`whole` is False), the result names the Pod evicted last.
    """
    evicted = question.eviction
    if evicted is None:
        return None
    return Eviction(
        by=evicted.event.preemptor,
        attempt_position=evicted.attempt.position,
        position=evicted.position,
        time=rfc3339_micro(evicted.event.at),
        message=evicted.event.message,
        pod="" if whole or evicted.event.released else evicted.event.pod,
        released=evicted.event.released or UNSET,
    )


def members_awaiting_binding(state: State, group: Group) -> list[Pod]:
    on_nodes = state.bound_pods_below(group.kind, group.key) if state.assumed else ()
    return [pod for pod in on_nodes if pod.key in state.assumed]


def describe_running_members(state: State, group: Group) -> str:
    """Count the members that run, without the terminating ones, and those that wait for their binding."""
    on_nodes, assumed = state.bound_pods_below(group.kind, group.key), members_awaiting_binding(state, group)
    staying = sum(pod.deletion is None and pod.key not in state.assumed for pod in on_nodes)
    running = f"{count_noun(staying, 'member')} running"
    return f"{running}, {len(assumed)} decided but not bound" if assumed else running


def describe_binding_wait(state: State, pod: Pod) -> str:
    """Describe what delays the binding of a Pod whose node is chosen, and when it times out."""
    if pod.deletion is not None:
        return "will not be bound"
    found = find_binding_blocker(state, pod)
    if found is None:
        return "is ready to be bound"
    if found.waits_for is None:
        return f"cannot be bound: {found.error}"
    return f"waits for {found.waits_for}; the binding times out at {rfc3339(bind_deadline_of(pod))}"
