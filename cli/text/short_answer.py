"""The first lines of `why`: the headline, the counts, the causes, what the cluster said, and what would help.

The causes and the quote come before the commands, so they are among the first twelve lines. Then follow as
many remedies as fit. A remedy is whole, with all its commands, or left out. Level 2 cuts nothing.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from ganger.cli.console import STYLES
from ganger.cli.text.lines import FAINT, LABEL, LABEL_WIDTH, TextLines, shortened, wrapped
from ganger.domain.findings.finding import Effect
from ganger.domain.findings.harm import USE_POLICY
from ganger.domain.findings.shown import ShownFinding
from ganger.queries.why.answer.explanation import Brief, Explanation, HelpfulChange
from ganger.queries.why.answer.headline import (
    headline_of,
    other_findings,
    quotes_of,
    remedies_of,
    result_of,
    why_no_help,
)

USUAL_LINES: Final = 18
MOST_LINES: Final = 24
"""Only the first remedy makes an answer longer than usual."""

_WIDTH: Final = 100 - 2 - LABEL_WIDTH
_LINES_OF_CAUSES: Final = 8
_MOST_OTHERS: Final = 4
_MOST_REMEDIES: Final = 3
_COLOURS: Final = {Effect.BLOCKS: "red", Effect.CLEARED: "green"}


def add_headline(page: TextLines, answer: Brief) -> None:
    headline = headline_of(answer)
    style = _COLOURS.get(headline.status, STYLES["Pending"]) if headline.status else LABEL
    page.line(
        (headline.name, LABEL), " ", (headline.state, style), headline.summary and f": {headline.summary}"
    )


def add_causes(page: TextLines, answer: Explanation, *, is_whole: bool) -> None:
    """The clauses of the headline, and the other findings. In short, the doubts share a passage."""
    headline, others = headline_of(answer), other_findings(answer)
    clauses = [line for each in headline.clauses for line in wrapped(each, _WIDTH, None if is_whole else 3)]
    if is_whole:
        labelled = [(label, wrapped(each.text, _WIDTH)) for label, each in others]
    else:
        labelled = list(_briefly(others))
        if len(clauses) > (left := _LINES_OF_CAUSES - sum(len(lines) for _, lines in labelled)):
            clauses[left - 1 :] = [shortened("; ".join(clauses[left - 1 :]), _WIDTH)]
    above = ""
    for label, lines in (("Because", clauses), *labelled):
        page.passage("" if label == above else label, lines)
        above = label


def _briefly(others: Sequence[tuple[str, ShownFinding]]) -> Iterator[tuple[str, list[str]]]:
    """The names and figures are in the clauses, so the summary of a cause is the first thing to go."""
    causes = [(label, each) for label, each in others if each.status is not Effect.UNKNOWN][:_MOST_OTHERS]
    most = 2 if len(causes) < 3 else 1
    for label, each in causes:
        text = each.summary if each.status is Effect.CLEARED else each.text
        yield label, wrapped(text if len(text) <= most * _WIDTH else each.details, _WIDTH, most)
    if doubts := [(label, each) for label, each in others if each.status is Effect.UNKNOWN]:
        texts = (each.summary if each.is_about_unread else each.text for _, each in doubts)
        yield doubts[0][0], wrapped("; ".join(texts), _WIDTH, most)


def add_quotes(page: TextLines, answer: Explanation, *, is_whole: bool) -> None:
    """What other programs said. A message stays in one line, so that it can be searched for."""

    def message(text: str) -> tuple[str, str]:
        return text if is_whole else " ".join(text.splitlines()), FAINT

    quotes = list(quotes_of(answer).items())
    for quote, opinion in quotes if is_whole else quotes[:1]:
        who = f"{quote.by}, since {quote.since}" if quote.since else quote.by
        page.labelled("Said by", "; ".join(filter(None, (who, opinion))))
        page.fact("", message(quote.message))
    if quotes or answer.placed or answer.before is not None:
        return
    if not answer.rules or answer.hold is not None or answer.attempt is not None:
        page.fact("Message", message(answer.summary))
    elif answer.waiting_since is not None:
        page.fact("Said by", "nothing is known of what its scheduler says")


def add_remedies(page: TextLines, answer: Explanation, *, is_whole: bool, searched: bool) -> int:
    """Returns how many are left out. One line stays free for the answer's end, and one for the policy."""
    remedies, shown = remedies_of(answer), 0
    policy = [line for each in remedies[1:] if each.kind == USE_POLICY for line in _remedy(each)]
    for remedy in remedies:
        if shown and remedy.kind == USE_POLICY:
            continue
        lines = list(_remedy(remedy))
        length = len(page.lines) + len("\n".join(lines).splitlines()) + 1 + answer.would_help_cut_off
        length += len(policy) if shown else 0
        if not is_whole and (shown == _MOST_REMEDIES or length > (USUAL_LINES if shown else MOST_LINES)):
            break  # a later remedy does more harm, so it does not take the place of this one
        page.passage("" if shown else "Would help", lines)
        shown += 1
    if policy and (is_whole or (shown and len(page.lines) + len(policy) + 2 <= MOST_LINES)):
        page.passage("", policy)
        shown += 1
    if not remedies:
        none = why_no_help(answer) if searched else "not searched for, since --deadline is 0"
        page.passage("Would help", wrapped(none, _WIDTH, None if is_whole else 3))
    if answer.would_help_cut_off:
        page.labelled("", "the search for more reached its limit; --deadline extends it")
    return len(remedies) - shown


def _remedy(remedy: HelpfulChange) -> Iterable[str]:
    yield from wrapped(f"{remedy.change} ({result_of(remedy)})", _WIDTH)
    yield from (f"  {each}" for each in remedy.commands)
