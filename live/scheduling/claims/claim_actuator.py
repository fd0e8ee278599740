"""Carries out what a decision has chosen of volumes and devices, and takes it back if the gang is given up.

The State is the to-do list. An object that an assumed Pod needs is brought to what the State has. A choice
that no assumed Pod needs is taken back on the server first, and only then withdrawn from the State. One
object has one errand at a time. A volume that the server has set aside stays so, as under kube-scheduler.
"""

import logging
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.resource_claims import resource_claim_facts
from ganger.domain.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD, RESOURCE_CLAIM
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.state.objects import Pod, PodStage, StoredObject
from ganger.domain.state.pre_bind import BIND_TIMEOUT_US, assumed_pods, not_ready
from ganger.domain.state.state import State
from ganger.live.scheduling.actuator import TurnContext
from ganger.live.scheduling.claims import writes
from ganger.live.scheduling.claims.needs import (
    Target,
    cannot_carry_out,
    contested_devices,
    is_made_up,
    targets_of,
)
from ganger.live.scheduling.claims.readiness import ClaimsAwaited, ClaimsReady, ClaimsRefused, Readiness
from ganger.live.scheduling.pod_requests import LONGEST_PAUSE_US
from ganger.live.scheduling.requests import ServerAnswer

PAUSE_US: Final = SECOND // 2
"""After a conflict or a lost answer. It doubles while they go on."""
TAKE_BACK_AGAIN_US: Final = 30 * SECOND

_KINDS: Final = (PERSISTENT_VOLUME.name, PERSISTENT_VOLUME_CLAIM.name, RESOURCE_CLAIM.name)
_log = logging.getLogger(__name__)


@dataclass
class _Errand:
    """The writes to one object. They serve Pods, by uid and time of the decision; none, if they take back."""

    serves: frozenset[tuple[str, int | None]]
    body: bytes
    """The object in the State when they began."""
    steps: writes.Steps
    answer: Future[ServerAnswer] | None = None
    ended: int | None = None
    failure: writes.WriteFailed | None = None
    pause_us: int = PAUSE_US

    def advance(self, turn_context: TurnContext) -> None:
        try:
            if self.answer is None:
                self.answer = turn_context.requests.send(next(self.steps))
            while self.answer.done():
                self.answer = turn_context.requests.send(self.steps.send(self.answer.result()))
        except StopIteration:
            self.ended = turn_context.now
        except writes.WriteFailed as failure:
            self.ended, self.failure = turn_context.now, failure

    @property
    def is_to_repeat(self) -> bool:
        return self.failure is not None and self.failure.may_pass


class ClaimActuator:
    """The binder is given `prepare` of the one instance, and asks it for each assumed member."""

    def __init__(self, timeout_us: int = BIND_TIMEOUT_US) -> None:
        self._timeout_us = timeout_us
        self._since = 0
        """When this replica began to lead. The time without a leader does not count against a Pod."""
        self._open: set[Target] = set()
        self._errands: dict[Target, _Errand] = {}
        self._contested: tuple[int, set[DeviceId]] = (-1, set())

    def prepare(self, turn_context: TurnContext, pod: Pod) -> Readiness:
        """Whether the assumed `pod` can be bound now. It never waits."""
        state = turn_context.cluster.state
        if pod.spec.volumes is None and not pod.spec.entries and not state.served_by_devices(pod.spec):
            return ClaimsReady()
        if (reason := self._refusal(state, pod)) is not None:
            return ClaimsRefused(reason)
        found = not_ready(state, pod)
        awaited = None if found is None else found.waits_for
        for kind, key in targets_of(state, pod):
            if not self._is_written(state, (kind, key), pod):
                errand = self._errands.get((kind, key))
                cause = f" ({errand.failure})" if errand and errand.failure else ""
                awaited = f"the API server to show what was chosen for {kind} {key}{cause}"
        if awaited is None:
            return ClaimsReady()
        if turn_context.now < max(pod.assumed or 0, self._since or turn_context.now) + self._timeout_us:
            return ClaimsAwaited(awaited)
        return ClaimsRefused(f"{'timed out' if found is None else found.error}: waited for {awaited}")

    def turn(self, turn_context: TurnContext) -> Sequence[ev.Payload]:
        state = turn_context.cluster.state
        if turn_context.is_first or not self._since:
            self._since = turn_context.now
            self._open.update((kind, key) for kind in _KINDS for key in state.other_objects.get(kind, ()))
        self._open.update(filter(None, (_touched_by(event.payload) for event in turn_context.events)))
        for errand in self._errands.values():
            if errand.ended is None:
                errand.advance(turn_context)
        users: dict[Target, list[Pod]] = {}
        refused = set()
        for pod in assumed_pods(state) if state.claims.any_in_use or state.devices.claims else ():
            if targets := set(targets_of(state, pod)):
                for target in targets:
                    users.setdefault(target, []).append(pod)
                if self._refusal(state, pod) is not None:
                    refused.add(state.entity_name(pod))
        self._open.update(users)
        unwanted = {
            each.payload.claim for each in turn_context.events if type(each.payload) is ev.DevicesDeallocated
        }
        facts: list[ev.Payload] = []
        for target in sorted(self._open):
            if self._is_busy(target, turn_context.now):
                continue
            if (kept := _stored(state, target)) is None:
                self._forget(target)
            elif target not in users:
                facts += self._release(turn_context, target, kept, deallocate=target[1] in unwanted)
            elif pods := [pod for pod in users[target] if state.entity_name(pod) not in refused]:
                self._carry_out(turn_context, target, kept, pods)
        return facts

    def close(self) -> None:
        for errand in self._errands.values():
            if errand.answer is not None:
                errand.answer.cancel()

    def _refusal(self, state: State, pod: Pod) -> str | None:
        if pod.spec.entries and self._contested[0] != state.position:
            self._contested = state.position, contested_devices(state)
        if (reason := cannot_carry_out(state, pod, self._contested[1])) is not None:
            return reason
        for target in targets_of(state, pod):
            if (errand := self._ended_for(target, pod)) and errand.failure and not errand.is_to_repeat:
                return str(errand.failure)
        found = not_ready(state, pod)
        return found.error if found is not None and found.waits_for is None else None

    def _ended_for(self, target: Target, pod: Pod) -> _Errand | None:
        errand = self._errands.get(target)
        is_over = errand is not None and errand.ended is not None and (pod.uid, pod.assumed) in errand.serves
        return errand if is_over else None

    def _is_written(self, state: State, target: Target, pod: Pod) -> bool:
        """A ResourceClaim must also have been read anew: the watch may lag behind its release."""
        kept = _stored(state, target)
        if kept is None or target[0] != RESOURCE_CLAIM.name:
            return kept is None or not kept.observed
        if is_made_up(state.devices.claims[kept.key], kept.uid):
            return True
        errand = self._ended_for(target, pod)
        seen = resource_claim_facts(kept.key, _as_observed(kept)).reserved_for
        return errand is not None and errand.failure is None and any(each.uid == pod.uid for each in seen)

    def _is_busy(self, target: Target, now: int) -> bool:
        if (errand := self._errands.get(target)) is None:
            return False
        return errand.ended is None or (errand.is_to_repeat and now < errand.ended + errand.pause_us)

    def _carry_out(
        self, turn_context: TurnContext, target: Target, kept: StoredObject, pods: Sequence[Pod]
    ) -> None:
        serves = frozenset((pod.uid, pod.assumed) for pod in pods)
        last = self._errands.get(target)
        is_due = last is None or last.is_to_repeat or not serves <= last.serves
        if is_due and (steps := _steps_for(turn_context.cluster.state, target[0], kept, pods)) is not None:
            self._begin(turn_context, target, _Errand(serves, kept.body, steps))

    def _release(
        self, turn_context: TurnContext, target: Target, kept: StoredObject, *, deallocate: bool
    ) -> Iterator[ev.Payload]:
        """No assumed Pod needs the object. `deallocate` says that a decision has given up its devices."""
        state, last = turn_context.cluster.state, self._errands.get(target)
        if target[0] == RESOURCE_CLAIM.name:
            if is_made_up(state.devices.claims[kept.key], kept.uid):
                yield ev.ResourceClaimDeleted(key=kept.key, uid=kept.uid)
                return
            given_up = _given_up(state, kept)
            is_taking_back = last is not None and not last.serves
            if given_up or deallocate or (last and is_taking_back and last.is_to_repeat):
                if last is None or not is_taking_back or _is_outdated(last, kept, turn_context.now):
                    if last and is_taking_back and last.failure and not last.is_to_repeat:
                        _log.warning("devices were not given back: %s", last.failure)
                    steps = writes.take_back(kept.key, kept.uid, given_up)
                    self._begin(turn_context, target, _Errand(frozenset(), kept.body, steps))
                    return
                if not kept.observed:
                    return  # the watch will show it
        if kept.observed:
            fields: dict[str, Any] = {"key": kept.key, "object": msgspec.Raw(kept.observed)}
            yield ev.PAYLOADS[f"{target[0]}Updated"](**fields)
        else:
            self._forget(target)

    def _begin(self, turn_context: TurnContext, target: Target, errand: _Errand) -> None:
        if (last := self._errands.get(target)) is not None and last.is_to_repeat:
            errand.pause_us = min(2 * last.pause_us, LONGEST_PAUSE_US)
        self._errands[target] = errand
        errand.advance(turn_context)

    def _forget(self, target: Target) -> None:
        self._open.discard(target)
        self._errands.pop(target, None)


def _stored(state: State, target: Target) -> StoredObject | None:
    return state.other_objects.get(target[0], {}).get(target[1])


def _as_observed(kept: StoredObject) -> writes.Json:
    return msgspec.json.decode(kept.observed or kept.body, type=dict[str, Any])


def _is_outdated(errand: _Errand, kept: StoredObject, now: int) -> bool:
    return errand.is_to_repeat or errand.body != kept.body or now >= (errand.ended or 0) + TAKE_BACK_AGAIN_US


def _touched_by(payload: ev.Payload) -> Target | None:
    match payload:
        case ev.VolumeChosen(claim=claim, volume=volume):
            return (PERSISTENT_VOLUME.name, volume) if volume else (PERSISTENT_VOLUME_CLAIM.name, claim)
        case ev.DevicesAllocated() | ev.ClaimReserved() | ev.DevicesDeallocated():
            return RESOURCE_CLAIM.name, payload.claim
        case ev.ResourceClaimAdded() | ev.ResourceClaimUpdated():
            return RESOURCE_CLAIM.name, payload.key
        case _:
            return None


def _steps_for(state: State, kind: str, kept: StoredObject, pods: Sequence[Pod]) -> writes.Steps | None:
    if kind == RESOURCE_CLAIM.name:
        claim, uids = state.devices.claims[kept.key], {pod.uid for pod in pods}
        if not (users := [each for each in claim.reserved_for if each.uid in uids]):
            return None
        is_new = resource_claim_facts(kept.key, _as_observed(kept)).allocation is None
        return writes.reserve(claim, kept.uid, users, is_new=is_new)
    if not kept.observed:
        return None
    if kind == PERSISTENT_VOLUME.name:
        wanted = state.volumes.claims[str(state.volumes.volumes[kept.key].claim)]
        return writes.set_volume_aside(kept.key, kept.uid, wanted)
    return writes.select_node(kept.key, kept.uid, str(state.volumes.claims[kept.key].selected_node))


def _given_up(state: State, kept: StoredObject) -> set[str]:
    """The uids of the consumers of a claim which are ganger's pending Pods, or were never observed."""
    consumers, namespace = state.devices.claims[kept.key].reserved_for, kept.key.partition("/")[0]
    seen = resource_claim_facts(kept.key, _as_observed(kept)).reserved_for if kept.observed else consumers
    uids = set()
    for each in consumers:
        pod = state.pods.get(f"{namespace}/{each.name}") if each.resource == POD.plural else None
        if pod is None or pod.uid != each.uid or pod.deletion is not None:
            if each not in seen:
                uids.add(each.uid)
        elif state.stage_of(pod) is PodStage.PENDING:
            uids.add(each.uid)
    return uids
