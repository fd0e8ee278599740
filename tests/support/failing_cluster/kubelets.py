"""The nodes: their kubelets, their faults, the taint manager and the garbage collector of Pods.

A healthy kubelet follows the rules of `ganger.worker.kubelet`: a bound Pod runs at once, and a deleted Pod
ends after its grace period. These kubelets act on the objects of the API server, not on a State.
"""

import enum
from math import inf

from ganger.domain.kube.taints import UNREACHABLE_KEY
from ganger.domain.kube.times import rfc3339
from ganger.testing.manifests import node
from support.api_servers.unreliable_api_server import with_conditions
from support.failing_cluster.objects import MINUTE, Objects, Pod

GPUS_OF_A_NODE = 8
_TOLERATION = 5 * MINUTE
QUARANTINE = MINUTE
"""The garbage collector waits for so long before it deletes the Pods of a deleted node."""
_REJECTED = {
    "reason": "UnexpectedAdmissionError",
    "message": "Pod was rejected: Allocate failed due to nvml: GPU is lost, which is unexpected",
}


class Fault(enum.StrEnum):
    DIES = "is unreachable"
    LOSES_GPUS = "has lost GPUs"
    REJECTS = "rejects Pods"
    REJECTS_LARGE = "rejects Pods of 8 GPUs"
    HANGS = "does not stop deleted Pods"
    DENIED = "is refused in bindings and dry runs"
    DENIED_LATE = "is refused in bindings, but not in dry runs"
    REFILLED = "is kept full by another scheduler"


class Kubelets:
    def __init__(self, objects: Objects, count: int) -> None:
        self._objects, self._server = objects, objects.server
        self.names: list[str] = []
        self.faults: dict[str, Fault] = {}
        self.cordoned: set[str] = set()
        self.changed_at: dict[str, int] = {}
        """When each node was last added, deleted, broken or repaired."""
        for _ in range(count):
            self.add_node()

    def works(self, pod: Pod) -> bool:
        is_reachable = pod.node in self.names and self.faults.get(pod.node) != Fault.DIES
        return pod.phase == "Running" and pod.grace_end is None and is_reachable

    def add_node(self, name: str | None = None) -> str:
        """Add a node and return its name. By default, that is the next of n0, n1 and so on."""
        name = name or f"n{len(self.changed_at)}"
        self.names.append(name)
        self.changed_at[name] = self._objects.now
        self._put_node(name)
        return name

    def delete_node(self, name: str) -> None:
        """Delete the Node at once, as a cloud does with a spot node. Its Pods are collected later."""
        self.names.remove(name)
        self.faults.pop(name, None)
        self.cordoned.discard(name)
        self.changed_at[name] = self._objects.now
        self._server.remove("Node", name)

    def drain(self, name: str) -> None:
        """Cordon the node and evict its Pods, as `kubectl drain` does. It waits for disruption budgets."""
        self.cordoned.add(name)
        self._put_node(name)
        self._evict_from_drained_nodes()

    def uncordon(self, name: str) -> None:
        self.cordoned.discard(name)
        self._put_node(name)

    def break_node(self, name: str, fault: Fault) -> None:
        self.faults[name], self.changed_at[name] = fault, self._objects.now
        if fault == Fault.DENIED:
            self._server.denied_nodes.add(name)
        elif fault == Fault.DENIED_LATE:
            self._server.nodes_denied_late.add(name)
        elif fault in (Fault.DIES, Fault.LOSES_GPUS):
            self._put_node(name)

    def repair(self, name: str) -> None:
        del self.faults[name]
        self.changed_at[name] = self._objects.now
        self._server.denied_nodes.discard(name)
        self._server.nodes_denied_late.discard(name)
        self._put_node(name)

    def act(self) -> None:
        now = self._objects.now
        for pod in self._objects.on_nodes():
            if (due := self._due(pod)) is None or now < due:
                continue
            fault = self.faults.get(pod.node)
            if pod.node not in self.names:
                self._mark_disrupted(pod, "DeletionByPodGC")
                self._server.edit("Pod", pod.key, "status", phase="Failed")
                self._server.remove("Pod", pod.key)
            elif fault == Fault.DIES:
                self._evict(pod, "DeletionByTaintManager")
            elif pod.grace_end is not None:
                self._server.edit("Pod", pod.key, "status", phase="Failed")
                self._server.remove("Pod", pod.key)
            elif fault == Fault.REJECTS or (fault == Fault.REJECTS_LARGE and pod.gpus == GPUS_OF_A_NODE):
                self._server.edit(
                    "Pod", pod.key, "status", phase="Failed", startTime=rfc3339(now), **_REJECTED
                )
            else:
                self._server.edit("Pod", pod.key, "status", phase="Running", startTime=rfc3339(now))
        self._evict_from_drained_nodes()

    def times(self) -> list[int | None]:
        return [self._due(pod) for pod in self._objects.on_nodes()]

    def _due(self, pod: Pod) -> int | None:
        """When `pod` next changes on its node; None if it does not."""
        fault = self.faults.get(pod.node)
        if pod.node not in self.names:
            return self.changed_at[pod.node] + QUARANTINE
        if pod.grace_end is not None:
            return None if fault in (Fault.DIES, Fault.HANGS) else pod.grace_end
        if fault == Fault.DIES:
            return self.changed_at[pod.node] + _TOLERATION
        return self._objects.now if pod.phase == "Pending" else None

    def _put_node(self, name: str) -> None:
        fault, taints = self.faults.get(name), []
        made = node(name, gpu=GPUS_OF_A_NODE - 2 * (fault == Fault.LOSES_GPUS))
        if fault == Fault.DIES:
            since = rfc3339(self.changed_at[name])
            unreachable = {"key": UNREACHABLE_KEY, "timeAdded": since}
            taints += [unreachable | {"effect": effect} for effect in ("NoSchedule", "NoExecute")]
        if name in self.cordoned:
            taints.append({"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"})
            made["spec"] = {"unschedulable": True}
        if taints:
            made["spec"] = made.get("spec", {}) | {"taints": taints}
        self._server.put(made)

    def _evict_from_drained_nodes(self) -> None:
        for pod in self._objects.on_nodes() if self.cordoned else ():
            allowed = self._objects.allowed_disruptions(pod.job)
            if pod.node in self.cordoned and pod.is_active and allowed > 0:
                self._evict(pod, "EvictionByEvictionAPI")
                if allowed < inf:
                    self._server.edit(
                        "PodDisruptionBudget", pod.job, "status", disruptionsAllowed=allowed - 1
                    )

    def _evict(self, pod: Pod, reason: str) -> None:
        self._mark_disrupted(pod, reason)
        self._server.delete_pod(pod.key)

    def _mark_disrupted(self, pod: Pod, reason: str) -> None:
        condition = {"type": "DisruptionTarget", "status": "True", "reason": reason}
        condition["lastTransitionTime"] = rfc3339(self._objects.now)
        self._server.put(with_conditions(self._server.objects["Pod", pod.key], [condition]))
