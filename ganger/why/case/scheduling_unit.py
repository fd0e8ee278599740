"""The unit that a scheduler tries in one cycle, a Pod or a tree of groups, and its state.

These are facts. The checks of the stages `queue` and `scheduling` make findings of them. In a cluster that
ganger runs, the decision is the logged attempt. In an observed cluster and on a copy it is a dry run.
"""

import enum
from dataclasses import dataclass
from functools import cached_property

from msgspec.structs import replace

from ganger.domain.errors import PluginError
from ganger.domain.events import GroupAttempted
from ganger.domain.kube.kinds import kind_named
from ganger.domain.queue.queue import Lane, LastOutcome
from ganger.explaining.analysis import Analysis
from ganger.explaining.detail_levels import add_repeated_details
from ganger.explaining.explain import explain
from ganger.explaining.recorded_attempt import RecordedAttempt
from ganger.explaining.repeated_attempt import RepeatedAttempt
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.trial.dry_run_scheduler import SharedStateCopy
from ganger.why.case.dry_run import DryRunCycle
from ganger.why.case.past_cluster import PastCluster, with_replayed_attempt_details
from ganger.why.case.pending_pods import PendingPods
from ganger.why.case.scheduler_reports import SchedulerReports


class SchedulingState(enum.Enum):
    """The state of a SchedulingUnit on its way to nodes."""

    DONE = enum.auto()
    """None of its Pods waits for a node."""
    NOT_ADMITTED = enum.auto()
    """Kueue or Volcano does not let it go on."""
    GATED = enum.auto()
    """It is not tried: it has scheduling gates, or lacks members, its group or a claim."""
    UNTRIED = enum.auto()
    """It waits for its turn in ganger's own queue."""
    UNKNOWN = enum.auto()
    """What decides was not read."""
    FITS = enum.auto()
    REFUSED = enum.auto()


@dataclass(frozen=True)
class SchedulingUnit(PendingPods):
    """A Pod or group that is scheduled as a whole, with its state and its analysis.

    `level` is the level of detail. `shared` is set when all jobs are explained at once.
    """

    level: int = 1
    shared: SharedStateCopy | None = None
    siblings: frozenset[str] = frozenset()
    """The keys of the PodGroups in its tree that were not asked about."""

    @cached_property
    def reported(self) -> SchedulerReports:
        return SchedulerReports(self, self.trial if self.shared is None else self.shared.log)

    @cached_property
    def dry_run(self) -> DryRunCycle:
        return DryRunCycle(self, self.reported, self.level, self.shared, siblings=self.siblings)

    @property
    def is_scheduled_by_ganger(self) -> bool:
        """Return True if ganger decides about the unit itself, so that the log has the attempt."""
        if self.state.schedules and self.reported.gating_system is not None:
            return False
        return not (self.state.is_observe_only or self.is_fork)

    @cached_property
    def scheduling_state(self) -> SchedulingState:
        if self.reported.gating_system is not None:
            return SchedulingState.NOT_ADMITTED
        if self.entity is None:
            return SchedulingState.DONE
        if self.is_scheduled_by_ganger:
            if self.entity.gate is not None:
                return SchedulingState.GATED
            is_new = (
                self.entity.verdict is LastOutcome.UNTRIED
                or self.logged_analysis.verdict is VerdictKind.PENDING
            )
            is_due = is_new or self.fits_since_rejection
            return SchedulingState.UNTRIED if is_due else SchedulingState.REFUSED
        if self.reported.has_only_scheduling_gates or self.reported.missing_resource_claim_gate is not None:
            return SchedulingState.GATED
        if self.dry_run.opinion is not None and not self.dry_run.opinion.refuses:
            return SchedulingState.FITS
        if self.dry_run.unread_input_reason is not None:
            return SchedulingState.UNKNOWN
        return SchedulingState.GATED if self.dry_run.opinion is None else SchedulingState.REFUSED

    @property
    def starts_only_in_dry_run(self) -> bool:
        """Whether ganger's dry run would start the Pods, while the real scheduler has not acted."""
        if self.is_scheduled_by_ganger or self.scheduling_state is not SchedulingState.REFUSED:
            return self.scheduling_state is SchedulingState.FITS
        opinion, has_preempted = self.dry_run.opinion, any(pod.nominated for pod in self.pods)
        return opinion is not None and bool(opinion.decision.attempt.victims) and not has_preempted

    @property
    def preempts_only_in_dry_run(self) -> bool:
        """Whether ganger's dry run would preempt, but no Pod is nominated and no victim is ending."""
        if self.is_scheduled_by_ganger or self.scheduling_state is not SchedulingState.REFUSED:
            return False
        opinion = self.dry_run.opinion
        keys = () if opinion is None else opinion.decision.attempt.victims
        victims = (self.state.pods[key] for key in keys if key in self.state.pods)
        is_victim_ending = any(pod.deletion or pod.disruption for pod in victims)
        return self.starts_only_in_dry_run and not is_victim_ending

    @property
    def lacks_needed_member(self) -> bool:
        """Return True if a required member blocks the gang, which would otherwise start in a dry run."""
        return self.reported.needs_specific_members and self.starts_only_in_dry_run

    @cached_property
    def logged_analysis(self) -> Analysis:
        """Return the analysis of the unit from the State and the log."""
        kind, key = self.record.subject.split("/", 1)
        if self.is_fork:
            return explain(self.state, kind, key, now=self.now)
        past = PastCluster(self.cluster, self.state, self.now)
        if not self.is_scheduled_by_ganger:
            is_left = self.scheduling_state in (SchedulingState.FITS, SchedulingState.UNKNOWN)
            is_left |= (
                self.scheduling_state is SchedulingState.GATED
                and self.reported.missing_resource_claim_gate is not None
            )
            then = f"{self.scheduler} decides when it is tried again" if is_left else ""
            return past.analyze_object(kind_named(kind), self.record, next_step=then)
        fresh = self.fresh_refused_attempt
        analysis = past.analyze_object(kind_named(kind), self.record, findings=fresh)
        if analysis.attempt is None and (fresh := self._retry_if_rejected()):  # the logged one is damaged
            analysis = past.analyze_object(kind_named(kind), self.record, findings=fresh)
        try:
            if fresh is not None and analysis.attempt is not None and self.level:
                position = self.state.position
                again = RepeatedAttempt(RecordedAttempt(position, fresh, position, fresh), self.state)
                return add_repeated_details(analysis, again, self.level)
            return with_replayed_attempt_details(self.cluster, analysis, self.level)
        except PluginError as error:
            if self.level > 1:
                raise
            return replace(analysis, plugin_error=str(error))

    @cached_property
    def fresh_refused_attempt(self) -> GroupAttempted | None:
        """Retry a refused unit on the current state; return the attempt if it fails again, else None.

        A job is retried only when that can help, so its last logged attempt can be out of date.
        """
        is_current = self.entity is not None and self.entity.last_attempt == self.state.position
        if self.state.policy is None and (self.shared is not None or is_current):
            return None
        return self._retry_if_rejected()

    @cached_property
    def fits_since_rejection(self) -> bool:
        """Whether ganger has rejected the unit, but would bind it now, and only waits out its backoff."""
        entity, queue = self.entity, self.state.queue
        if entity is None or self.is_fork or queue.lane_of(entity, self.now) is not Lane.BACKOFF:
            return False
        is_changed = queue.last_wake_position(entity) > entity.snapshot
        return is_changed and self._retry is not None and self._retry.outcome == "scheduled"

    def _retry_if_rejected(self) -> GroupAttempted | None:
        attempt = self._retry
        return attempt if attempt is not None and attempt.outcome == "unschedulable" else None

    @cached_property
    def _retry(self) -> GroupAttempted | None:
        """Return the attempt that a rejected unit would have on the current state."""
        entity = self.entity
        if entity is None or entity.gate is not None or entity.verdict is not LastOutcome.REJECTED:
            return None
        try:
            return self.trial.decide(entity).attempt
        except PluginError:
            return None  # the search for remedies reports it

    @property
    def analysis(self) -> Analysis:
        """Return the unit's analysis, with the cause and the tables of a refusal if there is one."""
        return (
            self.dry_run.refusal_analysis
            if self.scheduling_state is SchedulingState.REFUSED and not self.is_scheduled_by_ganger
            else self.logged_analysis
        )
