"""Deletes the victims of logged preemptions, for as long as their preemptor is nominated.

1. The preemptor's nominated Pods must pass a dry run of their binding. Until then nothing is deleted, because
   a gang that an admission policy refuses could not use the freed capacity. Under the policy `gpu`, a
   refusal spares the victims and ends the nominations, so that the gang can try other nodes.
2. The victim gets the condition DisruptionTarget, by which a Job can distinguish a preemption from a failure.
3. The victim is deleted, with its uid and resourceVersion as preconditions.

If the preemptor no longer needs the capacity, the condition is set to False. That changes the
resourceVersion, so a DELETE that arrives late fails. A true condition that another controller has set is not
changed.
"""

from collections.abc import Iterator, Sequence
from http import HTTPStatus
from typing import Final

from ganger.domain.events import Deletion, Payload, PodEvicted, PodNominated, PodUpdated
from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.objects import DISRUPTION_TARGET, Pod
from ganger.domain.queue.queue import Lane
from ganger.domain.state.state import State
from ganger.schedule.actuator import TurnContext, latest_decision_event_for_pod
from ganger.schedule.api_requests import ServerAnswer
from ganger.schedule.disruptions import awaits_eviction, has_disruption_target, is_disrupted_by_others
from ganger.schedule.pod_requests import CHECK, PodRequests, node_refused_event

_MARK, _DELETE, _SPARE = "mark the victim", "delete the victim", "spare the victim"
_UNTRIED_LANES: Final = (None, Lane.GATED, Lane.INCOMPLETE)
_OWN_CONDITION: Final = "ganger.dev/Preempted"
"""Set to make a late DELETE fail, if another controller has set DisruptionTarget, which must stay."""
_SPARED_CONDITION: Final = {
    "status": "False",
    "reason": "PreemptionCanceled",
    "message": "the preemptor no longer needs the capacity",
}


class Evictor:
    """The Actuator that carries out PodEvicted events."""

    def __init__(self) -> None:
        self._victims: dict[tuple[str, Deletion | None], _Eviction] = {}
        """By uid and the deletion that was decided."""
        self._dry_runs: dict[tuple[str, str | None], _BindingDryRun] = {}
        """By uid and nominated node."""

    def reconcile_once(self, turn_context: TurnContext) -> Sequence[Payload]:
        if turn_context.is_first:
            self.close()
        state = turn_context.cluster.state
        # Track exactly the victims whose deletion is logged, but not yet shown by the watch.
        disrupted = map(state.pods.__getitem__, state.evicted)
        pods = {(pod.uid, pod.deletion): pod for pod in disrupted if awaits_eviction(pod)}
        for name in [name for name in self._victims if name not in pods]:
            self._victims.pop(name).requests.cancel_if_unsent()
        if not pods:
            self.close()
            return list(_clear_gated_nominations(state))
        self._victims |= {
            name: _Eviction(turn_context, pod) for name, pod in pods.items() if name not in self._victims
        }
        can_bind = self._dry_run_preemptor_bindings(turn_context)
        refused = {each.entity for each in self._dry_runs.values() if each.refusal is not None}
        can_bind = {name: passed for name, passed in can_bind.items() if name not in refused}
        facts: list[Payload] = []
        for name, pod in pods.items():
            victim = self._victims[name]
            # Revision 1 of the rules could choose a disrupted Pod of another scheduler without
            # --preempt-others. Such a victim is spared.
            if victim.advance_eviction(
                turn_context, can_bind=can_bind.get(victim.preemptor) if state.may_evict(pod) else None
            ):
                del self._victims[name]
                facts.append(PodUpdated(key=pod.key, group=pod.group, node=pod.bound_to, spared=True))
        refused -= {victim.preemptor for victim in self._victims.values()}
        return [*facts, *self._cancel_nominations(state, refused), *_clear_gated_nominations(state)]

    def _cancel_nominations(self, state: State, preemptors: set[str]) -> Iterator[Payload]:
        """Yield events that clear the nominated nodes of preemptors whose binding dry run was refused."""
        for name, dry_run in list(self._dry_runs.items()):
            if dry_run.entity in preemptors:
                pod = state.pods[self._dry_runs.pop(name).key]
                yield PodNominated(pod=pod.key, uid=pod.uid, group=pod.group, node=None)
                if dry_run.refusal is not None:
                    yield node_refused_event(pod, str(pod.nominated), dry_run.refusal)

    def close(self) -> None:
        for victim in self._victims.values():
            victim.requests.cancel_if_unsent()
        self._victims, self._dry_runs = {}, {}

    def _dry_run_preemptor_bindings(self, turn_context: TurnContext) -> dict[str, bool]:
        """Dry-run the bindings of each waiting preemptor; return, by preemptor, whether all have passed."""
        state = turn_context.cluster.state
        preemptors = {victim.preemptor for victim in self._victims.values()}
        before, self._dry_runs = self._dry_runs, {}
        can_bind: dict[str, bool] = {}
        for pod in map(state.pods.__getitem__, state.nominated):
            entity, name = state.entity_name(pod), (pod.uid, pod.nominated)
            is_tried = pod.deletion is None and state.lane_of(pod, turn_context.now) not in _UNTRIED_LANES
            if entity in preemptors and is_tried:
                dry_run = self._dry_runs[name] = before.get(name) or _BindingDryRun(turn_context, pod, entity)
                can_bind[entity] = dry_run.poll_has_passed(turn_context) and can_bind.get(entity, True)
        return can_bind


def _clear_gated_nominations(state: State) -> Iterator[Payload]:
    """Under the policy `gpu`, yield events that clear gated Pods' nominations once their victims are gone."""
    for pod in map(state.pods.__getitem__, state.nominated if state.policy is not None else ()):
        entity = state.entity_of(pod)
        if entity is None or entity.gate is None or pod.spec.scheduler not in state.schedules:
            continue
        if all(state.pods[key].node != pod.nominated for key in state.gpu.terminating):
            yield PodNominated(pod=pod.key, uid=pod.uid, group=pod.group, node=None)


class _BindingDryRun:
    """A dry run of a Pod's binding to its nominated node. It is repeated, with backoff, until it passes."""

    def __init__(self, turn_context: TurnContext, pod: Pod, entity: str) -> None:
        self._requests = PodRequests(turn_context, pod, entity)
        self._node = str(pod.nominated)
        self.key, self.entity = pod.key, entity
        self._has_passed = False
        self.refusal: ServerAnswer | None = None

    def poll_has_passed(self, turn_context: TurnContext) -> bool:
        if (answered := self._requests.pop_response(turn_context.now)) is not None:
            answer = answered[1]
            self._has_passed = answer.ok
            is_about_pod = answer.ok or answer.code in (HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND)
            avoids_nodes = turn_context.cluster.state.policy is not None
            if avoids_nodes and not is_about_pod and self._requests.is_final_refusal(CHECK, answer):
                self.refusal = answer
        if not self._has_passed and self._requests.may_send(turn_context.now):
            self._requests.send_binding(turn_context, self._node, {}, is_dry=True)
        return self._has_passed


class _Eviction:
    """The eviction of one Pod: it is read, marked with DisruptionTarget, and then deleted or spared."""

    def __init__(self, turn_context: TurnContext, pod: Pod) -> None:
        decided = latest_decision_event_for_pod(turn_context.cluster, pod, PodEvicted)
        evicted = None if decided is None else decided.payload
        self.preemptor, self._message = (
            (evicted.preemptor, evicted.message) if isinstance(evicted, PodEvicted) else ("", "")
        )
        self.requests = PodRequests(turn_context, pod, self.preemptor)
        self.requests.version = ""  # read the Pod first: another controller may have disrupted it
        self._may_have_written = turn_context.is_first
        """Whether a write may have been sent, also by an earlier leader."""
        self._is_marked = self._is_marked_by_others = False

    def advance_eviction(self, turn_context: TurnContext, *, can_bind: bool | None) -> bool:
        """Handle the last response and send the next request. Return True if the eviction is cancelled.

        `can_bind` is whether the preemptor has passed its dry runs; None if the Pod is not to be evicted.
        """
        requests, is_needed = self.requests, can_bind is not None
        if (answered := requests.pop_response(turn_context.now)) is not None:
            purpose, answer = answered
            if answer.ok:
                self._is_marked = has_disruption_target(answer.body)
                self._is_marked_by_others = is_disrupted_by_others(
                    answer.body, turn_context.cluster.state.schedules
                )
            requests.is_leaving |= answer.ok and purpose == _DELETE
            if requests.is_leaving:
                requests.pause_until_watch_update(turn_context.now)
            elif answer.ok and purpose == _SPARE:
                return True
        # If the eviction is called off before any write, the Pod is spared at once. Otherwise a patch must
        # first make the earlier requests fail.
        if not is_needed and (requests.in_flight_purpose in (_MARK, _DELETE) or not self._may_have_written):
            requests.cancel_if_unsent()
        if not (is_needed or self._may_have_written):
            return True
        if requests.may_send(turn_context.now):
            if not requests.version:
                requests.send_get_pod(turn_context)
            elif can_bind is not False:
                self._send_next_eviction_write(turn_context, is_needed=is_needed)
        return False

    def _send_next_eviction_write(self, turn_context: TurnContext, *, is_needed: bool) -> None:
        requests, self._may_have_written = self.requests, True
        if not is_needed:
            kind = _OWN_CONDITION if self._is_marked_by_others else DISRUPTION_TARGET
            requests.invalidate_in_flight(turn_context, _SPARE, {"type": kind, **_SPARED_CONDITION})
        elif self._is_marked:
            preconditions = {"uid": requests.uid, "resourceVersion": requests.version}
            options = {"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": preconditions}
            requests.send(turn_context, _DELETE, "DELETE", body=options)
        else:
            condition = {"type": DISRUPTION_TARGET, "status": "True", "reason": PREEMPTED}
            requests.send_condition_patch(turn_context, _MARK, {**condition, "message": self._message})
