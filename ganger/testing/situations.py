"""Situations in which one rule decides, such as a gang that is one Pod or one node short.

Random changes seldom reach them. A situation is a list of steps, which `ClusterMachine` plays. It states no
outcome: `rules.py` judges the log. Its Pods select nodes of its own, so it can be played in any cluster.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from random import Random
from typing import Any, Final, TypeAlias

from ganger.testing.actions import Action, Apply, ChangeField, ConfigureScheduler, Delete, Wait
from ganger.testing.manifests import (
    Manifest,
    composite,
    configuration,
    inner,
    key_of,
    leaf,
    node,
    pod,
    priority_class,
)
from ganger.testing.strategies import DEDICATED

_POOL: Final = "example.com/pool"


@dataclass(frozen=True)
class Work:
    """The worker does all that is due within `seconds`."""

    seconds: int = 0


@dataclass(frozen=True)
class Restart:
    """The process starts again from a snapshot."""


@dataclass(frozen=True)
class Overtake:
    """Another process acts between the next decision and its commit. Without `action`, it decides too.

    No decision relies on an action that `is_harmless`.
    """

    action: Action | None
    is_harmless: bool = False


Step: TypeAlias = Action | Wait | Work | Restart | Overtake

_RETRY: Final = Work(75)
"""Longer than any backoff of three Pods under the generated configurations."""


class _Pool:
    """Makes the objects of one situation. Their names begin with `name`, and each Pod requests one core."""

    def __init__(self, name: str, random: Random) -> None:
        self.name, self.random = name, random
        self.size = random.choice([2, 2, 3])
        """The minCount of its gang."""

    def node(self, suffix: str, cores: int, **fields: Any) -> Manifest:
        return node(f"{self.name}-{suffix}", **{"cpu": str(cores), "labels": {_POOL: self.name}, **fields})

    def pod(self, suffix: str, **fields: Any) -> Manifest:
        return pod(f"{self.name}-{suffix}", cpu="1", nodeSelector={_POOL: self.name}, **fields)

    def gang(self, suffix: str, size: int, parent: str | None = None, **spec: Any) -> list[Manifest]:
        """Return a PodGroup and exactly minCount Pods. `spec` is added to all of them."""
        pods = {"nodeSelector": {_POOL: self.name}, **spec}
        return leaf(f"{self.name}-{suffix}", size, [1] * size, parent=parent, pods=pods, **spec)

    def pause(self) -> Iterator[Step]:
        """Let the worker do all that it can, and sometimes restart it."""
        yield _RETRY
        if self.random.random() < 0.3:
            yield Restart()


def _apply(*manifests: Manifest) -> Apply:
    return Apply(manifests)


def _change(manifest: Manifest, what: str, value: object = None) -> ChangeField:
    return ChangeField(manifest["kind"], key_of(manifest), what, value)


def _delete(manifest: Manifest) -> Delete:
    return Delete(manifest["kind"], key_of(manifest), 0)


def one_pod_short(pool: _Pool) -> Iterator[Step]:
    """Gate a gang in each way, in any order: it lacks a Pod, its minCount is raised, or a Pod has a gate."""
    group, *pods = pool.gang("gang", 2)
    single = pool.pod("single", gates=["example.com/wait"])
    yield _apply(pool.node("node", 5), group, pods[0], single)
    yield from pool.pause()
    yield _apply(pods[1])
    yield _change(single, "ungate")
    yield Work()
    late, gated = (
        pool.pod(suffix, group=group["metadata"]["name"], gates=gates)
        for suffix, gates in (("late", ()), ("gated", ["example.com/wait"]))
    )
    ways: list[list[Step]] = [
        [_change(group, "minCount", 5), _apply(late), _change(group, "minCount", 3)],
        [_apply(gated), _change(gated, "ungate")],
    ]
    for *gating, ungating in pool.random.sample(ways, len(ways)):
        yield from gating
        yield from pool.pause()
        yield ungating
        yield Work()


def one_node_short(pool: _Pool) -> Iterator[Step]:
    """Refuse a gang its last node for one reason after the other, and then let it have the node."""
    group, *pods = pool.gang("gang", pool.size)
    yield _apply(pool.node("first", pool.size - 1), deleted := pool.node("deleted", 1))
    yield _delete(deleted)
    yield _apply(group, *pods)
    yield from pool.pause()
    for number, fields in enumerate(pool.random.sample(_OBSTACLES, pool.random.choice([0, 5, 5, 5]))):
        # Such a node does not wake the gang, but a change of its own PodGroup does.
        relabeled = group | {"metadata": group["metadata"] | {"labels": {"change": str(number)}}}
        yield _apply(pool.node("last", 1, **fields), relabeled)
        yield _RETRY
    yield _apply(pool.node("last", 1))
    yield _RETRY


_OBSTACLES: Final[tuple[Manifest, ...]] = (
    {"cpu": "999m"},
    {"pods": 0},
    {"taints": [DEDICATED]},
    {"unschedulable": True},
    {"labels": {}},
)
"""Fields with which a node takes no Pod of its pool."""


def full_node(pool: _Pool) -> Iterator[Step]:
    """Pass one core from Pod to Pod. A Pod is deleted, ends or is preempted, in any order."""
    running = pool.pod("first")
    yield _apply(pool.node("node", 1), running)
    for way in pool.random.sample(["deleted", "ended"], 2):
        yield _apply(waiting := pool.pod(f"after-{way}"))
        yield from pool.pause()
        yield _delete(running) if way == "deleted" else _change(running, "phase", "Succeeded")
        yield _RETRY
        running = waiting
    yield _apply(pool.pod("urgent", priorityClassName=pool.random.choice(["high", "high", "calm"])))
    yield Overtake(_delete(running))
    yield _apply(pool.pod("victim", node=f"{pool.name}-node"))
    yield _RETRY


def one_group_short(pool: _Pool) -> Iterator[Step]:
    """Let a composite lack a group, then lack a core for that group, and then start."""
    root = parent = f"{pool.name}-root"
    yield _apply(pool.node("first", 2), composite(root, 2), *pool.gang("a", 1, root))
    if pool.random.random() < 0.5:
        yield _apply(inner(parent := f"{pool.name}-inner", 1, parent=root))
    *rest, last = pool.random.sample(pool.gang("b", 2, parent), 3)
    for manifests in (rest, [last], [pool.node("last", 1)]):
        yield _apply(*manifests)
        yield from pool.pause()


def rivals(pool: _Pool) -> Iterator[Step]:
    """Queue Pods and gangs of two priorities at different times, before the worker sees any of them."""
    yield _apply(pool.node("node", 1))
    classes: list[Manifest] = [{}, {}, {"priorityClassName": pool.random.choice(["high", "calm"])}]
    for suffix, spec in zip(pool.random.sample("abc", 3), pool.random.sample(classes, 3), strict=True):
        is_gang = pool.random.random() < 0.5
        yield _apply(*(pool.gang(suffix, 1, **spec) if is_gang else [pool.pod(suffix, **spec)]))
        yield Wait(pool.random.choice([0, 400, 400]), 0)
    if pool.random.random() < 0.3:
        yield Restart()
    yield Work()


def retries(pool: _Pool) -> Iterator[Step]:
    """Retry the older of two refused gangs during its backoffs, and then add a node for one of them."""
    yield _apply(*pool.gang("older", 1), *pool.gang("younger", 1))
    for number in range(pool.size):
        yield Work(2)
        yield _apply(pool.pod(f"more-{number}", group=f"{pool.name}-older"))
    yield from pool.pause()
    yield _apply(pool.node("node", 1))
    yield Work()


def late_commits(pool: _Pool) -> Iterator[Step]:
    """Change each object that the decision for a gang relies on before the commit, and change it back."""
    host, (group, running, *pods) = pool.node("node", 3), pool.gang("gang", 3)
    running["spec"]["nodeName"] = host["metadata"]["name"]
    squatter = pool.pod("squatter", node=host["metadata"]["name"])
    changes: list[tuple[Action, Action]] = [
        (_apply(pool.node("node", 3, **pool.random.choice(_OBSTACLES))), _apply(host)),
        (_delete(host), _apply(host)),
        (_apply(squatter), _delete(squatter)),
        (_delete(pods[0]), _apply(pods[0])),
        (_delete(running), _apply(running)),
        (_change(pods[1], "phase", "Failed"), _apply(pool.pod("spare", group=group["metadata"]["name"]))),
        (_change(group, "minCount", 4), _apply(group)),
    ]
    if pool.random.random() < 0.5:
        slower = configuration(podMaxBackoffSeconds=11)
        changes.append((ConfigureScheduler(slower), ConfigureScheduler(configuration())))
    yield Work()
    yield _apply(host, group, running, *pods)
    for change, undoing in pool.random.sample(changes, len(changes)):
        yield Overtake(change)
        yield undoing
    harmless = Overtake(_apply(priority_class(pool.name, 1)), is_harmless=True)
    yield pool.random.choice([harmless, Overtake(None)])
    yield Work()


SITUATIONS: Final[dict[str, Callable[[_Pool], Iterator[Step]]]] = {
    each.__name__: each
    for each in (one_pod_short, one_node_short, full_node, one_group_short, rivals, retries, late_commits)
}


def steps_of(situation: str, variant: int, number: int) -> Iterator[Step]:
    """Yield the steps of a `situation`, or none for the variant 0. `number` makes its names unique."""
    if variant:
        yield from SITUATIONS[situation](_Pool(f"{situation.replace('_', '-')}-{number}", Random(variant)))
