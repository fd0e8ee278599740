"""The pending Pods of DaemonSets that another scheduler is to bind, by their nodes.

`ganger schedule` logs a `wait` for its own pending Pods, and for those of DaemonSets. So a Pod of another
scheduler that has a wait belongs to a DaemonSet. Older logs and those of a recorder have none.

If the reducer read the Pod's owner instead, older logs would be decided differently.
"""

from ganger.domain.kube.node_selectors import NODE_NAME_FIELD, Requirement, SelectorTerm
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import Pod


class PendingDaemons:
    """An index that is derived from the Pods. `daemon_nominations.py` fills `nominated` after each event."""

    def __init__(self) -> None:
        self.keys_by_node: dict[str, frozenset[str]] = {}
        """All these Pods, by the node that they require. It need not exist."""
        self.nominated: dict[str, tuple[Pod, ...]] = {}
        """By node, the Pods for which room is left there, as copies that are nominated to it."""
        self.changed_nodes: set[str] = set()
        """The nodes whose entry in `nominated` may be out of date."""

    def add(self, pod: Pod) -> None:
        """Add a pending Pod of another scheduler, if it belongs to a DaemonSet."""
        if pod.wait is not None and (node := required_node_of(pod.spec.shape)) is not None:
            self.keys_by_node[node] = self.keys_by_node.get(node, frozenset()) | {pod.key}
            self.changed_nodes.add(node)

    def remove(self, pod: Pod) -> None:
        if pod.wait is not None and (node := required_node_of(pod.spec.shape)) is not None:
            if others := self.keys_by_node.pop(node) - {pod.key}:
                self.keys_by_node[node] = others
            self.changed_nodes.add(node)

    def mark_node_changed(self, node: str) -> None:
        """Record that a node or the Pods on it have changed."""
        if node in self.keys_by_node:
            self.changed_nodes.add(node)

    def copy(self) -> PendingDaemons:
        other = PendingDaemons()
        other.keys_by_node = self.keys_by_node.copy()
        other.nominated = self.nominated.copy()
        other.changed_nodes = self.changed_nodes.copy()
        return other


def required_node_of(shape: PodShape) -> str | None:
    """Return the only node that a Pod's affinity names, as the DaemonSet controller writes it; else None."""
    match shape.required:
        case (SelectorTerm(fields=(Requirement(key=key, operator="In", values=(node,)),)),):
            return node if key == NODE_NAME_FIELD else None
        case _:
            return None
