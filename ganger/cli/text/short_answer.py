"""The first lines of `why`: the headline, the counts, the causes, what the cluster reported, and what would
help.

The causes come first, and have 13 lines at most. Then follow the quote and the remedies that a page also
offers. A remedy has all its commands, or none. Level 2 cuts nothing.
All numbers of lines are those of a screen of 100 columns; a narrower screen gets more lines.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.cli.console import STATUS_COLOURS
from ganger.cli.source.flags import hint_command_at_same_moment
from ganger.cli.text.lines import LABEL, TextLines, UnbrokenLine, truncate_line, wrap_lines
from ganger.cli.text.stop_lines import all_stop_lines, stops_line
from ganger.domain.kube.wording import shorten_message
from ganger.interpreting.findings.finding import Effect, Outlook, Stage
from ganger.interpreting.findings.shortage import Horizon
from ganger.interpreting.findings.shown import ShownFinding, ShownWarning
from ganger.why.answer.explanation import Brief, Explanation, HelpfulChange
from ganger.why.answer.headline import (
    Headline,
    agreement_text_by_quote,
    could_change_answer,
    describe_remedy,
    describe_remedy_test_result,
    headline_of,
    no_remedy_message,
    offered_remedies,
    remedies_of,
    rival_jobs_caveat,
    secondary_findings,
    untried_remedies_text,
    warnings_not_yet_shown,
    without_side_remarks,
)
from ganger.why.answer.shown_changes import change_lines, describe_search_limits
from ganger.why.answer.wait_lines import format_past_time, format_time_since


class LineBudget(NamedTuple):
    """The most lines that a short answer gives to the causes, to a quoted message, and to a warning."""

    causes: int
    quote: int
    warning: int


MAX_ANSWER_LINES: Final = 18
LINE_BUDGETS: Final = (LineBudget(13, 4, 2), LineBudget(12, 2, 1), LineBudget(10, 2, 1), LineBudget(8, 2, 1))
"""A short answer gets the first of these with which the remedies fit."""

_LINES_WITH_NOTES: Final = 10
_MAX_WARNINGS: Final = 3
_MAX_WARNINGS_AFTER_START: Final = 5
_MAX_QUOTE_CHARS: Final = 600
_MAX_WARNING_CHARS: Final = 240
_MAX_OTHER_CAUSES: Final = 4
_MAX_OTHER_FACTS: Final = 3
_MAX_CIRCUMSTANCES: Final = 2
_MAX_CHANGES: Final = 4
_DOUBTS_LABEL: Final = "Not checked"
_COLOURS: Final = {Effect.BLOCKS: "red", Effect.CLEARED: "green"}


def add_headline(page: TextLines, answer: Brief) -> None:
    headline = headline_of(answer)
    style = _COLOURS.get(headline.status, STATUS_COLOURS["Pending"]) if headline.status else LABEL
    summary = headline.summary and f": {headline.summary}"
    page.add_line((headline.name, LABEL), " ", (headline.state, style), summary, hang=4)


def add_causes(
    page: TextLines, answer: Explanation, counts: tuple[str, str], room: LineBudget | None
) -> None:
    """Add the Pod counts and the reasons why a job waits, within a line budget unless `room` is None.

    Blocking causes have priority: the counts and the checks that passed appear only if lines are left.
    """
    headline, others, width = headline_of(answer), secondary_findings(answer), page.fact_width
    if room is None:
        passages = [(headline.label, wrap_lines(each, width)) for each in headline.clauses]
        passages += [(label, wrap_lines(fact, width)) for label, each in others for fact in _facts_of(each)]
        page.add_field_if_set(*counts)
    else:
        others = [
            (label, _shorten_if_passing(answer, each))
            for label, each in others
            if each.level == 1 and could_change_answer(each, answer)
        ]
        left = page.scale_line_count(min(room.causes, _LINES_WITH_NOTES)) - len(page.lines)
        causes, is_cut = _fit_causes_to_lines(page, headline, others, left)
        if is_cut:  # notes go before a cause is cut
            kept = [each for each in others if not each[1].is_about_unread]
            causes, _ = _fit_causes_to_lines(
                page, headline, kept, page.scale_line_count(room.causes) - len(page.lines)
            )
        left = 0 if is_cut else left - sum(len(lines) for _, lines in causes)
        if len(lines := wrap_lines(counts[1], width)) <= left:
            page.add_labelled_lines(counts[0], lines)
            left -= len(lines)
        passages = [each for each in causes if each[0] != _DOUBTS_LABEL]
        for label, each in others:
            if each.status is Effect.CLEARED and len(lines := wrap_lines(each.summary, width)) <= left:
                passages.append((label, lines))
                left -= len(lines)
        passages += [each for each in causes if each[0] == _DOUBTS_LABEL]
    above = ""
    for label, lines in passages:
        page.add_labelled_lines("" if label == above else label, lines)
        above = label


def _facts_of(finding: ShownFinding) -> tuple[str, ...]:
    return finding.summary, *finding.further_clauses


def _shorten_if_passing(answer: Explanation, finding: ShownFinding) -> ShownFinding:
    """Return only the summary of a later obstacle that a wait clears."""
    is_shortage_of_today = finding.shortage and finding.shortage.horizon is Horizon.NOW
    if finding.status is Effect.WOULD_BLOCK and (answer.outlook is Outlook.WAITING or is_shortage_of_today):
        return replace(finding, clauses=())
    return finding


def _fit_causes_to_lines(
    page: TextLines, headline: Headline, others: Sequence[tuple[str, ShownFinding]], max_lines: int
) -> tuple[list[tuple[str, list[str]]], bool]:
    """Fit the causes and unchecked findings into `max_lines`; return them, and whether a cause was cut.

    Each fact begins a new line. A further cause loses its last facts first.
    """
    width, brief = page.fact_width, page.scale_line_count(2)
    causes = [(label, each) for label, each in others if each.status not in (Effect.UNKNOWN, Effect.CLEARED)]
    doubts = [
        each.summary if each.is_about_unread else each.text
        for _, each in others
        if each.status is Effect.UNKNOWN
    ]

    def labelled_passages(most: int | None) -> Iterator[tuple[str, list[str]]]:
        longest = most and max(most, brief + 1)
        yield headline.label, [line for each in headline.clauses for line in wrap_lines(each, width, longest)]
        for label, each in causes[:_MAX_OTHER_CAUSES]:
            for fact in _facts_of(each)[: min(most or _MAX_OTHER_FACTS, _MAX_OTHER_FACTS)]:
                yield label, wrap_lines(fact, width, most)
        yield _DOUBTS_LABEL, wrap_lines("; ".join(doubts), width, min(most or brief + 1, brief + 1))

    for most in (None, *range(max_lines, 0, -1)):
        if sum(len(lines) for _, lines in labelled_passages(most)) <= max_lines:
            return list(labelled_passages(most)), most is not None or len(causes) > _MAX_OTHER_CAUSES
    (_, first), *further = found = list(labelled_passages(1))
    left = max(max_lines - sum(len(lines) for _, lines in further), 1)
    if len(first) > left:
        first[left - 1 :] = [truncate_line("; ".join(first[left - 1 :]), width)]
    return found, True


def add_stops(page: TextLines, answer: Explanation, *, lists_all: bool) -> None:
    """Add how often the job was stopped, its last stop or all stops, and remedies for repeated causes."""
    if not answer.stop_summary:
        return
    width = page.fact_width
    texts = all_stop_lines(answer) if lists_all else [stops_line(answer)]
    page.add_labelled_lines("Stopped", [line for text in texts for line in wrap_lines(text, width, hang=2)])
    cures = answer.stop_summary.cures if lists_all else answer.stop_summary.cures[:1]
    page.add_labelled_lines("To prevent", [line for cure in cures for line in remedy_lines(cure, width)])


def add_changes(page: TextLines, answer: Explanation, *, is_whole: bool, exact: bool) -> None:
    """Add the past changes that stop the job, and why the search may have missed some."""
    lines = change_lines(answer.changes or ())
    shown = lines if is_whole or len(lines) <= _MAX_CHANGES else lines[: _MAX_CHANGES - 1]
    format_time = partial(format_past_time, answer, exact=exact)
    texts = []
    for each in shown:
        texts.append(each.describe(format_time, all_positions=is_whole))
        texts += each.circumstances if is_whole else each.circumstances[:_MAX_CIRCUMSTANCES]
    if len(shown) < len(lines):
        texts.append(f"and {len(lines) - len(shown)} later changes")
    wrapped = [line for text in texts for line in wrap_lines(text, page.fact_width, hang=2)]
    most = None if is_whole else page.scale_line_count(2)
    limits = wrap_lines(describe_search_limits(answer.changes_limits or ()), page.fact_width, most)
    page.add_labelled_lines("Changed" if lines else "Changed?", [*wrapped, *limits])


def add_quoted_messages(
    page: TextLines, answer: Explanation, room: LineBudget | None, *, exact: bool
) -> None:
    """Add messages from the scheduler and other components, cut to the line budget if there is one."""
    quotes = dict(list(agreement_text_by_quote(answer).items())[: None if room is None else 1])
    for quote, opinion in quotes.items():
        if room is not None and not (quote.message or opinion):
            continue
        who = ", ".join(filter(None, (quote.by, format_time_since(answer, quote.since, exact=exact))))
        page.add_labelled("Said by", f"{who} ({opinion})" if opinion else who)
        if quote.message:
            _add_message(page, answer, room, "", quote.message)
    is_unsaid = not quotes and _expects_scheduler_message(answer, is_whole=room is None)
    has_message = is_unsaid and (not answer.rules or answer.hold is not None or answer.attempt is not None)
    warnings = warnings_not_yet_shown(
        answer, quotes, answer.summary if has_message else "", is_whole=room is None
    )
    if has_message and answer.summary:
        _add_message(page, answer, room, "Message", answer.summary)
    elif is_unsaid and not (has_message or warnings) and _waits_for_scheduler(answer):
        page.add_field_if_set("Scheduler", "ganger found no message from its scheduler")
    _add_warnings(page, answer, room, warnings[: None if room is None else _MAX_WARNINGS])


def _expects_scheduler_message(answer: Explanation, *, is_whole: bool) -> bool:
    """Return False if the Pods have their nodes, or the object is deleted.

    While a queue holds the job, the scheduler's message adds nothing, so only a whole answer has it.
    """
    is_in_queue = any(each.stage is Stage.QUEUE and each.is_blocking for each in answer.findings[:1])
    return not answer.placed and answer.before is None and (is_whole or not is_in_queue)


def _waits_for_scheduler(answer: Explanation) -> bool:
    has_nodes = any(each.stage is Stage.BINDING and each.is_blocking for each in answer.findings)
    is_at_scheduling = all(each.stage is Stage.SCHEDULING for each in answer.findings[:1])
    return bool(answer.waiting_for_nodes_since) and is_at_scheduling and not has_nodes


def add_warnings_after_start(
    page: TextLines, answer: Explanation, room: LineBudget | None, *, exact: bool
) -> None:
    """Add what still complains about a job that has started, with the time of each message."""
    warnings = warnings_not_yet_shown(answer, (), is_whole=room is None)
    shown = warnings[: None if room is None else _MAX_WARNINGS_AFTER_START]
    dated = [
        (f"{about}, {format_past_time(answer, each.last, exact=exact)}" if each.last else about, each)
        for about, each in shown
    ]
    _add_warnings(page, answer, room, dated)
    if len(shown) < len(warnings):
        page.add_labelled("", f"and {len(warnings) - len(shown)} more; --level 2 shows all")


def _add_warnings(
    page: TextLines,
    answer: Explanation,
    room: LineBudget | None,
    warnings: Sequence[tuple[str, ShownWarning]],
) -> None:
    for number, (about, each) in enumerate(warnings):
        *leading, text = filter(None, (about, each.title, each.message))
        lead = "".join(f"{part}: " for part in leading)
        _add_message(page, answer, room, "" if number else "Warnings", text, warning_lead=lead)


def _add_message(
    page: TextLines,
    answer: Explanation,
    room: LineBudget | None,
    label: str,
    message: str,
    *,
    warning_lead: str = "",
) -> None:
    if room is None:
        page.add_quote(label, warning_lead, message)
        return
    longest, most = (_MAX_WARNING_CHARS, room.warning) if warning_lead else (_MAX_QUOTE_CHARS, room.quote)
    lines = shorten_message(without_side_remarks(message, answer), longest).splitlines()
    page.add_quote(label, warning_lead, " ".join(lines), page.scale_line_count(most))


def add_remedies(
    page: TextLines, answer: Explanation, *, is_whole: bool, searched: bool, must_fit: bool
) -> int:
    """Add the "Would help" section, and return how many helpful remedies were left out.

    All offered remedies are shown. With `must_fit`, they lose their commands, the last one first, until the
    answer is short enough. One line is left free for the closing hint.
    """
    every, width = remedies_of(answer), page.fact_width
    limit = _remedy_search_limit_lines(answer, width, is_whole=is_whole)
    failures = [line for each in answer.would_help_failures or () for line in wrap_lines(each, width)]
    shown = every if is_whole else offered_remedies(every)
    caveat = wrap_lines(rival_jobs_caveat(shown), width, None if is_whole else page.scale_line_count(2))
    notes = [*caveat, *failures]
    passages = [list(remedy_lines(remedy, width)) for remedy in shown]
    left = page.scale_line_count(MAX_ANSWER_LINES) - len(page.lines) - 1 - len(limit) - len(notes)
    for place in reversed(range(len(shown) if must_fit else 0)):
        others = sum(map(_count_lines, passages)) - _count_lines(passages[place])
        if others + _count_lines(passages[place]) > left:
            passages[place] = _remedy_without_commands(shown[place], width, left - others)
    page.add_labelled_lines("Would help", [line for lines in passages for line in lines])
    if not shown:
        none = (
            no_remedy_message(answer)
            if searched
            else "ganger did not look for remedies, because --deadline is 0"
        )
        page.add_labelled_lines(
            "Would help", wrap_lines(none, width, None if is_whole else page.scale_line_count(3))
        )
    page.add_labelled_lines("", limit)
    page.add_labelled_lines("Note", notes)
    printed = {each.change for each in shown}
    return sum(each.change not in printed and not each.is_not_enough for each in every)


def _count_lines(lines: Sequence[str]) -> int:
    return len("\n".join(lines).splitlines())


def _remedy_search_limit_lines(answer: Explanation, width: int, *, is_whole: bool) -> list[str]:
    if not answer.would_help_cut_off:
        return []
    left = untried_remedies_text(answer)
    named = wrap_lines(left, width, None if is_whole else 1) if left else []
    return [
        *wrap_lines("the search for remedies reached its time limit, which --deadline extends", width),
        *named,
    ]


def remedy_lines(remedy: HelpfulChange, width: int) -> Iterable[str]:
    yield from wrap_lines(describe_remedy(remedy), width, hang=2)
    for command in remedy.commands:
        program, _, words = command.partition(" ")
        yield UnbrokenLine(f"  {hint_command_at_same_moment(words) if program == 'ganger' else command}")


def _remedy_without_commands(remedy: HelpfulChange, width: int, most: int) -> list[str]:
    """Format a remedy without its commands, cut to `most` lines but always with its simulation result."""
    lines = wrap_lines(describe_remedy(remedy), width, hang=2)
    if len(lines) <= max(most, 2) or not describe_remedy_test_result(remedy):
        return lines
    change = wrap_lines(remedy.change, width, max(most - 1, 1), hang=2)
    return [*change, truncate_line(f"  ({describe_remedy_test_result(remedy)})", width)]
