"""A plan: runs of one load under some policies and numbers of nodes, and the nodes that meet a goal."""

import gc
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import BrokenExecutor, Executor, as_completed
from heapq import heappop, heappush
from typing import Final

import msgspec
import zstandard

from ganger.domain.kube.times import LATEST
from ganger.domain.log.events import SchedulerConfigured
from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.replay.planning.goal import Goal, enough, next_to_try
from ganger.replay.planning.load import CannotPlan, Load
from ganger.replay.planning.node_pool import nodes_of
from ganger.replay.planning.run import Run, run_load
from ganger.replay.planning.waits import WaitSeconds, wait_seconds

_ALWAYS_LEFT_OUT: Final = ("people who submit less when the cluster is full", "autoscalers", "failures")


class Recorded(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The waits as they were."""

    jobs: int
    never_started: int
    wait_seconds: WaitSeconds


class Enough(msgspec.Struct, frozen=True):
    """So many `nodes` meet the goal, and one fewer does not; None if no number does."""

    policy: str
    nodes: int | None


class Plan(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`runs` are sorted by nodes, then policy. `left_out` counts jobs by the reason.

    `not_modelled` is what no run knows of. A plan is not `complete` if it was interrupted.
    """

    recorded: Recorded | None
    runs: tuple[Run, ...]
    enough: tuple[Enough, ...]
    left_out: dict[str, int]
    not_modelled: tuple[str, ...]
    complete: bool


class Planner:
    """Makes the runs of `load`, in which the number of the nodes in `pool` varies. `policies` are by name."""

    def __init__(
        self,
        load: Load,
        pool: tuple[int, ...],
        policies: Mapping[str, SchedulerConfigured],
        executor: Executor,
        progress: Callable[[int, int], None] = lambda _done, _all: None,
    ) -> None:
        self._load, self._pool, self._policies = load, pool, policies
        self._executor, self._progress = executor, progress
        self._packed = zstandard.compress(msgspec.msgpack.encode(load))
        self._runs: dict[tuple[str, int], Run] = {}
        self._enough: list[Enough] = []

    def run(self, wanted: Iterable[tuple[str, int]]) -> None:
        """Make the runs with these policies and numbers of nodes, unless they were made."""
        new = sorted(set(wanted) - self._runs.keys(), key=lambda each: each[::-1])  # the slowest first
        total = len(self._runs) + len(new)
        self._progress(len(self._runs), total)
        try:
            futures = [
                self._executor.submit(
                    _run, SCHEDULER, self._packed, self._pool, name, self._policies[name], nodes
                )
                for name, nodes in new
            ]
            for future in as_completed(futures):
                run = future.result()
                self._runs[run.policy, run.nodes] = run
                self._progress(len(self._runs), total)
        except BrokenExecutor as error:
            raise CannotPlan(
                "a process was killed in a run, perhaps for its memory: try fewer --workers"
            ) from error

    def search(self, goal: Goal, policies: Sequence[str]) -> None:
        """Make runs until it is known how many nodes are enough under each of `policies`."""
        self.run((name, len(self._pool)) for name in policies if not self._met(goal, name))
        most = len(self._pool) + _most_pods_at_once(self._load)
        while wanted := [
            (name, each) for name in policies for each in next_to_try(self._met(goal, name), most)
        ]:
            self.run(wanted)
        self._enough = [Enough(name, enough(self._met(goal, name))) for name in policies]

    def plan(self, *, complete: bool = True) -> Plan:
        """With the runs that have ended."""
        load, turn = self._load, list(self._policies).index
        return Plan(
            recorded=_recorded(load) if load.is_recorded else None,
            runs=tuple(sorted(self._runs.values(), key=lambda run: (run.nodes, turn(run.policy)))),
            enough=tuple(self._enough),
            left_out=load.left_out,
            not_modelled=(*_ALWAYS_LEFT_OUT, *load.limits),
            complete=complete,
        )

    def _met(self, goal: Goal, policy: str) -> dict[int, bool]:
        return {run.nodes: goal.is_met_by(run) for run in self._runs.values() if run.policy == policy}


def _run(
    version: str, packed: bytes, pool: tuple[int, ...], policy: str, config: SchedulerConfigured, nodes: int
) -> Run:
    if version != SCHEDULER:  # a worker can join later
        raise CannotPlan(f"a Dask worker has {SCHEDULER}, but this is {version}")
    gc.set_threshold(50_000)
    load = msgspec.msgpack.decode(zstandard.decompress(packed), type=Load)
    return run_load(load, nodes_of(load, pool, nodes), config, policy=policy, count=nodes)


def _recorded(load: Load) -> Recorded:
    jobs = [
        (job.waited_us, gpus) for job, gpus in zip(load.jobs, load.gpus(), strict=True) if not job.is_in_place
    ]
    waits = [(waited, gpus) for waited, gpus in jobs if waited is not None]
    return Recorded(jobs=len(jobs), never_started=len(jobs) - len(waits), wait_seconds=wait_seconds(waits))


def _most_pods_at_once(load: Load) -> int:
    """If none had to wait. With a node for each of them, more nodes cannot help."""
    ends: list[tuple[int, int]] = []
    most = now = 0
    for job in load.jobs:
        while ends and ends[0][0] < job.submitted_us:
            now -= heappop(ends)[1]
        for pods in (*job.pods, *job.later):
            end = LATEST if pods.run_us is None else job.submitted_us + pods.after_us + pods.run_us
            heappush(ends, (end, pods.count))
            now += pods.count
        most = max(most, now)
    return most
