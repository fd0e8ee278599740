"""Objects of an observed cluster as manifests that an empty cluster admits.

They keep what filters read. They have no priorities, so that no Pod is preempted, and no scheduler name.
A gang of another system becomes a PodGroup of Kubernetes.
"""

from collections.abc import Mapping
from typing import Any, Final, TypeAlias

from ganger.domain.state.objects import POD_GROUP, Group, Pod

Manifest: TypeAlias = dict[str, Any]

_OF_POD: Final = "affinity hostNetwork nodeSelector overhead resources tolerations topologySpreadConstraints"


def plain_node(manifest: Manifest, *, cordoned: bool) -> Manifest:
    """The Node. With `cordoned` it takes no new Pod, but its Pods still count."""
    spec = _only(manifest.get("spec", {}), "taints unschedulable")
    if cordoned:
        spec["unschedulable"] = True
    status = _only(manifest.get("status", {}), "allocatable capacity")
    return {**plain_object(manifest), **({"spec": spec} if spec else {}), "status": status}


def plain_pod(manifest: Manifest, pod: Pod, *, in_group: bool) -> Manifest:
    """The Pod on its node, if it has one. Only with `in_group` does it name its group."""
    spec = _only(manifest["spec"], _OF_POD)
    for field, containers in _only(manifest["spec"], "containers initContainers").items():
        spec[field] = list(map(_container, containers))
    if pod.node is not None:
        spec["nodeName"] = pod.node
    if in_group and pod.group is not None:
        spec["schedulingGroup"] = {"podGroupName": pod.group.partition("/")[2]}
    return {**plain_object(manifest), "spec": spec}


def plain_group(manifest: Manifest, group: Group) -> Manifest:
    """The group. Those in a tree must name a Workload, which need not exist."""
    spec = _only(manifest["spec"], "parentCompositePodGroupName schedulingConstraints schedulingPolicy")
    if group.kind != POD_GROUP or group.parent is not None:
        spec["workloadRef"] = {"workloadName": "example", "templateName": "example"}
    return {**plain_object(manifest), "spec": spec}


def plain_object(manifest: Manifest) -> Manifest:
    """Kind, name and labels of an object."""
    return {
        **_only(manifest, "apiVersion kind"),
        "metadata": _only(manifest["metadata"], "name namespace labels"),
    }


def _container(container: Manifest) -> Manifest:
    resources = _only(container.get("resources") or {}, "limits requests")
    return _only({**container, "resources": resources}, "name image ports resources restartPolicy")


def _only(fields: Mapping[str, Any], names: str) -> Manifest:
    return {name: fields[name] for name in names.split() if fields.get(name)}
