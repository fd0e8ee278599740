"""The tokens of an expression. Source: the CEL language definition, Syntax."""

import math
import re
import sys
from typing import NamedTuple

from ganger.domain.devices.cel.errors import compilation_error
from ganger.domain.devices.cel.values import INT_RANGE, UInt, Value

END = "<EOF>"
_ESCAPE = r"""\\(?:[abfnrtv"'\\?`]|[0-3][0-7]{2}|[xX][0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8})"""
_TOKEN = re.compile(
    rf"""(?P<space>[ \t\r\n\f]+|//[^\n]*)
    |(?P<double>\d*\.\d+(?:[eE][+-]?\d+)?|\d+[eE][+-]?\d+)
    |(?P<uint>(?:0x[0-9a-fA-F]+|\d+)[uU])
    |(?P<int>0x[0-9a-fA-F]+|\d+)
    |(?P<string>[bB]?(?:
        [rR](?:"{{3}}.*?"{{3}}|'{{3}}.*?'{{3}}|"[^"\r\n]*"|'[^'\r\n]*')
        |(?P<triple>"{{3}}|'{{3}})(?:{_ESCAPE}|[^\\])*?(?P=triple)
        |(?P<quote>["'])(?:{_ESCAPE}|[^\\\r\n])*?(?P=quote)))
    |(?P<sign>&&|\|\||[=!<>]=|[-+*/%!<>?:.,()\[\]{{}}]|in\b)
    |(?P<word>(?:true|false|null)\b)
    |(?P<name>[A-Za-z_]\w*)""",
    re.VERBOSE | re.ASCII | re.DOTALL,
)
_WORDS = {"true": True, "false": False, "null": None}
CONTROL_ESCAPES = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))


class CelToken(NamedTuple):
    """A token of a CEL expression. `kind` is its category, such as `int`, `string` or `name`."""

    kind: str
    text: str
    start: int


def tokenize(text: str) -> list[CelToken]:
    """Split an expression into tokens, followed by END. Raises SelectorCompileError."""
    tokens, at = [], 0
    while at < len(text):
        found = _TOKEN.match(text, at)
        if found is None:
            unread = text[at : at + _bad_token_length(text[at:])].replace("\n", "\\n")
            raise compilation_error(text, (at, f"Syntax error: token recognition error at: '{unread}'"))
        if found.lastgroup != "space":
            tokens.append(CelToken(str(found.lastgroup), found[0], at))
        at = found.end()
    return [*tokens, CelToken("sign", END, at)]


def _bad_token_length(rest: str) -> int:
    """Return the length of the invalid token that starts the text, including the offending character."""
    begun = re.match(rf"""[=&|]|["'](?:{_ESCAPE}|[^\\\n])*\\?""", rest)
    return begun.end() + 1 if begun else 1


def literal_value(token: CelToken, sign: int) -> Value:
    """The value of a literal; a number is multiplied by `sign`. Raises ValueError if it is out of range."""
    if token.kind == "word":
        return _WORDS[token.text]
    if token.kind == "string":
        return _unquote(token.text)
    if token.kind == "double":
        if math.isinf(float(token.text)):
            raise ValueError(token.text)
        return sign * float(token.text)
    number = sign * int(token.text.rstrip("uU"), 16 if "x" in token.text else 10)
    if number not in (INT_RANGE if token.kind == "int" else range(2**64)):
        raise ValueError(token.text)
    return number if token.kind == "int" else UInt(number)


def _unquote(text: str) -> str | bytes:
    quoted = text.lstrip("bBrR")
    prefix = text[: -len(quoted)].lower()
    width = 3 if quoted.startswith(quoted[0] * 3) else 1
    body = re.sub("\r\n?", "\n", quoted[width:-width])
    if "b" in prefix:
        body = body.encode().decode("latin-1")  # One character for each byte.
    if "r" not in prefix:
        body = re.sub(_ESCAPE, _unescape, body)
    return body.encode("latin-1") if "b" in prefix else body


def _unescape(found: re.Match[str]) -> str:
    code = found[0][1:]
    if len(code) == 1:
        return CONTROL_ESCAPES.get(code, code)
    point = int(code, 8) if code[0].isdigit() else int(code[1:], 16)
    if point > sys.maxunicode or 0xD800 <= point <= 0xDFFF:
        raise ValueError(code)
    return chr(point)
