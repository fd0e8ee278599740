"""The history of an object as text: one line for each event, or for each item of its story."""

from collections.abc import Iterable

from rich.text import Text

from ganger.cli.console import PIPE, STATUS_COLOURS, Screen
from ganger.cli.text.lines import FAINT, Cell, TextLines
from ganger.cli.text.tables import add_listing_table
from ganger.domain.kube.times import truncate_to_seconds
from ganger.history.history import HistoryEntry
from ganger.why.story.items import StoryPage


def render_history(entries: Iterable[HistoryEntry], *, wide: bool = False, screen: Screen = PIPE) -> Text:
    """Format history entries as a table; `wide` adds microseconds, actor and cause."""
    headers = ["POSITION", "TIME", "EVENT", *(["ACTOR", "CAUSE"] if wide else []), "WHAT HAPPENED"]
    rows = [_entry_row(entry, wide=wide) for entry in entries]
    page = TextLines(screen)
    add_listing_table(page, headers, rows, align="><<<>~" if wide else "><<~")
    return page.text()


def render_story(story: StoryPage, *, wide: bool = False, screen: Screen = PIPE) -> Text:
    """Format a condensed history as a table, without repeated causes; `wide` adds all details."""
    rows: list[list[Cell]] = []
    printed: set[str] = set()
    uid, has_lives = None, len({item.uid for item in story.items} - {None}) > 1
    for item in story.items:
        if has_lives and item.uid not in (None, uid):
            uid, printed = item.uid, set()
            rows.append(["", "", "", (f"uid {uid}:", FAINT)])
        time = item.time if wide else truncate_to_seconds(item.time)
        rows.append([str(item.position), (time, FAINT), str(item.count), _coloured_summary_cell(item.text)])
        for each in (item.findings or ())[: None if wide else 1]:
            if wide or each.text not in printed:
                rows.append(["", "", "", f"  {each.code} ({each.status}): {each.text}"])
            printed.add(each.text)
        if not wide and item.message and item.message not in printed and item.message not in item.text:
            rows.append(["", "", "", f"  first attempt: {item.message}"])
            printed.add(item.message)
        if wide and item.details and item.details not in item.text:
            rows.append(["", "", "", f"  {item.details}"])
    page = TextLines(screen)
    if story.summary:
        page.add_line(f"It {story.summary}.")
    add_listing_table(page, ("POSITION", "TIME", "EVENTS", "WHAT HAPPENED"), rows, align="><>~")
    return page.text()


def _entry_row(entry: HistoryEntry, *, wide: bool) -> list[Cell]:
    cells: list[Cell] = [str(entry.position)]
    cells.append((entry.at if wide else truncate_to_seconds(entry.at), FAINT))
    cells.append(entry.type)
    if wide:
        cells += [entry.actor, "" if entry.cause is None else str(entry.cause)]
    return [*cells, _coloured_summary_cell(entry.summary)]


def _coloured_summary_cell(summary: str) -> Cell:
    named = (style for word, style in STATUS_COLOURS.items() if f": {word}" in summary)
    return summary, next(named, "")
