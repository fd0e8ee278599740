"""One signature of a function, for the check of types and for the call."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import product

from msgspec import Struct

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.static_types import CelType, parse_type, substitute_variables, unify
from ganger.domain.devices.cel.values import Value

Function = Callable[..., Value]


class Metered(Struct, frozen=True):
    """Wraps a CEL function that counts its own cost, since its arguments' size does not bound its work."""

    function: Function


type Signatures = dict[str, Function | Metered | None]
"""By `name parameter ... -> result`. A method's name begins with a dot, and `|` separates alternatives.

None stands for a special form of the compiler.
"""


class CelOverload(Struct, frozen=True):
    parameters: tuple[CelType, ...]
    result: CelType
    function: Function | Metered | None

    def result_type_for(self, types: Sequence[CelType]) -> CelType | None:
        """Return this overload's result type for the given argument types; None if it rejects them."""
        bound: dict[str, CelType] = {}
        fits = len(types) == len(self.parameters) and all(
            map(partial(unify, bound=bound), self.parameters, types, strict=False)
        )
        return substitute_variables(self.result, bound) if fits else None

    def accepts_types(self, names: Sequence[str]) -> bool:
        """Return True if this overload accepts arguments of these types. List items are not checked."""
        return len(names) == len(self.parameters) and all(
            parameter.is_type_variable or parameter.name in ("dyn", name)
            for parameter, name in zip(self.parameters, names, strict=True)
        )


def overloads_by_name(tables: Iterable[Signatures]) -> dict[str, list[CelOverload]]:
    """Index all overloads by function name.

    Both the function form (`size`) and the method form (`db.size`) get an entry, which may be empty.
    """
    by_name: dict[str, list[CelOverload]] = {}
    for signature, function in (row for table in tables for row in table.items()):
        for name, *parameters, _, result in product(*(word.split("|") for word in signature.split())):
            overload = CelOverload(tuple(map(parse_type, parameters)), parse_type(result), function)
            by_name.setdefault(name, []).append(overload)
            by_name.setdefault(name[1:] if name.startswith(".") else f".{name}", [])
    return by_name


def make_succeeds_predicate(function: Function) -> Function:
    """Return a predicate that calls `function` and is True unless it raises SelectorRuntimeError."""

    def call_succeeds(*arguments: Value) -> bool:
        try:
            function(*arguments)
        except SelectorRuntimeError:
            return False
        return True

    return call_succeeds
