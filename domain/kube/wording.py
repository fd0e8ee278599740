"""Parts of sentences: Pods, counts, long lists of node names, and the cut messages of other programs."""

import re
from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol
lazy from difflib import get_close_matches

HIDDEN = "(hidden)"
"""Replaces a text which the user may not see. No object can have this name."""

_SHOWN = 3

LONGEST_TEXT: Final = 2048
"""The most characters of a message that a log stores, and that an answer has."""

_GAP: Final = " … "
_NO_ERROR: Final = re.compile(r'\s+(?:at |File "|\.\.\. \d+ more)|.{0,40} (?:DEBUG|INFO|WARN) ')
"""A line of a stack trace, or one of a log that reports no error."""

_NUMBERED = re.compile(r"(.*?)(\d+)(\D*)", re.DOTALL)


class HasName(Protocol):
    @property
    def name(self) -> str:
        """The object's name, without its namespace."""


def format_pod_names(pods: Iterable[HasName]) -> str:
    """Format Pods for a message: `Pod a`, or `4 Pods (a, b, c and 1 more)`."""
    names = [pod.name for pod in pods]
    return f"Pod {names[0]}" if len(names) == 1 else f"{len(names)} Pods ({first_few(names)})"


def first_few(names: Iterable[str], most: int = _SHOWN) -> str:
    """Join the first few of `names`, and add how many more there are: `a, b, c and 2 more`."""
    every = list(names)
    shown = ", ".join(every[:most])
    return f"{shown} and {len(every) - most} more" if len(every) > most else shown


def format_positions(
    positions: Sequence[int], show: Callable[[int], str] = str, *, every: bool = False
) -> str:
    """Name events of the log: `position 7`, `positions 3, 4, 5 and 2 more`. A page can link these words."""
    listed = ", ".join(map(show, positions)) if every else first_few(map(show, positions))
    return f"{by_count(len(positions), 'position', 'positions')} {listed}"


def nearest_name(name: str, names: Iterable[str]) -> str | None:
    """Return the name of which `name` is most likely a misspelling or a part; None if no name is near."""
    typed = name.lower()
    candidates = sorted(names)
    similar = get_close_matches(typed, candidates, 1)
    longer = [each for each in candidates if typed in each]
    return min(similar or longer, key=len, default=None)


def guessed_gpu_shares_note(resources: Iterable[str]) -> str:
    """Return a warning that the GPU counts for these resources are guesses; empty if there are none."""
    if not (names := first_few(sorted(set(resources)))):
        return ""
    return f"ganger cannot tell what share of a card is behind {names}, so some numbers of GPUs are guesses."


def count_noun(count: int, what: str) -> str:
    """Return `count` with the noun in singular or plural: `1 Pod`, `3 Pods`."""
    return f"{count} {by_count(count, what, plural(what))}"


def ordinal(number: int) -> str:
    suffix = {1: "st", 2: "nd", 3: "rd"}.get(0 if number % 100 in (11, 12, 13) else number % 10, "th")
    return f"{number}{suffix}"


def format_gpus(cards: float) -> str:
    """Format a number of GPUs: `8`, `0.14`. A very small part has more decimals, so that it is not 0."""
    return f"{cards:.{6 if 0 < cards < 0.005 else 2}f}".rstrip("0").rstrip(".")


def gpu_noun(cards: float) -> str:
    return "GPU" if format_gpus(cards) == "1" else "GPUs"


def its_pods_clause(count: int, total: int, noun: str = "Pod") -> str:
    """Return a phrase for some of a job's Pods: `2 of its 4 Pods`, `its 4 Pods` or `its Pod`."""
    if count < total:
        return f"{count} of its {total} {noun}s"
    return by_count(count, f"its {noun}", f"its {count} {noun}s")


def plural(noun: str) -> str:
    """Return the English plural of `noun`: `DeviceClasses`, `CSIStorageCapacities`, `Endpoints`."""
    if noun.endswith(("ss", "us", "x", "ch")):
        return f"{noun}es"
    if noun.endswith("s"):
        return noun
    return f"{noun[:-1]}ies" if noun.endswith("y") and noun[-2:-1] not in "aeiou" else f"{noun}s"


def by_count(count: int, one: str, many: str) -> str:
    """Return the singular form `one` if `count` is 1, else the plural form `many`."""
    return one if count == 1 else many


def shorten_message(message: str, most: int) -> str:
    """Shorten an error message to a maximum length, preserving its beginning and its innermost error.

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


def compress_names(names: Iterable[str]) -> tuple[str, ...]:
    """Collapse consecutively numbered names into ranges, such as `gpu-[000-005]` or `n[8-10].east`."""
    runs: list[_NumberedNameRange] = []
    for name in names:
        if not runs or not runs[-1].try_extend(name):
            runs.append(_NumberedNameRange(name))
    return tuple(run.text for run in runs)


class _NumberedNameRange:
    """Names that differ only in their last number, which counts up."""

    def __init__(self, first: str) -> None:
        self._first = self._last = first

    def try_extend(self, name: str) -> bool:
        """Add `name` and return True if it is the next name of the range."""
        last = _NUMBERED.fullmatch(self._last)
        follows = last is not None and name == _increment_name(last)
        if follows:
            self._last = name
        return follows

    @property
    def text(self) -> str:
        if self._first == self._last:
            return self._first
        first, last = _NUMBERED.fullmatch(self._first), _NUMBERED.fullmatch(self._last)
        assert first is not None
        assert last is not None
        return f"{first[1]}[{first[2]}-{last[2]}]{first[3]}"


def _increment_name(name: re.Match[str]) -> str:
    return f"{name[1]}{str(int(name[2]) + 1).zfill(len(name[2]))}{name[3]}"
