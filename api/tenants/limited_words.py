"""A set of words whose memory follows the number of events, not their size."""

from collections.abc import Iterable
from typing import Final

WORDS_AT_ONCE: Final = 50_000
WORDS_AN_EVENT: Final = 32
"""The new words that a set takes: at once, and with each event after that."""

_LONGEST_WORD: Final = 253
"""The longest name in Kubernetes. Longer words count as equal if they begin alike."""


class LimitedWords:
    """Words, each with the position at which it was last seen. Threads may read while one writes.

    Words over the limit are dropped. Show a word only if the set `has` it, and hide one if it `may_have` it.
    """

    def __init__(self) -> None:
        self._seen: dict[str, int] = {}
        self._room = WORDS_AT_ONCE
        self._dropped_at: int | None = None

    def add(self, words: Iterable[str], position: int) -> None:
        """Take the words of one event, the first ones first."""
        self._room = min(self._room + WORDS_AN_EVENT, WORDS_AT_ONCE)
        for word in (each[:_LONGEST_WORD] for each in words):
            is_new = word not in self._seen
            if is_new and not self._room:
                self._dropped_at = position
            else:
                self._room -= is_new
                self._seen[word] = position

    def has(self, word: str) -> bool:
        return word[:_LONGEST_WORD] in self._seen

    def may_have(self, word: str) -> bool:
        return self._dropped_at is not None or self.has(word)

    def forget_before(self, position: int) -> None:
        self._seen = {word: last for word, last in self._seen.items() if last >= position}
        if self._dropped_at is not None and self._dropped_at < position:
            self._dropped_at = None
