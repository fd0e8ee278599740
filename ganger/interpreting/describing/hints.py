"""The parts of sentences that name a command or a flag. The web page has its own words for them."""

import enum
from collections.abc import Mapping
from typing import Final


class Hint(enum.Enum):
    """Each value has the words for a terminal, which programs get too."""

    LIST_WAITING_JOBS = "run `ganger why -A --at TIME`"
    LIST_CHANGES = "`ganger changes --all` lists the changes"
    LIST_NOTES = "`ganger changes --all` lists"
    SET_END = "set --until"


type HintWords = Mapping[Hint, str]
type Note = tuple[str | Hint, ...]
"""A sentence whose hints are worded when its reader is known."""

FLAGS: Final[HintWords] = {hint: hint.value for hint in Hint}


def word_note(note: Note, hints: HintWords) -> str:
    return "".join(hints[part] if isinstance(part, Hint) else part for part in note)
