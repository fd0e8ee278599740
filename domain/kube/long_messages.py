"""Cuts the messages of other programs."""

from typing import Final

LONGEST_TEXT: Final = 2048
"""The most that a log keeps of a message, and that an answer has of it."""

_GAP: Final = " … "


def cut_message(message: str, most: int) -> str:
    """`message` in `most` characters: its beginning, and its innermost error.

    Go programs wrap an error as `outer: inner`, so the cause is at the end.
    """
    if len(message) <= most:
        return message
    end = message[-(most // 2) :]
    inner = end.partition(": ")[2]
    end = inner if len(inner) * 2 > len(end) else end
    return message[: most - len(end) - len(_GAP)] + _GAP + end
