"""Reads a count from a text that anyone can write, such as an annotation."""

import re
from typing import Final

_COUNT: Final = re.compile(r"0*([0-9]{1,18})")
"""So many digits fit into the 64 bits that Kubernetes has for a number. `int` raises for very many."""


def parse_count(text: str) -> int | None:
    """Return the number in a text of digits; None for any other text, and for a number that is too large."""
    found = _COUNT.fullmatch(text)
    return None if found is None else int(found[1])
