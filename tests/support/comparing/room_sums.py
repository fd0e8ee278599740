"""Computes from manifests where gangs and trees have room, by sums and enumeration, without ganger's code."""

from collections import Counter
from collections.abc import Iterable, Iterator
from functools import cache
from itertools import chain, combinations, product
from typing import NamedTuple

from support.objects.build import Manifest
from support.reference.amounts import offered, requested

GPU = "nvidia.com/gpu"
RESOURCES = (GPU, "cpu", "memory", "pods")

Nodes = frozenset[str]
Free = dict[str, Counter[str]]


class Shape(NamedTuple):
    """What a Pod requests of each of `RESOURCES`, the pool that it selects, and the taints it tolerates."""

    requests: tuple[int, ...]
    pool: str
    tolerated: tuple[str, ...]

    @property
    def amounts(self) -> Counter[str]:
        return +Counter(dict(zip(RESOURCES, self.requests, strict=True)))


Way = list[tuple[Shape, Nodes]]
"""Pods with which a group starts, each with the nodes that its topology constraints leave."""


def shape_of(pod: Manifest) -> Shape:
    amounts = Counter(requested(pod), pods=1)
    pool = pod["spec"].get("nodeSelector", {}).get("pool", "")
    tolerated = tuple(each.get("key") for each in pod["spec"].get("tolerations", ()))
    return Shape(tuple(amounts[name] for name in RESOURCES), pool, tolerated)


def node_of(pod: Manifest) -> str | None:
    return pod["spec"].get("nodeName")


def owner_of(pod: Manifest) -> Manifest:
    return pod["metadata"]["ownerReferences"][0]


def group_of(pod: Manifest) -> str | None:
    return pod["spec"].get("schedulingGroup", {}).get("podGroupName")


class RoomSums:
    """The nodes, Pods and groups among `objects`. No two groups may have the same name.

    The Pods `pinning` keep their groups in their domains even after they have ended.
    """

    def __init__(self, objects: list[Manifest], pinning: tuple[Manifest, ...] = ()) -> None:
        self.pinning = pinning
        self.objects = objects
        self.nodes = {each["metadata"]["name"]: each for each in objects if each["kind"] == "Node"}
        self.groups = {each["metadata"]["name"]: each["spec"] for each in objects if "Group" in each["kind"]}
        self.pods = [each for each in objects if each["kind"] == "Pod"]
        self.bound = list(filter(node_of, self.pods))

    def at(self, horizon: str) -> RoomSums:
        """Return the cluster without the Pods that are gone at `horizon`."""
        gone = [pod for pod in self.bound if not self.stays(pod, horizon)]
        return RoomSums([each for each in self.objects if each not in gone], self.pinning)

    def stays(self, pod: Manifest, horizon: str) -> bool:
        """Return True if the Pod is there at `horizon`. A gang below its minimum cannot finish."""
        kind = owner_of(pod)["kind"]
        if horizon == "now" or kind == "DaemonSet":
            return True
        if kind == "StatefulSet":
            return horizon == "atBest"
        return any(self.missing(group) for group in self.path(group_of(pod)))

    def free_beside(self, pods: Iterable[Manifest]) -> Free:
        free = {name: Counter(offered(node)) for name, node in self.nodes.items()}
        for pod in pods:
            free[node_of(pod)] -= shape_of(pod).amounts
        return free

    def label(self, node: str, key: str) -> str | None:
        return self.nodes[node]["metadata"]["labels"].get(key)

    def domains(self, key: str, nodes: Iterable[str]) -> dict[str, Nodes]:
        names = sorted({self.label(node, key) for node in nodes} - {None})
        return {name: frozenset(node for node in nodes if self.label(node, key) == name) for name in names}

    def selected(self, shape: Shape, nodes: Iterable[str]) -> Nodes:
        if shape.pool:
            return self.domains("pool", nodes).get(shape.pool, frozenset())
        listed = {node: self.nodes[node]["status"]["capacity"].keys() for node in nodes}
        return frozenset(node for node in nodes if shape.amounts.keys() <= listed[node])

    def closing_taints(self, shape: Shape, node: str) -> set[str]:
        return {taint["key"] for taint in self.nodes[node]["spec"]["taints"]} - set(shape.tolerated)

    def allowed(self, shape: Shape, nodes: Iterable[str]) -> Nodes:
        return frozenset(node for node in self.selected(shape, nodes) if not self.closing_taints(shape, node))

    def path(self, group: str | None) -> list[str]:
        """Return the group and its ancestors, the root last."""
        return [group, *self.path(self.groups[group].get("parentCompositePodGroupName"))] if group else []

    def children(self, group: str) -> list[str]:
        return [name for name in self.groups if self.path(name)[1:2] == [group]]

    def members(self, group: str) -> list[Manifest]:
        return [pod for pod in self.pods if group in self.path(group_of(pod))]

    def waiting(self, group: str) -> list[Manifest]:
        return [pod for pod in self.members(group) if not node_of(pod)]

    def missing(self, group: str) -> int:
        """Count the Pods or child groups that must still start for the group to have its minimum."""
        (minimum,) = self.groups[group]["schedulingPolicy"].get("gang", {"basic": 1}).values()
        if children := self.children(group):
            return max(minimum - sum(not self.missing(child) for child in children), 0)
        return max(minimum - len(self.members(group)) + len(self.waiting(group)), 0)

    def topology_key(self, group: str) -> str | None:
        constraints = self.groups[group].get("schedulingConstraints")
        return constraints and constraints["topology"][0]["key"]

    def pinning_nodes(self, group: str) -> list[str]:
        return [node_of(pod) for pod in (*self.bound, *self.pinning) if group in self.path(group_of(pod))]

    def open_domains(self, group: str, nodes: Nodes) -> dict[str, Nodes]:
        """Return the domains that the group may choose. Its running members have chosen already."""
        if not (key := self.topology_key(group)):
            return {"": nodes}
        chosen = {self.label(node, key) for node in self.pinning_nodes(group)}
        return {name: inside for name, inside in self.domains(key, nodes).items() if chosen <= {name}}

    def can_start(self, group: str, asked: str) -> bool:
        """Return True if more Pods of `group` can be bound, some of which belong to the group `asked`."""
        free = self.free_beside(self.bound)
        return any(self.fits(way, free) for way in self.ways(group, frozenset(self.nodes), asked))

    def ways(self, group: str, nodes: Nodes, asked: str | None = None) -> Iterator[Way]:
        count = max(self.missing(group), 1)
        children = self.children(group)
        required = set(children) & set(self.path(asked))
        for inside in self.open_domains(group, nodes).values():
            if not children:
                for shapes in set(combinations(map(shape_of, self.waiting(group)), count)):
                    yield [(shape, inside) for shape in shapes]
            for chosen in combinations(children, count):
                if required <= set(chosen):
                    for ways in product(*(self.ways(child, inside, asked) for child in chosen)):
                        yield list(chain(*ways))

    def fits(self, way: Way, free: Free) -> bool:
        """Try each node for each Pod. A node is known by what it has free, and by the Pods that it allows."""
        way = sorted(way, reverse=True)
        allowed = [self.allowed(shape, nodes) for shape, nodes in way]

        @cache
        def place_from(index: int, nodes: tuple) -> bool:
            if index == len(way):
                return True
            for position, (allows, amounts) in enumerate(nodes):
                left = tuple(has - asks for has, asks in zip(amounts, way[index][0].requests, strict=True))
                after = (*nodes[:position], (allows, left), *nodes[position + 1 :])
                if allows[index] and min(left) >= 0 and place_from(index + 1, tuple(sorted(after))):
                    return True
            return False

        allows = [tuple(node in each for each in allowed) for node in free]
        amounts = [tuple(each[name] for name in RESOURCES) for each in free.values()]
        return place_from(0, tuple(zip(allows, amounts, strict=True)))
