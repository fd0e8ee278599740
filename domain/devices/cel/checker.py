"""The check of names, types and literals that the API server makes before it stores a selector."""

from collections.abc import Mapping, Sequence
from functools import reduce
from typing import assert_never

from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError, compilation_error
from ganger.domain.devices.cel.library.durations import parse_duration
from ganger.domain.devices.cel.library.formatting import count_placeholders
from ganger.domain.devices.cel.library.registry import OVERLOADS, resolve_overload
from ganger.domain.devices.cel.regex import parse_regex
from ganger.domain.devices.cel.static_types import (
    BOOL,
    DYN,
    FAULTY,
    INT,
    STRING,
    UNSET,
    CelType,
    common_type,
    parse_type,
)
from ganger.domain.devices.cel.syntax import Expr, ExprKind
from ganger.domain.devices.cel.values import type_name

type _Scope = Mapping[str, CelType]

_MAX_TYPE_SIZE = 32
_DEVICE = CelType("kubernetes.DRADevice")
_DEVICE_FIELDS = {
    "driver": STRING,
    "allowMultipleAllocations": BOOL,
    "attributes": parse_type("map:string:map:string:dyn"),
    "capacity": parse_type("map:string:map:string:quantity"),
}
_TYPES = "bool int uint double string bytes null_type list:dyn map:dyn:dyn optional:dyn type:dyn".split()
_GLOBALS = {"device": _DEVICE} | {each.name: CelType("type", (each,)) for each in map(parse_type, _TYPES)}
_LITERAL_READERS = {"duration": parse_duration, ".matches": parse_regex}


def check_types(text: str, tree: Expr) -> None:
    """Type-check a selector. Raises SelectorCompileError with all faults, or if it cannot give a bool."""
    checker = _TypeChecker()
    result = checker.type_of(tree, _GLOBALS)
    if faults := checker.faults or checker.literal_faults:
        raise compilation_error(text, *faults)
    if result not in (BOOL, DYN, UNSET):
        raise SelectorCompileError(f"must evaluate to bool or the unknown type, not {result}")
    try:
        for node in tree.walk():
            if node.kind is ExprKind.CALL:
                _precheck_casts_and_regexes(node)
    except SelectorRuntimeError as error:
        raise SelectorCompileError(f"program instantiation failed: {error}") from None


def _precheck_casts_and_regexes(call: Expr) -> None:
    """Evaluate a call's literal cast or regex at compile time, as Kubernetes does, to fail early."""
    match call.name, [operand.value for operand in call.operands]:
        case "matches" | ".find" | ".findAll", [_, str(pattern), *_]:
            parse_regex(pattern)
        case "bool" | "int" | "uint" | "double" | "string", [literal] if literal is not None:
            kind: type = type(literal)
            convert, _ = resolve_overload(call.name, kind)
            convert(literal)
        case _:
            return


class _TypeChecker:
    def __init__(self) -> None:
        self.faults: list[tuple[int, str]] = []
        self.literal_faults: list[tuple[int, str]] = []
        self._open_formats = 0

    def type_of(self, node: Expr, scope: _Scope) -> CelType:
        found = self._infer_type(node, scope)
        # Each macro of a chain can double the size of a type.
        return found if found.node_count <= _MAX_TYPE_SIZE else DYN

    def _infer_type(self, node: Expr, scope: _Scope) -> CelType:
        match node.kind:
            case ExprKind.LITERAL:
                return CelType(type_name(node.value))
            case ExprKind.NAME:
                return scope.get(node.name) or self._report_undeclared(node)
            case ExprKind.FIELD | ExprKind.HAS:
                field = self._field_type(node, self.type_of(node.operands[0], scope), node.name)
                return BOOL if node.kind is ExprKind.HAS else field
            case ExprKind.LIST:
                return CelType("list", (self._common_item_type(node.operands, scope),))
            case ExprKind.MAP:
                keys, values = node.operands[::2], node.operands[1::2]
                return CelType(
                    "map", (self._common_item_type(keys, scope), self._common_item_type(values, scope))
                )
            case ExprKind.IF_PRESENT:
                return self._overload_result_type(node, ".value", [self.type_of(node.operands[0], scope)])
            case ExprKind.CALL:
                return self._infer_call_type(node, scope)
            case ExprKind.MACRO:
                return self._infer_macro_type(node, scope)
            case unknown:
                assert_never(unknown)

    def _field_type(self, node: Expr, target: CelType, name: str) -> CelType:
        if target.name == "optional_type":
            return _optional_type(self._field_type(node, target.parameters[0], name))
        if target == _DEVICE:
            return _DEVICE_FIELDS.get(name) or self._report_error(node, f"undefined field '{name}'")
        if target.name == "map":
            return target.parameters[1]
        return (
            DYN
            if target.is_dynamic
            else self._report_error(node, f"type '{target}' does not support field selection")
        )

    def _common_item_type(self, nodes: Sequence[Expr], scope: _Scope) -> CelType:
        """Return the item type of a list or map literal. Mixed types are an error, except in `format`."""
        types = [self.type_of(node, scope) for node in nodes]
        for node, found in zip(nodes, types, strict=True):
            if not self._open_formats and not _is_same_type(types[0], found):
                self.literal_faults.append((node.at, f"expected type '{types[0]}' but found '{found}'"))
                break
        return reduce(lambda a, b: common_type(a, b) or DYN, types, UNSET)

    def _infer_call_type(self, node: Expr, scope: _Scope) -> CelType:
        self._open_formats += node.name == ".format"
        types = [self.type_of(operand, scope) for operand in node.operands]
        self._open_formats -= node.name == ".format"
        if node.name in ("_&&_", "_||_"):
            conditions = list(map(self._expect_bool, node.operands, types, strict=False))
            return FAULTY if FAULTY in conditions else BOOL
        if node.name == "_?._":
            field = self._field_type(node, types[0], node.operands[1].value)
            return field if types[0].name == "optional_type" else _optional_type(field)
        if node.name not in OVERLOADS:
            return self._report_undeclared(node)
        if node.name in _LITERAL_READERS and node.operands:
            self._check_duration_or_regex(node.name, node.operands[-1])
        if node.name == ".format" and len(node.operands) == 2:
            self._check_format_arguments(node, *node.operands)
        return self._overload_result_type(node, node.name, types)

    def _check_format_arguments(self, node: Expr, template: Expr, arguments: Expr) -> None:
        if not isinstance(template.value, str) or arguments.kind is not ExprKind.LIST:
            return
        expected, given = count_placeholders(template.value), len(arguments.operands)
        if given < expected:
            self.literal_faults.append((node.at, f"index {given} out of range"))
        elif given > expected:
            message = f"too many arguments supplied to string.format (expected {expected}, got {given})"
            self.literal_faults.append((node.at, message))

    def _check_duration_or_regex(self, function: str, argument: Expr) -> None:
        try:
            if isinstance(argument.value, str):
                _LITERAL_READERS[function](argument.value)
        except SelectorRuntimeError:
            self.literal_faults.append((argument.at, f"invalid {function.lstrip('.')} argument"))

    def _overload_result_type(self, node: Expr, name: str, types: Sequence[CelType]) -> CelType:
        results = [result for overload in OVERLOADS[name] if (result := overload.result_type_for(types))]
        if results:
            return results[0] if len(set(results)) == 1 else DYN
        shown = list(map(str, types))
        receiver = f"{shown.pop(0)}." if name.startswith(".") else ""
        applied = f"{receiver}({', '.join(shown)})"
        return self._report_error(
            node, f"found no matching overload for '{name.lstrip('.')}' applied to '{applied}'"
        )

    def _infer_macro_type(self, node: Expr, scope: _Scope) -> CelType:
        source = self.type_of(node.operands[0], scope)
        variables = self._macro_variable_types(node, source)
        inner = {**scope, **dict(zip(node.variables, variables, strict=True))}
        *filters, body = [self.type_of(operand, inner) for operand in node.operands[1:]]
        if filters:
            self._expect_bool(node.operands[1], filters[0])
        match node.name:
            case "bind":
                return body
            case "optMap":
                return _optional_type(body)
            case "optFlatMap":
                return _optional_type(self._overload_result_type(node, ".value", [body]))
            case "map" | "transformList":
                return CelType("list", (body,))
            case "transformMap":
                return CelType("map", (variables[0], body))
            case "transformMapEntry":
                return self._expect_type(node.operands[-1], body, parse_type("map:unset:unset"))
            case "sortBy":
                self._overload_result_type(node, ".sort", [CelType("list", (body,))])
                return self._expect_type(node.operands[0], source, parse_type("list:unset"))
            case _:
                self._expect_bool(node.operands[-1], body)
                return CelType("list", variables) if node.name == "filter" else BOOL

    def _macro_variable_types(self, node: Expr, source: CelType) -> tuple[CelType, ...]:
        count = len(node.variables)
        if node.name == "bind":
            return (source,)
        if node.name in ("optMap", "optFlatMap"):
            return (self._overload_result_type(node, ".value", [source]),)
        if source.name == "list":
            return (INT, *source.parameters)[-count:]
        if source.name == "map":
            return source.parameters[:count]
        if not source.is_dynamic:
            rule = "cannot be range of a comprehension (must be list, map, or dynamic)"
            self._report_error(node.operands[0], f"expression of type '{source}' {rule}")
        return (DYN,) * count

    def _expect_bool(self, node: Expr, actual: CelType) -> CelType:
        return self._expect_type(node, actual, BOOL)

    def _expect_type(self, node: Expr, actual: CelType, expected: CelType) -> CelType:
        return common_type(actual, expected) or self._report_error(
            node, f"expected type '{expected}' but found '{actual}'"
        )

    def _report_undeclared(self, node: Expr) -> CelType:
        return self._report_error(
            node, f"undeclared reference to '{node.name.lstrip('.')}' (in container '')"
        )

    def _report_error(self, node: Expr, message: str) -> CelType:
        self.faults.append((node.at, message))
        return FAULTY


def _optional_type(inner: CelType) -> CelType:
    return CelType("optional_type", (inner,))


def _is_same_type(a: CelType, b: CelType) -> bool:
    return UNSET in (a, b) or (
        a.name == b.name and all(map(_is_same_type, a.parameters, b.parameters, strict=False))
    )
