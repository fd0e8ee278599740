"""The resources of a Pod itself, in `spec.resources`: their defaults, and the least that they may be.

Amounts are in thousandths, as the API server stores them: `1.1Gi` is no whole number of bytes.
Source: KEP-2837; Kubernetes 1.37, DefaultPodLevelResources; 1.34 to 1.36, SetDefaults_Pod.
"""

from collections.abc import Mapping
from typing import Any

from ganger.domain.kube.quantities import canonical_quantity, to_milli
from ganger.domain.kube.resources import (
    CPU,
    MEMORY,
    is_pod_level_resource,
    milli_requests_of_containers,
    to_quantity,
)
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.interpreting.creation.containers import (
    Json,
    Side,
    containers_of,
    declared_requests_or_limits,
    with_side_as_requests,
)


def pod_level_defaults(spec: Json, version: ClusterVersion) -> dict[Side, dict[str, Any]]:
    """Return the Pod's own requests and limits with their defaults; nothing if it sets neither.

    The containers of `spec` must have their defaults.
    """
    requests = dict(declared_requests_or_limits(spec, "requests"))
    limits = dict(declared_requests_or_limits(spec, "limits"))
    if not (requests or limits):
        return {}
    summed_requests, summed_limits = container_sums(spec, "requests"), container_sums(spec, "limits")

    for name, amount in summed_limits.items():
        if is_huge_pages(name) and name not in requests:
            limits.setdefault(name, milli_to_quantity(name, amount))

    if limits or version.defaults_pod_resources_last:
        for name in (CPU, MEMORY):
            if name in summed_requests:
                requests.setdefault(name, milli_to_quantity(name, summed_requests[name]))
        for name in filter(is_pod_level_resource, limits):
            requests.setdefault(name, limits[name])

    if version.defaults_pod_resources_last:
        for name in filter(is_pod_level_resource, requests):
            if name in summed_limits and _is_limited_in_all_containers(spec, name):
                highest = max(summed_limits[name], to_milli(requests[name]))
                limits.setdefault(name, milli_to_quantity(name, highest))

    sides: dict[Side, dict[str, Any]] = {"requests": requests, "limits": limits}
    return {side: amounts for side, amounts in sides.items() if amounts}


def _is_limited_in_all_containers(spec: Json, name: str) -> bool:
    return all(name in declared_requests_or_limits(each, "limits") for each in containers_of(spec))


def raised_to_cover_containers(spec: Json) -> dict[tuple[Side, str], str]:
    """Return the least valid quantity for each amount of the Pod that is too low for its containers."""
    requested, summed_limits = container_sums(spec, "requests"), container_sums(spec, "limits")
    least: dict[tuple[Side, str], int] = {}
    for name in declared_requests_or_limits(spec, "requests"):
        least["requests", name] = requested.get(name, 0)
    for name in declared_requests_or_limits(spec, "limits"):
        limits = (declared_requests_or_limits(each, "limits") for each in spec.get("containers") or ())
        highest = max((to_milli(each.get(name, 0)) for each in limits), default=0)
        shared = summed_limits.get(name, 0) if is_huge_pages(name) else 0
        least["limits", name] = max(requested.get(name, 0), highest, shared)
    return {
        (side, name): milli_to_quantity(name, amount)
        for (side, name), amount in least.items()
        if amount > to_milli(declared_requests_or_limits(spec, side)[name])
    }


def container_sums(spec: Json, side: Side) -> Mapping[str, int]:
    """Return the most that the containers of a Pod request or may use at one time, in thousandths."""
    return milli_requests_of_containers(with_side_as_requests(spec, side))


def is_huge_pages(resource: str) -> bool:
    return resource.startswith("hugepages-")


def milli_to_quantity(resource: str, thousandths: int) -> str:
    if resource == CPU or thousandths % 1000:
        return canonical_quantity(f"{thousandths}m")
    return to_quantity(resource, thousandths // 1000)
