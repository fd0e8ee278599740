"""How a job stood at each time, judged without hindsight, so that a reader who follows it is never corrected.

`runs.py` backdates: a job that ends minutes after it has lost its Pods has not waited for new ones, and a
gang that gets further Pods had not succeeded. Here only the next `HINDSIGHT_US` can do that.
"""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from ganger.domain.kube.times import SECOND
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.ending import LifeState

HINDSIGHT_US: Final = 5 * SECOND
"""The time that a controller needs to report an ending or a pause, after the Pods have shown it."""


class Standing(NamedTuple):
    """What a job does from a time on. It has an `ending` if it has ended for all that was known then."""

    since: int
    activity: Activity
    ending: LifeState | None = None

    @property
    def may_be_the_end(self) -> bool:
        return self.ending is not None or self.activity in (Activity.LACKS_PODS, Activity.IDLE)

    @property
    def is_at_rest(self) -> bool:
        return self.ending is not None or self.activity in (Activity.SUSPENDED, Activity.IDLE)


def settled_standings(every: Iterable[Standing]) -> Iterator[Standing]:
    """Leave out the standings without a length, and those that the next seconds explain."""
    lasting = list({each.since: each for each in every}.values())
    first = 0
    while first < len(lasting):
        standing, last = lasting[first], first
        while (
            lasting[last].may_be_the_end
            and last + 1 < len(lasting)
            and lasting[last + 1].since - standing.since <= HINDSIGHT_US
        ):
            last += 1
        if lasting[last].is_at_rest:
            yield lasting[last]._replace(since=standing.since)
            first = last + 1
        else:
            yield standing._replace(ending=None)
            first += 1
