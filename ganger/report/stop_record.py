"""What a tracked job remembers for its stops: signs, deleted Pods, and the times in which it did not run."""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from ganger.domain.findings.stops import Stop, StopSign
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.workloads.stops.merging import SLOW_END_US, PodRun

_REACTION_US: Final = 60 * SECOND
"""An outage that begins so soon after a stop is the result of that stop."""
_FIRST_LIMIT: Final = 64


class Outage(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A time after a job's first start in which it did not run. `end` is None while it lasts."""

    begin: int
    end: int | None


class StopRecord(msgspec.Struct, array_like=True, gc=False):
    """The past of a job that its stops depend on.

    `signs` are those about the whole job. `down_since` is the beginning of an outage that lasts. In that
    outage, the job was last seen waiting at `waited_until`, which is None while it waits. If the job never
    runs again, the time after that is no wait.
    """

    signs: tuple[StopSign, ...] = ()
    deleted: list[PodRun] = []
    outages: list[Outage] = []
    down_since: int | None = None
    waited_until: int | None = None
    limit: int = _FIRST_LIMIT

    def note_down(self, at: int, *, is_waiting: bool) -> None:
        if self.down_since is None:
            self.down_since = at
        if is_waiting:
            self.waited_until = None
        elif self.waited_until is None:
            self.waited_until = at

    def end_outage(self, at: int) -> None:
        if self.down_since is not None:
            self.outages = [*self.outages, Outage(self.down_since, at)]  # copies of a job share the list
        self.down_since = self.waited_until = None

    def waits_after(self, stops: Sequence[Stop], *, lacks_pods: bool) -> Iterator[tuple[int, int | None]]:
        """Yield each outage that has a stop, from its first stop on. `lacks_pods`: the job waits for Pods."""
        outages = list(self.outages)
        if self.down_since is not None:
            outages.append(Outage(self.down_since, None if lacks_pods else self.waited_until))
        times = sorted(stop.at for stop in stops)
        run_since = unused = 0
        for outage in outages:
            # A stop in whole seconds can seem older than the short run that it has ended.
            first = bisect_left(times, max(outage.begin - _REACTION_US, run_since - SECOND), lo=unused)
            end = outage.end or LATEST
            if first < len(times) and max(times[first], outage.begin) < end:
                yield max(times[first], run_since), outage.end
                unused = first + 1
            run_since = end

    def forget_calm_past(self, present: Iterable[PodRun], now: int) -> None:
        """Drop the old Pods and outages that are far from all signs, so that a healthy job stays small."""
        times = [sign.at for run in (*present, *self.deleted) for sign in run.signs]
        times = sorted([*times, *(sign.at for sign in self.signs), now])

        def is_near_sign(begin: int | None, end: int | None) -> bool:
            first = bisect_left(times, (begin or 0) - SLOW_END_US)
            return first < len(times) and times[first] <= (end or now) + SLOW_END_US

        self.deleted = [run for run in self.deleted if run.signs or is_near_sign(run.bound, run.ended)]
        self.outages = [each for each in self.outages if is_near_sign(each.begin, each.end)]
        self.limit = max(_FIRST_LIMIT, 2 * len(self.deleted))
