"""Situations in which one rule decides, such as a gang that is one Pod or one node short.

Random changes seldom reach them. A situation is a list of steps, which `ClusterMachine` plays. It states no
outcome: `rules.py` judges the log. Its Pods select nodes of its own, so it can be played in any cluster.

Together, the situations reach each type of event that a simulated cluster writes. Those that exist for their
events restart the scheduler while the objects are in their rare states. They also delete their objects in the
end, since each object slows down all later checks, and `rules.py` judges less while there are claims.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import pairwise
from random import Random
from typing import Any, Final

from ganger.domain.state.gpu.policy_state import HeldNodes
from ganger.testing.actions import Action, Apply, ChangeField, ConfigureScheduler, Delete, Wait
from ganger.testing.manifests import (
    Manifest,
    budget,
    child_composite,
    composite,
    configuration,
    group_with_pods,
    key_of,
    node,
    pod,
    priority_class,
)
from ganger.testing.sample_objects import (
    device_objects,
    namespace_and_workload,
    volume_claim_spec,
    volume_objects,
)
from ganger.testing.strategies import DEDICATED_TAINT, FINALIZER

_POOL: Final = "example.com/pool"


@dataclass(frozen=True)
class Work:
    """A test step: run the scheduler's worker for `seconds` of virtual time."""

    seconds: int = 0


@dataclass(frozen=True)
class Decide:
    """A test step: commit the next decision, and let no kubelet or controller react to it yet."""


@dataclass(frozen=True)
class Restart:
    """A test step: restart the scheduler from a snapshot."""


@dataclass(frozen=True)
class Overtake:
    """A test step: another process performs `action` between the next decision and its commit.

    Without `action`, it commits the same decision first. `is_harmless` means that the commit must still
    succeed.
    """

    action: Action | None
    is_harmless: bool = False


SituationStep = Action | Wait | Work | Decide | Restart | Overtake

_WORK_PAST_BACKOFF: Final = Work(75)
"""Longer than any backoff of three Pods under the generated configurations."""
_GPU_POLICY: Final = ConfigureScheduler(configuration(ganger={"policy": "gpu"}))
_HOLD_SOON: Final = ConfigureScheduler(
    configuration(ganger={"policy": "gpu", "holdAfter": "2s", "holdFactor": 0})
)


class _Pool:
    """Builds the nodes and one-core Pods of one test scenario, all prefixed with `name`."""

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

    def gang_or_tree(self, **spec: Any) -> tuple[list[Manifest], list[Manifest]]:
        """Return the groups, the root first, and the two Pods of a job that needs both Pods."""
        if self.random.random() < 0.6:
            group, *pods = self.gang_manifests("gang", 2, **spec)
            return [group], pods
        root = composite(f"{self.name}-root", 2, **spec)
        groups, members = zip(
            *(self.gang_manifests(suffix, 1, root["metadata"]["name"], **spec) for suffix in "ab"),
            strict=True,
        )
        return [root, *groups], list(members)

    def backoff_and_restart_steps(self) -> Iterator[SituationStep]:
        yield _WORK_PAST_BACKOFF
        if self.random.random() < 0.3:
            yield Restart()


def _build_apply_step(*manifests: Manifest) -> Apply:
    return Apply(manifests)


def _field_change_step(manifest: Manifest, what: str, value: object = None) -> ChangeField:
    return ChangeField(manifest["kind"], key_of(manifest), what, value)


def _build_delete_step(manifest: Manifest) -> Delete:
    return Delete(manifest["kind"], key_of(manifest), 0)


def _with_label(manifest: Manifest, value: str = "new") -> Manifest:
    return manifest | {"metadata": manifest["metadata"] | {"labels": {"change": value}}}


def _replacement_of(member: Manifest) -> Manifest:
    return member | {"metadata": member["metadata"] | {"name": f"{member['metadata']['name']}-new"}}


def _terminate_step(member: Manifest) -> Delete:
    """Delete a Pod that then stays for 20 seconds. With the default grace period, it would end at once."""
    return Delete("Pod", key_of(member), 20)


def one_pod_short(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps that block and unblock a gang: by a missing Pod, a raised minCount, a scheduling gate."""
    group, *pods = pool.gang_manifests("gang", 2)
    single = pool.pod("single", gates=["example.com/wait"])
    yield _build_apply_step(pool.node("node", 5), group, pods[0], single)
    yield from pool.backoff_and_restart_steps()
    yield _build_apply_step(pods[1])
    yield _field_change_step(single, "ungate")
    yield Work()
    late, gated = (
        pool.pod(suffix, group=group["metadata"]["name"], gates=gates)
        for suffix, gates in (("late", ()), ("gated", ["example.com/wait"]))
    )
    ways: list[list[SituationStep]] = [
        [
            _field_change_step(group, "minCount", 5),
            _build_apply_step(late),
            _field_change_step(group, "minCount", 3),
        ],
        [_build_apply_step(gated), _field_change_step(gated, "ungate")],
    ]
    for *gating, ungating in pool.random.sample(ways, len(ways)):
        yield from gating
        yield from pool.backoff_and_restart_steps()
        yield ungating
        yield Work()


def one_node_short(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps in which a gang's last node is unusable for one reason after another, and then usable."""
    group, *pods = pool.gang_manifests("gang", pool.size)
    yield _build_apply_step(pool.node("first", pool.size - 1), deleted := pool.node("deleted", 1))
    yield _build_delete_step(deleted)
    yield _build_apply_step(group, *pods)
    yield from pool.backoff_and_restart_steps()
    for number, fields in enumerate(pool.random.sample(_OBSTACLES, pool.random.choice([0, 5, 5, 5]))):
        # Such a node does not wake the gang, but a change of its own PodGroup does.
        yield _build_apply_step(pool.node("last", 1, **fields), _with_label(group, str(number)))
        yield _WORK_PAST_BACKOFF
    yield _build_apply_step(pool.node("last", 1))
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
    """Yield steps in which Pods wait for a one-core node whose Pod is deleted, ends or is preempted."""
    running = pool.pod("first")
    yield _build_apply_step(pool.node("node", 1), running)
    for way in pool.random.sample(["deleted", "ended"], 2):
        yield _build_apply_step(waiting := pool.pod(f"after-{way}"))
        yield from pool.backoff_and_restart_steps()
        yield (
            _build_delete_step(running)
            if way == "deleted"
            else _field_change_step(running, "phase", "Succeeded")
        )
        yield _WORK_PAST_BACKOFF
        running = waiting
    yield _build_apply_step(
        pool.pod("urgent", priorityClassName=pool.random.choice(["high", "high", "calm"]))
    )
    yield Overtake(_build_delete_step(running))
    yield _build_apply_step(pool.pod("victim", node=f"{pool.name}-node"))
    yield _WORK_PAST_BACKOFF


def one_group_short(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps in which a CompositePodGroup lacks a child group, then a core for it, and then starts."""
    root = parent = f"{pool.name}-root"
    yield _build_apply_step(pool.node("first", 2), composite(root, 2), *pool.gang_manifests("a", 1, root))
    if pool.random.random() < 0.5:
        yield _build_apply_step(child_composite(parent := f"{pool.name}-inner", 1, parent=root))
    *rest, last = pool.random.sample(pool.gang_manifests("b", 2, parent), 3)
    for manifests in (rest, [last], [pool.node("last", 1)]):
        yield _build_apply_step(*manifests)
        yield from pool.backoff_and_restart_steps()


def rivals(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps that queue Pods and gangs of two priorities for one core before the scheduler runs."""
    yield _build_apply_step(pool.node("node", 1))
    classes: list[Manifest] = [{}, {}, {"priorityClassName": pool.random.choice(["high", "calm"])}]
    for suffix, spec in zip(pool.random.sample("abc", 3), pool.random.sample(classes, 3), strict=True):
        is_gang = pool.random.random() < 0.5
        yield _build_apply_step(
            *(pool.gang_manifests(suffix, 1, **spec) if is_gang else [pool.pod(suffix, **spec)])
        )
        yield Wait(pool.random.choice([0, 400, 400]), 0)
    if pool.random.random() < 0.3:
        yield Restart()
    yield Work()


def retries(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps that add Pods to the older of two gangs in backoff, and then a node for only one Pod."""
    yield _build_apply_step(*pool.gang_manifests("older", 1), *pool.gang_manifests("younger", 1))
    for number in range(pool.size):
        yield Work(2)
        yield _build_apply_step(pool.pod(f"more-{number}", group=f"{pool.name}-older"))
    yield from pool.backoff_and_restart_steps()
    yield _build_apply_step(pool.node("node", 1))
    yield Work()


def late_commits(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps that change a gang's node, Pods or PodGroup between its decision and the commit."""
    host, (group, running, *pods) = pool.node("node", 3), pool.gang_manifests("gang", 3)
    running["spec"]["nodeName"] = host["metadata"]["name"]
    squatter = pool.pod("squatter", node=host["metadata"]["name"])
    changes: list[tuple[Action, Action]] = [
        (_build_apply_step(pool.node("node", 3, **pool.random.choice(_OBSTACLES))), _build_apply_step(host)),
        (_build_delete_step(host), _build_apply_step(host)),
        (_build_apply_step(squatter), _build_delete_step(squatter)),
        (_build_delete_step(pods[0]), _build_apply_step(pods[0])),
        (_build_delete_step(running), _build_apply_step(running)),
        (
            _field_change_step(pods[1], "phase", "Failed"),
            _build_apply_step(pool.pod("spare", group=group["metadata"]["name"])),
        ),
        (_field_change_step(group, "minCount", 4), _build_apply_step(group)),
    ]
    if pool.random.random() < 0.5:
        slower = configuration(podMaxBackoffSeconds=11)
        changes.append((ConfigureScheduler(slower), ConfigureScheduler(configuration())))
    yield Work()
    yield _build_apply_step(host, group, running, *pods)
    for change, undoing in pool.random.sample(changes, len(changes)):
        yield Overtake(change)
        yield undoing
    harmless = Overtake(_build_apply_step(priority_class(pool.name, 1)), is_harmless=True)
    yield pool.random.choice([harmless, Overtake(None)])
    yield Work()


def lost_node(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps that delete the node and the PodGroup of a running gang. The group waits for its Pods."""
    host = pool.node("node", 2)
    group, *pods = pool.gang_manifests("gang", 2)
    yield _build_apply_step(host, group, *pods)
    yield Work()
    for deleted in pool.random.sample([host, group], 2):
        yield _build_delete_step(deleted)
        yield Restart()
    if pool.random.random() < 0.5:
        yield from (_field_change_step(each, "phase", "Failed") for each in pods)
    yield _WORK_PAST_BACKOFF
    yield from map(_build_delete_step, pods)


def changed_objects(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps that create, change and delete the kinds of object that seldom change."""
    objects = [
        *namespace_and_workload(pool.name),
        composite(pool.name, 1),
        priority_class(pool.name, 1),
        budget(pool.name, labels={"app": "a"}, minAvailable=1),
    ]
    yield from _create_and_change_steps(pool, objects)
    yield from map(_build_delete_step, pool.random.sample(objects, len(objects)))


def _create_and_change_steps(pool: _Pool, objects: list[Manifest]) -> Iterator[SituationStep]:
    yield _build_apply_step(*pool.random.sample(objects, len(objects)))
    yield _build_apply_step(*map(_with_label, objects))
    yield Restart()


def late_binding(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps in which a Pod with a device loses its node while it waits for a volume, then starts.

    Its volume exists by then, so a second Pod waits for a volume of its own, and is bound late.
    """
    host = pool.node("node", 2)
    objects = [*volume_objects(pool.name, key_of(host)), *device_objects(pool.name, key_of(host))]
    user = pool.pod(
        "user",
        volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": pool.name}}],
        resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": pool.name}],
    )
    scratch = {"volumeClaimTemplate": {"spec": volume_claim_spec(pool.name)}}
    second = pool.pod("second", volumes=[{"name": "scratch", "ephemeral": scratch}])
    if pool.random.random() < 0.5:
        yield ConfigureScheduler(configuration(ganger={"policy": "gpu", "gpuResources": [pool.name]}))
    yield from _create_and_change_steps(pool, objects)
    yield _build_apply_step(user)
    yield _WORK_PAST_BACKOFF
    yield _build_apply_step(host)
    yield Decide()
    yield Restart()
    yield _build_delete_step(host)
    yield Work()
    yield _build_apply_step(host, second)
    yield _WORK_PAST_BACKOFF
    yield Restart()
    yield from map(_build_delete_step, (user, second, *reversed(objects), host))
    yield Work()


def lost_preemption(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps under the policy `gpu` in which a Pod takes a victim's place, and then does not stop."""
    host = pool.node("node", 1)
    victim = pool.pod("victim", node=key_of(host))
    urgent = pool.pod("urgent", priorityClassName="high")
    squatter = pool.pod("squatter", node=key_of(host))
    squatter["metadata"]["finalizers"] = [FINALIZER]
    yield ConfigureScheduler(configuration(ganger={"policy": "gpu", "stuckAfter": "2s"}))
    yield _build_apply_step(host, victim, urgent)
    yield Work()
    yield Restart()
    yield _build_delete_step(victim)
    yield _build_apply_step(squatter)
    yield Work(15)
    yield Restart()
    yield _build_delete_step(squatter)
    yield Work(3)
    yield Restart()
    yield _field_change_step(squatter, "release")
    yield from map(_build_delete_step, (urgent, host))


def futile_hold(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps under the policy `gpu` in which higher priorities keep taking a node held for a gang."""
    host = pool.node("node", 2, gpu=2)
    group, *_ = pool.gang_manifests("gang", 2)
    members = [pool.pod(suffix, gpu=1, group=group["metadata"]["name"]) for suffix in "ab"]
    passing = [
        pool.pod(f"high-{number}", gpu=1, priorityClassName="high", activeDeadlineSeconds=60)
        for number in range(HeldNodes.FUTILE_AFTER + 1)
    ]
    yield _HOLD_SOON
    yield _build_apply_step(host, passing[0], group, *members)
    yield Work(3)
    yield Restart()
    for running, following in pairwise(passing):
        yield _build_apply_step(following)
        yield _build_delete_step(running)
        yield Work(1)
    yield Restart()
    yield _build_delete_step(passing[-1])
    yield Work()
    yield from map(_build_delete_step, (*members, group, host))


def useful_hold(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps under the policy `gpu` in which a Pod gets the node that is held for it."""
    host = pool.node("node", 2, gpu=2)
    running = pool.pod("running", gpu=1, node=key_of(host), activeDeadlineSeconds=5)
    large = pool.pod("large", gpu=2)
    yield _HOLD_SOON
    yield _build_apply_step(host, running, large)
    yield Work(6)
    yield Restart()
    yield from map(_build_delete_step, (running, large, host))


def replaced_member(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps under the policy `gpu` in which one member of a running gang is replaced while it ends.

    A taint keeps other jobs from the node. At times, a second member is deleted just before the commit.
    """
    taint = {"key": _POOL, "value": pool.name, "effect": "NoSchedule"}
    host = pool.node("node", pool.size + 1, taints=[taint])
    group, *pods = pool.gang_manifests("gang", pool.size)
    for member in pods:
        member["spec"]["tolerations"] = [taint]
    replacement = _replacement_of(pods[0])
    yield _GPU_POLICY
    yield _build_apply_step(host, group, *pods)
    yield Work()
    yield _terminate_step(pods[0])
    yield _build_apply_step(replacement)
    if pool.random.random() < 0.3:
        yield Overtake(_terminate_step(pods[1]))
    yield Work()
    yield from map(_build_delete_step, (replacement, *pods, group, host))


def replaced_gang(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps under the policy `gpu` in which all Pods of a gang or tree are replaced while they end.

    There is a core for only one more Pod. It is free, or a Pod of a lower priority uses it.
    """
    host = pool.node("node", 3)
    groups, pods = pool.gang_or_tree(priorityClassName="high")
    lower = [pool.pod("lower", node=key_of(host))] if pool.random.random() < 0.5 else []
    replacements = list(map(_replacement_of, pods))
    yield _GPU_POLICY
    yield _build_apply_step(host, *lower, *groups, *pods)
    yield Work()
    yield from map(_terminate_step, pods)
    for replacement in replacements:
        yield _build_apply_step(replacement)
        yield Work(2)
    yield from pool.backoff_and_restart_steps()
    yield from map(_build_delete_step, (*replacements, *lower, *reversed(groups), host))


def blocked_gang(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps under the policy `gpu` in which a gang or tree that has nodes becomes unable to start.

    It has preempted for the nodes, holds them, or runs on them.
    """
    host = pool.node("node", 2, gpu=2)
    way = pool.random.choice(["preempts", "preempts", "holds", "runs"])
    groups, pods = pool.gang_or_tree(**({"priorityClassName": "high"} if way == "preempts" else {}))
    others = [] if way == "runs" else [pool.pod("other", node=key_of(host), activeDeadlineSeconds=60)]
    gated = _replacement_of(pods[0]) | {"spec": pods[0]["spec"] | {"schedulingGates": [{"name": _POOL}]}}
    pods[1]["metadata"]["finalizers"] = [FINALIZER]
    limit = pool.random.choice(["never", "2s", "2s", "1m"])
    settings = {"policy": "gpu", "holdAfter": "2s", "holdFactor": 0, "holdForLostMember": limit}
    yield ConfigureScheduler(configuration(ganger=settings))
    yield _build_apply_step(host, *others, *groups, *pods)
    yield Work(3)
    blocks: list[list[SituationStep]] = [
        [_build_delete_step(pods[0])],
        [_build_delete_step(pods[0]), _build_apply_step(gated)],
        [_field_change_step(groups[-1], "minCount", 3)],
        [_build_delete_step(groups[0]), _build_delete_step(pods[0])],
        [_build_delete_step(pods[1])],  # its finalizer keeps it
    ]
    yield from pool.random.choice(blocks)
    yield Work(3)
    yield Restart()
    yield _WORK_PAST_BACKOFF
    yield _field_change_step(pods[1], "release")
    yield from map(_build_delete_step, (gated, *pods, *others, *reversed(groups), host))


def shrunken_gang(pool: _Pool) -> Iterator[SituationStep]:
    """Yield steps under the policy `gpu` in which a gang of three loses two members, and gets one new Pod.

    The node of one member is deleted, so a spare node is kept for the gang. The other member terminates.
    """
    host, lost, spare = pool.node("node", 2), pool.node("lost", 1), pool.node("spare", 1)
    group, *pods = pool.gang_manifests("gang", 3)
    for member, its_node in zip(pods, (lost, host, host), strict=True):
        member["spec"]["nodeName"] = key_of(its_node)
    replacement = pool.pod("gang-new", group=group["metadata"]["name"])
    yield ConfigureScheduler(configuration(ganger={"policy": "gpu", "holdForLostMember": "2s"}))
    yield _build_apply_step(host, lost, spare, group, *pods)
    yield Work()
    yield _build_delete_step(lost)
    yield _terminate_step(pods[1])
    yield _build_apply_step(replacement)
    yield Work(5)
    yield from map(_build_delete_step, (replacement, *pods, group, host, spare))


SITUATIONS: Final[dict[str, Callable[[_Pool], Iterator[SituationStep]]]] = {
    each.__name__: each
    for each in (
        *(lost_node, changed_objects, late_binding, lost_preemption, futile_hold, useful_hold),
        *(replaced_member, replaced_gang, blocked_gang, shrunken_gang),
        *(one_pod_short, one_node_short, full_node, one_group_short, rivals, retries, late_commits),
    )
}
"""In the order in which a run begins with them: first the situations that delete their objects."""


def situation_steps(situation: str, variant: int, number: int) -> Iterator[SituationStep]:
    """Yield a named scenario's steps. `variant` is the random seed (0: no steps); `number` a name suffix."""
    if variant:
        yield from SITUATIONS[situation](_Pool(f"{situation.replace('_', '-')}-{number}", Random(variant)))
