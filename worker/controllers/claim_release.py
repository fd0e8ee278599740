"""Frees the devices of ResourceClaims that are no longer used, and deletes claims with their owners.

Source: kube-controller-manager 1.37, resourceclaim and the garbage collector.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec

from ganger.domain.devices.resource_claims import (
    DELETE_PROTECTION,
    ClaimConsumer,
    ClaimOwner,
    ResourceClaimFacts,
)
from ganger.domain.kube.kinds import POD, POD_GROUP, RESOURCE_CLAIM
from ganger.domain.log import events as ev
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.worker.batch import Batch
from ganger.worker.controllers.claims_from_templates import is_done
from ganger.worker.controllers.controller import Controller, Dependents
from ganger.worker.object_views import record_of

_KINDS: Final = {("", "pods"): POD.name, ("scheduling.k8s.io", "podgroups"): POD_GROUP.name}
"""The consumers that it follows, by API group and resource. Others keep a claim for ever."""


class ClaimRelease(Controller):
    """Its keys are those of ResourceClaims."""

    def __init__(self) -> None:
        self._dependents = Dependents()
        self._unread: set[ClaimOwner] = set()
        """Users of claims that the log of an observed cluster does not have. They may well exist."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(state.devices.claims)

    def start(self, state: State) -> Iterable[str]:
        for claim in state.devices.claims.values() if state.observed is not None else ():
            users = filter(None, (claim.owner, *map(_as_user, claim.reserved_for)))
            self._unread.update(user for user in users if _record(state, claim, user) is None)
        return sorted(state.devices.claims)

    def concerned(self, state: State, payload: ev.Payload) -> Iterator[str]:
        if isinstance(payload, ev.ResourceClaimAdded | ev.ResourceClaimUpdated | ev.ResourceClaimDeleted):
            yield payload.key
        elif isinstance(payload, ev.ClaimReserved | ev.DevicesDeallocated):
            yield payload.claim
        else:
            yield from self._dependents.of(payload)

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        self._dependents.forget(key)
        claim = state.devices.claims.get(key)
        if claim is None:
            return
        left = [each for each in claim.reserved_for if self._stays(state, claim, _as_user(each))]
        if len(left) < len(claim.reserved_for) or (claim.deleting and not left):
            stored = batch.get(RESOURCE_CLAIM.name, key)
            assert stored is not None
            batch.overwrite(RESOURCE_CLAIM, key, _reserved_for(stored, left))
        if claim.owner is not None and not claim.deleting and not self._stays(state, claim, claim.owner):
            batch.delete(RESOURCE_CLAIM, key)

    def _stays(self, state: State, claim: ResourceClaimFacts, user: ClaimOwner) -> bool:
        """Whether `user` may still need `claim`, which is looked at again when `user` changes."""
        if user.kind not in _KINDS.values() or user in self._unread:
            return True
        self._dependents.add(claim.key, user.kind, _key_of(claim, user))
        record = _record(state, claim, user)
        return record is not None and not is_done(record)


def _as_user(consumer: ClaimConsumer) -> ClaimOwner:
    return ClaimOwner(_KINDS.get((consumer.api_group, consumer.resource), ""), consumer.name, consumer.uid)


def _key_of(claim: ResourceClaimFacts, user: ClaimOwner) -> str:
    return f"{claim.key.partition('/')[0]}/{user.name}"


def _record(state: State, claim: ResourceClaimFacts, user: ClaimOwner) -> Pod | Group | None:
    record = record_of(state, user.kind, _key_of(claim, user))
    return record if isinstance(record, Pod | Group) and record.uid == user.uid else None


def _reserved_for(claim: Mapping[str, Any], consumers: Sequence[ClaimConsumer]) -> dict[str, Any]:
    """`claim` with these consumers. With none, it loses its protection and its devices.

    A claim without the finalizer was not allocated by a scheduler. It keeps its devices, as in Kubernetes.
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
