"""The search for a placement: what it costs the job and the others, and how many jobs that fit it starts."""

import itertools
import random
import time
from collections.abc import Callable
from typing import Final

from benchmarks.harness import THE_COST, Row, median_ratio, sized
from ganger.domain.cycle import decide
from ganger.domain.default_configuration import default_policy_config
from ganger.domain.kube.policy import GPU, KUBE_SCHEDULER
from ganger.testing.manifests import Manifest, group, node, pod
from ganger.testing.memory_cluster import MemoryCluster
from ganger.testing.memory_log import MemoryLog
from support.reference.roles import HOST, RACK, REQUIRED, World, draw_world, fits, manifests_of

NODES: Final = sized(5_000, tiny=120)
ROLES: Final = {"prefill": (3, 16), "decode": (2, 12), "rollout": (2, 7)}
"""The GPUs and cpu of each role. One Pod of each fills a node with 7 free GPUs, and no other mix does."""
IN_ROLE: Final = sized(334, tiny=10)
SEEDS: Final = sized(2_000, tiny=50)
WAITING_SIZES: Final = sized((12, 40, 200), tiny=(12,))
WAITING_GANGS: Final = sized(4, tiny=1)


def measure() -> list[Row]:
    return [*_costs(), *map(_cost_to_others, WAITING_SIZES), *_shares(rules=False), *_shares(rules=True)]


def _shares(*, rules: bool) -> list[Row]:
    worlds = [world for seed in range(SEEDS) if fits(world := draw_world(seed, rules=rules))]
    what = f"{len(worlds):,} jobs that fit, {'with' if rules else 'without'} rules between Pods"
    shares = {policy: sum(_starts(each, policy) for each in worlds) for policy in (KUBE_SCHEDULER, GPU)}
    return [
        Row("P271", f"{what}: started by {policy}", "brute force", 100 * started / len(worlds), " %")
        for policy, started in shares.items()
    ]


def _starts(world: World, policy: str) -> bool:
    log = MemoryLog(*manifests_of(world)).append(default_policy_config(policy))
    decision = decide(log.state, log.now)
    return decision is not None and bool(decision.bindings)


def _costs() -> list[Row]:
    usual = _decision(roomy=IN_ROLE + 100, outcome="scheduled")
    cases = {
        "another order places it": _decision(
            roomy=IN_ROLE + 100, outcome="scheduled", pinned=IN_ROLE // 3 + 1
        ),
        "only the exact search places it": _decision(roomy=IN_ROLE, outcome="scheduled"),
        "one node is missing": _decision(roomy=IN_ROLE - 1, outcome="unschedulable"),
    }
    return [
        Row(
            "P270",
            f"{len(ROLES) * IN_ROLE:,} Pods of three roles on {NODES:,} nodes: {name}",
            "the usual order places them",
            1 / median_ratio(case, usual, runs=11, timer=time.process_time),
            THE_COST,
        )
        for name, case in cases.items()
    ]


def _decision(*, roomy: int, outcome: str, pinned: int = 0) -> Callable[[], None]:
    """`roomy` nodes have 7 free GPUs, the others one. With `pinned`, one role needs the first nodes."""
    rng, objects = random.Random(1), list[Manifest]()
    for number in range(NODES):
        name, labels = f"n{number:04}", {"model": "new" if number < pinned else "old"}
        used = {"cpu": f"{rng.randrange(1, 20_000)}m", "memory": f"{rng.randrange(1, 200_000)}Mi"}
        objects.append(node(name, gpu=8, cpu="64", memory="512Gi", labels=labels))
        objects.append(pod(f"old-{number}", gpu=1 if number < roomy else 7, node=name, **used))
    objects.append(group("job", len(ROLES) * IN_ROLE))
    for role, (gpus, cpu) in ROLES.items():
        spec = {"nodeSelector": {"model": "new"}} if pinned and role == "rollout" else {}
        amounts = {"gpu": gpus, "cpu": str(cpu), "memory": f"{4 * cpu + 1}Gi"}
        objects += (pod(f"{role}-{number:03}", group="job", **amounts, **spec) for number in range(IN_ROLE))
    log = MemoryLog(*objects).append(default_policy_config(GPU))

    def decide_once() -> None:
        decision = decide(log.state, log.now)
        assert decision is not None
        assert (decision.attempt.outcome, decision.attempt.search_stopped) == (outcome, False)

    return decide_once


def _cost_to_others(size: int) -> Row:
    beside, alone = _unrelated_pods(size, gangs=WAITING_GANGS), _unrelated_pods(size, gangs=0)
    return Row(
        "P274",
        f"a small Pod comes, runs and ends beside {WAITING_GANGS} gangs of {size} that no search can place",
        "without the gangs",
        1 / median_ratio(beside, alone, runs=11, timer=time.process_time),
        THE_COST,
    )


def _unrelated_pods(size: int, *, gangs: int) -> Callable[[], None]:
    """The last rack has 2 nodes instead of 4, so no gang can spread evenly with one Pod on each node."""
    labels = [{HOST: f"n{number}", RACK: f"r{number // 4}"} for number in range(size + 2)]
    cluster = MemoryCluster(*(node(each[HOST], gpu=8, cpu="96", labels=each) for each in labels))
    cluster.append(default_policy_config(GPU))
    for number in range(gangs):
        cluster.apply(_spread_gang(f"gang-{number}", size))
    assert len(cluster.run(60).state.queue.entities) == gangs
    numbers = itertools.count()

    def run_ten_pods() -> None:
        for number in itertools.islice(numbers, 10):
            cluster.apply(pod(f"small-{number}", cpu="100m"))
            assert cluster.run(1).state.pods[f"default/small-{number}"].node
            cluster.delete("Pod", f"default/small-{number}")
            cluster.run(60)

    return run_ten_pods


def _spread_gang(name: str, size: int) -> list[Manifest]:
    own = {"labelSelector": {"matchLabels": {"job": name}}}
    spread = {**own, "topologyKey": RACK, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    pods = (
        pod(
            f"{name}-{number}",
            group=name,
            gpu=1,
            cpu=str(1 + number % 3),
            labels={"job": name, "index": str(number)},
            affinity={"podAntiAffinity": {REQUIRED: [{**own, "topologyKey": HOST}]}},
            topologySpreadConstraints=[spread],
        )
        for number in range(size)
    )
    return [group(name, size), *pods]
