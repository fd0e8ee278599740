"""How much of the capacity of a device a request consumes. Source: KEP-5075."""

from collections.abc import Mapping
from math import ceil
from typing import Any

from ganger.domain.kube.quantities import canonical_quantity, parse_quantity, quantity_like


def consumption(capacity: Mapping[str, Any], requested: str | None) -> str | None:
    """The quantity that a share takes of one `capacity`; None if its `requestPolicy` forbids the request.

    A request is rounded up to what the policy allows. Without one, a share takes the default, or else all.
    """
    policy = capacity.get("requestPolicy") or {}
    if requested is None:
        default = policy.get("default")
        return canonical_quantity(capacity.get("value") or 0 if default is None else default)
    if values := policy.get("validValues"):
        enough = (value for value in values if parse_quantity(value) >= parse_quantity(requested))
        return min(map(canonical_quantity, enough), key=parse_quantity, default=None)
    if valid_range := policy.get("validRange"):
        return _in_range(valid_range, requested)
    return canonical_quantity(requested)


def _in_range(valid_range: Mapping[str, Any], requested: str) -> str | None:
    least, step, most = valid_range.get("min") or 0, valid_range.get("step") or 0, valid_range.get("max")
    above = parse_quantity(requested) - parse_quantity(least)
    if above < 0:
        rounded = canonical_quantity(least)
    elif size := parse_quantity(step):
        rounded = quantity_like(parse_quantity(least) + ceil(above / size) * size, step)
    else:
        rounded = canonical_quantity(requested)
    return rounded if most is None or parse_quantity(rounded) <= parse_quantity(most) else None
