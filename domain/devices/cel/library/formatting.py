"""`format` and `strings.quote`. Source: cel-go, ext.Strings version 2."""

import re

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.lexer import CONTROL_ESCAPES
from ganger.domain.devices.cel.library.conversions import to_string
from ganger.domain.devices.cel.library.overloads import Signatures
from ganger.domain.devices.cel.values import TypeValue, Value, sorted_entries, type_name

_CLAUSE = re.compile(r"%(?:\.([0-9]{1,2}))?(.?)", re.DOTALL)
_ESCAPES = {ord(plain): f"\\{code}" for code, plain in (CONTROL_ESCAPES | {'"': '"', "\\": "\\"}).items()}


def quote(text: str) -> str:
    return f'"{text.translate(_ESCAPES)}"'


def count_placeholders(template: str) -> int:
    return sum(clause[0] != "%%" for clause in _CLAUSE.finditer(template))


def _fill_format_template(template: str, arguments: list[Value]) -> str:
    places = iter(range(len(arguments)))

    def fill_placeholder(clause: re.Match[str]) -> str:
        if clause[0] == "%%":
            return "%"
        if (place := next(places, None)) is None:
            raise SelectorRuntimeError(f"index {len(arguments)} out of range")
        return _format_placeholder(clause[2], int(clause[1] or 6), arguments[place])

    return _CLAUSE.sub(fill_placeholder, template)


def _format_placeholder(verb: str, precision: int, value: Value) -> str:
    match verb, type_name(value):
        case "s", "list" | "map" | "null_type" | "type":
            return _format_literal(value)
        case "s", "string" | "bytes" | "bool" | "int" | "uint" | "double" | "google.protobuf.Duration":
            return to_string(value)
        case ("d" | "b" | "o" | "x" | "X", "int" | "uint") | ("b", "bool"):
            return format(value, verb)
        case "x" | "X", "string" | "bytes":
            octets = value.encode(errors="replace") if isinstance(value, str) else value
            return "".join(format(octet, f"02{verb}") for octet in octets)
        case "f", "double":
            return f"{value:,.{precision}f}"
        case _, name:
            raise SelectorRuntimeError(
                f"error during formatting: %{verb} cannot format a value of type {name}"
            )


def _format_literal(value: Value) -> str:
    match value:
        case None:
            return "null"
        case TypeValue(name=name):
            return name
        case str():
            return quote(value)
        case float():
            return f"{value:.6f}"
        case list():
            return f"[{', '.join(map(_format_literal, value))}]"
        case dict():
            return (
                "{"
                + ", ".join(
                    f"{_format_literal(key)}:{_format_literal(item)}" for key, item in sorted_entries(value)
                )
                + "}"
            )
        case _:
            return _format_placeholder("s", 0, value)


SIGNATURES: Signatures = {
    ".format string list:dyn -> string": _fill_format_template,
    "strings.quote string -> string": quote,
}
