"""The text of `ganger changes`: a table of operations, or one operation with its victims."""

from collections.abc import Sequence
from itertools import zip_longest
from typing import Final

from rich.cells import cell_len
from rich.text import Text

from ganger.changes.items import Changes, ListedOperation
from ganger.changes.wording import (
    EARLIER_HEADING,
    ChangesWording,
    SameHarm,
    fold_label_edits,
    group_by_cause,
    group_by_harm,
    in_listed_order,
)
from ganger.cli.console import Screen, align_columns
from ganger.cli.text.lines import FAINT, LABEL, TextLines, wrap_lines
from ganger.cli.text.short_answer import remedy_lines
from ganger.cli.text.tables import add_table
from ganger.tables.unsafe_characters import escape_to_one_line

_HEADERS: Final = ("POSITION", "WHEN", "BY")
_GAP: Final = "  "
_INDENT: Final = " " * len(_HEADERS[0]) + _GAP
_MIN_TEXT_WIDTH: Final = 36
"""The columns WHAT and EFFECT each need so much. Otherwise they stand below their row."""
_MAX_SINGLE_CHANGES: Final = 40


def render_operations(answer: Changes, screen: Screen, hint: str) -> Text:
    """Format the operations of a period. `hint` is the command that prints one of them."""
    page = TextLines(screen)
    words = ChangesWording(answer, zone=None)
    headline = Text(escape_to_one_line(words.headline()), LABEL)
    page.add_with_prefix(Text(), headline, hang=2, wraps=not screen.is_pipe)
    page.add_line(words.period_line(), hang=2)
    if operations := in_listed_order(answer.operations):
        page.add_blank_line()
        _add_operations(page, words, fold_label_edits(operations))
    if any(each.hurt and each.position for each in operations):
        page.add_line((f"For causes and remedies: `{hint}`", FAINT), hang=2)
    _add_suspicions(page, words)
    if unexplained := words.unexplained():
        page.add_line(unexplained, hang=2)
    if earlier := in_listed_order(answer.earlier_operations):
        page.add_blank_line()
        page.add_line((f"{EARLIER_HEADING}:", LABEL))
        _add_operations(page, words, earlier)
    if others := words.others():
        page.add_line(others, hang=2)
    if answer.untested_operations and answer.other_operations:
        page.add_line(("To list the other changes too, add --all.", FAINT), hang=2)
    return _end_with_limits(page, words)


def _add_suspicions(page: TextLines, words: ChangesWording) -> None:
    for suspicion in words.suspicions():
        page.add_line(suspicion.heading, hang=4)
        for line in map(escape_to_one_line, suspicion.changes):
            page.add_with_prefix(Text(_GAP), Text(line), hang=2, wraps=not page.screen.is_pipe)


def _add_operations(page: TextLines, words: ChangesWording, operations: Sequence[ListedOperation]) -> None:
    rows = [
        (str(each.position or "-").rjust(len(_HEADERS[0])), words.when(each), each.writer or "-")
        for each in operations
    ]
    lines = align_columns([_HEADERS, *rows], gap=_GAP)
    lead_width = max(map(len, lines)) + len(_GAP)
    header, *leads = (line.ljust(lead_width) for line in lines)
    half = (page.width - lead_width - len(_GAP)) // 2
    has_hurt_column = half >= _MIN_TEXT_WIDTH and not page.screen.is_pipe
    if has_hurt_column:
        header += f"{'WHAT'.ljust(half)}{_GAP}EFFECT"
    elif _fits_beside(page, header):
        header += "WHAT"
    page.add_line((header.rstrip(), LABEL))
    for lead, operation in zip(leads, operations, strict=True):
        what = escape_to_one_line(words.what(operation))
        if has_hurt_column:
            _add_wide_row(page, lead, what, group_by_harm(operation), half)
        else:
            _add_narrow_row(page, lead, what, group_by_harm(operation))
    page.add_blank_line()


def _fits_beside(page: TextLines, lead: str) -> bool:
    return page.screen.is_pipe or page.width - len(lead) >= _MIN_TEXT_WIDTH


def _add_wide_row(page: TextLines, lead: str, what: str, harms: Sequence[SameHarm], width: int) -> None:
    hurt = [(line, _style_of(same)) for same in harms for line in wrap_lines(same.describe(), width, hang=2)]
    for left, right in zip_longest(wrap_lines(what, width, hang=2), hurt, fillvalue=""):
        padding = " " * (width - cell_len(left)) + _GAP
        page.add_raw_line(Text.assemble(lead, left, padding, right))
        lead = " " * len(lead)


def _add_narrow_row(page: TextLines, lead: str, what: str, harms: Sequence[SameHarm]) -> None:
    wraps = not page.screen.is_pipe
    if not _fits_beside(page, lead):
        page.add_line(lead.rstrip())
        lead = _INDENT
    page.add_with_prefix(Text(lead), Text(what), hang=2, wraps=wraps)
    for same in harms:
        effect = Text.assemble(("effect: ", FAINT), (same.describe(), _style_of(same)))
        page.add_with_prefix(Text(" " * len(lead) + _GAP), effect, hang=2, wraps=wraps)


def _style_of(same: SameHarm) -> str:
    return "" if same.is_minor else "red"


def render_one_operation(answer: Changes, screen: Screen) -> Text:
    """Format the answer about one position: the single changes, and the victims with their remedies."""
    page = TextLines(screen)
    words = ChangesWording(answer, zone=None)
    for operation in answer.operations:
        page.add_line((escape_to_one_line(words.what(operation)), LABEL), hang=4)
        page.add_labelled("When", words.when(operation))
        page.add_field_if_set("By", operation.writer or "")
        page.add_labelled("Examined", words.period())
        if not operation.hurt:
            page.add_labelled("Effect", words.no_harm(operation))
        page.add_blank_line()
        _add_single_changes(page, words, operation)
        for same in group_by_cause(operation):
            page.add_blank_line()
            _add_victims(page, same)
        page.add_blank_line()
    _add_suspicions(page, words)
    return _end_with_limits(page, words)


def _add_single_changes(page: TextLines, words: ChangesWording, operation: ListedOperation) -> None:
    shown = operation.changes[:_MAX_SINGLE_CHANGES]
    rows = [(str(each.position or "-"), words.time(each.time), each.text) for each in shown]
    add_table(page, ("POSITION", "WHEN", "CHANGE"), rows, align="><~")
    if more := len(operation.changes) - len(shown):
        page.add_line((f"  and {more} more, which -o json lists", FAINT))


def _add_victims(page: TextLines, same: SameHarm) -> None:
    page.add_line((same.describe(names_all=True), _style_of(same)), hang=4)
    facts = filter(None, (same.first.cause, same.first.detail))
    page.add_labelled_lines("Because", [line for fact in facts for line in wrap_lines(fact, page.fact_width)])
    if same.first.remedy is not None:
        page.add_labelled_lines("Would help", remedy_lines(same.first.remedy, page.fact_width))
        page.add_field_if_set("Note", same.first.remedy.caveat)


def _end_with_limits(page: TextLines, words: ChangesWording) -> Text:
    for sentence in words.limits():
        page.add_line(sentence, hang=2)
    text = page.text()
    text.rstrip()
    return text
