"""Checks the use of GPUs against the API server's objects. It reads no log, and uses no filter of ganger.

The Pods of one gang are alike, ask only for GPUs, and may use every node. So counting is enough.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from json import loads
from threading import Event

from ganger.testing.manifests import GPU, Manifest
from support.real_cluster.cluster import MINIMUM_LABEL, RealCluster, gangs_of, has_ended, node_of


class GpuUsage:
    """The Pods as a watch has shown them, on `nodes` which do not change. No Pod's name is used twice."""

    def __init__(self, nodes: dict[str, Manifest]) -> None:
        self._gpus = Counter({name: int(each["status"]["allocatable"][GPU]) for name, each in nodes.items()})
        self.pods: dict[str, Manifest] = {}
        self.overbooked: list[str] = []
        """Each change after which its node had too few GPUs, however soon that ended."""
        self._deleted: dict[str, Manifest] = {}

    def see(self, change: str, pod: Manifest) -> None:
        """Take the next event of the watch. Other threads may read meanwhile."""
        name, node = pod["metadata"]["name"], node_of(pod)
        pods = self.pods | {name: pod}
        if change == "DELETED":
            self._deleted = self._deleted | {name: pods.pop(name)}
        if node and (used := _used_gpus(pods.values())[node]) > max(
            self._gpus[node], _used_gpus(self.pods.values())[node]
        ):
            version = pod["metadata"].get("resourceVersion")
            self.overbooked.append(f"{name} overbooks {node} at {version}: {used} of {self._gpus[node]} GPUs")
        self.pods = pods

    def needless_waits(self, but: Iterable[str] = ()) -> Iterator[str]:
        """Yield a message for each complete gang that waits although unreserved GPUs suffice."""
        pods = self.pods
        for name, members in gangs_of(pods).items():
            present = [each for each in members if _is_present(each)]
            waiting = [each for each in present if not node_of(each)]
            minimum = int(members[0]["metadata"]["labels"][MINIMUM_LABEL])
            if name in but or not waiting or len(present) < minimum:
                continue
            free = self._gpus - _used_gpus(pods.values()) - reserved_gpus(pods, self._deleted, against=name)
            places = sum(gpus // _gpus_of(waiting[0]) for gpus in free.values())
            if places >= (needed := max(1, minimum - len(present) + len(waiting))):
                yield f"{name} waits, but {needed} Pods of {_gpus_of(waiting[0])} GPUs fit into {dict(free)}"


def reserved_gpus(pods: dict[str, Manifest], deleted: dict[str, Manifest], *, against: str) -> Counter[str]:
    """The GPUs of each node which the policy `gpu` may keep from the gang `against`.

    Another gang has the nodes that its Pods are nominated for and, while it runs, the room of lost members.
    A hold is never due: no gang of a soak waits for `holdAfter`, whatever a wrong clock says.
    """
    gpus: Counter[str] = Counter()
    lost = gangs_of({name: each for name, each in deleted.items() if node_of(each) and not has_ended(each)})
    for name, members in gangs_of(pods).items():
        if name != against:
            for each in members:
                if not node_of(each) and (node := each["status"].get("nominatedNodeName")):
                    gpus[node] += _gpus_of(each)
            if any(node_of(each) and _is_present(each) for each in members):
                gpus += _used_gpus(lost.get(name, ()))
    return gpus


@contextmanager
def watching(cluster: RealCluster) -> Iterator[GpuUsage]:
    """A Room which sees every change of a Pod. The cluster has its nodes, and no Pods yet."""
    room, ended, path = GpuUsage(cluster.objects("Node")), Event(), "/api/v1/namespaces/default/pods"

    def follow(version: str) -> None:
        while not ended.is_set():
            query = {"watch": "true", "resourceVersion": version, "timeoutSeconds": 3}
            with cluster.client.stream("GET", path, params=query) as reply:
                for event in map(loads, reply.raise_for_status().iter_lines()):
                    assert event["type"] != "ERROR", f"the watch of Pods has a gap: {event}"
                    room.see(event["type"], event["object"])
                    version = event["object"]["metadata"]["resourceVersion"]

    with ThreadPoolExecutor() as threads:
        following = threads.submit(follow, cluster.client.get(path).json()["metadata"]["resourceVersion"])
        try:
            yield room
        finally:
            ended.set()
        following.result()


def _used_gpus(pods: Iterable[Manifest]) -> Counter[str]:
    """By node. A terminating Pod still has its GPUs."""
    used: Counter[str] = Counter()
    for each in pods:
        if (node := node_of(each)) and not has_ended(each):
            used[node] += _gpus_of(each)
    return used


def _gpus_of(pod: Manifest) -> int:
    return sum(int(each["resources"].get("limits", {}).get(GPU, 0)) for each in pod["spec"]["containers"])


def _is_present(pod: Manifest) -> bool:
    return not has_ended(pod) and "deletionTimestamp" not in pod["metadata"]
