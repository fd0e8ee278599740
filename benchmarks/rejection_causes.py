"""The CPU time of `ganger rejections -A --by cause` for an ordinary day, and for a sweep of equal Pods.

The day has about 300 nodes and 3,600 short Jobs of 600 shapes. An autoscaler serves the pool l4. From hour 8
to 14, each fixed node is replaced. At hour 16, the pool v100 is retired. 30 Jobs can never start.
The sweep is one Job whose 200 Pods are rejected in the same second.
"""

import json
from collections.abc import Callable
from contextlib import closing
from random import Random
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.pool_cluster import NODE_GPUS, PoolCluster, Shape
from benchmarks.startup import median_usages
from ganger.store.engine import open_store

SWEEP_PODS: Final = sized(200, tiny=5)
_HOUR: Final = 3_600
_DAY: Final = 24 * _HOUR
TEAMS: Final = [f"team-{letter}" for letter in "abcdefgh"]
_FIXED_POOLS: Final = sized({"a100": 165, "h100": 90}, tiny={"a100": 4, "h100": 4})
_NO_DEADLINE: Final = ("--deadline", "999")
_BY_CAUSE: Final = ("rejections", "-A", "--by", "cause", "-o", "json", *_NO_DEADLINE)


def measure() -> list[Row]:
    """Measure the rows of this module."""
    sweep = _cost_of_causes(play_sweep, ("why", "job/sweep", "-n", TEAMS[0], *_NO_DEADLINE))
    day = _cost_of_causes(play_day, ("replay",))
    return [
        Row("P220", "the rejections of a day by cause, 300 nodes", "its `replay`", day, THE_COST),
        Row("P221", f"the same for a Job of {SWEEP_PODS} equal Pods", "its `why`", sweep, THE_COST),
    ]


def _cost_of_causes(play: Callable[[PoolCluster], None], reference: tuple[str, ...]) -> float:
    with TemporaryDirectory() as folder:
        with closing(open_store(f"{folder}/ganger.db", create=True, durable=False)) as store:
            play(PoolCluster(store, TEAMS))
        ours, other = median_usages(folder, _BY_CAUSE, reference, runs=3)
    counts = json.loads(ours.output)
    assert counts["rejections"] >= SWEEP_PODS
    assert all(each["example"] for each in counts["items"])
    return ours.seconds / other.seconds


def play_sweep(cluster: PoolCluster) -> None:
    for _ in range(2):
        cluster.add_node("gpu")
    cluster.submit("holder", Shape(TEAMS[0], "gpu", pods=2, gpus=NODE_GPUS), _DAY)
    cluster.after(600, cluster.submit, "sweep", Shape(TEAMS[0], "gpu", pods=SWEEP_PODS, gpus=1), _HOUR)
    cluster.play(_HOUR)


def play_day(cluster: PoolCluster) -> None:
    plan_day(cluster)
    cluster.play(_DAY)


def plan_day(cluster: PoolCluster) -> None:
    random = Random(1)
    _plan_nodes(cluster)
    _plan_sound_jobs(cluster, random)
    _plan_stuck_jobs(cluster, random)


def _plan_nodes(cluster: PoolCluster) -> None:
    pools = [pool for pool, size in _FIXED_POOLS.items() for _ in range(size)]
    for number, pool in enumerate(pools):
        replaced_at = (8 + 6 * number / len(pools)) * _HOUR
        cluster.after(replaced_at, cluster.add_node, pool)
        cluster.after(replaced_at + 20, cluster.retire_node, cluster.add_node(pool))
    for number in range(sized(10, tiny=1)):
        cluster.after(16 * _HOUR + 30 * number, cluster.retire_node, cluster.add_node("v100"))
    cluster.add_node("l4")
    cluster.autoscale("l4")


def _plan_sound_jobs(cluster: PoolCluster, random: Random) -> None:
    cluster.submit("keeper", Shape(TEAMS[0], "l4", pods=1, gpus=1), _DAY)
    for pool, size in _FIXED_POOLS.items():
        for number in range(size * 3 // 10):
            shape = Shape(random.choice(TEAMS), pool, pods=2, gpus=NODE_GPUS, cpus=64, gibibytes=512)
            cluster.submit(f"long-{pool}-{number}", shape, _DAY)
    shapes = [_draw_shape(random) for _ in range(600)]
    for number in range(sized(3_600, tiny=10)):
        arrival = random.uniform(60, _DAY)
        seconds = random.uniform(300, 5_400)
        cluster.after(arrival, cluster.submit, f"short-{number}", random.choice(shapes), seconds)


def _draw_shape(random: Random) -> Shape:
    gpus = random.choice([1, 1, 2, 4, 8])
    return Shape(
        team=random.choice(TEAMS),
        pool=random.choices(["a100", "h100", "l4"], [9, 5, 6])[0],
        pods=random.choice([1, 1, 1, 2, 4]),
        gpus=gpus,
        cpus=gpus * random.choice([2, 4, 6, 8]),
        gibibytes=gpus * random.choice([8, 16, 32, 64]),
    )


def _plan_stuck_jobs(cluster: PoolCluster, random: Random) -> None:
    for number in range(sized(10, tiny=1)):
        shape = Shape(random.choice(TEAMS), "v100", pods=2, gpus=1 + number % 4, cpus=2 + number)
        for name, first_hour, stuck in (
            ("legacy", 17, shape),
            ("typo", 1, shape._replace(pool="a1OO")),
            ("huge", 1, shape._replace(pool="h100", pods=1, gpus=2 * NODE_GPUS)),
        ):
            arrival = random.uniform(first_hour, 23) * _HOUR
            cluster.after(arrival, cluster.submit, f"{name}-{number}", stuck, 600)
