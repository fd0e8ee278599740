"""The containers of a Pod, and the sums of their requests and limits."""

from collections.abc import Iterator, Mapping
from typing import Any, Final, Literal

from ganger.domain.kube.quantities import to_milli
from ganger.domain.kube.resources import CPU, effective_requests

Json = Mapping[str, Any]
Side = Literal["requests", "limits"]

SIDES: Final[tuple[Side, ...]] = ("requests", "limits")
CONTAINER_FIELDS: Final = ("containers", "initContainers")


def containers_of(spec: Json) -> Iterator[Any]:
    """The containers of a Pod, then its init containers."""
    return (container for field in CONTAINER_FIELDS for container in spec.get(field) or ())


def declared_requests_or_limits(owner: Json, side: Side) -> Json:
    """Return `resources.requests` or `resources.limits` of a container or Pod spec, unparsed."""
    return (owner.get("resources") or {}).get(side) or {}


def sum_requests_or_limits(spec: Json, side: Side) -> dict[str, int]:
    """Sum the requests or limits of a whole Pod, in base units, including explicit zeros.

    Overhead is added only to a limit that is set. Source: k8s.io/component-helpers, PodLimits.
    """
    names = dict.fromkeys(
        (name for each in (spec, *containers_of(spec)) for name in declared_requests_or_limits(each, side)), 0
    )
    seen = with_side_as_requests(spec, side)
    if side == "limits":
        limited = effective_requests({**seen, "overhead": None})
        seen["overhead"] = {
            name: more for name, more in (spec.get("overhead") or {}).items() if name in limited
        }
    return names | effective_requests(seen)


def with_side_as_requests(spec: Json, side: Side) -> dict[str, Any]:
    """Return a Pod spec that requests the amounts of `side`, so that limits can be summed as requests are."""

    def moved(holder: Json) -> Json:
        return {**holder, "resources": {"requests": declared_requests_or_limits(holder, side)}}

    lists = {field: [moved(each) for each in spec.get(field) or ()] for field in CONTAINER_FIELDS}
    return {**moved(spec), **lists}


def to_base_units(resource: str, quantity: str) -> int:
    return to_milli(quantity) if resource == CPU else -(-to_milli(quantity) // 1000)
