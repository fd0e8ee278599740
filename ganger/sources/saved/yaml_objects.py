"""The objects in one document of YAML, one after the other."""

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import chain, count, islice, pairwise
from typing import Any, Final

import msgspec
lazy import ryaml

from ganger.domain.errors import BadRequest
from ganger.interpreting.admission.documents import read_documents
from ganger.sources.saved.limits import ReadBudget
from ganger.sources.saved.mapped_text import Text
from ganger.sources.saved.objects import (
    LIST,
    SavedObject,
    check_object_size,
    parse_documents,
    type_meta_of_items,
)
from ganger.sources.saved.parts import TextPart

_ITEMS: Final = re.compile(rb"^items: *\r?\n( *)(?=- )", re.MULTILINE)
_END_OF_ITEMS: Final = re.compile(rb"\n[^\s#-]")


def objects_in_yaml(
    content: Text, part: TextPart, source: str, allowance: ReadBudget, implied: dict[str, Any]
) -> Iterator[SavedObject]:
    """Yield the objects in a YAML document. Each item of a list in block style is parsed alone."""
    if content.startswith(b"- ", part.start):
        first, last, dash = part.start, part.end, b"- "
    elif found := _ITEMS.search(content, part.start, part.end):
        after = _END_OF_ITEMS.search(content, found.end(), part.end)
        first, last, dash = found.start(1), part.end if after is None else after.start() + 1, found[1] + b"- "
    else:
        return _parse_whole_document(content, part, source)
    allowance.count_objects(content.count(b"\n" + dash, first, last) + 1)

    def parse_each_item() -> Iterator[SavedObject]:
        done = 0
        try:
            kind = (
                implied if first == part.start else _api_version_and_kind_of_items(content, part, first, last)
            )
            starts = re.compile(b"\n" + dash).finditer(content, first, last)
            for start, end in pairwise(chain([first], (each.start() + 1 for each in starts), [last])):
                check_object_size(end - start, source, part)
                text = b" " * len(dash) + content[start + len(dash) : end]
                if (quick := try_fast_yaml_parse(text)) is not None:
                    yield SavedObject(quick[0], kind, source, part, quick[1])
                    done += 1
                    continue
                for item in parse_documents(text, source, part):
                    yield SavedObject(item, kind, source, part)
                    done += 1
        except BadRequest:  # an alias of another item, or an error: the whole document shows which
            yield from islice(_parse_whole_document(content, part, source), done, None)

    return parse_each_item()


def _api_version_and_kind_of_items(content: Text, part: TextPart, first: int, last: int) -> dict[str, Any]:
    """Return the `apiVersion` and `kind` of a YAML List's items. Raises BadRequest if it is no List."""
    before = content[part.start : content.rfind(b"items:", part.start, first)]
    frames = [each.value for each in read_documents(before + b"items: 0\n" + content[last : part.end], "")]
    if not str(frames[0].get("kind")).endswith(LIST):
        raise BadRequest("kind: must be that of a list")
    return type_meta_of_items(frames[0].get("apiVersion"), frames[0]["kind"])


def _parse_whole_document(content: Text, part: TextPart, source: str) -> Iterator[SavedObject]:
    for value in parse_documents(content[part.start : part.end], source, part):
        if not (str(value.get("kind")).endswith(LIST) and value.get("items", ()) is None):
            yield SavedObject(value, {}, source, part)


# Reads an item of a list in YAML with ryaml, if that is sure to give what `read_documents` gives.
#
# ryaml is eight times as fast. But it has other rules for words such as `y` and `1e-07`, takes duplicate
# keys, and has no limits. So it gets only items in the plain block style that kubectl prints. Other fast
# parsers, such as rapidyaml, read more values differently from kubectl.


_MAX_BYTES: Final = 256 << 10
_MAX_CACHED_WORDS: Final = 100_000

_DOUBTFUL_TEXT: Final = re.compile(rb"\\(?:x|u00|U000000)3[aA]|\xc2\x85|\xe2\x80[\xa8\xa9]|\xef\xbb\xbf")
"""Escapes of a colon, which would spoil the count of keys, and what ends a word for YAML alone."""

_DEEP: Final = (b" " * 48, b"- - ", b"-  ", b"\t")
"""Nesting beyond the limit needs one of these."""

_DOUBTFUL_WORD: Final = re.compile(
    rb"""
    (?!(?:0|-?[1-9]\d{0,17}|-|\[\]|\{\}|&&)\Z)
    (?: [\[{&*!?%:].*                                       # flow style, anchors, tags, explicit keys
      | [-+.\d][-+.\d_]*(?:[eE][-+]?\d+)?:?                 # numbers, dates; addresses are excepted below
      | [-+]?0[box][\da-fA-F_]*:?
      | [-+]?\d[\d_]*(?::[\d_.]+)+:?                       # base sixty
      | \d{4}-\d\d?-\d\d?[Tt].*
      | [-+]?\.(?i:inf|nan):?
      | (?:[yYnN=]|<<):?
      | (?i:yes|no|true|false|on|off|null|~):
    )\Z""",
    re.VERBOSE,
)
_SURE_WORD: Final = re.compile(rb"\.:|\d+\.\d+\.[\d.]+")
"""A key of `managedFields`, an address or a version."""

_ANCHOR: Final = re.compile(rb"&(?<![^\s\[{,]&)[^\s&]")
_BLOCK_OF_TEXT: Final = re.compile(rb"\n( *)[\w./-]+: \|[-+]?(?:\n\1 .*)+")
_MAX_BRACKETS: Final = 90
_NULL_FIELD: Final = re.compile(rb',"\w+":null|(?<=\{)"\w+":null,?')

_ENV: Final = re.compile(rb"\n    [- ] env:(\n      - .*+(?>(?:\n      [- ] .*+)*))(?=\n *[\w-])")
"""The variables of a container, where kubectl prints them for a Pod in a list."""

_ENV_CACHE_SIZE: Final = 64
_MAX_ENV_BYTES: Final = 32 << 10
_MARK: Final = 738_190_264_551_000_000
"""This number and the next ones stand in for variables. The guards let no other spelling of them pass."""

_harmless: set[bytes] = set()
"""Words that were checked already. Most words of an item stand in earlier ones."""


def try_fast_yaml_parse(text: bytes) -> tuple[dict[str, Any], bytes | None] | None:
    """Parse a YAML object with ryaml; None if the result might differ from the standard parser's.

    Also returns the object as JSON without null fields, or None for that if the nulls cannot be cheaply
    removed.
    """
    if len(text) > _MAX_BYTES:
        return None
    try:
        value = _parse_pod_with_cached_env(text) or _load_with_ryaml_if_safe(text)
        encoded = msgspec.json.encode(value)
    except ValueError, TypeError:  # the other reader reports what is wrong, and where
        return None
    if not isinstance(value, dict) or str(value.get("kind")).endswith("List"):
        return None
    if encoded.count(b":") != text.count(b":"):  # each key has a colon, and a duplicate key has lost it
        return None
    if b"null" not in encoded:
        return value, encoded
    encoded = _NULL_FIELD.sub(b"", encoded)
    return value, None if b"null" in encoded.replace(b"/dev/null", b"") else encoded


def _parse_pod_with_cached_env(text: bytes) -> Any:
    """Parse a Pod's YAML, reusing the parsed `env` lists of earlier Pods; None if that is not possible.

    Each known `env` block is replaced by a placeholder number before parsing, and put back afterwards.
    """
    rest, cut, done = [], {}, 0
    for mark, found in enumerate(_ENV.finditer(text), _MARK):
        lines = found[1]
        if (
            len(lines) <= _MAX_ENV_BYTES
            and next(_occurrence_counter(lines))
            and (env := _parse_container_env_yaml(lines))
        ):
            rest += [text[done : found.start(1)], b" %d" % mark]
            cut[mark], done = env, found.end()
    if not cut:
        return None
    short = b"".join([*rest, text[done:]])
    if short.count(b"%d" % (_MARK // 1_000_000)) != len(cut):
        return None
    try:
        pod = _load_with_ryaml_if_safe(short)
        for container in (*pod["spec"]["containers"], *pod["spec"].get("initContainers", ())):
            if isinstance(container.get("env"), int):
                container["env"] = cut.pop(container["env"])
    except ValueError, TypeError, KeyError, AttributeError:  # it is no Pod, so it is read whole
        return None
    return None if cut else pod


@lru_cache(maxsize=_ENV_CACHE_SIZE)
def _occurrence_counter(_lines: bytes) -> Iterator[int]:
    """Return the counter of how often an `env` block was seen; only repeated blocks are worth caching."""
    return count()


@lru_cache(maxsize=_ENV_CACHE_SIZE)
def _parse_container_env_yaml(lines: bytes) -> Any:
    """Parse the YAML list of a container's `env`; None if the fast parser is not safe for it."""
    try:
        return None if b"\r" in lines else _load_with_ryaml_if_safe(lines + b"\n")
    except ValueError:  # the lines may be a part of a quoted text
        return None


def _load_with_ryaml_if_safe(text: bytes) -> Any:
    """Parse YAML with ryaml; None if the standard parser might disagree. Raises ValueError if malformed."""
    return ryaml.loads(text.decode()) if _is_safe_for_ryaml(text) else None


def _is_safe_for_ryaml(text: bytes) -> bool:
    if any(map(text.__contains__, _DEEP)):
        return False
    if (b"\\" in text or not text.isascii()) and _DOUBTFUL_TEXT.search(text):
        return False
    if _has_no_ambiguous_scalars(text):
        return True
    # Scripts and JSON in a block of text have words that mean nothing there.
    is_tame = text.count(b"[") + text.count(b"{") <= _MAX_BRACKETS and _ANCHOR.search(text) is None
    return is_tame and b": |" in text and _has_no_ambiguous_scalars(_BLOCK_OF_TEXT.sub(b"", text))


def _has_no_ambiguous_scalars(text: bytes) -> bool:
    new = set(text.split()).difference(_harmless)
    if any(_DOUBTFUL_WORD.match(word) and not _SURE_WORD.fullmatch(word) for word in new):
        return False
    if len(_harmless) > _MAX_CACHED_WORDS:
        _harmless.clear()
    _harmless.update(new)
    return True
