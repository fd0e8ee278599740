"""Regular expressions in the syntax of RE2: reading them, and searching without backtracking.

All ways through the program advance together, one character at a time, in their order of preference. A thread
is the position of one way in the program. Two ways at one position are one thread, so a character costs at
most the length of the program. Steps are cached, which builds a deterministic automaton as it is needed.
"""

import re
import sys
import unicodedata
from collections.abc import Callable, Iterator
from functools import cache
from itertools import accumulate
from string import ascii_letters, digits

from ganger.domain.caches import bounded_cache
from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.lexer import CONTROL_ESCAPES
from ganger.domain.devices.cel.values import CelRun

type _Threads = tuple[int, ...]

_WORD = frozenset(ascii_letters + digits + "_")
_MAX_CACHED_STEPS = 20_000
_STEPS_OF_A_BAD_PATTERN = 5000
"""The cost of an invalid pattern. It is not cached, so a loop would parse it each time."""

_MAX_INSTRUCTIONS = 20_000
_MAX_REPEAT = 1000
_MAX_NESTING = 32
_REPEAT = r"(?:([*+?])|\{(0|[1-9][0-9]{0,8})(,(0|[1-9][0-9]{0,8})?)?\})(\??)"
_PERL_CLASSES = {"d": "0-9", "s": "\t\n\f\r ", "w": "0-9A-Za-z_"}
_POSIX_CLASSES = {
    "alnum": "0-9A-Za-z",
    "alpha": "A-Za-z",
    "ascii": "\0-\x7f",
    "blank": "\t ",
    "cntrl": "\0-\x1f\x7f",
    "digit": "0-9",
    "graph": "!-~",
    "lower": "a-z",
    "print": " -~",
    "punct": r"!-/:-@\[-`{-~",
    "space": "\t-\r ",
    "upper": "A-Z",
    "word": "0-9A-Za-z_",
    "xdigit": "0-9A-Fa-f",
}
_CATEGORY = "C[cfos]?|L[lmotu]?|M[cen]?|N[dlo]?|P[cdefios]?|S[ckmo]?|Z[lps]?"
_BAD_RANGE = "invalid character class range"


def matches(run: CelRun, text: str, pattern: str) -> bool:
    return _automaton_for(run, pattern).end_of_match(run, text, 0, anywhere=True) is not None


def find_all(run: CelRun, text: str, pattern: str) -> Iterator[str]:
    """Yield all non-overlapping matches. As in Go, an empty match right after another is skipped."""
    automaton, start, last_end = _automaton_for(run, pattern), 0, -1
    while start <= len(text):
        end = automaton.end_of_match(run, text, start, anywhere=False)
        if end is not None and end != last_end:
            yield text[start:end]
            last_end = end
        start = max(start + 1, last_end)


class _Automaton:
    def __init__(self, pattern: str) -> None:
        self._program, self.reading_steps = parse_regex(pattern)
        self._sees_before = any(anchor in self._program for anchor in "^bB")
        self._known: dict[tuple[_Threads, str, str], tuple[_Threads, bool, int]] = {}
        self._remembered_steps = 0

    def end_of_match(self, run: CelRun, text: str, start: int, *, anywhere: bool) -> int | None:
        """Return the end offset of the match that begins at `start`; None if there is no match.

        With `anywhere`, the match may begin later, and the earliest end is returned.
        """
        threads: _Threads = (0,)
        restart = threads if anywhere and self._program[:1] != ["A"] else ()
        end, before = None, text[start - 1] if start else ""
        for at in range(start, len(text) + 1):
            character = text[at : at + 1]
            key = threads, before, character
            threads, matched, steps = self._known.get(key) or self._cache_transition(key)
            run.spend_steps(steps)
            threads += restart
            if matched:
                end = at
            if not threads or (matched and anywhere):
                break
            before = character if self._sees_before else " "
        return end

    def _cache_transition(self, key: tuple[_Threads, str, str]) -> tuple[_Threads, bool, int]:
        if self._remembered_steps > _MAX_CACHED_STEPS:
            self._known, self._remembered_steps = {}, 0
        self._known[key] = found = self._advance_threads(*key)
        self._remembered_steps += found[2]
        return found

    def _advance_threads(self, threads: _Threads, before: str, character: str) -> tuple[_Threads, bool, int]:
        """Advance the regex's active states over one character ("" at the edge of the text).

        Returns the next states, whether a match ends before the character, and the cost in steps.
        """
        pending, advanced = list(reversed(threads)), []
        seen: set[int] = set()
        while pending and pending[-1] < len(self._program):
            if (at := pending.pop()) in seen:
                continue
            seen.add(at)
            instruction = self._program[at]
            if isinstance(instruction, tuple):
                pending += [at + offset for offset in reversed(instruction)]
            elif isinstance(instruction, str):
                if _anchor_matches(instruction, before, character):
                    pending.append(at + 1)
            elif character and instruction(character):
                advanced.append(at + 1)
        return tuple(advanced), bool(pending), 1 + (len(seen) + len(pending)) // 2


_cached_automaton = bounded_cache(64, key_bytes=1024)(_Automaton)


def _automaton_for(run: CelRun, pattern: str) -> _Automaton:
    run.spend_steps(len(pattern))
    try:
        automaton = _cached_automaton(pattern)
    except SelectorRuntimeError:
        run.spend_steps(_STEPS_OF_A_BAD_PATTERN)
        raise
    run.spend_steps(automaton.reading_steps)
    return automaton


def _anchor_matches(anchor: str, before: str, after: str) -> bool:
    if anchor in "bB":
        return ((before in _WORD) != (after in _WORD)) == (anchor == "b")
    neighbor = before if anchor in "A^" else after
    return not neighbor or (neighbor == "\n" and anchor in "^$")


# Regular expressions in the syntax of RE2, read into a program.
#
# A program is a list of instructions; it matches when it runs past its end. Jumps are relative, so programs
# are joined and repeated as lists (Thompson's construction).


type CharacterTest = Callable[[str], bool]
type Instruction = CharacterTest | tuple[int, ...] | str
"""Take one character; or jump by each offset, the preferred one first; or assert one of `A z ^ $ b B`."""
type Program = list[Instruction]


def parse_regex(pattern: str) -> tuple[Program, int]:
    """Compile a regex; return its instructions and the cost of compiling. Raises SelectorRuntimeError."""
    reader = _RegexParser(pattern)
    program = reader.parse_alternatives(0)
    if reader.consume(r"\)"):
        raise reader.syntax_error("unexpected )")
    return program, len(pattern) + reader.copied // 16


class _RegexParser:
    def __init__(self, pattern: str) -> None:
        self._pattern = pattern
        self._at = 0
        self._flags: set[str] = set()
        self.copied = 0

    def consume(self, syntax: str) -> re.Match[str] | None:
        if found := _cached_python_regex(syntax).match(self._pattern, self._at):
            self._at = found.end()
        return found

    def syntax_error(self, message: str, part: str = "") -> SelectorRuntimeError:
        return SelectorRuntimeError(f"error parsing regexp: {message}: `{part or self._pattern}`")

    def parse_alternatives(self, depth: int) -> Program:
        if depth > _MAX_NESTING:
            raise self.syntax_error("expression nests too deeply")
        branches = [self._parse_sequence(depth)]
        while self.consume(r"\|"):
            branches.append(self._parse_sequence(depth))
        if len(branches) == 1:
            return branches[0]
        *starts, end = accumulate((len(branch) + 1 for branch in branches), initial=1)
        program: Program = [tuple(starts)]
        for branch in branches:
            program += branch
            program.append((end - len(program),))
        return program

    def _parse_sequence(self, depth: int) -> Program:
        program: Program = []
        while not self.consume(r"(?=[|)])|\Z"):
            if found := self.consume(_REPEAT):
                raise self.syntax_error("missing argument to repetition operator", found[0])
            if found := self.consume(r"\(\?([imsU]*)(?:-([imsU]+))?\)"):
                self._set_flags(found)
            elif found := self.consume(r"\\Q(.*?)(?:\\E|\Z)"):
                quoted: Program = [self._make_range_predicate(character, character) for character in found[1]]
                program += quoted[:-1] + self._parse_repetition(quoted[-1:])
            else:
                program += self._parse_repetition(self._parse_atom(depth))
        return program

    def _set_flags(self, found: re.Match[str]) -> None:
        self._flags = (self._flags | set(found[1])) - set(found[2] or "")

    def _parse_repetition(self, body: Program) -> Program:
        if not (repeat := self.consume(_REPEAT)):
            return body
        if again := self.consume(_REPEAT):
            raise self.syntax_error("invalid nested repetition operator", repeat[0] + again[0])
        least, most = _repeat_bounds(repeat)
        copies = least if most is None else most
        if not least <= copies <= _MAX_REPEAT:
            raise self.syntax_error("invalid repeat count", repeat[0])
        self.copied += (len(body) + 1) * max(copies - 1, 0)
        if self.copied > _MAX_INSTRUCTIONS:
            raise self.syntax_error("expression too large")
        return _build_repetition_program(body, least, most, greedy=bool(repeat[5]) == ("U" in self._flags))

    def _parse_atom(self, depth: int) -> Program:
        if self.consume(r"\("):
            return self._parse_group(depth)
        if self.consume(r"\["):
            return self._parse_bracket_class()
        if self.consume(r"\."):
            excluded = "" if "s" in self._flags else "\n"
            return [lambda character: character != excluded]
        if found := self.consume(r"[$^]|\\[AzbB]"):
            anchor = found[0][-1]
            return [anchor if "m" in self._flags else {"^": "A", "$": "z"}.get(anchor, anchor)]
        if test := self._parse_escaped_class():
            return [test]
        literal = self._parse_character()
        return [self._make_range_predicate(literal, literal)]

    def _parse_group(self, depth: int) -> Program:
        outer = self._flags
        if found := self.consume(r"\?([imsU]*)(?:-([imsU]+))?:"):
            self._set_flags(found)
        elif not self.consume(r"\?P?<\w+>") and (found := self.consume(r"\?.?")):
            raise self.syntax_error("invalid or unsupported Perl syntax", "(" + found[0])
        program = self.parse_alternatives(depth + 1)
        if not self.consume(r"\)"):
            raise self.syntax_error("missing closing )")
        self._flags = outer
        return program

    def _parse_bracket_class(self) -> Program:
        start, negated = self._at - 1, bool(self.consume(r"\^"))
        tests: list[CharacterTest] = []
        while not (tests and self.consume(r"\]")):
            if self.consume(r"\Z"):
                raise self.syntax_error("missing closing ]", self._pattern[start:])
            tests.append(
                self._parse_posix_class() or self._parse_escaped_class() or self._parse_bracket_range()
            )
        # A search pays for each instruction that it visits. Jumps to the next make it pay for each test.
        padding: Program = [(1,)] * (len(tests) // 4)
        return [*padding, lambda character: any(test(character) for test in tests) != negated]

    def _parse_bracket_range(self) -> CharacterTest:
        low = self._parse_character()
        high = self._parse_character() if self.consume(r"-(?=[^\]])") else low
        if high < low:
            raise self.syntax_error(_BAD_RANGE, f"{low}-{high}")
        return self._make_range_predicate(low, high)

    def _parse_posix_class(self) -> CharacterTest | None:
        if not (found := self.consume(r"\[:(\^?)(\w*):\]")):
            return None
        if found[2] not in _POSIX_CLASSES:
            raise self.syntax_error(_BAD_RANGE, found[0])
        return self._make_character_predicate(
            _cached_python_regex(f"[{_POSIX_CLASSES[found[2]]}]").match, negated=bool(found[1])
        )

    def _parse_escaped_class(self) -> CharacterTest | None:
        if found := self.consume(r"\\([dswDSW])"):
            return self._make_character_predicate(
                _cached_python_regex(f"[{_PERL_CLASSES[found[1].lower()]}]").match, negated=found[1].isupper()
            )
        if not (found := self.consume(r"\\([pP])(?:\{(\^?)(\w*)\}|(.))")):
            return None
        category = found[3] or found[4] or ""
        if not re.fullmatch(_CATEGORY, category):
            raise self.syntax_error(_BAD_RANGE, found[0])
        # This edition of Unicode is the same in every release of Python.
        return self._make_character_predicate(
            lambda character: unicodedata.ucd_3_2_0.category(character).startswith(category),
            negated=(found[1] == "P") != bool(found[2]),
        )

    def _parse_character(self) -> str:
        start = self._at
        if found := self.consume(r"[^\\]|\\[\x00-/:-@\[-`{-\x7f]"):
            return found[0][-1]
        if found := self.consume(r"\\([afnrtv])"):
            return CONTROL_ESCAPES[found[1]]
        if found := self.consume(r"\\(0[0-7]{0,2}|[1-7][0-7]{1,2})"):
            return chr(int(found[1], 8))
        found = self.consume(r"\\x(?:([0-9a-fA-F]{2})|\{([0-9a-fA-F]{1,8})\})")
        if found and (point := int(found[1] or found[2], 16)) <= sys.maxunicode:
            return chr(point)
        raise self.syntax_error("invalid escape sequence", self._pattern[start : start + 2])

    def _make_range_predicate(self, low: str, high: str) -> CharacterTest:
        return self._make_character_predicate(lambda character: low <= character <= high, negated=False)

    def _make_character_predicate(self, has: Callable[[str], object], *, negated: bool) -> CharacterTest:
        if "i" in self._flags:
            return lambda c: any(has(case) for case in (c, c.lower(), c.upper()) if len(case) == 1) != negated
        return lambda character: bool(has(character)) != negated


@cache
def _cached_python_regex(syntax: str) -> re.Pattern[str]:
    return re.compile(syntax, re.DOTALL | re.ASCII)


def _repeat_bounds(repeat: re.Match[str]) -> tuple[int, int | None]:
    sign, least, comma, most, _ = repeat.groups()
    if sign:
        return int(sign == "+"), 1 if sign == "?" else None
    return int(least), None if comma and not most else int(most or least)


def _build_repetition_program(body: Program, least: int, most: int | None, *, greedy: bool) -> Program:
    def branch_instruction(more: int, done: int) -> Instruction:
        return (more, done) if greedy else (done, more)

    if most is None:
        loop = [*body, branch_instruction(-len(body), 1)]
        return body * (least - 1) + loop if least else [branch_instruction(1, len(loop) + 1), *loop]
    program = body * least
    for left in range(most - least, 0, -1):
        program += [branch_instruction(1, left * (len(body) + 1)), *body]
    return program
