"""Preemption beside a plain model of its rules: the same victims, the same nodes, the same texts."""

from collections.abc import Callable
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.times import rfc3339
from support.comparing.model_checker import CheckedCluster
from support.objects.build import Manifest, group, node, pod

CLASSES = {"low": 10, "mid": 20, "high": 30}
NODES = ("n0", "n1", "n2", "n3")
OLD_GROUPS = ("v", "w")
HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
OFTEN = [pytest.param(0, id="no rules"), pytest.param(0.3, id="rules about other Pods")]


def _affinity(kind: str, app: str, key: str) -> Manifest:
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key}
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def _spread(app: str, key: str, **more: int) -> Manifest:
    selector = {"matchLabels": {"app": app}}
    rule = {"labelSelector": selector, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"}
    return {"topologySpreadConstraints": [{"maxSkew": 1, **rule, **more}]}


RULES: list[Manifest] = [
    *(_affinity("podAntiAffinity", app, key) for app in "xyz" for key in (HOST, HOST, ZONE)),
    *(_affinity("podAffinity", app, key) for app in "xy" for key in (HOST, ZONE)),
    *(_spread(app, key) for app in "xy" for key in (HOST, ZONE)),
    _spread("x", HOST, maxSkew=2, minDomains=9),
]


def _classes(random: Random) -> list[Manifest]:
    return [
        {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": name},
            "value": value,
            "preemptionPolicy": "Never" if random.random() < 0.05 else "PreemptLowerPriority",
        }
        for name, value in CLASSES.items()
    ]


def _pod(random: Random, name: str, priority: str, rules: float = 0, **more: str) -> Manifest:
    """A Pod that has rules about others with a chance of `rules`."""
    port = {"containerPort": 80, "hostPort": random.choice([80, 81])}
    made = pod(
        name,
        cpu=random.choice(["500m", "1", "1", "2"]),
        memory=random.choice([None, "1Gi"]),
        ports=[port] if random.random() < 0.2 else [],
        priorityClassName=priority,
        **more,
    )
    made["metadata"]["labels"] = {"app": random.choice("xyz")}
    if random.random() < rules:
        made["spec"].update(random.choice(RULES))
    return made


def _running_pod(random: Random, cluster: CheckedCluster, number: int, rules: float) -> Manifest:
    where = random.choice(cluster.state.nodes.names())
    made = _pod(random, f"r{number}", random.choice(list(CLASSES)), rules, node=where)
    if random.random() < 0.4:
        made["spec"]["schedulingGroup"] = {"podGroupName": random.choice([*OLD_GROUPS, "unknown"])}
    made["status"] = {"phase": "Running"}
    if random.random() < 0.8:
        made["status"]["startTime"] = rfc3339(cluster.now - random.randrange(5) * 1_000_000)
    return made


def _budget(random: Random, name: str) -> Manifest:
    status: Manifest = {"disruptionsAllowed": random.randrange(3)}
    if random.random() < 0.3:
        status["disruptedPods"] = {f"r{random.randrange(8)}": "2025-12-31T23:59:00Z"}
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": random.choice("xyz")}}},
        "status": status,
    }


def _cluster(random: Random, rules: float) -> CheckedCluster:
    cluster = CheckedCluster(*_classes(random))
    for name in NODES[: random.randint(1, len(NODES))]:
        cpu, slots = random.choice(["2", "3", "4"]), random.choice([2, 3, 110])
        made = node(name, cpu=cpu, pods=slots, memory="3Gi", unschedulable=random.random() < 0.1)
        made["metadata"]["labels"][ZONE] = random.choice("ab")
        cluster.apply([made])
    for name in OLD_GROUPS:
        mode: Manifest = random.choice([{"single": {}}, {"all": {}}])
        cluster.apply([group(name, 1, priorityClassName=random.choice(list(CLASSES)), disruptionMode=mode)])
    cluster.apply([_running_pod(random, cluster, number, rules) for number in range(random.randint(0, 12))])
    cluster.apply([_budget(random, f"b{number}") for number in range(random.randint(0, 2))])
    return cluster


def _preemption_message(cluster: CheckedCluster, tail: str) -> str | None:
    """Return the message of preemption, checked against the model; None if preemption did not run."""
    decision = cluster.cycle()
    assert decision is not None
    attempt = decision.attempt
    if attempt.outcome not in ("unschedulable", "waitingOnPreemption"):
        return None
    return (attempt.groups or attempt.shapes)[0].message.partition(tail)[2]


def check_group(random: Random, rules: float = 0) -> str | None:
    cluster = _cluster(random, rules)
    size = random.randint(1, 4)
    members = [_pod(random, f"g-{number}", "high", rules, group="g") for number in range(size)]
    cluster.apply(
        [group("g", random.choice([None, *range(1, size + 1)]), priorityClassName="high"), *members]
    )
    return _preemption_message(cluster, "pod group preemption: ")


def check_pod(random: Random, rules: float = 0) -> str | None:
    cluster = _cluster(random, rules)
    cluster.apply([_pod(random, "boss", random.choice(["mid", "high"]), rules)])
    return _preemption_message(cluster, " preemption: ")


@pytest.mark.parametrize("rules", OFTEN)
@given(st.randoms(use_true_random=False))
def test_pod_group_preempts_the_same_victims_as_the_reference_model(rules: float, random: Random) -> None:
    check_group(random, rules)


@pytest.mark.parametrize("rules", OFTEN)
@given(st.randoms(use_true_random=False))
def test_single_pod_preempts_the_same_victims_as_the_reference_model(rules: float, random: Random) -> None:
    check_pod(random, rules)


@pytest.mark.slow(one_in=8, ci_one_in=3)
@pytest.mark.parametrize("rules", OFTEN)
@pytest.mark.parametrize(
    ("check", "wanted"),
    [
        pytest.param(check_group, "found a placement for podgroup, preempting 2 victims", id="for a group"),
        pytest.param(check_group, "No preemption victims found for incoming preemptor", id="group, nobody"),
        pytest.param(check_pod, "preempting 2 victims", id="for a Pod"),
        pytest.param(check_pod, "No preemption victims found for incoming pod", id="Pod, nobody"),
    ],
)
def test_random_clusters_cover_preemption_with_and_without_victims(
    check: Callable[[Random, float], str | None], wanted: str, rules: float
) -> None:
    answers = (check(Random(seed), rules) for seed in range(1000))
    assert any(answer is not None and wanted in answer for answer in answers)
