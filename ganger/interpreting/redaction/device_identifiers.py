"""The attributes that identify one device, such as `uuid`, and the selectors that read them.

Their values always get pseudonyms. A selector that compares one with a text keeps its meaning if that text
gets its pseudonym too. Any other computation would give another result, so it cannot be redacted.
"""

import re
from collections.abc import Callable
from typing import Final

from ganger.domain.errors import GangerError

_NAME: Final = r"(?i:\w*(?:uuid|guid|serial|serial_?number)|mac|mac_?address)"
_IDENTIFIER: Final = re.compile(_NAME)

_TEXT: Final = r"""(?:"[^"\\]*"|'[^'\\]*')"""
_PREFIX: Final = r"""(?:"[^"\\]*-"|'[^'\\]*-')"""
"""Pseudonyms keep only the prefixes that end between two parts of a name."""
_READ: Final = rf"""(?:\.\??{_NAME}\b(?!\s*\()|\[\??\s*["']{_NAME}["']\s*\])"""
_OWNER: Final = rf"\w+(?:\.\w+|\[{_TEXT}\])*?"
_END: Final = r"(?=\s*(?:$|[)&|?:,]))"

_USE: Final = re.compile(
    rf"""
      has\({_OWNER}{_READ}\)
    | {_READ}(?:\.orValue\((?:""|'')\))?
      (?P<after>\s*[=!]=\s*{_TEXT}{_END}
        | \s+in\s*\[\s*(?:{_TEXT}\s*(?:,\s*)?)*\]{_END}
        | \.startsWith\({_PREFIX}\))
    | (?:^|(?<=[(&|?:,]))(?P<before>\s*{_TEXT}\s*[=!]=\s*){_OWNER}{_READ}{_END}
    | (?P<other>{_READ})
    | {_TEXT}
    """,
    re.VERBOSE,
)
"""A use of an identifier. Other texts are matched too, so that nothing is found inside them."""


class UnredactableSelector(GangerError):
    """A device selector would select other devices if their identifiers were pseudonyms."""


def is_identifier_attribute(name: str) -> bool:
    return _IDENTIFIER.fullmatch(name.rpartition("/")[2]) is not None


def redact_selector(expression: str, pseudonym: Callable[[str], str]) -> str:
    """Replace the texts that a CEL expression compares with identifiers. Raises UnredactableSelector."""

    def redact_text(found: re.Match[str]) -> str:
        quote = found[0][0]
        return quote + pseudonym(found[0][1:-1]) + quote

    def redact_use(use: re.Match[str]) -> str:
        if use["other"]:
            raise UnredactableSelector(
                f"the device selector {expression!r} computes with an attribute that identifies a device, so"
                " it cannot be redacted: only ==, != and `in` with plain texts work with pseudonyms"
            )
        if use["before"]:
            return re.sub(_TEXT, redact_text, use["before"]) + use[0].removeprefix(use["before"])
        if use["after"]:
            return use[0].removesuffix(use["after"]) + re.sub(_TEXT, redact_text, use["after"])
        return use[0]

    return _USE.sub(redact_use, expression)
