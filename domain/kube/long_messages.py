"""Cuts the messages of other programs."""

import re
from typing import Final

LONGEST_TEXT: Final = 2048
"""The most that a log keeps of a message, and that an answer has of it."""

_GAP: Final = " … "
_NO_ERROR: Final = re.compile(r'\s+(?:at |File "|\.\.\. \d+ more)|.{0,40} (?:DEBUG|INFO|WARN) ')
"""A line of a stack trace, or one of a log that tells of no error."""


def cut_message(message: str, most: int) -> str:
    """`message` in `most` characters: its beginning, and its innermost error.

    Go programs wrap an error as `outer: inner`, so the cause is at the end. Others add a stack trace.
    """
    if len(message) > most:
        first, *further = message.split("\n")
        message = "\n".join((first, *(line for line in further if not _NO_ERROR.match(line))))
    if len(message) <= most:
        return message
    end = message[-(most // 2) :]
    inner = end.partition(": ")[2]
    end = inner if len(inner) * 2 > len(end) else end
    return message[: most - len(end) - len(_GAP)] + _GAP + end
