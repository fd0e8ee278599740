"""Hypothesis strategies for the objects of a small, full cluster, for changes, and for logs.

The cluster is small on purpose: with few names and little free space, objects affect each other.
`actions()` are for any cluster (`Target`). `memory_clusters()` are clusters after some changes, with
decisions and actions of nodes in between, and `logs()` are their events.
"""

from collections.abc import Sequence
from itertools import chain
from random import Random

from hypothesis import strategies as st

from ganger.domain.events import Event
from ganger.domain.kube.times import SECOND
from ganger.testing.actions import (
    TOLERATION,
    Action,
    Apply,
    ChangeField,
    ConfigureScheduler,
    Delete,
    Wait,
    perform,
)
from ganger.testing.manifests import Manifest, budget, composite, group, key_of, node, pod, priority_class
from ganger.testing.memory_cluster import MemoryCluster
from ganger.testing.profiles import configurations

NODES = ("n0", "n1", "n2", "n3")
GROUPS = ("g0", "g1", "g2")
MEMBERS = {name: tuple(f"{name}-{number}" for number in range(5)) for name in GROUPS}
SINGLES = ("s0", "s1", "s2", "s3")
PODS = (*SINGLES, *(name for names in MEMBERS.values() for name in names))
HIGH_GROUP = "g2"
"""The PodGroup with a higher priority than the other groups. Most of its members have that priority."""
PARENTS = ("c0", "c1", "c2", "c3")
HIGH_PARENT = PARENTS[-1]
"""The parent with the priority of the Pods in HIGH_GROUP."""
BUDGETS = ("b0", "b1")
SMALL_GROUP = "small"
DEDICATED_TAINT = {"key": "dedicated", "value": "gpu", "effect": "NoSchedule"}
PREFER_NO_SCHEDULE_TAINT = {"key": "old", "value": "", "effect": "PreferNoSchedule"}
FINALIZER = "example.com/held"
ZONE = "topology.kubernetes.io/zone"


CLASSES = (priority_class("high", 100), priority_class("calm", 100, "Never"))


def _random_node(random: Random, name: str = "", *, is_open: bool = False) -> Manifest:
    return node(
        name or random.choice(NODES),
        cpu=random.choice(["1", "2", "4"]),
        gpu=random.choice([None, 1, 2]),
        pods=random.choice([2, 110, 110]),
        labels={ZONE: random.choice("ab")},
        taints=random.choice([[], [], [], [DEDICATED_TAINT], [PREFER_NO_SCHEDULE_TAINT]]),
        unschedulable=random.random() < 0.1 and not is_open,
    )


def _random_pod_group(random: Random) -> Manifest:
    name = random.choice(GROUPS)
    spec: Manifest = {}
    if name == HIGH_GROUP:
        spec["priorityClassName"] = random.choice(["high", "high", "calm"])
    if name != GROUPS[0] and random.random() < 0.7:
        above = HIGH_PARENT if name == HIGH_GROUP else random.choice(PARENTS)
        spec["parentCompositePodGroupName"] = above
        spec["workloadRef"] = {"workloadName": "job", "templateName": "leaf"}
    return group(name, random.choice([None, 1, 2, 2, 3, 3, 4]), **spec, **_random_group_options(random))


def _random_composite_group(random: Random) -> Manifest:
    name = random.choice(PARENTS)
    spec: Manifest = {}
    if name == HIGH_PARENT:
        spec["priorityClassName"] = random.choice(["high", "high", "calm"])
    elif name != PARENTS[0] and random.random() < 0.7:
        spec["parentCompositePodGroupName"] = random.choice(PARENTS[:-1])
    return composite(name, random.choice([None, 1, 1, 2]), **spec, **_random_group_options(random))


def _random_group_options(random: Random) -> Manifest:
    """Return a random topology constraint and disruption mode, as fields of a group's spec."""
    bounds: Manifest = {}
    if random.random() < 0.2:
        bounds["schedulingConstraints"] = {"topology": [{"key": ZONE}]}
    if random.random() < 0.3:
        bounds["disruptionMode"] = {"all": {}}
    return bounds


def _random_disruption_budget(random: Random) -> Manifest:
    spec: Manifest = {"minAvailable": random.choice([1, 2, "50%"])}
    return budget(random.choice(BUDGETS), labels={"app": "a"}, **spec)


def _random_pod(random: Random, name: str) -> Manifest:
    joined = name.partition("-")[0] if "-" in name else None
    spec: Manifest = {}
    if random.random() < (0.9 if joined == HIGH_GROUP else 0.05):
        spec["priorityClassName"] = "high"
    if random.random() < 0.2:
        spec["tolerations"] = [TOLERATION]
    if random.random() < 0.1:
        spec["nodeSelector"] = {ZONE: random.choice("ab")}
    if random.random() < 0.04:
        spec["schedulerName"] = "other-scheduler"
    if random.random() < 0.3:
        spec["terminationGracePeriodSeconds"] = random.choice([0, 5])
    manifest = pod(
        name,
        cpu=random.choice(["500m", "1", "1", "2"]),
        gpu=random.choice([None, None, None, 1]),
        group=joined,
        node=random.choice([*NODES, "lost"]) if random.random() < 0.05 else None,
        annotations={"ganger.dev/run-seconds": random.choice(["3", "60"])} if random.random() < 0.3 else None,
        **spec,
    )
    if random.random() < 0.3:
        manifest["metadata"]["labels"] = {"app": "a"}
    if random.random() < 0.06 and "nodeName" not in manifest["spec"]:
        manifest["spec"]["schedulingGates"] = [{"name": "example.com/wait"}]
    if random.random() < 0.06:
        manifest["metadata"]["finalizers"] = [FINALIZER]
    if random.random() < 0.1:
        manifest["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    return manifest


def _random_gang(random: Random) -> tuple[Manifest, ...]:
    """Return a random PodGroup (sometimes left out) and some of its Pods, identical or each random."""
    pod_group = _random_pod_group(random)
    names = MEMBERS[pod_group["metadata"]["name"]]
    seed = random.randrange(1000)
    alike = random.random() < 0.6
    pods = [
        _random_pod(Random(seed if alike else seed + number), name)
        for number, name in enumerate(random.sample(names, random.randint(1, len(names))))
    ]
    return tuple(random.choice([[pod_group, *pods], [*pods, pod_group], pods, [pod_group, *pods]]))


def _random_group_tree(random: Random) -> tuple[Manifest, ...]:
    """Composites, and one or two groups with Pods, most of them below a composite."""
    above = [_random_composite_group(random) for _ in range(random.randint(1, 2))]
    below = [each for _ in range(random.randint(1, 2)) for each in _random_gang(random)]
    unique = {(each["kind"], each["metadata"]["name"]): each for each in [*above, *below]}
    return tuple(unique.values())


def _random_namespaced_gang(random: Random) -> tuple[Manifest, ...]:
    """A gang in one of two namespaces. Most of its Pods have a deadline."""
    namespace, gang = random.choice(["default", "other"]), _random_gang(random)
    for each in gang:
        each["metadata"]["namespace"] = namespace
        if each["kind"] == "Pod" and random.random() < 0.8:
            each["spec"]["activeDeadlineSeconds"] = random.choice([2, 5, 50])
    return gang


def _random_scoring_scenario(random: Random) -> tuple[Manifest, ...]:
    """Two to four nodes, and small Pods that fit on each of them. So only the scores choose their nodes."""
    nodes = [
        _random_node(random, name, is_open=True)
        for name in random.sample(NODES, random.randint(2, len(NODES)))
    ]
    brief = {"ganger.dev/run-seconds": "3"}
    gang = random.choice([None, SMALL_GROUP])
    pods = [
        pod(f"small-{number}", cpu="250m", group=gang, annotations=brief, tolerations=[TOLERATION])
        for number in range(3)
    ]
    return (*nodes, *([group(gang, len(pods))] if gang else []), *pods)


# Created once. Hypothesis then chooses among them, and failing examples shrink to few of them.
SOME_NODES = [_random_node(Random(seed)) for seed in range(60)]
SOME_GROUPS = [_random_pod_group(Random(seed)) for seed in range(40)]
SOME_PODS = [_random_pod(Random(seed), PODS[seed % len(PODS)]) for seed in range(400)]
SOME_GANGS = [_random_gang(Random(seed)) for seed in range(200)]
SOME_GANGS_OF_TEAMS = [_random_namespaced_gang(Random(seed)) for seed in range(100)]
SOME_COMPOSITES = [_random_composite_group(Random(seed)) for seed in range(60)]
SOME_TREES = [_random_group_tree(Random(seed)) for seed in range(200)]
SOME_BUDGETS = [_random_disruption_budget(Random(seed)) for seed in range(20)]
SOME_CONTESTS = [_random_scoring_scenario(Random(seed)) for seed in range(60)]


def _sampled_by_index[T](values: Sequence[T]) -> st.SearchStrategy[T]:
    """Like `st.sampled_from`, but with a short repr that does not list the values."""
    return st.integers(0, len(values) - 1).map(lambda index: values[index])


# Created once, since Hypothesis takes longer to validate new strategies than to use them.
_POD_KEYS = st.sampled_from([f"default/{name}" for name in PODS])
_GROUP_KEYS = st.sampled_from([f"default/{name}" for name in GROUPS])
_NODE_MANIFESTS = _sampled_by_index(SOME_NODES)
_POD_MANIFESTS = _sampled_by_index(SOME_PODS)
_ACTIONS: tuple[st.SearchStrategy[Action], ...] = (
    *[st.builds(Apply, _sampled_by_index(SOME_GANGS)) for _ in range(3)],
    *[st.builds(Apply, _sampled_by_index(SOME_TREES)) for _ in range(3)],
    st.builds(Apply, st.tuples(_sampled_by_index(SOME_COMPOSITES))),
    st.builds(Apply, st.tuples(_sampled_by_index(SOME_BUDGETS))),
    st.builds(Apply, st.lists(_POD_MANIFESTS, min_size=1, max_size=3, unique_by=key_of).map(tuple)),
    *[st.builds(Apply, st.tuples(_NODE_MANIFESTS)) for _ in range(3)],
    st.builds(Apply, st.tuples(_sampled_by_index(SOME_GROUPS))),
    st.builds(Delete, st.just("Pod"), _POD_KEYS, st.sampled_from([None, None, 0])),
    st.builds(Delete, st.just("Node"), st.sampled_from(NODES)),
    st.builds(Delete, st.just("PodGroup"), _GROUP_KEYS),
    st.builds(
        Delete, st.just("CompositePodGroup"), _sampled_by_index([f"default/{name}" for name in PARENTS])
    ),
    st.builds(
        Delete, st.just("PodDisruptionBudget"), _sampled_by_index([f"default/{name}" for name in BUDGETS])
    ),
    st.builds(ChangeField, st.just("PodGroup"), _GROUP_KEYS, st.just("minCount"), st.integers(1, 5)),
    st.builds(ChangeField, st.just("Pod"), _POD_KEYS, st.sampled_from(["ungate", "tolerate", "release"])),
    st.builds(
        ChangeField, st.just("Pod"), _POD_KEYS, st.just("phase"), st.sampled_from(["Failed", "Succeeded"])
    ),
)
WAITS = st.builds(
    Wait, st.sampled_from([0, 0, 1, 400, 1000, 2500, 60_000]), st.sampled_from([0, 1, 1, 2, 50])
)
_SOME_ACTIONS = st.one_of(*_ACTIONS)
_ANY_ACTIONS = st.one_of(*_ACTIONS, st.builds(ConfigureScheduler, configurations()))
MACHINE_ACTIONS = st.one_of(
    _ANY_ACTIONS,
    *[st.builds(Apply, _sampled_by_index(SOME_GANGS_OF_TEAMS)) for _ in range(3)],
    st.builds(ChangeField, st.just("Pod"), _POD_KEYS, st.just("deadline"), st.sampled_from([2, 50])),
)
"""`any_actions()`, with deadlines and a second namespace."""


def node_manifests() -> st.SearchStrategy[Manifest]:
    """Return a strategy for Node manifests, named n0 to n3."""
    return _NODE_MANIFESTS


def contests() -> st.SearchStrategy[tuple[Manifest, ...]]:
    """Return a strategy for nodes and small Pods that fit on all of them, so that scoring picks the node."""
    return _sampled_by_index(SOME_CONTESTS)


def pod_manifests() -> st.SearchStrategy[Manifest]:
    """Return a strategy for Pod manifests from a small set of names; most belong to a PodGroup."""
    return _POD_MANIFESTS


def gangs() -> st.SearchStrategy[tuple[Manifest, ...]]:
    """Return a strategy for a gang's Pods, with its PodGroup before them, after them or missing."""
    return _sampled_by_index(SOME_GANGS)


def trees() -> st.SearchStrategy[tuple[Manifest, ...]]:
    """CompositePodGroups with PodGroups and Pods, most of them below one of the composites."""
    return _sampled_by_index(SOME_TREES)


def priority_classes() -> st.SearchStrategy[Manifest]:
    """Two PriorityClasses: `high`, and `calm`, which never preempts."""
    return st.sampled_from(CLASSES)


def budgets() -> st.SearchStrategy[Manifest]:
    """PodDisruptionBudgets for some of the Pods."""
    return _sampled_by_index(SOME_BUDGETS)


def clusters() -> st.SearchStrategy[tuple[Manifest, ...]]:
    """The objects of a cluster: PriorityClasses, nodes, groups, trees, Pods and budgets, each name once."""
    parts = st.tuples(
        st.lists(_NODE_MANIFESTS, min_size=1, max_size=4),
        st.lists(gangs(), max_size=3).map(chain.from_iterable),
        st.lists(trees(), max_size=2).map(chain.from_iterable),
        st.lists(_POD_MANIFESTS, max_size=3),
        st.lists(budgets(), max_size=2),
    )
    return parts.map(lambda drawn: _deduplicate_manifests([*CLASSES, *chain.from_iterable(drawn)]))


def _deduplicate_manifests(manifests: Sequence[Manifest]) -> tuple[Manifest, ...]:
    return tuple({(each["kind"], key_of(each)): each for each in reversed(manifests)}.values())[::-1]


def actions() -> st.SearchStrategy[Action]:
    """Return a strategy for creating, changing and deleting cluster objects. Some actions get rejected."""
    return _SOME_ACTIONS


def any_actions() -> st.SearchStrategy[Action]:
    """Return a strategy like `actions()` that also changes the scheduler's configuration."""
    return _ANY_ACTIONS


def memory_clusters(
    *, min_size: int = 0, max_size: int = 40, asked: st.SearchStrategy[Action] = _ANY_ACTIONS
) -> st.SearchStrategy[MemoryCluster]:
    """Return a strategy for in-memory clusters after `min_size` to `max_size` random steps.

    A step is an action from the strategy `asked`, or a wait in which kubelets and the scheduler run.
    """
    return st.builds(
        _cluster_after_steps,
        st.lists(_NODE_MANIFESTS, max_size=4, unique_by=key_of),
        st.lists(st.one_of(asked, asked, WAITS), min_size=min_size, max_size=max_size),
    )


def logs(
    *, min_size: int = 0, max_size: int = 40, asked: st.SearchStrategy[Action] = _ANY_ACTIONS
) -> st.SearchStrategy[list[Event]]:
    """Return a strategy for the event logs of `memory_clusters()`."""
    return memory_clusters(min_size=min_size, max_size=max_size, asked=asked).map(
        lambda cluster: cluster.events
    )


def _cluster_after_steps(nodes: list[Manifest], steps: list[Action | Wait]) -> MemoryCluster:
    cluster = MemoryCluster(*CLASSES, *nodes)
    for step in steps:
        if isinstance(step, Wait):
            cluster.now += step.milliseconds * SECOND // 1000
            cluster.run_kubelet_and_controllers()
            for _ in range(step.cycles):
                if cluster.cycle() is None:
                    break
        else:
            perform(step, cluster)
    return cluster
