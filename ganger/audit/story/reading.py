"""The lines of a story as a person reads them, in the terminal and on the page: each fact once."""

from collections.abc import Iterator
from typing import Final

from ganger.audit.story.items import LineKind, StoryItem, StoryLine, StoryPage

_SAID_ONCE: Final = (LineKind.CHANGE, LineKind.DETAIL, LineKind.QUOTE)


def rows_of_story(story: StoryPage) -> Iterator[tuple[StoryItem, list[StoryLine]]]:
    """Yield each item with its lines and its main finding, without what an earlier line has said."""
    uid, said = None, set[StoryLine]()
    for item in story.items:
        if item.uid not in (None, uid):
            uid, said = item.uid, set()
        lines = _with_details(item, _brief_lines(item), list(_details_of(item, story.summary or "")))
        yield item, [each for each in lines if each not in said]
        said.update(each for each in lines if each.kind in _SAID_ONCE)


def full_rows_of_story(story: StoryPage) -> Iterator[tuple[StoryItem, list[StoryLine]]]:
    """Yield each item with all its lines and all its findings."""
    for item in story.items:
        details = [
            fact
            for each in item.findings or ()
            for fact in (f"{each.code} ({each.status}): {each.summary}", *each.further_clauses)
        ]
        if item.details and item.details not in item.text:
            details.append(item.details)
        lines = [StoryLine(LineKind.DETAIL, each) for each in details]
        yield item, _with_details(item, item.typed_lines, lines)


def _brief_lines(item: StoryItem) -> list[StoryLine]:
    lines = item.typed_lines
    if item.brief_wait:
        last = max(index for index, line in enumerate(lines) if line.kind is LineKind.WAIT)
        lines[last] = StoryLine(LineKind.WAIT, item.brief_wait)
    return lines


def _details_of(item: StoryItem, summary: str) -> Iterator[StoryLine]:
    """Yield what the lines lack of the main finding, and of the scheduler's message."""
    if item.findings:
        cause, *details = item.findings[0].summary, *item.findings[0].further_clauses
        if not any(kind.is_wait for kind in item.kinds):  # the line of a wait has its cause
            details = [] if cause in summary else [cause, *details]
        yield from (StoryLine(LineKind.DETAIL, each) for each in details if each not in item.text)
    if item.message and item.message not in item.text:
        yield StoryLine(LineKind.QUOTE, f"first attempt: {item.message}")


def _with_details(item: StoryItem, lines: list[StoryLine], details: list[StoryLine]) -> list[StoryLine]:
    """The findings of an item explain its first wait, or else the item as a whole."""
    waits = (number for number, kind in enumerate(item.kinds, 1) if kind.is_wait)
    place = next(waits, len(lines))
    return [*lines[:place], *details, *lines[place:]]
