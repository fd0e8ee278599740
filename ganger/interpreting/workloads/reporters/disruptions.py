"""The conditions and Events in which programs report that they end a Pod, or restart a job.

Sources: Kubernetes 1.34 (scheduler preemption, the eviction API, tainteviction, podgc, and the kubelet's
eviction, nodeshutdown, preemption and kuberuntime), descheduler 0.36, Karpenter 1.15, Kubeflow's training
operator 1.9, KubeRay 1.8, the Spark operator 2.6, and the controllers of Cluster Autoscaler, JobSet, KAI,
Kueue, LeaderWorkerSet and Volcano.

A message is parsed only by words that are in MESSAGE_WORDS, so a redacted log has the same causes.
"""

import re
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.messages import (
    NODE_SHUTDOWN_MESSAGE,
    PREEMPTED,
    gang_released_text,
    scheduler_in_disruption_text,
)
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.findings.stops import StopCause, StopDetail, StopSign
from ganger.interpreting.workloads.reporters.kai import EVICT
from ganger.interpreting.workloads.reporters.kubelet import (
    DEADLINE_EXCEEDED,
    KILLING,
    KUBELET,
    OOM_KILLED,
    parse_probe_kill,
)

DEACTIVATED: Final = "Deactivated"
"""The prefix of the reason of a Workload whose `spec.active` is false. Kueue adds its own cause, if any."""

KUEUE: Final = "kueue"

_MANAGER: Final = "kube-controller-manager"
_CONDITION_CAUSES: Final = {
    "DeletionByDeviceTaintManager": (StopCause.EVICTED, _MANAGER, StopDetail.DEVICE_TAINT),
    "DeletionByPodGC": (StopCause.NODE_LOST, _MANAGER, ""),
    "DeletionByTaintManager": (StopCause.NODE_LOST, _MANAGER, StopDetail.TAINT),
    "EvictionByEvictionAPI": (StopCause.EVICTED, "", ""),
}
"""The cause, the program and the detail, by the reason of a DisruptionTarget."""

_PREEMPTOR_UID: Final = re.compile(r"Preempted by \w+ (\S+) on node ")
_PREEMPTED_NODE: Final = re.compile(r"Preempted by pod \S+ on node (\S+)")
_LOW_RESOURCE: Final = re.compile(r"The node was low on resource: ([\w-]+)")
_KUBELET_EVICTIONS: Final = {
    StopDetail.EMPTY_DIR_LIMIT: re.compile(r'Usage of EmptyDir volume "([^"\s]+)"'),
    StopDetail.CONTAINER_STORAGE_LIMIT: re.compile(r"Container (\S+) exceeded its local ephemeral storage"),
    StopDetail.POD_STORAGE_LIMIT: re.compile(r"ephemeral local storage"),
    StopDetail.CRITICAL_POD: re.compile(r"critical pod"),
}
_DESCHEDULED: Final = re.compile(r"pod evict\w+ from (\S+) node by sigs\.k8s\.io/descheduler")
_KUEUE_UIDS: Final = re.compile(r"UID: ([^\s,)]+)")
_KAI_VICTIM: Final = re.compile(r"Pod [^/\s]+/(\S+) was preempted")
_FAILED_WORKER: Final = re.compile(r"Worker pod (\S+) failed")
_RAY_POD: Final = re.compile(r"Deleted (?:head|worker) Pod [^/\s]+/([^\s;]+); Pod status")
_RAY_EXIT: Final = re.compile(r"\{ExitCode:([1-9]\d{0,9}),Signal:\d+,Reason:(\w*)")
_EXECUTOR_EXIT: Final = re.compile(r"Executor (\S+) failed with ExitCode: (\d{1,10}), Reason: (\w*)")
_REPLICA_EXIT: Final = re.compile(r"Pod: [^.\s]+\.(\S+) exited with code (\d{1,10})")
_RESTART_REASON: Final = re.compile(r"RestartJob\w*FailurePolicyAction|\w*JobRestarting")
_COUNTED_REASONS: Final = ("EvictedDueTo", KILLING, "RecreateGroup", "RestartJob")
_EXITS_AFTER_DELETION: Final = (0, 137, 143)


def _sign(said: Quoted, cause: StopCause, detail: str = "", named_pod: str = "") -> StopSign:
    return StopSign(at=said.last, cause=cause, by=said.by, detail=detail, named_pod=named_pod, said=said)


def parse_disruption_target(said: Quoted) -> StopSign:
    """Parse a true condition DisruptionTarget. `said.by` is the Pod's scheduler, if that is known."""
    if said.reason == PREEMPTED:
        said = replace(said, by=scheduler_in_disruption_text(said.message) or said.by)
        if said.message == gang_released_text(said.by):
            return _sign(said, StopCause.EVICTED, StopDetail.RELEASED)
        return _sign(said, StopCause.PREEMPTED_BY_SCHEDULER)
    if said.reason == "TerminationByKubelet":
        return _parse_end_by_kubelet(said)
    cause, by, detail = _CONDITION_CAUSES.get(said.reason, (StopCause.EVICTED, "", said.reason))
    quote = replace(said, by=by or "kube-apiserver")
    return StopSign(at=said.last, cause=cause, by=by, detail=detail, said=quote)


def parse_pod_reason(said: Quoted) -> StopSign | None:
    """Parse the `reason` and `message` in the status of a failed Pod; None if they show no disruption."""
    if said.reason in ("Evicted", "Preempting", "Terminated", DEADLINE_EXCEEDED):
        return _parse_end_by_kubelet(said)
    return _sign(replace(said, by=_MANAGER), StopCause.NODE_LOST) if said.reason == "NodeLost" else None


def _parse_end_by_kubelet(said: Quoted) -> StopSign:
    said = replace(said, by=KUBELET)
    if said.message == NODE_SHUTDOWN_MESSAGE:
        return _sign(said, StopCause.NODE_LOST, StopDetail.SHUTDOWN)
    sign = _sign(said, StopCause.EVICTED_BY_KUBELET)
    if said.reason == DEADLINE_EXCEEDED:
        return replace(sign, detail=StopDetail.POD_DEADLINE)
    if low := _LOW_RESOURCE.match(said.message):
        return replace(sign, detail=low[1])
    for detail, words in _KUBELET_EVICTIONS.items():
        if found := words.search(said.message):
            return replace(sign, detail=detail, detail_names=found.groups())
    return sign


def parse_kueue_eviction(reason: str, said: Quoted) -> StopSign | None:
    """Parse an eviction, by the `reason` of its condition Evicted; None if a user deactivated the job."""
    if reason == "Preempted":
        uids = tuple(uid for uid in _KUEUE_UIDS.findall(said.message) if uid != "UNKNOWN")
        detail = StopDetail.RECLAIM if "within the cohort" in said.message else ""
        return replace(_sign(said, StopCause.PREEMPTED_BY_QUEUE, detail), by=KUEUE, preemptor=uids)
    if reason == DEACTIVATED:
        return None
    return replace(_sign(said, StopCause.EVICTED_BY_QUEUE, reason.removeprefix("DeactivatedDueTo")), by=KUEUE)


def may_precede_admission(reason: str) -> bool:
    """Whether Kueue gives this reason mostly when it evicts a Workload that has no Pods yet."""
    return reason.endswith("AdmissionCheck")


def parse_stop_event(kind: str, said: Quoted) -> StopSign | None:
    """Parse the last occurrence of an Event about an object of `kind`; None if it shows no stop."""
    if kind == "Pod":
        return _parse_pod_event(said)
    if kind == "Workload":
        reason = said.reason.removeprefix("EvictedDueTo")
        is_eviction = reason != said.reason or reason == "Preempted"
        return (
            parse_kueue_eviction(reason, said) if is_eviction and not may_precede_admission(reason) else None
        )
    if kind == "PodGroup":
        return _parse_gang_eviction(said) if said.reason == EVICT else None
    return _parse_operator_event(said)


def counts_stops(reason: str) -> bool:
    """Whether each occurrence of a stop's Event is another stop. Others repeat for each Pod or reconcile."""
    return reason.startswith(_COUNTED_REASONS)


def _parse_pod_event(said: Quoted) -> StopSign | None:
    message = said.message
    match said.reason:
        case "Preempted":
            uids = tuple(_PREEMPTOR_UID.findall(message))
            node = next(iter(_PREEMPTED_NODE.findall(message)), "")
            return replace(_sign(said, StopCause.PREEMPTED_BY_SCHEDULER), preemptor=uids, node=node)
        case "Evict":
            return _parse_gang_eviction(said)
        case "Evicted" if message.startswith("Evicted pod"):
            return _sign(said, StopCause.SCALED_DOWN, message.partition(": ")[2])
        case "Evicted" if message.startswith("The node had condition"):
            return None  # the kubelet has rejected a new Pod
        case "Evicted" | "Preempting" | "DeadlineExceeded" if said.by in ("", KUBELET):
            return _parse_end_by_kubelet(said)
        case "Evicted":
            return _sign(said, StopCause.EVICTED)
        case "ScaleDown" if "node scale down" in message:
            return _sign(said, StopCause.SCALED_DOWN)
        case "ScaleDownFailed":
            return replace(_sign(said, StopCause.SCALED_DOWN), is_no_stop=True)
        case "NodeNotReady":
            return replace(_sign(said, StopCause.NODE_LOST), is_no_stop=True)
        case "Disrupted" if message.startswith("Deleting the pod"):
            return _sign(said, StopCause.SCALED_DOWN)
        case "TaintManagerEviction" | "DeviceTaintManagerEviction" if message.startswith("Marking"):
            cause, by, detail = _CONDITION_CAUSES[f"DeletionBy{said.reason.removesuffix('Eviction')}"]
            return replace(_sign(said, cause, detail), by=by)
    if (kill := parse_probe_kill(said)) and not kill.is_sidecar:
        return replace(_sign(said, StopCause.PROBE_FAILED, kill.probe), container=kill.container)
    if eviction := _DESCHEDULED.fullmatch(message):
        return replace(_sign(said, StopCause.EVICTED, said.reason), by="descheduler", node=eviction[1])
    return None


def _parse_gang_eviction(said: Quoted) -> StopSign:
    """Parse an Event `Evict`. KAI names the Pod, and Volcano its action, such as `reclaim` or `shuffle`."""
    if victim := _KAI_VICTIM.match(said.message):
        return _sign(said, StopCause.PREEMPTED_BY_SCHEDULER, named_pod=victim[1])
    action = said.message.removeprefix("Pod is evicted, because of ")
    if action.endswith("reclaim"):
        return _sign(said, StopCause.PREEMPTED_BY_SCHEDULER, StopDetail.RECLAIM)
    if action.endswith("preempt"):
        return _sign(said, StopCause.PREEMPTED_BY_SCHEDULER)
    return _sign(said, StopCause.EVICTED, action if action.isalpha() else "")


def _parse_operator_event(said: Quoted) -> StopSign | None:
    message = said.message
    if said.reason.startswith("RecreateGroup"):
        worker = _FAILED_WORKER.match(message)
        return _sign(said, StopCause.RESTARTED_BY_OPERATOR, named_pod=worker[1] if worker else "")
    if _RESTART_REASON.fullmatch(said.reason) or message.startswith("Start to execute action Restart"):
        return _sign(said, StopCause.RESTARTED_BY_OPERATOR)
    if (pod := parse_replaced_ray_pod(message)) and (ended := _RAY_EXIT.search(message)):
        return with_exit(_sign(said, StopCause.RESTARTED_BY_OPERATOR, named_pod=pod), int(ended[1]), ended[2])
    if ended := _EXECUTOR_EXIT.match(message):
        return _reported_exit(said, ended[1], int(ended[2]), ended[3])
    if ended := _REPLICA_EXIT.fullmatch(message):
        return _reported_exit(said, ended[1], int(ended[2]))
    return None


def _reported_exit(said: Quoted, pod: str, code: int, reason: str = "") -> StopSign | None:
    """Return the sign of an exit that an operator saw; None if a deletion may have caused that exit."""
    if code in _EXITS_AFTER_DELETION and reason != OOM_KILLED:
        return None
    # The operator repeats its Event for as long as the Pod exists.
    sign = StopSign(at=said.since, cause=StopCause.CONTAINER_FAILED, named_pod=pod, said=said)
    return with_exit(sign, code, reason)


def with_exit(sign: StopSign, code: int, reason: str) -> StopSign:
    """Add a container's exit to a sign. Of its reasons, only OOMKilled says more than the code."""
    return replace(sign, exit_code=code, detail=reason if reason == OOM_KILLED else "")


def parse_replaced_ray_pod(message: str) -> str | None:
    """Return the name of the Pod that KubeRay deleted because it had ended; None for any other message."""
    deleted = _RAY_POD.match(message)
    return deleted[1] if deleted else None


def without_program_output(message: str) -> str:
    """Cut an Event's message before the termination message of a container, which KubeRay includes."""
    return message.partition(",Message:")[0] if parse_replaced_ray_pod(message) else message
