"""A claim that several Pods use counts once: at each time, its GPUs are divided equally among those Pods."""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate

from msgspec.structs import replace

from ganger.domain.kube.times import LATEST
from ganger.report.rows import JobRow, Period


def with_claims_divided(jobs: Sequence[JobRow]) -> list[JobRow]:
    """`jobs` must have all users of a claim at the times that matter."""
    changes = defaultdict[str, Counter[int]](Counter)
    sharing = set()
    for number, job in enumerate(jobs):
        for period in job.allocated:
            if period.claim:
                changes[period.claim][period.begin] += 1
                changes[period.claim][period.end or LATEST] -= 1
                sharing.add(number)
    edges = {claim: sorted(at) for claim, at in changes.items()}
    users = {claim: list(accumulate(changes[claim][at] for at in times)) for claim, times in edges.items()}

    def divided(periods: Iterable[Period]) -> Iterator[Period]:
        for period in periods:
            if not period.claim:
                yield period
                continue
            times, counts = edges[period.claim], users[period.claim]
            for index in range(bisect_left(times, period.begin), bisect_left(times, period.end or LATEST)):
                end = None if times[index + 1] == LATEST else times[index + 1]
                yield replace(
                    period, begin=times[index], end=end, gpus=period.gpus // counts[index], claim=""
                )

    return [
        replace(job, allocated=tuple(divided(job.allocated)), lost=tuple(divided(job.lost)))
        if number in sharing
        else job
        for number, job in enumerate(jobs)
    ]
