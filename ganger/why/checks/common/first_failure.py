"""The failure of a container that has brought a job down. The exits of its peers are only effects."""

from itertools import takewhile

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.objects import Pod
from ganger.interpreting.findings.commands import Command, kubectl_logs, kubectl_on_object
from ganger.interpreting.findings.stops import FAILURES, Stop
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.reporters.kubelet import OOM_KILLED
from ganger.why.case.case import Case
from ganger.why.checks.started import failing_containers


def first_failure(case: Case) -> Stop | None:
    """Return the job's last stop if a container's failure began it; else None.

    Members that need each other can fail long after a peer, as after a timeout. So an earlier failure is
    returned instead, if the job still lacks that member.
    """
    case = case.original or case
    newest_first = list(takewhile(_is_container_failure, reversed(case.read_stops().stops)))
    if not newest_first:
        return None
    if case.job.pods_need_each_other:
        last_of_each_pod = {stop.pod_uid: stop for stop in reversed(newest_first)}
        lasting = (stop for stop in last_of_each_pod.values() if is_member_still_down(case, stop))
        return min(lasting, key=lambda stop: stop.at, default=newest_first[0])
    return newest_first[0]


def _is_container_failure(stop: Stop) -> bool:
    return stop.cause in FAILURES and bool(stop.pod and stop.container)


def is_member_still_down(case: Case, stop: Stop) -> bool:
    """Return True if the stop's first Pod was not replaced, or keeps running out of memory.

    In a crash loop each Pod has its own backoff, so the order of other exits proves nothing.
    """
    pod = first_pod_of(case, stop)
    if pod is None:
        return False
    if pod.phase == "Failed":
        return all(each.created_us <= stop.at for each in case.job.pods)
    return stop.detail == OOM_KILLED and bool(failing_containers(case, pod))


def first_pod_of(case: Case, stop: Stop) -> Pod | None:
    """Return the Pod with which the stop began; None if it is deleted."""
    return next((pod for pod in case.job.pods if pod.uid == stop.pod_uid), None)


def stop_of_first_failed_pod(case: Case) -> Stop | None:
    """Return the first failure, or else the last stop if it has left a failed Pod, as an eviction can."""
    if failure := case.cached(first_failure):
        return failure
    failed = {pod.uid for pod in case.job.pods if pod.phase == "Failed"}
    last = (case.original or case).read_stops().stops[-1:]
    return next((stop for stop in last if stop.pod_uid in failed), None)


def logs_of_first_failure(case: Case, *, otherwise: Pod) -> tuple[Command, ...]:
    """Return the command for the log of the first failed Pod; of `otherwise` if it is gone or runs again."""
    stop = stop_of_first_failed_pod(case)
    pod = None if stop is None else first_pod_of(case, stop)
    if pod is None or not pod.terminal:
        pod = otherwise
    if is_evicted_by_kubelet(case, pod):  # the kubelet removes its containers, and with them the logs
        return (kubectl_on_object("describe", Ref.parse(pod.subject)),)
    return (kubectl_logs(Ref.parse(pod.subject), "--all-containers"),)


def is_evicted_by_kubelet(case: Case, pod: Pod) -> bool:
    return (stored_trouble_status(case.state, pod) or {}).get("reason") == "Evicted"


def name_first_pod(case: Case, stop: Stop) -> Phrase:
    """Return words such as `Pod train-2 on n3`."""
    return Ref("Pod", case.ref.namespace, stop.pod), f" on {stop.node}" if stop.node else ""
