"""Computes what ganger would decide about a Pod or a group of a cluster that another scheduler runs.

It decides on any State of the cluster, in memory: now, and as it was when the other scheduler refused it.
Nothing is written, nothing is bound, and no Pod ends that has not ended there.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.advising.logged_advice import last_advice
from ganger.advising.scheduler_verdicts import SchedulerRefusal
from ganger.advising.shadow_scheduler import first_verdict_position
from ganger.domain.events import AGREES, INCOMPLETE, Event, NodeDeleted, PodAdded, PodAssumed
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.plugins.registry import TOPOLOGY_FILTERS
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.pre_bind import find_binding_blocker
from ganger.domain.state.state import State
from ganger.explaining.recorded_attempt import RecordedAttempt
from ganger.interpreting.describing.event_summaries import describe_fitting_pods
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy_events
from ganger.store.errors import DamagedEvent
from ganger.trial.job_removal import group_deleted_event, pod_deleted_event
from ganger.trial.trial import Trial
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import manifest_in, record_of
lazy from ganger.trial.admitted_gangs import assume_basic_policy
lazy from ganger.trial.volcano_kai_rules import apply_system_topology, apply_task_and_gpu_share_rules

_RECENT_EVENTS: Final = 20
"""So many events about a group are looked at for Pods that came as it was refused."""
_READ_AHEAD_SIZE: Final = 200


Admission = Callable[[State], tuple[Trial, Entity | None]]
"""Returns a copy of a State on which a queue has admitted a job, and the entity with which it waits there."""


class DryRunDecision(NamedTuple):
    """The result of a scheduling dry run, with the State before and after it.

    `judged` names the Volcano or KAI fields that were taken into account. `rule` describes the rule of that
    system which caused a refusal.
    """

    before: State
    after: State
    decision: Decision
    judged: tuple[str, ...] = ()
    rule: str = ""

    @property
    def refuses(self) -> bool:
        """True if no Pod would start."""
        return self.decision.attempt.outcome != "scheduled"

    @property
    def as_recorded_attempt(self) -> RecordedAttempt:
        """Return the decision as a RecordedAttempt, as if it had been read from the log."""
        position = self.after.position
        return RecordedAttempt(position, self.decision.attempt, position, self.decision.attempt)

    @property
    def fitting_pods_text(self) -> str:
        return describe_fitting_pods(
            [payload.node for payload in self.decision.bindings], len(self.decision.pods)
        )

    @property
    def awaited_claim_text(self) -> str | None:
        """Return `POD waits for …` if a placed Pod still waits for volumes or devices; else None."""
        for place in self.decision.bindings:
            pod = replace(self.before.pods[place.pod], node=place.node)
            found = find_binding_blocker(self.before, pod) if isinstance(place, PodAssumed) else None
            if found is not None and found.waits_for is not None:
                return f"{pod.name} is waiting for {found.waits_for}"
        return None


class SharedStateCopy:
    """A State copy shared by the dry runs of many jobs, to avoid one copy per job.

    Recording a refusal uses no capacity, so it does not affect the next job. With `for_headlines`, checks may
    skip findings that cannot be a job's headline. With `has_few_jobs`, a copy for each job is affordable.
    """

    def __init__(
        self,
        cluster: ClusterView,
        state: State,
        now: int,
        *,
        for_headlines: bool = False,
        has_few_jobs: bool = False,
    ) -> None:
        self.has_few_jobs = has_few_jobs
        self.trial, self.for_headlines = Trial(cluster, state, now), for_headlines
        self.newest_node_us = max((node.created_us for node in state.node_records.values()), default=0)
        self.log = EventPrefetcher(cluster, state)
        self._state = state

    def can_record_refusal(self, state: State, entity: Entity) -> bool:
        """Return True if this is a copy of `state` with no refusal of the entity recorded on it yet."""
        return (
            state is self._state and self.trial.state.queue.entities[entity.name].attempts == entity.attempts
        )


class DryRunScheduler:
    """Computes ganger's scheduling decision for one Pod or group, now or in the past, changing nothing.

    `admit` lets it pass its queue before each decision. `single=True` drops the gang requirement. Pass
    `shared` when checking many jobs: a refusal then needs neither a new copy nor a past State. `siblings` are
    the PodGroups of its tree that were not asked about.
    """

    def __init__(
        self,
        cluster: ClusterView,
        subject: str,
        now: int,
        *,
        admit: Admission | None = None,
        single: bool = False,
        shared: SharedStateCopy | None = None,
        siblings: frozenset[str] = frozenset(),
    ) -> None:
        self.cluster = cluster
        self.subject = subject
        self.now = now
        self.admit = admit
        self.single = single
        self.shared = shared
        self.siblings = siblings
        self._opinion: tuple[State, DryRunDecision | None] | None = None

    def decision_on(self, state: State) -> DryRunDecision | None:
        """Return ganger's decision on `state`; None if the Pod or group is not pending, or is gated."""
        if self._opinion is None or self._opinion[0] is not state:
            self._opinion = state, self._decide(state)
        return self._opinion[1]

    @property
    def last_decision(self) -> DryRunDecision | None:
        """Return the latest decision. After `confirms_refusal` returned True, that is the refusal."""
        return None if self._opinion is None else self._opinion[1]

    def _decide(self, state: State) -> DryRunDecision | None:
        entity = self._entity_in(state)
        group = self._group_in(state)
        trial = Trial(self.cluster, state, 0)
        if self.admit is not None and group is not None:
            trial, entity = self.admit(state)
            state = trial.state
        if entity is not None and entity.gate is not None and self.single and group is not None:
            trial = assume_basic_policy(trial.fork(), group)
            state = trial.state
            entity = self._entity_in(state)
        if entity is None or entity.gate is not None:
            return None
        if group is None or not group.foreign:
            opinion = self._try_entity(state, entity)
            return self._refusal_without_siblings(opinion) or opinion
        trial, group = trial.fork(), self._group_in(state) or group
        judged = apply_system_topology(trial, group)
        opinion = self._try_entity(trial.state, trial.state.queue.entities[entity.name])._replace(
            judged=judged
        )
        trial, group = trial.fork(), self._group_in(trial.state) or group
        if not opinion.refuses and (
            rule := apply_task_and_gpu_share_rules(trial, group, list(state.pending_pods_of(entity)))
        ):
            narrowed = self._try_entity(trial.state, trial.state.queue.entities[entity.name])
            if narrowed.refuses and self._entity_in(trial.state) is not None:
                return narrowed._replace(judged=judged, rule=rule)
        return opinion

    def _refusal_without_siblings(self, opinion: DryRunDecision) -> DryRunDecision | None:
        """Return the refusal that a start of only sibling groups hides; None if there is none.

        Such groups are left out like other waiting jobs, because the room that they take comes free again.
        """
        while self.siblings and not opinion.refuses:
            state = opinion.before
            started = {state.pods[each.pod].group for each in opinion.decision.bindings}
            if not (started and started <= self.siblings):
                return None
            trial = Trial(self.cluster, state, 0)
            for key in sorted(self.siblings & started):
                members = state.members_of(key)
                trial.apply_events([pod_deleted_event(state.pods[pod]) for pod in members.pending])
                if not members.bound:
                    trial.apply_events([group_deleted_event(state.groups[key])])
            entity = self._entity_in(trial.state)
            if entity is None or entity.gate is not None:
                return None
            opinion = self._try_entity(trial.state, entity)
        return opinion if opinion.refuses else None

    def _try_entity(self, state: State, entity: Entity) -> DryRunDecision:
        now = max(self.now, state.at)
        decision = Trial(self.cluster, state, now).decide(entity)
        if decision.attempt.outcome == "scheduled":
            return self._refusal_for_nominees(state, entity, now) or DryRunDecision(state, state, decision)
        # The policy `gpu` finds placements that the rules of kube-scheduler miss.
        published = None if entity.is_pod else self._try_under_published_policy(state, entity, now)
        if published and published.decision.bindings:
            return DryRunDecision(state, state, published.decision)
        shared = self.shared
        trial = (
            shared.trial
            if shared and shared.can_record_refusal(state, entity)
            else Trial(self.cluster, state, now)
        )
        attempted = trial.apply_events([decision.attempt])  # alone: no Pod is evicted
        return DryRunDecision(state, attempted.state, decision)

    def _refusal_for_nominees(self, state: State, entity: Entity, now: int) -> DryRunDecision | None:
        """Return the refusal by the published policy, if that counts nominated Pods in their whole domain."""
        if not state.nominated or (tried := self._try_under_published_policy(state, entity, now)) is None:
            return None
        attempt = tried.decision.attempt
        filters = {reason.filter for shape in attempt.shapes for reason in shape.nodes}
        if attempt.outcome == "scheduled" or filters.isdisjoint(each.name for each in TOPOLOGY_FILTERS):
            return None
        return tried._replace(after=Trial(self.cluster, tried.before, now).apply_events([attempt]).state)

    def _try_under_published_policy(self, state: State, entity: Entity, now: int) -> DryRunDecision | None:
        """Return the decision under the policy `gpu`, if the scheduler's Lease names it; else None."""
        scheduler = next(state.pending_pods_of(entity)).spec.scheduler
        if not published_policy_events(state, scheduler):
            return None
        configured = state.cached(
            DryRunScheduler,
            (state.position, scheduler),
            lambda: Trial(self.cluster, state, 0).with_published_policy(scheduler).state,
        )
        same = configured.queue.entities.get(entity.name)
        if same is None or same.gate is not None:  # ganger schedule groups or gates these Pods in another way
            return None
        return DryRunDecision(configured, configured, Trial(self.cluster, configured, now).decide(same))

    def confirms_refusal(
        self, state: State, refusal: SchedulerRefusal, *, listed: bool = False
    ) -> bool | None:
        """Return True if ganger, too, would have refused a Pod when the cluster's scheduler did.

        None if the Pod or group was not pending then, or that moment was pruned without a logged decision.
        `state` is the current State. `listed` means that the refusal may be older than its log position.
        """
        sources = "" if state.observed is None else state.observed.source
        has_history = bool({"watch", "audit"} & set(sources.split()))
        if self.shared is not None and has_history:
            entity = self._entity_in(state)
            return (
                entity is not None and not state.queue.is_woken(entity) and self._refuses_any_pod(state)
            ) or None
        if self.shared is not None and refusal.at < self.shared.newest_node_us:
            return None
        if listed and has_history and self._refuses_near_recorded_time(state, refusal):
            return True
        if listed or not has_history:
            return self._refuses_any_pod(self._without_later_nodes(state, refusal))
        seen = self._states_at_refusal(state, refusal)
        answer = next(map(self._refuses_any_pod, seen), None)
        if answer is None and refusal.position < self.cluster.log.position_before_start():
            return self._last_advice_refuses(state)
        return (
            answer
            or any(self._scheduler_would_try_job(then) and self._refuses_any_pod(then) for then in seen)
            or answer
        )

    def _refuses_near_recorded_time(self, state: State, refusal: SchedulerRefusal) -> bool:
        """Return True if ganger refuses the job, with all its current Pods, at about the refusal's time.

        A recorder that is catching up logs its own decision only at the end, when capacity may be free again.
        """
        entity = self._entity_in(state)
        if entity is None:
            return False
        complete = max((pod.arrival for pod in state.pending_pods_of(entity)), default=0)
        return any(
            then.position >= complete and self._refuses_any_pod(then)
            for then in self._states_at_refusal(state, refusal)
        )

    def _last_advice_refuses(self, state: State) -> bool | None:
        """Return whether ganger's last logged decision, which survives pruning, agrees with the refusal."""
        entity = self._entity_in(state)
        if entity is None or self.admit or self.single:  # advice is not on such a changed State
            return None
        advice = last_advice(self.cluster, entity.name, until=state.position)
        if advice is None or advice.uid != entity.uid or advice.outcome == INCOMPLETE:
            return None
        return advice.agreement == AGREES

    def _scheduler_would_try_job(self, state: State) -> bool:
        """Return False for a gated native gang, which kube-scheduler does not try to schedule."""
        entity, group = self._entity_in(state), self._group_in(state)
        return entity is None or entity.gate is None or group is None or group.foreign

    def _refuses_any_pod(self, state: State) -> bool | None:
        opinion = self.decision_on(state)
        if opinion is not None:
            return not opinion.decision.binds_all_tried_pods
        return None if self._entity_in(state) is None else True  # it lacks members

    def _states_at_refusal(self, state: State, refusal: SchedulerRefusal) -> Iterator[State]:
        """Yield the States that the cluster's scheduler may have seen when it refused, likeliest first.

        It writes its verdict a moment after it has decided, and what it decides about others at the same
        time can come later still. So other States within that second count, too. Its verdicts on the
        members of a large gang take several seconds, so the State at the first one counts as well.
        """
        seen = set()
        for position in self._positions_at_refusal(state, refusal):
            if position not in seen:
                seen.add(position)
                yield state if position == state.position else self.cluster.state_at(position)

    def _positions_at_refusal(self, state: State, refusal: SchedulerRefusal) -> Iterator[int]:
        entity, cluster, log = self._entity_in(state), self.cluster, self.cluster.log
        changed = entity is None or state.queue.is_woken(entity)
        begins = log.position_before_start()
        if not changed:
            yield state.position
        elif refusal.position >= begins:
            yield refusal.position
        if refusal.position <= begins:
            return
        second = cluster.event(refusal.position).at // SECOND * SECOND
        yield max(log.position_at(second - 1), begins)
        yield min(log.position_at(second + SECOND - 1), state.position)
        group = self._group_in(state)
        subject = self.subject if group is None else group.subject
        for stored in log.history(
            subject, after=begins, until=refusal.position, limit=_RECENT_EVENTS, newest_first=True
        ):
            if stored.at >= second and stored.type == PodAdded.__name__:
                yield stored.position - 1
                yield stored.position
        if group is not None:
            yield first_verdict_position(cluster, subject, refusal.position)

    def _without_later_nodes(self, state: State, refusal: SchedulerRefusal) -> State:
        """Approximate the State at the refusal from a later snapshot, by removing newer nodes."""
        later = [node for node in state.node_records.values() if node.created_us > refusal.at]
        gone = [NodeDeleted(key=node.key, uid=node.uid) for node in later]
        return Trial(self.cluster, state, 0).apply_events(gone).state

    def _entity_in(self, state: State) -> Entity | None:
        record = record_of(state, *self.subject.split("/", 1))
        return queue_entity_of(state, record) if isinstance(record, Pod | Group) else None

    def _group_in(self, state: State) -> Group | None:
        record = record_of(state, *self.subject.split("/", 1))
        return group_of_record(state, record) if isinstance(record, Pod | Group) else None


def queue_entity_of(state: State, record: Pod | Group) -> Entity | None:
    """Return the entity with which `record` waits in the queue; None if it does not wait."""
    if isinstance(record, Group):
        return state.entity_of_group(record.kind, record.key)
    return None if record.node is not None or record.terminal else state.entity_of(record)


def group_of_record(state: State, record: Pod | Group) -> Group | None:
    """Return a Group unchanged, or a Pod's PodGroup; None if the Pod has none or it does not exist."""
    if isinstance(record, Group):
        return record
    return None if record.group is None else state.groups.get(record.group)


class EventPrefetcher:
    """A cache that reads the events of queued attempts and of other systems' gangs in blocks."""

    def __init__(self, cluster: ClusterView, state: State) -> None:
        self._cluster, self._state = cluster, state
        self._events: dict[int, Event] = {}

    def event(self, position: int) -> Event:
        if position not in self._events:
            first = bisect_left(self._positions_to_prefetch, position) // _READ_AHEAD_SIZE * _READ_AHEAD_SIZE
            block = self._positions_to_prefetch[first : first + _READ_AHEAD_SIZE]
            try:
                self._events |= self._cluster.events_at(block)
            except DamagedEvent as damage:  # it fails only the job that needs it
                self._positions_to_prefetch.remove(damage.position)
        return self._events.get(position) or self._cluster.event(position)

    def manifest_at(self, position: int) -> Mapping[str, Any]:
        return manifest_in(self.event(position))

    @cached_property
    def _positions_to_prefetch(self) -> list[int]:
        entities = self._state.queue.entities.values()
        attempts = {at for each in entities for at in (each.last_attempt, each.findings_at) if at}
        return sorted(attempts.union(each.manifest for each in self._state.groups.values() if each.foreign))
