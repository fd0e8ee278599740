"""The limits on values, nesting and aliases, checked before a text is turned into objects.

Objects need a hundred times the memory of their text. So a large text is measured first, in one pass that
keeps nothing: what is beyond a limit is refused at little cost, wherever in the text the excess stands.
"""

import re
from collections.abc import Iterator
from itertools import accumulate, islice
from typing import Any, Final

import yaml

from ganger.domain.admission.nesting import MOST_DEPTH
from ganger.domain.errors import BadRequest

MOST_VALUES: Final = 10_000_000
"""The most values in a JSON text, which need a gigabyte of memory: 30,000 Pods have as many."""

MOST_YAML_VALUES: Final = 3_000_000
"""The same for YAML, whose reader needs more memory for each value, and counts the keys."""

MOST_UNFOLDING: Final = 10
"""The most values that aliases may make of a byte of YAML. More can only come from aliases of aliases."""

MOST_REPEATED: Final = 64 << 20
"""The most characters that the aliases of a YAML text may repeat."""

TOO_DEEP: Final = "it is nested too deep"

_PIECE: Final = 1 << 20
_SMALL_YAML: Final = 16 << 10
_ALWAYS: Final = 1000

_HINTS: Final = (
    (rb"^ *\t", "indent with spaces, not with tabs"),
    (rb"^```", "remove the lines with ```"),
    (rb"\xc2\xa0", "replace the no-break spaces (U+00A0) with spaces"),
)

_NO_STRUCTURE: Final = bytes(set(range(256)) - set(b'"[]{},'))
_DEPTH_STEPS: Final = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")


def check_json(content: bytes, source: str) -> None:
    """Raise BadRequest if a large JSON text is beyond a limit. A small one is cheap to parse first."""
    if len(content) <= _PIECE:
        return
    values = depth = 0
    for marks in _structure(content):
        values += sum(map(marks.count, b",[{"))  # each value follows one of these
        if values > MOST_VALUES:
            raise BadRequest(f"{source}: it has more than {MOST_VALUES:,} values: split it")
        steps = memoryview(marks.translate(_DEPTH_STEPS, b",")).cast("b")
        depths = list(accumulate(steps, initial=depth))
        if max(depths) > MOST_DEPTH:
            raise BadRequest(f"{source}: {TOO_DEEP}")
        depth = depths[-1]
        if depth < 0:
            return  # malformed, which the parser says


def _structure(content: bytes) -> Iterator[bytes]:
    """The brackets and commas of a JSON text that stand outside of its strings, in pieces."""
    in_string, backslash = 0, b""
    for start in range(0, len(content), _PIECE):
        piece = (backslash + content[start : start + _PIECE]).replace(b"\\\\", b"").replace(b'\\"', b"")
        backslash = b"\\" if piece.endswith(b"\\") else b""
        parts = piece.translate(None, _NO_STRUCTURE).replace(b'""', b"").split(b'"')
        yield b"".join(parts[in_string::2])
        in_string = (in_string + len(parts) - 1) % 2


def check_yaml(content: bytes, source: str, most: int, parser: Any) -> None:
    """Raise BadRequest if a YAML text is malformed, or beyond a limit; `most` is that for its values.

    `parser` is a loader class of PyYAML. A small text without aliases is cheap to parse first.
    """
    is_small = len(content) <= min(_SMALL_YAML, most // 3)
    if is_small and b"&" not in content and sum(map(content.count, b"[{-?")) <= _ALWAYS:
        return
    measure = _YamlMeasure(most, min(MOST_UNFOLDING * len(content) + _ALWAYS, most))
    try:
        measure.read(parser(content))
    except yaml.MarkedYAMLError as error:
        raise not_yaml(content, source, max(measure.documents, 1), error) from error
    except yaml.reader.ReaderError:
        return  # the reader stops at the same character, and says where it is


class _YamlMeasure:
    """Counts the values of a text: `most` may be written, and aliases may make `most_unfolded` of them."""

    def __init__(self, most: int, most_unfolded: int) -> None:
        self._most = most
        self._most_unfolded = most_unfolded
        self.documents = 0

    def read(self, parser: Any) -> None:
        """Raises MarkedYAMLError. This loop runs millions of times, so it makes few calls."""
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
                if len(opened) > MOST_DEPTH:
                    raise _beyond(TOO_DEEP, event)
            elif kind in ends:
                anchor, values_before, characters_before = opened.pop()
                if anchor:
                    sizes[anchor] = values - values_before, characters - characters_before
            elif kind is yaml.AliasEvent:
                more_values, more_characters = sizes.get(event.anchor, (1, 0))
                values, aliased = values + more_values, aliased + more_values
                characters, repeated = characters + more_characters, repeated + more_characters
                if aliased > self._most_unfolded or repeated > MOST_REPEATED or values > most:
                    raise _beyond("its aliases expand to too many values", event)
            elif kind is yaml.DocumentStartEvent:
                self.documents += 1
            if values > most:
                raise _beyond(f"it has more than {most:,} values: use JSON, or split it", event)


def _beyond(problem: str, event: Any) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=event.start_mark)


def not_yaml(content: bytes, source: str, index: int, error: yaml.MarkedYAMLError) -> BadRequest:
    """The error for a fault in `content`, with a hint if its line has what editors and web pages add."""
    mark, problem = error.problem_mark or error.context_mark, error.problem or str(error)
    if mark is not None and isinstance(error, yaml.scanner.ScannerError):
        lines = re.finditer(rb"[^\n]*\n?", content)
        near = b"".join(line[0] for line in islice(lines, max(mark.line - 1, 0), mark.line + 1))
        problem += next((f": {hint}" for sign, hint in _HINTS if re.search(sign, near, re.MULTILINE)), "")
    return malformed(source, index, mark, problem)


def malformed(source: str, index: int, mark: Any, problem: str) -> BadRequest:
    """The error for a `problem` at a `mark` of PyYAML, in the `index`-th document of `source`."""
    where = f", line {mark.line + 1}, column {mark.column + 1}" if mark is not None else ""
    return BadRequest(f"{source}, document {index}{where}: {problem}")
