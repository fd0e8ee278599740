"""A plan: runs of one load under some policies, queues and numbers of nodes, and the nodes for a goal."""

import gc
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import BrokenExecutor, Executor, as_completed
from heapq import heappop, heappush
from typing import Any, Final, NamedTuple

import msgspec
import zstandard

from ganger.domain.kube.times import LATEST
from ganger.domain.log.events import SchedulerConfigured
from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.replay.planning.goal import Goal, enough, next_to_try
from ganger.replay.planning.load import CannotPlan, Load
from ganger.replay.planning.memory import refuse_too_large
from ganger.replay.planning.node_pool import nodes_of
from ganger.replay.planning.queues.limits import not_modelled
from ganger.replay.planning.run import Run, run_load
from ganger.replay.planning.waits import GroupWaits, WaitSeconds, groups_of, wait_seconds

_ALWAYS_LEFT_OUT: Final = ("people who submit less when the cluster is full", "autoscalers", "failures")


class RunName(NamedTuple):
    policy: str
    queues: str | None
    nodes: int


def name_of(run: Run) -> RunName:
    return RunName(run.policy, run.queues, run.nodes)


class Recorded(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The waits as they were."""

    jobs: int
    never_started: int
    wait_seconds: WaitSeconds
    groups: tuple[GroupWaits, ...] = ()


class Enough(msgspec.Struct, frozen=True, omit_defaults=True):
    """So many `nodes` meet the goal, and one fewer does not; None if no number does."""

    policy: str
    nodes: int | None
    queues: str | None = None


class Plan(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`runs` are sorted by nodes, policy and queues. `left_out` counts jobs by the reason.

    `not_modelled` is what no run knows of. A plan is not `complete` if it was interrupted.
    `already_running` counts the jobs that ran when the load begins. They use capacity, and have no wait.
    """

    recorded: Recorded | None
    runs: tuple[Run, ...]
    enough: tuple[Enough, ...]
    left_out: dict[str, int]
    not_modelled: tuple[str, ...]
    complete: bool
    already_running: int = 0

    def as_json(self, *, with_groups: bool) -> dict[str, Any]:
        """Runs always have groups, for the summary. JSON has them on request."""
        whole: dict[str, Any] = msgspec.to_builtins(self)
        for row in filter(None, (whole["recorded"], *whole["runs"])):
            for group in row["groups"]:
                del group["neverStarted"]
            if not with_groups:
                del row["groups"]
        return whole


class Planner:
    """Makes the runs of `load`, in which the number of the nodes in `pool` varies. `policies` are by name.

    `with_queues` has the load with each set of queues, by the name of the set. Waits are grouped `by` that.
    """

    def __init__(
        self,
        load: Load,
        pool: tuple[int, ...],
        policies: Mapping[str, SchedulerConfigured],
        executor: Executor,
        progress: Callable[[int, int], None] = lambda _done, _all: None,
        *,
        with_queues: Mapping[str | None, Load] | None = None,
        by: str = "queue",
    ) -> None:
        self._load, self._pool, self._policies, self._by = load, pool, policies, by
        self._executor, self._progress = executor, progress
        loads = with_queues or {None: load}
        self._packed = {name: zstandard.compress(msgspec.msgpack.encode(one)) for name, one in loads.items()}
        self._limits = dict.fromkeys(limit for each in loads.values() for limit in not_modelled(each))
        self._runs: dict[RunName, Run] = {}
        self._enough: list[Enough] = []

    def run(self, wanted: Iterable[RunName]) -> None:
        """Make these runs, unless they were made."""
        new = sorted(set(wanted) - self._runs.keys(), key=self._turn)  # the slowest first
        total = len(self._runs) + len(new)
        self._progress(len(self._runs), total)
        try:
            futures = [
                self._executor.submit(
                    _run,
                    SCHEDULER,
                    self._packed[name.queues],
                    self._pool,
                    name,
                    self._policies[name.policy],
                    self._by,
                )
                for name in new
            ]
            for future in as_completed(futures):
                run = future.result()
                self._runs[name_of(run)] = run
                self._progress(len(self._runs), total)
        except BrokenExecutor as error:
            raise CannotPlan(
                "a process was killed in a run, perhaps for its memory: try fewer --workers"
            ) from error

    def search(self, goal: Goal, series: Sequence[tuple[str, str | None]]) -> None:
        """Make runs until it is known how many nodes are enough for each policy and queues in `series`."""
        self.run(RunName(*each, len(self._pool)) for each in series if not self._met(goal, *each))
        most = len(self._pool) + _most_pods_at_once(self._load)
        while wanted := [
            RunName(*each, nodes) for each in series for nodes in next_to_try(self._met(goal, *each), most)
        ]:
            self.run(wanted)
        self._enough = [
            Enough(name, enough(self._met(goal, name, queues)), queues) for name, queues in series
        ]

    def plan(self, *, complete: bool = True) -> Plan:
        """With the runs that have ended."""
        load = self._load
        return Plan(
            recorded=_recorded(load, self._by) if load.is_recorded else None,
            runs=tuple(self._runs[name] for name in sorted(self._runs, key=self._turn)),
            enough=tuple(self._enough),
            left_out=load.left_out,
            not_modelled=(*_ALWAYS_LEFT_OUT, *load.limits, *self._limits),
            complete=complete,
            already_running=sum(job.is_in_place for job in load.jobs),
        )

    def _turn(self, name: RunName) -> tuple[int, int, int]:
        return name.nodes, list(self._policies).index(name.policy), list(self._packed).index(name.queues)

    def _met(self, goal: Goal, policy: str, queues: str | None) -> dict[int, bool]:
        return {
            name.nodes: goal.is_met_by(run)
            for name, run in self._runs.items()
            if name[:2] == (policy, queues)
        }


def _run(
    version: str, packed: bytes, pool: tuple[int, ...], name: RunName, config: SchedulerConfigured, by: str
) -> Run:
    if version != SCHEDULER:  # a worker can join later
        raise CannotPlan(f"a Dask worker has {SCHEDULER}, but this is {version}")
    gc.set_threshold(50_000)
    load = msgspec.msgpack.decode(zstandard.decompress(packed), type=Load)
    refuse_too_large(load, len(load.nodes) - len(pool) + name.nodes)
    run = run_load(
        load, nodes_of(load, pool, name.nodes), config, policy=name.policy, count=name.nodes, by=by
    )
    return msgspec.structs.replace(run, queues=name.queues)


def _recorded(load: Load, by: str) -> Recorded:
    jobs = {number: job.waited_us for number, job in enumerate(load.jobs) if not job.is_in_place}
    waits = {number: waited for number, waited in jobs.items() if waited is not None}
    return Recorded(
        jobs=len(jobs),
        never_started=len(jobs) - len(waits),
        wait_seconds=wait_seconds([(waits[n], gpus) for n, gpus in enumerate(load.gpus()) if n in waits]),
        groups=groups_of(load, waits, by),
    )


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
