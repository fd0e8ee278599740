"""The interface of a simulated controller.

A controller is level-triggered, like those of Kubernetes. An event only says which objects to look at. What
to write follows from the State alone, so a controller that starts anew does what the old one had left.

Controllers write ordinary events, after the kubelet and before the scheduler. So a replay needs none of them,
and they can change without a new revision of the rules, which they could not as a part of the reducer. A fork
runs its own controllers. None writes to the log of an observed cluster.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from typing import Any, ClassVar
from uuid import NAMESPACE_OID, uuid5

from ganger.domain.events import (
    Added,
    Deleted,
    Payload,
    PodAdded,
    PodDeleted,
    PodUpdated,
    Updated,
    kind_of,
)
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.state import State
from ganger.worker.batch import Batch


class Controller(ABC):
    """Base class of simulated controllers, which reconcile objects from a work queue of string keys."""

    keys_per_batch: ClassVar[int] = 256
    """How many keys share a batch. `Batch.get` shows what earlier ones wrote, but the State does not. So this
    must be 1 if keys compete for something that they look up in the State."""

    @staticmethod
    @abstractmethod
    def is_needed(state: State) -> bool:
        """Return True if the controller can have work in `state`. Called after each batch, so be fast."""

    @abstractmethod
    def initial_keys(self, state: State) -> Iterable[str]:
        """Return all work queue keys to reconcile at startup. Called once, before any event."""

    @abstractmethod
    def keys_for_event(self, state: State, payload: Payload) -> Iterable[str]:
        """Return the keys to reconcile after an event, own writes included. `state` may be newer."""

    @abstractmethod
    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        """Write into `batch` the changes that the key's object needs, if any. It may no longer exist."""


class Dependents:
    """An index from objects to the controller keys that depend on them. `reconcile` fills it."""

    def __init__(self) -> None:
        self._keys: dict[tuple[str, str], set[str]] = {}
        self._objects: dict[str, set[tuple[str, str]]] = {}

    def add(self, key: str, kind: str, other: str) -> None:
        """Record that a work queue key depends on the object `kind`/`other`, which need not exist."""
        self._keys.setdefault((kind, other), set()).add(key)
        self._objects.setdefault(key, set()).add((kind, other))

    def forget(self, key: str) -> None:
        for other in self._objects.pop(key, ()):
            self._keys[other].remove(key)
            if not self._keys[other]:
                del self._keys[other]

    def keys_affected_by(self, payload: Payload) -> list[str]:
        """The keys that depend on the object which `payload` adds, updates or deletes, sorted."""
        if not isinstance(payload, (Added, Updated, Deleted, PodAdded, PodUpdated, PodDeleted)):
            return []
        return sorted(self._keys.get((kind_of(payload), payload.key), ()))


def existing_manifest(batch: Batch, kind: Kind, key: str) -> Mapping[str, Any]:
    """The manifest of an object that the State has, with the changes of `batch`."""
    manifest = batch.get(kind.name, key)
    assert manifest is not None, f"{kind.name} {key} was deleted in this batch"
    return manifest


def derived_uid(owner_uid: str, purpose: str) -> str:
    """Return a deterministic uid for a generated object, from its owner's uid and a purpose."""
    return str(uuid5(NAMESPACE_OID, f"{owner_uid}/{purpose}"))
