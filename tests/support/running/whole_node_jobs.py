"""Random steps with jobs whose Pods need whole nodes, in a cluster that ganger schedules or in a record."""

from itertools import count
from typing import NamedTuple

from ganger.domain.kube.times import SECOND, rfc3339
from ganger.testing.manifests import priority_class
from support.objects.build import group, node, pod
from support.running.advising import Advising, bound, refused
from support.running.live_cluster import Live

NODES = [f"n{number}" for number in range(4)]
QUIET_S = 1_500
CONFIGURATION = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
ACTIONS = ("gang", "notebook", "node", "loss", "loss", "member")
OPENING = ("gang", "gang", "cordon", "uncordon")
"""The second gang waits. It becomes stuck, although no scheduler tries it, and then it waits again."""


def gpu_node(name, *, is_cordoned=False):
    return node(name, gpu=8) | {"spec": {"unschedulable": is_cordoned}}


class Scheduled:
    def __init__(self, store, policy):
        self.live = Live(store).apply(*map(gpu_node, NODES), priority_class("high", 100))
        self.cluster, self.clock = self.live.cluster, self.live.clock
        self.priorities = [{}, {}, {"priorityClassName": "high"}]
        self.cluster.configure(CONFIGURATION | {"ganger": {"policy": policy}})

    def apply(self, *objects):
        self.live.apply(*objects)

    def delete(self, name):
        self.live.delete(f"Pod/default/{name}", grace=0)

    def wait(self, seconds):
        self.live.wait(seconds)


class Recorded:
    """Its scheduler starts each gang that fits, the oldest first, and rejects any other gang only once."""

    def __init__(self, store, _):
        self.record = Advising(store, *map(gpu_node, NODES))
        self.cluster, self.clock = self.record.cluster, self.record.clock
        self.priorities = [{}]
        self.pods = {}
        self.rejected = set()

    def apply(self, *objects):
        for each in objects:
            each["metadata"].setdefault("creationTimestamp", rfc3339(self.clock.now()))
        self.pods |= {each["metadata"]["name"]: each for each in objects if each["kind"] == "Pod"}
        self.record.see(*objects, after_us=0)

    def delete(self, name):
        self.record.write([{"type": "DELETED", "object": self.pods.pop(name)}])

    def wait(self, seconds):
        for gang in sorted({each.group or each.key for each in self.cluster.state.pods.values()}):
            seen = Seen.of(self.cluster, 0)
            pending = [key.partition("/")[2] for key, each in seen.pods.items() if each == (gang, None)]
            free = sorted(seen.open_nodes - {each.node for each in seen.pods.values()})
            missing = max(seen.minimums.get(gang, 1) - seen.running(gang), 1)
            if missing <= min(len(free), len(pending)):
                for name, place in zip(pending, free, strict=False):
                    self.apply(bound(self.pods[name], place) | {"status": {"phase": "Running"}})
            elif new := [name for name in pending if name not in self.rejected]:
                self.rejected.update(new)
                message = "0/4 nodes are available: 4 Insufficient nvidia.com/gpu."
                self.apply(*(refused(self.pods[name], message) for name in new))
        self.clock.advance_to(self.clock.now() + seconds * SECOND)


class Member(NamedTuple):
    gang: str
    node: str | None


class Seen(NamedTuple):
    """The cluster at a quiet time, as far as the model needs it."""

    at: int
    pods: dict
    minimums: dict
    open_nodes: set

    @classmethod
    def of(cls, cluster, at):
        state = cluster.state
        pods = {key: Member(each.group or key, each.node) for key, each in state.pods.items()}
        open_nodes = {name for name in NODES if not state.nodes.facts(name).unschedulable}
        return cls(at, pods, {key: each.min_count for key, each in state.groups.items()}, open_nodes)

    def running(self, gang):
        return sum(each.gang == gang and each.node is not None for each in self.pods.values())

    def activity_of(self, gang):
        if not any(each.gang == gang for each in self.pods.values()):
            return None
        return "running" if self.running(gang) >= self.minimums[gang] else "waiting"

    def cannot_fit_alone(self, gang):
        own = {each.node for each in self.pods.values() if each.gang == gang and each.node}
        return len(self.open_nodes | own) < self.minimums[gang]


def play(world, random, steps):
    """Return what the model sees in the middle of the quiet time after each step."""
    names, seen = count(), []
    templates = {}

    def member(gang):
        return pod(f"{gang}-{next(names)}", gpu=8, group=gang, restartPolicy="Never", **templates[gang])

    for step in range(steps):
        pods = sorted(key.partition("/")[2] for key in world.cluster.state.pods)
        action = OPENING[step] if step < len(OPENING) else random.choice(ACTIONS)
        if action == "gang":
            gang, size = f"g{next(names)}", random.randint(2, 3) if step else 3  # the next gang must wait
            templates[gang] = random.choice(world.priorities)
            world.apply(group(gang, size, **templates[gang]), *(member(gang) for _ in range(size)))
        elif action == "notebook":
            world.apply(pod(f"notebook-{next(names)}", gpu=8, restartPolicy="Always"))
        elif action == "node":
            world.apply(gpu_node(random.choice(NODES), is_cordoned=random.random() < 0.6))
        elif action in ("cordon", "uncordon"):
            world.apply(*(gpu_node(name, is_cordoned=action == "cordon") for name in NODES[1:]))
        elif action == "member":
            world.apply(member(random.choice(sorted(templates))))
        elif pods:
            world.delete(random.choice(pods))
        world.wait(QUIET_S // 2)
        seen.append(Seen.of(world.cluster, world.clock.now()))
        world.wait(QUIET_S // 2)
    world.apply(node("last"))
    return seen
