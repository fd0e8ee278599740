"""How a job stood at each time, judged without hindsight, so that a reader who follows it is never corrected.

`runs.py` backdates: a job that ends minutes after it has lost its Pods has not waited for new ones, and a
gang that gets further Pods had not succeeded. Here only the next `HINDSIGHT_US` can do that.
"""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from ganger.domain.kube.times import SECOND
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.pod_life import PodLife

HINDSIGHT_US: Final = 5 * SECOND
"""The time that a controller needs to report an ending or a pause, after the Pods have shown it."""


class Standing(NamedTuple):
    """What a job does from a time on. It has an `ending` if it has ended for all that was known then.

    `size` and `is_partial` are those of a `SteadyPeriod`.
    """

    since: int
    activity: Activity
    ending: LifeState | None = None
    size: int = 0
    is_partial: bool = False

    @property
    def may_be_the_end(self) -> bool:
        return self.ending is not None or self.activity in (Activity.LACKS_PODS, Activity.IDLE)

    @property
    def is_at_rest(self) -> bool:
        return self.ending is not None or self.activity in (Activity.SUSPENDED, Activity.IDLE)


def settled_standings(every: Iterable[Standing], pods: Iterable[PodLife]) -> Iterator[Standing]:
    """Leave out the standings without a length, and those that the next seconds explain.

    If the log saw the deletion of Pods late, as after a gap of a record, these seconds count from then.
    """
    seen_at: dict[int, int] = {}
    for pod in pods:
        if pod.ended is not None:
            seen = max(pod.deletion_seen_late or 0, pod.ended)
            seen_at[pod.ended] = min(seen, seen_at.get(pod.ended, seen))
    lasting = list({each.since: each for each in every}.values())
    first = 0
    while first < len(lasting):
        standing, last = lasting[first], first
        deadline = seen_at.get(standing.since, standing.since) + HINDSIGHT_US
        while (
            lasting[last].may_be_the_end and last + 1 < len(lasting) and lasting[last + 1].since <= deadline
        ):
            last += 1
        if lasting[last].is_at_rest:
            yield lasting[last]._replace(since=standing.since)
            first = last + 1
        else:
            yield standing._replace(ending=None)
            first += 1
