"""What ganger decides about pending Pods that it does not schedule, and whether their scheduler agrees."""

from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from ganger.advising.not_judged import (
    UNREAD_GROUP,
    UNREAD_NODES,
    find_unmatched_topology_key,
    unmodelled_gang_fields,
)
from ganger.advising.scheduler_verdicts import refusal_messages
from ganger.advising.unread_objects import find_unread_nodes, was_ever_in_log
from ganger.domain.kube.profile import GANGER_SCHEDULER
from ganger.domain.queue.queue import OWN_PLUGIN, Lane
from ganger.domain.state.gating import BELOW_MINIMUM, is_in_gang_of_its_label
from ganger.explaining.analysis import Analysis
from ganger.explaining.detail_levels import add_repeated_details
from ganger.explaining.explain import explain
from ganger.explaining.repeated_attempt import RepeatedAttempt
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy
from ganger.interpreting.workloads.read_scope import forbidden_resources, is_snapshot_without_history
from ganger.store.log_reader import NODE_EVENTS
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.trial.dry_run_scheduler import Admission, DryRunDecision, DryRunScheduler, SharedStateCopy
from ganger.why.case.past_cluster import PastCluster
from ganger.why.case.pending_pods import PendingPods
from ganger.why.case.same_cause import messages_match_cause
from ganger.why.case.scheduler_reports import SchedulerReports


class UnknownReason(NamedTuple):
    """A sentence on why ganger cannot tell, with the names of what it could not evaluate."""

    text: str
    names: tuple[str, ...]


class DryRunCycle:
    """A simulated scheduling cycle for pending Pods, which binds nothing. `level` is the detail level."""

    def __init__(
        self,
        unit: PendingPods,
        reported: SchedulerReports,
        level: int,
        shared: SharedStateCopy | None,
        admit: Admission | None = None,
        siblings: frozenset[str] = frozenset(),
    ) -> None:
        self.unit, self.reported, self._level, self._shared = unit, reported, level, shared
        self.cluster, self.state, self.group = unit.cluster, unit.state, unit.group
        self._admit = admit
        self._siblings = siblings

    @cached_property
    def _scheduler(self) -> DryRunScheduler:
        if self.reported.gating_system is not None and self.group is not None:
            return DryRunScheduler(self.cluster, self.group.subject, self.unit.now, admit=self._admit)
        single = (
            self.state.is_observe_only
            and self.reported.gang_system is not None
            and not self.reported.gang_system.schedules
            and not self._scheduler_awaits_minimum
        )
        return DryRunScheduler(
            self.cluster,
            self.unit.record.subject,
            self.unit.now,
            single=single,
            siblings=self._siblings,
            shared=self._shared,
        )

    @property
    def _scheduler_awaits_minimum(self) -> bool:
        """Whether `ganger schedule` has the gang, and so tries none of its Pods while they are too few."""
        if BELOW_MINIMUM.text in self.reported.message:
            return True
        if self.group is None or self.group.followers:  # the policy `gpu` tries a leader alone
            return False
        names = {pod.spec.scheduler for pod in self.unit.pods if is_in_gang_of_its_label(pod)}
        return any(name == GANGER_SCHEDULER or published_policy(self.state, name) for name in names)

    @cached_property
    def opinion(self) -> DryRunDecision | None:
        """Return ganger's own decision on the Pods; None if they are gated."""
        return self._scheduler.decision_on(self.state)

    @cached_property
    def _dry_run_at_refusal_time(self) -> tuple[bool | None, DryRunDecision | None]:
        now = self.opinion
        if self.reported.refusal is not None:
            with left_out_if_unreadable():
                refuses = self._scheduler.confirms_refusal(self.state, self.reported.refusal)
                return refuses, self._scheduler.last_decision
        return None, now

    @property
    def refuses_at_refusal_time(self) -> bool | None:
        """Return whether ganger also finds no fit when the scheduler refused; None without a refusal."""
        return self._dry_run_at_refusal_time[0]

    @cached_property
    def agrees_with_scheduler(self) -> bool | None:
        """Return whether ganger confirms the scheduler's refusal and its cause; None if unknown."""
        refused, opinion = self._dry_run_at_refusal_time
        if not refused or opinion is None or not opinion.refuses:
            return refused
        agrees = self._has_reported_cause(opinion)
        if agrees is not False or not self._have_nodes_changed_since_refusal:
            return agrees
        # The message is about other nodes than ganger has compared it with: earlier ones, or today's.
        if self._shared is not None:
            return None
        with left_out_if_unreadable():
            return any(map(self._has_reported_cause, self._refusals_then_and_now()))
        return None

    @property
    def _have_nodes_changed_since_refusal(self) -> bool:
        assert self.reported.refusal is not None
        log, after, until = self.cluster.log, self.reported.refusal.position, self.state.position
        if is_snapshot_without_history(self.state):
            return False
        return any(any(log.events_of_type(each, after=after, until=until, limit=1)) for each in NODE_EVENTS)

    def _refusals_then_and_now(self) -> Iterator[DryRunDecision]:
        assert self.reported.refusal is not None
        if self.opinion is not None and self.opinion.refuses:
            yield self.opinion
        position = max(self.reported.refusal.position, self.cluster.log.position_before_start())
        then = self._scheduler.decision_on(self.cluster.state_at(position))
        if then is not None and then.refuses:
            yield then

    def _has_reported_cause(self, opinion: DryRunDecision) -> bool | None:
        found = self.refusal_analysis if opinion is self.opinion else self._analyze_opinion(opinion)
        messages = [
            *self.reported.messages,
            *(refusal_messages(self.cluster, self.state, self.group) if self.group else ()),
        ]
        is_word_for_word = bool(found.summary) and any(each.startswith(found.summary) for each in messages)
        return is_word_for_word or messages_match_cause(found.cause, messages)

    @cached_property
    def unread_input_reason(self) -> UnknownReason | None:
        """Return why the dry run is inconclusive if a group, nodes or topology were not read; else None."""
        cluster, state, entity = self.cluster, self.state, self.unit.entity
        if state.observed is None:
            return None
        if self.opinion is None:
            gate = None if entity is None else entity.gate
            lacks_group = gate is not None and gate.lane is Lane.INCOMPLETE and gate.plugin != OWN_PLUGIN
            if (
                entity
                and lacks_group
                and self.unit.workload_ref is None
                and self.reported.refusal
                and not was_ever_in_log(cluster, state, entity.name)
            ):
                advice = "" if forbidden_resources(state) else ". Save the groups, too"
                return UnknownReason(f"{format_subject(entity.name)} was not read{advice}", (UNREAD_GROUP,))
            return None
        if (nodes := find_unread_nodes(cluster, state)) is not None and nodes.all_of_them:
            return UnknownReason(nodes.text, (UNREAD_NODES,))
        if self.opinion.judged or self.reported.gang_system is None:
            return None
        if level := find_unmatched_topology_key(state, self.reported.gang_system, self.group):
            kind = self.reported.gang_system.topology_aliases
            text = f"no node has the label {level}, but a {kind}, which is not read, may have it as an alias"
            return UnknownReason(text, (kind,))
        return None

    @property
    def has_unmodelled_fields(self) -> bool:
        """Return True if the gang sets fields that its scheduler obeys but ganger does not model."""
        if not self.state.is_observe_only:
            return False
        return bool(
            unmodelled_gang_fields(
                self.state, self.unit.manifest_of, self.group, self.unit.pods, all_fit=False
            )
        )

    @property
    def unmodelled_fields_reason(self) -> UnknownReason | None:
        """Return why the Pods may be refused although they fit: fields ganger does not model; or None."""
        if not self.state.is_observe_only:
            return None
        all_fit = self.opinion is not None and self.opinion.decision.binds_all_tried_pods
        names = unmodelled_gang_fields(
            self.state, self.unit.manifest_of, self.group, self.unit.pods, all_fit=all_fit
        )
        names = [each for each in names if self.opinion is None or each not in self.opinion.judged]
        return (
            UnknownReason(f"ganger does not model {' and '.join(names)}, which may decide", tuple(names))
            if names
            else None
        )

    @cached_property
    def refusal_analysis(self) -> Analysis:
        """Return the cause and details of the dry run's refusal. The dry run must have refused."""
        assert self.opinion is not None
        found = self._analyze_opinion(self.opinion)
        if not self._level or self.reported.gating_system is not None:
            return found
        return add_repeated_details(
            found, RepeatedAttempt(self.opinion.as_recorded_attempt, self.opinion.before), self._level
        )

    def _analyze_opinion(self, opinion: DryRunDecision) -> Analysis:
        subject = opinion.decision.attempt.entity if self._admit else self._scheduler.subject
        kind, key = subject.split("/", 1)
        unread = PastCluster(self.cluster, self.state, self.unit.now).unread_nodes_of(self.unit.record)
        analysis = explain(
            opinion.after,
            kind,
            key,
            now=self.unit.now,
            attempt=opinion.as_recorded_attempt,
            unread_nodes=unread,
        )
        if not opinion.rule or (cause := analysis.cause) is None:
            return analysis
        clauses = ((opinion.rule,), *cause.clauses)
        return replace(analysis, cause=replace(cause, clauses=clauses, has_other_rules=True))
