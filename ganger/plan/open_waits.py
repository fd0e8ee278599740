"""Whether a run meets a goal only because of guesses about the time after the record.

A job that still waited at the end of the record may wait in a run, too. It then starts when other jobs
end, and their ends may be guesses. So the run knows only the least that this job waits.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.plan.goal import Goal
from ganger.plan.job_sets import set_waits, waited_in_vain
from ganger.plan.load import Job, Load
from ganger.plan.model_error import NOISE_S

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
