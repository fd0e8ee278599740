"""What a seed stands for: the size of the cluster, its settings, and when which jobs arrive."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from random import Random

from failing_cluster.jobs import Job
from failing_cluster.kubelets import GPUS_OF_A_NODE
from failing_cluster.objects import DAY, HOUR, MINUTE
from ganger.domain.kube.policy import MILLION, GpuPolicy
from ganger.domain.kube.times import SECOND

TEAMS = ("red", "green", "blue")
LONGEST_RUN = 12 * HOUR
FAULTS_END = 5 * DAY
RUN_END = 20 * DAY


@dataclass(frozen=True)
class Scenario:
    """`use` is the share of all GPUs that the steady jobs ask for. Each job draws one of `priorities`."""

    nodes: int
    policy: GpuPolicy
    use: float
    priorities: tuple[int, ...]
    has_flood: bool
    has_other_scheduler: bool

    @classmethod
    def draw(cls, random: Random) -> "Scenario":
        policy = GpuPolicy(
            hold_after_us=random.choice([1, 4, 12]) * HOUR,
            hold_factor_millionths=random.choice([0, 1, 4]) * MILLION,
            hold_for_lost_member_us=random.choice([2, 10]) * MINUTE,
        )
        return cls(
            nodes=random.randint(4, 6),
            policy=policy,
            use=random.uniform(0.3, 0.7),
            priorities=random.choice([(0,), (0,) * 15 + (100,), (0, 0, 0, 100), (0, 0, 0, 10, 100)]),
            has_flood=random.random() < 0.3,
            has_other_scheduler=random.random() < 0.25,
        )


def arrivals(scenario: Scenario, random: Random) -> Iterator[tuple[int, Job]]:
    """The jobs, each with the time from the start of the run at which it is submitted."""
    names, at = (f"j{number}" for number in count()), 0
    while at < RUN_END:
        job = _job(scenario, random, next(names))
        yield at, job
        gap = job.size * job.gpus * job.work / (scenario.use * scenario.nodes * GPUS_OF_A_NODE)
        at += whole_seconds(random.expovariate(1 / gap))
    if scenario.has_flood:  # one team submits more than the whole cluster can do in a week
        at, team = whole_seconds(random.uniform(0, FAULTS_END)), random.choice(TEAMS)
        for _ in range(scenario.nodes * 16):
            work = whole_seconds(random.uniform(0.8, 1) * LONGEST_RUN)
            yield at, Job(team, next(names), 1, GPUS_OF_A_NODE, None, 0, work)


def whole_seconds(microseconds: float) -> int:
    """Kubernetes has no finer timestamps."""
    return int(microseconds) // SECOND * SECOND


def _job(scenario: Scenario, random: Random, name: str) -> Job:
    size = random.choice([1, 1, 2, 2, 2, 3, scenario.nodes - 1])
    minimum = random.choice([None, 1] if size == 1 else [size] * 6 + [size - 1, None])
    return Job(
        namespace=random.choice(TEAMS),
        name=name,
        size=size,
        gpus=random.choice([8, 8, 8, 8, 4, 1]),
        minimum=minimum,
        priority=random.choice(scenario.priorities),
        work=whole_seconds(random.uniform(0.3, 1) * LONGEST_RUN),
        grace_s=random.choice([5, 30, 300]),
        replaces_terminating=random.random() < 0.7,
        patience=random.choice([10 * MINUTE, 3 * HOUR]),
    )
