"""The deletion of a Namespace in a simulated cluster: its objects are deleted, and then it goes itself.

Source: Kubernetes 1.37, pkg/controller/namespace.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from ganger.domain import events as ev
from ganger.domain.kube.kinds import KINDS, NAMESPACE, POD, POD_GROUP, Kind
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Group, NodeRecord
from ganger.domain.state.gating import is_simulated_labelled_gang
from ganger.domain.state.state import State
from ganger.worker.batch import NAMESPACE_FINALIZER, Batch
from ganger.worker.controllers.controller import Controller, existing_manifest
from ganger.worker.object_views import records_of

DELAY: Final = 2 * SECOND
"""Lets `kubectl delete -f` still find the objects that follow the Namespace in a file."""

_PODS_FIRST: Final = (POD, *(kind for kind in KINDS if kind.namespaced and kind is not POD))


def next_emptying_time(state: State) -> int | None:
    """Return when the objects of a terminating Namespace are deleted next; None if none is left to delete."""
    due = (at + DELAY for name, at in _terminating(state).items() if any(_objects_to_delete(state, name)))
    return min(due, default=None)


def empty_due_namespaces(state: State, batch: Batch) -> None:
    """Delete the objects of terminating Namespaces as a user would, with grace periods and finalizers."""
    for name, at in _terminating(state).items():
        for kind, key in _objects_to_delete(state, name) if at + DELAY <= batch.now else ():
            if kind is POD_GROUP and batch.is_labelled_gang(key):  # it has no Pod to go with
                batch.remove(kind, key)
            elif batch.get(kind.name, key) is not None:  # a group can go with its Workload
                batch.delete(kind, key)


class NamespaceRelease(Controller):
    """A controller that removes the finalizer of a terminating Namespace once it is empty."""

    @staticmethod
    def is_needed(state: State) -> bool:
        return bool(_terminating(state))

    def initial_keys(self, state: State) -> Iterable[str]:
        return _terminating(state)

    def keys_for_event(self, state: State, payload: ev.Payload) -> Iterable[str]:
        if isinstance(payload, ev.Deleted | ev.PodDeleted | ev.NamespaceUpdated):
            return (payload.key.partition("/")[0],)
        return ()

    def reconcile(self, state: State, batch: Batch, key: str) -> None:
        if batch.is_terminating_namespace(key) and not batch.has_objects_in(key):
            manifest = existing_manifest(batch, NAMESPACE, key)
            finalizers = manifest["metadata"].get("finalizers") or ()
            left = [each for each in finalizers if each != NAMESPACE_FINALIZER]
            metadata = {**manifest["metadata"], "finalizers": left}
            batch.replace_without_admission(NAMESPACE, key, {**manifest, "metadata": metadata})


def _terminating(state: State) -> dict[str, int]:
    """Return when each terminating Namespace was deleted. A real cluster empties its Namespaces itself."""
    namespaces = state.other_objects.get(NAMESPACE.name)
    if not namespaces or state.observed is not None:
        return {}
    return {name: each.deletion.at for name, each in namespaces.items() if each.deletion is not None}


def _objects_to_delete(state: State, namespace: str) -> Iterator[tuple[Kind, str]]:
    """Yield the objects that do not terminate yet, except labelled gangs, which go with their last Pod."""
    prefix = f"{namespace}/"
    for kind in _PODS_FIRST:
        for key, record in records_of(state, kind.name).items():
            if not key.startswith(prefix) or isinstance(record, NodeRecord) or record.deletion is not None:
                continue
            if not (isinstance(record, Group) and is_simulated_labelled_gang(state, record)):
                yield kind, key
