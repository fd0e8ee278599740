"""How a job stood at each time, judged without hindsight, so that a reader who follows it is never corrected.

`runs.py` backdates: a job that ends minutes after it has lost its Pods has not waited for new ones, and a
gang that gets further Pods had not succeeded. Here only the next `HINDSIGHT_US` can do that.
"""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.times import SECOND
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.pod_life import PodLife

HINDSIGHT_US: Final = 5 * SECOND
"""The time that a controller needs to report an ending or a pause, after the Pods have shown it."""


class Standing(NamedTuple):
    """What a job does from a time on. It has an `ending` if it has ended for all that was known then.

    `size` and `is_partial` are those of a `SteadyPeriod`. It `is_told_late` if it began with the deletion of
    a node, which counts only once a Pod has ended because of it.
    """

    since: int
    activity: Activity
    ending: LifeState | None = None
    size: int = 0
    is_partial: bool = False
    is_told_late: bool = False

    @property
    def may_be_the_end(self) -> bool:
        return self.ending is not None or self.activity in (Activity.LACKS_PODS, Activity.IDLE)

    @property
    def is_at_rest(self) -> bool:
        return self.ending is not None or self.activity in (Activity.SUSPENDED, Activity.IDLE)


def ended_with_its_node(pod: PodLife) -> PodLife:
    """Return a Pod with the end that it really had: Kubernetes ends it a minute after its node's deletion."""
    if pod.ended is None or pod.node_lost is None or pod.node_lost >= pod.ended or pod.was_silent:
        return pod
    return replace(pod, ended=pod.node_lost)


def settled_standings(every: Iterable[Standing], pods: Iterable[PodLife]) -> Iterator[Standing]:
    """Leave out the standings without a length, and those that the next seconds explain.

    If the log saw the deletion of Pods late, as after a gap of a record, these seconds count from then.
    """
    seen_at: dict[int, int] = {}
    told_late = set()
    for pod in pods:
        ended = ended_with_its_node(pod).ended
        if pod.ended is not None and ended is not None:
            seen = max(pod.deletion_seen_late or 0, pod.ended)
            seen_at[ended] = min(seen, seen_at.get(ended, seen))
            if ended < pod.ended:
                told_late.add(ended)
    lasting = list({each.since: each for each in every}.values())
    first = 0
    while first < len(lasting):
        standing, last = lasting[first], first
        deadline = seen_at.get(standing.since, standing.since) + HINDSIGHT_US
        while (
            lasting[last].may_be_the_end and last + 1 < len(lasting) and lasting[last + 1].since <= deadline
        ):
            last += 1
        is_told_late = standing.since in told_late
        if lasting[last].is_at_rest:
            yield lasting[last]._replace(since=standing.since, is_told_late=is_told_late)
            first = last + 1
        else:
            yield standing._replace(ending=None, is_told_late=is_told_late)
            first += 1
