"""The first lines of `why`: the headline, the counts, the causes, what the cluster said, and what would help.

The causes and the quote come before the commands, so they are among the first twelve lines. Then follow as
many remedies as fit. A remedy is whole, with all its commands, or left out. Level 2 cuts nothing.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from ganger.cli.console import STYLES
from ganger.cli.text.lines import FAINT, LABEL, LABEL_WIDTH, TextLines, shortened, wrapped
from ganger.domain.findings.finding import Effect, Stage
from ganger.domain.findings.harm import USE_POLICY
from ganger.domain.findings.shown import ShownFinding
from ganger.domain.kube.long_messages import cut_message
from ganger.queries.why.answer.explanation import Brief, Explanation, HelpfulChange
from ganger.queries.why.answer.headline import (
    headline_of,
    other_findings,
    quotes_of,
    remedies_of,
    result_of,
    warnings_beside,
    what_was_not_tried,
    why_no_help,
)

USUAL_LINES: Final = 18
LINES_OF_CAUSES: Final = (8, 6)
"""The causes get the first of these with which the first remedy fits."""

_WIDTH: Final = 100 - 2 - LABEL_WIDTH
_MOST_WARNINGS: Final = 3
_LONGEST_QUOTE: Final = 600
_LONGEST_WARNING: Final = 240
_MOST_OTHERS: Final = 4
_MOST_REMEDIES: Final = 3
_COLOURS: Final = {Effect.BLOCKS: "red", Effect.CLEARED: "green"}


def add_headline(page: TextLines, answer: Brief) -> None:
    headline = headline_of(answer)
    style = _COLOURS.get(headline.status, STYLES["Pending"]) if headline.status else LABEL
    page.line(
        (headline.name, LABEL), " ", (headline.state, style), headline.summary and f": {headline.summary}"
    )


def add_causes(page: TextLines, answer: Explanation, *, is_whole: bool, room: int) -> None:
    """The clauses of the headline, and the other findings. In short, the doubts share a passage."""
    headline, others = headline_of(answer), other_findings(answer)
    clauses = [line for each in headline.clauses for line in wrapped(each, _WIDTH, None if is_whole else 3)]
    if is_whole:
        labelled = [(label, wrapped(each.text, _WIDTH)) for label, each in others]
    else:
        labelled = list(_briefly(others, room))
        if len(clauses) > (left := room - sum(len(lines) for _, lines in labelled)):
            clauses[left - 1 :] = [shortened("; ".join(clauses[left - 1 :]), _WIDTH)]
    above = ""
    for label, lines in (("Because", clauses), *labelled):
        page.passage("" if label == above else label, lines)
        above = label


def _briefly(others: Sequence[tuple[str, ShownFinding]], room: int) -> Iterator[tuple[str, list[str]]]:
    """The names and figures are in the clauses, so the summary of a cause is the first thing to go."""
    causes = [(label, each) for label, each in others if each.status is not Effect.UNKNOWN][:_MOST_OTHERS]
    most = 2 if len(causes) < 3 and room == LINES_OF_CAUSES[0] else 1
    for label, each in causes:
        text = each.summary if each.status is Effect.CLEARED else each.text
        yield label, wrapped(text if len(text) <= most * _WIDTH else each.details, _WIDTH, most)
    if doubts := [(label, each) for label, each in others if each.status is Effect.UNKNOWN]:
        texts = (each.summary if each.is_about_unread else each.text for _, each in doubts)
        yield doubts[0][0], wrapped("; ".join(texts), _WIDTH, most)


def add_quotes(page: TextLines, answer: Explanation, *, is_whole: bool) -> None:
    """What other programs said. A message stays in one line, so that it can be searched for."""

    def message(text: str, most: int = _LONGEST_QUOTE) -> tuple[str, str]:
        return text if is_whole else " ".join(cut_message(text, most).splitlines()), FAINT

    quotes = dict(list(quotes_of(answer).items())[: None if is_whole else 1])
    for quote, opinion in quotes.items():
        who = f"{quote.by}, since {quote.since}" if quote.since else quote.by
        page.labelled("Said by", "; ".join(filter(None, (who, opinion))))
        page.fact("", message(quote.message))
    is_unsaid = not (quotes or answer.placed or answer.before is not None)
    has_message = is_unsaid and (not answer.rules or answer.hold is not None or answer.attempt is not None)
    warnings = warnings_beside(answer, quotes, answer.summary if has_message else "")
    has_nodes = any(each.stage is Stage.BINDING and each.is_blocking for each in answer.findings)
    if has_message:
        page.fact("Message", message(answer.summary))
    elif is_unsaid and answer.waiting_since is not None and not warnings and not has_nodes:
        page.fact("Said by", "no message of its scheduler was found")
    for number, (about, each) in enumerate(warnings[: None if is_whole else _MOST_WARNINGS]):
        lead = shortened(f"{about}: {each.reason}" if each.reason else about, _WIDTH)
        page.labelled("" if number else "Warnings", f"{lead}: ", message(each.message, _LONGEST_WARNING))


def add_remedies(
    page: TextLines, answer: Explanation, *, is_whole: bool, searched: bool, must_fit: bool
) -> int:
    """Returns how many are left out. One line stays free for the answer's end, and one for the policy.

    The first remedy is always there. If it `must_fit` and does not, it lacks its commands.
    """
    remedies, shown = remedies_of(answer), 0
    policy = [line for each in remedies[1:] if each.kind == USE_POLICY for line in remedy_lines(each)]
    first_to_stop = next((each for each in remedies if each.loses), None)  # it names who has the room
    limit = _limit_of_search(answer, is_whole=is_whole)
    for remedy in remedies:
        if shown and remedy.kind == USE_POLICY:
            continue
        lines = list(remedy_lines(remedy))
        length = len(page.lines) + len("\n".join(lines).splitlines()) + 1 + len(limit)
        length += len(policy) if shown else 0
        is_spare = shown >= _MOST_REMEDIES and remedy is not first_to_stop
        if not is_whole and (is_spare or length > USUAL_LINES):
            if shown:
                break  # a later remedy does more harm, so it does not take the place of this one
            if must_fit:
                lines = _without_commands(remedy, USUAL_LINES - len(page.lines) - 1 - len(limit))
        page.passage("" if shown else "Would help", lines)
        shown += 1
    if policy and (is_whole or (shown and len(page.lines) + len(policy) + 1 + len(limit) <= USUAL_LINES)):
        page.passage("", policy)
        shown += 1
    if not remedies:
        none = why_no_help(answer) if searched else "not searched for, since --deadline is 0"
        page.passage("Would help", wrapped(none, _WIDTH, None if is_whole else 3))
    page.passage("", limit)
    return len(remedies) - shown


def _limit_of_search(answer: Explanation, *, is_whole: bool) -> list[str]:
    if not answer.would_help_cut_off:
        return []
    left = what_was_not_tried(answer)
    named = wrapped(left, _WIDTH, None if is_whole else 1) if left else []
    return ["the search for more reached its limit; --deadline extends it", *named]


def remedy_lines(remedy: HelpfulChange) -> Iterable[str]:
    yield from wrapped(f"{remedy.change} ({result_of(remedy)})", _WIDTH)
    yield from (f"  {each}" for each in remedy.commands)


def _without_commands(remedy: HelpfulChange, most: int) -> list[str]:
    """The result of its test is never cut off."""
    lines = wrapped(f"{remedy.change} ({result_of(remedy)})", _WIDTH)
    if len(lines) <= most:
        return lines
    return [*wrapped(remedy.change, _WIDTH, max(most - 1, 1)), shortened(f"({result_of(remedy)})", _WIDTH)]
