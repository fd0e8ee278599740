"""The GPU use of a simulation: the part of the allocatable GPU time that Pods on nodes have.

As in a report, the period lasts from the first event to the last.
"""

from ganger.domain.gpus.cards import Gpus
from ganger.domain.gpus.counts import GpuCounts
from ganger.domain.state.state import State


class GpuUse:
    """Must be told of each change of a node, and of each Pod that gets or leaves a node."""

    def __init__(self, state: State) -> None:
        self._state, self._counts = state, GpuCounts(state)
        self._of_nodes: dict[str, Gpus] = {}
        self._of_pods: dict[str, Gpus] = {}
        # GPUs that come at the time t add (end - t) each. So it is enough to sum up their products with t.
        self._allocated = self._allocatable = 0

    def node_changed(self, name: str, at: int) -> None:
        self._counts.forget((name,))
        gpus = self._counts.of_node(name).total
        self._allocatable -= (gpus - self._of_nodes.get(name, 0)) * at
        self._of_nodes[name] = gpus

    def pod_came(self, key: str, at: int) -> None:
        self._of_pods[key] = gpus = self._counts.of_pod(self._state.pods[key]).own
        self._allocated -= gpus * at

    def pod_left(self, key: str, at: int) -> bool:
        """False if the Pod had no node."""
        if (gpus := self._of_pods.pop(key, None)) is not None:
            self._allocated += gpus * at
        return gpus is not None

    def until(self, end: int) -> tuple[int, int]:
        """The allocated and the allocatable GPU time."""
        return (
            self._allocated + sum(self._of_pods.values()) * end,
            self._allocatable + sum(self._of_nodes.values()) * end,
        )
