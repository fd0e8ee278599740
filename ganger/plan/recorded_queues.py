"""Kueue's queues in a log, and the labels of namespaces, which queues select."""

from typing import Any, Final

from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.log import events as ev
from ganger.domain.log.envelope import canonical
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import moment
from ganger.domain.workloads.read_kinds.kueue import CLUSTER_QUEUE, KUEUE_KINDS, KUEUE_WORKLOAD
from ganger.plan.load import QueueChange

_KINDS: Final = {each.name: each.kind.name for each in KUEUE_KINDS if each is not KUEUE_WORKLOAD}


class RecordedQueues:
    """Follows `state` from now on. Kueue can add the `node_labels` to the selector of a Pod."""

    def __init__(self, state: State) -> None:
        self.node_labels: set[str] = set()
        self.fair_sharing = self.has_queues = False
        self._state = state
        self._changes: list[tuple[int, QueueChange]] = []
        """With each change, the creation of its object if the log sees that for the first time."""
        self._last: dict[tuple[str, str], bytes | None] = {}
        for kind in _KINDS:
            for key in sorted(state.read_objects.get(kind, ())):
                self._object(kind, key)
        for name in sorted(state.other_objects.get(NAMESPACE.name, ())):
            self._namespace(name)

    def see(self, payload: ev.Payload) -> None:
        match payload:
            case ev.ObjectObserved(kind=kind) | ev.ObjectGone(kind=kind) if kind in _KINDS:
                self._object(kind, payload.key)
            case ev.NamespaceAdded() | ev.NamespaceUpdated():
                self._namespace(payload.key)
            case _:
                pass

    def changes(self, begin: int) -> tuple[QueueChange, ...]:
        """An object that is older than `begin` counts from then, even if a list brought it later."""
        dated = (
            QueueChange(begin if created <= begin else each.at_us, each.kind, each.key, each.manifest)
            for created, each in self._changes
        )
        return tuple(sorted(dated, key=lambda each: each.at_us)) if self.has_queues else ()

    def _object(self, kind: str, key: str) -> None:
        if (found := self._state.read_objects[kind].get(key)) is None:
            self._note(_KINDS[kind], key, None, self._state.at)
            return
        manifest = found.manifest
        spec, status, metadata = manifest.get("spec", {}), manifest.pop("status", {}), manifest["metadata"]
        self.has_queues |= kind == CLUSTER_QUEUE.name
        self.fair_sharing |= "fairSharing" in status
        self.node_labels.update(
            spec.get("nodeLabels", ()), (x.get("nodeLabel") for x in spec.get("levels", ()))
        )
        manifest["metadata"] = {name: metadata[name] for name in ("name", "namespace") if name in metadata}
        self._note(_KINDS[kind], key, manifest, moment(metadata.get("creationTimestamp"), 0))

    def _namespace(self, name: str) -> None:
        labels = {
            **self._state.nodes.pods_on_nodes.namespaces.get(name, {}),
            "kubernetes.io/metadata.name": name,
        }
        self._note(NAMESPACE.name, name, {"metadata": {"name": name, "labels": labels}}, 0)

    def _note(self, kind: str, key: str, manifest: dict[str, Any] | None, created: int) -> None:
        body, at = None if manifest is None else canonical(manifest), self._state.at
        if body != self._last.get((kind, key)):
            self._changes.append(
                (at if (kind, key) in self._last else created, QueueChange(at, kind, key, body))
            )
            self._last[kind, key] = body
