"""The Pods on each node. Only the policy `gpu` asks, so a State makes this index when it is first needed."""

from collections.abc import Hashable, Iterable
from typing import Any

from ganger.domain.state.objects import Pod


class Residents:
    """The keys of the Pods that are on nodes and have not ended. A node need not exist."""

    def __init__(self, pods: Iterable[Pod]) -> None:
        self._keys: dict[str, dict[str, None]] = {}
        self._derived: dict[str, dict[Hashable, Any]] = {}
        for pod in pods:
            if pod.node is not None and not pod.terminal:
                self.add(pod.node, pod.key)

    def on(self, node: str) -> Iterable[str]:
        """In no certain order."""
        return self._keys.get(node, ())

    def derived_from(self, node: str) -> dict[Hashable, Any]:
        """A cache for what follows from the Pods on `node`. It is emptied when one of them changes."""
        return self._derived.setdefault(node, {})

    def add(self, node: str, key: str) -> None:
        """Also to be called when a Pod that is there has started."""
        self._keys.setdefault(node, {})[key] = None
        self._derived.pop(node, None)

    def remove(self, node: str, key: str) -> None:
        del self._keys[node][key]
        self._derived.pop(node, None)
