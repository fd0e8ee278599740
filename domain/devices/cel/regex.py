"""Searching with a regular expression, without backtracking.

All ways through the program advance together, one character at a time, in their order of preference. A thread
is the position of one way in the program. Two ways at one position are one thread, so a character costs at
most the length of the program. Steps are remembered, which builds a deterministic automaton as it is needed.
"""

from collections.abc import Iterator
from functools import lru_cache
from string import ascii_letters, digits
from typing import TypeAlias

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.evaluation import CelRun
from ganger.domain.devices.cel.regex_syntax import parse_regex

_Threads: TypeAlias = tuple[int, ...]

_WORD = frozenset(ascii_letters + digits + "_")
_MAX_REMEMBERED_STEPS = 20_000
_STEPS_OF_A_BAD_PATTERN = 5000
"""No cache has a pattern that cannot be read, so a loop would read it in each turn."""


def matches(run: CelRun, text: str, pattern: str) -> bool:
    return _automaton(run, pattern).end_of_match(run, text, 0, anywhere=True) is not None


def find_all(run: CelRun, text: str, pattern: str) -> Iterator[str]:
    """The leftmost matches that do not overlap. As in Go, an empty match right behind a match is left out."""
    automaton, start, last_end = _automaton(run, pattern), 0, -1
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
        """Where the preferred match from `start` ends; with `anywhere`, where any match first ends."""
        threads: _Threads = (0,)
        restart = threads if anywhere and self._program[:1] != ["A"] else ()
        end, before = None, text[start - 1] if start else ""
        for at in range(start, len(text) + 1):
            character = text[at : at + 1]
            key = threads, before, character
            threads, matched, steps = self._known.get(key) or self._remember(key)
            run.spend(steps)
            threads += restart
            if matched:
                end = at
            if not threads or (matched and anywhere):
                break
            before = character if self._sees_before else " "
        return end

    def _remember(self, key: tuple[_Threads, str, str]) -> tuple[_Threads, bool, int]:
        if self._remembered_steps > _MAX_REMEMBERED_STEPS:
            self._known, self._remembered_steps = {}, 0
        self._known[key] = found = self._advance(*key)
        self._remembered_steps += found[2]
        return found

    def _advance(self, threads: _Threads, before: str, character: str) -> tuple[_Threads, bool, int]:
        """The threads behind `character`, whether a match ends before it, and the cost. "" is an edge."""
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
                if _holds(instruction, before, character):
                    pending.append(at + 1)
            elif character and instruction(character):
                advanced.append(at + 1)
        return tuple(advanced), bool(pending), 1 + (len(seen) + len(pending)) // 2


_cached_automaton = lru_cache(maxsize=64)(_Automaton)


def _automaton(run: CelRun, pattern: str) -> _Automaton:
    run.spend(len(pattern))
    try:
        automaton = _cached_automaton(pattern)
    except SelectorRuntimeError:
        run.spend(_STEPS_OF_A_BAD_PATTERN)
        raise
    run.spend(automaton.reading_steps)
    return automaton


def _holds(anchor: str, before: str, after: str) -> bool:
    if anchor in "bB":
        return ((before in _WORD) != (after in _WORD)) == (anchor == "b")
    neighbor = before if anchor in "A^" else after
    return not neighbor or (neighbor == "\n" and anchor in "^$")
