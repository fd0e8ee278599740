"""Jobs that were deleted while they waited. A run deletes them at the same age, even if they run by then."""

from collections.abc import Iterator
from heapq import heappop, heappush

import msgspec

from ganger.domain.kube.times import SECOND


class Withdrawn(msgspec.Struct, frozen=True):
    """The jobs that were deleted before they started."""

    jobs: int = 0
    max: float = 0
    """Their longest wait, in seconds."""


class Withdrawals:
    """Schedules and counts the deletions of waiting jobs, which are identified by their index."""

    def __init__(self) -> None:
        self.result = Withdrawn()
        self._due: list[tuple[int, int]] = []

    def schedule_deletion(self, job: int, at: int) -> None:
        heappush(self._due, (at, job))

    def next_deletion_time(self) -> int | None:
        return self._due[0][0] if self._due else None

    def pop_jobs_due_for_deletion(self, now: int) -> Iterator[int]:
        while self._due and self._due[0][0] <= now:
            yield heappop(self._due)[1]

    def record_unstarted_deletion(self, waited_us: int) -> None:
        self.result = Withdrawn(self.result.jobs + 1, max(self.result.max, round(waited_us / SECOND, 3)))
