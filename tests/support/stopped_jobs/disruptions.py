"""The ways in which a cluster ends one Pod, with the conditions and Events of the real programs."""

from support.questions.creating import spec_of
from support.stopped_jobs.cluster import name_of, uid_of


def preempt(cluster, pod):
    spec = spec_of({"cpu": "8"}, priority=100)
    preemptor = cluster.create("Pod", f"hot-{cluster.now}", spec=spec, status={"phase": "Pending"})
    mark_as_victim(cluster, pod, preemptor)
    cluster.delete_pod(pod, is_slow=True)
    cluster.remove(preemptor)


def mark_as_victim(cluster, pod, preemptor):
    node = pod["spec"]["nodeName"]
    message = "default-scheduler: preempting to accommodate a higher priority pod"
    cluster.set_condition(pod, "DisruptionTarget", True, "PreemptionByScheduler", message)
    cluster.emit(
        pod, "default-scheduler", "Preempted", f"Preempted by pod {uid_of(preemptor)} on node {node}"
    )
    cluster.update(preemptor, status={"nominatedNodeName": node})


def evict(cluster, pod):
    mark_as_evicted(cluster, pod)
    cluster.delete_pod(pod, is_slow=True)


def mark_as_evicted(cluster, pod):
    cluster.set_condition(pod, "DisruptionTarget", True, "EvictionByEvictionAPI", "Eviction API: evicting")


def drain(cluster, pod):
    cluster.update(cluster.node_of(pod), spec={"unschedulable": True})
    _retire_node(cluster, pod, "node.kubernetes.io/unschedulable", "NoSchedule")
    evict(cluster, pod)


def scale_down(cluster, pod):
    _retire_node(cluster, pod, "ToBeDeletedByClusterAutoscaler", "NoSchedule")
    cluster.emit(pod, "cluster-autoscaler", "ScaleDown", "deleting pod for node scale down")
    evict(cluster, pod)


def silence_node(cluster, pod):
    silence = "Kubelet stopped posting node status."
    cluster.set_condition(cluster.node_of(pod), "Ready", "Unknown", "NodeStatusUnknown", silence)
    _retire_node(cluster, pod, "node.kubernetes.io/unreachable", "NoExecute")
    cluster.emit(pod, "node-controller", "NodeNotReady", "Node is not ready", level="Warning")


def lose_node(cluster, pod):
    silence_node(cluster, pod)
    evict_for_taint(cluster, pod)


def evict_for_taint(cluster, pod):
    message = "Taint manager: deleting due to NoExecute taint"
    cluster.set_condition(pod, "DisruptionTarget", True, "DeletionByTaintManager", message)
    message = f"Marking for deletion Pod team/{name_of(pod)}"
    cluster.emit(pod, "taint-eviction-controller", "TaintManagerEviction", message)
    cluster.mark_for_deletion(pod)
    cluster.remove(pod)


def _retire_node(cluster, pod, taint_key, effect):
    """Taint the node of a Pod for good, and add another node."""
    cluster.update(cluster.node_of(pod), spec={"taints": [{"key": taint_key, "effect": effect}]})
    cluster.add_node()


def fill_disk(cluster, pod):
    message = "The node was low on resource: ephemeral-storage. Threshold quantity: 10Gi, available: 9Gi. "
    cluster.emit(pod, "kubelet", "Evicted", message, level="Warning")
    cluster.stage_condition(pod, "DisruptionTarget", True, "TerminationByKubelet", message)
    pod["status"].update(reason="Evicted", message=message)
    cluster.end_pod(pod, 137, "ContainerStatusUnknown")


def fail_probe(cluster, pod):
    container = {"fieldPath": "spec.containers{main}"}
    message = "Liveness probe failed: HTTP probe failed with statuscode: 500"
    cluster.emit(pod, "kubelet", "Unhealthy", message, level="Warning", **container)
    message = "Container main failed liveness probe"
    if _restarts_in_place(pod):
        message += ", will be restarted"
    cluster.emit(pod, "kubelet", "Killing", message, **container)
    _end_container(cluster, pod, 137, "Error")


def crash(cluster, pod):
    _end_container(cluster, pod, *cluster.random.choice([(1, "Error"), (137, "OOMKilled")]))


def _end_container(cluster, pod, exit_code, reason):
    if _restarts_in_place(pod):
        cluster.restart_container(pod, exit_code, reason)
    else:
        cluster.end_pod(pod, exit_code, reason)


def _restarts_in_place(pod):
    return pod["spec"]["restartPolicy"] == "Always"


DISRUPTIONS = {
    "preemptedByScheduler": preempt,
    "evicted": evict,
    "drained": drain,
    "scaledDown": scale_down,
    "nodeLost": lose_node,
    "evictedByKubelet": fill_disk,
    "probeFailed": fail_probe,
    "containerFailed": crash,
}
"""By the cause that ganger must give."""
