"""Characters with which a text from a cluster could control a terminal, or turn the text around it.

Every command imports this module when it starts, so it needs the standard library only.
"""

import re
from typing import Final

UNSAFE: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]")
"""Control characters but tab and line feed, Unicode's own line breaks, and the controls of direction."""


def replace_unsafe_characters(text: str) -> str:
    """Replace each control or bidi character by one visible symbol, so the text's length is unchanged."""
    return UNSAFE.sub(lambda found: _visible_symbol_for_control_char(ord(found[0])), text)


def escape_to_one_line(text: str) -> str:
    return replace_unsafe_characters(text).replace("\n", "\u240a")


def _visible_symbol_for_control_char(code: int) -> str:
    return chr(0x2400 + code) if code < 0x20 else "\u2421" if code == 0x7F else "\ufffd"


def escape_unsafe_characters(text: str) -> str:
    """Escape control and bidi characters in JSON or YAML. They must be inside double-quoted strings."""
    return UNSAFE.sub(lambda found: f"\\u{ord(found[0]):04x}", text)
