"""Whether a run of the unchanged cluster is so far from the record that no verdict on a goal can rest on it.

The run is *far* in any of three cases, each for the figure of the goal:

1. A job never starts in the run, but it did start.
2. The run meets the goal, but the record missed it. The model would then approve of what is known to fail.
3. One wait is more than twice the other, and they differ by more than half the goal's limit. Against real
   control planes, means were off by up to 28% and a p95 by a factor of 1.7 (docs/performance.md). So a
   factor of 2 is more than the usual error, and a difference that is small beside the limit decides little.

In cases 2 and 3, a difference of a few seconds is not far: a run does not resolve it.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.ages import duration_of_seconds
from ganger.domain.kube.wording import so_many
from ganger.plan.goal import Goal
from ganger.plan.job_sets import SetWaits, set_waits, waited_in_vain
from ganger.plan.load import Load

_FACTOR: Final = 2
NOISE_S: Final = 15
"""A Pod's backoff in kube-scheduler lasts up to 10 seconds, and controllers take a few more."""


class Replayed(NamedTuple):
    """The waits of the same jobs, as they were and in a run."""

    real: SetWaits
    ran: SetWaits


def replayed(load: Load, numbers: Sequence[int], waits: Mapping[int, int], by: str) -> Replayed:
    """Of the jobs with these `numbers`, which have these `waits` in a run.

    Of a job that never started, the record tells only that it waited up to some time. So its wait in the run
    counts only up to that time, too.
    """
    real, ran = dict[int, int](), dict[int, int]()
    for number in numbers:
        job = load.jobs[number]
        if job.waited_us is not None:
            real[number] = job.waited_us
            ran.update({number: waits[number]} if number in waits else {})
        elif not job.is_in_place and (at_least := waited_in_vain(load, job)):
            real[number], ran[number] = at_least, min(waits.get(number, at_least), at_least)
    return Replayed(set_waits(load, list(real), real, by), set_waits(load, list(real), ran, by))


def why_far(goal: Goal, one: Replayed) -> str | None:
    """How the run differs, as a clause; None if it is not far from the record."""
    if never := one.ran.never_started:
        return f"it never starts {so_many(never, 'job')} that did start"
    for where, real, ran in _figures(goal, one):
        is_off = max(real, ran) > _FACTOR * min(real, ran) and abs(real - ran) > goal.seconds / 2
        if abs(real - ran) > NOISE_S and (is_off or ran <= goal.seconds < real):
            return _difference(goal, where, real, ran)
    return None


def near_miss(goal: Goal, one: Replayed) -> str | None:
    """As `why_far`, if the run meets the goal and the record missed it, but they are too close to be far."""
    for where, real, ran in _figures(goal, one):
        if ran <= goal.seconds < real <= ran + NOISE_S:
            return _difference(goal, where, real, ran)
    return None


def _figures(goal: Goal, one: Replayed) -> Iterator[tuple[str, float, float]]:
    """For each row that must meet the goal: words for the row, its real figure, and that of the run."""
    yield "", goal.figure_of(one.real.wait_seconds), goal.figure_of(one.ran.wait_seconds)
    for real, ran in zip(one.real.groups, one.ran.groups, strict=True) if goal.in_each_group else ():
        yield f" in {real.name}", goal.figure_of(real.wait_seconds), goal.figure_of(ran.wait_seconds)


def _difference(goal: Goal, where: str, real: float, ran: float) -> str:
    missed = ", which misses the goal" if ran <= goal.seconds < real else ""
    wait = f"the {goal.figure} wait{where} is {duration_of_seconds(ran)}"
    return f"{wait} in the run, but it was {duration_of_seconds(real)}{missed}"
