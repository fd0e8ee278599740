"""The nodes in a run: they come, change and go as recorded, with their daemons.

A run puts jobs on other nodes than the real scheduler did. Three rules prevent that from changing the result:

- A change happens to the twin that is about as busy as the recorded node was. So an idle node is cordoned
  where an idle node was cordoned. The two nodes then exchange their futures.
- A node that is deleted takes no more Pods, and goes when its Pods have ended. A Pod that died with its node
  has that in its run time already.
- Nodes come back at the end for jobs that are left over, as an autoscaler would bring them back.
"""

from collections.abc import Callable, Sequence

import msgspec

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.plan.load import Load, LoadNode, NodeChange
from ganger.plan.node_pool import any_pod_selects_node_name, nodes_differ_only_in_name, rename_node_manifest
from ganger.plan.repeated_refusals import UnloggedCluster
from ganger.plan.run_objects import pod_deleted_event


class ChangingNodes:
    """Replays recorded node changes in a simulation. `daemon` builds the event for a DaemonSet Pod."""

    def __init__(
        self,
        load: Load,
        nodes: Sequence[LoadNode],
        cluster: UnloggedCluster,
        daemon: Callable[[int, str, int], ev.PodAdded],
    ) -> None:
        self._nodes, self._cluster, self._daemon = nodes, cluster, daemon
        self._names = [node.name for node in nodes]
        """The name in the run of each of `nodes`. Twins exchange theirs."""
        self._manifests: dict[str, bytes] = {}
        """Of the nodes that are there and not leaving, by their names in the run."""
        self._leaving: dict[str, None] = {}
        self._daemons: dict[str, list[str]] = {}
        changes = [(number, change) for number, node in enumerate(nodes) for change in node.history]
        self._changes = sorted(changes, key=lambda each: each[1].at_us)[::-1]
        self._may_exchange = bool(changes) and not any_pod_selects_node_name(load)
        self.can_come_back = bool(changes)
        for number, node in enumerate(nodes):
            if not node.history or not node.history[0].at_us:
                self._apply_node_manifest(number, node.history[0].manifest if node.history else node.manifest)
        while self._changes and not self._changes[-1][1].at_us:
            self._changes.pop()

    def next_change_time(self) -> int | None:
        return self._changes[-1][1].at_us if self._changes else None

    def apply_due_changes(self, now: int) -> None:
        while self._changes and self._changes[-1][1].at_us <= now:
            number, change = self._changes.pop()
            if self._may_exchange and self._names[number] in self._manifests:
                self._swap_with_equally_busy_node(number, change)
            self._apply_node_manifest(number, change.manifest)

    def delete_drained_nodes(self) -> None:
        pods = self._cluster.state.pods
        for name in list(self._leaving):
            daemons = [pods[key] for key in self._daemons[name] if key in pods]
            if self._count_pods_on(name) <= sum(not pod.terminal for pod in daemons):
                del self._leaving[name], self._daemons[name]
                uid = self._cluster.state.node_records[name].uid
                self._cluster.append([*map(pod_deleted_event, daemons), ev.NodeDeleted(key=name, uid=uid)])

    def restore_all_nodes(self) -> None:
        self.can_come_back = False
        for number, node in enumerate(self._nodes):
            if node.history:
                self._apply_node_manifest(number, node.manifest)

    def _swap_with_equally_busy_node(self, number: int, change: NodeChange) -> None:
        names, facts = self._names, self._cluster.state.nodes.facts
        best, least = number, abs(self._count_pods_on(names[number]) - change.pods)
        for other, name in enumerate(names if least else ()):
            distance = abs(self._count_pods_on(name) - change.pods) if name in self._manifests else least
            if distance < least and nodes_differ_only_in_name(facts(name), facts(names[number])):
                best, least = other, distance
        names[number], names[best] = names[best], names[number]

    def _count_pods_on(self, name: str) -> int:
        return sum(self._cluster.state.nodes.pods(name).values())

    def _apply_node_manifest(self, number: int, manifest: bytes | None) -> None:
        """Add or update a node. Without a `manifest`, cordon it, to be deleted once it is drained."""
        node, name = self._nodes[number], self._names[number]
        if manifest is None:
            whole = msgspec.json.decode(self._manifests.pop(name))
            manifest = canonical_json({**whole, "spec": {**(whole.get("spec") or {}), "unschedulable": True}})
            self._leaving[name] = None
        else:
            self._manifests[name] = manifest = (
                manifest if name == node.name else rename_node_manifest(manifest, name)
            )
            self._leaving.pop(name, None)
        if name in self._daemons:
            self._cluster.append([ev.NodeUpdated(key=name, object=msgspec.Raw(manifest))])
        else:
            daemons = [self._daemon(template, name, self._cluster.clock.now()) for template in node.daemons]
            self._daemons[name] = [each.key for each in daemons]
            self._cluster.append([ev.NodeAdded(key=name, object=msgspec.Raw(manifest)), *daemons])
