"""The words that reveal nothing about a tenant. Any other word in free text may be a name."""

import re
from typing import Final

from ganger.domain.kube.kinds import find_kind
from ganger.interpreting.redaction.message_words import MESSAGE_WORDS

WORD: Final = re.compile(r"\w(?:[\w.-]*\w)?")
"""A name, a uid, or the value of a label."""

_FIGURE: Final = re.compile(r"[\d.-]+(?:T\d\d|Z|k|[KMGTPE]i?B?)?|(?:[\d.]+(?:ms|[hms]))+")
"""A number, a part of a time, a quantity or a duration."""

_AFTER_A_KIND: Final = re.compile(
    r"(?:pod|group|gang|job|task|workload|namespace|claim|set|deployment|queue)[ /]\Z", re.IGNORECASE
)
_REFUSED_VALUE: Final = 'Invalid value: "'
"""The API server quotes a field of the object that it refuses, also if that is a quantity."""


def may_be_name(found: re.Match[str]) -> bool:
    """Return whether a matched word may be an object name. Context counts: `17` may be one in `job 17`."""
    word, text, start, end = found[0], found.string, *found.span()
    if not is_common_word(word):
        return True
    before = text[max(start - 20, 0) : start]
    if before.endswith(_REFUSED_VALUE) and _FIGURE.fullmatch(word):
        return False
    if before[-1:] + text[end : end + 1] in ('""', "''", "<>"):
        return word == word.lower()
    return word[0].isdigit() and bool(_AFTER_A_KIND.search(before))


def is_common_word(word: str) -> bool:
    """Return whether a word is safe to show as general vocabulary, a number or a kind.

    A word with capital letters, such as `minCount`, is safe too: Kubernetes names are lowercase.
    """
    if word.lower() in MESSAGE_WORDS or _FIGURE.fullmatch(word):
        return True
    return word.isascii() and word.isalpha() and (not word.islower() or find_kind(word) is not None)
