"""The Pods on each node. A State makes this index when it is first needed."""

from collections.abc import Hashable, Iterable
from typing import Any

from ganger.domain.state.objects import Pod

_CACHES = 12


class Residents:
    """The keys of the Pods that are on nodes and have not ended. A node need not exist."""

    def __init__(self, pods: Iterable[Pod]) -> None:
        self._keys: dict[str, dict[str, None]] = {}
        self._derived: dict[Hashable, tuple[dict[str, Any], set[str]]] = {}
        for pod in pods:
            if pod.node is not None and not pod.terminal:
                self.add(pod.node, pod.key)

    def on(self, node: str) -> Iterable[str]:
        """The keys of the Pods on `node`, in no fixed order."""
        return self._keys.get(node, ())

    def derived(self, about: Hashable) -> tuple[dict[str, Any], set[str]]:
        """The caller's cache under the key `about`, and a set that collects the nodes on which Pods change.

        Only the most recently used caches are kept.
        """
        self._derived[about] = found = self._derived.pop(about, ({}, set()))
        if len(self._derived) > _CACHES:
            del self._derived[next(iter(self._derived))]
        return found

    def add(self, node: str, key: str) -> None:
        self._keys.setdefault(node, {})[key] = None
        self.note(node)

    def remove(self, node: str, key: str) -> None:
        del self._keys[node][key]
        self.note(node)

    def note(self, node: str) -> None:
        """Tell the caches that a Pod on `node` has changed."""
        for _, changed in self._derived.values():
            changed.add(node)
