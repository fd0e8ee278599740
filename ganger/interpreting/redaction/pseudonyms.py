"""Pseudonyms for names: stable, in the same order, and with the same structure.

A text is split at every character below `0` in code points, such as `-`, `.` and `/`, and each piece has its
pseudonym. So common prefixes remain, and any two texts, or keys of several texts, compare as before: the
pseudonyms of pieces have the order of the pieces, and a shorter text still comes before its continuation.
"""

import re
from bisect import bisect_left
from collections.abc import Iterable, Mapping

_PIECE = re.compile(r"[^\x00-/]+")
_PREFIX = "x"
"""Begins every pseudonym, since some names must begin with a letter."""


class Pseudonyms:
    """Replaces names with pseudonyms, piece by piece. A name is split at characters such as `-` and `.`."""

    def __init__(self, codes: Mapping[str, str]) -> None:
        self._codes = codes
        self._adopted: dict[str, str] = {}

    def add_overrides(self, pseudonyms: Iterable[tuple[str, str]]) -> None:
        """Register (text, pseudonym) pairs that take precedence over piece-by-piece replacement."""
        self._adopted.update(pseudonyms)

    def pseudonymize(self, text: str) -> str:
        """Return the pseudonym of `text`. Each of its pieces must have been assigned a pseudonym."""
        return self._adopted.get(text) or _PIECE.sub(lambda piece: self._codes[piece[0]], text)


class PieceCollector(Pseudonyms):
    """A dry run of `Pseudonyms`: returns each text unchanged, and records which pieces need a pseudonym."""

    def __init__(self) -> None:
        super().__init__({})
        self.pieces: dict[str, None] = {}

    def pseudonymize(self, text: str) -> str:
        self.pieces.update(dict.fromkeys(_PIECE.findall(text)))
        return text


def is_like_pseudonym(text: str) -> bool:
    """Whether `text` looks like a pseudonym, such as `x12-x7`. Only this shows that a State is redacted."""
    return all(re.fullmatch(rf"{_PREFIX}\d+", piece) for piece in _PIECE.findall(text))


def assign_pseudonyms(codes: Mapping[str, str], pieces: Iterable[str]) -> dict[str, str]:
    """Return the piece-to-pseudonym map extended by new `pieces`. Pseudonyms sort like their pieces.

    A pseudonym is `x` with decimal digits, compared like the digits of a fraction between 0 and 1. There is
    always a fraction between two others, so existing pseudonyms never change.
    """
    coded_pieces = sorted(codes)
    gaps: dict[int, list[str]] = {}
    for piece in sorted(set(pieces) - codes.keys()):
        gaps.setdefault(bisect_left(coded_pieces, piece), []).append(piece)
    extended = dict(codes)
    for gap, new in gaps.items():
        low = codes[coded_pieces[gap - 1]].removeprefix(_PREFIX) if gap else ""
        high = codes[coded_pieces[gap]].removeprefix(_PREFIX) if gap < len(coded_pieces) else None
        extended.update(zip(new, _pseudonyms_sorting_between(low, high, len(new)), strict=True))
    return extended


def _pseudonyms_sorting_between(low: str, high: str | None, count: int) -> list[str]:
    """Return `count` pseudonyms that sort between `low` and `high`, evenly spaced, as short as possible."""
    width = max(1, len(low), len(high or ""))
    while True:
        bottom = int(low.ljust(width, "0")) if low else 0
        top = 10**width if high is None else int(high.ljust(width, "0"))
        if top - bottom > count:
            places = (bottom + (top - bottom) * number // (count + 1) for number in range(1, count + 1))
            return [f"{_PREFIX}{place:0{width}}" for place in places]
        width += 1
