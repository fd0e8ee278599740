"""The first lines of `why`: the headline, the counts, the causes, what the cluster said, and what would help.

The causes and the quote come before the commands, so they are among the first twelve lines. Then follow as
many remedies as fit. A remedy is whole, with all its commands, or left out. Level 2 cuts nothing.
All numbers of lines are those of a screen of 100 columns; a narrower screen gets more lines.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from ganger.cli.console import STYLES
from ganger.cli.text.lines import LABEL, Command, TextLines, shortened, wrapped
from ganger.domain.findings.finding import Effect, Stage
from ganger.domain.findings.shown import ShownFinding
from ganger.domain.kube.wording import shorten_message
from ganger.why.answer.explanation import Brief, Explanation, HelpfulChange
from ganger.why.answer.headline import (
    describe_test_result,
    headline_of,
    no_remedy_message,
    quotes_with_opinions,
    remedies_of,
    rival_jobs_caveat,
    secondary_findings,
    unquoted_warnings,
    untried_remedies_text,
)
from ganger.why.answer.wait_lines import format_time_since


class Room(NamedTuple):
    """The lines for the headline with the counts and the causes, for the quote, and for each warning."""

    causes: int
    quote: int
    warning: int


USUAL_LINES: Final = 18
ROOMS: Final = (Room(10, 4, 2), Room(10, 2, 1), Room(8, 2, 1))
"""A short answer gets the first of these with which the first remedy fits."""

_MOST_WARNINGS: Final = 3
_LONGEST_QUOTE: Final = 600
_LONGEST_WARNING: Final = 240
_MOST_OTHERS: Final = 4
_MOST_REMEDIES: Final = 4
_DOUBTS: Final = "Not checked"
_COLOURS: Final = {Effect.BLOCKS: "red", Effect.CLEARED: "green"}


def add_headline(page: TextLines, answer: Brief) -> None:
    headline = headline_of(answer)
    style = _COLOURS.get(headline.status, STYLES["Pending"]) if headline.status else LABEL
    summary = headline.summary and f": {headline.summary}"
    page.line((headline.name, LABEL), " ", (headline.state, style), summary, hang=4)


def add_causes(page: TextLines, answer: Explanation, counts: tuple[str, str], room: Room | None) -> None:
    """Add the `counts`, the clauses of the headline, and the other findings; without a `room`, all of them.

    What is fine, the counts and the cleared findings, gets only the lines that the causes leave.
    """
    clauses, others, width = headline_of(answer).clauses, secondary_findings(answer), page.fact_width
    if room is None:
        passages = [("Because", wrapped(each, width)) for each in clauses]
        passages += [(label, wrapped(each.text, width)) for label, each in others]
        page.fact(*counts)
    else:
        left = page.scaled(room.causes) - len(page.lines)
        causes, is_cut = _cut_causes(page, clauses, others, left)
        left = 0 if is_cut else left - sum(len(lines) for _, lines in causes)
        if len(lines := wrapped(counts[1], width)) <= left:
            page.passage(counts[0], lines)
            left -= len(lines)
        passages = [each for each in causes if each[0] != _DOUBTS]
        for label, each in others:
            if each.status is Effect.CLEARED and len(lines := wrapped(each.summary, width)) <= left:
                passages.append((label, lines))
                left -= len(lines)
        passages += [each for each in causes if each[0] == _DOUBTS]
    above = ""
    for label, lines in passages:
        page.passage("" if label == above else label, lines)
        above = label


def _cut_causes(
    page: TextLines, clauses: Sequence[str], others: Sequence[tuple[str, ShownFinding]], room: int
) -> tuple[list[tuple[str, list[str]]], bool]:
    """Return the causes and the doubts in `room` lines, and whether a cause was cut for that.

    The doubts share a passage. A cause has its names and figures in its clauses, so its summary goes first.
    """
    width, brief = page.fact_width, page.scaled(2)
    causes = [(label, each) for label, each in others if each.status not in (Effect.UNKNOWN, Effect.CLEARED)]
    doubts = "; ".join(
        each.summary if each.is_about_unread else each.text
        for _, each in others
        if each.status is Effect.UNKNOWN
    )

    def passages(most: int | None) -> Iterator[tuple[str, list[str]]]:
        yield (
            "Because",
            [line for each in clauses for line in wrapped(each, width, most and max(most, brief + 1))],
        )
        for label, each in causes[:_MOST_OTHERS]:
            is_brief = len(wrapped(each.text, width)) <= min(most or brief, brief)
            yield label, wrapped(each.text if is_brief else each.details, width, most)
        yield _DOUBTS, wrapped(doubts, width, min(most or brief, brief))

    for most in (None, *range(room, 0, -1)):
        if sum(len(lines) for _, lines in passages(most)) <= room:
            return list(passages(most)), most is not None or len(causes) > _MOST_OTHERS
    (_, first), *further = found = list(passages(1))
    left = max(room - sum(len(lines) for _, lines in further), 1)
    if len(first) > left:
        first[left - 1 :] = [shortened("; ".join(first[left - 1 :]), width)]
    return found, True


def add_quotes(page: TextLines, answer: Explanation, room: Room | None, *, exact: bool) -> None:
    """Add what other programs said; without a `room`, all of it."""

    def add(label: str, lead: str, message: str, *, is_warning: bool = False) -> None:
        if room is None:
            page.quote(label, lead, message)
            return
        longest, most = (_LONGEST_WARNING, room.warning) if is_warning else (_LONGEST_QUOTE, room.quote)
        page.quote(label, lead, " ".join(shorten_message(message, longest).splitlines()), page.scaled(most))

    quotes = dict(list(quotes_with_opinions(answer).items())[: None if room is None else 1])
    for quote, opinion in quotes.items():
        who = ", ".join(filter(None, (quote.by, format_time_since(answer, quote.since, exact=exact))))
        page.labelled("Said by", "; ".join(filter(None, (who, opinion))))
        if quote.message:
            add("", "", quote.message)
    is_unsaid = not (quotes or answer.placed or answer.before is not None)
    has_message = is_unsaid and (not answer.rules or answer.hold is not None or answer.attempt is not None)
    warnings = unquoted_warnings(answer, quotes, answer.summary if has_message else "")
    has_nodes = any(each.stage is Stage.BINDING and each.is_blocking for each in answer.findings)
    if has_message and answer.summary:
        add("Message", "", answer.summary)
    elif is_unsaid and not has_message and answer.waiting_since is not None and not (warnings or has_nodes):
        page.fact("Said by", "no message of its scheduler was found")
    for number, (about, each) in enumerate(warnings[: None if room is None else _MOST_WARNINGS]):
        lead = f"{about}: {each.reason}: " if each.reason else f"{about}: "
        add("" if number else "Warnings", lead, each.message, is_warning=True)


def add_remedies(
    page: TextLines, answer: Explanation, *, is_whole: bool, searched: bool, must_fit: bool
) -> int:
    """Add the remedies and the note on their rivals. Returns how many helpful remedies are left out.

    The first remedy is always there. If it `must_fit` and does not, it lacks its commands. One line stays
    free for the answer's end.
    """
    every, width = remedies_of(answer), page.fact_width
    limit = _limit_of_search(answer, width, is_whole=is_whole)
    failures = [line for each in answer.would_help_failures or () for line in wrapped(each, width)]

    def notes(remedies: Sequence[HelpfulChange]) -> list[str]:
        return [*wrapped(rival_jobs_caveat(remedies), width, None if is_whole else page.scaled(2)), *failures]

    shown: list[HelpfulChange] = []
    for remedy in every if is_whole else [each for each in every if each.level == 1][:_MOST_REMEDIES]:
        lines = list(remedy_lines(remedy, width))
        left = page.scaled(USUAL_LINES) - len(page.lines) - 1 - len(limit) - len(notes([*shown, remedy]))
        if not is_whole and len("\n".join(lines).splitlines()) > left:
            if shown:
                break  # a later remedy does more harm, so it does not take the place of this one
            if must_fit:
                lines = _without_commands(remedy, width, left)
        page.passage("" if shown else "Would help", lines)
        shown.append(remedy)
    if not shown:
        none = no_remedy_message(answer) if searched else "not searched for, since --deadline is 0"
        page.passage("Would help", wrapped(none, width, None if is_whole else page.scaled(3)))
    page.passage("", limit)
    page.passage("Note", notes(shown))
    return sum(each not in shown and not each.is_not_enough for each in every)


def _limit_of_search(answer: Explanation, width: int, *, is_whole: bool) -> list[str]:
    if not answer.would_help_cut_off:
        return []
    left = untried_remedies_text(answer)
    named = wrapped(left, width, None if is_whole else 1) if left else []
    return [*wrapped("the search for more reached its limit; --deadline extends it", width), *named]


def remedy_lines(remedy: HelpfulChange, width: int) -> Iterable[str]:
    yield from wrapped(f"{remedy.change} ({describe_test_result(remedy)})", width, hang=2)
    yield from (Command(f"  {each}") for each in remedy.commands)


def _without_commands(remedy: HelpfulChange, width: int, most: int) -> list[str]:
    """The result of its test is never cut off."""
    lines = wrapped(f"{remedy.change} ({describe_test_result(remedy)})", width, hang=2)
    if len(lines) <= most:
        return lines
    change = wrapped(remedy.change, width, max(most - 1, 1), hang=2)
    return [*change, shortened(f"  ({describe_test_result(remedy)})", width)]
