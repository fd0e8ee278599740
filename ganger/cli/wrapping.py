"""Wrapping a text with rich, so that what belongs together stays on one line."""

import re
from functools import cache
from typing import Final

from rich.text import Text
lazy from rich.console import Console

from ganger.tables.unsafe_characters import replace_unsafe_characters

_COMMAND: Final = re.compile(r"`((?:kubectl|ganger) [^`]*)`[.,;]?")
_UNBREAKABLE: Final = re.compile(rf"{_COMMAND.pattern}|\(not (?:tested|enough)")
"""Text that is never broken: a command, or `(not tested`, whose second half would mean the opposite."""
_NO_BREAK_PLACEHOLDER: Final = "\ue000"
"""Stands for a space at which no line may end. Unicode leaves this character to private use."""


def wrap_text(text: Text, width: int, hang: int = 0) -> list[Text]:
    """Return `text` in lines of `width` columns; all but the first have `hang` columns less.

    A command in backticks stays whole. If it needs more than a line, it gets one of its own.
    """
    if text.cell_len <= width and "\t" not in text.plain:
        return [text]
    for command in _COMMAND.finditer(text.plain):
        if len(command[0]) > width - hang:
            before, _, own, _, after = text.divide([command.start(), *command.span(1), command.end()])
            before.rstrip()
            lines = [*wrap_text(before, width, hang), own, *wrap_text(after[1:], width - hang)]
            return [line for line in lines if line.plain.strip()]
    glued = text.copy()
    glued.plain = _UNBREAKABLE.sub(
        lambda found: found[0].replace(" ", _NO_BREAK_PLACEHOLDER), replace_unsafe_characters(text.plain)
    )
    glued.expand_tabs()
    first, *further = glued.wrap(_wrapping_console(), width)
    if hang and further:
        further = list(glued[len(first) :].wrap(_wrapping_console(), width - hang))
    lines = [first, *(line[len(line) - len(line.plain.lstrip()) :] for line in further if line.plain.strip())]
    for line in lines:
        line.plain = line.plain.replace(_NO_BREAK_PLACEHOLDER, " ").rstrip()
    return lines


@cache
def _wrapping_console() -> Console:
    """Return a dummy console, which rich requires for wrapping text. Nothing is printed to it."""
    return Console(width=1, height=1)
