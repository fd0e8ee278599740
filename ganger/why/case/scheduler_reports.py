"""What the scheduler and the queue of an observed cluster report about pending Pods."""

from contextlib import suppress
from functools import cached_property

from ganger.advising.scheduler_verdicts import (
    HasManifests,
    SchedulerRefusal,
    find_scheduler_refusal,
    gang_system_adapter,
    is_admitted,
    refusal_messages,
    refusals_of_whole_gang,
)
from ganger.advising.unmodelled_reasons import extender_managed_resources, unmodelled_reasons_for_pods
from ganger.domain.events import VerdictObserved
from ganger.domain.kube.messages import AVOIDED_NODES_MESSAGE, HELD_ROOM_MESSAGE, NEEDED_MEMBER
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.objects import Pod
from ganger.domain.state.gating import BELOW_MINIMUM, BELOW_TASK_MINIMUM
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import unread_device_kinds
from ganger.interpreting.describing.figures.causes import CauseKind, Gate
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.events import events_about
from ganger.interpreting.workloads.reporters.binder import is_refused_binding
from ganger.interpreting.workloads.reporters.ganger_schedule import (
    parse_claim_refusal,
    parse_pause_end_from_event,
    parse_preemption_pause_end,
)
from ganger.why.case.pending_pods import PendingPods
from ganger.why.case.same_cause import causes_in_messages
lazy from ganger.interpreting.workloads.gang_systems.adapter import GangSystemAdapter
lazy from ganger.interpreting.workloads.gang_systems.coscheduling import RESOURCE_GAP
lazy from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
lazy from ganger.trial.min_resources import find_resource_gaps, min_resources_of


class SchedulerReports:
    """The messages of the real scheduler and queue about pending Pods, from conditions and Events.

    A simulated cluster has none.
    """

    def __init__(self, unit: PendingPods, manifests: HasManifests) -> None:
        self._manifests = manifests
        self.unit, self.cluster, self.state, self.group = unit, unit.cluster, unit.state, unit.group

    @cached_property
    def last_refusal(self) -> SchedulerRefusal | None:
        """Return the scheduler's last logged refusal; in a simulation, that of the unchanged cluster."""
        return (
            find_scheduler_refusal(self.cluster, self.state, self.unit.record)
            if self.state.is_observe_only
            else None
        )

    @property
    def refusal(self) -> SchedulerRefusal | None:
        return None if self.unit.is_fork else self.last_refusal

    @property
    def message(self) -> str:
        return "" if self.refusal is None else self.refusal.words.message

    @cached_property
    def messages(self) -> list[str]:
        """Return all current messages on why the unit, or a member, does not start."""
        return [] if self.refusal is None else refusal_messages(self.cluster, self.state, self.unit.record)

    @property
    def mentions_held_nodes(self) -> bool:
        """Return True if `ganger schedule` refused the unit while nodes were reserved for other gangs."""
        return any(HELD_ROOM_MESSAGE in each for each in self.messages)

    @property
    def mentions_avoided_nodes(self) -> bool:
        """Return True if `ganger schedule` refused the unit while it avoided faulty nodes."""
        return any(AVOIDED_NODES_MESSAGE in each for each in self.messages)

    @property
    def mentions_refused_binding(self) -> bool:
        """Return True if `ganger schedule` chose nodes, and the API server refused a binding."""
        conditions = (pod.condition for pod in self.unit.pods if self.refusal is not None)
        return any(each is not None and is_refused_binding(each.message) for each in conditions)

    @cached_property
    def preemption_paused_until(self) -> str | None:
        """Return when the pause on this job's preemption ends, from a condition or Event; else None."""
        if not self.messages:
            return None
        if until := parse_preemption_pause_end("\n".join(self.messages)):
            return until
        events = (each for pod in self.unit.pods for each in events_about(self.state, pod.namespace, pod.uid))
        until = max((parse_pause_end_from_event(each.message) or "" for each in events), default="")
        with suppress(ValueError):  # no Event has a time
            return until if parse_rfc3339(until) > self.unit.now else None
        return None

    @property
    def withholds_preemption(self) -> bool:
        """Whether `ganger schedule` will not preempt for the job: it is paused, or a binding failed."""
        cannot_bind = self.mentions_refused_binding or any(map(parse_claim_refusal, self.messages))
        return cannot_bind or self.preemption_paused_until is not None

    @property
    def mentions_ganger_only_rule(self) -> bool:
        """Return True if `ganger schedule` reports reserved nodes, avoided nodes or no preemption."""
        return self.mentions_held_nodes or self.mentions_avoided_nodes or self.withholds_preemption

    @property
    def needs_specific_members(self) -> bool:
        """Whether `ganger schedule` reports that a required member is missing or does not fit."""
        return any(NEEDED_MEMBER in each or BELOW_TASK_MINIMUM.text in each for each in self.messages)

    @property
    def refuses_leaders_with_followers(self) -> bool:
        """Whether `ganger schedule` refused the leaders together with their future Pods (policy `gpu`)."""
        is_led = self.group is not None and bool(self.group.followers)
        return is_led and bool(self.messages) and not self.awaits_members

    @property
    def awaits_members(self) -> bool:
        """Return True if the scheduler reports that it tries no Pod of the gang until more exist."""
        return any(BELOW_MINIMUM.text in each for each in self.messages)

    @property
    def refusal_quote(self) -> Quoted | None:
        if self.refusal is None or not self.message:
            return None
        return _quote(self.refusal.words, last=self.refusal.at)

    @property
    def quotes_of_gang(self) -> list[tuple[Ref, Quoted]]:
        """Return the scheduler's current message about each group and member of the gang, newest first."""
        refusals = refusals_of_whole_gang(self.cluster, self.state, self.unit.record)
        return [(Ref.parse(each.subject), _quote(each, last=each.last or each.since)) for each in refusals]

    @cached_property
    def gang_system(self) -> GangSystemAdapter | None:
        """The adapter of the group's third-party system, such as Volcano; None for a native or no group."""
        return gang_system_adapter(self._manifests, self.group)

    @cached_property
    def admitted(self) -> bool | None:
        """Return whether the group's system has admitted it; None if the system does not report that."""
        return is_admitted(self.cluster, self.state, self.group)

    @cached_property
    def gating_system(self) -> GangSystemAdapter | None:
        """Return the queueing system that blocks the creation or the scheduling of the Pods, if any."""
        if self.state.observed is None:
            return None
        gates = {gate for pod in self.unit.pods for gate in pod.spec.gates}
        if gates:
            return next((each for each in ADAPTERS if all(map(each.owns_gate, gates))), None)
        if self.gang_system is None or self.group is None:
            return None
        if self.unit.entity is not None:
            is_past_it = self.gang_system.schedules or bool(self.state.schedules)
        else:
            leaves = self.state.leaf_group_keys(self.group.kind, self.group.key)
            is_past_it = not _groups_with_pods(self.state).isdisjoint(leaves)
        return None if is_past_it or self.admitted is not False else self.gang_system

    @property
    def waits_for_capacity(self) -> bool:
        """Return True if a system gates the gang only because the cluster is full."""
        if self.gating_system is None or self.group is None:
            return False
        messages = refusal_messages(self.cluster, self.state, self.group)
        if self.gating_system.schedules:
            return causes_in_messages(messages) == {CauseKind.RESOURCES}
        sign = self.gating_system.no_room
        return (
            sign is not None
            and any(map(sign.search, messages))
            and CauseKind.QUOTA not in causes_in_messages(messages)
        )

    @property
    def reports_volcano_queue_quota(self) -> bool:
        """Whether Volcano reports insufficient queue quota, which can also mean a too small cluster."""
        refusal = self.last_refusal
        return refusal is not None and "queue resource quota insufficient" in refusal.words.message

    @cached_property
    def unmodelled_refusal_reasons(self) -> tuple[str, ...]:
        """Return the scheduler's reasons for the refusal that ganger does not model."""
        reasons = unmodelled_reasons_for_pods(self.state, self.unit.pods, self.messages)
        if not reasons or self.gang_system is None:
            return reasons
        others = tuple(each for each in reasons if RESOURCE_GAP not in each)
        return others if others != reasons and self._can_judge_min_resources() else reasons

    def _can_judge_min_resources(self) -> bool:
        """Whether ganger finds a gap, too, or has the field on a copy. An older log lacks the field."""
        group, refusal = self.group, self.refusal
        if not self.unit.is_fork:
            return bool(find_resource_gaps(self._manifests, self.state, group))
        is_changed_since = group is not None and refusal is not None and group.manifest > refusal.position
        return is_changed_since or bool(min_resources_of(self._manifests, group))

    @cached_property
    def resources_left_to_extender(self) -> tuple[str, ...]:
        """Return the requested resources that no node lists, and that an extender seems to manage."""
        return (
            extender_managed_resources(self.state, self.unit.pods, self.messages)
            if self.state.is_observe_only
            else ()
        )

    @property
    def has_only_scheduling_gates(self) -> bool:
        """Return True for a Pod with scheduling gates, about which nothing else is reported."""
        return (
            isinstance(self.unit.record, Pod) and bool(self.unit.record.spec.gates) and self.refusal is None
        )

    @cached_property
    def missing_resource_claim_gate(self) -> Gate | None:
        """Return a Gate if a Pod's ResourceClaim is known not to exist; schedulers do not report that."""
        for pod in (
            self.unit.pods
            if self.refusal is None and self.unit.entity and self.unit.entity.gate is None
            else ()
        ):
            gate = self.state.claims.gates.get(pod.key)
            if gate is not None and not any(unread_device_kinds(self.state, pod)):
                return Gate(plugin=gate.plugin, text=gate.text)
        return None


def _quote(words: VerdictObserved, *, last: int) -> Quoted:
    return Quoted(
        by=words.scheduler, reason=words.reason, message=words.message, since=words.since, last=last
    )


@once_per_state
def _groups_with_pods(state: State) -> set[str | None]:
    """Return the keys of the groups that have Pods, including Pods that have ended."""
    return {pod.group for pod in state.pods.values()}
