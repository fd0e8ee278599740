"""A history as a story: few items, and for each wait its length, its findings and the jobs in the way."""

from collections.abc import Callable, Collection, Hashable
from typing import Final

from msgspec import UNSET

from ganger.domain.findings.finding import Finding, Stage
from ganger.domain.findings.phrase import Audience, sees_all
from ganger.domain.findings.shown import shown_finding
from ganger.domain.kube.ages import duration
from ganger.domain.kube.kinds import WORKLOAD, known_kind
from ganger.domain.kube.times import SECOND, rfc3339, rfc3339_micro
from ganger.domain.kube.wording import named, so_many
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.live.advising.unread_objects import is_list
from ganger.queries.past.admissions import Turn
from ganger.queries.past.group_titles import GroupTitles
from ganger.queries.story.excerpt import Excerpt
from ganger.queries.story.items import StoryItem, StoryPage
from ganger.queries.story.rivals import Rivals
from ganger.queries.story.runs import Run, runs_of
from ganger.queries.story.steps import Step, steps_of
from ganger.queries.why.case.case import SCHEDULED_KINDS, Case
from ganger.queries.why.checks.runner import findings_of
from ganger.worker.object_views import record_of

_MOST_MOMENTS: Final = 25
"""Moments at which causes are looked up, and waits whose rivals are for an item. Each needs a past State."""


def story_of(
    excerpt: Excerpt,
    *,
    after: int = 0,
    before: int | None = None,
    limit: int | None = None,
    types: Collection[str] = (),
    newest_first: bool = False,
    sees: Callable[[str], bool] = sees_all,
    on_rivals: Callable[[Rivals], None] = lambda _: None,
) -> StoryPage:
    """Up to `limit` items between two positions; with `types` only those.

    Steps are made of the whole excerpt, so an item is the same on whichever page it is. `on_rivals`
    gets those of each wait, also the ones that the reader does not see.
    """
    ref, past = excerpt.ref, _Past(excerpt)
    runs = runs_of(excerpt.cluster, excerpt.events(), ref.subject)
    if known_kind(ref.kind) is None or ref.kind in (*SCHEDULED_KINDS, WORKLOAD.name):
        steps = steps_of(runs, past.cause_of)
    else:
        steps = [Step(None, [run]) for run in runs]
    every: dict[int, Step | StoryItem] = {
        step.first.position: step for step in steps if not types or step.told.first.type in types
    }
    has_ended = bool(steps) and steps[-1].told.turn is Turn.ENDED
    gaps = [gap for gap in excerpt.gaps() if not (has_ended and gap.position > runs[-1].first.position)]
    for alike in (gaps[:-1], gaps[-1:]):
        if alike and (not types or alike[0].type in types):
            gap, more = alike[0], f" ({so_many(len(alike) - 1, 'more gap')})" if alike[1:] else ""
            every[gap.position] = StoryItem(
                position=gap.position, time=gap.at, type=gap.type, count=len(alike), text=gap.summary + more
            )
    asked = [each for each in every if each > after and (before is None or each < before)]
    page = (every[position] for position in sorted(asked, reverse=newest_first)[:limit])
    audience = Audience(ref.namespace, sees)
    items = tuple(
        each if isinstance(each, StoryItem) else _item(each, past, audience, on_rivals) for each in page
    )
    return StoryPage(items=items, next=items[-1].position if len(items) < len(asked) else None)


class _Past:
    """The job of an excerpt at past moments. One State moves forward through them."""

    def __init__(self, excerpt: Excerpt) -> None:
        self.excerpt, cluster = excerpt, excerpt.cluster
        self._only_moment = cluster.state.position if cluster.is_observed and is_list(cluster.state) else None
        self.titles = GroupTitles(cluster)
        self._state: State | None = None
        self._findings: dict[int, list[Finding]] = {}
        self._causes: dict[Hashable, Finding | None] = {}

    def case_at(self, position: int) -> Case | None:
        """None if the log was pruned beyond it, or the object is not there. The next call changes it."""
        cluster, ref, state = self.excerpt.cluster, self.excerpt.ref, self._state
        position = self._only_moment or position
        if position < cluster.log.begins_after():
            return None
        if state is None or state.position > position:
            state = self._state = cluster.state_at(position)
        else:
            state = self._state = cluster.moved_on(state, position)
        if known_kind(ref.kind) is None or isinstance(record_of(state, ref.kind, ref.key), Pod | Group):
            return Case(cluster, state, state.at, ref).for_its_scheduler()
        return None

    def findings_at(self, run: Run) -> list[Finding]:
        position = self._only_moment or run.settled
        if position not in self._findings:
            case = self.case_at(position)
            self._findings[position] = [] if case is None else findings_of(case)
        return self._findings[position]

    def cause_of(self, run: Run) -> Finding | None:
        """What blocks the job at `run`. A cause that blocks is taken to stay while the same is said again."""
        known = self._causes.get(run.likeness)
        if not (known and known.needs_change) and len(self._findings) < _MOST_MOMENTS:
            known = self._causes[run.likeness] = _cause_in(self.findings_at(run))
        return known

    def findings_of(self, step: Step) -> list[Finding]:
        """Those at its beginning, or soon after: a program can say what was true a moment ago."""
        for run in step.runs[:3]:
            if (cause := _cause_in(found := self.findings_at(run))) and (
                cause.code,
                cause.resource,
            ) == step.key:
                return found
        return self.findings_at(step.runs[0])


def _cause_in(findings: list[Finding]) -> Finding | None:
    return next((each for each in findings if each.is_blocking), None)


def _item(step: Step, past: _Past, audience: Audience, on_rivals: Callable[[Rivals], None]) -> StoryItem:
    times, subject = [step, *step.repeats], past.excerpt.ref.subject
    has_findings = step.stage is not None or (step.told.is_rejection and step.told.turn is not Turn.EVICTED)
    findings = past.findings_of(step) if has_findings else None
    text = past.titles.in_text(step.told.text(subject, audience.sees), audience.namespace, audience.sees)
    if step.stage is not None:
        on_rivals(found := _rivals(times, findings or [], past))
        rivals = list(found.clauses())
        text = _length(times, past.excerpt) + (text.removesuffix(".") if rivals else text)
        text = "; ".join((text, *map(audience.text, rivals)))
    elif step.repeats:
        again = f"{so_many(len(step.repeats), 'more time')} until {rfc3339(times[-1].first.at)}"
        by = dict.fromkeys(audience.text((job,)) for each in step.repeats for job in each.told.preemptors)
        text += f" ({again}{f', by {named(list(by))}' if by else ''})"
    return StoryItem(
        position=step.first.position,
        time=rfc3339_micro(step.first.at),
        type=step.told.first.type,
        count=sum(len(run.payloads) for each in times for run in each.runs),
        text=text,
        findings=UNSET if findings is None else tuple(shown_finding(each, audience) for each in findings),
    )


def _length(waits: list[Step], excerpt: Excerpt) -> str:
    """`waited 6m49s: `. A wait without an end lasts at least to the end of the excerpt."""
    last = excerpt.cluster.log.get(excerpt.last)
    ends = [(wait.end or last or wait.first).at for wait in waits]
    length = sum(end - wait.first.at for end, wait in zip(ends, waits, strict=True))
    if len(waits) > 1:
        return f"waited {len(waits)} times until {rfc3339(ends[-1])}, {duration(length)} in all: "
    if length < SECOND:
        return ""
    return f"{'waited' if waits[0].end else 'has waited at least'} {duration(length)}: "


def _rivals(waits: list[Step], findings: list[Finding], past: _Past) -> Rivals:
    rivals = Rivals(is_cut_off=len(waits) > _MOST_MOMENTS)
    cause = _cause_in(findings)
    for wait in waits[:_MOST_MOMENTS] if cause is not None and cause.is_used_by_others is not False else ():
        until = past.excerpt.last if wait.end is None else wait.end.position - 1
        begin = min(wait.runs[0].settled, until)
        if wait.stage is Stage.QUEUE and (case := past.case_at(begin)):
            rivals.add_in_kueue(case, until)
        for position in (begin, until) if wait.stage is Stage.SCHEDULING else ():
            if case := past.case_at(position):
                rivals.add_on_nodes(case, wait.first.at)
    return rivals
