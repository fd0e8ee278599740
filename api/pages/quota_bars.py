"""The bar of one resource of a queue: what is used, borrowed and lent."""

from fractions import Fraction
from typing import NamedTuple

from ganger.domain.kube.quantities import parse_quantity
from ganger.quota.listing import QuotaFigures


class BarPart(NamedTuple):
    """A part of a bar, in percent of the whole."""

    name: str
    left: float
    width: float


def quota_bar_parts(figures: QuotaFigures) -> list[BarPart]:
    """Return the non-empty segments of a queue's quota bar: used, borrowed, lent and idle.

    The full width is the quota plus any borrowed amount. The list is empty if the quota or its usage is
    unknown.
    """
    if figures.quota is None or figures.used is None:
        return []
    quota, used, lent = map(parse_quantity, (figures.quota, figures.used, figures.lent or "0"))
    amounts = {"used": min(used, quota), "borrowed": used - quota, "lent": lent, "idle": quota - used - lent}
    shown = {name: amount for name, amount in amounts.items() if amount > 0}
    whole, left, parts = sum(shown.values()), Fraction(0), []
    for name, amount in shown.items():
        parts.append(
            BarPart(name, round(float(100 * left / whole), 2), round(float(100 * amount / whole), 2))
        )
        left += amount
    return parts
