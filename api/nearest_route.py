"""Finds the route that an unknown path most likely means. It reads only the path, never a cluster."""

import re
from collections.abc import Sequence
from difflib import SequenceMatcher
from typing import Final

from fastapi.routing import iter_route_contexts
from starlette.routing import BaseRoute

API_ROOT: Final = "/ganger/v1"

_ANY_ROOT: Final = re.compile(r"^(/apis/[^/]+|/api|/ganger)?(/v\d\w*)?(?=/|$)")
_MIN_SIMILARITY: Final = 0.65
_MAX_PATH_LENGTH: Final = 600
"""A longer path has no valid names, and is slow to compare."""


def find_nearest_route(path: str, routes: Sequence[BaseRoute]) -> str | None:
    """Return the path of the nearest route, with the names of `path` in it; None if no route is near."""
    if len(path) > _MAX_PATH_LENGTH:
        return None
    templates = sorted({route.path for route in iter_route_contexts(routes) if route.path})
    own = [each for each in templates if each.startswith(API_ROOT)]
    below_root = API_ROOT + _ANY_ROOT.sub("", path)
    if path.startswith(("/api/", "/apis/")):  # a kind that is not served is no misspelling
        return None if below_root == API_ROOT else _correct_spelling(below_root, own, at_least=1)
    fixed = [each for each in templates if "{" not in each]
    return (
        _correct_spelling(path, [*own, *fixed])
        or _correct_spelling(below_root, own)
        or _template_with_word(path, own)
        or _correct_spelling(f"{path}/why", own)
    )


def _correct_spelling(path: str, templates: Sequence[str], at_least: float = _MIN_SIMILARITY) -> str | None:
    """Fill in the template whose fixed segments are all most like those of `path`."""
    typed = path.split("/")
    matches = []
    for template in templates:
        segments = template.split("/")
        if len(segments) != len(typed):
            continue
        pairs = list(zip(typed, segments, strict=True))
        similarities = [_similarity(word, segment) for word, segment in pairs if "{" not in segment]
        if min(similarities) >= at_least:
            filled = "/".join(word if "{" in segment else segment for word, segment in pairs)
            matches.append((sum(similarities), filled))
    return max(matches)[1] if matches else None


def _template_with_word(path: str, templates: Sequence[str]) -> str | None:
    """Return the longest template that ends with a segment of `path`, as for `/ganger/v1/history/x`."""
    words = set(_ANY_ROOT.sub("", path).split("/"))
    return max((each for each in templates if each.rpartition("/")[2] in words), key=len, default=None)


def _similarity(word: str, segment: str) -> float:
    return SequenceMatcher(None, word.lower(), segment).ratio()
