"""Decides which deletions of running Pods have stopped their job, although no sign says so.

The log does not show who has deleted a Pod. So a deletion counts unless the job itself accounts for it,
by its end, a suspension, a scale-down or a rollout, and only if the job then falls below what it needs.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from functools import cached_property
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.taints import NOT_READY_TAINTS
from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.findings.stops import Stop, StopCause, StopDetail, StopSign
from ganger.interpreting.workloads.lives.activity import Activity
from ganger.interpreting.workloads.lives.demand import DatedDemand
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US, PodLife
from ganger.interpreting.workloads.lives.runs import job_life
from ganger.interpreting.workloads.lives.standings import SteadyPeriod

_TAKEDOWN_US: Final = 60 * SECOND
"""A job that is being taken down can outlast its Pods by this time, as in a deleted namespace."""
_EARLY_US: Final = 1
"""A deletion counts so much earlier, since a simulated replacement can run in the same instant."""
_SINCE: Final = attrgetter("since")
_CREATED: Final = attrgetter("created")


def was_deleted_early(life: PodLife, over: int | None) -> bool:
    """Whether a running Pod was deleted without a sign, before its job was `over`."""
    return life.deletion_position > 0 and (life.ended or 0) < (over or LATEST)


def stopping_deletions(
    lives: Sequence[PodLife], demands: Sequence[DatedDemand], stops: Sequence[Stop], over: int | None
) -> Iterator[tuple[PodLife, StopSign]]:
    """Yield each Pod whose deletion has stopped the job, with a sign. `stops` are those that have signs."""
    deleted = [life for life in lives if was_deleted_early(life, over)]
    if not (deleted and demands):
        return
    job = _JobWithDeletions(lives, demands, stops, over)
    for life in deleted:
        sign = sign_of_deletion(life)
        if job.was_stopped_by(life, sign):
            yield life, sign


def sign_of_deletion(life: PodLife) -> StopSign:
    sign = StopSign(at=life.ended or 0, cause=StopCause.DELETED, position=life.deletion_position)
    if life.node_lost is not None:
        return replace(sign, cause=StopCause.NODE_LOST)
    if keys := life.untolerated_taints:
        cause = StopCause.EVICTED if set(keys).isdisjoint(NOT_READY_TAINTS) else StopCause.NODE_LOST
        return replace(sign, cause=cause, detail=StopDetail.TAINT, detail_names=keys)
    if life.was_cordoned:
        return replace(sign, cause=StopCause.DRAINED, detail=StopDetail.DELETION)
    return sign


class _JobWithDeletions:
    """A job's Pods, demands and stops, sorted so that no deletion needs a search of all of them."""

    def __init__(
        self,
        lives: Sequence[PodLife],
        demands: Sequence[DatedDemand],
        stops: Sequence[Stop],
        over: int | None,
    ) -> None:
        self._lives = sorted((life for life in lives if life.phase), key=_CREATED)
        self._ends = sorted(life.ended for life in self._lives if life.ended is not None)
        self._starts = sorted(life.started for life in self._lives if life.started is not None)
        self._late_sightings = sorted(life.seen_late for life in lives if life.seen_late is not None)
        self._demands = demands
        self._stops = stops
        self._stop_of_pod = {uid: stop for stop in stops for uid in stop.ended_uids}
        self._over = over

    def was_stopped_by(self, life: PodLife, sign: StopSign) -> bool:
        at = sign.at
        if self._was_unwatched(life, at) or not self._still_wanted(life, sign):
            return False
        if self._belongs_to_other_stop(life, sign) or self._runs_at(at - _EARLY_US):
            return False
        if sign.cause is not StopCause.DELETED:
            return True  # like an eviction, it also hits a job that lacks other Pods already
        return self._ran_until(at) and not life.is_owned_by_pod

    def _was_unwatched(self, life: PodLife, at: int) -> bool:
        """Whether the Pod ended before the log saw its job, or has vanished in a gap of the record."""
        if at <= self._demands[0].since:
            return True
        return life.removed == at and _has_time(self._late_sightings, at - LOG_DELAY_US, at + LOG_DELAY_US)

    def _still_wanted(self, life: PodLife, sign: StopSign) -> bool:
        """Whether the job wanted this Pod. The log can get the job's change after the Pod's deletion."""
        at = sign.at
        following = bisect_left(self._lives, at, key=_CREATED)
        successor = self._lives[following] if following < len(self._lives) else None
        until = min(successor.created if successor else LATEST, (life.removed or LATEST) + _TAKEDOWN_US)
        until = max(until, at + LOG_DELAY_US)
        demands = self._demands_between(max(at - LOG_DELAY_US, life.started or 0), until)
        if any(each.wants_pod_gone(life.created) for each in demands) or not demands[0].needs:
            return False
        if self._over is not None and self._over <= until and not demands[-1].has_failed:
            return False
        has_lost_all = not demands[0].has_controller and not self._count_pods(at + _TAKEDOWN_US)
        if has_lost_all and sign.cause is StopCause.DELETED:
            return False  # whoever deletes all bare Pods from usable nodes means their job
        if any(0 < each.wanted < self._count_pods(at - 1) for each in demands):
            return False
        if successor is not None and life.revision:
            return self._has_replacement_of_same_revision(life, following)
        return demands[-1].edited <= life.created

    def _has_replacement_of_same_revision(self, life: PodLife, following: int) -> bool:
        """Compare the next Pod of the same name, or else the job's next Pod, whose index is `following`."""
        later = (each for each in self._lives_by_key[life.key] if each.position > life.position)
        return next(later, self._lives[following]).revision == life.revision

    @cached_property
    def _lives_by_key(self) -> dict[str, list[PodLife]]:
        by_key: dict[str, list[PodLife]] = {}
        for life in self._lives:
            by_key.setdefault(life.key, []).append(life)
        return by_key

    def _demands_between(self, since: int, until: int) -> Sequence[DatedDemand]:
        first = max(bisect_right(self._demands, since, key=_SINCE) - 1, 0)
        return self._demands[first : bisect_right(self._demands, until, key=_SINCE)]

    def _count_pods(self, at: int) -> int:
        return bisect_right(self._lives, at, key=_CREATED) - bisect_right(self._ends, at)

    def _belongs_to_other_stop(self, life: PodLife, sign: StopSign) -> bool:
        """Whether the Pod ended in a stop, or just before it: a program writes its sign after it acts."""
        following = bisect_left(self._stops, sign.at, key=attrgetter("at"))
        imminent = (
            stop
            for stop in self._stops[following : following + 1]
            if stop.at <= sign.at + LOG_DELAY_US and stop.cause is not StopCause.CONTAINER_FAILED
        )
        stop = self._stop_of_pod.get(life.uid) or next(imminent, None)
        if stop is None:
            return False
        if stop.cause is StopCause.RESTARTED_BY_OPERATOR and sign.cause is not StopCause.DELETED:
            return _has_time(self._ends, stop.at - LOG_DELAY_US, sign.at - 1)  # else it reacted to this Pod
        has_recovered = _has_time(self._starts, stop.at + 1, sign.at - 1) and self._ran_until(sign.at)
        return bool(life.signs) or not has_recovered

    def _ran_until(self, deleted: int) -> bool:
        return self._runs_at(deleted - _EARLY_US - 1)

    def _runs_at(self, at: int) -> bool:
        index = bisect_right(self._periods, at, key=_SINCE) - 1
        return index >= 0 and self._periods[index].activity is Activity.RUNS

    @cached_property
    def _periods(self) -> Sequence[SteadyPeriod]:
        """The job's periods, in which a service, too, stops running when it lacks a Pod."""
        lives = [
            replace(life, ended=life.ended - _EARLY_US) if life.deletion_position and life.ended else life
            for life in self._lives
        ]
        demands = [replace(each, is_service=False) for each in self._demands]
        return job_life(lives, demands, created=lives[0].created).counts


def _has_time(ascending: Sequence[int], since: int, until: int) -> bool:
    return bisect_left(ascending, since) < bisect_right(ascending, until)
