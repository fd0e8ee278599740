"""The requests that count for a Pod while an in-place resize is not done.

kube-scheduler counts the largest of three amounts: desired (the spec), allocated and actual (the status). It
leaves out the desired one if the kubelet calls the resize infeasible. Source: k8s.io/component-helpers 0.37,
PodRequests.

ganger reads only the spec. Requests of the Pod itself replace those of its containers there, and they cover
cpu and memory, which is all that can be resized. So the log has the counted amounts in that place.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from ganger.domain.kube.resources import CPU, MEMORY, effective_requests, to_quantity
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Quantity,
    Source,
    Trimmed,
    TrimmedCondition,
    TrimmedPod,
    TrimmedResources,
    decode_without_nulls,
)

_INFEASIBLE: Final = ("PodResizePending", "Infeasible")

_Requests = dict[str, Quantity]


class _Sized(Trimmed):
    """The resource fields of a container or a Pod, from its spec or its status."""

    allocated_resources: _Requests | None = None
    name: str | None = None
    resources: TrimmedResources | None = None
    restart_policy: str | None = None

    @property
    def requests(self) -> _Requests | None:
        return None if self.resources is None else self.resources.requests


class _SizedSpec(_Sized):
    containers: list[_Sized] | None = None
    init_containers: list[_Sized] | None = None


class _SizedStatus(_Sized):
    conditions: list[TrimmedCondition] | None = None
    container_statuses: list[_Sized] | None = None
    init_container_statuses: list[_Sized] | None = None


class SizedPod(Trimmed):
    """A Pod reduced to its desired resources (spec) and its allocated and actual ones (status)."""

    spec: _SizedSpec
    status: _SizedStatus = msgspec.field(default_factory=_SizedStatus)


def with_requests_during_resize(pod: TrimmedPod, source: Source) -> dict[str, Any] | None:
    """Return a resizing Pod's manifest with the requests that kube-scheduler counts; None if as in spec."""
    # Each change of the spec is a new generation, and so is the deletion.
    unchanged = 1 if pod.metadata.deletion_timestamp is None else 2
    if not pod.spec.node_name or (pod.metadata.generation or 0) <= unchanged:
        return None
    counted = _requests_changed_by_resize(decode_as(source, SizedPod))
    if not counted:
        return None
    manifest = decode_without_nulls(source)
    manifest["spec"].setdefault("resources", {}).setdefault("requests", {}).update(counted)
    return manifest


def _requests_changed_by_resize(pod: SizedPod) -> dict[str, str]:
    desired = _spec_with_status_requests(pod, lambda _: None)
    allocated = _spec_with_status_requests(pod, lambda status: status.allocated_resources)
    actual = _spec_with_status_requests(pod, lambda status: status.requests or status.allocated_resources)
    if desired == allocated == actual:
        return {}
    asked, *amounts = map(effective_requests, (desired, allocated, actual))
    if not any((each.type, each.reason) == _INFEASIBLE for each in pod.status.conditions or ()):
        amounts.append(asked)
    counted = {name: max(each.get(name, 0) for each in amounts) for name in (CPU, MEMORY)}
    return {name: to_quantity(name, most) for name, most in counted.items() if most != asked.get(name, 0)}


def _spec_with_status_requests(
    pod: SizedPod, reported: Callable[[_Sized], _Requests | None]
) -> dict[str, Any]:
    """Build a Pod spec whose requests are taken from the Pod's status, where the status has any."""
    spec, status = pod.spec, pod.status
    statuses = (*(status.container_statuses or ()), *(status.init_container_statuses or ()))
    by_name = {each.name: reported(each) for each in statuses}

    def container_spec(desired: _Sized) -> dict[str, Any]:
        requests = by_name.get(desired.name) or desired.requests
        return {"resources": {"requests": requests}, "restartPolicy": desired.restart_policy}

    return {
        "containers": list(map(container_spec, spec.containers or ())),
        "initContainers": list(map(container_spec, spec.init_containers or ())),
        "resources": {"requests": spec.requests and (reported(status) or spec.requests)},
    }
