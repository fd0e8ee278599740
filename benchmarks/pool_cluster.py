"""A recorded cluster with pools of GPU nodes, a Job controller, a scheduler and an autoscaler.

Each node has a DaemonSet Pod. The scheduler counts only GPUs, and rejects a Pod at most once.
Times are in seconds.
"""

from collections import defaultdict
from collections.abc import Callable
from functools import partial
from heapq import heappop, heappush
from itertools import count
from math import ceil
from random import Random
from typing import Final, NamedTuple

from ganger.store.engine import Store
from ganger.testing.manifests import GPU, Manifest, node
from support.questions.creating import spec_of
from support.stopped_jobs.cluster import PlayedCluster, name_of, timestamp, uid_of
from support.week.cluster import daemon_set_of

NODE_GPUS: Final = 8
_DAEMON_SET: Final = daemon_set_of("agent", "1", "kube-system")
_IDLE_S: Final = 300


class Shape(NamedTuple):
    """A Job of `pods` Pods, with the requests of each."""

    team: str
    pool: str
    pods: int
    gpus: int
    cpus: int = 1
    gibibytes: int = 1


class _Run(NamedTuple):
    job: Manifest
    shape: Shape
    seconds: float
    succeeded: list[Manifest]


class _WithoutEvents(PlayedCluster):
    def emit(self, *_: object, **__: object) -> None:
        """Leave out the Event, as a recorder does for a healthy Pod."""


class PoolCluster:
    """Plays what was planned with `after`, and records it in `store`."""

    def __init__(self, store: Store, teams: list[str]) -> None:
        self._played = _WithoutEvents(store, Random(0), node_count=0)
        self._plan: list[tuple[int, int, Callable[[], object]]] = []
        self._order = count()
        self._open_nodes: dict[str, list[str]] = defaultdict(list)
        self._pods_on: dict[str, list[Manifest]] = defaultdict(list)
        self._daemons: dict[str, Manifest] = {}
        self._last_used: dict[str, int] = {}
        self._pending: list[Manifest] = []
        self._runs: dict[str, _Run] = {}
        self._coming_nodes = 0
        for team in ("kube-system", *teams):
            self._played.create("Namespace", team, namespace="")
            self._played.create("ServiceAccount", "default", namespace=team)

    def after(self, seconds: float, action: Callable[..., object], *arguments: object) -> None:
        at = self._played.now + int(seconds)
        heappush(self._plan, (at, next(self._order), partial(action, *arguments)))

    def play(self, seconds: int) -> None:
        played = self._played
        end = played.now + seconds
        while self._plan and self._plan[0][0] <= end:
            at, _, action = heappop(self._plan)
            if at > played.now:
                played.wait(at - played.now)
            action()
        played.wait(end - played.now)

    # Nodes

    def add_node(self, pool: str) -> str:
        played = self._played
        name = f"{pool}-{played.random_suffix()}"
        model = node(name, cpu="96", memory="768Gi", gpu=NODE_GPUS, labels={"pool": pool})
        played.stage_condition(model, "Ready", True)
        played.nodes[name] = played.create(
            "Node", name, namespace="", labels=model["metadata"]["labels"], spec={}, status=model["status"]
        )
        self._open_nodes[pool].append(name)
        self._last_used[name] = played.now
        self._daemons[name] = self._create_pod(_DAEMON_SET, {})
        played.bind_pod(self._daemons[name], name)
        played.run_pod(self._daemons[name])
        self.after(1, self._schedule)
        return name

    def retire_node(self, name: str, taint: str = "node.kubernetes.io/unschedulable") -> None:
        """Taint a node, evict its Pods, and delete it."""
        manifest = self._played.nodes[name]
        self._open_nodes[manifest["metadata"]["labels"]["pool"]].remove(name)
        self._played.update(manifest, spec={"taints": [{"key": taint, "effect": "NoSchedule"}]})
        self.after(5, self._evict_pods, name)
        self.after(60, self._delete_node, name)

    def _evict_pods(self, name: str) -> None:
        for pod in self._pods_on.pop(name, ()):
            self._played.stage_condition(pod, "DisruptionTarget", True, "EvictionByEvictionAPI")
            self._played.delete_pod(pod)
            self.after(10, self._add_pod, self._runs[uid_of(pod)])

    def _delete_node(self, name: str) -> None:
        self._played.remove(self._played.nodes.pop(name))
        self._played.remove(self._daemons.pop(name))

    def autoscale(self, pool: str) -> None:
        """From now on, add nodes for the pool's waiting Pods, and remove its idle nodes."""
        wanted_gpus = sum(shape.gpus for shape in map(self._shape_of, self._pending) if shape.pool == pool)
        while self._coming_nodes < ceil(wanted_gpus / NODE_GPUS):
            self._coming_nodes += 1
            self.after(120, self._deliver_node, pool)
        for name in list(self._open_nodes[pool]):
            if not self._pods_on[name] and self._played.now - self._last_used[name] > _IDLE_S:
                self.retire_node(name, "ToBeDeletedByClusterAutoscaler")
        self.after(30, self.autoscale, pool)

    def _deliver_node(self, pool: str) -> None:
        self._coming_nodes -= 1
        self.add_node(pool)

    # Jobs

    def submit(self, name: str, shape: Shape, seconds: float) -> None:
        """Create a Job whose Pods each run for `seconds`."""
        gpus = {GPU: str(shape.gpus)}
        requests = {"cpu": str(shape.cpus), "memory": f"{shape.gibibytes}Gi", **gpus}
        template = {"spec": spec_of(requests, gpus, nodeSelector={"pool": shape.pool})}
        spec = {"parallelism": shape.pods, "completions": shape.pods, "template": template}
        status = {"startTime": timestamp(self._played.now), "active": shape.pods}
        job = self._played.create("Job", name, api="batch/v1", namespace=shape.team, spec=spec, status=status)
        run = _Run(job, shape, seconds, [])
        for _ in range(shape.pods):
            self._add_pod(run)

    def _add_pod(self, run: _Run) -> None:
        pod = self._create_pod(run.job, {"job-name": name_of(run.job)})
        self._runs[uid_of(pod)] = run
        self._pending.append(pod)
        self.after(1, self._schedule)

    def _create_pod(self, owner: Manifest, labels: dict[str, str]) -> Manifest:
        return self._played.create(
            "Pod",
            f"{name_of(owner)}-{self._played.random_suffix()}",
            namespace=owner["metadata"]["namespace"],
            owner=owner,
            labels=labels,
            spec=owner["spec"]["template"]["spec"],
            status={"phase": "Pending"},
        )

    def _finish(self, pod: Manifest, host: str) -> None:
        if pod["status"]["phase"] != "Running":  # it was evicted
            return
        played = self._played
        played.end_pod(pod, 0, "Completed")
        self._pods_on[host].remove(pod)
        self._last_used[host] = played.now
        run = self._runs[uid_of(pod)]
        run.succeeded.append(pod)
        active = run.shape.pods - len(run.succeeded)
        if not active:
            played.stage_condition(run.job, "Complete", True)
            for each in (*run.succeeded, run.job):
                self.after(300, played.remove, each)
        played.update(run.job, status={"succeeded": len(run.succeeded), "active": active})
        self.after(1, self._schedule)

    def _shape_of(self, pod: Manifest) -> Shape:
        return self._runs[uid_of(pod)].shape

    # The scheduler

    def _schedule(self) -> None:
        for pod in list(self._pending):
            shape = self._shape_of(pod)
            if host := self._fullest_node_for(shape):
                self._bind(pod, host)
            elif "conditions" not in pod["status"]:
                self._played.set_condition(pod, "PodScheduled", False, "Unschedulable", self._refusal(shape))

    def _fullest_node_for(self, shape: Shape) -> str | None:
        if shape.gpus > NODE_GPUS:
            return None
        nodes = self._open_nodes[shape.pool]
        fitting = (name for name in nodes if self._used_gpus(name) + shape.gpus <= NODE_GPUS)
        return max(fitting, key=self._used_gpus, default=None)

    def _used_gpus(self, name: str) -> int:
        return sum(self._shape_of(pod).gpus for pod in self._pods_on[name])

    def _bind(self, pod: Manifest, host: str) -> None:
        self._pending.remove(pod)
        self._pods_on[host].append(pod)
        self._played.bind_pod(pod, host)
        self.after(3, self._played.run_pod, pod)
        self.after(3 + self._runs[uid_of(pod)].seconds, self._finish, pod, host)

    def _refusal(self, shape: Shape) -> str:
        total = len(self._played.nodes)
        usable = len(self._open_nodes[shape.pool])
        counts = {
            f"Insufficient {GPU}": usable,
            "node(s) didn't match Pod's node affinity/selector": total - usable,
        }
        reasons = ", ".join(f"{number} {reason}" for reason, number in counts.items() if number)
        return f"0/{total} nodes are available: {reasons}."
