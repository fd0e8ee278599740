"""Binds the assumed Pods of the State. The Pods of one decision pass a barrier together, or all fail.

Before the barrier, all members get their volumes and devices and pass a dry run of their binding. A dry run
reserves nothing, so the API server can still refuse a member after the barrier. Then only that member is
pending again, and the gang has fewer bound Pods than was decided.

Only the watch completes a binding. A Pod stays assumed, and uses its node's capacity, for as long as a
binding request for it may still arrive.

A 409 does not show that a binding was refused: the API server also gives it for an error of etcd, such as a
time-out, after which etcd may still store the binding. Source: kube-apiserver, BindingREST.assignPod.
"""

from collections.abc import Callable, Iterator, Sequence
from http import HTTPStatus
from typing import Final, NamedTuple

from ganger.domain.events import BindingFailed, NodeRefused, Payload, PodAssumed
from ganger.domain.kube.messages import binding_refused_text
from ganger.domain.objects import Pod
from ganger.domain.state.conditions import SCHEDULER_ERROR
from ganger.domain.state.pre_bind import BIND_TIMEOUT_US
from ganger.domain.state.state import State
from ganger.schedule.actuator import (
    TurnContext,
    below_minimum_message,
    latest_decision_event_for_pod,
    node_rejection_reason,
)
from ganger.schedule.api_requests import ServerAnswer
from ganger.schedule.claims.readiness import ClaimsFailed, ClaimsReady, Readiness
from ganger.schedule.pod_requests import BIND, CHECK, PodRequests, node_refused_event

POSITION_ANNOTATION: Final = "ganger.dev/log-position"
"""On a bound Pod: the position of its PodAssumed in the log."""

_GIVE_UP: Final = "give up"

type Prepare = Callable[[TurnContext, Pod], Readiness]


class Binder:
    """The Actuator that carries out PodAssumed events. `prepare` checks a Pod's volumes and devices."""

    def __init__(self, prepare: Prepare) -> None:
        self._prepare = prepare
        self._barriers: list[_GangBarrier] = []

    def reconcile_once(self, turn_context: TurnContext) -> Sequence[Payload]:
        if turn_context.is_first:
            self.close()
        for barrier in self._barriers:
            barrier.drop_pods_no_longer_assumed(turn_context.cluster.state)
        self._barriers = [barrier for barrier in self._barriers if barrier.members]
        self._barriers += self._barriers_for_newly_assumed_pods(turn_context)
        return [
            failed
            for barrier in self._barriers
            for failed in barrier.advance_bindings(turn_context, self._prepare)
        ]

    def close(self) -> None:
        for barrier in self._barriers:
            for member in barrier.members:
                member.requests.cancel_if_unsent()
        self._barriers = []

    def _barriers_for_newly_assumed_pods(self, turn_context: TurnContext) -> list[_GangBarrier]:
        """Group newly assumed Pods by decision, with one barrier per group so that they bind together."""
        state = turn_context.cluster.state
        known = {member.requests.key for barrier in self._barriers for member in barrier.members}
        decisions: dict[tuple[str, int | None], list[Pod]] = {}
        for pod in (state.pods[key] for key in state.assumed if key not in known):
            decisions.setdefault((state.entity_name(pod), pod.assumed), []).append(pod)
        if not decisions:
            return []
        seen = () if turn_context.is_first else turn_context.events
        positions = {each.payload.uid: each.position for each in seen if isinstance(each.payload, PodAssumed)}
        return [
            _GangBarrier(turn_context, entity, pods, positions) for (entity, _), pods in decisions.items()
        ]


class _Conflict(NamedTuple):
    """A 409 or 404 for a binding or its dry run. Only a read of the Pod shows what it means."""

    purpose: str
    answer: ServerAnswer
    sent_version: str
    """Empty for a dry run."""


class _MemberBinding:
    """The binding of one assumed Pod. `position` locates its decision in the log; None if inherited."""

    def __init__(self, turn_context: TurnContext, pod: Pod, entity: str, position: int | None) -> None:
        self.requests = PodRequests(turn_context, pod, entity)
        self.node, self.assumed = str(pod.node), pod.assumed
        self.is_ready = self.has_passed = False
        self.failure: str | None = None
        """Why the Pod will not be bound."""
        self.refusal: ServerAnswer | None = None
        """The answer with which the API server has refused this very binding."""
        self.may_land = position is None
        """Whether a binding request that got no clear answer may still succeed."""
        self._position = position
        self._conflict: _Conflict | None = None
        self._sent_version = ""

    @property
    def is_bound(self) -> bool:
        """Whether an answer of the API server has shown the Pod as bound, to any node."""
        return self.requests.node is not None

    @property
    def still_needs_binding(self) -> bool:
        return not (self.is_bound or self.requests.is_leaving)

    @property
    def has_no_binding_in_flight(self) -> bool:
        return not self.may_land and self.requests.in_flight_purpose != BIND

    def fail(self, reason: str) -> None:
        if self.failure is None:
            self.failure = reason
            self.requests.cancel_if_unsent()

    def handle_response(self, now: int) -> None:
        if (taken := self.requests.pop_response(now)) is None:
            return
        purpose, answer = taken
        if purpose in (CHECK, BIND):
            self._on_binding_response(purpose, answer)
        elif purpose == _GIVE_UP:
            self.may_land &= not answer.ok
        elif self.requests.version and self._conflict is not None:
            conflict, self._conflict = self._conflict, None
            self._on_read_after_conflict(conflict, now)
        if not self.still_needs_binding:
            self.requests.pause_until_watch_update(now)

    def send_next_request(self, turn_context: TurnContext, *, is_dry: bool) -> None:
        requests = self.requests
        if not requests.may_send(turn_context.now):
            return
        if not self.still_needs_binding:
            requests.send_get_pod(turn_context)
        elif self.failure is not None:
            if self.may_land:
                self._invalidate_sent_bindings(turn_context, self.failure)
        elif self._conflict is not None or not (requests.version or is_dry):
            requests.send_get_pod(turn_context)
        elif not (is_dry and self.has_passed):
            self._send_binding(turn_context, is_dry=is_dry)

    def _invalidate_sent_bindings(self, turn_context: TurnContext, message: str) -> None:
        """Change the Pod's resourceVersion, so that a binding request that is still in flight fails."""
        if not self.requests.version:
            self.requests.send_get_pod(turn_context)
            return
        condition = {"type": "PodScheduled", "status": "False", "reason": SCHEDULER_ERROR, "message": message}
        self.requests.invalidate_in_flight(turn_context, _GIVE_UP, condition)

    def _send_binding(self, turn_context: TurnContext, *, is_dry: bool) -> None:
        requests = self.requests
        if self._position is None:
            decided = latest_decision_event_for_pod(
                turn_context.cluster, turn_context.cluster.state.pods[requests.key], PodAssumed
            )
            self._position = 0 if decided is None else decided.position
        self._sent_version = "" if is_dry else requests.version
        annotations = {POSITION_ANNOTATION: str(self._position)} if self._position else {}
        requests.send_binding(turn_context, self.node, annotations, is_dry=is_dry)

    def _on_binding_response(self, purpose: str, answer: ServerAnswer) -> None:
        is_dry = purpose == CHECK
        if answer.ok:
            self.has_passed = True
            self.requests.node = None if is_dry else self.node
            return
        self.may_land |= not (is_dry or answer.is_permanent_refusal)
        if answer.code in (HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND):
            self._conflict = _Conflict(purpose, answer, self._sent_version)
        else:
            self._fail_if_final(purpose, answer)

    def _on_read_after_conflict(self, conflict: _Conflict, now: int) -> None:
        has_changed = conflict.sent_version not in ("", self.requests.version)
        if has_changed or not self.still_needs_binding:
            return
        if conflict.answer.code == HTTPStatus.NOT_FOUND:
            self.fail(binding_refused_text(self.requests.key, self.node, conflict.answer.message))
        else:
            self.requests.count_server_error(now)
            self._fail_if_final(conflict.purpose, conflict.answer)

    def _fail_if_final(self, purpose: str, answer: ServerAnswer) -> None:
        if self.requests.is_final_refusal(purpose, answer):
            self.refusal = answer
            self.fail(binding_refused_text(self.requests.key, self.node, answer.message))


class _GangBarrier:
    """The assumed Pods of one decision, which are bound only after all have passed a dry run."""

    def __init__(
        self, turn_context: TurnContext, entity: str, pods: Sequence[Pod], positions: dict[str, int]
    ) -> None:
        self.members = [_MemberBinding(turn_context, pod, entity, positions.get(pod.uid)) for pod in pods]
        self._is_passed = False
        self._is_delayed = False
        """Whether a request has failed. The other requests may then wait long in their lane."""
        self._deadline = turn_context.now + BIND_TIMEOUT_US
        self._failure: str | None = None
        if any(member.may_land for member in self.members):
            self._failure = below_minimum_message(turn_context.cluster.state, pods)

    def drop_pods_no_longer_assumed(self, state: State) -> None:
        left = []
        for member in self.members:
            key = member.requests.key
            pod = state.pods.get(key)
            if pod is None or pod.uid != member.requests.uid:
                self._failure = self._failure or f"Pod {key} was deleted before it was bound"
            elif (pod.node, pod.assumed) == (member.node, member.assumed):
                left.append(member)
                continue
            elif pod.bound_to is None:
                self._failure = self._failure or f"Pod {key} has lost its node before it was bound"
            member.requests.cancel_if_unsent()
        self.members = left

    def advance_bindings(
        self, turn_context: TurnContext, prepare: Prepare
    ) -> list[BindingFailed | NodeRefused]:
        state = turn_context.cluster.state
        # 1. Read the answers, and check each member against the current State.
        for member in self.members:
            member.handle_response(turn_context.now)
            self._is_delayed |= member.requests.failures > 0
            is_tried = member.still_needs_binding and member.failure is None
            if is_tried and (problem := self._member_failure_reason(turn_context, member, prepare)):
                member.fail(problem)
        # 2. Pass the barrier once all unbound members have passed their dry run. One failure fails all.
        if not self._is_passed:
            self._allow_or_fail_gang_binding(state)
        # 3. Send dry runs once all members have their claims, and real bindings after the barrier.
        if self._is_passed or self._failure or all(each.is_ready or each.is_bound for each in self.members):
            for member in self.members:
                member.send_next_request(turn_context, is_dry=not self._is_passed)
        return list(self._pop_failed_bindings(state))

    def _member_failure_reason(
        self, turn_context: TurnContext, member: _MemberBinding, prepare: Prepare
    ) -> str | None:
        state = turn_context.cluster.state
        pod = state.pods[member.requests.key]
        if pod.deletion is not None:
            return f"Pod {pod.key} is being deleted"
        # A member that was ready is checked again after the answer to its dry run, but not past the barrier.
        stays_ready = member.is_ready and (self._is_passed or member.requests.in_flight_purpose is not None)
        if not stays_ready and self._failure is None:
            prepared = prepare(turn_context, pod)
            if isinstance(prepared, ClaimsFailed):
                return prepared.reason
            member.is_ready = isinstance(prepared, ClaimsReady)
        if turn_context.now >= self._deadline and (
            self._is_passed or not member.is_ready or member.requests.failures
        ):
            lacks = "an answer of the API server" if member.is_ready else "its volumes or devices"
            return f"Pod {pod.key} has timed out waiting for {lacks}"
        # The node is checked only when a request for this member may be about to be sent.
        may_be_sent = member.requests.may_send(turn_context.now) or (
            self._is_delayed and bool(turn_context.events) and member.requests.has_unsent_request
        )
        is_due = may_be_sent and (self._is_passed or not member.has_passed)
        return node_rejection_reason(state, pod) if is_due else None

    def _allow_or_fail_gang_binding(self, state: State) -> None:
        """Allow binding once every Pod has passed its dry run; fail all Pods if one has failed."""
        for member in self.members:
            if member.requests.is_leaving:
                self._failure = self._failure or f"Pod {member.requests.key} is being deleted"
            elif not member.is_bound:
                self._failure = self._failure or member.failure
        unbound = [member for member in self.members if not member.is_bound]
        if self._failure is None and all(member.has_passed for member in unbound):
            problems = (node_rejection_reason(state, state.pods[member.requests.key]) for member in unbound)
            self._failure = next(filter(None, problems), None)
            self._is_passed = self._failure is None
        if self._failure is not None:
            for member in self.members:
                member.fail(self._failure)

    def _pop_failed_bindings(self, state: State) -> Iterator[BindingFailed | NodeRefused]:
        """Remove failed bindings and yield their events. Until binding is allowed, the gang fails as one."""
        failed = []
        for member in self.members:
            pod = state.pods[member.requests.key]
            if pod.deletion is not None:
                # The API server binds no terminating Pod. A victim stays assumed until it is terminating.
                if pod.deletion_observed and not member.is_bound:
                    failed.append((member, pod))
            elif member.failure is not None and member.still_needs_binding:
                if member.has_no_binding_in_flight:
                    failed.append((member, pod))
                elif not self._is_passed:
                    return
        for member, pod in failed:
            message = member.failure or f"Pod {pod.key} is being deleted"
            yield BindingFailed(group=pod.group, message=message, node=member.node, pod=pod.key, uid=pod.uid)
            member.requests.cancel_if_unsent()
        for member, pod in failed if state.policy is not None else ():
            if member.refusal is not None:
                yield node_refused_event(pod, member.node, member.refusal)
        gone = {member for member, _ in failed}
        self.members = [member for member in self.members if member not in gone]
