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

from ganger.domain.kube.times import LATEST
from ganger.domain.log.events import SchedulerConfigured
from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.plan.goal import Goal, Replayed, deciding_open_waits, enough, next_to_try, replayed
from ganger.plan.job_sets import GoalRun, JobSets, SetWaits, job_sets, only, set_waits
from ganger.plan.load import CannotPlan, Load
from ganger.plan.memory import refuse_too_large
from ganger.plan.node_pool import has_changed, nodes_of
from ganger.plan.queues.limits import not_modelled
from ganger.plan.run import Run, run_load
from ganger.plan.verdict import Enough, doubts_of, notes_of, notes_on_record
from ganger.plan.waits import GroupWaits, OwedNodes, WaitSeconds, groups_of, wait_seconds

_ALWAYS_LEFT_OUT: Final = ("people who submit less when the cluster is full", "autoscalers", "failures")


class RunName(NamedTuple):
    """In a run that has its nodes `as_recorded`, they come and go, and `nodes` is the size of the pool."""

    policy: str
    queues: str | None
    nodes: int
    as_recorded: bool = False


def name_of(run: Run) -> RunName:
    return RunName(run.policy, run.queues, run.nodes, run.nodes_as_recorded)


class Recorded(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The waits as they were."""

    jobs: int
    never_started: int
    wait_seconds: WaitSeconds
    groups: tuple[GroupWaits, ...] = ()


class GoalRecorded(Recorded, frozen=True, kw_only=True, rename="camel"):
    """In a plan with a goal, also those of the jobs that it counts."""

    counted: SetWaits


class Unchanged(NamedTuple):
    """The jobs, nodes and queues as they were, and the configuration that is most like their scheduler."""

    load: Load
    config: SchedulerConfigured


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
        rows = list(filter(None, (whole["recorded"], *whole["runs"])))
        rows += [row[name] for row in rows for name in ("counted", "elsewhere", "withoutGpus") if name in row]
        for row in rows:
            for group in row["groups"]:
                del group["neverStarted"]
            if not with_groups:
                del row["groups"]
        return whole

    def of_counted_jobs(self) -> "Plan":
        """With the figures of the jobs that the goal counts, in place of those of all jobs."""
        was = self.recorded
        if isinstance(was, GoalRecorded):
            was = Recorded(**{name: getattr(was.counted, name) for name in Recorded.__struct_fields__})
        runs = (replace(run, **asdict(run.counted)) if isinstance(run, GoalRun) else run for run in self.runs)
        return replace(self, recorded=was, runs=tuple(runs))


class _Result(NamedTuple):
    """With a goal, `replayed` compares the run with the record, for each set of jobs that is judged.

    `open_waits` names the jobs whose unknown waits could make this run miss the goal that it meets.
    """

    run: Run
    replayed: tuple[Replayed, ...] = ()
    open_waits: tuple[str, ...] = ()


class _Variant:
    """A load as the workers get it, and the results of its runs. It has `sets` if there is a goal."""

    def __init__(self, load: Load, pool: tuple[int, ...], goal: Goal | None) -> None:
        self.load = load
        self.sets = None if goal is None else job_sets(load, pool)
        self.results: dict[RunName, _Result] = {}

    @cached_property
    def packed(self) -> bytes:
        return zstandard.compress(msgspec.msgpack.encode(self.load))

    def runs(self, policy: str) -> dict[int, GoalRun]:
        """By the nodes that they have from their beginning to their end."""
        runs = (each.run for name, each in self.results.items() if not name.as_recorded)
        return {run.nodes: run for run in runs if run.policy == policy and isinstance(run, GoalRun)}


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
        goal: Goal | None = None,
    ) -> None:
        self._load, self._pool, self._policies, self._by = load, pool, policies, by
        self._executor, self._progress, self._goal = executor, progress, goal
        loads = with_queues or {None: load}
        self._variants = {name: _Variant(each, pool, goal) for name, each in loads.items()}
        self._limits = dict.fromkeys(limit for each in loads.values() for limit in not_modelled(each))
        self._enough: list[Enough] = []
        self._done = 0

    def run(self, wanted: Iterable[RunName]) -> None:
        """Make these runs, unless they were made."""
        self._make(self._variants, wanted)

    def search(self, series: Sequence[tuple[str, str | None]], unchanged: Unchanged | None = None) -> None:
        """Make runs until it is known how many nodes meet the goal, for each policy and queues in `series`.

        If a run of the `unchanged` cluster is far from the record, no number is called enough.
        """
        goal, variants = self._goal, self._variants
        assert goal is not None
        self.run(RunName(*each, len(self._pool)) for each in series if not variants[each[1]].runs(each[0]))
        most = len(self._pool) + _most_pods_at_once(self._load)
        # 1. The jobs that these nodes are for. More nodes can help the jobs elsewhere, by making room there.
        for_counted = self._fewest(variants, series, lambda run: goal.is_met_by(run.counted), most)
        for_all = self._fewest(variants, series, goal.is_met_by, most)
        # 2. Whether some of the nodes are needed only because of jobs without GPUs.
        alone = self._for_gpu_jobs_alone(goal, for_all)
        # 3. Whether the runs can know.
        compared = None if unchanged is None else self._replayed(unchanged)
        on_record = list(notes_on_record(goal, compared)) if self._load.is_recorded else []
        for each in series:
            policy, queues = each
            variant, found = variants[queues], for_counted[each] if for_all[each] is None else for_all[each]
            assert variant.sets is not None
            runs = variant.runs(policy)
            last = runs[max(runs) if found is None else found]
            open_waits = variant.results[name_of(last)].open_waits
            doubts = doubts_of(goal, variant.load, variant.sets, compared or (), open_waits)
            notes = notes_of(goal, variant.sets, last, for_counted=for_counted[each], alone=alone.get(each))
            nodes = None if doubts else for_all[each]
            estimate = found if nodes is None else None
            self._enough.append(
                Enough(policy, nodes, queues, estimate, alone.get(each), doubts, (*notes, *on_record))
            )

    def plan(self, *, complete: bool = True) -> Plan:
        """With the runs that have ended."""
        load = self._load
        runs = (each.run for variant in self._variants.values() for each in variant.results.values())
        sets = None if self._goal is None or not load.is_recorded else job_sets(load, self._pool)
        return Plan(
            recorded=_recorded(load, self._by, sets) if load.is_recorded else None,
            runs=tuple(sorted(runs, key=lambda run: self._turn(name_of(run)))),
            enough=tuple(self._enough),
            left_out=load.left_out,
            not_modelled=(*_ALWAYS_LEFT_OUT, *load.limits, *self._limits),
            complete=complete,
            already_running=sum(job.is_in_place for job in load.jobs),
        )

    def _fewest(
        self,
        variants: Mapping[str | None, _Variant],
        series: Sequence[tuple[str, str | None]],
        is_met: Callable[[GoalRun], bool],
        most: int,
    ) -> dict[tuple[str, str | None], int | None]:
        """The nodes for each of `series`, which must have a run; None if not even `most` are enough."""

        def met(policy: str, queues: str | None) -> dict[int, bool]:
            return {nodes: is_met(run) for nodes, run in variants[queues].runs(policy).items()}

        while wanted := [RunName(*each, nodes) for each in series for nodes in next_to_try(met(*each), most)]:
            self._make(variants, wanted)
        return {each: enough(met(*each)) for each in series}

    def _for_gpu_jobs_alone(
        self, goal: Goal, found: Mapping[tuple[str, str | None], int | None]
    ) -> dict[tuple[str, str | None], int | None]:
        """The nodes that would do without the jobs that have no GPUs, where they are fewer than `found`."""
        variants: dict[str | None, _Variant] = {}
        for queues, variant in self._variants.items():
            if (sets := variant.sets) is not None and sets.counts_gpu_jobs and sets.without_gpus:
                load = only(variant.load, sorted((*sets.counted, *sets.elsewhere)))
                variants[queues] = _Variant(load, self._pool, goal)
        fewer = [RunName(*each, nodes - 1) for each, nodes in found.items() if nodes and each[1] in variants]
        self._make(variants, fewer)
        series = [name[:2] for name in fewer if goal.is_met_by(variants[name.queues].results[name].run)]
        return self._fewest(variants, series, goal.is_met_by, 0)

    def _replayed(self, unchanged: Unchanged) -> tuple[Replayed, ...]:
        """From a run that was made already, if there is one."""
        wanted = RunName("", None, len(self._pool), has_changed(unchanged.load, self._pool))
        for variant in self._variants.values():
            for name, result in variant.results.items() if variant.load == unchanged.load else ():
                has_its_nodes = (name.nodes, name.as_recorded) == (wanted.nodes, wanted.as_recorded)
                if has_its_nodes and self._policies[name.policy] == unchanged.config:
                    return result.replayed
        variant = _Variant(unchanged.load, self._pool, self._goal)
        self._await([(variant, wanted, unchanged.config)])
        return variant.results[wanted].replayed

    def _make(self, variants: Mapping[str | None, _Variant], wanted: Iterable[RunName]) -> None:
        new = {name for name in wanted if name not in variants[name.queues].results}
        in_turn = sorted(new, key=self._turn)  # the slowest first
        self._await([(variants[name.queues], name, self._policies[name.policy]) for name in in_turn])

    def _await(self, runs: Sequence[tuple[_Variant, RunName, SchedulerConfigured]]) -> None:
        total, submit = self._done + len(runs), self._executor.submit
        self._progress(self._done, total)
        try:
            variants = {
                submit(
                    _run,
                    SCHEDULER,
                    variant.packed,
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
                variants[future].results[name_of(result.run)] = result
                self._done += 1
                self._progress(self._done, total)
        except BrokenExecutor as error:
            raise CannotPlan(
                "a process was killed in a run, perhaps for its memory: try fewer --workers"
            ) from error

    def _turn(self, name: RunName) -> tuple[int, ...]:
        policy, queues = list(self._policies).index(name.policy), list(self._variants).index(name.queues)
        return name.nodes, not name.as_recorded, policy, queues


def _run(
    version: str,
    packed: bytes,
    pool: tuple[int, ...],
    name: RunName,
    config: SchedulerConfigured,
    by: str,
    sets: JobSets | None,
    goal: Goal | None,
) -> _Result:
    if version != SCHEDULER:  # a worker can join later
        raise CannotPlan(f"a Dask worker has {SCHEDULER}, but this is {version}")
    gc.set_threshold(50_000)
    load = msgspec.msgpack.decode(zstandard.decompress(packed), type=Load)
    refuse_too_large(load, len(load.nodes) - len(pool) + name.nodes)
    ends: list[tuple[Mapping[int, int], OwedNodes]] = []
    run = run_load(
        load,
        load.nodes if name.as_recorded else nodes_of(load, pool, name.nodes),
        config,
        policy=name.policy,
        count=name.nodes,
        by=by,
        on_end=lambda waits, owed: ends.append((waits, owed)),
    )
    run = replace(run, queues=name.queues, nodes_as_recorded=name.as_recorded)
    if sets is None or goal is None:
        return _Result(run)
    ((waits, owed),) = ends
    of_set = partial(set_waits, load, waits=waits, by=by, owed=owed)
    run = GoalRun(
        **asdict(run),
        counted=of_set(sets.counted),
        elsewhere=of_set(sets.elsewhere),
        without_gpus=of_set(sets.without_gpus),
    )
    judged = (sets.counted, sets.elsewhere) if load.is_recorded else ()
    compared = (replayed(load, each, waits, by) for each in judged if name.nodes == len(pool))
    unknown = (deciding_open_waits(goal, load, each, waits, by) for each in judged if goal.is_met_by(run))
    return _Result(run, tuple(compared), tuple(chain.from_iterable(unknown)))


def _recorded(load: Load, by: str, sets: JobSets | None) -> Recorded:
    jobs = {number: job.waited_us for number, job in enumerate(load.jobs) if not job.is_in_place}
    waits = {number: waited for number, waited in jobs.items() if waited is not None}
    was = Recorded(
        jobs=len(jobs),
        never_started=len(jobs) - len(waits),
        wait_seconds=wait_seconds([(waits[n], gpus) for n, gpus in enumerate(load.gpus()) if n in waits]),
        groups=groups_of(load, waits, by),
    )
    return (
        was if sets is None else GoalRecorded(**asdict(was), counted=set_waits(load, sets.counted, waits, by))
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
