"""From a checked tree to closures, one for each node."""

from collections.abc import Sequence
from functools import partial
from typing import assert_never

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.evaluation import CelRun, Closure
from ganger.domain.devices.cel.library.access import has_field, index, is_in, optional_index
from ganger.domain.devices.cel.library.operators import equals
from ganger.domain.devices.cel.library.registry import dispatch
from ganger.domain.devices.cel.macros import as_bool, as_optional, decide, macro, variable
from ganger.domain.devices.cel.syntax import Expr, ExprKind
from ganger.domain.devices.cel.values import TypeValue, Value, map_key, new_key, some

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
            return lambda run: as_optional(operands[0](run))
        case ExprKind.LIST:
            return _list(node, operands)
        case ExprKind.MAP:
            return _map(node, operands)
        case ExprKind.MACRO:
            return macro(node, operands, len(scope))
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
            return partial(decide, name == "_||_", operands)
        case "!_", [operand]:
            return lambda run: not as_bool(operand(run))
        case "_?_:_", [condition, chosen, otherwise]:
            return lambda run: chosen(run) if as_bool(condition(run)) else otherwise(run)
        case ".orValue", [first, other]:
            return lambda run: found.value if (found := as_optional(first(run))).present else other(run)
        case ".or", [first, other]:
            return lambda run: found if (found := as_optional(first(run))).present else other(run)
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
