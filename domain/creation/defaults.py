"""What the API server adds to the spec of a new Pod.

Source: Kubernetes 1.34, SetDefaults_Pod and the admission plugins LimitRanger and RuntimeClass.
"""

from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import Any

from ganger.domain.creation.containers import SIDES, Json, Side, containers_of, stated, total_of
from ganger.domain.kube.resources import CPU, MEMORY, quantity_of


def with_defaults(spec: Json, limit_ranges: Iterable[Json], runtime_class: Json | None) -> dict[str, Any]:
    """A copy of `spec` as it is validated and counted. Of two LimitRanges with a default, the first wins."""
    made = deepcopy(dict(spec))
    for container in containers_of(made):
        _fill(container, "requests", stated(container, "limits"))
    if limits := stated(made, "limits"):
        asked = total_of({**made, "resources": None, "overhead": None}, "requests")
        _fill(
            made,
            "requests",
            {name: quantity_of(name, asked[name]) for name in (CPU, MEMORY) if name in asked},
        )
        _fill(made, "requests", limits)
    for limit_range in limit_ranges:
        for side in SIDES:
            for container in containers_of(made):
                _fill(container, side, defaults_of(limit_range, side))
    if runtime_class is not None:
        _add_runtime_class(made, runtime_class)
    return made


def items_of(limit_range: Json, kind: str) -> Iterator[tuple[int, Json]]:
    """The items of a LimitRange for a `Container` or a `Pod`, with their indexes."""
    items = (limit_range.get("spec") or {}).get("limits") or ()
    return ((index, item) for index, item in enumerate(items) if item.get("type") == kind)


def defaults_of(limit_range: Json, side: Side) -> dict[str, str]:
    """What a LimitRange gives to a container that states nothing. Source: SetDefaults_LimitRangeItem."""
    weakest_first = ("max", "default") if side == "limits" else ("min", "max", "default", "defaultRequest")
    return {
        name: quantity
        for _, item in items_of(limit_range, "Container")
        for field in weakest_first
        for name, quantity in (item.get(field) or {}).items()
    }


def _fill(holder: dict[str, Any], side: Side, defaults: Json) -> None:
    if defaults:
        holder["resources"] = {**(holder.get("resources") or {}), side: {**defaults, **stated(holder, side)}}


def _add_runtime_class(spec: dict[str, Any], runtime_class: Json) -> None:
    if overhead := (runtime_class.get("overhead") or {}).get("podFixed"):
        spec["overhead"] = spec.get("overhead") or overhead
    scheduling = runtime_class.get("scheduling") or {}
    if selector := scheduling.get("nodeSelector"):
        spec["nodeSelector"] = {**selector, **(spec.get("nodeSelector") or {})}
    own = spec.get("tolerations") or []
    if more := [each for each in scheduling.get("tolerations") or () if each not in own]:
        spec["tolerations"] = [*own, *more]
