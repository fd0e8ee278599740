"""The bounds of a LimitRange that a Pod breaks. Source: Kubernetes 1.34, PodValidateLimitFunc."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from ganger.domain.kube.quantities import to_milli
from ganger.domain.kube.resources import parse_amounts
from ganger.interpreting.creation.containers import (
    SIDES,
    Json,
    Side,
    containers_of,
    declared_requests_or_limits,
    sum_requests_or_limits,
    to_base_units,
)
from ganger.interpreting.creation.defaults import limit_range_items


class BrokenBound(NamedTuple):
    """A LimitRange constraint that a container violates, or the whole Pod if `container` is None.

    `item` is the index in the LimitRange, `rule` is `min`, `max` or `maxLimitRequestRatio`, and `bound` is
    the rule's quantity. `side` is "requests" or "limits". `amount` is the offending value in base units, or
    the ratio in thousandths; None if the value is unset.
    """

    item: int
    rule: str
    resource: str
    bound: str
    container: str | None
    side: Side
    amount: int | None


def broken_bounds(spec: Json, limit_range: Json) -> Iterator[BrokenBound]:
    """Yield the LimitRange violations of a defaulted Pod spec, with init containers, without overhead."""
    for index, item in limit_range_items(limit_range, "Container"):
        for each in containers_of(spec):
            amounts = {side: parse_amounts(declared_requests_or_limits(each, side)) for side in SIDES}
            yield from _broken_bounds_of_item(index, item, each.get("name") or "", amounts)
    for index, item in limit_range_items(limit_range, "Pod"):
        yield from _broken_bounds_of_item(
            index,
            item,
            None,
            {side: sum_requests_or_limits({**spec, "overhead": None}, side) for side in SIDES},
        )


def _broken_bounds_of_item(
    index: int, item: Json, container: str | None, amounts: Mapping[Side, Mapping[str, int]]
) -> Iterator[BrokenBound]:
    for rule, judge in (
        ("min", _find_value_below_min),
        ("max", _find_value_above_max),
        ("maxLimitRequestRatio", _find_ratio_violation),
    ):
        for resource, bound in sorted((item.get(rule) or {}).items()):
            size = to_milli(bound) if judge is _find_ratio_violation else to_base_units(resource, bound)
            if fault := judge(amounts["requests"].get(resource), amounts["limits"].get(resource), size):
                yield BrokenBound(index, rule, resource, bound, container, *fault)


def _find_value_below_min(
    request: int | None, limit: int | None, least: int
) -> tuple[Side, int | None] | None:
    if request is None or request < least:
        return "requests", request
    return ("limits", limit) if limit is not None and limit < least else None


def _find_value_above_max(
    request: int | None, limit: int | None, most: int
) -> tuple[Side, int | None] | None:
    if limit is None or limit > most:
        return "limits", limit
    return ("requests", request) if request is not None and request > most else None


def _find_ratio_violation(
    request: int | None, limit: int | None, most: int
) -> tuple[Side, int | None] | None:
    if not request or not limit:
        return "limits" if request else "requests", None
    return ("limits", -(-limit * 1000 // request)) if limit * 1000 > most * request else None
