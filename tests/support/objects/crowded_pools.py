"""Random saved clusters with crowded pools, in which one gang or tree waits: `nlp/rl`.

The pools have racks, zones, a DaemonSet and faulty nodes. Jobs, trees and services of another team use them.
"""

from random import Random
from typing import NamedTuple

from support.comparing.room_sums import GPU, RoomSums, shape_of
from support.objects.build import Manifest

RACK = "example.com/rack"
ZONE = "topology.kubernetes.io/zone"
TEAM = "nlp"
ROOT = "rl"

_CREATED = "2026-01-05T06:00:00Z"
_SAVED = "2026-01-05T10:00:00Z"
_POOLS = {"h100": (96, 8), "a100": (48, 4), "cpu": (32, 0)}
"""The cpus and GPUs of a node."""
_VERSIONS = {
    "Job": "batch/v1",
    "DaemonSet": "apps/v1",
    "StatefulSet": "apps/v1",
    "PodGroup": "scheduling.k8s.io/v1beta1",
    "CompositePodGroup": "scheduling.k8s.io/v1alpha3",
}


class _Leaf(NamedTuple):
    """A PodGroup. Each of `roles` is a Pod spec with a number of Pods, and becomes a Job."""

    name: str
    roles: list[tuple[Manifest, int]]
    topology_key: str | None = None
    spare: int = 0


class _Composite(NamedTuple):
    """A CompositePodGroup. Without a `minimum`, its policy is basic."""

    name: str
    children: list[_Leaf | _Composite]
    minimum: int | None
    topology_key: str | None = None


class CrowdedPools:
    """The `objects` of the cluster for `seed`."""

    def __init__(self, seed: int) -> None:
        self._random = Random(seed)
        self.objects: list[Manifest] = []
        self._add_nodes()
        self._add_daemons()
        self._add_group(self._draw_job(), TEAM)
        self._start_part_of_job()
        for number in range(self._random.randint(3, 9)):
            self._add_running_work(number)
        self._write_statuses()

    def of_kind(self, kind: str) -> list[Manifest]:
        return [each for each in self.objects if each["kind"] == kind]

    def _add(self, kind: str, namespace: str | None, name: str, spec: Manifest) -> Manifest:
        metadata = {"name": name, "uid": f"{kind}-{name}", "creationTimestamp": _CREATED}
        if namespace:
            metadata["namespace"] = namespace
        manifest = {"apiVersion": _VERSIONS.get(kind, "v1"), "kind": kind, "metadata": metadata, "spec": spec}
        self.objects.append(manifest)
        return manifest

    def _add_nodes(self) -> None:
        random = self._random
        pools_share_racks = random.random() < 0.6
        for pool, count in {"h100": random.randint(5, 10), "a100": random.randint(2, 3), "cpu": 2}.items():
            for number, rack in enumerate(sorted(random.choices((1, 2, 3), k=count)), 1):
                prefix = "" if pools_share_racks else pool[0]
                labels = {"pool": pool, RACK: f"{prefix}r{rack}", ZONE: "west" if rack == 1 else "east"}
                self._add_node(f"{pool}-{number:02}", labels)

    def _add_node(self, name: str, labels: dict[str, str]) -> None:
        cpus, gpus = _POOLS[labels["pool"]]
        capacity = {**_amounts(cpus, cpus * 8, gpus), "pods": "110"}
        taints = [GPU] if gpus else []
        ready = {"type": "Ready", "status": "True", "lastTransitionTime": _CREATED}
        node = self._add("Node", None, name, {})
        node["metadata"]["labels"] = labels
        node["status"] = {"capacity": capacity, "allocatable": dict(capacity), "conditions": [ready]}
        match self._random.randrange(30):
            case 0:
                node["spec"]["unschedulable"] = True
                taints.append("node.kubernetes.io/unschedulable")
            case 1:
                ready["status"] = "False"
                taints.append("node.kubernetes.io/not-ready")
            case 2:
                taints.append("dedicated")
            case 3 | 4 if gpus:
                node["status"]["allocatable"][GPU] = str(self._random.choice((0, gpus - 1, gpus - 1)))
            case 5:
                del labels[RACK]
        node["spec"]["taints"] = [{"key": key, "effect": "NoSchedule"} for key in taints]

    def _add_daemons(self) -> None:
        spec = _pod_spec(None, self._random.choice((1, 2, 6)), 4, 0)
        spec["tolerations"] = [{"operator": "Exists"}]
        nodes = self.of_kind("Node")
        pods = self._add_owner("DaemonSet", "kube-system", "agent", spec, len(nodes))
        for pod, node in zip(pods, nodes, strict=True):
            pod["spec"]["nodeName"] = node["metadata"]["name"]

    def _draw_worker(self) -> Manifest:
        random = self._random
        pool = random.choice(("h100", "h100", "h100", "h100", "a100", None))
        gpus = random.choice((2, 4) if pool == "a100" else (2, 4, 8, 8, 8))
        cpus_per_gpu = random.choices((4, 10, 12), weights=(10, 6, 1))[0]
        return _pod_spec(pool, gpus * cpus_per_gpu, gpus * random.choice((16, 90)), gpus)

    def _draw_helper(self) -> Manifest:
        pool = self._random.choice(("cpu", "h100", None))
        return _pod_spec(pool, self._random.choice((4, 16, 24)), self._random.choice((8, 200)), 0)

    def _draw_job(self) -> _Leaf | _Composite:
        random = self._random
        worker = self._draw_worker()
        leader = random.choice((worker, self._draw_worker(), self._draw_helper()))
        key = random.choice((None, None, RACK, RACK, ZONE))
        outer_key = random.choice((None, None, ZONE))
        size = random.randint(2, 3)
        names = [f"{ROOT}-{number}" for number in range(random.randint(2, 3))]
        minimum = random.choice((None, 1, 2, 2, len(names)))

        def pair(name: str, workers: int, key: str | None = None) -> list[_Leaf | _Composite]:
            return [_Leaf(f"{name}-head", [(leader, 1)]), _Leaf(f"{name}-work", [(worker, workers)], key)]

        replicas = [_Leaf(name, [(worker, size)], RACK) for name in names]
        pairs = [_Composite(name, pair(name, size - 1), 2, RACK) for name in names]
        unequal = [_Leaf(name, [(self._draw_worker(), random.randint(1, 3))], key) for name in names]
        jobs = (
            _Leaf(ROOT, [(worker, random.randint(2, 6))], key, spare=random.choice((0, 0, 1))),
            _Leaf(ROOT, [(leader, 1), (worker, size)], key),
            _Composite(ROOT, pair(ROOT, size), random.choice((None, 2, 2)), key),
            _Composite(ROOT, pair(ROOT, size, RACK), 2, outer_key),
            *(_Composite(ROOT, children, minimum, outer_key) for children in (replicas, pairs, unequal)),
        )
        return random.choice(jobs)

    def _add_group(self, group: _Leaf | _Composite, namespace: str, parents: tuple[str, ...] = ()) -> None:
        spec: Manifest = {"priority": 0}
        path = (*parents, group.name)
        if parents:
            spec["parentCompositePodGroupName"] = parents[-1]
        if parents or isinstance(group, _Composite):
            spec["workloadRef"] = {"workloadName": path[0], "templateName": group.name}
        if group.topology_key:
            spec["schedulingConstraints"] = {"topology": [{"key": group.topology_key}]}
        if isinstance(group, _Composite):
            gang = {"gang": {"minGroupCount": group.minimum}}
            spec["schedulingPolicy"] = gang if group.minimum else {"basic": {}}
            self._add("CompositePodGroup", namespace, group.name, spec)
            for child in group.children:
                self._add_group(child, namespace, path)
            return
        minimum = sum(count for _, count in group.roles) - group.spare
        spec["schedulingPolicy"] = {"gang": {"minCount": minimum}}
        self._add("PodGroup", namespace, group.name, spec)
        for suffix, (pod_spec, count) in zip(("", "-more"), group.roles, strict=False):
            member = {**pod_spec, "schedulingGroup": {"podGroupName": group.name}}
            self._add_owner("Job", namespace, group.name + suffix, member, count)

    def _add_owner(self, kind: str, namespace: str, name: str, spec: Manifest, count: int) -> list[Manifest]:
        """Add a controller with `count` pending Pods, and return the Pods."""
        labels = {"batch.kubernetes.io/job-name" if kind == "Job" else "app": name}
        spec = {**spec, "restartPolicy": "Never" if kind == "Job" else "Always"}
        sizes = {"Job": {"parallelism": count, "completions": count}, "StatefulSet": {"replicas": count}}
        template = {"metadata": {"labels": labels}, "spec": spec}
        owner = self._add(kind, namespace, name, {"template": template, **sizes.get(kind, {})})
        if kind == "Job":
            owner["status"] = {"active": count, "startTime": _CREATED}
        reference = {"apiVersion": _VERSIONS[kind], "kind": kind, "name": name, "controller": True}
        reference["uid"] = owner["metadata"]["uid"]
        pods = [self._add("Pod", namespace, f"{name}-{number}", dict(spec)) for number in range(count)]
        for pod in pods:
            pod["metadata"].update(labels=labels, ownerReferences=[reference])
        return pods

    def _start_part_of_job(self) -> None:
        """In some clusters, bind the first child of the root, or only the first Pod."""
        sums = RoomSums(self.objects)
        children = sums.children(ROOT)
        pods = sums.members(children[0] if children else ROOT)
        has_one_shape = len(set(map(shape_of, pods))) == 1
        rack = self._random.choice(sorted(sums.domains(RACK, sums.nodes).items()))[1]
        chance = self._random.random()
        if chance < 0.1 and has_one_shape:
            self._bind_if_room(pods[:1], rack)
        elif chance < 0.5 and children:
            self._bind_if_room(pods, rack)

    def _add_running_work(self, number: int) -> None:
        random = self._random
        first = len(self.objects)
        spec = self._draw_worker() if random.random() < 0.75 else self._draw_helper()
        count = random.randint(1, 2)
        match random.randrange(7):
            case 0 | 1:
                self._add_owner("StatefulSet", "vision", f"serve{number}", spec, count)
            case 2:
                leaves = [_Leaf(f"tree{number}-{name}", [(spec, 1)]) for name in "ab"]
                self._add_group(_Composite(f"tree{number}", leaves, random.choice((None, 2))), "vision")
            case 3 | 4:
                self._add_group(_Leaf(f"gang{number}", [(spec, count)]), "vision")
            case _:
                self._add_owner("Job", "vision", f"batch{number}", spec, count)
        if not self._bind_if_room([each for each in self.objects[first:] if each["kind"] == "Pod"]):
            del self.objects[first:]

    def _bind_if_room(self, pods: list[Manifest], nodes: frozenset[str] | None = None) -> bool:
        """Bind all `pods` to random nodes with room, or else none of them."""
        sums = RoomSums(self.objects)
        free = sums.free_beside(sums.bound)
        chosen = []
        for shape in map(shape_of, pods):
            allowed = sums.allowed(shape, nodes or sums.nodes)
            fitting = sorted(node for node in allowed if shape.amounts <= free[node])
            if not fitting:
                return False
            chosen.append(self._random.choice(fitting))
            free[chosen[-1]] -= shape.amounts
        for pod, node in zip(pods, chosen, strict=True):
            pod["spec"]["nodeName"] = node
        return True

    def _write_statuses(self) -> None:
        sums = RoomSums(self.objects)
        for pod in self.of_kind("Pod"):
            is_bound = "nodeName" in pod["spec"]
            pod["status"] = {"phase": "Pending", "conditions": [_condition("PodScheduled", is_met=is_bound)]}
            if is_bound:
                pod["status"].update(phase="Running", startTime=_CREATED)
                pod["status"]["conditions"].append(_condition("Ready", is_met=True))
        for group in self.of_kind("PodGroup"):
            has_started = any("nodeName" in pod["spec"] for pod in sums.members(group["metadata"]["name"]))
            group["status"] = {"conditions": [_condition("PodGroupInitiallyScheduled", is_met=has_started)]}
        newest = self._add("Namespace", None, "newest", {})
        newest["metadata"]["creationTimestamp"] = _SAVED


def _condition(name: str, *, is_met: bool) -> Manifest:
    condition = {"type": name, "status": str(is_met), "reason": "Scheduled", "lastTransitionTime": _CREATED}
    if not is_met:
        condition.update(reason="Unschedulable", message="pod group is unschedulable")
    return condition


def _amounts(cpus: int, memory_gi: int, gpus: int) -> dict[str, str]:
    amounts = {"cpu": str(cpus), "memory": f"{memory_gi}Gi"}
    if gpus:
        amounts[GPU] = str(gpus)
    return amounts


def _pod_spec(pool: str | None, cpus: int, memory_gi: int, gpus: int) -> Manifest:
    amounts = _amounts(cpus, memory_gi, gpus)
    container = {"name": "main", "image": "app", "resources": {"requests": amounts, "limits": amounts}}
    spec = {"containers": [container], "schedulerName": "default-scheduler", "priority": 0}
    if pool:
        spec["nodeSelector"] = {"pool": pool}
    if gpus or pool == "h100":
        spec["tolerations"] = [{"key": GPU, "operator": "Exists"}]
    return spec
