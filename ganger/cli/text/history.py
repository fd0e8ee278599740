"""The history of an object as text: one line for each event, or for each item of its story."""

from collections.abc import Iterable

from msgspec import UnsetType
from rich.text import Text

from ganger.audit.story.items import StoryPage
from ganger.audit.story.reading import full_rows_of_story, rows_of_story
from ganger.cli.console import PIPE, STATUS_COLOURS, Screen
from ganger.cli.text.lines import FAINT, LABEL, Cell, TextLines, wrap_lines
from ganger.cli.text.tables import BELOW_INDENT, add_listing_table
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import truncate_to_seconds
from ganger.history.history import HistoryEntry

_STORY_COLUMNS, _MICROSECONDS, _NARROWEST_TEXT = 43, 7, 24
"""The columns before the text of a story, those that `wide` adds, and the fewest for the text.

With fewer, the table puts the text below its row."""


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
    width = screen.width - _STORY_COLUMNS - _MICROSECONDS * wide
    is_below = width + 3 < _NARROWEST_TEXT  # the table first gives up a space in each of its gaps
    width = screen.width - len(BELOW_INDENT) if is_below else max(width, _NARROWEST_TEXT)
    headline, *durations = story.opening_lines(job) or [""]
    uid, has_lives = None, len({item.uid for item in story.items} - {None}) > 1
    for item, lines in (full_rows_of_story if wide else rows_of_story)(story):
        if has_lives and item.uid not in (None, uid):
            uid = item.uid
            rows.append(["", "", "", (f"uid {uid}:", FAINT)])
        time = item.time if wide else truncate_to_seconds(item.time)
        first, *facts = (line.text for line in lines)
        head, *rest = wrap_lines(first, width, hang=4)
        rows.append([str(item.position), (time, FAINT), str(item.count), (head, _colour_of(item.reason))])
        rest += (f"  {line}" for fact in facts for line in wrap_lines(fact, width - 2, hang=2))
        rows += (["", "", "", line] for line in rest)
    page = TextLines(screen)
    if headline:
        page.add_line((headline, LABEL), hang=2)
        for line in durations:
            page.add_line(line)
    add_listing_table(page, ("POSITION", "TIME", "EVENTS", "WHAT HAPPENED"), rows, align="><>~")
    return page.text()


def _entry_row(entry: HistoryEntry, *, wide: bool) -> list[Cell]:
    cells: list[Cell] = [str(entry.position)]
    cells.append((entry.at if wide else truncate_to_seconds(entry.at), FAINT))
    cells.append(entry.type)
    if wide:
        cells += [entry.actor, "" if entry.cause is None else str(entry.cause)]
    return [*cells, (entry.summary_with_writer, _colour_of(entry.reason))]


def _colour_of(reason: str | UnsetType) -> str:
    """A reason such as `FailedMount` has the colour of the status with which it begins."""
    return next(
        (style for status, style in STATUS_COLOURS.items() if reason and reason.startswith(status)), ""
    )
