"""The containers of a Pod, and the sums of their requests and limits."""

from collections.abc import Iterator, Mapping
from typing import Any, Final, Literal, TypeAlias

from ganger.domain.kube.quantities import milli
from ganger.domain.kube.resources import CPU, effective_requests

Json: TypeAlias = Mapping[str, Any]
Side: TypeAlias = Literal["requests", "limits"]

SIDES: Final[tuple[Side, ...]] = ("requests", "limits")
LISTS: Final = ("containers", "initContainers")


def containers_of(spec: Json) -> Iterator[Any]:
    """The containers of a Pod, then its init containers."""
    return (container for field in LISTS for container in spec.get(field) or ())


def stated(holder: Json, side: Side) -> Json:
    """The requests or limits of a container, or those of a Pod itself, as quantities."""
    return (holder.get("resources") or {}).get(side) or {}


def total_of(spec: Json, side: Side) -> dict[str, int]:
    """What a whole Pod requests or is limited to, in base units, with the zeros that it states.

    Overhead is added only to a limit that is set. Source: k8s.io/component-helpers, PodLimits.
    """

    def as_requests(holder: Json) -> Json:
        return {**holder, "resources": {"requests": stated(holder, side)}}

    names = dict.fromkeys((name for each in (spec, *containers_of(spec)) for name in stated(each, side)), 0)
    lists = {field: [as_requests(each) for each in spec.get(field) or ()] for field in LISTS}
    seen = {**as_requests(spec), **lists}
    if side == "limits":
        limited = effective_requests({**seen, "overhead": None})
        seen["overhead"] = {
            name: more for name, more in (spec.get("overhead") or {}).items() if name in limited
        }
    return names | effective_requests(seen)


def amount_of(resource: str, quantity: str) -> int:
    """A quantity in base units."""
    return milli(quantity) if resource == CPU else -(-milli(quantity) // 1000)
