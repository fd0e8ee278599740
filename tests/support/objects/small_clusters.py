"""Random small clusters with little room and everything in them that decisions look at.

Two to six nodes with zones, racks, GPUs, taints and images; running Pods and groups of low priority;
gangs, basic groups and trees, with topology constraints, rules about other Pods, budgets; then changes of
all that.
"""

from itertools import count
from random import Random

from ganger.domain.errors import Refused
from ganger.domain.kube.times import rfc3339
from ganger.testing.actions import TOLERATION
from ganger.testing.manifests import priority_class
from ganger.testing.strategies import DEDICATED_TAINT, PREFER_NO_SCHEDULE_TAINT, ZONE
from support.objects.build import Manifest, composite, group, node, pod
from support.objects.memory_clusters import MemoryCluster

CLASSES = {"low": 10, "mid": 20, "high": 30}
RANKS = ("low", "mid", "high")
RACK, HOST = "rack", "kubernetes.io/hostname"
KEYS = (ZONE, RACK, RACK, HOST)
APPS = ("x", "y", "z")
WEIGHTS = {HOST: 29, ZONE: 28, RACK: 100}
HOST_PORT = [{"containerPort": 80, "hostPort": 80}]
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


class SmallCluster:
    """The objects of a cluster and their changes, drawn from `random`.

    Where memory is `scarce`, a rack can be asked for more than it has by Pods that do not request any.
    """

    def __init__(self, random: Random, memory_cluster: MemoryCluster, *, scarce: bool = False) -> None:
        self.random = random
        self.memory_cluster = memory_cluster
        self.memory = ("1Gi", "1Gi", "10Gi") if scarce else ("3Gi", "8Gi", "8Gi")
        self.numbers = count()
        self.rules = random.choice([0, 0, 0, 0.3])
        """How likely it is that a Pod has rules about others."""
        self.names = [f"n{number}" for number in range(random.randint(2, 6))]
        self.apply([priority_class(name, value) for name, value in CLASSES.items()])
        self.apply([priority_class("never", CLASSES["high"], "Never")])
        self.apply([self._node(name) for name in self.names])

    def apply(self, manifests: list[Manifest]) -> bool:
        """Apply `manifests`. Return whether they were admitted."""
        try:
            self.memory_cluster.apply(manifests)
        except Refused:
            return False
        return True

    def delete(self, kind: str, key: str) -> None:
        try:
            self.memory_cluster.delete(kind, key)
        except Refused:
            return

    # What comes

    def fill(self) -> None:
        """Let some Pods run, alone or in groups, that may have to make room."""
        for _ in range(self.random.randint(0, 3)):
            self.apply([self._pod(self.random.choice(("low", "mid")), runs=True)])
        for _ in range(self.random.randint(0, 2)):
            self.apply(self._gang(self.random.choice(("low", "low", "mid")), runs=True))
        if self.random.random() < 0.3:
            self.apply(self._tree("low", runs=True))
        for _ in range(self.random.choice((0, 0, 1, 2))):
            self.apply([self._budget()])

    def add_job(self) -> None:
        """Submit a random Pod, gang or tree."""
        random, rank = self.random, self.random.choice(("low", "mid", "high", "high", "never"))
        match random.randrange(6):
            case 0:
                made = [self._pod(rank)]
            case 1 | 2:
                made = self._gang(rank)
            case _:
                made = self._tree(rank)
        if random.random() < 0.1:
            random.shuffle(made)
        if random.random() < 0.1:
            del made[random.randrange(len(made))]
        self.apply(made)

    def random_change(self) -> None:
        random, state = self.random, self.memory_cluster.state
        match random.randrange(12):
            case 0 | 1 | 2:
                self.add_job()
            case 3 | 4 if state.pods:
                self.delete("Pod", random.choice(sorted(state.pods)))
            case 5 | 6:
                self.apply([self._node(random.choice(self.names))])
            case 7 if len(state.node_records) > 1:
                self.delete("Node", random.choice(sorted(state.node_records)))
            case 8 if state.groups:
                self._change_minimum(random.choice(sorted(state.groups)))
            case 9 if state.composites:
                self._reparent_composite(random.choice(sorted(state.composites)))
            case 10 if state.pods:
                self._end_pod(random.choice(sorted(state.pods)))
            case _:
                self.memory_cluster.wait(random.choice((1, 7, 400)))

    def _change_minimum(self, key: str) -> None:
        found = self.memory_cluster.stored("PodGroup", key)
        if found is not None and "gang" in found["spec"]["schedulingPolicy"]:
            found["spec"]["schedulingPolicy"] = {"gang": {"minCount": self.random.randint(1, 3)}}
            self.apply([found])

    def _reparent_composite(self, key: str) -> None:
        """Delete a composite, mostly to make it again, without or with another parent."""
        found = self.memory_cluster.stored("CompositePodGroup", key)
        assert found is not None
        name, spec = found["metadata"]["name"], dict(found["spec"])
        self.delete("CompositePodGroup", key)
        parent = self.random.choice([None, *self.memory_cluster.state.composites])
        spec.pop("parentCompositePodGroupName", None)
        if parent is not None:
            spec["parentCompositePodGroupName"] = parent.partition("/")[2]
        if self.random.random() < 0.8:
            made = composite(name)
            self.apply([{**made, "spec": spec}])

    def _end_pod(self, key: str) -> None:
        found = self.memory_cluster.stored("Pod", key)
        assert found is not None
        if found["spec"].get("nodeName"):
            status = {**found.get("status", {}), "phase": self.random.choice(("Succeeded", "Failed"))}
            self.apply([{**found, "status": status}])

    def _number(self) -> int:
        return next(self.numbers)

    def _node(self, name: str) -> Manifest:
        random = self.random
        labels = {}
        if random.random() < 0.9:
            labels[ZONE] = random.choice("ab")
        if random.random() < 0.9:
            labels[RACK] = random.choice(("r1", "r2", "r3"))
        made = node(
            name,
            cpu=random.choice(("1", "2", "3", "4")),
            memory=random.choice(self.memory),
            gpu=random.choice((None, None, 1, 2)),
            pods=random.choice((2, 4, 110, 110)),
            labels=labels,
            taints=random.choice(([], [], [], [], [DEDICATED_TAINT], [PREFER_NO_SCHEDULE_TAINT])),
            unschedulable=random.random() < 0.06,
        )
        if random.random() < 0.2:
            size = random.choice((200, 900)) << 20
            made["status"]["images"] = [{"names": ["app:latest"], "sizeBytes": size}]
        return made

    def _budget(self) -> Manifest:
        random = self.random
        spec: Manifest = {"selector": {"matchLabels": {"app": random.choice(APPS)}}}
        spec[random.choice(("minAvailable", "maxUnavailable"))] = random.choice((1, 2, "50%"))
        status: Manifest = {}
        if random.random() < 0.3:
            status = {"disruptionsAllowed": random.randrange(3)}
        return {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": f"b{self._number()}", "namespace": "default"},
            "spec": spec,
            "status": status,
        }

    def _shared_pod_fields(self) -> Manifest:
        random = self.random
        like: Manifest = {
            "cpu": random.choice(("500m", "1", "1", "2")),
            "memory": random.choice((None, None, "1Gi", "2Gi")),
            "gpu": random.choice((None, None, None, 1)),
            "ports": HOST_PORT if random.random() < 0.08 else (),
        }
        if random.random() < 0.3:
            like["tolerations"] = [TOLERATION]
        if random.random() < 0.08:
            like["nodeSelector"] = {ZONE: random.choice("ab")}
        if random.random() < self.rules:
            like |= self._inter_pod_rule()
        return like

    def _inter_pod_rule(self) -> Manifest:
        random = self.random
        selector, key = {"matchLabels": {"app": random.choice(APPS)}}, random.choice((HOST, ZONE, RACK))
        if random.random() < 0.4:
            rule: Manifest = {"labelSelector": selector, "topologyKey": key, "maxSkew": random.choice((1, 2))}
            rule["whenUnsatisfiable"] = random.choice(("DoNotSchedule", "DoNotSchedule", "ScheduleAnyway"))
            return {"topologySpreadConstraints": [rule]}
        term = {"labelSelector": selector, "topologyKey": key}
        kind = random.choice(("podAffinity", "podAntiAffinity", "podAntiAffinity"))
        if random.random() < 0.3:
            return {"affinity": {kind: {PREFERRED: [{"weight": WEIGHTS[key], "podAffinityTerm": term}]}}}
        return {"affinity": {kind: {REQUIRED: [term]}}}

    def _pod(
        self, rank: str, *, name: str = "", runs: bool = False, like: Manifest | None = None, **more: str
    ) -> Manifest:
        random = self.random
        like = self._shared_pod_fields() if like is None else like
        where = random.choice(self.names) if runs and random.random() < 0.9 else None
        made = pod(
            name or f"s{self._number()}",
            node=where,
            priorityClassName=rank,
            terminationGracePeriodSeconds=random.choice((0, 5, 30)),
            **like,
            **more,
        )
        made["metadata"]["labels"] = {"app": random.choice(APPS)}
        if where is not None and random.random() < 0.8:
            started = rfc3339(self.memory_cluster.now - random.randrange(5) * 1_000_000)
            made["status"] = {"phase": "Running", "startTime": started}
        if where is None and random.random() < 0.02:
            made["spec"]["schedulingGates"] = [{"name": "example.com/wait"}]
        return made

    def _group_spec(self, rank: str) -> Manifest:
        random = self.random
        spec: Manifest = {"priorityClassName": rank}
        spec["disruptionMode"] = random.choice(({"single": {}}, {"single": {}}, {"all": {}}))
        if random.random() < 0.3:
            spec["schedulingConstraints"] = {"topology": [{"key": random.choice(KEYS)}]}
        return spec

    def _gang(self, rank: str, *, runs: bool = False, parent: str | None = None) -> list[Manifest]:
        random = self.random
        name, size = f"g{self._number()}", random.randint(0 if parent else 1, 4)
        spec = self._group_spec(rank)
        if parent is not None:
            spec["parentCompositePodGroupName"] = parent
            spec["workloadRef"] = {"workloadName": "job", "templateName": "leaf"}
        like = self._shared_pod_fields() if random.random() < 0.6 else None
        late = random.random() < 0.1
        pods = [
            self._pod(
                rank if random.random() < 0.99 else "mid",
                name=f"{name}-{number}",
                runs=(runs and random.random() < 0.9) or (late and random.random() < 0.5),
                like=like,
                group=name,
            )
            for number in range(size)
        ]
        return [group(name, random.choice((None, *range(1, size + 1), size or 1)), **spec), *pods]

    def _tree(
        self, rank: str, *, runs: bool = False, parent: str | None = None, level: int = 1
    ) -> list[Manifest]:
        random = self.random
        name, children = f"c{self._number()}", random.randint(1, 3 if level == 1 else 2)
        if random.random() < 0.02:
            rank = random.choice(RANKS)
        spec = self._group_spec(rank)
        if parent is not None:
            spec["parentCompositePodGroupName"] = parent
        made = [composite(name, random.choice((None, *range(1, children + 1))), **spec)]
        for _ in range(children):
            if level < 5 and random.random() < 0.25:
                made += self._tree(rank, runs=runs, parent=name, level=level + 1)
            else:
                made += self._gang(rank, runs=runs, parent=name)
        return made


def play(random: Random, memory_cluster: MemoryCluster, *, scarce: bool = False) -> None:
    """A random cluster, from its first nodes to the end of some changes."""
    cluster = SmallCluster(random, memory_cluster, scarce=scarce)
    cluster.fill()
    for _ in range(random.randint(1, 3)):
        cluster.add_job()
    memory_cluster.settle()
    for _ in range(random.randint(0, 5)):
        cluster.random_change()
        if random.random() < 0.6:
            memory_cluster.settle()
    memory_cluster.settle()
