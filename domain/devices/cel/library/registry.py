"""All functions, and the choice among those of one name."""

from functools import lru_cache

from ganger.domain.devices.cel.errors import NO_OVERLOAD, SelectorRuntimeError
from ganger.domain.devices.cel.library import (
    access,
    conversions,
    durations,
    formatting,
    lists,
    networks,
    operators,
    quantities,
    strings,
    urls,
)
from ganger.domain.devices.cel.library.overloads import Function, Metered, overloads_by_name
from ganger.domain.devices.cel.values import TYPE_NAMES

_MODULES = (access, conversions, durations, formatting, lists, networks, operators, quantities, strings, urls)
OVERLOADS = overloads_by_name(module.SIGNATURES for module in _MODULES)

_WITHOUT_DETAILS = (".contains", ".startsWith", ".endsWith", ".matches", ".find", ".findAll")


@lru_cache(maxsize=4096)
def resolve_overload(name: str, *classes: type) -> tuple[Function, bool]:
    """Return the implementation of a CEL function for these argument types, and if it counts its cost.

    Raises SelectorRuntimeError if no overload matches.
    """
    names = [TYPE_NAMES[each] for each in classes]
    for overload in OVERLOADS[name]:
        if (function := overload.function) is not None and overload.accepts_types(names):
            return (function.function, True) if isinstance(function, Metered) else (function, False)
    lacks_operator = name.endswith("_") and all(
        each.parameters[0].name != names[0] for each in OVERLOADS[name]
    )
    if lacks_operator or name in ("size", ".size"):
        raise SelectorRuntimeError(f"{NO_OVERLOAD}: {name.lstrip('.')}")
    if name.endswith("_") or name in _WITHOUT_DETAILS:
        raise SelectorRuntimeError(NO_OVERLOAD)
    raise SelectorRuntimeError(f"{NO_OVERLOAD}: {name.lstrip('.')}({', '.join(names)})")
