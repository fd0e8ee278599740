"""The faults of a node: its conditions, its device plugins, and Pods that do not stop on it."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

from ganger.advising.unread_objects import deleted_nodes_with_pods
from ganger.domain.kube import node_facts
from ganger.domain.kube.phrase import Phrase, Ref, RefList
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.objects import Pod
from ganger.domain.state.gpu.stuck_pods import is_node_unreachable
from ganger.domain.state.state import State
from ganger.interpreting.findings.commands import kubectl_describe_node, kubectl_logs
from ganger.interpreting.findings.finding import Fix, Quoted, Remedy
from ganger.interpreting.workloads.jobs.lasting_kinds import is_daemon_set
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import untested_remedy
from ganger.worker.cluster_view import ClusterView

_PROVIDER_NAME: Final = re.compile(r"driver|plugin|toolkit")


def is_node_ready(case: Case, node: str) -> bool:
    if case.state.observed is None:
        return True  # the simulated kubelet starts Pods on every node
    return node_facts.is_node_ready(_node_conditions(case, node), case.state.nodes.facts(node).taints)


def is_node_lost(case: Case, node: str) -> bool:
    """Whether `node` is unreachable or deleted. No kubelet then corrects the status of its Pods."""
    state = case.state
    if state.observed is None:
        return False
    if node in state.node_records:
        return is_node_unreachable(state, node)
    return node in _deleted_nodes_with_pods(state, case.cluster)


@once_per_state
def _deleted_nodes_with_pods(state: State, cluster: ClusterView) -> set[str]:
    return deleted_nodes_with_pods(cluster, state)


def kubelet_reported_fault(case: Case, node: str) -> tuple[str, Quoted] | None:
    return kubelet.describe_node_fault(_node_conditions(case, node))


def failing_driver_pod(case: Case, resource: str, nodes: Collection[str]) -> Pod | None:
    """Return a failing DaemonSet Pod on `nodes` that is named like the vendor's driver or plugin.

    Pods that are only initializing are skipped, since a plugin's init container waits for the driver.
    """
    return next(
        (
            pod
            for pod in _vendor_driver_pods(case, resource, nodes)
            if _has_failing_container(case, pod) and is_daemon_set_pod(case, pod)
        ),
        None,
    )


def running_device_plugin_pod(case: Case, resource: str, nodes: Collection[str]) -> Pod | None:
    """Return a healthy DaemonSet Pod on `nodes` that is named like the vendor's device plugin, or None."""
    plugins = (pod for pod in _vendor_driver_pods(case, resource, nodes) if "plugin" in pod.name)
    return next(
        (pod for pod in plugins if is_pod_running_well(case, pod) and is_daemon_set_pod(case, pod)), None
    )


def is_pod_running_well(case: Case, pod: Pod) -> bool:
    return pod.phase == "Running" and not _has_failing_container(case, pod)


def read_pod_log_remedy(pod: Pod) -> Remedy:
    return Remedy(
        kind=Fix.READ_LOGS,
        phrase=("read the log of ", Ref.parse(pod.subject)),
        subjects=(pod.subject,),
        commands=(kubectl_logs(Ref.parse(pod.subject), "--all-containers"),),
    )


def _has_failing_container(case: Case, pod: Pod) -> bool:
    return any(
        each.waits or each.failure
        for each in kubelet.container_reports(stored_trouble_status(case.state, pod) or {})
    )


def _vendor_driver_pods(case: Case, resource: str, nodes: Collection[str]) -> Iterator[Pod]:
    vendor = resource.partition("/")[0].split(".")[-2:][0]
    for pod in _pods_named_like_drivers(case.state):
        is_vendors = not {vendor, f"{vendor}gpu"}.isdisjoint(pod.name.split("-"))
        if pod.node in nodes and is_vendors:
            yield pod


@once_per_state
def _pods_named_like_drivers(state: State) -> list[Pod]:
    named = (pod for pod in state.pods.values() if _PROVIDER_NAME.search(pod.name) and not pod.terminal)
    return sorted(named, key=lambda pod: pod.key)


def is_daemon_set_pod(case: Case, pod: Pod) -> bool:
    return is_daemon_set(case.makers.owners_of(pod).job_subject(pod.namespace) or "")


def _node_conditions(case: Case, node: str) -> Sequence[Mapping[str, Any]]:
    position = case.state.node_records[node].manifest
    return (case.manifests_at([position])[position].get("status") or {}).get("conditions") or ()


_IF_SHUT_DOWN: Final = "delete the Node or taint it out-of-service, but only if its machine is certainly off"


def describe_stuck_pods(state: State, pods: Sequence[Pod]) -> Phrase:
    """Describe which terminating Pods have not ended, and on which nodes."""
    nodes, count = sorted({str(pod.node) for pod in pods}), len(pods)
    which = RefList.of(*(pod.subject for pod in pods))
    what = f" on {first_few(nodes)} {by_count(count, 'has', 'have')} not terminated"
    if all(is_node_unreachable(state, node) for node in nodes):
        return which, f"{what} because {by_count(len(nodes), 'the node is', 'the nodes are')} unreachable"
    return which, f"{what} within the grace period"


def stuck_pod_remedies(state: State, pods: Sequence[Pod]) -> tuple[Remedy, ...]:
    """Return remedies for Pods stuck in Terminating. None force-deletes: containers may still run."""
    nodes = sorted({str(pod.node) for pod in pods})
    # A simulated kubelet stops every Pod.
    if state.observed is None and all(pod.has_finalizers for pod in pods):
        phrase = ("check the finalizers of ", RefList.of(*(pod.subject for pod in pods)))
        return (Remedy(kind=Fix.CHECK_POD, phrase=phrase),)
    look = f"check the kubelet and the container runtime of {first_few(nodes)}"
    if all(is_node_unreachable(state, node) for node in nodes):
        look = f"bring {first_few(nodes)} back, or {_IF_SHUT_DOWN}"
    commands = () if state.observed is None else (kubectl_describe_node(nodes[0]),)
    return untested_remedy(Fix.REPAIR_NODE, look, *commands)
