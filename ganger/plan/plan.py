"""A plan: runs of one load under some policies, queues and numbers of nodes, and the nodes for a goal."""

import gc
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import BrokenExecutor, Executor, as_completed
from functools import cached_property, partial
from heapq import heappop, heappush
from itertools import chain
from typing import Any, Final, NamedTuple

import msgspec
import zstandard
from msgspec.structs import asdict, replace

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.times import LATEST
from ganger.domain.scheduler_version import SCHEDULER
from ganger.plan.goal import (
    RealAndRunWaits,
    WaitGoal,
    fewest_sufficient_nodes,
    jobs_whose_unknown_wait_matters,
    node_counts_to_try_next,
    recorded_and_simulated_waits,
)
from ganger.plan.job_sets import (
    GoalRun,
    JobSets,
    SetWaits,
    load_with_only_jobs,
    split_jobs_for_goal,
    waits_of_job_set,
)
from ganger.plan.load import CannotPlan, Load
from ganger.plan.memory import require_memory_for_run
from ganger.plan.node_pool import nodes_with_resized_pool, pool_has_node_changes
from ganger.plan.queues.limits import unmodelled_queue_features
from ganger.plan.run import RunFigures, simulate_load
from ganger.plan.verdict import (
    GoalVerdict,
    notes_on_jobs_outside_goal,
    reasons_to_doubt_node_count,
    simulation_accuracy_notes,
)
from ganger.plan.waits import GroupWaits, PodWaitTracker, WaitSeconds, summarize_waits, waits_by_group

NEVER_MODELLED: Final = ("people who submit less when the cluster is full", "autoscalers", "failures")


class RunName(NamedTuple):
    """The key of one simulation. If `as_recorded` is set, nodes are added and removed as in the log."""

    policy: str
    queues: str | None
    nodes: int
    as_recorded: bool = False


def run_name_of(run: RunFigures) -> RunName:
    return RunName(run.policy, run.queues, run.nodes, run.nodes_as_recorded)


class RecordedWaits(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """How long the jobs waited in the real cluster."""

    jobs: int
    never_started: int
    wait_seconds: WaitSeconds
    groups: tuple[GroupWaits, ...] = ()
    """The waits of each namespace, queue or size. The JSON has them only with `--by`."""


class GoalRecordedWaits(RecordedWaits, frozen=True, kw_only=True, rename="camel"):
    """The real waits, in a plan with `--goal`."""

    counted: SetWaits
    """The real waits of the jobs that the goal counts."""


class UnchangedCluster(NamedTuple):
    """The baseline: the recorded jobs, nodes and queues, and the config closest to the real scheduler."""

    load: Load
    config: SchedulerConfigured


class CapacityPlan(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `ganger plan`."""

    recorded: RecordedWaits | None
    """The real waits, or None if the source has none. With `--goal`, a GoalRecordedWaits."""
    runs: tuple[RunFigures, ...]
    """The simulations, sorted by nodes, policy and queues. With `--goal`, each is a GoalRun."""
    enough: tuple[GoalVerdict, ...]
    """With `--goal`, the number of nodes for each policy and set of queues."""
    left_out: dict[str, int]
    """How many jobs are not simulated, by reason."""
    not_modelled: tuple[str, ...]
    """What the simulations do not model."""
    complete: bool
    """False if the plan was interrupted."""
    already_running: int = 0
    """How many jobs ran when the period began. They use capacity, and have no wait."""

    def as_json(self, *, with_groups: bool) -> dict[str, Any]:
        whole: dict[str, Any] = msgspec.to_builtins(self)
        rows = list(filter(None, (whole["recorded"], *whole["runs"])))
        rows += [row[name] for row in rows for name in ("counted", "elsewhere", "withoutGpus") if name in row]
        for row in rows:
            for group in row["groups"]:
                del group["neverStarted"]
            if not with_groups:
                del row["groups"]
        return whole

    def with_only_goal_job_waits(self) -> CapacityPlan:
        """Return a copy whose wait statistics cover only the jobs that the wait goal is about."""
        was = self.recorded
        if isinstance(was, GoalRecordedWaits):
            was = RecordedWaits(
                **{name: getattr(was.counted, name) for name in RecordedWaits.__struct_fields__}
            )
        runs = (replace(run, **asdict(run.counted)) if isinstance(run, GoalRun) else run for run in self.runs)
        return replace(self, recorded=was, runs=tuple(runs))


class _RunResult(NamedTuple):
    """A simulation's result. With a wait goal, `replayed` pairs its waits with the recorded ones.

    `open_waits` names the jobs whose full wait is unknown and could make the simulation miss the goal.
    """

    run: RunFigures
    replayed: tuple[RealAndRunWaits, ...] = ()
    open_waits: tuple[str, ...] = ()


class _QueueVariant:
    """The jobs under one queue configuration, with simulation results. `sets` is None without a goal."""

    def __init__(self, load: Load, pool: tuple[int, ...], goal: WaitGoal | None) -> None:
        self.load = load
        self.sets = None if goal is None else split_jobs_for_goal(load, pool)
        self.results: dict[RunName, _RunResult] = {}

    @cached_property
    def compressed_load(self) -> bytes:
        return zstandard.compress(msgspec.json.encode(self.load))

    def runs_by_node_count(self, policy: str) -> dict[int, GoalRun]:
        """Return the runs under `policy` that have a constant number of nodes, by that number."""
        runs = (each.run for name, each in self.results.items() if not name.as_recorded)
        return {run.nodes: run for run in runs if run.policy == policy and isinstance(run, GoalRun)}


class CapacityPlanner:
    """Simulates `load` under `policies` (by name), varying the number of the nodes in `pool`.

    `with_queues` maps the name of each queue configuration to its load. `by` is the key for grouping waits.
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
        goal: WaitGoal | None = None,
    ) -> None:
        self._load, self._pool, self._policies, self._by = load, pool, policies, by
        self._executor, self._progress, self._goal = executor, progress, goal
        loads = with_queues or {None: load}
        self._variants = {name: _QueueVariant(each, pool, goal) for name, each in loads.items()}
        self._limits = dict.fromkeys(
            limit for each in loads.values() for limit in unmodelled_queue_features(each)
        )
        self._enough: list[GoalVerdict] = []
        self._done = 0

    def execute_runs(self, wanted: Iterable[RunName]) -> None:
        """Run the given simulations, skipping those that already have a result."""
        self._execute_missing_runs(self._variants, wanted)

    def search_node_counts_for_goal(
        self, series: Sequence[tuple[str, str | None]], unchanged: UnchangedCluster | None = None
    ) -> None:
        """Search the fewest nodes that meet the wait goal, for each (policy, queues) pair in `series`.

        If simulating the `unchanged` cluster gives waits far from the real ones, the result is only an
        estimate.
        """
        goal, variants = self._goal, self._variants
        assert goal is not None
        self.execute_runs(
            RunName(*each, len(self._pool))
            for each in series
            if not variants[each[1]].runs_by_node_count(each[0])
        )
        most = len(self._pool) + _peak_pod_count(self._load)
        # 1. The jobs that these nodes are for. More nodes can help the jobs elsewhere, by making room there.
        for_counted = self._search_fewest_nodes(
            variants, series, lambda run: goal.is_met_by(run.counted), most
        )
        for_all = self._search_fewest_nodes(variants, series, goal.is_met_by, most)
        # 2. Whether some of the nodes are needed only because of jobs without GPUs.
        alone = self._node_counts_for_gpu_jobs_only(goal, for_all)
        # 3. Whether the runs can know.
        compared = None if unchanged is None else self._compare_baseline_with_record(unchanged)
        on_record = list(simulation_accuracy_notes(goal, compared)) if self._load.is_recorded else []
        for each in series:
            policy, queues = each
            variant, node_count = (
                variants[queues],
                for_counted[each] if for_all[each] is None else for_all[each],
            )
            assert variant.sets is not None
            runs = variant.runs_by_node_count(policy)
            last = runs[max(runs) if node_count is None else node_count]
            open_waits = variant.results[run_name_of(last)].open_waits
            doubts = reasons_to_doubt_node_count(goal, variant.load, variant.sets, compared or (), open_waits)
            notes = notes_on_jobs_outside_goal(
                goal, variant.sets, last, for_counted=for_counted[each], alone=alone.get(each)
            )
            nodes = None if doubts else for_all[each]
            estimate = node_count if nodes is None else None
            self._enough.append(
                GoalVerdict(policy, nodes, queues, estimate, alone.get(each), doubts, (*notes, *on_record))
            )

    def build_plan(self, *, complete: bool = True) -> CapacityPlan:
        load = self._load
        runs = (each.run for variant in self._variants.values() for each in variant.results.values())
        sets = None if self._goal is None or not load.is_recorded else split_jobs_for_goal(load, self._pool)
        return CapacityPlan(
            recorded=_recorded_waits(load, self._by, sets) if load.is_recorded else None,
            runs=tuple(sorted(runs, key=lambda run: self._run_sort_key(run_name_of(run)))),
            enough=tuple(self._enough),
            left_out=load.left_out,
            not_modelled=(*NEVER_MODELLED, *load.limits, *self._limits),
            complete=complete,
            already_running=sum(job.is_already_running for job in load.jobs),
        )

    def _search_fewest_nodes(
        self,
        variants: Mapping[str | None, _QueueVariant],
        series: Sequence[tuple[str, str | None]],
        is_met: Callable[[GoalRun], bool],
        most: int,
    ) -> dict[tuple[str, str | None], int | None]:
        """Return the fewest nodes that meet the goal for each (policy, queues); None if above `most`.

        Each pair must already have one simulation result.
        """

        def goal_met_by_node_count(policy: str, queues: str | None) -> dict[int, bool]:
            return {nodes: is_met(run) for nodes, run in variants[queues].runs_by_node_count(policy).items()}

        while wanted := [
            RunName(*each, nodes)
            for each in series
            for nodes in node_counts_to_try_next(goal_met_by_node_count(*each), most)
        ]:
            self._execute_missing_runs(variants, wanted)
        return {each: fewest_sufficient_nodes(goal_met_by_node_count(*each)) for each in series}

    def _node_counts_for_gpu_jobs_only(
        self, goal: WaitGoal, node_counts: Mapping[tuple[str, str | None], int | None]
    ) -> dict[tuple[str, str | None], int | None]:
        """Return the node counts needed if only GPU jobs ran, where they are below `node_counts`."""
        variants: dict[str | None, _QueueVariant] = {}
        for queues, variant in self._variants.items():
            if (sets := variant.sets) is not None and sets.counts_gpu_jobs and sets.without_gpus:
                load = load_with_only_jobs(variant.load, sorted((*sets.counted, *sets.elsewhere)))
                variants[queues] = _QueueVariant(load, self._pool, goal)
        fewer = [
            RunName(*each, nodes - 1) for each, nodes in node_counts.items() if nodes and each[1] in variants
        ]
        self._execute_missing_runs(variants, fewer)
        series = [name[:2] for name in fewer if goal.is_met_by(variants[name.queues].results[name].run)]
        return self._search_fewest_nodes(variants, series, goal.is_met_by, 0)

    def _compare_baseline_with_record(self, unchanged: UnchangedCluster) -> tuple[RealAndRunWaits, ...]:
        """Return the real and the simulated waits of the unchanged cluster, reusing a run if possible."""
        wanted = RunName("", None, len(self._pool), pool_has_node_changes(unchanged.load, self._pool))
        for variant in self._variants.values():
            for name, result in variant.results.items() if variant.load == unchanged.load else ():
                has_its_nodes = (name.nodes, name.as_recorded) == (wanted.nodes, wanted.as_recorded)
                if has_its_nodes and self._policies[name.policy] == unchanged.config:
                    return result.replayed
        variant = _QueueVariant(unchanged.load, self._pool, self._goal)
        self._run_simulations_in_parallel([(variant, wanted, unchanged.config)])
        return variant.results[wanted].replayed

    def _execute_missing_runs(
        self, variants: Mapping[str | None, _QueueVariant], wanted: Iterable[RunName]
    ) -> None:
        new = {name for name in wanted if name not in variants[name.queues].results}
        in_turn = sorted(new, key=self._run_sort_key)  # the slowest first
        self._run_simulations_in_parallel(
            [(variants[name.queues], name, self._policies[name.policy]) for name in in_turn]
        )

    def _run_simulations_in_parallel(
        self, runs: Sequence[tuple[_QueueVariant, RunName, SchedulerConfigured]]
    ) -> None:
        total, submit = self._done + len(runs), self._executor.submit
        self._progress(self._done, total)
        try:
            variants = {
                submit(
                    _execute_run,
                    SCHEDULER,
                    variant.compressed_load,
                    self._pool,
                    name,
                    config,
                    self._by,
                    variant.sets,
                    self._goal,
                ): variant
                for variant, name, config in runs
            }
            for future in as_completed(list(variants)):
                result = future.result()
                variants[future].results[run_name_of(result.run)] = result
                self._done += 1
                self._progress(self._done, total)
        except BrokenExecutor as error:
            raise CannotPlan(
                "a process was killed in a run, perhaps for lack of memory: try fewer --workers"
            ) from error

    def _run_sort_key(self, name: RunName) -> tuple[int, ...]:
        policy, queues = list(self._policies).index(name.policy), list(self._variants).index(name.queues)
        return name.nodes, not name.as_recorded, policy, queues


def _execute_run(
    version: str,
    packed: bytes,
    pool: tuple[int, ...],
    name: RunName,
    config: SchedulerConfigured,
    by: str,
    sets: JobSets | None,
    goal: WaitGoal | None,
) -> _RunResult:
    if version != SCHEDULER:  # a worker can join later
        raise CannotPlan(f"a Dask worker has {SCHEDULER}, but this is {version}")
    gc.set_threshold(50_000)
    load = msgspec.json.decode(zstandard.decompress(packed), type=Load)
    require_memory_for_run(load, len(load.nodes) - len(pool) + name.nodes)
    ends: list[tuple[Mapping[int, int], PodWaitTracker]] = []
    run = simulate_load(
        load,
        load.nodes if name.as_recorded else nodes_with_resized_pool(load, pool, name.nodes),
        config,
        policy=name.policy,
        count=name.nodes,
        by=by,
        on_end=lambda waits, owed: ends.append((waits, owed)),
    )
    run = replace(run, queues=name.queues, nodes_as_recorded=name.as_recorded)
    if sets is None or goal is None:
        return _RunResult(run)
    ((waits, owed),) = ends
    of_set = partial(waits_of_job_set, load, waits=waits, by=by, owed=owed)
    run = GoalRun(
        **asdict(run),
        counted=of_set(sets.counted),
        elsewhere=of_set(sets.elsewhere),
        without_gpus=of_set(sets.without_gpus),
    )
    judged = (sets.counted, sets.elsewhere) if load.is_recorded else ()
    compared = (
        recorded_and_simulated_waits(load, each, waits, by) for each in judged if name.nodes == len(pool)
    )
    unknown = (
        jobs_whose_unknown_wait_matters(goal, load, each, waits, by) for each in judged if goal.is_met_by(run)
    )
    return _RunResult(run, tuple(compared), tuple(chain.from_iterable(unknown)))


def _recorded_waits(load: Load, by: str, sets: JobSets | None) -> RecordedWaits:
    jobs = {number: job.waited_us for number, job in enumerate(load.jobs) if not job.is_already_running}
    waits = {number: waited for number, waited in jobs.items() if waited is not None}
    was = RecordedWaits(
        jobs=len(jobs),
        never_started=len(jobs) - len(waits),
        wait_seconds=summarize_waits(
            [(waits[n], gpus) for n, gpus in enumerate(load.gpus_per_job()) if n in waits]
        ),
        groups=waits_by_group(load, waits, by),
    )
    return (
        was
        if sets is None
        else GoalRecordedWaits(**asdict(was), counted=waits_of_job_set(load, sets.counted, waits, by))
    )


def _peak_pod_count(load: Load) -> int:
    """Return the peak number of concurrent Pods if no job waits: an upper bound on useful nodes."""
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
