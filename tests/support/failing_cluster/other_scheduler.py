"""Another scheduler, which has endless work of a low priority and is always faster than ganger."""

from itertools import count

from ganger.domain.kube.times import rfc3339
from ganger.testing.manifests import pod
from support.failing_cluster.kubelets import Fault, Kubelets
from support.failing_cluster.objects import Objects


class OtherScheduler:
    """Fills the free GPUs of the nodes with the fault REFILLED, and leaves a node that is repaired."""

    def __init__(self, objects: Objects, kubelets: Kubelets) -> None:
        self._objects, self._kubelets = objects, kubelets
        self._numbers = count()

    def act(self) -> None:
        objects = self._objects
        nodes = [name for name, fault in self._kubelets.faults.items() if fault == Fault.REFILLED]
        for each in objects.on_nodes():
            if not each.is_gangers and each.node not in nodes:
                objects.server.delete_pod(each.key)
        for node in nodes:
            if (free := objects.free_gpus(node)) > 0:
                name = f"filler-{next(self._numbers)}"
                spec = {"schedulerName": "default-scheduler", "priority": 0}
                made = pod(name, gpu=free, node=node, namespace="others", **spec)
                made["metadata"] |= {"uid": name, "creationTimestamp": rfc3339(objects.now)}
                objects.server.put(made | {"status": {"phase": "Pending"}})
