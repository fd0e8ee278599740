"""What prevents the next stop of a job. A cure is not tested, and its commands only read."""

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.describing.stop_words import describe_detail, probe_name
from ganger.interpreting.findings.commands import Command, kubectl, kubectl_describe_node, kubectl_logs
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.findings.remedy_kinds import RemedyKind
from ganger.interpreting.findings.stops import POD_LIMITS, Stop, StopCause, StopDetail, StopSign
from ganger.interpreting.workloads.reporters import cluster_autoscaler, karpenter, kubelet
from ganger.why.case.case import Case
from ganger.why.checks.common.memory_limits import out_of_memory_remedy, spec_of_stopped_pod

_FAILURES: Final = (
    StopCause.CONTAINER_FAILED,
    StopCause.PROBE_FAILED,
    StopCause.EVICTED_BY_KUBELET,
    StopCause.NODE_LOST,
    StopCause.RESTARTED_BY_OPERATOR,
)
"""The causes that a faulty node can bring about."""
_NO_FAULTS_OF_NODE: Final = (kubelet.OOM_KILLED, *POD_LIMITS, StopDetail.ALL_CONTAINERS_RESTARTED)


def cure_for(case: Case, stop: Stop) -> Remedy:
    """Return the change that prevents further stops like `stop`."""
    return _CURES[stop.cause](case, stop)


def find_suspect_node(stops: Iterable[Stop]) -> str | None:
    """Return the node on which different members failed first, while their peers ran elsewhere.

    The node must have most of the failures, since a job that fails everywhere also meets some node twice.
    A Pod that exceeds its own limit says nothing about its node. After RestartAllContainers, the first
    member is unknown.
    """
    failures = [stop for stop in stops if stop.cause in _FAILURES and stop.detail not in _NO_FAULTS_OF_NODE]
    by_member = {(stop.member, stop.node): stop for stop in failures if stop.node}
    pods_by_node = Counter(stop.node for stop in by_member.values() if stop.had_peers_elsewhere)
    for node, count in pods_by_node.items():
        if count > 1 and 2 * count > len(by_member):
            return node
    return None


def suspect_node_cure(node: str) -> Remedy:
    text = f"check node {node}, because different Pods failed first on it, while their peers ran elsewhere"
    return _cure(Fix.REPAIR_NODE, text, kubectl_describe_node(node))


def pod_limit_cure(stop: Stop | StopSign) -> Remedy:
    """Return the cure for a stop whose detail is one of POD_LIMITS."""
    if stop.detail == StopDetail.POD_DEADLINE:
        return _cure(Fix.FIX_TEMPLATE, "raise or remove activeDeadlineSeconds in the spec of its Pods")
    return _cure(Fix.FIX_TEMPLATE, f"raise {describe_detail(stop)}, or write to a persistent volume")


def reboot_cure(node: str) -> Remedy:
    text = f"ask your administrator why node {node} rebooted, and save checkpoints"
    return _cure(Fix.REPAIR_NODE, text, kubectl_describe_node(node))


def restart_rule_cure() -> Remedy:
    text = "find out which container exits with a code in its restartPolicyRules, and why"
    return _cure(Fix.READ_LOGS, text)


def _cure(kind: RemedyKind, text: str, *commands: Command) -> Remedy:
    return Remedy(kind=kind, phrase=(text,), commands=commands)


def _against_preemption(case: Case, stop: Stop) -> Remedy:
    if stop.detail == StopDetail.RECLAIM:
        return _cure(Fix.RAISE_QUOTA, "raise its queue's own quota, because it ran on borrowed quota")
    return _cure(Fix.RAISE_PRIORITY, "give it a higher priority, or save checkpoints to lose less work")


def _against_queue_eviction(case: Case, stop: Stop) -> Remedy:
    if stop.detail == "PodsReadyTimeout":
        return _cure(
            Fix.CONFIGURE, "let its Pods get ready sooner, or raise waitForPodsReady.timeout of Kueue"
        )
    if stop.detail == "RequeuingLimitExceeded":
        text = (
            "raise waitForPodsReady.requeuingStrategy.backoffLimitCount of Kueue, so that it tries for longer"
        )
        return _cure(Fix.CONFIGURE, text)
    return _against_eviction(case, stop)


def _against_kubelet_eviction(case: Case, stop: Stop) -> Remedy:
    if stop.detail in POD_LIMITS:
        return pod_limit_cure(stop)
    if stop.detail == "ephemeral-storage":
        return _cure(Fix.FIX_TEMPLATE, "give its Pods more ephemeral-storage, or a persistent volume")
    if stop.detail == "memory":
        return _cure(Fix.FIX_TEMPLATE, "request as much memory as its Pods use")
    return _against_eviction(case, stop)


def _against_deletion(case: Case, stop: Stop) -> Remedy:
    return _cure(Fix.CHECK_JOB, "ask your administrator who deletes its Pods, or save checkpoints")


def _against_drain(case: Case, stop: Stop) -> Remedy:
    if stop.detail == StopDetail.DELETION:  # no PodDisruptionBudget prevents that
        return _cure(
            Fix.CHECK_JOB, "ask your administrator to let it finish before a drain, or save checkpoints"
        )
    return _cure(Fix.CHECK_JOB, "agree on a PodDisruptionBudget with your administrator, or save checkpoints")


def _against_scale_down(case: Case, stop: Stop) -> Remedy:
    said = stop.said
    annotation = said and (
        karpenter.disruption_protection(said) or cluster_autoscaler.scale_down_protection(said)
    )
    if not annotation:
        return _against_lost_node(case, stop)
    return _cure(Fix.FIX_TEMPLATE, f"set the annotation {annotation} on its Pods")


def _against_eviction(case: Case, stop: Stop) -> Remedy:
    if stop.detail == StopDetail.SHUFFLE:
        text = "ask your administrator to turn off Volcano's action shuffle, or save checkpoints"
        return _cure(Fix.CONFIGURE, text)
    events = kubectl("get", "events", namespace=case.ref.namespace)
    return _cure(Fix.READ_WARNING, "read the Events to see why it was evicted", events)


def _against_lost_node(case: Case, stop: Stop) -> Remedy:
    if stop.detail == StopDetail.REBOOT:
        return reboot_cure(stop.node)
    return _cure(Fix.USE_OTHER_NODES, "avoid spot nodes and other short-lived nodes, or save checkpoints")


def _against_failed_probe(case: Case, stop: Stop) -> Remedy:
    text = f"correct the {probe_name(stop)}, or give it more time with a higher failureThreshold"
    return _cure(Fix.FIX_PROBE, text)


def _against_failed_container(case: Case, stop: Stop) -> Remedy:
    if stop.detail == StopDetail.ALL_CONTAINERS_RESTARTED:
        return restart_rule_cure()
    container = f"container {stop.container}" if stop.container else "the failed container"
    if stop.detail == kubelet.OOM_KILLED:
        return out_of_memory_remedy(spec_of_stopped_pod(case, stop), stop.container, container)
    text = f"read the log of {container}, and correct what it reports"
    pod = next((each for each in case.job.pods if each.uid == stop.pod_uid), None)
    if pod is None:
        return _cure(Fix.READ_LOGS, text)
    options = ["-c", stop.container] if stop.container else ["--all-containers"]
    if not pod.terminal:
        options.append("--previous")
    return _cure(Fix.READ_LOGS, text, kubectl_logs(Ref.parse(pod.subject), *options))


def _against_restart(case: Case, stop: Stop) -> Remedy:
    if stop.detail == kubelet.OOM_KILLED:
        return _against_failed_container(case, stop)
    text = f"find out why Pod {stop.pod} fails" if stop.pod else "find out which Pod fails first, and why"
    if any(part.ref.kind == "LeaderWorkerSet" for part in case.job.parts):
        text += " (with leaderWorkerTemplate.restartPolicy: None, a failure does not recreate the group)"
    return _cure(Fix.READ_LOGS, text)


_CURES: Final[dict[StopCause, Callable[[Case, Stop], Remedy]]] = {
    StopCause.PREEMPTED_BY_SCHEDULER: _against_preemption,
    StopCause.PREEMPTED_BY_QUEUE: _against_preemption,
    StopCause.EVICTED_BY_QUEUE: _against_queue_eviction,
    StopCause.EVICTED_BY_KUBELET: _against_kubelet_eviction,
    StopCause.DRAINED: _against_drain,
    StopCause.SCALED_DOWN: _against_scale_down,
    StopCause.EVICTED: _against_eviction,
    StopCause.NODE_LOST: _against_lost_node,
    StopCause.PROBE_FAILED: _against_failed_probe,
    StopCause.CONTAINER_FAILED: _against_failed_container,
    StopCause.RESTARTED_BY_OPERATOR: _against_restart,
    StopCause.DELETED: _against_deletion,
}
