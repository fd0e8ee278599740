"""Makes an answer fit into so many bytes, and says in it what was left out."""

import json
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable
from typing import Any, Final, NamedTuple, TypeAlias

from ganger.tables.unsafe_characters import escaped

Answer: TypeAlias = dict[str, Any]
NextPage: TypeAlias = Callable[[list[Answer]], str]
"""The argument with which a tool goes on after these `items`; empty if no others follow."""

_FEW: Final = 3
_WHOLE_OR_NONE: Final = ("commands", "flavors", "counts")
"""A part of these would be wrong."""


class _InnerLimits(NamedTuple):
    """For each list within an entry, for each text, and for what is kept whole or not at all."""

    entries: int
    text_bytes: int
    whole_bytes: int


_STEPS: Final = (_InnerLimits(8, 1000, 1500), _InnerLimits(3, 400, 600), _InnerLimits(1, 120, 0))


def as_text(value: object) -> str:
    return escaped(json.dumps(value, ensure_ascii=False, separators=(",", ":")))


def fitted(answer: Answer, most_bytes: int, next_page: NextPage = lambda _: "") -> Answer:
    """`answer` with as many entries of each list as fit. The entries are cut further until a few do."""
    if _size(whole := _with_more(answer, Counter(), next_page)) <= most_bytes:
        return whole
    sizes = range(1, max(len(each) for each in (*answer.values(), [0]) if isinstance(each, list)) + 1)

    def shortened(entries: int, inner: _InnerLimits) -> Answer:
        cutter = _Cutter(inner)
        return _with_more(cutter.record(answer, entries), cutter.left_out, next_page)

    def most_entries(inner: _InnerLimits) -> int:
        return bisect_left(sizes, True, key=lambda entries: _size(shortened(entries, inner)) > most_bytes)

    inner = next((each for each in _STEPS if most_entries(each) >= min(len(sizes), _FEW)), _STEPS[-1])
    return shortened(max(most_entries(inner), 1), inner)


def _size(value: object) -> int:
    return len(as_text(value).encode())


def _with_more(answer: Answer, left_out: Counter[str], next_page: NextPage) -> Answer:
    sentences = []
    if left_out:
        parts = ", ".join(f"{count} {what}" for what, count in left_out.items())
        sentences.append(f"Left out: {parts}. A larger max_kb gives more.")
    if argument := next_page(answer.get("items", [])):
        sentences.append(f"For the next items, ask again with {argument}.")
    return {**answer, "more": " ".join(sentences)} if sentences else answer


class _Cutter:
    """Copies values within `limits`, and counts by field what is `left_out`."""

    def __init__(self, limits: _InnerLimits) -> None:
        self.left_out: Counter[str] = Counter()
        self._limits = limits

    def record(self, fields: Answer, entries: int) -> Answer:
        kept = {}
        for name, value in fields.items():
            if name not in _WHOLE_OR_NONE:
                kept[name] = self._value(name, value, entries)
            elif _size(value) <= self._limits.whole_bytes:
                kept[name] = value
            else:
                self.left_out[f"of `{name}`"] += len(value)
        return kept

    def _value(self, name: str, value: Any, entries: int) -> Any:
        if isinstance(value, dict):
            return self.record(value, self._limits.entries)
        if isinstance(value, list):
            if len(value) > entries and name != "items":  # those are on the next page
                self.left_out[f"of `{name}`"] += len(value) - entries
            return [self._value(name, each, self._limits.entries) for each in value[:entries]]
        if not isinstance(value, str) or (size := _size(value)) <= self._limits.text_bytes:
            return value
        length = len(value) * self._limits.text_bytes // size
        self.left_out[f"characters of `{name}`"] += len(value) - length
        return f"{value[:length]}…"
