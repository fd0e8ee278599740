"""Writes the volumes and devices that a decision has chosen, and undoes that if the gang is not bound.

The State shows what is left to do. An object that an assumed Pod needs is changed on the API server to match
the State. A choice that no assumed Pod needs is undone on the API server first, and only then withdrawn from
the State. Each object has one sequence of writes at a time.

As under kube-scheduler, a PersistentVolume that is already reserved on the API server stays reserved. So does
the ResourceClaim of a PodGroup, until an attempt rejects that group while no member has a node.
"""

import logging
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.resource_claims import parse_resource_claim
from ganger.domain.kube.kinds import (
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_GROUP,
    RESOURCE_CLAIM,
)
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod, PodStage, StoredObject
from ganger.domain.state.pre_bind import BIND_TIMEOUT_US, assumed_pods, find_binding_blocker
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import Json
from ganger.schedule.actuator import TurnContext
from ganger.schedule.api_requests import ServerAnswer
from ganger.schedule.claims import claim_writes
from ganger.schedule.claims.readiness import (
    ClaimsAwaited,
    ClaimsFailed,
    ClaimsReady,
    Readiness,
    Target,
    claims_and_volumes_of_pod,
    consumer_uids_of,
    doubly_allocated_devices,
    is_synthetic_claim,
    unwritable_claims_reason,
)
from ganger.schedule.pod_requests import MAX_BACKOFF_US

INITIAL_BACKOFF_US: Final = SECOND // 2
"""The backoff after a conflict or a lost answer. It doubles with each further failure."""
RELEASE_RETRY_US: Final = 30 * SECOND

_KINDS: Final = (PERSISTENT_VOLUME.name, PERSISTENT_VOLUME_CLAIM.name, RESOURCE_CLAIM.name)
_log = logging.getLogger(__name__)


@dataclass
class _WriteSequence:
    """The API writes to one claim or volume. `serves` has the Pods that need them; empty for an undo."""

    serves: frozenset[tuple[str, int | None]]
    body: bytes
    """The object in the State when the writes began."""
    steps: claim_writes.WriteSteps
    deallocates: bool = False
    """Whether a decision has asked for this undo."""
    answer: Future[ServerAnswer] | None = None
    ended: int | None = None
    failure: claim_writes.WriteFailed | None = None
    pause_us: int = INITIAL_BACKOFF_US

    def send_next_requests(self, turn_context: TurnContext) -> None:
        try:
            if self.answer is None:
                self.answer = turn_context.requests.send(next(self.steps))
            while self.answer.done():
                self.answer = turn_context.requests.send(self.steps.send(self.answer.result()))
        except StopIteration:
            self.ended = turn_context.now
        except claim_writes.WriteFailed as failure:
            self.ended, self.failure = turn_context.now, failure

    @property
    def should_retry(self) -> bool:
        return self.failure is not None and self.failure.may_pass


class ClaimActuator:
    """The Actuator for volumes and devices.

    The Binder calls its `claim_readiness_of` for each assumed Pod.
    """

    def __init__(self, timeout_us: int = BIND_TIMEOUT_US) -> None:
        self._timeout_us = timeout_us
        self._since = 0
        """When this replica began to lead. The time without a leader does not count against a Pod."""
        self._open: set[Target] = set()
        self._sequences: dict[Target, _WriteSequence] = {}
        self._contested: tuple[int, set[DeviceId]] = (-1, set())

    def claim_readiness_of(self, turn_context: TurnContext, pod: Pod) -> Readiness:
        """Return whether the volumes and devices of the assumed `pod` are ready. It never blocks."""
        state = turn_context.cluster.state
        if (
            pod.spec.volumes is None
            and not pod.spec.entries
            and not state.requests_served_by_devices(pod.spec)
        ):
            return ClaimsReady()
        if (reason := self._claim_failure_reason(state, pod)) is not None:
            return ClaimsFailed(reason)
        unready = find_binding_blocker(state, pod)
        awaited = None if unready is None else unready.waits_for
        for kind, key in claims_and_volumes_of_pod(state, pod):
            if not self._is_allocation_written(state, (kind, key), pod):
                sequence = self._sequences.get((kind, key))
                cause = f" ({sequence.failure})" if sequence and sequence.failure else ""
                awaited = f"the API server to show what was chosen for {kind} {key}{cause}"
        if awaited is None:
            return ClaimsReady()
        if turn_context.now < max(pod.assumed or 0, self._since or turn_context.now) + self._timeout_us:
            return ClaimsAwaited()
        return ClaimsFailed(f"{'timed out' if unready is None else unready.error}: waited for {awaited}")

    def reconcile_once(self, turn_context: TurnContext) -> Sequence[ev.Payload]:
        state = turn_context.cluster.state
        # 1. Collect the objects that may need work: all at first, and later those that events have changed.
        if turn_context.is_first or not self._since:
            self._since = turn_context.now
            self._open.update((kind, key) for kind in _KINDS for key in state.other_objects.get(kind, ()))
        self._open.update(
            filter(None, (_claim_or_volume_changed_by(event.payload) for event in turn_context.events))
        )
        for sequence in self._sequences.values():
            if sequence.ended is None:
                sequence.send_next_requests(turn_context)
        # 2. Find the assumed Pods that need each object, and the gangs that cannot be bound anyway.
        users: dict[Target, list[Pod]] = {}
        refused = set()
        for pod in assumed_pods(state) if state.claims.any_pod_uses_claims or state.devices.claims else ():
            if targets := set(claims_and_volumes_of_pod(state, pod)):
                for target in targets:
                    users.setdefault(target, []).append(pod)
                if self._claim_failure_reason(state, pod) is not None:
                    refused.add(state.entity_name(pod))
        self._open.update(users)
        unwanted = {
            each.payload.claim for each in turn_context.events if type(each.payload) is ev.DevicesDeallocated
        }
        # 3. For each object without writes in progress, write the choice, or undo it if no Pod needs it.
        facts: list[ev.Payload] = []
        for target in sorted(self._open):
            if self._is_writing_or_in_backoff(target, turn_context.now):
                continue
            if (stored := _stored_object(state, target)) is None:
                self._stop_tracking_object(target)
            elif target not in users:
                facts += self._undo_unused_allocation(
                    turn_context, target, stored, deallocate=target[1] in unwanted
                )
            elif pods := [pod for pod in users[target] if state.entity_name(pod) not in refused]:
                self._write_allocation_if_due(turn_context, target, stored, pods)
        return facts

    def close(self) -> None:
        for sequence in self._sequences.values():
            if sequence.answer is not None:
                sequence.answer.cancel()

    def _claim_failure_reason(self, state: State, pod: Pod) -> str | None:
        if pod.spec.entries and self._contested[0] != state.position:
            self._contested = state.position, doubly_allocated_devices(state)
        if (reason := unwritable_claims_reason(state, pod, self._contested[1])) is not None:
            return reason
        for target in claims_and_volumes_of_pod(state, pod):
            if (
                (sequence := self._find_finished_writes_for_pod(target, pod))
                and sequence.failure
                and not sequence.should_retry
            ):
                return str(sequence.failure)
        found = find_binding_blocker(state, pod)
        return found.error if found is not None and found.waits_for is None else None

    def _find_finished_writes_for_pod(self, target: Target, pod: Pod) -> _WriteSequence | None:
        sequence = self._sequences.get(target)
        is_over = (
            sequence is not None and sequence.ended is not None and (pod.uid, pod.assumed) in sequence.serves
        )
        return sequence if is_over else None

    def _is_allocation_written(self, state: State, target: Target, pod: Pod) -> bool:
        """Whether the API server already has the scheduler's allocation for this claim or volume.

        A ResourceClaim also needs a finished write sequence for `pod`, because the watch may lag behind an
        earlier release of the claim.
        """
        stored = _stored_object(state, target)
        if stored is None or target[0] != RESOURCE_CLAIM.name:
            return stored is None or not stored.observed
        if is_synthetic_claim(state.devices.claims[stored.key], stored.uid):
            return True
        sequence = self._find_finished_writes_for_pod(target, pod)
        if sequence is None or sequence.failure is not None:
            return False
        seen = parse_resource_claim(stored.key, _observed_manifest(stored)).reserved_for
        return not consumer_uids_of(state, pod).isdisjoint(each.uid for each in seen)

    def _is_writing_or_in_backoff(self, target: Target, now: int) -> bool:
        if (sequence := self._sequences.get(target)) is None:
            return False
        return sequence.ended is None or (sequence.should_retry and now < sequence.ended + sequence.pause_us)

    def _write_allocation_if_due(
        self, turn_context: TurnContext, target: Target, stored: StoredObject, pods: Sequence[Pod]
    ) -> None:
        serves = frozenset((pod.uid, pod.assumed) for pod in pods)
        last = self._sequences.get(target)
        is_due = last is None or last.should_retry or not serves <= last.serves
        if (
            is_due
            and (steps := _allocation_write_steps(turn_context.cluster.state, target[0], stored, pods))
            is not None
        ):
            self._start_writes(turn_context, target, _WriteSequence(serves, stored.body, steps))

    def _undo_unused_allocation(
        self, turn_context: TurnContext, target: Target, stored: StoredObject, *, deallocate: bool
    ) -> Iterator[ev.Payload]:
        """Undo an allocation that no assumed Pod needs. `deallocate`: a decision has freed its devices."""
        state, last = turn_context.cluster.state, self._sequences.get(target)
        if target[0] == RESOURCE_CLAIM.name:
            if is_synthetic_claim(state.devices.claims[stored.key], stored.uid):
                yield ev.ResourceClaimDeleted(key=stored.key, uid=stored.uid)
                return
            is_taking_back = last is not None and not last.serves
            deallocate |= last is not None and last.deallocates and last.should_retry
            consumers = _stale_claim_consumer_uids(state, stored)
            if deallocate:
                consumers |= _unplaced_group_uids(state, stored.key)
            if consumers or deallocate or (last and is_taking_back and last.should_retry):
                if (
                    last is None
                    or not is_taking_back
                    or _should_resend_claim_release(last, stored, turn_context.now)
                ):
                    if last and is_taking_back and last.failure and not last.should_retry:
                        _log.warning("devices were not given back: %s", last.failure)
                    steps = claim_writes.unreserve_claim(stored.key, stored.uid, consumers)
                    sequence = _WriteSequence(frozenset(), stored.body, steps, deallocates=deallocate)
                    self._start_writes(turn_context, target, sequence)
                    return
                if not stored.observed:
                    return  # the watch will show it
        if stored.observed:
            fields: dict[str, Any] = {"key": stored.key, "object": msgspec.Raw(stored.observed)}
            yield ev.PAYLOADS[f"{target[0]}Updated"](**fields)
        else:
            self._stop_tracking_object(target)

    def _start_writes(self, turn_context: TurnContext, target: Target, sequence: _WriteSequence) -> None:
        if (last := self._sequences.get(target)) is not None and last.should_retry:
            sequence.pause_us = min(2 * last.pause_us, MAX_BACKOFF_US)
        self._sequences[target] = sequence
        sequence.send_next_requests(turn_context)

    def _stop_tracking_object(self, target: Target) -> None:
        self._open.discard(target)
        self._sequences.pop(target, None)


def _stored_object(state: State, target: Target) -> StoredObject | None:
    return state.other_objects.get(target[0], {}).get(target[1])


def _observed_manifest(stored: StoredObject) -> Json:
    return msgspec.json.decode(stored.observed or stored.body, type=dict[str, Any])


def _should_resend_claim_release(sequence: _WriteSequence, stored: StoredObject, now: int) -> bool:
    return (
        sequence.should_retry
        or sequence.body != stored.body
        or now >= (sequence.ended or 0) + RELEASE_RETRY_US
    )


def _claim_or_volume_changed_by(payload: ev.Payload) -> Target | None:
    match payload:
        case ev.VolumeChosen(claim=claim, volume=volume):
            return (PERSISTENT_VOLUME.name, volume) if volume else (PERSISTENT_VOLUME_CLAIM.name, claim)
        case ev.DevicesAllocated() | ev.ClaimReserved() | ev.DevicesDeallocated():
            return RESOURCE_CLAIM.name, payload.claim
        case ev.ResourceClaimAdded() | ev.ResourceClaimUpdated():
            return RESOURCE_CLAIM.name, payload.key
        case _:
            return None


def _allocation_write_steps(
    state: State, kind: str, stored: StoredObject, pods: Sequence[Pod]
) -> claim_writes.WriteSteps | None:
    if kind == RESOURCE_CLAIM.name:
        claim = state.devices.claims[stored.key]
        uids = {uid for pod in pods for uid in consumer_uids_of(state, pod)}
        if not (users := [each for each in claim.reserved_for if each.uid in uids]):
            return None
        is_new = parse_resource_claim(stored.key, _observed_manifest(stored)).allocation is None
        return claim_writes.reserve_claim(claim, stored.uid, users, is_new=is_new)
    if not stored.observed:
        return None
    if kind == PERSISTENT_VOLUME.name:
        wanted = state.volumes.claims[str(state.volumes.volumes[stored.key].claim)]
        return claim_writes.prebind_volume(stored.key, stored.uid, wanted)
    return claim_writes.annotate_selected_node(
        stored.key, stored.uid, str(state.volumes.claims[stored.key].selected_node)
    )


def _stale_claim_consumer_uids(state: State, stored: StoredObject) -> set[str]:
    """The uids of a claim's consumers that are ganger's pending Pods, or that were never observed."""
    consumers, namespace = state.devices.claims[stored.key].reserved_for, stored.key.partition("/")[0]
    seen = (
        parse_resource_claim(stored.key, _observed_manifest(stored)).reserved_for
        if stored.observed
        else consumers
    )
    uids = set()
    for each in consumers:
        pod = state.pods.get(f"{namespace}/{each.name}") if each.resource == POD.plural else None
        if pod is None or pod.uid != each.uid or pod.deletion is not None:
            if each not in seen:
                uids.add(each.uid)
        elif state.stage_of(pod) is PodStage.PENDING:
            uids.add(each.uid)
    return uids


def _unplaced_group_uids(state: State, claim: str) -> set[str]:
    """The uids of a claim's consumers that are PodGroups of which no member has a node."""
    namespace = claim.partition("/")[0]
    return {
        each.uid
        for each in state.devices.claims[claim].reserved_for
        if each.resource == POD_GROUP.plural and not state.members_of(f"{namespace}/{each.name}").bound
    }
