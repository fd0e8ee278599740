"""From a checked tree to closures, one for each node."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from typing import TypeAlias, assert_never

from ganger.domain.devices.cel.errors import NO_OVERLOAD, SelectorRuntimeError
from ganger.domain.devices.cel.library.access import has_field, index, is_in, optional_index
from ganger.domain.devices.cel.library.lists import sorted_by
from ganger.domain.devices.cel.library.operators import equals
from ganger.domain.devices.cel.library.registry import dispatch
from ganger.domain.devices.cel.syntax import Expr, ExprKind
from ganger.domain.devices.cel.values import (
    ABSENT,
    CelOptional,
    CelRun,
    Closure,
    TypeValue,
    Value,
    entries,
    map_key,
    new_key,
    some,
    type_name,
)

_CONSTRUCTORS = ("quantity", "semver", "ip", "cidr", "url", "duration")


def compile_tree(node: Expr, scope: tuple[str, ...] = ("device",)) -> Closure:
    """`scope` has the names of the variables, outermost first."""
    inner = scope + node.variables
    operands = [compile_tree(each, inner if place else scope) for place, each in enumerate(node.operands)]
    match node.kind:
        case ExprKind.LITERAL:
            return _constant(node.value)
        case ExprKind.NAME:
            return _name(node.name, scope)
        case ExprKind.FIELD:
            return _field(operands[0], node.name)
        case ExprKind.HAS:
            return lambda run: has_field(operands[0](run), node.name)
        case ExprKind.IF_PRESENT:
            return lambda run: _as_optional(operands[0](run))
        case ExprKind.LIST:
            return _list(node, operands)
        case ExprKind.MAP:
            return _map(node, operands)
        case ExprKind.MACRO:
            return _macro(node, operands, len(scope))
        case ExprKind.CALL:
            return (
                _shortcut(node, operands) or _special_form(node.name, operands) or _call(node.name, operands)
            )
        case unknown:
            assert_never(unknown)


def _constant(value: Value) -> Closure:
    return lambda _: value


def _name(name: str, scope: tuple[str, ...]) -> Closure:
    if name not in scope:
        return _constant(TypeValue(name))
    return variable(len(scope) - 1 - scope[::-1].index(name))


def _field(target: Closure, name: str) -> Closure:
    def read(run: CelRun) -> Value:
        value = target(run)
        return value[name] if isinstance(value, dict) and name in value else index(value, name)

    return read


def _list(node: Expr, operands: Sequence[Closure]) -> Closure:
    if _of_literals(node):
        return _constant([each.value for each in node.operands])
    items = list(map(_item, node.operands, operands))
    return lambda run: run.pay_for([found.value for item in items if (found := item(run)).present])


def _map(node: Expr, operands: Sequence[Closure]) -> Closure:
    pairs = list(zip(operands[::2], map(_item, node.operands[1::2], operands[1::2]), strict=True))

    def build(run: CelRun) -> Value:
        found = {new_key(key(run)): item(run) for key, item in pairs}
        return run.pay_for({key: item.value for key, item in found.items() if item.present})

    return build


def _item(node: Expr, closure: Closure) -> Closure:
    """An item of a literal, as an optional."""
    return closure if node.kind is ExprKind.IF_PRESENT else lambda run: some(closure(run))


def _of_literals(node: Expr) -> bool:
    return all(each.kind is ExprKind.LITERAL for each in node.operands)


def _shortcut(node: Expr, operands: Sequence[Closure]) -> Closure | None:
    """A faster closure for the calls with literals that most selectors consist of."""
    if node.name in _CONSTRUCTORS and _of_literals(node):
        call = _call(node.name, operands)
        try:
            return _constant(call(CelRun(None)))
        except SelectorRuntimeError:
            return call  # It fails again if a run reaches it.
    if len(operands) != 2:
        return None
    left, right = operands[0], node.operands[1]
    if node.name == "_[_]" and isinstance(right.value, str):
        return _field(left, right.value)
    if node.name == "_==_" and right.kind is ExprKind.LITERAL:
        literal, kind = right.value, type(right.value)
        return lambda run: value == literal if type(value := left(run)) is kind else equals(value, literal)
    if node.name == "@in" and right.kind is ExprKind.LIST and _of_literals(right):
        if not right.operands:
            return _constant(False)  # As in Kubernetes, even if the left side fails.
        keys = frozenset(map_key(each.value) for each in right.operands)
        return None if None in keys else lambda run: map_key(left(run)) in keys
    return None


def _special_form(name: str, operands: Sequence[Closure]) -> Closure | None:
    """The calls that skip an operand, or whose cost does not depend on the size of their operands."""
    match name, operands:
        case "_&&_" | "_||_", _:
            return partial(_decide, name == "_||_", operands)
        case "!_", [operand]:
            return lambda run: not _as_bool(operand(run))
        case "_?_:_", [condition, chosen, otherwise]:
            return lambda run: chosen(run) if _as_bool(condition(run)) else otherwise(run)
        case ".orValue", [first, other]:
            return lambda run: found.value if (found := _as_optional(first(run))).present else other(run)
        case ".or", [first, other]:
            return lambda run: found if (found := _as_optional(first(run))).present else other(run)
        case "_[_]", [target, key]:
            return lambda run: index(target(run), run.pay_for(key(run)))
        case "_[?_]" | "_?._", [target, key]:
            return lambda run: optional_index(target(run), key(run))
        case "@in", [item, container]:
            return lambda run: is_in(run, item(run), container(run))
        case _:
            return None


def _call(name: str, operands: Sequence[Closure]) -> Closure:
    def call(run: CelRun) -> Value:
        values = [run.pay_for(operand(run)) for operand in operands]
        function, metered = dispatch(name, *map(type, values))
        return function(run, *values) if metered else function(*values)

    return call


# The macros that bind variables, and the logic that `all` and `exists` share with `&&` and `||`.


_Turns: TypeAlias = Callable[[CelRun], Iterator[Value]]


def _as_bool(value: Value) -> bool:
    if not isinstance(value, bool):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return value


def _as_optional(value: Value) -> CelOptional:
    if not isinstance(value, CelOptional):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return value


def _decide(decisive: bool, conditions: Iterable[Closure], run: CelRun) -> bool:
    """`decisive` if any condition has that value, even if others fail. Else the first error is raised."""
    failure = None
    for condition in conditions:
        try:
            if _as_bool(condition(run)) is decisive:
                return decisive
        except SelectorRuntimeError as error:
            failure = failure or str(error)
    if failure is not None:
        raise SelectorRuntimeError(failure)
    return not decisive


def _macro(node: Expr, operands: Sequence[Closure], slot: int) -> Closure:
    """The closure of a macro whose first variable is at `slot`."""
    source, body = operands[0], operands[-1]

    def if_present(run: CelRun) -> Value:
        optional = _as_optional(source(run))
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
            if not filters or _as_bool(filters[0](run)):
                yield first

    return turns


def _comprehension(name: str, turns: _Turns, body: Closure) -> Closure:
    match name:
        case "all" | "exists":
            return lambda run: _decide(name == "exists", (body for _ in turns(run)), run)
        case "exists_one" | "existsOne":
            return lambda run: sum(_as_bool(body(run)) for _ in turns(run)) == 1
        case "filter":
            return lambda run: [item for item in turns(run) if _as_bool(body(run))]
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
