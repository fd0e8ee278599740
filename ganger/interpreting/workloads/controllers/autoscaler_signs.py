"""The signs of Cluster Autoscaler and Karpenter on nodes, Pods and Events."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from ganger.domain.kube.kinds import POD
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.controllers.add_on_pods import is_add_on_pod, pods_with_key_like
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind
from ganger.interpreting.workloads.read_scope import is_redacted
from ganger.interpreting.workloads.reporters.cluster_autoscaler import CLUSTER_AUTOSCALER
from ganger.interpreting.workloads.reporters.karpenter import KARPENTER

_SIGNS: Final = {CLUSTER_AUTOSCALER: "cluster-autoscaler|ClusterAutoscaler", KARPENTER: "karpenter"}
_PROGRAM: Final = re.compile("cluster-autoscaler|karpenter")


@once_per_state
def autoscalers_with_signs(state: State) -> tuple[str, ...]:
    """Return the names of the autoscalers that nodes, Pods, Events or NodePools show."""
    nodes = list(map(state.nodes.facts, state.nodes.names()))
    keys = {taint.key for node in nodes for taint in node.taints}.union(*(node.labels for node in nodes))
    hints = set(_key_prefixes(keys))
    bound = (pod for pod in pods_with_key_like(state, _PROGRAM) if pod.node is not None and not pod.terminal)
    hints.update(pod.name for pod in bound if is_autoscaler_pod(pod))
    hints.update(each["by"] or "" for each in manifests_of_kind(state, KUBE_EVENT))
    if is_redacted(state):
        hints.update(key for pod in state.bound_pods() for key, _ in pod.labels if key.startswith("("))
    if state.read_objects.get(NODE_POOL.name):
        hints.add(NODE_POOL.kind.group)
    return tuple(name for name, sign in _SIGNS.items() if re.search(sign, "\n".join(hints)))


def is_autoscaler_pod(pod: Pod) -> bool:
    return is_add_on_pod(_PROGRAM, pod.name, pod.namespace, pod.labels, pod.spec.priority)


def autoscaler_marks(manifest: Mapping[str, Any]) -> list[str]:
    """Return label keys, such as `(karpenter)`, that replace a Pod's or Node's signs in a redacted log."""
    metadata = manifest["metadata"]
    labels = metadata.get("labels") or {}
    spec = manifest.get("spec") or {}
    if manifest["kind"] == POD.name:
        hints = [key for key in labels if key.startswith("(")]
        namespace = metadata.get("namespace", "")
        if is_add_on_pod(_PROGRAM, metadata["name"], namespace, labels.items(), spec.get("priority") or 0):
            hints.append(metadata["name"])
    else:
        hints = _key_prefixes([*labels, *(each.get("key", "") for each in spec.get("taints") or ())])
    return [f"({found[0]})" for sign in _SIGNS.values() if (found := re.search(sign, "\n".join(hints)))]


def _key_prefixes(keys: Iterable[str]) -> list[str]:
    """Return the part of each label or taint key that names its owner."""
    return [key.partition("/")[0] for key in keys]
