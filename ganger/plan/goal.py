"""The search for the number of nodes that meets a goal, and how far its result can be trusted.

Waits are not monotonic: one more node can make them longer. So the search promises only that N is enough and
N - 1 is not. Which runs it asks for depends on their results alone, not on how many are made at once.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import count_noun
from ganger.plan.job_sets import GoalRun, SetWaits, unstarted_job_wait_us, waits_of_job_set
from ganger.plan.load import Load, LoadJob
from ganger.plan.run import RunFigures
from ganger.plan.waits import WaitSeconds
from ganger.text.ages import format_seconds

GOAL_FIGURES: Final = ("mean", "p95", "max")

_STEPS_UP: Final = (110, 135, 200)
_STEPS_DOWN: Final = (95, 88, 75)
"""Steps from the last number, in percent. Crowded runs are slow, so those down are small."""


class WaitGoal(NamedTuple):
    """A target for waits: every job starts, and their mean, p95 or max is at most `seconds`.

    A job that is deleted while it waits need not start, if it has waited at most `seconds` by then.
    A goal for the maximum also limits the waits of individual Pods (`waits.py`).
    Jobs on the varied nodes and jobs on other nodes must each meet it separately (`job_sets.py`).
    """

    figure: str
    seconds: float
    in_each_group: bool = False

    def is_met_by(self, run: RunFigures | SetWaits) -> bool:
        if isinstance(run, GoalRun):
            return self.is_met_by(run.counted) and self.is_met_by(run.elsewhere)
        pods = run.pod_waits
        if run.never_started > run.withdrawn.jobs or run.withdrawn.max > self.seconds:
            return False
        if pods.stranded or (self.figure == "max" and pods.max > self.seconds):
            return False
        waits = (run.wait_seconds, *(each.wait_seconds for each in run.groups if self.in_each_group))
        return all(self.statistic_of(each) <= self.seconds for each in waits)

    def statistic_of(self, waits: WaitSeconds) -> float:
        return float(getattr(waits, self.figure))


def fewest_sufficient_nodes(met: Mapping[int, bool]) -> int | None:
    """Return the smallest node count that met the goal; None if none did."""
    return min((nodes for nodes, is_met in met.items() if is_met), default=None)


def node_counts_to_try_next(met: Mapping[int, bool], most: int) -> list[int]:
    """Return the node counts to simulate next, given the results in `met`; empty when done."""
    fewest = fewest_sufficient_nodes(met)
    if fewest is None:
        largest = max(met)
        wanted = (
            {min(largest * percent // 100 + 1, most) for percent in _STEPS_UP} if largest < most else set()
        )
    elif (too_few := max((nodes for nodes in met if nodes < fewest), default=None)) is None:
        wanted = {fewest * percent // 100 for percent in _STEPS_DOWN}
    elif fewest - too_few > 1:
        wanted = {too_few + (fewest - too_few) * quarter // 4 for quarter in (1, 2, 3)}
    else:
        wanted = {fewest + 1}
    return sorted(wanted - met.keys())


# Whether a run meets a goal only because of guesses about the time after the record.
#
# A job that still waited at the end of the record may wait in a run, too. It then starts when other jobs end,
# and their ends may be guesses. So the run knows only the least that this job waits.

_LONGER_WAIT_FACTOR: Final = 2
"""Such a job is tried with so many times the goal's limit or its wait in the run, whichever is longer."""


def jobs_whose_unknown_wait_matters(
    goal: WaitGoal, load: Load, numbers: Sequence[int], waits: Mapping[int, int], by: str
) -> list[str]:
    """Name the jobs that still waited at the record's end, if longer waits would miss the goal."""
    unknown = [
        each
        for each in numbers
        if each in waits and _still_waited_at_record_end(load, load.jobs[each], waits[each])
    ]
    if not unknown or not any(pods.is_measured for job in load.jobs for pods in job.pods):
        return []
    longer = {each: _LONGER_WAIT_FACTOR * max(waits[each], round(goal.seconds * SECOND)) for each in unknown}
    if goal.is_met_by(waits_of_job_set(load, numbers, {**waits, **longer}, by)):
        return []
    return [load.jobs[each].name for each in unknown]


def _still_waited_at_record_end(load: Load, job: LoadJob, wait_us: int) -> bool:
    """Return whether a job was still waiting when the recording ended, and waits in the simulation too.

    A simulated wait of a few seconds is ignored, unless it exceeds half of the recorded wait.
    """
    still_waits = load.end_us is not None and job.waited_us is None and job.deleted_after_us is None
    return still_waits and wait_us - job.delay_us > min(
        NOISE_S * SECOND, unstarted_job_wait_us(load, job) // 2
    )


# Whether a run of the unchanged cluster is so far from the record that no verdict on a goal can rest on it.
#
# The run is *far* in any of three cases, each for the figure of the goal:
#
# 1. A job never starts in the run, but it did start.
# 2. The run meets the goal, but the record missed it. The model would then approve of what is known to fail.
# 3. One wait is more than twice the other, and they differ by more than half the goal's limit. Against real
#    control planes, means are off by far less than a factor of 2, but a p95 can be off by more
#    (docs/internals/benchmarks.md). A difference that is small beside the limit decides little.
#
# In cases 2 and 3, a difference of a few seconds is not far: a run does not resolve it.


_MAX_ERROR_FACTOR: Final = 2
NOISE_S: Final = 15
"""A Pod's backoff in kube-scheduler lasts up to 10 seconds, and controllers take a few more."""


class RealAndRunWaits(NamedTuple):
    """The recorded and the simulated waits of the same jobs."""

    real: SetWaits
    ran: SetWaits


def recorded_and_simulated_waits(
    load: Load, numbers: Sequence[int], waits: Mapping[int, int], by: str
) -> RealAndRunWaits:
    """Return the recorded and the simulated waits of the jobs at the indexes `numbers`.

    If a job never really started, its recorded wait is only a lower bound, and its simulated wait is capped
    at that bound.
    """
    real, ran = dict[int, int](), dict[int, int]()
    for number in numbers:
        job = load.jobs[number]
        if job.waited_us is not None:
            real[number] = job.waited_us
            ran.update({number: waits[number]} if number in waits else {})
        elif not job.is_already_running and (at_least := unstarted_job_wait_us(load, job)):
            real[number], ran[number] = at_least, min(waits.get(number, at_least), at_least)
    return RealAndRunWaits(
        waits_of_job_set(load, list(real), real, by), waits_of_job_set(load, list(real), ran, by)
    )


def describe_simulation_mismatch(goal: WaitGoal, one: RealAndRunWaits) -> str | None:
    """Describe how the simulated waits are far from the recorded ones; None if they are close."""
    if never := one.ran.never_started:
        return f"it never starts {count_noun(never, 'job')} that did start"
    for where, real, ran in _real_and_simulated_statistics(goal, one):
        is_off = max(real, ran) > _MAX_ERROR_FACTOR * min(real, ran) and abs(real - ran) > goal.seconds / 2
        if abs(real - ran) > NOISE_S and (is_off or ran <= goal.seconds < real):
            return _describe_wait_difference(goal, where, real, ran)
    return None


def describe_goal_barely_missed(goal: WaitGoal, one: RealAndRunWaits) -> str | None:
    """Describe a goal that the simulation meets and reality missed by seconds; else None."""
    for where, real, ran in _real_and_simulated_statistics(goal, one):
        if ran <= goal.seconds < real <= ran + NOISE_S:
            return _describe_wait_difference(goal, where, real, ran)
    return None


def _real_and_simulated_statistics(
    goal: WaitGoal, one: RealAndRunWaits
) -> Iterator[tuple[str, float, float]]:
    """Yield (label, recorded, simulated) of the goal's statistic: overall, then per group if required."""
    yield "", goal.statistic_of(one.real.wait_seconds), goal.statistic_of(one.ran.wait_seconds)
    for real, ran in zip(one.real.groups, one.ran.groups, strict=True) if goal.in_each_group else ():
        yield f" in {real.name}", goal.statistic_of(real.wait_seconds), goal.statistic_of(ran.wait_seconds)


def _describe_wait_difference(goal: WaitGoal, where: str, real: float, ran: float) -> str:
    missed = ", which misses the goal" if ran <= goal.seconds < real else ""
    wait = f"the {goal.figure} wait{where} is {format_seconds(ran)}"
    return f"{wait} in the run, but it was {format_seconds(real)}{missed}"
