"""The members of a job. A Pod that replaces another Pod continues that Pod's member."""

from collections import Counter, defaultdict
from collections.abc import Iterable
from heapq import heappop, heappush

from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US, PodLife


def members_of(pods: Iterable[PodLife]) -> list[list[PodLife]]:
    """Return the Pods of each member, both in the order of their creation.

    A Pod replaces the earlier Pod with its index or its name. A new name without an index takes the oldest
    place that a Pod of its owner has left without a success.
    """
    pods = sorted(pods, key=lambda pod: (pod.created, pod.position, pod.key))
    still_to_come = Counter(map(_rank_of, pods))
    members: list[list[PodLife]] = []
    number_of_rank: dict[tuple[str, str], int] = {}
    vacancies = defaultdict[str | None, list[tuple[int, int]]](list)
    for pod in pods:
        rank = _rank_of(pod)
        places = vacancies[pod.owner or pod.group]
        if rank in number_of_rank:
            number = number_of_rank[rank]
        elif places and _may_replace(pod, members[places[0][1]][-1]):
            _, number = heappop(places)
        else:
            number = len(members)
            members.append([])
        members[number].append(pod)
        number_of_rank[rank] = number
        still_to_come[rank] -= 1
        keeps_place = pod.has_succeeded or pod.index or still_to_come[rank]
        if pod.ended is not None and not keeps_place:
            heappush(places, (pod.ended, number))
    return members


def _may_replace(pod: PodLife, earlier: PodLife) -> bool:
    """Whether `earlier` had ended before `pod` was created, or has vanished in the same gap of a record."""
    if earlier.ended is None:
        return False
    if pod.seen_late is not None and earlier.ended == earlier.removed and earlier.seen_late != pod.seen_late:
        return earlier.ended <= pod.seen_late + LOG_DELAY_US
    return earlier.ended <= pod.created


def _rank_of(pod: PodLife) -> tuple[str, str]:
    return (pod.owner, pod.index) if pod.owner and pod.index else (pod.key, "")
