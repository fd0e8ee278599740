"""The history of an object as text: one line for each event, or for each item of its story."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

from rich.text import Text

from ganger.audit.story.items import StoryItem, StoryPage
from ganger.cli.console import PIPE, STATUS_COLOURS, Screen
from ganger.cli.text.lines import FAINT, LABEL, Cell, TextLines, wrap_lines
from ganger.cli.text.tables import BELOW_INDENT, add_listing_table
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import truncate_to_seconds
from ganger.history.history import HistoryEntry
from ganger.interpreting.findings.shown import ShownFinding

_STORY_COLUMNS, _MICROSECONDS, _NARROWEST_TEXT = 43, 7, 24
"""The columns before the text of a story, those that `wide` adds, and the fewest for the text.

With fewer, the table puts the text below its row."""
_WAIT: Final = re.compile("(has )?waited ")
_CHANGE: Final = "changed "


def render_history(entries: Iterable[HistoryEntry], *, wide: bool = False, screen: Screen = PIPE) -> Text:
    """Format history entries as a table; `wide` adds microseconds, actor and cause."""
    headers = ["POSITION", "TIME", "EVENT", *(["ACTOR", "CAUSE"] if wide else []), "WHAT HAPPENED"]
    rows = [_entry_row(entry, wide=wide) for entry in entries]
    page = TextLines(screen)
    add_listing_table(page, headers, rows, align="><<<>~" if wide else "><<~")
    return page.text()


def render_story(job: Ref, story: StoryPage, *, wide: bool = False, screen: Screen = PIPE) -> Text:
    """Format a condensed history as a table with a line for each fact; `wide` adds all details."""
    rows: list[list[Cell]] = []
    printed: set[str] = set()
    width = screen.width - _STORY_COLUMNS - _MICROSECONDS * wide
    is_below = width + 3 < _NARROWEST_TEXT  # the table first gives up a space in each of its gaps
    width = screen.width - len(BELOW_INDENT) if is_below else max(width, _NARROWEST_TEXT)
    headline, *durations = story.opening_lines(job) or [""]
    uid, has_lives = None, len({item.uid for item in story.items} - {None}) > 1
    for item in story.items:
        if has_lives and item.uid not in (None, uid):
            uid, printed = item.uid, set()
            rows.append(["", "", "", (f"uid {uid}:", FAINT)])
        time = item.time if wide else truncate_to_seconds(item.time)
        first, *facts = _facts_of_row(item, headline, printed, wide=wide)
        head, *rest = wrap_lines(first, width, hang=4)
        rows.append([str(item.position), (time, FAINT), str(item.count), _coloured_summary_cell(head)])
        rest += (f"  {line}" for fact in facts for line in wrap_lines(fact, width - 2, hang=2))
        rows += (["", "", "", line] for line in rest)
    page = TextLines(screen)
    if headline:
        page.add_line((headline, LABEL), hang=2)
        for line in durations:
            page.add_line(line)
    add_listing_table(page, ("POSITION", "TIME", "EVENTS", "WHAT HAPPENED"), rows, align="><>~")
    return page.text()


def _facts_of_row(item: StoryItem, headline: str, printed: set[str], *, wide: bool) -> list[str]:
    """Return the facts of an item in reading order. `printed` collects those that later rows leave out."""
    first, *later = item.facts
    later = [fact for fact in later if wide or fact not in printed]
    printed.update(fact for fact in later if fact.startswith(_CHANGE))
    causes = list(_cause_lines(item, set() if wide else printed, wide=wide))
    if not wide and not any(map(_WAIT.match, item.facts)):
        causes = [fact for fact in causes if not _repeats_event(fact, first, headline)]
    # The causes follow the fact that they explain.
    summary = item.findings[0].summary if item.findings else ""
    explained = (n for n, fact in enumerate(later, 1) if fact.endswith(f": {summary}"))
    place = 0 if _WAIT.match(first) or first == summary else next(explained, len(later))
    return [first, *later[:place], *causes, *later[place:]]


def _repeats_event(fact: str, event: str, headline: str) -> bool:
    """Whether the headline has `fact`, or it only says again what happened, such as `Job a failed`."""
    return fact in headline or fact.startswith(event.partition(": ")[0])


def _cause_lines(item: StoryItem, printed: set[str], *, wide: bool) -> Iterator[str]:
    """Yield the facts of an item's findings and its message, unless they are in `printed`. Add them there."""
    for each in (item.findings or ())[: None if wide else 1]:
        if wide:
            yield f"{each.code} ({each.status}): {each.summary}"
            yield from each.further_clauses
        elif each.summary not in printed:
            printed.add(each.summary)
            yield from _facts_to_add(each, item)
    if not wide and item.message and item.message not in printed and item.message not in item.text:
        printed.add(item.message)
        yield f"first attempt: {item.message}"
    if wide and item.details and item.details not in item.text:
        yield item.details


def _facts_to_add(finding: ShownFinding, item: StoryItem) -> list[str]:
    """Return the facts of a finding that the item lacks. If its wait names a later cause, one is enough."""
    if finding.summary not in item.text and any(map(_WAIT.match, item.facts[1:])):
        return [f"at first, {finding.summary}"]
    return [fact for fact in (finding.summary, *finding.further_clauses) if fact not in item.text]


def _entry_row(entry: HistoryEntry, *, wide: bool) -> list[Cell]:
    cells: list[Cell] = [str(entry.position)]
    cells.append((entry.at if wide else truncate_to_seconds(entry.at), FAINT))
    cells.append(entry.type)
    if wide:
        cells += [entry.actor, "" if entry.cause is None else str(entry.cause)]
    return [*cells, _coloured_summary_cell(entry.summary_with_writer)]


def _coloured_summary_cell(summary: str) -> Cell:
    named = (style for word, style in STATUS_COLOURS.items() if f": {word}" in summary)
    return summary, next(named, "")
