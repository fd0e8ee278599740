"""The macros that bind variables, and the logic that `all` and `exists` share with `&&` and `||`."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from typing import TypeAlias

from ganger.domain.devices.cel.errors import NO_OVERLOAD, SelectorRuntimeError
from ganger.domain.devices.cel.evaluation import CelRun, Closure
from ganger.domain.devices.cel.library.lists import sorted_by
from ganger.domain.devices.cel.syntax import Expr
from ganger.domain.devices.cel.values import ABSENT, CelOptional, Value, entries, new_key, some, type_name

_Turns: TypeAlias = Callable[[CelRun], Iterator[Value]]


def as_bool(value: Value) -> bool:
    if not isinstance(value, bool):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return value


def as_optional(value: Value) -> CelOptional:
    if not isinstance(value, CelOptional):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return value


def decide(decisive: bool, conditions: Iterable[Closure], run: CelRun) -> bool:
    """`decisive` if any condition has that value, even if others fail. Else the first error is raised."""
    failure = None
    for condition in conditions:
        try:
            if as_bool(condition(run)) is decisive:
                return decisive
        except SelectorRuntimeError as error:
            failure = failure or str(error)
    if failure is not None:
        raise SelectorRuntimeError(failure)
    return not decisive


def macro(node: Expr, operands: Sequence[Closure], slot: int) -> Closure:
    """The closure of a macro whose first variable is at `slot`."""
    source, body = operands[0], operands[-1]

    def if_present(run: CelRun) -> Value:
        optional = as_optional(source(run))
        if not optional.present:
            return ABSENT
        run.variables[slot] = optional.value
        result = run.pay_for(body(run))
        return some(result) if node.name == "optMap" else result

    if node.name == "bind":
        return _bind(source, body, slot)
    if node.name in ("optMap", "optFlatMap"):
        return if_present
    return _comprehension(node.name, _turns(node, operands, slot), body)


def _bind(source: Closure, body: Closure, slot: int) -> Closure:
    def bind(run: CelRun) -> Value:
        try:
            run.variables[slot] = source(run)
        except SelectorRuntimeError as error:
            run.variables[slot] = error  # It is raised where the variable is read.
        return body(run)

    return bind


def variable(slot: int) -> Closure:
    def read(run: CelRun) -> Value:
        value = run.variables[slot]
        if type(value) is SelectorRuntimeError:
            raise value.with_traceback(None)
        return value

    return read


def _turns(node: Expr, operands: Sequence[Closure], slot: int) -> _Turns:
    """Sets the variables for each item that passes the macro's filter, and yields the first variable."""
    source, *filters, _ = operands
    steps = sum(1 for operand in node.operands[1:] for _ in operand.walk())

    def turns(run: CelRun) -> Iterator[Value]:
        items = source(run)
        if not isinstance(items, list | dict):
            raise SelectorRuntimeError(f"got '{type_name(items)}', expected iterable type")
        run.spend(len(items))
        for key, value in entries(items) if isinstance(items, dict) else enumerate(items):
            run.spend(steps)
            first = value if isinstance(items, list) and len(node.variables) == 1 else key
            run.variables[slot], run.variables[slot + 1] = first, value
            if not filters or as_bool(filters[0](run)):
                yield first

    return turns


def _comprehension(name: str, turns: _Turns, body: Closure) -> Closure:
    match name:
        case "all" | "exists":
            return lambda run: decide(name == "exists", (body for _ in turns(run)), run)
        case "exists_one" | "existsOne":
            return lambda run: sum(as_bool(body(run)) for _ in turns(run)) == 1
        case "filter":
            return lambda run: [item for item in turns(run) if as_bool(body(run))]
        case "sortBy":
            return lambda run: sorted_by([(run.pay_for(body(run)), item) for item in turns(run)])
        case "transformMap":
            return lambda run: {new_key(key): run.pay_for(body(run)) for key in turns(run)}
        case "transformMapEntry":
            return lambda run: _merged(run.pay_for(body(run)) for _ in turns(run))
        case _:
            return lambda run: [run.pay_for(body(run)) for _ in turns(run)]


def _merged(maps: Iterable[Value]) -> Value:
    merged: dict[Hashable, Value] = {}
    for each in maps:
        if not isinstance(each, dict):
            raise SelectorRuntimeError(NO_OVERLOAD)
        for key, value in entries(each):
            if new_key(key) in merged:
                raise SelectorRuntimeError(f"insert failed: key {key} already exists")
            merged[new_key(key)] = value
    return merged
