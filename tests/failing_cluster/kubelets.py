"""The nodes: their kubelets, their faults, and the taint manager.

A healthy kubelet follows the rules of `ganger.worker.kubelet`: a bound Pod runs at once, and a deleted Pod
ends after its grace period. These kubelets act on the objects of the API server, not on a State.
"""

import enum

from failing_cluster.objects import HOUR, MINUTE, Objects, Pod
from ganger.domain.kube.times import rfc3339
from ganger.testing.manifests import node
from support.api_servers.unreliable_api_server import with_conditions

GPUS_OF_A_NODE = 8
_TOLERATION = 5 * MINUTE
_REJECTED = {
    "reason": "UnexpectedAdmissionError",
    "message": "Pod was rejected: Allocate failed due to nvml: GPU is lost, which is unexpected",
}


class Fault(enum.StrEnum):
    DIES = "is unreachable"
    LOSES_GPUS = "has lost GPUs"
    REJECTS = "rejects Pods"
    HANGS = "does not stop deleted Pods"
    DENIED = "is refused in bindings and dry runs"
    DENIED_LATE = "is refused in bindings, but not in dry runs"
    REFILLED = "is kept full by another scheduler"


class Kubelets:
    def __init__(self, objects: Objects, count: int) -> None:
        self._objects, self._server = objects, objects.server
        self.names = [f"n{number}" for number in range(count)]
        self.faults: dict[str, Fault] = {}
        self.changed_at = dict.fromkeys(self.names, objects.now)
        """When each node last broke or was repaired."""
        self._suspect_until = dict.fromkeys(self.names, 0)
        for name in self.names:
            self._server.put(node(name, gpu=GPUS_OF_A_NODE))

    def healthy(self) -> list[str]:
        """The nodes that ganger must use. A node that has lost GPUs is healthy with the remaining GPUs."""
        return [
            name
            for name in self.names
            if self.faults.get(name) in (None, Fault.LOSES_GPUS)
            and self._suspect_until[name] <= self._objects.now
        ]

    def works(self, pod: Pod) -> bool:
        return pod.phase == "Running" and pod.grace_end is None and self.faults.get(pod.node) != Fault.DIES

    def break_node(self, name: str, fault: Fault) -> None:
        self.faults[name], self.changed_at[name] = fault, self._objects.now
        if fault == Fault.DIES:
            unreachable = {"key": "node.kubernetes.io/unreachable", "timeAdded": rfc3339(self._objects.now)}
            taints = [unreachable | {"effect": effect} for effect in ("NoSchedule", "NoExecute")]
            self._server.edit("Node", name, "spec", taints=taints)
        elif fault == Fault.LOSES_GPUS:
            self._server.put(node(name, gpu=GPUS_OF_A_NODE - 2))
        elif fault == Fault.DENIED:
            self._server.denied_nodes.add(name)
        elif fault == Fault.DENIED_LATE:
            self._server.nodes_denied_late.add(name)

    def repair(self, name: str) -> None:
        now = self._objects.now
        # No object shows the repair of such a node, and ganger tries the node after pauses that double.
        if self.faults.pop(name) in (Fault.REJECTS, Fault.DENIED, Fault.DENIED_LATE):
            until = now + (now - self.changed_at[name]) + HOUR
            self._suspect_until[name] = max(self._suspect_until[name], until)
        self.changed_at[name] = now
        self._server.denied_nodes.discard(name)
        self._server.nodes_denied_late.discard(name)
        self._server.put(node(name, gpu=GPUS_OF_A_NODE))

    def act(self) -> None:
        now = self._objects.now
        for pod in self._objects.on_nodes():
            if (due := self._due(pod)) is None or now < due:
                continue
            fault = self.faults.get(pod.node)
            if fault == Fault.DIES:
                self._evict_for_taint(pod)
            elif pod.grace_end is not None:
                self._server.edit("Pod", pod.key, "status", phase="Failed")
                self._server.remove("Pod", pod.key)
            elif fault == Fault.REJECTS:
                self._server.edit(
                    "Pod", pod.key, "status", phase="Failed", startTime=rfc3339(now), **_REJECTED
                )
            else:
                self._server.edit("Pod", pod.key, "status", phase="Running", startTime=rfc3339(now))

    def times(self) -> list[int | None]:
        return [self._due(pod) for pod in self._objects.on_nodes()]

    def _due(self, pod: Pod) -> int | None:
        """When `pod` next changes on its node; None if it does not."""
        fault = self.faults.get(pod.node)
        if pod.grace_end is not None:
            return None if fault in (Fault.DIES, Fault.HANGS) else pod.grace_end
        if fault == Fault.DIES:
            return self.changed_at[pod.node] + _TOLERATION
        return self._objects.now if pod.phase == "Pending" else None

    def _evict_for_taint(self, pod: Pod) -> None:
        condition = {"type": "DisruptionTarget", "status": "True", "reason": "DeletionByTaintManager"}
        self._server.put(with_conditions(self._server.objects["Pod", pod.key], [condition]))
        self._server.delete_pod(pod.key)
