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
    child_composite,
    composite,
    configuration,
    group_with_pods,
    key_of,
    node,
    pod,
    priority_class,
)
from ganger.testing.strategies import DEDICATED_TAINT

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


SituationStep: TypeAlias = Action | Wait | Work | Restart | Overtake

_WORK_PAST_BACKOFF: Final = Work(75)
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

    def gang_manifests(
        self, suffix: str, size: int, parent: str | None = None, **spec: Any
    ) -> list[Manifest]:
        """Return a PodGroup and exactly minCount Pods. `spec` is added to all of them."""
        pods = {"nodeSelector": {_POOL: self.name}, **spec}
        return group_with_pods(f"{self.name}-{suffix}", size, [1] * size, parent=parent, pods=pods, **spec)

    def work_and_maybe_restart(self) -> Iterator[SituationStep]:
        yield _WORK_PAST_BACKOFF
        if self.random.random() < 0.3:
            yield Restart()


def _apply_action(*manifests: Manifest) -> Apply:
    return Apply(manifests)


def _change_field_action(manifest: Manifest, what: str, value: object = None) -> ChangeField:
    return ChangeField(manifest["kind"], key_of(manifest), what, value)


def _delete_action(manifest: Manifest) -> Delete:
    return Delete(manifest["kind"], key_of(manifest), 0)


def one_pod_short(pool: _Pool) -> Iterator[SituationStep]:
    """Gate a gang in each way, in any order: it lacks a Pod, its minCount is raised, or a Pod has a gate."""
    group, *pods = pool.gang_manifests("gang", 2)
    single = pool.pod("single", gates=["example.com/wait"])
    yield _apply_action(pool.node("node", 5), group, pods[0], single)
    yield from pool.work_and_maybe_restart()
    yield _apply_action(pods[1])
    yield _change_field_action(single, "ungate")
    yield Work()
    late, gated = (
        pool.pod(suffix, group=group["metadata"]["name"], gates=gates)
        for suffix, gates in (("late", ()), ("gated", ["example.com/wait"]))
    )
    ways: list[list[SituationStep]] = [
        [
            _change_field_action(group, "minCount", 5),
            _apply_action(late),
            _change_field_action(group, "minCount", 3),
        ],
        [_apply_action(gated), _change_field_action(gated, "ungate")],
    ]
    for *gating, ungating in pool.random.sample(ways, len(ways)):
        yield from gating
        yield from pool.work_and_maybe_restart()
        yield ungating
        yield Work()


def one_node_short(pool: _Pool) -> Iterator[SituationStep]:
    """Refuse a gang its last node for one reason after the other, and then let it have the node."""
    group, *pods = pool.gang_manifests("gang", pool.size)
    yield _apply_action(pool.node("first", pool.size - 1), deleted := pool.node("deleted", 1))
    yield _delete_action(deleted)
    yield _apply_action(group, *pods)
    yield from pool.work_and_maybe_restart()
    for number, fields in enumerate(pool.random.sample(_OBSTACLES, pool.random.choice([0, 5, 5, 5]))):
        # Such a node does not wake the gang, but a change of its own PodGroup does.
        relabeled = group | {"metadata": group["metadata"] | {"labels": {"change": str(number)}}}
        yield _apply_action(pool.node("last", 1, **fields), relabeled)
        yield _WORK_PAST_BACKOFF
    yield _apply_action(pool.node("last", 1))
    yield _WORK_PAST_BACKOFF


_OBSTACLES: Final[tuple[Manifest, ...]] = (
    {"cpu": "999m"},
    {"pods": 0},
    {"taints": [DEDICATED_TAINT]},
    {"unschedulable": True},
    {"labels": {}},
)
"""Fields with which a node takes no Pod of its pool."""


def full_node(pool: _Pool) -> Iterator[SituationStep]:
    """Pass one core from Pod to Pod. A Pod is deleted, ends or is preempted, in any order."""
    running = pool.pod("first")
    yield _apply_action(pool.node("node", 1), running)
    for way in pool.random.sample(["deleted", "ended"], 2):
        yield _apply_action(waiting := pool.pod(f"after-{way}"))
        yield from pool.work_and_maybe_restart()
        yield (
            _delete_action(running)
            if way == "deleted"
            else _change_field_action(running, "phase", "Succeeded")
        )
        yield _WORK_PAST_BACKOFF
        running = waiting
    yield _apply_action(pool.pod("urgent", priorityClassName=pool.random.choice(["high", "high", "calm"])))
    yield Overtake(_delete_action(running))
    yield _apply_action(pool.pod("victim", node=f"{pool.name}-node"))
    yield _WORK_PAST_BACKOFF


def one_group_short(pool: _Pool) -> Iterator[SituationStep]:
    """Let a composite lack a group, then lack a core for that group, and then start."""
    root = parent = f"{pool.name}-root"
    yield _apply_action(pool.node("first", 2), composite(root, 2), *pool.gang_manifests("a", 1, root))
    if pool.random.random() < 0.5:
        yield _apply_action(child_composite(parent := f"{pool.name}-inner", 1, parent=root))
    *rest, last = pool.random.sample(pool.gang_manifests("b", 2, parent), 3)
    for manifests in (rest, [last], [pool.node("last", 1)]):
        yield _apply_action(*manifests)
        yield from pool.work_and_maybe_restart()


def rivals(pool: _Pool) -> Iterator[SituationStep]:
    """Queue Pods and gangs of two priorities at different times, before the worker sees any of them."""
    yield _apply_action(pool.node("node", 1))
    classes: list[Manifest] = [{}, {}, {"priorityClassName": pool.random.choice(["high", "calm"])}]
    for suffix, spec in zip(pool.random.sample("abc", 3), pool.random.sample(classes, 3), strict=True):
        is_gang = pool.random.random() < 0.5
        yield _apply_action(
            *(pool.gang_manifests(suffix, 1, **spec) if is_gang else [pool.pod(suffix, **spec)])
        )
        yield Wait(pool.random.choice([0, 400, 400]), 0)
    if pool.random.random() < 0.3:
        yield Restart()
    yield Work()


def retries(pool: _Pool) -> Iterator[SituationStep]:
    """Retry the older of two refused gangs during its backoffs, and then add a node for one of them."""
    yield _apply_action(*pool.gang_manifests("older", 1), *pool.gang_manifests("younger", 1))
    for number in range(pool.size):
        yield Work(2)
        yield _apply_action(pool.pod(f"more-{number}", group=f"{pool.name}-older"))
    yield from pool.work_and_maybe_restart()
    yield _apply_action(pool.node("node", 1))
    yield Work()


def late_commits(pool: _Pool) -> Iterator[SituationStep]:
    """Change each object that the decision for a gang relies on before the commit, and change it back."""
    host, (group, running, *pods) = pool.node("node", 3), pool.gang_manifests("gang", 3)
    running["spec"]["nodeName"] = host["metadata"]["name"]
    squatter = pool.pod("squatter", node=host["metadata"]["name"])
    changes: list[tuple[Action, Action]] = [
        (_apply_action(pool.node("node", 3, **pool.random.choice(_OBSTACLES))), _apply_action(host)),
        (_delete_action(host), _apply_action(host)),
        (_apply_action(squatter), _delete_action(squatter)),
        (_delete_action(pods[0]), _apply_action(pods[0])),
        (_delete_action(running), _apply_action(running)),
        (
            _change_field_action(pods[1], "phase", "Failed"),
            _apply_action(pool.pod("spare", group=group["metadata"]["name"])),
        ),
        (_change_field_action(group, "minCount", 4), _apply_action(group)),
    ]
    if pool.random.random() < 0.5:
        slower = configuration(podMaxBackoffSeconds=11)
        changes.append((ConfigureScheduler(slower), ConfigureScheduler(configuration())))
    yield Work()
    yield _apply_action(host, group, running, *pods)
    for change, undoing in pool.random.sample(changes, len(changes)):
        yield Overtake(change)
        yield undoing
    harmless = Overtake(_apply_action(priority_class(pool.name, 1)), is_harmless=True)
    yield pool.random.choice([harmless, Overtake(None)])
    yield Work()


SITUATIONS: Final[dict[str, Callable[[_Pool], Iterator[SituationStep]]]] = {
    each.__name__: each
    for each in (one_pod_short, one_node_short, full_node, one_group_short, rivals, retries, late_commits)
}


def situation_steps(situation: str, variant: int, number: int) -> Iterator[SituationStep]:
    """Yield the steps of a `situation`, or none for the variant 0. `number` makes its names unique."""
    if variant:
        yield from SITUATIONS[situation](_Pool(f"{situation.replace('_', '-')}-{number}", Random(variant)))
