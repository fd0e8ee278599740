"""One run of an expression: its variables and its cost.

Without loops, an expression runs each of its nodes at most once. So only three things cost steps: a turn of a
loop, the size of the values that a function takes or a literal holds, and the work of a function that is more
than linear. No cache changes the count, so a replay has the same result.
"""

from collections.abc import Callable
from typing import TypeAlias

from ganger.domain.devices.cel.semver import Semver
from ganger.domain.devices.cel.values import ByDomain, CelOptional, CelUrl, Value
from ganger.domain.errors import GangerError

MAX_STEPS = 50_000
CHARACTERS_PER_STEP = 8
_MAX_VALUE_DEPTH = 32


class CostExceeded(GangerError):
    """Ends the run. Unlike other errors, `||` and `&&` do not ignore it."""


class CelRun:
    """`variables` has `device` at 0, and a macro's variable at its depth among the variables in scope."""

    __slots__ = ("steps_left", "variables")

    def __init__(self, device: Value) -> None:
        self.variables = {0: device}
        self.steps_left = MAX_STEPS

    def spend(self, steps: int) -> None:
        self.steps_left -= steps
        if self.steps_left < 0:
            raise CostExceeded

    def pay_for(self, value: Value, depth: int = 0) -> Value:
        """Spend the size of `value`, with all that it holds, and return it."""
        kind = type(value)
        self.steps_left -= 1 + len(value) // CHARACTERS_PER_STEP if kind is str or kind is bytes else 1
        if self.steps_left < 0 or depth > _MAX_VALUE_DEPTH:
            raise CostExceeded
        if kind in _PARTS:
            for part in _PARTS[kind](value):
                self.pay_for(part, depth + 1)
        return value


Closure: TypeAlias = Callable[[CelRun], Value]

_PARTS: dict[type, Callable[[Value], list[Value]]] = {
    list: lambda items: items,
    dict: lambda mapping: [*mapping, *mapping.values()],
    ByDomain: lambda mapping: [*mapping, *mapping.values()],
    CelOptional: lambda optional: [optional.value],
    CelUrl: lambda url: [url.host, url.path, url.query],
    Semver: lambda version: version.prerelease,
}
