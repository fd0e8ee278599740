"""The defaults that the API server adds to the spec of a new Pod.

Source: Kubernetes 1.37, SetDefaults_Pod and the admission plugins LimitRanger and RuntimeClass.
"""

from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import Any, Final

from ganger.domain.kube.version_rules import ClusterVersion
from ganger.interpreting.creation.containers import (
    SIDES,
    Json,
    Side,
    containers_of,
    declared_requests_or_limits,
)
from ganger.interpreting.creation.pod_level import pod_level_defaults

_DEFAULT_VERSION: Final = ClusterVersion()


def with_pod_defaults(
    spec: Json,
    limit_ranges: Iterable[Json],
    runtime_class: Json | None,
    version: ClusterVersion = _DEFAULT_VERSION,
) -> dict[str, Any]:
    """Return a copy of `spec` with the API server's defaults. Of two LimitRanges, the first wins.

    Without a LimitRange, a Pod requests the same in each `version`.
    """
    result = deepcopy(dict(spec))
    for container in containers_of(result):
        _fill_missing_resources(container, "requests", declared_requests_or_limits(container, "limits"))
    if not version.defaults_pod_resources_last:
        _fill_pod_level_resources(result, version)
    for limit_range in limit_ranges:
        for side in SIDES:
            for container in containers_of(result):
                _fill_missing_resources(container, side, limit_range_defaults(limit_range, side))
    _fill_pod_level_resources(result, version)  # older versions do it again when they read the stored Pod
    if runtime_class is not None:
        _apply_runtime_class(result, runtime_class)
    return result


def limit_range_items(limit_range: Json, kind: str) -> Iterator[tuple[int, Json]]:
    """Yield (index, item) for the entries of a LimitRange with the given type, `Container` or `Pod`."""
    items = (limit_range.get("spec") or {}).get("limits") or ()
    return ((index, item) for index, item in enumerate(items) if item.get("type") == kind)


def limit_range_defaults(limit_range: Json, side: Side) -> dict[str, str]:
    """Return a LimitRange's default requests or limits. Source: SetDefaults_LimitRangeItem."""
    weakest_first = ("max", "default") if side == "limits" else ("min", "max", "default", "defaultRequest")
    return {
        name: quantity
        for _, item in limit_range_items(limit_range, "Container")
        for field in weakest_first
        for name, quantity in (item.get(field) or {}).items()
    }


def _fill_pod_level_resources(spec: dict[str, Any], version: ClusterVersion) -> None:
    for side, amounts in pod_level_defaults(spec, version).items():
        _fill_missing_resources(spec, side, amounts)


def _fill_missing_resources(holder: dict[str, Any], side: Side, defaults: Json) -> None:
    if defaults:
        holder["resources"] = {
            **(holder.get("resources") or {}),
            side: {**defaults, **declared_requests_or_limits(holder, side)},
        }


def _apply_runtime_class(spec: dict[str, Any], runtime_class: Json) -> None:
    if overhead := (runtime_class.get("overhead") or {}).get("podFixed"):
        spec["overhead"] = spec.get("overhead") or overhead
    scheduling = runtime_class.get("scheduling") or {}
    if selector := scheduling.get("nodeSelector"):
        spec["nodeSelector"] = {**selector, **(spec.get("nodeSelector") or {})}
    own = spec.get("tolerations") or []
    if more := [each for each in scheduling.get("tolerations") or () if each not in own]:
        spec["tolerations"] = [*own, *more]
