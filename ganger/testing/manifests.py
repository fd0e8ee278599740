"""Short functions for manifests. Everything that is not given has a default."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from difflib import get_close_matches
from functools import wraps
from inspect import getfullargspec
from typing import Any

from ganger.domain.state.stored_manifests import (
    FOLLOWERS,
    NEEDS_NO_POD,
    PREFERRED_TOPOLOGY_FIELD,
    REFUSED_BECAUSE,
    TASK_MINIMUMS,
)
from ganger.interpreting.admission.api_types.core import PodSpec
from ganger.interpreting.admission.api_types.kube_scheduler import KubeSchedulerConfiguration
from ganger.interpreting.admission.api_types.policy import PodDisruptionBudgetSpec
from ganger.interpreting.admission.api_types.scheduling import CompositePodGroupSpec, PodGroupSpec
from ganger.interpreting.admission.api_types.structs import Struct, fields_of

Manifest = dict[str, Any]

GPU = "nvidia.com/gpu"

_OWN_GROUP_FIELDS = (FOLLOWERS, NEEDS_NO_POD, PREFERRED_TOPOLOGY_FIELD, REFUSED_BECAUSE, TASK_MINIMUMS)
"""The fields of a group's spec that ganger reads, although Kubernetes does not have them."""


def _checks_arguments[**P, T](
    spec: type[Struct] | None = None, more_fields: Sequence[str] = ()
) -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Make a builder raise TypeError for a keyword that is neither its argument nor a field of `spec`.

    A cluster only warns of an unknown field, so a test with a misspelt request would test something else.
    """

    def decorate(build: Callable[P, T]) -> Callable[P, T]:
        signature = getfullargspec(build)
        described = [*signature.args, *signature.kwonlyargs]
        known = {*described, *more_fields}
        if spec is not None:
            known.update(field.alias for field in fields_of(spec).values())
            described.append(f"the fields of a {spec.__name__}")

        @wraps(build)
        def checked(*arguments: P.args, **keywords: P.kwargs) -> T:
            __tracebackhide__ = True
            for name in keywords:
                if name not in known:
                    hint = _suggest_nearest(name, known) or f"It takes: {', '.join(described)}."
                    raise TypeError(f"{build.__name__}() has no argument {name!r}. {hint}")
            return build(*arguments, **keywords)

        return checked

    return decorate


def _suggest_nearest(name: str, known: Iterable[str]) -> str | None:
    by_lower_case = {each.lower(): each for each in known}
    nearest = get_close_matches(name.lower(), by_lower_case, 1, cutoff=0.65)
    return f"Did you mean {by_lower_case[nearest[0]]!r}?" if nearest else None


@_checks_arguments(PodSpec)
def pod(
    name: str,
    *,
    cpu: int | str | None = None,
    memory: str | None = None,
    gpu: int | None = None,
    group: str | None = None,
    node: str | None = None,
    gates: Sequence[str] = (),
    ports: Sequence[Mapping[str, Any]] = (),
    namespace: str = "default",
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
    **spec: Any,
) -> Manifest:
    """A Pod with one container. `cpu` is in millicores or a quantity; `spec` is added to its spec."""
    requests = {
        "cpu": f"{cpu}m" if isinstance(cpu, int) else cpu,
        "memory": memory,
        GPU: None if gpu is None else str(gpu),
    }
    container: Manifest = {
        "name": "main",
        "image": "app",
        "resources": {"requests": {name: amount for name, amount in requests.items() if amount is not None}},
    }
    if gpu is not None:
        container["resources"]["limits"] = {GPU: str(gpu)}
    if ports:
        container["ports"] = [dict(port) for port in ports]
    body: Manifest = {"containers": [container], **spec}
    if group is not None:
        body["schedulingGroup"] = {"podGroupName": group}
    if node is not None:
        body["nodeName"] = node
    if gates:
        body["schedulingGates"] = [{"name": gate} for gate in gates]
    metadata: Manifest = {"name": name, "namespace": namespace}
    if labels:
        metadata["labels"] = dict(labels)
    if annotations:
        metadata["annotations"] = dict(annotations)
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": body}


@_checks_arguments()
def node(
    name: str,
    *,
    cpu: str = "8",
    memory: str = "32Gi",
    gpu: int | None = None,
    pods: int = 110,
    labels: Mapping[str, str] | None = None,
    taints: Sequence[Mapping[str, str]] = (),
    unschedulable: bool = False,
) -> Manifest:
    """A node with its allocatable resources."""
    allocatable = {"cpu": cpu, "memory": memory, "pods": str(pods)}
    if gpu is not None:
        allocatable[GPU] = str(gpu)
    spec: Manifest = {"taints": [dict(taint) for taint in taints]} if taints else {}
    if unschedulable:
        spec["unschedulable"] = True
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **(labels or {})}},
        "spec": spec,
        "status": {"allocatable": allocatable},
    }


@_checks_arguments(PodGroupSpec, _OWN_GROUP_FIELDS)
def group(
    name: str,
    min_count: int | None = None,
    *,
    parent: str | None = None,
    namespace: str = "default",
    **spec: Any,
) -> Manifest:
    """A PodGroup: a gang with `min_count`, or the basic policy if that is None. `parent` is its composite."""
    above = {} if parent is None else _parent_fields(parent)
    policy: Manifest = {"basic": {}} if min_count is None else {"gang": {"minCount": min_count}}
    return {
        "apiVersion": "scheduling.k8s.io/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"schedulingPolicy": policy, **above, **spec},
    }


@_checks_arguments(CompositePodGroupSpec, _OWN_GROUP_FIELDS)
def composite(
    name: str,
    min_groups: int | None = None,
    *,
    parent: str | None = None,
    namespace: str = "default",
    **spec: Any,
) -> Manifest:
    """A CompositePodGroup: a gang with `min_groups`, or the basic policy if that is None."""
    above = {} if parent is None else {"parentCompositePodGroupName": parent}
    policy: Manifest = {"basic": {}} if min_groups is None else {"gang": {"minGroupCount": min_groups}}
    return {
        "apiVersion": "scheduling.k8s.io/v1alpha3",
        "kind": "CompositePodGroup",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {
            "schedulingPolicy": policy,
            "workloadRef": {"workloadName": "job", "templateName": name},
            **above,
            **spec,
        },
    }


def topology_constraint(key: str) -> Manifest:
    """A topology constraint on `key`, as a field of a group's spec."""
    return {"schedulingConstraints": {"topology": [{"key": key}]}}


@_checks_arguments(PodGroupSpec, _OWN_GROUP_FIELDS)
def group_with_pods(
    name: str,
    min_count: int | None,
    cpus: Sequence[int],
    *,
    parent: str | None = None,
    pods: Manifest | None = None,
    namespace: str = "default",
    **spec: Any,
) -> list[Manifest]:
    """A PodGroup with the Pods `name-0`, `name-1`, …, one for each number of cores in `cpus`."""
    pod_fields: Manifest = {"namespace": namespace, **(pods or {})}
    return [
        group(name, min_count, parent=parent, namespace=namespace, **spec),
        *(
            pod(f"{name}-{number}", cpu=cpu * 1000, group=name, **pod_fields)
            for number, cpu in enumerate(cpus)
        ),
    ]


@_checks_arguments(CompositePodGroupSpec, _OWN_GROUP_FIELDS)
def child_composite(
    name: str, min_groups: int | None, *, parent: str, namespace: str = "default", **spec: Any
) -> Manifest:
    """A CompositePodGroup below the one named `parent`."""
    return composite(name, min_groups, parent=parent, namespace=namespace, **spec)


def _parent_fields(parent: str) -> Manifest:
    return {
        "parentCompositePodGroupName": parent,
        "workloadRef": {"workloadName": "job", "templateName": "leaf"},
    }


@_checks_arguments()
def priority_class(name: str, value: int, policy: str = "PreemptLowerPriority") -> Manifest:
    """A PriorityClass."""
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": value,
        "preemptionPolicy": policy,
    }


@_checks_arguments(PodDisruptionBudgetSpec)
def budget(name: str, *, namespace: str = "default", labels: Mapping[str, str], **spec: Any) -> Manifest:
    """A PodDisruptionBudget for the Pods with `labels`; `spec` has minAvailable or maxUnavailable."""
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"selector": {"matchLabels": dict(labels)}, **spec},
    }


@_checks_arguments(KubeSchedulerConfiguration)
def configuration(**fields: Any) -> Manifest:
    """A KubeSchedulerConfiguration. Fields that are not given have their defaults."""
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        **fields,
    }


def key_of(manifest: Manifest) -> str:
    """`namespace/name`, or `name` for a cluster-wide object."""
    metadata = manifest["metadata"]
    return "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
