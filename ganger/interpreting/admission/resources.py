"""Validates resource lists: names and amounts for containers, Pods and nodes.

Source: Kubernetes 1.37, pkg/apis/core/validation and pkg/apis/core/helper.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from functools import lru_cache

from ganger.domain.caches import cache_short_texts
from ganger.domain.errors import FieldError
from ganger.domain.kube.quantities import parse_quantity, to_milli
from ganger.domain.kube.resources import is_pod_level_resource
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.core import ResourceRequirements
from ganger.interpreting.creation.containers import Json, Side, declared_requests_or_limits
from ganger.interpreting.creation.pod_level import container_sums, milli_to_quantity

LIMIT_ONLY_RESOURCES = ("pids", "swap")
"""Resources of Kubernetes 1.38 that have a limit and no request."""

_CACHE_SIZE = 4096

_HUGE_PAGES = "hugepages-"
_CONTAINER_RESOURCES = ("cpu", "memory", "ephemeral-storage")
_POD_LEVEL_RESOURCES = ("cpu", _HUGE_PAGES, "memory")
_OBJECT_COUNTS = (
    "pods",
    "resourcequotas",
    "services",
    "replicationcontrollers",
    "secrets",
    "configmaps",
    "persistentvolumeclaims",
    "services.nodeports",
    "services.loadbalancers",
)
_STANDARD_RESOURCES = frozenset(
    (
        *_CONTAINER_RESOURCES,
        *_OBJECT_COUNTS,
        *(f"requests.{name}" for name in (*_CONTAINER_RESOURCES, "storage")),
        *(f"limits.{name}" for name in _CONTAINER_RESOURCES),
        "storage",
    )
)


def requirements_faults(
    path: str, required: ResourceRequirements, also_limits: Collection[str] = ()
) -> Iterator[FieldError]:
    """Validate a container's resource limits, then its requests, each sorted by resource name."""
    return _amount_faults(path, required, also_limits, _resource_name_faults)


def _amount_faults(
    path: str,
    required: ResourceRequirements,
    also_limits: Collection[str],
    name_faults: Callable[[str, str], list[FieldError]],
) -> Iterator[FieldError]:
    limits, requests = required.limits or {}, required.requests or {}
    for name in sorted(limits):
        at = f"{path}.limits[{name}]"
        if name not in also_limits:
            yield from name_faults(at, name)
        yield from _quantity_faults(at, name, limits[name])
    for name in sorted(requests):
        at = f"{path}.requests[{name}]"
        yield from name_faults(at, name)
        yield from _quantity_faults(at, name, requests[name])
        yield from _request_vs_limit_faults(path, name, requests[name], limits.get(name))
    if _requests_huge_pages_alone({*limits, *requests}):
        yield faults.forbidden(path, "HugePages require cpu or memory")


def pod_level_faults(path: str, required: ResourceRequirements, spec: Json) -> Iterator[FieldError]:
    """Validate the resources of a Pod itself, and compare them with those of the containers in `spec`."""
    if isinstance(system := spec.get("os"), Mapping) and system.get("name") == "windows":
        yield faults.forbidden(path, "may not be set for a windows pod")
        return
    if required.claims:
        yield faults.forbidden(f"{path}.claims", "claims may not be set for Resources at pod-level")
    yield from _amount_faults(path, required, LIMIT_ONLY_RESOURCES, _pod_level_name_faults)
    yield from _below_sum_faults(path, spec, "requests", required.requests or {})
    limits = required.limits or {}
    huge_pages = {name: limit for name, limit in limits.items() if name.startswith(_HUGE_PAGES)}
    yield from _below_sum_faults(path, spec, "limits", huge_pages)
    for index, container in enumerate(spec.get("containers") or ()):
        for name, own in sorted(declared_requests_or_limits(container, "limits").items()):
            if name in limits and to_milli(own) > to_milli(limits[name]):
                text = f"must be less than or equal to pod limits of {limits[name]}"
                yield faults.invalid(f"{path}.containers[{index}][{name}].limits", own, text)


def _pod_level_name_faults(path: str, name: str) -> list[FieldError]:
    return [] if is_pod_level_resource(name) else [faults.not_supported(path, name, _POD_LEVEL_RESOURCES)]


def _below_sum_faults(path: str, spec: Json, side: Side, amounts: Mapping[str, str]) -> Iterator[FieldError]:
    for name, total in sorted(container_sums(spec, side).items()):
        if name in amounts and to_milli(amounts[name]) < total:
            text = f"must be greater than or equal to aggregate container {side} of "
            yield faults.invalid(
                f"{path}.{side}[{name}]", amounts[name], text + milli_to_quantity(name, total)
            )


def node_quantity_faults(path: str, amounts: Mapping[str, str] | None) -> Iterator[FieldError]:
    """The errors in a node's capacity or allocatable, at `path`."""
    for name in sorted(amounts or {}):
        yield from _quantity_faults(f"{path}.{name}", name, (amounts or {})[name])


def _resource_name_faults(path: str, name: str) -> list[FieldError]:
    return [faults.invalid(path, name, text) for text in _resource_name_errors(name)]


@cache_short_texts
def _resource_name_errors(name: str) -> tuple[str, ...]:
    wrong = list(names.qualified_name_errors(name))
    if "/" not in name:
        if not wrong and name not in _STANDARD_RESOURCES and not name.startswith(_HUGE_PAGES):
            wrong.append("must be a standard resource type or fully qualified")
        if name not in _CONTAINER_RESOURCES and not name.startswith(_HUGE_PAGES):
            wrong.append("must be a standard resource for containers")
    elif not is_native_resource(name) and not _is_extended_resource(name):
        wrong.append("doesn't follow extended resource name standard")
    return tuple(wrong)


def _quantity_faults(path: str, name: str, amount: str) -> list[FieldError]:
    wrong = _quantity_error_messages(amount, name in _OBJECT_COUNTS or _is_extended_resource(name))
    return [faults.invalid(path, amount, text) for text in wrong]


@lru_cache(maxsize=_CACHE_SIZE)
def _quantity_error_messages(amount: str, is_count: bool) -> tuple[str, ...]:
    exact = parse_quantity(amount)
    wrong = []
    if exact < 0:
        wrong.append("must be greater than or equal to 0")
    if exact.denominator != 1 and is_count:
        wrong.append("must be an integer")
    return tuple(wrong)


def _request_vs_limit_faults(path: str, name: str, request: str, limit: str | None) -> list[FieldError]:
    overcommitted = is_native_resource(name) and not name.startswith(_HUGE_PAGES)
    if limit is None:
        if overcommitted:
            return []
        text = "Limit must be set for non overcommitable resources"
        return [faults.required(f"{path}.limits", text)]
    asked, most = parse_quantity(request), parse_quantity(limit)
    if asked != most and not overcommitted:
        return [faults.invalid(f"{path}.requests", request, f"must be equal to {name} limit of {limit}")]
    if asked > most:
        text = f"must be less than or equal to {name} limit of {limit}"
        return [faults.invalid(f"{path}.requests", request, text)]
    return []


def _requests_huge_pages_alone(asked: set[str]) -> bool:
    return not asked & {"cpu", "memory"} and any(name.startswith(_HUGE_PAGES) for name in asked)


def is_native_resource(name: str) -> bool:
    return "/" not in name or "kubernetes.io/" in name


def _is_extended_resource(name: str) -> bool:
    if is_native_resource(name) or name.startswith("requests."):
        return False
    return not names.qualified_name_errors(f"requests.{name}")
