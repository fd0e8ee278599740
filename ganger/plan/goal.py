"""The search for the number of nodes that meets a goal, and how far its result can be trusted.

Waits are not monotonic: one more node can make them longer. So the search promises only that N is enough and
N - 1 is not. Which runs it asks for depends on their results alone, not on how many are made at once.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.times import SECOND
from ganger.plan.job_sets import GoalRun, SetWaits, set_waits, waited_in_vain
from ganger.plan.load import Job, Load
from ganger.plan.model_error import NOISE_S
from ganger.plan.run import Run
from ganger.plan.waits import WaitSeconds

FIGURES: Final = ("mean", "p95", "max")

_MORE: Final = (110, 135, 200)
_FEWER: Final = (95, 88, 75)
"""Steps from the last number, in percent. Crowded runs are slow, so those down are small."""


class Goal(NamedTuple):
    """Every job starts, none is stranded, and the `figure` of the waits is at most `seconds`.

    A job that is deleted while it waits need not start, if it has waited at most `seconds` by then.
    A goal for the longest wait also holds for each Pod that is owed a node (`pod_waits.py`).
    In a GoalRun, it holds for the counted jobs and for those elsewhere, each on their own (`job_sets.py`).
    """

    figure: str
    seconds: float
    in_each_group: bool = False

    def is_met_by(self, run: Run | SetWaits) -> bool:
        if isinstance(run, GoalRun):
            return self.is_met_by(run.counted) and self.is_met_by(run.elsewhere)
        pods = run.pod_waits
        if run.never_started > run.withdrawn.jobs or run.withdrawn.max > self.seconds:
            return False
        if pods.stranded or (self.figure == "max" and pods.max > self.seconds):
            return False
        waits = (run.wait_seconds, *(each.wait_seconds for each in run.groups if self.in_each_group))
        return all(self.figure_of(each) <= self.seconds for each in waits)

    def figure_of(self, waits: WaitSeconds) -> float:
        return float(getattr(waits, self.figure))


def enough(met: Mapping[int, bool]) -> int | None:
    """The fewest nodes that have `met` the goal."""
    return min((nodes for nodes, is_met in met.items() if is_met), default=None)


def next_to_try(met: Mapping[int, bool], most: int) -> list[int]:
    """Numbers of nodes up to `most`, after those in `met`; none once the answer is known."""
    fewest = enough(met)
    if fewest is None:
        largest = max(met)
        wanted = {min(largest * percent // 100 + 1, most) for percent in _MORE} if largest < most else set()
    elif (too_few := max((nodes for nodes in met if nodes < fewest), default=None)) is None:
        wanted = {fewest * percent // 100 for percent in _FEWER}
    elif fewest - too_few > 1:
        wanted = {too_few + (fewest - too_few) * quarter // 4 for quarter in (1, 2, 3)}
    else:
        wanted = {fewest + 1}
    return sorted(wanted - met.keys())


# Whether a run meets a goal only because of guesses about the time after the record.
#
# A job that still waited at the end of the record may wait in a run, too. It then starts when other jobs end,
# and their ends may be guesses. So the run knows only the least that this job waits.


_FACTOR: Final = 2
"""Such a job is tried with so many times the goal's limit or its wait in the run, whichever is longer."""


def deciding_open_waits(
    goal: Goal, load: Load, numbers: Sequence[int], waits: Mapping[int, int], by: str
) -> list[str]:
    """The names of such jobs among `numbers`, if these jobs would miss the goal with longer waits."""
    unknown = [each for each in numbers if each in waits and _is_open(load, load.jobs[each], waits[each])]
    if not unknown or not any(pods.is_measured for job in load.jobs for pods in job.pods):
        return []
    longer = {each: _FACTOR * max(waits[each], round(goal.seconds * SECOND)) for each in unknown}
    if goal.is_met_by(set_waits(load, numbers, {**waits, **longer}, by)):
        return []
    return [load.jobs[each].name for each in unknown]


def _is_open(load: Load, job: Job, wait_us: int) -> bool:
    """A delay of the controllers is no such wait, unless the job was not seen to wait much longer."""
    still_waits = load.end_us is not None and job.waited_us is None and job.deleted_after_us is None
    return still_waits and wait_us - job.delay_us > min(NOISE_S * SECOND, waited_in_vain(load, job) // 2)
