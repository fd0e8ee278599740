"""The answer to a goal: a number of nodes only if the runs can know it, and else the reasons why not."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Literal

import msgspec

from ganger.domain.kube.wording import by_count, count_noun
from ganger.plan.goal import (
    RealAndRunWaits,
    WaitGoal,
    describe_goal_barely_missed,
    describe_simulation_mismatch,
)
from ganger.plan.job_sets import GoalRun, JobSets, SetWaits
from ganger.plan.load import Load
from ganger.text.ages import format_seconds


class GoalDoubt(msgspec.Struct, frozen=True):
    """A reason why the runs cannot tell how many nodes are enough. `message` is a sentence."""

    cause: Literal["leftOut", "farFromRecord", "stillWaiting"]
    message: str


class GoalVerdict(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """How many nodes meet the goal. The JSON leaves out the fields after `nodes` if they are empty."""

    policy: str
    nodes: int | None
    """The fewest nodes that meet the goal. None if no number does, or if there are `doubts`."""
    queues: str | None = None
    """The name of the simulated set of queues."""
    estimate: int | None = None
    """If `nodes` is None: the number found despite the `doubts`, or for only the counted jobs."""
    for_gpu_jobs_alone: int | None = None
    """The smaller number that would be enough if only the jobs with GPUs ran."""
    doubts: tuple[GoalDoubt, ...] = ()
    """Why the runs cannot tell the number."""
    notes: tuple[str, ...] = ()
    """Sentences about the jobs that the goal ignores."""

    @property
    def searched_node_count(self) -> int | None:
        """The node count that the search found, even if it is only an estimate."""
        return self.estimate if self.nodes is None else self.nodes

    @property
    def sentence(self) -> str:
        """The verdict as a short sentence, such as "12 nodes are enough"."""
        if self.doubts:
            return "the number of nodes is unknown"
        if self.nodes is None:
            return "no number of nodes is enough"
        return f"{count_noun(self.nodes, 'node')} {by_count(self.nodes, 'is', 'are')} enough"


def reasons_to_doubt_node_count(
    goal: WaitGoal, load: Load, sets: JobSets, unchanged: Iterable[RealAndRunWaits], open_waits: Sequence[str]
) -> tuple[GoalDoubt, ...]:
    """Return the reasons why the simulations cannot determine how many nodes are enough.

    `unchanged` has the real and the simulated waits in the unchanged cluster, for each set of jobs.
    `open_waits` names jobs that still waited when the recording ended, and could make the goal fail.
    """
    harmless = load.left_out_without_gpus if sets.counts_gpu_jobs else {}
    left_out = {why: n for why, count in load.left_out.items() if (n := count - harmless.get(why, 0)) > 0}
    doubts = []
    if count := sum(left_out.values()):
        jobs = count_noun(count, "job") + (" that may need GPUs" if sets.counts_gpu_jobs else "")
        reasons = "; ".join(f"{each} {why}" for why, each in left_out.items())
        doubts.append(GoalDoubt("leftOut", f"The runs leave out {jobs}: {reasons}."))
    if load.with_fractions:
        jobs = count_noun(load.with_fractions, "job")
        doubts.append(
            GoalDoubt(
                "leftOut", f"The runs leave out the GPUs of {jobs}, because GPU fractions are not simulated."
            )
        )
    if far := next(filter(None, (describe_simulation_mismatch(goal, each) for each in unchanged)), None):
        doubts.append(
            GoalDoubt("farFromRecord", f"A run of the unchanged cluster is far from the record: {far}.")
        )
    if open_waits:
        jobs = f"{count_noun(len(open_waits), 'job')}, such as {open_waits[0]}"
        doubts.append(
            GoalDoubt(
                "stillWaiting",
                f"The record ends during the wait of {jobs}. A run can only guess when the jobs in the way "
                "finish. Record for longer, or give an earlier --until.",
            )
        )
    return tuple(doubts)


def simulation_accuracy_notes(goal: WaitGoal, unchanged: Sequence[RealAndRunWaits] | None) -> Iterator[str]:
    """Yield caveats on how well simulated waits match real ones. `unchanged` is None if not compared."""
    if unchanged is None:
        yield "The real nodes are not known, so no run was checked against the recorded waits."
    elif near := next(filter(None, (describe_goal_barely_missed(goal, each) for each in unchanged)), None):
        yield f"Simulated waits can be off by a few seconds. With the unchanged cluster, {near}."


def notes_on_jobs_outside_goal(
    goal: WaitGoal, sets: JobSets, run: GoalRun, *, for_counted: int | None, alone: int | None
) -> Iterator[str]:
    """Yield notes on jobs that have no GPUs or cannot use the varied nodes, for the search's last run.

    `for_counted` is the node count needed by just the jobs that the goal is about. `alone` is the count
    needed if only GPU jobs ran, if that is smaller.
    """
    if sets.nodes_have_gpus and not sets.counts_gpu_jobs:
        yield "No job in the runs has GPUs, so the goal counts jobs without GPUs on nodes with GPUs."
    elif not sets.counted:
        yield "No job that the goal counts can use this kind of node."
    if not goal.is_met_by(run.elsewhere):
        need = (
            ""
            if for_counted is None
            else f" The jobs that can use it need {count_noun(for_counted, 'node')}."
        )
        yield (
            f"Jobs that cannot use this kind of node miss the goal: "
            f"{_describe_goal_miss(goal, run.elsewhere)}. "
            f"Vary their nodes with --like.{need}"
        )
    elif for_counted is not None and for_counted < run.nodes:
        yield (
            f"The jobs that can use this kind of node need {count_noun(for_counted, 'node')}. "
            "The additional nodes free capacity for jobs that can run only on other kinds."
        )
    if sets.without_gpus:
        jobs = f"{count_noun(len(sets.without_gpus), 'job')} without GPUs"
        note = f"The goal does not count the waits of {jobs}."
        if not goal.is_met_by(run.without_gpus):
            note += f" With {count_noun(run.nodes, 'node')}, {_describe_goal_miss(goal, run.without_gpus)}."
        yield note
    if alone is not None:
        yield (
            "Jobs without GPUs take capacity from jobs with GPUs. "
            f"If they ran on other nodes, the runs would need {count_noun(alone, 'node')}, not {run.nodes}."
        )


def _describe_goal_miss(goal: WaitGoal, waits: SetWaits) -> str:
    pods = waits.pod_waits
    if never := waits.never_started - waits.withdrawn.jobs:
        return f"{never} of these jobs never {by_count(never, 'starts', 'start')}"
    if pods.stranded:
        return f"Pods of {count_noun(pods.stranded, 'job')} are left without a node, such as {pods.job}"
    if waits.withdrawn.max > goal.seconds:
        return f"one of these jobs waits {format_seconds(waits.withdrawn.max)} until it is deleted"
    rows = [("", waits.wait_seconds)]
    rows += ((f" in {each.name}", each.wait_seconds) for each in waits.groups if goal.in_each_group)
    for where, figures in rows:
        if (wait := goal.statistic_of(figures)) > goal.seconds:
            return f"their {goal.figure} wait{where} is {format_seconds(wait)}"
    return f"a Pod of {pods.job} waits {format_seconds(pods.max)} for a node"
