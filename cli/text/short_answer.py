"""The first lines of `why`: ganger's own answer, made from findings, in twelve lines of 100 columns.

Each finding, and what would help, is a passage. If they do not all fit, they take lines in turns, so that a
long one cannot push out another. The level 2 cuts nothing.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from textwrap import wrap
from typing import Final, NamedTuple

from ganger.cli.console import STYLES
from ganger.cli.text.lines import LABEL, LABEL_WIDTH, TextLines
from ganger.domain.explaining.figures import VerdictKind
from ganger.domain.findings.finding import Effect, Stage
from ganger.domain.findings.phrase import Ref
from ganger.domain.findings.shown import ShownFinding
from ganger.queries.why.answer.explanation import Brief, Explanation
from ganger.queries.why.answer.headline import (
    HOLDING,
    LABELS,
    findings_to_tell,
    is_in_doubt,
    other_findings,
    pod_counts,
    reason_without_findings,
    result_of,
    state_of_job,
    whether_it_runs,
    why_no_help,
)

MOST_LINES: Final = 12
WIDTH: Final = 100

_TEXT_WIDTH: Final = WIDTH - 2 - LABEL_WIDTH
_LINES_OF_A_FACT: Final = 3
_CUT: Final = " …"
_LATE: Final = (Effect.UNKNOWN, Effect.CLEARED)
"""Findings that get a line only when those which keep the job from starting have two."""


class _Fact(NamedTuple):
    """A `text` that begins a line. Its `end` stays if it is cut. Its `commands` follow it, and only it."""

    text: str
    end: str = ""
    commands: Sequence[str] = ()

    def with_commands(self, most: int | None = None) -> list[str]:
        return [*self.lines(most), *(f"  {each}" for each in self.commands)]

    def lines(self, most: int | None = None) -> list[str]:
        whole = _wrapped(self.text + self.end, _TEXT_WIDTH)
        if most is None or len(whole) <= most:
            return whole
        kept = whole[: most - 1]
        rest = " ".join(_wrapped(self.text, _TEXT_WIDTH)[most - 1 :])
        last = _shortened(rest, _TEXT_WIDTH - len(self.end), is_cut=True)
        return [*kept, last + self.end]


class _Passage(NamedTuple):
    """`facts` under one label. It gets its first line in the turn `turn`, and one more in each later one.

    `shorter` stands for `facts` if these do not fit.
    """

    label: str
    facts: Sequence[_Fact]
    turn: int = 0
    shorter: Sequence[_Fact] = ()

    @property
    def size(self) -> int:
        return sum(len(fact.lines(_LINES_OF_A_FACT)) for fact in self.facts)

    def whole(self) -> list[str]:
        return [line for fact in self.facts for line in fact.with_commands()]

    def within(self, most: int) -> list[str]:
        """Commands do not count."""
        lines: list[str] = []
        for fact in self.facts if most >= self.size else self.shorter or self.facts:
            left = min(most - len(lines), _LINES_OF_A_FACT)
            if left <= 0 or (lines and fact.end and left < min(len(fact.lines()), _LINES_OF_A_FACT)):
                break  # a later remedy is more harmful, so it does not take the place of this one
            lines += fact.with_commands(left)
            most += len(fact.commands)
        return lines


def add_short_answer(page: TextLines, answer: Brief, *, level: int, past: bool, searched: bool) -> bool:
    """Add the answer to an empty `page`. Returns whether something was cut. `past`: the object is gone."""
    findings = findings_to_tell(answer)
    fits = _add_first_line(page, answer, findings, past=past)
    passages = [_Passage("Out of date?", [_Fact(gap)]) for gap in answer.not_watched or ()]
    if past:  # the answer about its deletion has its findings
        return False
    if isinstance(answer, Explanation):
        passages = [*_passages(answer, findings, level, summary_is_told=fits, searched=searched), *passages]
    elif findings and answer.placed and answer.job is None:
        passages.insert(0, _Passage("Because", [_Fact(findings[0].text)]))
    elif answer.job is None:
        page.line("  ", answer.summary or answer.note)
    shares = _shares(passages, MOST_LINES - len(page.lines))
    is_cut, above = False, ""
    for number, passage in enumerate(passages):
        lines = passage.whole() if level > 1 else passage.within(shares[number])
        is_cut |= lines != passage.whole()
        for line in lines:
            page.labelled("" if passage.label == above else passage.label, line)
            above = passage.label
    return is_cut


def _add_first_line(page: TextLines, answer: Brief, findings: Sequence[ShownFinding], *, past: bool) -> bool:
    """Returns whether it has the summary of the headline."""
    if answer.job is None:
        verdict = answer.verdict.value
        at = f" at position {answer.at.position}" if past else ""
        verb = " was " if past else " is "
        page.line(
            (answer.object.title, LABEL),
            verb,
            (verdict, STYLES.get(verdict, LABEL)),
            at or whether_it_runs(answer),
        )
        return False
    name, state = f"{answer.job.kind} {answer.job.namespace}/{answer.job.name}", state_of_job(answer)
    summary = f": {findings[0].summary}" if findings else ""
    if findings and findings[0].code == "controller.deleted" and answer.verdict is VerdictKind.DELETED:
        summary = ""
    name = _shortened(name, WIDTH - len(state) - 1)
    fits = len(f"{name} {state}{summary}") <= WIDTH or not isinstance(answer, Explanation)
    verdict = VerdictKind.SCHEDULED if answer.started else VerdictKind.UNSCHEDULABLE
    page.line((name, LABEL), " ", (state, STYLES.get(verdict.value, LABEL)), summary if fits else "")
    return fits


def _passages(
    answer: Explanation,
    findings: Sequence[ShownFinding],
    level: int,
    *,
    summary_is_told: bool,
    searched: bool,
) -> Iterator[_Passage]:
    if answer.job is not None and not any(each.code == "controller.podsNotRead" for each in findings):
        yield _Passage("Pods", [_Fact(pod_counts(answer.job))], turn=-3)
    if not is_in_doubt(answer):
        yield from _beside_start(answer.findings if answer.job is not None else ())
        return
    yield _Passage("Because", _reasons(answer, findings, summary_is_told=summary_is_told), turn=-2)
    others = sorted(other_findings(answer), key=lambda each: each.status is Effect.UNKNOWN)
    is_known = level < 2 and bool(findings) and findings[0].status in HOLDING
    unread = [each for each in others if is_known and each.code.endswith(".notRead")]
    for finding in others:
        if finding not in unread:
            yield _passage(LABELS[finding.status], finding, turn=2 if finding.status in _LATE else 0)
    if answer.verdict is not VerdictKind.DELETED:
        whole, brief = (list(_help(answer, searched=searched, is_brief=each)) for each in (False, True))
        yield _Passage("Would help", whole, shorter=brief)
    if unread:
        yield _Passage("Not checked", [_Fact("; ".join(each.summary for each in unread))], turn=2)


def _beside_start(findings: Sequence[ShownFinding]) -> Iterator[_Passage]:
    """What a reader must know of a job that has started."""
    for finding in findings:
        if finding.code in ("controller.finished", "queue.finished"):
            yield _Passage("Ended", [*map(_Fact, finding.clauses)])
        elif finding.code == "controller.ownerUnknown":
            yield _Passage(
                "Not checked", [_Fact("whether it wants more Pods, since only its Pods are known")]
            )


def _reasons(answer: Explanation, findings: Sequence[ShownFinding], *, summary_is_told: bool) -> list[_Fact]:
    if not findings:
        return [_Fact(reason_without_findings(answer))]
    headline = findings[0]
    is_placement = headline.stage is Stage.SCHEDULING and headline.status is not Effect.UNKNOWN
    verdict_tells_it = is_placement and answer.job is None and not answer.placed
    if not headline.clauses or not (summary_is_told or verdict_tells_it):
        return list(_passage("", headline, turn=0).facts)
    first, *more = headline.clauses
    if is_placement and answer.cause is not None and answer.cause.path:
        group = Ref.of(answer.cause.path[-1])
        if group.kind != "Pod" and group.subject != answer.object.subject:
            first = f"{group.kind} {group.name}: {first}"
    return [*map(_Fact, (first, *more))]


def _passage(label: str, finding: ShownFinding, *, turn: int) -> _Passage:
    """The names and figures are in the clauses, so the summary is the first thing to go."""
    first, *more = finding.clauses or ("",)
    facts = [_Fact(": ".join(filter(None, (finding.summary, first)))), *map(_Fact, more)]
    stands_alone = finding.status in (*HOLDING, Effect.WOULD_BLOCK)
    return _Passage(label, facts, turn, [*map(_Fact, finding.clauses)] if stands_alone else ())


def _help(answer: Explanation, *, searched: bool, is_brief: bool) -> Iterator[_Fact]:
    """`is_brief`: the words about other jobs take no line from the next remedy."""
    for change in answer.would_help:
        result = f" ({result_of(change)})"
        if change.remains:
            yield _Fact(change.change + result)
        elif is_brief and change.others:
            brief = _shortened(change.change, max(_TEXT_WIDTH - len(result), _TEXT_WIDTH // 2))
            yield _Fact(brief, result, change.commands)
        else:
            yield _Fact(change.change, result, change.commands)
    if not answer.would_help:
        yield _Fact(why_no_help(answer) if searched else "not searched for, since --deadline is 0")
    if answer.would_help_cut_off:
        yield _Fact("the search for more reached its limit; --deadline extends it")


def _shares(passages: Sequence[_Passage], lines: int) -> Counter[int]:
    """How many of `lines` each passage gets, by its index. First lines of turn 0 come first."""
    claims = sorted(
        (max(passage.turn + line, 0.5) if line else passage.turn, number)
        for number, passage in enumerate(passages)
        for line in range(passage.size)
    )
    return Counter(number for _, number in claims[:lines])


def _wrapped(text: str, width: int) -> list[str]:
    return wrap(text, width, break_on_hyphens=False)


def _shortened(text: str, width: int, *, is_cut: bool = False) -> str:
    """`text` in `width` columns, cut between two words if that is possible."""
    if len(text) <= width and not is_cut:
        return text
    room = width - len(_CUT)
    words = "".join(_wrapped(text, room)[:1])
    return (words if len(words) * 2 > room else text[:room]).rstrip(" ,:;") + _CUT
