"""Frees the devices of ResourceClaims that are no longer used, and deletes claims with their owners.

Source: kube-controller-manager 1.37, resourceclaim and the garbage collector.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.devices.resource_claims import (
    DELETE_PROTECTION,
    ClaimConsumer,
    ClaimOwner,
    ResourceClaimFacts,
)
from ganger.domain.kube.kinds import POD, POD_GROUP, RESOURCE_CLAIM
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.worker.batch import Batch
from ganger.worker.controllers.claims_from_templates import is_done_with_devices
from ganger.worker.controllers.controller import Controller, Dependents, existing_manifest
from ganger.worker.object_views import record_of

_CONSUMER_KINDS: Final = {("", "pods"): POD.name, ("scheduling.k8s.io", "podgroups"): POD_GROUP.name}
"""The consumers that it follows, by API group and resource. Others never release a claim."""


class ClaimRelease(Controller):
    """A controller that releases ResourceClaims which no Pod or PodGroup needs any more."""

    def __init__(self) -> None:
        self._dependents = Dependents()
        self._unread: set[ClaimOwner] = set()
        """Users of claims that the log of an observed cluster does not have. They may well exist."""
        self._deferred: dict[str, int] = {}
        """Claims that wait for the attempt of a preemptor, and since which position."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.devices.claims)

    def initial_keys(self, state: State) -> Iterable[str]:
        for claim in state.devices.claims.values() if state.observed is not None else ():
            users = filter(None, (claim.owner, *map(_consumer_as_owner, claim.reserved_for)))
            self._unread.update(user for user in users if _find_consumer_record(state, claim, user) is None)
        return sorted(state.devices.claims)

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterator[str]:
        yield from self._deferred
        if isinstance(payload, ev.ResourceClaimAdded | ev.ResourceClaimUpdated | ev.ResourceClaimDeleted):
            yield payload.key
        elif isinstance(payload, ev.ClaimReserved | ev.DevicesDeallocated):
            yield payload.claim
        else:
            yield from self._dependents.keys_affected_by(payload)

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        self._dependents.forget(key)
        claim, since = state.devices.claims.get(key), self._deferred.pop(key, state.position)
        if claim is None:
            return
        left = [
            each
            for each in claim.reserved_for
            if self._still_needs_claim(state, claim, _consumer_as_owner(each))
        ]
        if claim.reserved_for and not left and _awaits_preemptor_attempt(state, claim, since):
            self._deferred[key] = since
            return
        if len(left) < len(claim.reserved_for) or (claim.deleting and not left):
            batch.replace_without_admission(
                RESOURCE_CLAIM, key, with_consumers(existing_manifest(batch, RESOURCE_CLAIM, key), left)
            )
        if (
            claim.owner is not None
            and not claim.deleting
            and not self._still_needs_claim(state, claim, claim.owner)
        ):
            batch.delete(RESOURCE_CLAIM, key)

    def _still_needs_claim(self, state: State, claim: ResourceClaimFacts, user: ClaimOwner) -> bool:
        """Return True if the Pod or group may still need the claim, and watch it for changes."""
        if user.kind not in _CONSUMER_KINDS.values() or user in self._unread:
            return True
        self._dependents.add(claim.key, user.kind, _consumer_key(claim, user))
        record = _find_consumer_record(state, claim, user)
        return record is not None and not is_done_with_devices(record)


def _awaits_preemptor_attempt(state: State, claim: ResourceClaimFacts, since: int) -> bool:
    """Return True if a single preemptor Pod, nominated to the claim's node, is yet to be retried.

    kube-scheduler retries it as soon as its victim is deleted, before this controller frees the devices, so
    that attempt cannot get them. Groups are retried later, by a timer. `since` is a log position.
    """
    for pod in map(state.pods.__getitem__, state.nominated):
        entity = state.entity_of(pod) if pod.group is None and state.has_claims([pod]) else None
        if entity is None or entity.gate is not None or entity.snapshot >= since:
            continue
        node = state.nodes.facts(pod.nominated) if pod.nominated in state.node_records else None
        if node is not None and claim.is_available_on(node) and state.queue.is_woken(entity):
            return True
    return False


def _consumer_as_owner(consumer: ClaimConsumer) -> ClaimOwner:
    return ClaimOwner(
        _CONSUMER_KINDS.get((consumer.api_group, consumer.resource), ""), consumer.name, consumer.uid
    )


def _consumer_key(claim: ResourceClaimFacts, user: ClaimOwner) -> str:
    return f"{claim.key.partition('/')[0]}/{user.name}"


def _find_consumer_record(state: State, claim: ResourceClaimFacts, user: ClaimOwner) -> Pod | Group | None:
    record = record_of(state, user.kind, _consumer_key(claim, user))
    return record if isinstance(record, Pod | Group) and record.uid == user.uid else None


def with_consumers(claim: Mapping[str, Any], consumers: Sequence[ClaimConsumer]) -> dict[str, Any]:
    """Return the claim with `reservedFor` replaced. If empty, its finalizer and devices are removed.

    A claim without the finalizer was not allocated by a scheduler. It retains its devices, as in Kubernetes.
    """
    metadata = dict(claim["metadata"])
    status = {name: value for name, value in claim.get("status", {}).items() if name != "reservedFor"}
    if consumers:
        status["reservedFor"] = msgspec.to_builtins(consumers)
    elif DELETE_PROTECTION in metadata.get("finalizers", ()):
        status = {}
        if others := [each for each in metadata.pop("finalizers") if each != DELETE_PROTECTION]:
            metadata["finalizers"] = others
    return {**claim, "metadata": metadata, "status": status}
