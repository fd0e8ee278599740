"""Compiles a checked tree to closures, one for each node."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from typing import assert_never

from ganger.domain.devices.cel.errors import NO_OVERLOAD, SelectorRuntimeError
from ganger.domain.devices.cel.library.access import (
    has_field,
    index_as_optional,
    index_or_raise,
    is_in_container,
)
from ganger.domain.devices.cel.library.lists import sort_values_by_key
from ganger.domain.devices.cel.library.operators import equals_operator
from ganger.domain.devices.cel.library.registry import resolve_overload
from ganger.domain.devices.cel.syntax import Expr, ExprKind
from ganger.domain.devices.cel.values import (
    ABSENT,
    CelOptional,
    CelRun,
    Closure,
    TypeValue,
    Value,
    checked_map_key,
    map_key,
    optional_of,
    sorted_entries,
    type_name,
)

_CONSTRUCTORS = ("quantity", "semver", "ip", "cidr", "url", "duration")


def compile_tree(node: Expr, scope: tuple[str, ...] = ("device",)) -> Closure:
    """Compile `node` to a closure. `scope` has the names of the variables, outermost first."""
    inner = scope + node.variables
    operands = [compile_tree(each, inner if place else scope) for place, each in enumerate(node.operands)]
    match node.kind:
        case ExprKind.LITERAL:
            return _constant_closure(node.value)
        case ExprKind.NAME:
            return _compile_name(node.name, scope)
        case ExprKind.FIELD:
            return _compile_field_access(operands[0], node.name)
        case ExprKind.HAS:
            return lambda run: has_field(operands[0](run), node.name)
        case ExprKind.IF_PRESENT:
            return lambda run: _require_optional(operands[0](run))
        case ExprKind.LIST:
            return _compile_list(node, operands)
        case ExprKind.MAP:
            return _compile_map(node, operands)
        case ExprKind.MACRO:
            return _compile_macro(node, operands, len(scope))
        case ExprKind.CALL:
            return (
                _compile_fast_path(node, operands)
                or _compile_special_form(node.name, operands)
                or _compile_call(node.name, operands)
            )
        case unknown:
            assert_never(unknown)


def _constant_closure(value: Value) -> Closure:
    return lambda _: value


def _compile_name(name: str, scope: tuple[str, ...]) -> Closure:
    if name not in scope:
        return _constant_closure(TypeValue(name))
    return compile_variable_read(len(scope) - 1 - scope[::-1].index(name))


def _compile_field_access(target: Closure, name: str) -> Closure:
    def read_field(run: CelRun) -> Value:
        value = target(run)
        return value[name] if isinstance(value, dict) and name in value else index_or_raise(value, name)

    return read_field


def _compile_list(node: Expr, operands: Sequence[Closure]) -> Closure:
    if _has_only_literals(node):
        return _constant_closure([each.value for each in node.operands])
    items = list(map(_wrap_result_in_optional, node.operands, operands, strict=True))
    return lambda run: run.spend_steps_for_size(
        [found.value for item in items if (found := item(run)).present]
    )


def _compile_map(node: Expr, operands: Sequence[Closure]) -> Closure:
    """Compile a map literal, whose operands are its keys and values in turn.

    An entry `?key: value` is left out if its value is an empty optional. All other values are wrapped in an
    optional, so that one test serves for every entry.
    """
    keys = operands[::2]
    optional_values = map(_wrap_result_in_optional, node.operands[1::2], operands[1::2], strict=True)
    pairs = list(zip(keys, optional_values, strict=True))

    def build_map(run: CelRun) -> Value:
        found = {checked_map_key(key(run)): item(run) for key, item in pairs}
        return run.spend_steps_for_size({key: item.value for key, item in found.items() if item.present})

    return build_map


def _wrap_result_in_optional(node: Expr, closure: Closure) -> Closure:
    """Wrap the closure of a list item or map value so that it always returns a CEL optional."""
    return closure if node.kind is ExprKind.IF_PRESENT else lambda run: optional_of(closure(run))


def _has_only_literals(node: Expr) -> bool:
    return all(each.kind is ExprKind.LITERAL for each in node.operands)


def _compile_fast_path(node: Expr, operands: Sequence[Closure]) -> Closure | None:
    """Return a faster closure for a common call with literals, such as `x == "a"`; None for others."""
    if node.name in _CONSTRUCTORS and _has_only_literals(node):
        call = _compile_call(node.name, operands)
        try:
            return _constant_closure(call(CelRun(None)))
        except SelectorRuntimeError:
            return call  # It fails again if a run reaches it.
    if len(operands) != 2:
        return None
    left, right = operands[0], node.operands[1]
    if node.name == "_[_]" and isinstance(right.value, str):
        return _compile_field_access(left, right.value)
    if node.name == "_==_" and right.kind is ExprKind.LITERAL:
        literal, kind = right.value, type(right.value)
        return lambda run: (
            value == literal if type(value := left(run)) is kind else equals_operator(value, literal)
        )
    if node.name == "@in" and right.kind is ExprKind.LIST and _has_only_literals(right):
        if not right.operands:
            return _constant_closure(False)  # As in Kubernetes, even if the left side fails.
        keys = frozenset(map_key(each.value) for each in right.operands)
        return None if None in keys else lambda run: map_key(left(run)) in keys
    return None


def _compile_special_form(name: str, operands: Sequence[Closure]) -> Closure | None:
    """Compile a call that needs special evaluation, such as `&&`, `?:` or indexing; None for others."""
    match name, operands:
        case "_&&_" | "_||_", _:
            return partial(_evaluate_and_or, name == "_||_", operands)
        case "!_", [operand]:
            return lambda run: not _require_bool(operand(run))
        case "_?_:_", [condition, chosen, otherwise]:
            return lambda run: chosen(run) if _require_bool(condition(run)) else otherwise(run)
        case ".orValue", [first, other]:
            return lambda run: found.value if (found := _require_optional(first(run))).present else other(run)
        case ".or", [first, other]:
            return lambda run: found if (found := _require_optional(first(run))).present else other(run)
        case "_[_]", [target, key]:
            return lambda run: index_or_raise(target(run), run.spend_steps_for_size(key(run)))
        case "_[?_]" | "_?._", [target, key]:
            return lambda run: index_as_optional(target(run), key(run))
        case "@in", [item, container]:
            return lambda run: is_in_container(run, item(run), container(run))
        case _:
            return None


def _compile_call(name: str, operands: Sequence[Closure]) -> Closure:
    def call_function(run: CelRun) -> Value:
        values = [run.spend_steps_for_size(operand(run)) for operand in operands]
        function, metered = resolve_overload(name, *map(type, values))
        return function(run, *values) if metered else function(*values)

    return call_function


# The macros that bind variables, and the logic that `all` and `exists` share with `&&` and `||`.


type _Iterations = Callable[[CelRun], Iterator[Value]]


def _require_bool(value: Value) -> bool:
    if not isinstance(value, bool):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return value


def _require_optional(value: Value) -> CelOptional:
    if not isinstance(value, CelOptional):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return value


def _evaluate_and_or(decisive: bool, conditions: Iterable[Closure], run: CelRun) -> bool:
    """Evaluate a CEL `||` chain (if `decisive` is True) or `&&` chain (if it is False).

    An operand that decides the result overrides the errors of others. If none does, the first error is
    raised.
    """
    failure = None
    for condition in conditions:
        try:
            if _require_bool(condition(run)) is decisive:
                return decisive
        except SelectorRuntimeError as error:
            failure = failure or str(error)
    if failure is not None:
        raise SelectorRuntimeError(failure)
    return not decisive


def _compile_macro(node: Expr, operands: Sequence[Closure], slot: int) -> Closure:
    """Compile a macro, such as `all`. `slot` is the index of its first variable in `CelRun.variables`."""
    source, body = operands[0], operands[-1]

    def evaluate_opt_map(run: CelRun) -> Value:
        optional = _require_optional(source(run))
        if not optional.present:
            return ABSENT
        run.variables[slot] = optional.value
        result = run.spend_steps_for_size(body(run))
        return optional_of(result) if node.name == "optMap" else result

    if node.name == "bind":
        return _compile_bind(source, body, slot)
    if node.name in ("optMap", "optFlatMap"):
        return evaluate_opt_map
    return _compile_comprehension(node.name, _compile_loop(node, operands, slot), body)


def _compile_bind(source: Closure, body: Closure, slot: int) -> Closure:
    def bind_variable(run: CelRun) -> Value:
        try:
            run.variables[slot] = source(run)
        except SelectorRuntimeError as error:
            run.variables[slot] = error  # It is raised where the variable is read.
        return body(run)

    return bind_variable


def compile_variable_read(slot: int) -> Closure:
    def read_variable(run: CelRun) -> Value:
        value = run.variables[slot]
        if type(value) is SelectorRuntimeError:
            raise value.with_traceback(None)
        return value

    return read_variable


def _compile_loop(node: Expr, operands: Sequence[Closure], slot: int) -> _Iterations:
    """Compile the loop of a macro.

    It sets the variables for each item that passes the filter, and yields the first variable.
    """
    source, *filters, _ = operands
    steps = sum(1 for operand in node.operands[1:] for _ in operand.walk())

    def iterate_items(run: CelRun) -> Iterator[Value]:
        items = source(run)
        if not isinstance(items, list | dict):
            raise SelectorRuntimeError(f"got '{type_name(items)}', expected iterable type")
        run.spend_steps(len(items))
        for key, value in sorted_entries(items) if isinstance(items, dict) else enumerate(items):
            run.spend_steps(steps)
            first = value if isinstance(items, list) and len(node.variables) == 1 else key
            run.variables[slot], run.variables[slot + 1] = first, value
            if not filters or _require_bool(filters[0](run)):
                yield first

    return iterate_items


def _compile_comprehension(name: str, turns: _Iterations, body: Closure) -> Closure:
    match name:
        case "all" | "exists":
            return lambda run: _evaluate_and_or(name == "exists", (body for _ in turns(run)), run)
        case "exists_one" | "existsOne":
            return lambda run: sum(_require_bool(body(run)) for _ in turns(run)) == 1
        case "filter":
            return lambda run: [item for item in turns(run) if _require_bool(body(run))]
        case "sortBy":
            return lambda run: sort_values_by_key(
                [(run.spend_steps_for_size(body(run)), item) for item in turns(run)]
            )
        case "transformMap":
            return lambda run: {
                checked_map_key(key): run.spend_steps_for_size(body(run)) for key in turns(run)
            }
        case "transformMapEntry":
            return lambda run: _merge_maps(run.spend_steps_for_size(body(run)) for _ in turns(run))
        case _:
            return lambda run: [run.spend_steps_for_size(body(run)) for _ in turns(run)]


def _merge_maps(maps: Iterable[Value]) -> Value:
    merged: dict[Hashable, Value] = {}
    for each in maps:
        if not isinstance(each, dict):
            raise SelectorRuntimeError(NO_OVERLOAD)
        for key, value in sorted_entries(each):
            if checked_map_key(key) in merged:
                raise SelectorRuntimeError(f"insert failed: key {key} already exists")
            merged[checked_map_key(key)] = value
    return merged
