"""One signature of a function, for the check of types and for the call."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import product
from typing import TypeAlias

from msgspec import Struct

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.static_types import CelType, named_type, substitute, unify
from ganger.domain.devices.cel.values import Value

Function: TypeAlias = Callable[..., Value]


class Metered(Struct, frozen=True):
    """A function whose work can exceed the size of its arguments. It gets the run first, and pays itself."""

    function: Function


Signatures: TypeAlias = dict[str, Function | Metered | None]
"""By `name parameter ... -> result`. A method's name begins with a dot, and `|` separates alternatives.

None stands for a special form of the compiler.
"""


class CelOverload(Struct, frozen=True):
    parameters: tuple[CelType, ...]
    result: CelType
    function: Function | Metered | None

    def result_for(self, types: Sequence[CelType]) -> CelType | None:
        """None if arguments of these types do not fit."""
        bound: dict[str, CelType] = {}
        fits = len(types) == len(self.parameters) and all(
            map(partial(unify, bound=bound), self.parameters, types)
        )
        return substitute(self.result, bound) if fits else None

    def takes(self, names: Sequence[str]) -> bool:
        """Whether values of these types fit. The function itself checks the items of a list."""
        return len(names) == len(self.parameters) and all(
            parameter.is_variable or parameter.name in ("dyn", name)
            for parameter, name in zip(self.parameters, names, strict=True)
        )


def overloads_by_name(tables: Iterable[Signatures]) -> dict[str, list[CelOverload]]:
    """A function that is only a method, or is no method, has an empty list under its other name."""
    found: dict[str, list[CelOverload]] = {}
    for signature, function in (row for table in tables for row in table.items()):
        for name, *parameters, _, result in product(*(word.split("|") for word in signature.split())):
            overload = CelOverload(tuple(map(named_type, parameters)), named_type(result), function)
            found.setdefault(name, []).append(overload)
            found.setdefault(name[1:] if name.startswith(".") else f".{name}", [])
    return found


def succeeds(function: Function) -> Function:
    """A function that says whether `function` accepts its arguments."""

    def test(*arguments: Value) -> bool:
        try:
            function(*arguments)
        except SelectorRuntimeError:
            return False
        return True

    return test
