"""The words for a job's stops, which `why`, the story, the report and the page share."""

from collections import Counter
from typing import Final, assert_never

from ganger.domain.findings.phrase import Phrase, Ref, RefList
from ganger.domain.findings.stops import OWN_FAILURES, PREEMPTIONS, JobStops, Stop, StopCause
from ganger.domain.kube.ages import format_duration
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import by_count, first_few

_CAUSE_NAMES: Final = {
    StopCause.PREEMPTED_BY_SCHEDULER: "preempted by a scheduler",
    StopCause.PREEMPTED_BY_QUEUE: "preempted by a queue",
    StopCause.EVICTED_BY_QUEUE: "evicted by a queue",
    StopCause.EVICTED_BY_KUBELET: "evicted by a kubelet",
    StopCause.DRAINED: "evicted by a drain",
    StopCause.SCALED_DOWN: "evicted by an autoscaler",
    StopCause.EVICTED: "evicted",
    StopCause.NODE_LOST: "stopped by a lost node",
    StopCause.PROBE_FAILED: "stopped by a failed probe",
    StopCause.CONTAINER_FAILED: "stopped by a failed container",
    StopCause.RESTARTED_BY_OPERATOR: "restarted by the operator",
}


def cause_name(cause: StopCause) -> str:
    """Return words that can label a count or follow "it was", such as `evicted by a drain`."""
    return _CAUSE_NAMES[cause]


def describe_stop(stop: Stop) -> Phrase:
    """Return the words that follow the job's name, such as `was preempted by Job hot after 40m`."""
    words = (*describe_stop_cause(stop), time_run_suffix(stop))
    if stop.cause is StopCause.PREEMPTED_BY_SCHEDULER and stop.detail:
        words = (*words, f" ({stop.detail})")
    return words


def describe_last_eviction(stops: JobStops, *, names_pods: bool) -> Phrase:
    """Return words such as `a, b were preempted at TIME by Job hot`; none if no Pod was ever evicted."""
    stop = next((each for each in reversed(stops.stops) if each.cause not in OWN_FAILURES), None)
    if stop is None:
        return ()
    victims = "it was"
    if names_pods and stop.pods and stop.cause is not StopCause.PREEMPTED_BY_QUEUE:
        victims = f"{first_few(stop.pods)} {by_count(len(stop.pods), 'was', 'were')}"
    if stop.cause in PREEMPTIONS:
        by: Phrase = () if stop.preemptor is None else (" by ", RefList.of(stop.preemptor))
        return (f"{victims} preempted at {rfc3339(stop.at)}", *by)
    reason = f" ({stop.said.reason})" if stop.said else ""
    return (f"{victims} evicted at {rfc3339(stop.at)}{reason}",)


def time_run_suffix(stop: Stop) -> str:
    if stop.ran_for is None or stop.ran_for < SECOND:
        return ""
    return f" after {format_duration(stop.ran_for)}"


def describe_stop_cause(stop: Stop) -> Phrase:
    node = f"node {stop.node}" if stop.node else "its node"
    container = f"container {stop.container}" if stop.container else "a container"
    detail = f" ({stop.detail})" if stop.detail else ""
    by = f" by {stop.by}" if stop.by else ""
    match stop.cause:
        case StopCause.PREEMPTED_BY_SCHEDULER | StopCause.PREEMPTED_BY_QUEUE:
            if stop.preemptor is not None:
                return ("was preempted by ", Ref.parse(stop.preemptor))
            words = f"was preempted{by}"
        case StopCause.EVICTED_BY_QUEUE | StopCause.EVICTED:
            words = f"was evicted{by}{detail}"
        case StopCause.EVICTED_BY_KUBELET:
            words = f"was evicted by the kubelet of {node}{detail}"
        case StopCause.DRAINED:
            words = f"was evicted by a drain of {node}"
        case StopCause.SCALED_DOWN:
            words = f"was evicted by {stop.by or 'an autoscaler'} to remove {node}"
        case StopCause.NODE_LOST:
            words = f"lost {node}{detail}"
        case StopCause.PROBE_FAILED:
            words = f"was stopped by a failed {probe_name(stop)} of {container}"
        case StopCause.CONTAINER_FAILED:
            words = f"was stopped by a failure of {container}{detail}"
        case StopCause.RESTARTED_BY_OPERATOR:
            words = f"was restarted by {stop.by or 'its operator'}{detail}"
        case unknown:
            assert_never(unknown)
    return (words,)


def probe_name(stop: Stop) -> str:
    return f"{stop.detail} probe" if stop.detail else "probe"


def count_by_cause(stops: JobStops) -> Counter[StopCause]:
    """Count the stops of each cause, including those that only a counter shows."""
    counts = Counter(stop.cause for stop in stops.stops)
    for cause, count in stops.undated:
        counts[cause] += count
    return counts


def describe_causes(counts: Counter[StopCause], *, at_least: bool = False) -> str:
    """Return words that follow "it was", such as `evicted by a drain twice`. `counts` is not empty."""
    total = how_often(counts.total())
    if at_least:
        total = f"at least {total}"
    if len(counts) == 1:
        return f"{cause_name(next(iter(counts)))} {total}"
    causes = (f"{how_often(count)} {cause_name(cause)}" for cause, count in counts.most_common())
    return f"stopped {total} ({', '.join(causes)})"


def how_often(count: int) -> str:
    return {1: "once", 2: "twice"}.get(count, f"{count} times")
