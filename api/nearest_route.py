"""Finds the path that an unknown path most likely means.

The result has the names of the unknown path, and a route takes it. If no such path is known, there is none.
"""

import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from difflib import SequenceMatcher
from functools import cache
from typing import Final, NamedTuple

from ganger.api.kubernetes.resource import Resource
from ganger.domain.kube.kinds import KINDS, NAMESPACE, POD_GROUP, find_kind, is_word_for_gangs
from ganger.domain.kube.phrase import Ref
from ganger.history.lookup.made_by import is_workload_kind
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.selection import can_be_scheduled

API_ROOT: Final = "/ganger/v1"
UNKNOWN_NAMESPACE: Final = "{namespace}"

_PAGES_ROOT: Final = "/ui"
_ANY_ROOT: Final = re.compile(r"^(/apis/[^/]+|/api|/ganger|/ui)?(/v\d\w*)?(?=/|$)")
_POSITION: Final = "{position}"
_MIN_SIMILARITY: Final = 0.65
_MIN_SIMILARITY_OF_KIND: Final = 0.8
"""Higher than for other words, since the name of a namespace can stand in the same place."""
_MAX_PATH_LENGTH: Final = 600
"""A longer path has no valid names, and is slow to compare."""

_WORDS_OF_A_NAME: Final = (2, 4)
"""The lengths of `KIND/NAME` and `namespaces/NAMESPACE/KIND/NAME`."""
_OF_OBJECTS: Final = ("why", "history", "map", "whatif", "rejections")
"""The questions whose path begins with that of an object."""

QueryParameters = Mapping[str, Callable[[], Sequence[str]]]
"""By the path of each route, a function that lists its query parameters. To list all of them is slow."""
Locate = Callable[[str], Awaitable[Ref | None]]
"""Returns the object that a name such as `podgroups/train` means; None if that is not known."""


class Suggestion(NamedTuple):
    """A path, and the query parameter that names the object if the path does not."""

    path: str
    query: str = ""


class _Named(NamedTuple):
    """The words that name an object. Those that the path lacks are empty."""

    kind: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return "/".join(filter(None, self))


async def find_nearest_path(
    path: str, routes: QueryParameters, locate: Locate, namespace: str = ""
) -> Suggestion | None:
    """Return what `path` most likely means; None if nothing is near. `namespace` is that of the query."""
    if len(path) > _MAX_PATH_LENGTH:
        return None
    fixed = sorted(each for each in routes if "{" not in each.replace(_POSITION, ""))
    if is_word_for_gangs(path.removeprefix("/")):
        return Suggestion(Resource(POD_GROUP, POD_GROUP.version).everywhere)
    path = _with_root_corrected(path)
    below_root = _ANY_ROOT.sub("", path)
    corrected = _correct_spelling(API_ROOT + below_root, fixed, at_least=1) if below_root else None
    if path.startswith(f"{_PAGES_ROOT}/"):
        corrected = _correct_spelling(path, fixed) or corrected
    # A kind that is not served is no misspelling.
    if corrected is None and not _is_of_kubernetes(path):
        corrected = _correct_spelling(path, fixed) or _correct_spelling(API_ROOT + below_root, fixed)
    if corrected is not None:
        return Suggestion(corrected)
    words = [word for word in below_root.split("/") if word]
    return await _suggest_for_object(path, words, routes, locate, namespace) if words else None


def form_of_bare_question(path: str) -> str | None:
    """Return the template of the route if `path` is a question about an object, without the object."""
    question = _ANY_ROOT.sub("", path).removeprefix("/")
    own = f"{API_ROOT}/namespaces/{UNKNOWN_NAMESPACE}/{{kind}}/{{name}}"
    return f"{own}/{question}" if question in _OF_OBJECTS else None


def _with_root_corrected(path: str) -> str:
    first, slash, rest = path.removeprefix("/").partition("/")
    is_root = _similarity(first, "ganger") >= _MIN_SIMILARITY_OF_KIND
    return f"/ganger{slash}{rest}" if is_root else path


def _is_of_kubernetes(path: str) -> bool:
    return path.startswith(("/api/", "/apis/"))


def _correct_spelling(path: str, templates: Sequence[str], at_least: float = _MIN_SIMILARITY) -> str | None:
    """Fill in the template whose segments are all most like those of `path`."""
    typed = path.split("/")
    matches = []
    similarity = cache(_similarity)  # most templates begin with the same segments
    for template in templates:
        segments = template.split("/")
        if len(segments) != len(typed):
            continue
        pairs = list(zip(typed, segments, strict=True))
        similarities = [similarity(word, segment) for word, segment in pairs]
        if min(similarities) >= at_least:
            filled = "/".join(word if segment == _POSITION else segment for word, segment in pairs)
            matches.append((sum(similarities), filled))
    return max(matches)[1] if matches else None


def _similarity(word: str, segment: str) -> float:
    if segment == _POSITION:
        return word.isdecimal()
    return SequenceMatcher(None, word.lower(), segment).ratio()


def _nearest_word(word: str, known: Iterable[str], at_least: float = _MIN_SIMILARITY) -> str:
    """Return the known word that is most like `word`; empty if none is near."""
    similarity, nearest = max((_similarity(word, each), each) for each in known)
    return nearest if similarity >= at_least else ""


async def _suggest_for_object(
    path: str, words: list[str], routes: QueryParameters, locate: Locate, namespace: str
) -> Suggestion | None:
    """Read `words` as the name of an object, with or without a question about it."""
    question, rest = _split_question(words, routes)
    is_of_gang = len(words) in _WORDS_OF_A_NAME and is_word_for_gangs(words[-2])
    # Kubernetes has such paths, with other meanings.
    if _is_of_kubernetes(path) and question in ("", "log") and not is_of_gang:
        return None
    given = _parse_name(rest)
    if given is None:
        return None
    is_whole_name = bool(given.kind) and len(rest) in _WORDS_OF_A_NAME
    if not (question or is_whole_name):
        return None
    is_namespace = find_kind(given.kind) is NAMESPACE
    route = f"{API_ROOT}/{question}"
    if is_namespace and route in routes and "namespace" in routes[route]():
        return Suggestion(route, f"namespace={given.name}")
    named = await _complete(given._replace(namespace=given.namespace or namespace), locate)
    if named is None:
        return None
    if question and question not in _OF_OBJECTS:
        return _suggest_filter(named, question, routes)
    return _suggest_path_of_object(path, named, question)


def _split_question(words: list[str], routes: QueryParameters) -> tuple[str, list[str]]:
    """Return the question at either end of `words`, or an empty one, and the other words."""
    own = (each.removeprefix(f"{API_ROOT}/") for each in routes if each.startswith(f"{API_ROOT}/"))
    questions = {*_OF_OBJECTS, *(each for each in own if "/" not in each)}
    if words[0] in questions:
        return words[0], words[1:]
    is_whole_name = len(words) in _WORDS_OF_A_NAME and _is_known_kind(words[-2])
    question = _nearest_word(words[-1], questions, 1 if is_whole_name else _MIN_SIMILARITY)
    return (question, words[:-1]) if question else ("", words)


def _parse_name(words: list[str]) -> _Named | None:
    match words:
        case [first, namespace, kind, name] if _is_word_for_namespaces(first):
            return _Named(_correct_kind(kind) or kind, namespace, name)
        case [first, namespace, name] if find_kind(first) is NAMESPACE:
            return _Named("", namespace, name)
        case [kind, namespace, name] if _correct_kind(kind):
            return _Named(_correct_kind(kind), namespace, name)
        case [namespace, kind, name] if _correct_kind(kind):
            return _Named(_correct_kind(kind), namespace, name)
        case [kind, name] if _correct_kind(kind):
            return _Named(_correct_kind(kind), "", name)
        case [namespace, name]:
            return _Named("", namespace, name)
        case [name]:
            return _Named("", "", name)
        case _:
            return None


def _is_word_for_namespaces(word: str) -> bool:
    return find_kind(word) is NAMESPACE or bool(_nearest_word(word, [NAMESPACE.plural]))


def _is_known_kind(word: str) -> bool:
    return find_kind(word) is not None or find_recorded_kind(word) is not None or is_workload_kind(word)


def _correct_kind(word: str) -> str:
    """Return `word` if it is a kind, or else the kind that it misspells; empty if there is none."""
    if _is_known_kind(word):
        return word
    if is_word_for_gangs(word):
        return POD_GROUP.plural
    return _nearest_word(word, (kind.plural for kind in KINDS), _MIN_SIMILARITY_OF_KIND)


async def _complete(given: _Named, locate: Locate) -> _Named | None:
    """Give a name its kind, and a namespace if the kind has one. Returns None if the kind stays unknown."""
    kind = find_kind(given.kind) or find_recorded_kind(given.kind)
    if kind is not None and not kind.namespaced:
        return given._replace(namespace="")
    has_kind = _is_known_kind(given.kind)
    if has_kind and given.namespace:
        return given
    found = await locate(str(given))
    if found is None or found.name != given.name:  # a part of a name can match, too
        return given._replace(namespace=UNKNOWN_NAMESPACE) if has_kind else None
    stored = find_kind(found.kind)
    found_kind = found.kind.lower() if stored is None else stored.plural
    return _Named(given.kind or found_kind, found.namespace, found.name)


def _suggest_filter(named: _Named, question: str, routes: QueryParameters) -> Suggestion | None:
    """Return the route of a question about all jobs, narrowed to `named`, if it has such a filter."""
    route = f"{API_ROOT}/{question}"
    kind = find_kind(named.kind) or find_recorded_kind(named.kind)
    is_of_job = kind is None or kind.traits.belongs_to_job
    return Suggestion(route, f"object={named}") if is_of_job and "object" in routes[route]() else None


def _suggest_path_of_object(path: str, named: _Named, question: str) -> Suggestion | None:
    """Return the page of the object, the object itself or the question's route, as `path` suggests."""
    place = f"/namespaces/{named.namespace}" if named.namespace else ""
    own = f"{place}/{named.kind}/{named.name}"
    stored = find_kind(named.kind)
    if path.startswith(f"{_PAGES_ROOT}/"):
        return Suggestion(_PAGES_ROOT + own)
    if stored is not None and not question and not path.startswith("/ganger"):
        template = Resource(stored, stored.version).item
        return Suggestion(template.format(namespace=named.namespace, name=named.name))
    answered = _questions_about(named.kind)
    question = question or answered[0]
    return Suggestion(f"{API_ROOT}{own}/{question}") if question in answered else None


def _questions_about(kind: str) -> tuple[str, ...]:
    """Return the questions that have a route for an object of `kind`, the most common one first."""
    stored = find_kind(kind)
    rejections = ("rejections",) if can_be_scheduled(Ref(kind, "", "")) else ()
    if stored is not None and stored.namespaced:
        return ("why", "history", "map", "whatif", *rejections)
    return ("why", "history", *rejections) if find_recorded_kind(kind) is None else ("history",)
