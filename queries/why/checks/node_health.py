"""What is wrong with a node: its conditions, and the Pods that should give it its devices."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from ganger.domain.findings.finding import Quoted
from ganger.domain.state.objects import Pod
from ganger.live.read_kinds.pod_status import POD_STATUS, trouble_of
from ganger.live.reporters import kubelet
from ganger.queries.why.case.case import Case

_NOT_READY: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
_PROVIDES: Final = re.compile(r"driver|plugin|toolkit")


def is_ready(case: Case, node: str) -> bool:
    """The condition decides. A node without one is judged by its taints."""
    if case.state.observed is None:
        return True  # the simulated kubelet starts Pods on every node
    for condition in _conditions(case, node):
        if condition.get("type") == "Ready":
            return bool(condition.get("status") == "True")
    return not any(taint.key in _NOT_READY for taint in case.state.nodes.facts(node).taints)


def fault_of(case: Case, node: str) -> tuple[str, Quoted] | None:
    """What the kubelet of `node` says is wrong with it."""
    return kubelet.node_fault(_conditions(case, node))


def failing_provider(case: Case, resource: str, nodes: Collection[str]) -> Pod | None:
    """A Pod of a DaemonSet on `nodes` that fails, and is named as a driver or plugin of the vendor.

    Those that only wait are left out: the plugin waits in an init container for the driver.
    """
    vendor = resource.partition("/")[0].split(".")[-2:][0]
    for key in sorted(case.state.read_objects.get(POD_STATUS.name, ())):
        pod = case.state.pods.get(key)
        if pod is None or pod.node not in nodes or pod.terminal or not _PROVIDES.search(pod.name):
            continue
        if {vendor, f"{vendor}gpu"}.isdisjoint(pod.name.split("-")):
            continue
        containers = kubelet.containers_in(trouble_of(case.state, pod) or {})
        if any(each.waits or each.failure for each in containers) and _is_daemon(case, pod):
            return pod
    return None


def _is_daemon(case: Case, pod: Pod) -> bool:
    owners = case.manifests_at([pod.manifest])[pod.manifest]["metadata"].get("ownerReferences") or ()
    return any(each.get("kind") == "DaemonSet" for each in owners)


def _conditions(case: Case, node: str) -> Sequence[Mapping[str, Any]]:
    position = case.state.node_records[node].manifest
    return (case.manifests_at([position])[position].get("status") or {}).get("conditions") or ()
