"""Strings and regular expressions. Source: cel-go, ext.Strings version 2; k8s.io/apiserver, cel/library."""

import operator
from itertools import islice
from string import ascii_lowercase, ascii_uppercase

from ganger.domain.devices.cel.errors import NO_OVERLOAD, SelectorRuntimeError
from ganger.domain.devices.cel.library.overloads import Metered, Signatures
from ganger.domain.devices.cel.regex import find_all, matches
from ganger.domain.devices.cel.values import CHARACTERS_PER_STEP, CelRun, Value

_LOWER = str.maketrans(ascii_uppercase, ascii_lowercase)
_UPPER = str.maketrans(ascii_lowercase, ascii_uppercase)
_SPACES = "\t\n\v\f\r \x85\xa0\u1680\u2028\u2029\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B)))


def _checked_index(text: str, at: int) -> int:
    if not 0 <= at <= len(text):
        raise SelectorRuntimeError(f"index out of range: {at}")
    return at


def _substring(text: str, start: int, end: int) -> str:
    if start > end:
        raise SelectorRuntimeError(f"invalid substring range. start: {start}, end: {end}")
    return text[_checked_index(text, start) : _checked_index(text, end)]


def _index_of(text: str, part: str, start: int = 0) -> int:
    """Return the first index of `part` from `start` on, or -1. Only a negative `start` is an error."""
    start = min(start, len(text))
    return text.find(part, _checked_index(text, start))


def _last_index_of(run: CelRun, text: str, part: str, start: int | None = None) -> int:
    run.spend_steps(len(text) * len(part) // 1000)  # Python's search from the right can be quadratic.
    if start is None:
        return text.rfind(part)
    if start >= len(text):
        return -1 if part else len(text)
    return text.rfind(part, 0, _checked_index(text, start) + len(part))


def _replace(run: CelRun, text: str, old: str, new: str, count: int = -1) -> str:
    run.spend_steps(text.count(old) * len(new) // CHARACTERS_PER_STEP)
    return text.replace(old, new, count)


def _split(text: str, separator: str, count: int = -1) -> list[str]:
    if count == 0:
        return []
    if separator:
        return text.split(separator, max(count - 1, -1))
    return [*text[: count - 1], text[count - 1 :]] if 0 < count < len(text) else list(text)


def _join(run: CelRun, items: list[Value], separator: str = "") -> str:
    if not all(isinstance(item, str) for item in items):
        raise SelectorRuntimeError(NO_OVERLOAD)
    run.spend_steps(len(items) * len(separator) // CHARACTERS_PER_STEP)
    return separator.join(items)


def _find_all(run: CelRun, text: str, pattern: str, count: int = -1) -> list[str]:
    return list(islice(find_all(run, text, pattern), count if count >= 0 else None))


SIGNATURES: Signatures = {
    ".contains string string -> bool": operator.contains,
    ".startsWith string string -> bool": str.startswith,
    ".endsWith string string -> bool": str.endswith,
    ".lowerAscii string -> string": lambda text: text.lower() if text.isascii() else text.translate(_LOWER),
    ".upperAscii string -> string": lambda text: text.upper() if text.isascii() else text.translate(_UPPER),
    ".trim string -> string": lambda text: text.strip(_SPACES),
    ".charAt string int -> string": lambda text, at: text[_checked_index(text, at) : at + 1],
    ".substring string int -> string": lambda text, start: text[_checked_index(text, start) :],
    ".substring string int int -> string": _substring,
    ".indexOf string string -> int": _index_of,
    ".indexOf string string int -> int": _index_of,
    ".lastIndexOf string string -> int": Metered(_last_index_of),
    ".lastIndexOf string string int -> int": Metered(_last_index_of),
    ".replace string string string -> string": Metered(_replace),
    ".replace string string string int -> string": Metered(_replace),
    ".split string string -> list:string": _split,
    ".split string string int -> list:string": _split,
    ".join list:string -> string": Metered(_join),
    ".join list:string string -> string": Metered(_join),
    "matches|.matches string string -> bool": Metered(matches),
    ".find string string -> string": Metered(
        lambda run, text, pattern: next(find_all(run, text, pattern), "")
    ),
    ".findAll string string -> list:string": Metered(_find_all),
    ".findAll string string int -> list:string": Metered(_find_all),
}
