"""Follows the events of an observed cluster, and decides where its scheduler has decided.

A batch can contain a refusal and then the node that lifts it. So the State after the batch is the wrong one
to decide on. This has a State of its own, and stops at each refusal and before each binding.

A scheduler reports one attempt in many verdicts: one for each member and each group. ganger decides at the
first. A verdict belongs to a new attempt if its object has had one already, if members have changed, or if
`ATTEMPT_WINDOW_US` has passed.
"""

from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.advising.not_judged import UNREAD_PODS, unmodelled_factors, unmodelled_scheduler_factors
from ganger.advising.unmodelled_reasons import classify_reason, unmodelled_reasons_for_pods
from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.plugins import inter_pod_affinity, pod_topology_spread
from ganger.domain.objects import DISRUPTION_TARGET, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.interpreting.describing.advice import (
    advice_if_binding_is_unfit,
    advice_on_entity,
    with_unmodelled_rules,
)
from ganger.interpreting.workloads.read_scope import lacks_other_namespaces
from ganger.worker.cluster_view import ClusterView

ATTEMPT_WINDOW_US: Final = 10 * SECOND

_LIFTED_BY_OTHER_PODS: Final = (inter_pod_affinity.AFFINITY_UNMET, pod_topology_spread.REASON)


class _ReportedAttempt(NamedTuple):
    """One attempt of the real scheduler: when its first verdict came, and which verdicts were seen so far."""

    position: int
    at: int
    told: set[tuple[str, str]]


class ShadowScheduler:
    """Replays a cluster's events, and computes ganger's decision at each decision of the real scheduler."""

    def __init__(self, cluster: ClusterView, state: State) -> None:
        self.state = state
        self._cluster = cluster
        self._attempts: dict[str, _ReportedAttempt] = {}
        """The recent ones by entity, the oldest first."""

    def advise_on_events(self, events: Iterable[ev.Event]) -> Iterator[ev.Advised | None]:
        """Apply `events` to the State, yielding ganger's advice, or None, for each verdict and binding.

        Events are consumed lazily, so the caller can stop after any result without losing one.
        """
        for is_judged, run in groupby(events, self._is_binding_or_verdict):
            if is_judged:
                yield from map(self._apply_and_advise, run)
            else:
                fold(self.state, run)

    def refused_entity_names(self) -> list[str]:
        """The names of the entities that their scheduler has refused, and that still wait."""
        return [name for name, entity in self.state.queue.entities.items() if entity.rejected]

    def advise_on_listed_refusal(self, name: str) -> ev.Advised | None:
        """Return ganger's advice for an entity that was already refused when the cluster was listed.

        Return None if the entity is gone, no longer refused, or not ready to be scheduled.
        """
        entity = self.state.queue.entities.get(name)
        advice = None if entity is None or not entity.rejected else self._advise_on_refusal(entity)
        return None if advice is None else replace(advice, listed=True)

    def _is_binding_or_verdict(self, event: ev.Event) -> bool:
        payload = event.payload
        if isinstance(payload, ev.PodUpdated):
            return payload.node is not None and self.state.pods[payload.key].node is None
        return isinstance(payload, (ev.PodPlaced, ev.VerdictObserved))

    def _apply_and_advise(self, event: ev.Event) -> ev.Advised | None:
        match event.payload:
            case ev.PodPlaced(pod=key, node=node) | ev.PodUpdated(key=key, node=str(node)):
                advice = self._advise_on_binding(self.state.pods[key], node, event.at)
            case _:
                advice = None
        fold(self.state, (event,))
        return (
            self._advise_on_verdict(event.payload)
            if isinstance(event.payload, ev.VerdictObserved)
            else advice
        )

    def _advise_on_binding(self, pod: Pod, node: str, at: int) -> ev.Advised | None:
        advice = advice_if_binding_is_unfit(self.state, pod, node, at)
        if advice is None or (
            advice.message in _LIFTED_BY_OTHER_PODS and self._may_have_parallel_bindings(pod)
        ):
            return None
        group = self.state.groups.get(pod.group or "")
        not_judged = unmodelled_scheduler_factors(self._cluster, self.state, [pod], group)
        if pod.spec.shape.peer is not None and lacks_other_namespaces(self.state):
            not_judged.append(UNREAD_PODS)  # its affinity may be to those
        return with_unmodelled_rules(advice, tuple(not_judged))

    def _may_have_parallel_bindings(self, pod: Pod) -> bool:
        """Return whether Pods of the same group, or identical Pods, may have bindings still in flight.

        Schedulers bind in parallel, so only the last binding can be checked against all the others.
        """
        state = self.state
        if pod.group is not None:
            return len(state.members_of(pod.group).pending) > 1
        singles = (entity for entity in state.queue.entities.values() if entity.is_pod)
        others = (other for entity in singles for other in state.pending_pods_of(entity) if other is not pod)
        return any(other.spec == pod.spec for other in others)

    def _advise_on_verdict(self, verdict: ev.VerdictObserved) -> ev.Advised | None:
        if not _is_fresh_refusal(verdict):
            return None
        state = self.state
        kind, _, key = verdict.subject.partition("/")
        entity = state.entity_of(state.pods[key]) if kind == "Pod" else state.entity_of_group(kind, key)
        if entity is None or not self._track_and_check_new_attempt(entity, verdict):
            return None
        return self._advise_on_refusal(entity)

    def _track_and_check_new_attempt(self, entity: Entity, verdict: ev.VerdictObserved) -> bool:
        """Add `verdict` to the entity's attempt, and return whether it begins a new one."""
        attempts, now = self._attempts, self.state.at
        while attempts and attempts[oldest := next(iter(attempts))].at + ATTEMPT_WINDOW_US < now:
            del attempts[oldest]
        last, about = attempts.get(entity.name), (verdict.subject, verdict.condition)
        if last is not None and about not in last.told and entity.changed < last.position:
            last.told.add(about)
            return False
        attempts.pop(entity.name, None)
        attempts[entity.name] = _ReportedAttempt(self.state.position, now, {about})
        return True

    def _advise_on_refusal(self, entity: Entity) -> ev.Advised | None:
        state = self.state
        advice = advice_on_entity(state, entity, state.at) if entity.gate is None else None
        if advice is None or advice.agreement == ev.AGREES:
            return advice
        pods = list(state.pending_pods_of(entity))
        messages = (pod.condition.message for pod in pods if pod.condition is not None)
        reasons = unmodelled_reasons_for_pods(state, pods, messages)
        named = (classify_reason(reason).value for reason in reasons)
        group = None if entity.is_pod else state.group_of(entity.name)
        others = unmodelled_factors(self._cluster, state, pods, group, refused_then=False)
        return with_unmodelled_rules(advice, tuple(dict.fromkeys((*named, *others))))


def first_verdict_position(cluster: ClusterView, group: str, position: int) -> int:
    """Given the log position of a verdict on a group, return that of the same attempt's first verdict."""
    log, first = cluster.log, position
    earliest = max(
        log.position_at(cluster.event(position).at - ATTEMPT_WINDOW_US), log.position_before_start()
    )
    reported: set[tuple[str, str]] = set()
    for stored in log.history(group, after=earliest, until=position):
        match EVENT_READER.decode_event(stored.type, stored.line).payload:
            case ev.VerdictObserved() as verdict if _is_fresh_refusal(verdict):
                about = verdict.subject, verdict.condition
                if not reported or about in reported:
                    first, reported = stored.position, set()
                reported.add(about)
            case ev.PodAdded() | ev.PodUpdated() | ev.PodDeleted() | ev.Updated():
                first, reported = position, set()
            case _:
                pass
    return first


def _is_fresh_refusal(verdict: ev.VerdictObserved) -> bool:
    """Return whether `verdict` is a first refusal. Repeats are ignored: they can arrive 30 minutes late."""
    return verdict.status == "False" and verdict.condition != DISRUPTION_TARGET and verdict.attempts <= 1
