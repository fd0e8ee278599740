"""The words for a job's stops, which `why`, the story, the report and the page share.

No code compares these words. It decides by the `cause` and the `detail` of a stop.
"""

from collections import Counter
from typing import Final, assert_never

from ganger.domain.kube.phrase import Audience, Phrase, QuotedText, Ref, RefList, join_first_few
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import by_count, first_few
from ganger.interpreting.findings.stops import (
    OWN_FAILURES,
    POD_LIMITS,
    PREEMPTIONS,
    JobStops,
    Stop,
    StopCause,
    StopDetail,
    StopSign,
    is_deletion,
)
from ganger.interpreting.workloads.reporters.kubelet import OOM_KILLED
from ganger.text.ages import format_duration

RESTARTED_BY_RULE: Final = "was restarted in place by a RestartAllContainers rule"

_CAUSE_NAMES: Final = {
    StopCause.PREEMPTED_BY_SCHEDULER: "preempted by a scheduler",
    StopCause.PREEMPTED_BY_QUEUE: "preempted by a queue",
    StopCause.EVICTED_BY_QUEUE: "evicted by a queue",
    StopCause.EVICTED_BY_KUBELET: "evicted by a kubelet",
    StopCause.DRAINED: "evicted by a drain",
    StopCause.SCALED_DOWN: "evicted by an autoscaler",
    StopCause.EVICTED: "evicted",
    StopCause.RESTARTED_BY_OPERATOR: "restarted by the operator",
}
_STOPPED_BY: Final = {
    StopCause.NODE_LOST: "by a lost node",
    StopCause.PROBE_FAILED: "by a failed probe",
    StopCause.CONTAINER_FAILED: "by a failed container",
    StopCause.DELETED: "by the deletion of a Pod",
}
"""The causes that have no verb of their own."""
_DETAILS: Final[dict[str, str]] = {
    StopDetail.TAINT: "NoExecute taint {names}",
    StopDetail.DEVICE_TAINT: "device taint",
    StopDetail.CRITICAL_POD: "critical Pod",
    StopDetail.POD_DEADLINE: "the activeDeadlineSeconds of its Pod",
    StopDetail.EMPTY_DIR_LIMIT: "the sizeLimit of emptyDir {names}",
    StopDetail.CONTAINER_STORAGE_LIMIT: "the ephemeral-storage limit of container {names}",
    StopDetail.POD_STORAGE_LIMIT: "the total ephemeral-storage limit of its containers",
}
"""Any other detail is shown as it is."""
_KAI_ACTIONS: Final = {
    "reclaim": "KAI reclaimed the capacity because its Queue used more than its quota or its fair share",
    "preempt": "a job of higher priority in the same Queue preempted it",
    "consolidation": "KAI consolidated the nodes because it found free capacity for these Pods elsewhere",
    "stalegangeviction": "the gang had fewer Pods than its minimum for too long",
}


def cause_name(cause: StopCause) -> str:
    """Return words that can label a count or follow "it was", such as `evicted by a drain`."""
    return _CAUSE_NAMES.get(cause) or f"stopped {_STOPPED_BY[cause]}"


def describe_stop(stop: Stop) -> Phrase:
    """Return the words that follow the job's name, such as `was preempted by Job hot after 40m`."""
    words = (*_describe_cause(stop), time_run_suffix(stop))
    if stop.cause is StopCause.PREEMPTED_BY_SCHEDULER and stop.detail:
        words = (*words, *_detail_suffix(stop))
    return words


def describe_whole_stop(stop: Stop) -> Phrase:
    """Return the words of `describe_stop`, and the reaction of a queue, if there was one."""
    if (reaction := stop.reaction) is None:
        return describe_stop(stop)
    eviction = Stop(at=reaction.at, cause=reaction.cause, by=reaction.by, detail=reaction.detail)
    return *describe_stop(stop), ", and then ", *describe_stop(eviction)


def describe_stop_as_cause(stop: Stop) -> Phrase:
    """Return a sentence for the summary of a finding, such as `container main exited with code 1`."""
    container = f"container {stop.container}" if stop.container else "a container"
    match stop.cause:
        case StopCause.PROBE_FAILED:
            words = f"{container} failed its {probe_name(stop)}"
        case StopCause.CONTAINER_FAILED if stop.detail == OOM_KILLED:
            words = f"{container} ran out of memory ({OOM_KILLED})"
        case StopCause.CONTAINER_FAILED if stop.exit_code and not stop.detail:
            words = f"{container} exited with code {stop.exit_code}"
        case StopCause.CONTAINER_FAILED if stop.detail != StopDetail.ALL_CONTAINERS_RESTARTED:
            return f"{container} failed", *_detail_suffix(stop)
        case StopCause.EVICTED_BY_KUBELET:
            pod = f"Pod {stop.pod}" if stop.pod else "a Pod"
            words = f"{pod} was {describe_kubelet_eviction(stop)}"
        case _:
            return "it ", *describe_stop(stop)
    return (words,)


def describe_kubelet_eviction(stop: Stop | StopSign) -> str:
    """Return words that follow "was" or "were", such as `evicted because the node ran low on memory`."""
    if stop.detail == StopDetail.POD_DEADLINE:
        return "stopped for exceeding the activeDeadlineSeconds in the Pod spec"
    if stop.detail in POD_LIMITS:
        return f"evicted for exceeding {describe_detail(stop)}"
    if stop.detail == StopDetail.CRITICAL_POD:
        return "evicted by the kubelet to admit a critical Pod"
    if stop.detail and stop.cause is StopCause.EVICTED_BY_KUBELET:
        return f"evicted because the node ran low on {stop.detail}"
    return "evicted by the kubelet"


def describe_last_eviction(stops: JobStops, *, names_pods: bool) -> Phrase:
    """Return words such as `a, b were preempted at TIME by Job hot`; none if no Pod was ever evicted."""
    stop = next((each for each in reversed(stops.stops) if _is_eviction(each)), None)
    if stop is None:
        return ()
    victims = "it was"
    if names_pods and stop.pods and stop.cause is not StopCause.PREEMPTED_BY_QUEUE:
        victims = f"{first_few(stop.pods)} {by_count(len(stop.pods), 'was', 'were')}"
    if stop.cause in PREEMPTIONS:
        by: Phrase = () if stop.preemptor is None else (" by ", RefList.of(stop.preemptor))
        return (f"{victims} preempted at {rfc3339(stop.at)}", *by)
    reason: Phrase = (" (", QuotedText(stop.said.reason), ")") if stop.said else ()
    return f"{victims} evicted at {rfc3339(stop.at)}", *reason


def _is_eviction(stop: Stop) -> bool:
    return not (stop.cause in OWN_FAILURES or stop.detail == StopDetail.REBOOT or is_deletion(stop))


def describe_kai_eviction(stop: Stop) -> Phrase:
    preemptor: Phrase = () if stop.preemptor is None else (" for ", Ref.parse(stop.preemptor))
    return ("KAI evicted its Pods", *preemptor, f" at {rfc3339(stop.at)}")


def describe_kai_action(stop: Stop) -> str:
    if stop.cause is StopCause.PREEMPTED_BY_SCHEDULER and not stop.detail:
        return _KAI_ACTIONS["preempt"]
    return _KAI_ACTIONS.get(stop.detail, "ganger does not know why")


def time_run_suffix(stop: Stop) -> str:
    if stop.ran_for is None or stop.ran_for < SECOND:
        return ""
    return f" after {format_duration(stop.ran_for)}"


def _describe_cause(stop: Stop) -> Phrase:
    node = f"node {stop.node}" if stop.node else "its node"
    container = f"container {stop.container}" if stop.container else "a container"
    detail = _detail_suffix(stop)
    by = f" by {stop.by}" if stop.by else ""
    match stop.cause:
        case StopCause.PREEMPTED_BY_SCHEDULER | StopCause.PREEMPTED_BY_QUEUE:
            if stop.preemptor is not None:
                return ("was preempted by ", Ref.parse(stop.preemptor))
            words = f"was preempted{by}"
        case StopCause.EVICTED_BY_QUEUE | StopCause.EVICTED:
            return f"was evicted{by}", *detail
        case StopCause.EVICTED_BY_KUBELET if stop.detail in POD_LIMITS:
            words = f"exceeded {describe_detail(stop)}"
        case StopCause.EVICTED_BY_KUBELET:
            return f"was evicted by the kubelet of {node}", *detail
        case StopCause.DELETED:
            words = "was stopped by the deletion of a Pod"
        case StopCause.DRAINED if stop.detail == StopDetail.DELETION:
            words = f"was stopped by the deletion of a Pod on cordoned {node}"
        case StopCause.DRAINED:
            words = f"was evicted by a drain of {node}"
        case StopCause.SCALED_DOWN:
            words = f"was evicted by {stop.by or 'an autoscaler'} to remove {node}"
        case StopCause.NODE_LOST if len(stop.nodes) > 1:
            return f"lost nodes {first_few(stop.nodes)}", *detail
        case StopCause.NODE_LOST:
            return f"lost {node}", *detail
        case StopCause.PROBE_FAILED:
            words = f"was stopped by a failed {probe_name(stop)} of {container}"
        case StopCause.CONTAINER_FAILED if stop.detail == StopDetail.ALL_CONTAINERS_RESTARTED:
            words = RESTARTED_BY_RULE
        case StopCause.CONTAINER_FAILED:
            return f"was stopped by a failure of {container}", *detail
        case StopCause.RESTARTED_BY_OPERATOR:
            return f"was restarted by {stop.by or 'its operator'}", *detail
        case unknown:
            assert_never(unknown)
    return (words,)


def describe_detail(stop: Stop | StopSign) -> str:
    """Return words such as `exit code 1` or `the sizeLimit of emptyDir scratch`; empty without a detail."""
    if stop.detail in _DETAILS:
        return _DETAILS[stop.detail].format(names=" or ".join(stop.detail_names)).rstrip()
    if stop.exit_code and not stop.detail:
        return f"exit code {stop.exit_code}"
    return stop.detail


def _detail_suffix(stop: Stop) -> Phrase:
    detail = describe_detail(stop)
    if not detail:
        return ()
    is_reported = detail == stop.detail and detail not in StopDetail
    return " (", QuotedText(detail) if is_reported else detail, ")"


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


def describe_stop_counts(known: JobStops, audience: Audience) -> str:
    """Return text like `at least 3 times (twice preempted by Job hot; once evicted by a drain)`."""
    counts = count_by_cause(known)
    total = how_often(counts.total())
    if not known.is_complete:
        total = f"at least {total}"
    names = {cause: _name_cause(known, cause, audience) for cause in counts}
    if len(counts) > 1:
        causes = (f"{how_often(count)} {names[cause]}" for cause, count in counts.most_common())
        return f"{total} ({'; '.join(causes)})"
    is_last_typical = len({stop.preemptor for stop in known.stops}) == 1
    if not is_last_typical:
        (name,) = names.values()
        return f"{total} ({name})"
    # Each restart may have had another cause.
    if counts.total() == 1 or StopCause.RESTARTED_BY_OPERATOR in counts:
        return total
    return f"{total}, for the same cause"


def _name_cause(known: JobStops, cause: StopCause, audience: Audience) -> str:
    """Return the words for a cause below the label `Stopped`, with the preemptors if all are known."""
    preemptors = [stop.preemptor for stop in known.stops if stop.cause is cause and stop.preemptor]
    if len(preemptors) < count_by_cause(known)[cause]:
        return _STOPPED_BY.get(cause) or _CAUSE_NAMES[cause]
    jobs = dict.fromkeys(audience.render((Ref.parse(each),)) for each in preemptors)
    return audience.render(("preempted by ", *join_first_few((job,) for job in jobs)))


def how_often(count: int) -> str:
    return {1: "once", 2: "twice"}.get(count, f"{count} times")
