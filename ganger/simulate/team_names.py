"""The namespaces of the teams in a trace, whose names can be in any script."""

import hashlib
import re
import unicodedata
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Final

from ganger.interpreting.admission.names import dns_label_errors

_MAX_LENGTH: Final = 63
_DIGEST_LENGTH: Final = 8


@lru_cache(maxsize=1024)
def to_dns_label(text: str) -> str:
    """`text` as the name of a namespace: `ML_Speech.2` becomes `ml-speech-2`, and `Équipe` `equipe`.

    A name that Latin letters cannot spell ends in a digest, so that teams stay apart: `语音` becomes
    `team-` and 8 digits. The result is empty if `text` has only ASCII punctuation.
    """
    label = _latin_words(text)
    if not _needs_digest(text):
        return label[:_MAX_LENGTH].rstrip("-")
    spelling = " ".join(unicodedata.normalize("NFKC", text).casefold().split())
    digest = hashlib.sha256(spelling.encode()).hexdigest()[:_DIGEST_LENGTH]
    return f"{label[: _MAX_LENGTH - _DIGEST_LENGTH - 1].rstrip('-') or 'team'}-{digest}"


def namespace_of_team(team: str) -> str:
    return to_dns_label(team) if dns_label_errors(team) else team


def queue_of_team(team: str) -> str:
    """Return a name for a queue that a label can have. Names in ASCII keep their spelling."""
    return team if team.isascii() else to_dns_label(team)


def describe_namespaces(teams: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield notes on the pairs of a team and its namespace that users would not expect."""
    by_namespace: dict[str, set[str]] = {}
    for team, namespace in teams:
        by_namespace.setdefault(namespace, set()).add(team)
    for namespace, names in by_namespace.items():
        shown = ", ".join(map(repr, sorted(names)))
        if len(names) > 1:
            yield f"{shown} count as one namespace, {namespace}"
        elif _needs_digest(*names):
            yield f"{shown} becomes the namespace {namespace}"


def _latin_words(text: str) -> str:
    parts = unicodedata.normalize("NFD", text.lower())
    without_accents = "".join(each for each in parts if not unicodedata.combining(each))
    return "-".join(re.findall("[a-z0-9]+", without_accents))


def _needs_digest(text: str) -> bool:
    others = [each for each in text if not each.isascii()]
    has_other_script = any(
        each.isalnum() and not unicodedata.name(each, "").startswith("LATIN") for each in others
    )
    return has_other_script or bool(others and not _latin_words(text))
