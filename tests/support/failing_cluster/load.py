"""What a seed stands for: the size of the cluster, its settings, and when which jobs arrive.

A run has the jobs and the faults of an ordinary month, but all times above ten minutes are about ten times
shorter. So the jobs meet each other's faults, backoffs and holds more often, at the same cost.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from random import Random

from ganger.domain.kube.policy import MILLION, GpuPolicy
from ganger.domain.kube.times import SECOND
from support.failing_cluster.jobs import Job
from support.failing_cluster.kubelets import GPUS_OF_A_NODE
from support.failing_cluster.objects import DAY, HOUR, MINUTE

TEAMS = ("red", "green", "blue")
LONGEST_RUN = 2 * HOUR
RUN_END = 2 * DAY
URGENT = 100
_CRASH_TIMES = (20 * SECOND, 3 * MINUTE)


@dataclass(frozen=True)
class Scenario:
    """`use` is the share of all GPUs that the steady jobs ask for. Each job draws one of `priorities`."""

    nodes: int
    policy: GpuPolicy
    use: float
    priorities: tuple[int, ...]
    has_other_scheduler: bool

    @classmethod
    def draw(cls, random: Random) -> Scenario:
        policy = GpuPolicy(
            hold_after_us=random.choice([30 * MINUTE, HOUR, 2 * HOUR]),
            hold_factor_millionths=random.choice([0, 1, 4]) * MILLION,
            hold_for_lost_member_us=random.choice([2, 2, 5]) * MINUTE,
        )
        return cls(
            nodes=random.randint(5, 8),
            policy=policy,
            use=random.uniform(0.25, 0.45),
            priorities=random.choice([(0,) * 15 + (URGENT,), (0,) * 4 + (URGENT,), (0,) * 5 + (10, URGENT)]),
            has_other_scheduler=random.random() < 0.4,
        )


def arrivals(scenario: Scenario, random: Random) -> Iterator[tuple[int, Job]]:
    """Yield the jobs, each with the time from the start of the run at which it is submitted."""
    names, at = (f"j{number}" for number in count()), 0
    while at < RUN_END:
        job = _job(scenario, random, next(names))
        yield at, job
        gap = job.size * job.gpus * job.work / (scenario.use * scenario.nodes * GPUS_OF_A_NODE)
        at += whole_seconds(random.expovariate(1 / gap))
    # One team submits several times what the cluster can run at once.
    for at in random_times(random, 24 * HOUR):
        team = random.choice(TEAMS)
        for _ in range(scenario.nodes * 3):
            yield at, Job(team, next(names), 1, GPUS_OF_A_NODE, None, 0, _work(random))
        if random.random() < 0.6:  # meanwhile, an urgent job has a bug
            size = random.choice([1, 2])
            broken = Job(random.choice(TEAMS), next(names), size, GPUS_OF_A_NODE, size, URGENT, HOUR)
            broken.crashes_after = random.choice(_CRASH_TIMES)
            yield at + 5 * MINUTE, broken
    for at in random_times(random, 16 * HOUR):  # before a deadline, urgent jobs want all nodes
        team, work = random.choice(TEAMS), _work(random)
        for number in range(scenario.nodes + 1):
            yield at + number * MINUTE, Job(team, next(names), 1, GPUS_OF_A_NODE, None, URGENT, work)
        for _ in range(3):
            yield at, Job(random.choice(TEAMS), next(names), 1, random.choice([1, 4]), None, 0, _work(random))


def random_times(random: Random, mean_gap: int) -> Iterator[int]:
    """Yield a random time in each span of `mean_gap`. So all runs have about the same cost."""
    for begin in range(0, RUN_END, mean_gap):
        yield begin + whole_seconds(random.uniform(0, mean_gap))


def whole_seconds(microseconds: float) -> int:
    """Kubernetes has no finer timestamps."""
    return int(microseconds) // SECOND * SECOND


def _work(random: Random) -> int:
    return whole_seconds(random.uniform(0.3, 1) * LONGEST_RUN)


def _job(scenario: Scenario, random: Random, name: str) -> Job:
    nodes = scenario.nodes
    shapes = [(1, 1), (1, 4), (1, 8), (2, 8), (2, 8), (3, 8), (3, 4), (5, 4), (6, 2), (nodes - 1, 8)]
    size, gpus = random.choice([(16, 2), (32, 1)] if random.random() < 0.03 else shapes)
    minimum = random.choice([None, 1] if size == 1 else [size] * 6 + [size - 1, None])
    job = Job(
        namespace=random.choice(TEAMS),
        name=name,
        size=size,
        gpus=gpus,
        minimum=minimum,
        priority=random.choice(scenario.priorities),
        work=_work(random),
        grace_s=random.choice([5, 30, 300]),
        replaces_terminating=random.random() < 0.7,
        patience=random.choice([MINUTE, 10 * MINUTE, 30 * MINUTE]),
        has_budget=random.random() < 0.15,
    )
    if size * gpus <= 16 and random.random() < 0.1:
        job.is_service, job.minimum, job.replaces_terminating, job.work = True, None, True, 3 * job.work
    elif size <= 5 and random.random() < 0.04:
        job.crashes_after = random.choice(_CRASH_TIMES)
    return job
