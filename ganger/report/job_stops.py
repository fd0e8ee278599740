"""The stops of a tracked job: what its row says of them, and which deleted Pods they still need."""

from bisect import bisect_left
from collections.abc import Iterable, Iterator
from itertools import accumulate

from msgspec.structs import replace

from ganger.interpreting.describing.stop_words import count_by_cause
from ganger.interpreting.findings.stops import SLOW_END_US, JobStops, Stop, StopDetail
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US
from ganger.interpreting.workloads.stops.deletions import was_deleted_early
from ganger.interpreting.workloads.stops.merging import merge_signs
from ganger.report.pod_gpus import TrackedPod
from ganger.report.rows import DatedStop, JobRow
from ganger.report.tracked_job import TrackedJob


def stops_of(job: TrackedJob, *, is_complete: bool, after: int | None = None) -> JobStops:
    """Return the stops of a job: all of them, or those `after` a time.

    `is_complete` says that the log has all Pods that the job had in that time.
    """
    if not _may_have_stops(job):
        return JobStops()
    merged = _merge(job, is_complete=is_complete)
    if after is None:
        return merged
    return replace(merged, stops=tuple(stop for stop in merged.stops if stop.at > after), undated=())


def with_stops(row: JobRow, job: TrackedJob, known: JobStops, after: int) -> JobRow:
    """Add stops to a job's row. The GPU time that they have cost counts from the time `after` on."""
    if not (known.stops or known.undated):
        return row
    shuffles = [stop.at for stop in known.stops if stop.detail == StopDetail.SHUFFLE]
    return replace(
        row,
        preempted=tuple(
            at for at in row.preempted if all(abs(at - each) > LOG_DELAY_US for each in shuffles)
        ),
        stops=tuple(sorted(count_by_cause(known).items())),
        dated_stops=tuple(_with_lost_gpu_time(known, job.all_pods, after)),
    )


def _may_have_stops(job: TrackedJob) -> bool:
    over = job.over
    return _has_signs(job) or any(was_deleted_early(pod.life, over) for pod in job.all_pods)


def _has_signs(job: TrackedJob) -> bool:
    return bool(job.signs or job.unseen_pods) or any(pod.life.signs for pod in job.all_pods)


def _merge(job: TrackedJob, *, is_complete: bool) -> JobStops:
    lives = job.unseen_pods | {pod.life.uid: pod.life for pod in job.all_pods}
    return merge_signs(
        lives.values(),
        job.signs,
        demands=job.demands,
        is_complete=is_complete,
        has_one_pod=job.has_one_pod,
        over=job.over,
    )


def _with_lost_gpu_time(known: JobStops, pods: Iterable[TrackedPod], since: int) -> Iterator[DatedStop]:
    """Give each stop the GPU time of its Pods, since their binding or their last stop.

    Where an unknown stop may have come in between, less is counted: nothing before the time `since`, and
    nothing for a restart in place if some restarts have no time.
    """
    by_uid = {pod.life.uid: pod for pod in pods}
    counted_until: dict[str, int] = {}
    for stop in known.stops:
        own = 0
        by_claim: dict[str, int] = {}
        for uid in by_uid.keys() & stop.uids:
            for period in by_uid[uid].gpu_usage_periods():
                length = min(period.end or stop.at, stop.at) - max(
                    period.begin, counted_until.get(uid, since)
                )
                gpu_time = max(length, 0) * period.gpus
                if period.claim:
                    by_claim[period.claim] = max(gpu_time, by_claim.get(period.claim, 0))
                else:
                    own += gpu_time
            counted_until[uid] = stop.at
        is_unknown = stop.is_in_place and known.undated
        yield DatedStop(stop.at, stop.cause, 0 if is_unknown else own + sum(by_claim.values()))


def deleted_pods_to_keep(job: TrackedJob, now: int) -> list[TrackedPod]:
    """Return the deleted Pods near a sign or a wait after a stop. Without the rest, a service stays small.

    The job keeps the periods for which the rest were needed.
    """
    signs = (*job.signs, *(sign for pod in job.all_pods for sign in pod.life.signs))
    spans = [(now, now), *((sign.at, sign.at) for sign in signs)]
    stops = _merge(job, is_complete=True).stops if _may_have_stops(job) else ()
    life = job.whole_life(stops)
    job.keep_periods(life, until=now - SLOW_END_US)
    spans += ((stop.at, stop.at) for stop in stops)
    spans += life.waits_after_stops()
    _settle_harmless_deletions(job, stops, now)
    spans.sort()
    ends = list(accumulate((end for _, end in spans), max))

    def is_needed(pod: TrackedPod) -> bool:
        life = pod.life
        if life.signs or (life.has_succeeded and (job.life.started is None or job.demands[-1].has_minimum)):
            return True
        nearest = bisect_left(ends, life.created - SLOW_END_US)
        return nearest < len(spans) and spans[nearest][0] <= (life.ended or now) + SLOW_END_US

    return list(filter(is_needed, job.deleted_pods))


def _settle_harmless_deletions(job: TrackedJob, stops: Iterable[Stop], now: int) -> None:
    """Keep old deletions from looking like stops once the Pods that ran beside them are forgotten."""
    stopped = {uid for stop in stops for uid in stop.uids}
    for life in (pod.life for pod in job.all_pods):
        if life.uid not in stopped and (life.ended or now) < now - SLOW_END_US:
            life.deletion_position = 0
