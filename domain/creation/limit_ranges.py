"""The bounds of a LimitRange that a Pod breaks. Source: Kubernetes 1.34, PodValidateLimitFunc."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from ganger.domain.creation.containers import SIDES, Json, Side, amount_of, containers_of, stated, total_of
from ganger.domain.creation.defaults import items_of
from ganger.domain.kube.quantities import milli
from ganger.domain.kube.resources import amounts_of


class BrokenBound(NamedTuple):
    """`container`, or the whole Pod if that is None, breaks `rule` of the `item` with this index.

    `rule` is `min`, `max` or `maxLimitRequestRatio`, and `bound` its quantity. `side` is the value at fault.
    `amount` is that value in base units, or the ratio in thousandths; None if it is not set.
    """

    item: int
    rule: str
    resource: str
    bound: str
    container: str | None
    side: Side
    amount: int | None


def broken_bounds(spec: Json, limit_range: Json) -> Iterator[BrokenBound]:
    """`spec` has its defaults. Init containers are held to the same bounds; overhead does not count."""
    for index, item in items_of(limit_range, "Container"):
        for each in containers_of(spec):
            amounts = {side: amounts_of(stated(each, side)) for side in SIDES}
            yield from _broken(index, item, each.get("name") or "", amounts)
    for index, item in items_of(limit_range, "Pod"):
        yield from _broken(
            index, item, None, {side: total_of({**spec, "overhead": None}, side) for side in SIDES}
        )


def _broken(
    index: int, item: Json, container: str | None, amounts: Mapping[Side, Mapping[str, int]]
) -> Iterator[BrokenBound]:
    for rule, judge in (("min", _below), ("max", _above), ("maxLimitRequestRatio", _too_far_apart)):
        for resource, bound in sorted((item.get(rule) or {}).items()):
            size = milli(bound) if judge is _too_far_apart else amount_of(resource, bound)
            if fault := judge(amounts["requests"].get(resource), amounts["limits"].get(resource), size):
                yield BrokenBound(index, rule, resource, bound, container, *fault)


def _below(request: int | None, limit: int | None, least: int) -> tuple[Side, int | None] | None:
    if request is None or request < least:
        return "requests", request
    return ("limits", limit) if limit is not None and limit < least else None


def _above(request: int | None, limit: int | None, most: int) -> tuple[Side, int | None] | None:
    if limit is None or limit > most:
        return "limits", limit
    return ("requests", request) if request is not None and request > most else None


def _too_far_apart(request: int | None, limit: int | None, most: int) -> tuple[Side, int | None] | None:
    if not request or not limit:
        return "limits" if request else "requests", None
    return ("limits", -(-limit * 1000 // request)) if limit * 1000 > most * request else None
