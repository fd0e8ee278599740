"""Reads manifests: YAML with one or more documents, JSON, and lists of objects.

Numbers keep every digit: a fraction becomes a Decimal. As in the API server, scalars follow YAML 1.1 (`on`
and `y` are booleans), but times remain strings, and there are no numbers with base sixty. What Go cannot read
as a number is a string, such as the commit `12e4567`. Sources: sigs.k8s.io/yaml; kubectl, resource builder.
"""

import json
import math
import re
from collections.abc import Iterator
from decimal import Decimal, InvalidOperation
from itertools import islice
from typing import Any, Final

import msgspec
import yaml

from ganger.domain.errors import BadRequest
from ganger.domain.events.envelope import is_utf8_encodable
from ganger.interpreting.admission.nesting import MAX_DEPTH, is_too_deep
from ganger.text.encodings import as_utf8
from ganger.text.json_structure import brackets_and_commas, depths_along

MAX_JSON_VALUES: Final = 10_000_000
"""The most values in a JSON text, which need a gigabyte of memory: 30,000 Pods have as many."""

MAX_YAML_VALUES: Final = 3_000_000
"""The most values and keys in a YAML text, whose reader needs more memory for each than JSON's."""

MAX_ALIAS_EXPANSION: Final = 10
"""The most values that aliases may expand to, per byte of YAML. Only nested aliases exceed it."""

MAX_ALIASED_CHARS: Final = 64 << 20
"""The most characters that the aliases of a YAML text may repeat."""

TOO_DEEP: Final = "it is nested too deep"

_CHUNK_BYTES: Final = 1 << 20
_SMALL_YAML: Final = 16 << 10
_ALWAYS_ALLOWED: Final = 1000

_HINTS: Final = (
    (rb"^ *\t", "indent with spaces, not with tabs"),
    (rb"^```", "remove the lines with ```"),
    (rb"\xc2\xa0", "replace the no-break spaces (U+00A0) with spaces"),
)

_MAX_DIGITS = 300
_LONE_SURROGATE = "half of a surrogate pair is not a character"
_LIST_SUFFIX = "List"

_JSON_OBJECT = re.compile(rb"\s*\{")

_SURROGATE = re.compile(r"\\u[dD][89a-fA-F]")
"""The beginning of a JSON escape for one half of a character beyond the first 65,536."""

_INTEGER = re.compile(r"[-+]?(?:0b[01_]+|0o?[0-7_]+|0x[0-9a-fA-F_]+|0|[1-9][0-9_]*)")
_FRACTION = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")


class BadDocument(BadRequest):
    """A text cannot be read. `document`, `line` and `column` count from 1, and are 0 if they are unknown."""

    def __init__(self, source: str, problem: str, document: int = 0, line: int = 0, column: int = 0) -> None:
        numbers = {"document": document, "line": line, "column": column}
        place = "".join(f", {noun} {number}" for noun, number in numbers.items() if number)
        super().__init__(f"{source}{place}: {problem}")
        self.source = source
        self.problem = problem
        self.document = document
        self.line = line
        self.column = column

    def __reduce__(self) -> tuple[type, tuple[str, str, int, int, int]]:
        return BadDocument, (self.source, self.problem, self.document, self.line, self.column)


# The limits on values, nesting and aliases, checked before a text is turned into objects.
#
# Objects need a hundred times the memory of their text. So a large text is measured first, in one pass that
# stores nothing: what is beyond a limit is refused at little cost, wherever in the text the excess stands.


def _check_json_limits(content: bytes, source: str) -> None:
    """Raise BadRequest if JSON has too many values or is nested too deep. Skips small texts."""
    if len(content) <= _CHUNK_BYTES:
        return
    values = depth = 0
    for marks in brackets_and_commas(content):
        values += sum(map(marks.count, b",[{"))  # each value follows one of these
        if values > MAX_JSON_VALUES:
            raise BadDocument(source, f"it has more than {MAX_JSON_VALUES:,} values: split it")
        depths = depths_along(marks, depth)
        if max(depths) > MAX_DEPTH:
            raise BadDocument(source, TOO_DEEP)
        depth = depths[-1]
        if depth < 0:
            return  # malformed, which the parser reports


def count_json_collections(content: bytes) -> int:
    """Count the objects and lists of a JSON text without parsing it."""
    return sum(marks.count(b"{") + marks.count(b"[") for marks in brackets_and_commas(content))


def _check_yaml_limits(content: bytes, source: str, most: int, parser: Any) -> None:
    """Raise BadRequest if YAML is malformed or exceeds a limit on values, nesting or aliases.

    `most` is the maximum number of values, and `parser` a PyYAML loader class. Small texts without aliases
    are skipped, since they are cheap to parse.
    """
    is_small = len(content) <= min(_SMALL_YAML, most // 3)
    if is_small and b"&" not in content and sum(map(content.count, b"[{-?")) <= _ALWAYS_ALLOWED:
        return
    measure = _YamlLimitChecker(most, min(MAX_ALIAS_EXPANSION * len(content) + _ALWAYS_ALLOWED, most))
    try:
        measure.check_limits(parser(content))
    except yaml.MarkedYAMLError as error:
        raise _yaml_error_with_hint(content, source, max(measure.documents, 1), error) from error
    except yaml.reader.ReaderError:
        return  # the reader stops at the same character, and reports where it is


class _YamlLimitChecker:
    """Enforces limits on a YAML text's number of values, nesting depth and alias expansion."""

    def __init__(self, most: int, most_unfolded: int) -> None:
        self._most = most
        self._most_unfolded = most_unfolded
        self.documents = 0

    def check_limits(self, parser: Any) -> None:
        """Scan the YAML events; raise MarkedYAMLError if a limit is exceeded. Inlined for speed."""
        values = characters = aliased = repeated = 0
        sizes: dict[str, tuple[int, int]] = {}  # the values and characters of each anchor
        opened: list[tuple[str | None, int, int]] = []  # anchor, and both counts at its beginning
        scalar, most = yaml.ScalarEvent, self._most
        starts = {yaml.MappingStartEvent, yaml.SequenceStartEvent}
        ends = {yaml.MappingEndEvent, yaml.SequenceEndEvent}
        for event in iter(parser.get_event, None):
            kind = type(event)
            if kind is scalar:
                values += 1
                characters += len(event.value)
                if event.anchor:
                    sizes[event.anchor] = 1, len(event.value)
            elif kind in starts:
                opened.append((event.anchor, values, characters))
                values += 1
                if len(opened) > MAX_DEPTH:
                    raise _yaml_error_at_event(TOO_DEEP, event)
            elif kind in ends:
                anchor, values_before, characters_before = opened.pop()
                if anchor:
                    sizes[anchor] = values - values_before, characters - characters_before
            elif kind is yaml.AliasEvent:
                more_values, more_characters = sizes.get(event.anchor, (1, 0))
                values, aliased = values + more_values, aliased + more_values
                characters, repeated = characters + more_characters, repeated + more_characters
                if aliased > self._most_unfolded or repeated > MAX_ALIASED_CHARS or values > most:
                    raise _yaml_error_at_event("its aliases expand to too many values", event)
            elif kind is yaml.DocumentStartEvent:
                self.documents += 1
            if values > most:
                raise _yaml_error_at_event(f"it has more than {most:,} values: use JSON, or split it", event)


def _yaml_error_at_event(problem: str, event: Any) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=event.start_mark)


def _yaml_error_with_hint(content: bytes, source: str, index: int, error: yaml.MarkedYAMLError) -> BadRequest:
    """Convert a YAML error to BadRequest, with a hint about nearby tabs, code fences or no-break spaces."""
    mark, problem = error.problem_mark or error.context_mark, error.problem or str(error)
    if mark is not None and isinstance(error, yaml.scanner.ScannerError):
        lines = re.finditer(rb"[^\n]*\n?", content)
        near = b"".join(line[0] for line in islice(lines, max(mark.line - 1, 0), mark.line + 1))
        problem += next((f": {hint}" for sign, hint in _HINTS if re.search(sign, near, re.MULTILINE)), "")
    return malformed_yaml_error(source, index, mark, problem)


def malformed_yaml_error(source: str, index: int, mark: Any, problem: str) -> BadRequest:
    """Return a BadRequest for a YAML problem, with its source, document number, line and column."""
    if mark is None:
        return BadDocument(source, problem, index)
    return BadDocument(source, problem, index, mark.line + 1, mark.column + 1)


class Document(msgspec.Struct, frozen=True, kw_only=True):
    """A parsed manifest and its location: source name, document number (from 1) and line."""

    value: dict[str, Any]
    source: str
    index: int
    line: int

    @property
    def location(self) -> str:
        return f"{self.source}, document {self.index}, line {self.line}"


class _Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]  # chosen at run time
    """The fast loader, if libyaml is installed. Only its parser and resolver are used."""


def _add_yaml_tag_resolver(tag: str, pattern: str, first: str) -> None:
    _Loader.add_implicit_resolver(tag, re.compile(pattern), list(first))


_Loader.yaml_implicit_resolvers = {}
_add_yaml_tag_resolver(
    "bool",
    r"^(?:yes|Yes|YES|no|No|NO|true|True|TRUE|false|False|FALSE|on|On|ON|off|Off|OFF)$",
    "yYnNtTfFoO",
)
_add_yaml_tag_resolver("letter", r"^[yYnN]$", "yYnN")
_add_yaml_tag_resolver("null", r"^(?:~|null|Null|NULL|)$", "~nN")
_Loader.yaml_implicit_resolvers[""] = [("null", re.compile(r"^$"))]
_add_yaml_tag_resolver("int", f"^(?:{_INTEGER.pattern})$", "-+0123456789")
_add_yaml_tag_resolver("float", f"^(?:{_FRACTION.pattern})$", "-+.0123456789")
_add_yaml_tag_resolver("float", r"^[-+]?\.(?:inf|Inf|INF|nan|NaN|NAN)$", "-+.")
_add_yaml_tag_resolver("merge", r"^<<$", "<")


def read_documents(
    text: str | bytes, source: str, *, most_of_yaml: int = MAX_YAML_VALUES, letters_are_text: bool = False
) -> list[Document]:
    """Parse YAML or JSON into manifests, in order, expanding lists such as PodList into their items.

    `most_of_yaml` limits the number of YAML values. `letters_are_text` reads `y` and `n` as strings, not
    booleans, for formats that kubectl does not read. Raises BadDocument for malformed
    text, a duplicate key, or a document that is not an object.
    """
    content = _to_utf8_bytes(text)
    if _JSON_OBJECT.match(content):
        try:
            value = _read_json(content, source)
        except _NotJson:
            pass  # it may be a flow mapping of YAML, whose reader reports any error
        else:
            return list(_expand_list_objects(value, source, 1, 1))
    documents: list[Document] = []
    _check_yaml_limits(content, source, most_of_yaml, _Loader)
    for index, line, value in _read_yaml(_decode_utf8(content, source), source, letters_are_text):
        documents += _expand_list_objects(value, source, index, line)
    return documents


def parse_json_value(text: str | bytes, source: str) -> Any:
    """Parse any JSON value, reading fractions as Decimals. Raises BadRequest."""
    try:
        return _read_json(_to_utf8_bytes(text), source)
    except _NotJson as error:
        raise BadRequest(f"{source}: {error.__cause__ or TOO_DEEP}") from error


def check_yaml_object(text: str, source: str) -> None:
    """Raise BadRequest unless the first YAML document is empty or an object. Its keys may repeat."""
    content = _to_utf8_bytes(text)
    _check_yaml_limits(content, source, MAX_YAML_VALUES, _Loader)
    try:
        node = next(yaml.compose_all(content, _Loader), None)
    except yaml.MarkedYAMLError as error:
        raise _yaml_error_with_hint(content, source, 1, error) from error
    except yaml.reader.ReaderError as error:
        raise BadRequest(f"{source}: {error.reason}") from error
    if node is not None and node.tag != "null" and not isinstance(node, yaml.MappingNode):
        raise BadRequest(f"{source} must be an object with fields")


def needs_yaml_quotes(text: str) -> bool:
    """Whether `text` without quotes may be read as something else than a string."""
    return any(form.match(text) for _, form in _Loader.yaml_implicit_resolvers.get(text[:1], ()))


class _NotJson(Exception):
    """The text is not a single JSON document."""


def _to_utf8_bytes(text: str | bytes) -> bytes:
    return text.encode(errors="surrogatepass") if isinstance(text, str) else as_utf8(text)


def _decode_utf8(text: bytes, source: str) -> str:
    try:
        return text.decode()
    except UnicodeDecodeError as error:
        line = text.count(b"\n", 0, error.start) + 1
        column = error.start - (text.rfind(b"\n", 0, error.start) + 1) + 1
        raise BadDocument(source, "not UTF-8", line=line, column=column) from error


def _expand_list_objects(
    value: Any, source: str, index: int, line: int, path: str = ""
) -> Iterator[Document]:
    if not isinstance(value, dict):
        field = f"{path.removeprefix('.')}: " if path else ""
        raise BadDocument(source, f"{field}must be an object with fields", index, line)
    items = value.get("items")
    if str(value.get("kind", "")).endswith(_LIST_SUFFIX) and isinstance(items, list):
        for number, item in enumerate(items):
            with_kind = _inherit_kind_from_list(value, item)
            yield from _expand_list_objects(with_kind, source, index, line, f"{path}.items[{number}]")
    else:
        yield Document(value=value, source=source, index=index, line=line)


def _inherit_kind_from_list(listed: dict[str, Any], item: Any) -> Any:
    """Fill in an item's missing kind and apiVersion from its list: an item of a PodList is a Pod."""
    kind = str(listed["kind"]).removesuffix(_LIST_SUFFIX)
    if not kind or not isinstance(item, dict):
        return item
    return {"apiVersion": listed.get("apiVersion"), "kind": kind, **item}


def _read_json(content: bytes, source: str) -> Any:
    """Parse JSON. Raises _NotJson if malformed, and BadRequest for invalid Unicode or exceeded limits."""
    _check_json_limits(content, source)
    text = _decode_utf8(content, source)
    try:
        value = json.loads(
            text,
            parse_float=_parse_decimal,
            parse_int=_parse_integer,
            parse_constant=_reject_nan_and_infinity,
            object_pairs_hook=_reject_duplicate_keys,
        )
    except (ValueError, RecursionError) as error:
        raise _NotJson from error
    if is_too_deep(value):
        raise _NotJson
    if _SURROGATE.search(text):
        for path, found in _strings_with_paths(value):
            if not is_utf8_encodable(found):
                field = f"{path}: " if path else ""
                raise BadDocument(source, f"{field}Invalid value: {json.dumps(found)}: {_LONE_SURROGATE}")
    return value


def _strings_with_paths(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield (path, string) for each key and string value in JSON data, a key before its contents."""
    if isinstance(value, str):
        yield path, value
    elif isinstance(value, dict):
        for name, inner in value.items():
            yield path, name
            yield from _strings_with_paths(inner, f"{path}.{name}" if path else name)
    elif isinstance(value, list):
        for index, inner in enumerate(value):
            yield from _strings_with_paths(inner, f"{path}[{index}]")


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    mapping = dict(pairs)
    if len(mapping) != len(pairs):
        raise ValueError("duplicate key")
    return mapping


def _reject_nan_and_infinity(name: str) -> Any:
    raise ValueError(f"{name} is not a number")


def _read_yaml(text: str, source: str, letters_are_text: bool) -> Iterator[tuple[int, int, Any]]:
    """Yield the number, first line (both from 1) and value of each YAML document that is not empty."""
    loader = None
    index = 0
    try:
        loader = _Loader(text)
        while loader.check_node():
            index += 1
            node = loader.get_node()
            value = _YamlConverter(source, index, letters_are_text).convert(node)
            if value is not None:
                yield index, node.start_mark.line + 1, value
    except yaml.MarkedYAMLError as error:
        raise _yaml_error_with_hint(text.encode(), source, max(index, 1), error) from error
    except yaml.reader.ReaderError as error:
        before = text[: int(error.position)]
        line, column = before.count("\n") + 1, len(before) - (before.rfind("\n") + 1) + 1
        raise BadDocument(source, f"{error.reason}: {error.character}", index + 1, line, column) from error
    except RecursionError as error:
        raise BadDocument(source, TOO_DEEP, max(index, 1)) from error
    finally:
        if loader is not None:
            loader.dispose()


class _YamlConverter:
    """Converts the PyYAML nodes of one document to plain Python values."""

    def __init__(self, source: str, index: int, letters_are_text: bool) -> None:
        self._source = source
        self._index = index
        self._letters_are_text = letters_are_text

    def convert(self, node: yaml.Node, depth: int = 0) -> Any:
        if isinstance(node, yaml.ScalarNode):
            return self._convert_scalar(node)
        if depth == MAX_DEPTH:
            raise self._error_at(node, TOO_DEEP)
        if isinstance(node, yaml.MappingNode):
            return self._convert_mapping(node, depth + 1)
        return [self.convert(item, depth + 1) for item in node.value]

    def _convert_mapping(self, node: yaml.MappingNode, depth: int) -> dict[str, Any]:
        mapping: dict[str, Any] = {}
        merged: dict[str, Any] = {}
        for key_node, value_node in node.value:
            if key_node.tag == "merge":
                values = self.convert(value_node, depth)
                for value in values if isinstance(values, list) else [values]:
                    if not isinstance(value, dict):
                        raise self._error_at(value_node, "only mappings can be merged")
                    for key, inner in value.items():
                        merged.setdefault(key, inner)
                continue
            key = self._convert_key(key_node)
            if key in mapping:
                raise self._error_at(key_node, f"duplicate key {key!r}")
            mapping[key] = self.convert(value_node, depth)
        return {**merged, **mapping} if merged else mapping

    def _convert_key(self, node: yaml.Node) -> str:
        if not isinstance(node, yaml.ScalarNode):
            hint = ": fill in the placeholder {{ ... }} first" if isinstance(node, yaml.MappingNode) else ""
            raise self._error_at(node, f"a key must be a string{hint}")
        value = self._convert_scalar(node)
        if isinstance(value, bool):
            return "true" if value else "false"
        return "null" if value is None else str(value)

    def _convert_scalar(self, node: yaml.ScalarNode) -> Any:
        tag, text = node.tag.removeprefix("tag:yaml.org,2002:"), node.value
        if tag in ("str", "merge") or (tag == "letter" and self._letters_are_text):
            return text
        if tag == "null":
            return None
        if tag in ("bool", "letter"):
            return text[:1] in "yYtT" or text.lower() == "on"
        is_untagged_number = node.tag in ("int", "float")
        if is_untagged_number and len(text) <= _MAX_DIGITS and _is_invalid_go_number(text):
            return text
        try:
            if tag == "int":
                return _parse_integer(text)
            if tag == "float":
                return _parse_decimal(text)
        except ValueError as error:
            raise self._error_at(node, str(error)) from error
        raise self._error_at(node, f"the tag {node.tag} is not supported")

    def _error_at(self, node: yaml.Node, problem: str) -> BadRequest:
        return malformed_yaml_error(self._source, self._index, node.start_mark, problem)


def _is_invalid_go_number(text: str) -> bool:
    """Return True if Go cannot parse `text` as a number: it exceeds 64 bits, or has no digits."""
    plain = text.replace("_", "").lstrip("+-")
    if plain.startswith(("0b", "0o", "0x")):
        return len(plain) == len("0x") or int(plain, 0) >= 1 << 64
    return _FRACTION.fullmatch(plain) is not None and math.isinf(float(plain))


def _parse_integer(text: str) -> int:
    if len(text) > _MAX_DIGITS:
        raise ValueError("the number has too many digits")
    plain = text.replace("_", "")
    digits = plain.lstrip("+-")
    if len(digits) > 1 and digits[0] == "0" and digits[1].isdigit():
        sign = -1 if plain.startswith("-") else 1
        return sign * int(digits, 8)
    return int(plain, 0)


def _parse_decimal(text: str) -> Decimal:
    if len(text) > _MAX_DIGITS or _FRACTION.fullmatch(text) is None:
        raise ValueError(f"{text[:20]} is not a number")
    try:
        number = Decimal(text)
    except InvalidOperation:
        raise ValueError(f"{text[:20]} is out of range") from None
    if abs(number.adjusted()) > _MAX_DIGITS:
        raise ValueError(f"{text[:20]} is out of range")
    return number
