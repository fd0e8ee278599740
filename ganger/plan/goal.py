"""The search for the number of nodes that meets a goal.

Waits are not monotonic: one more node can make them longer. So the search promises only that N is enough and
N - 1 is not. Which runs it asks for depends on their results alone, not on how many are made at once.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from ganger.plan.job_sets import GoalRun, SetWaits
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
