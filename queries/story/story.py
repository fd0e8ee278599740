"""A history as a story: few items, and for each wait its length, its findings and the jobs in the way."""

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterator
from typing import Final

from msgspec import UNSET

from ganger.domain.findings.finding import Finding, Stage
from ganger.domain.findings.phrase import Audience, Phrase, Ref, sees_all
from ganger.domain.findings.shown import shown_finding
from ganger.domain.kube.ages import exact_duration
from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD, known_kind
from ganger.domain.kube.times import SECOND, rfc3339, rfc3339_micro
from ganger.domain.kube.wording import named, so_many
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.live.advising.unread_objects import is_list
from ganger.queries.past.admissions import Turn
from ganger.queries.past.group_titles import GroupTitles
from ganger.queries.past.lives import Life
from ganger.queries.story.excerpt import Excerpt
from ganger.queries.story.items import StoryItem, StoryPage
from ganger.queries.story.rivals import MOST_FOLLOWED, Rivals, rivals_in_kueue, rivals_on_nodes
from ganger.queries.story.runs import Run, runs_of
from ganger.queries.story.steps import ADMITTED, STARTED, Step, steps_of
from ganger.queries.story.summary import summary_of_life
from ganger.queries.why.case.case import SCHEDULED_KINDS, Case
from ganger.queries.why.checks.runner import findings_of
from ganger.worker.object_views import record_of

_MOST_MOMENTS: Final = 25
"""Moments of a life at which causes are looked up, and waits of an item whose rivals are."""

_LONGEST_QUOTE: Final = 150
"""Characters of another program's words in a row. Longer ones are only in the details."""

_TOGETHER_US: Final = 10 * SECOND
_LONGEST_REACTION_US: Final = 300 * SECOND
"""Changes within the first time end a wait together. Another scheduler retries a Pod within the second."""

_FOLLOWERS: Final = {Stage.QUEUE: rivals_in_kueue, Stage.SCHEDULING: rivals_on_nodes}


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

    Steps are made of all that the excerpt has of a life, so an item is the same on whichever page it is.
    `on_rivals` gets those of each wait, also the ones that the reader does not see.
    """
    past, audience = _Past(excerpt), Audience(excerpt.ref.namespace, sees)
    every: dict[int, tuple[Step, Life] | StoryItem] = {}

    def asked() -> list[int]:
        positions = (each for each in every if each > after and (before is None or each < before))
        return sorted(positions, reverse=newest_first)

    for life in excerpt.lives[:: -1 if newest_first else 1]:
        first, last = life.events[0].position, life.events[-1].position
        beyond = [] if limit is None else asked()[limit : limit + 1]
        is_off_page = any(last < each if newest_first else first > each for each in beyond)
        if last > after and (before is None or first < before) and not is_off_page:
            steps = past.steps_of(life, excerpt.begins_after)[1]
            every |= {
                step.first.position: (step, life)
                for step in steps
                if not types or step.told.first.type in types
            }
    every |= {gap.position: gap for gap in _gaps(past) if not types or gap.type in types}
    page = (every[position] for position in asked()[:limit])
    items = tuple(
        each if isinstance(each, StoryItem) else _item(*each, past, audience, on_rivals) for each in page
    )
    following = items[-1].position if len(items) < len(asked()) else None
    return StoryPage(summary=_summary(past), items=items, next=following)


def _gaps(past: "_Past") -> Iterator[StoryItem]:
    """Yield the last gap of the record, after one item for all earlier ones."""
    gaps, lives = past.excerpt.gaps(), past.excerpt.lives
    if gaps and lives:
        runs, steps = past.steps_of(lives[-1], past.excerpt.begins_after)
        if steps and steps[-1].told.turn is Turn.ENDED:
            gaps = [gap for gap in gaps if gap.position <= runs[-1].first.position]
    for alike in filter(None, (gaps[:-1], gaps[-1:])):
        gap, more = alike[0], f" ({so_many(len(alike) - 1, 'more gap')})" if alike[1:] else ""
        yield StoryItem(
            position=gap.position, time=gap.at, type=gap.type, count=len(alike), text=gap.summary + more
        )


def _summary(past: "_Past") -> str | None:
    lives, kind = past.excerpt.lives, past.excerpt.ref.kind
    if not lives or not (known_kind(kind) is None or kind in SCHEDULED_KINDS):
        return None
    text = summary_of_life(
        lives[-1], *past.steps_of(lives[-1], 0), past.excerpt.end_time, is_gang=kind in SCHEDULED_KINDS
    )
    return text if len(lives) == 1 else f"{text} (the last of {len(lives)} with this name)"


class _Past:
    """The job of an excerpt at past moments. One State moves forward through them."""

    def __init__(self, excerpt: Excerpt) -> None:
        self.excerpt, cluster = excerpt, excerpt.cluster
        self._only_moment = cluster.state.position if cluster.is_observed and is_list(cluster.state) else None
        self.titles = GroupTitles(cluster)
        self._state: State | None = None
        self._findings: dict[int, list[Finding]] = {}
        self._causes: dict[Hashable, Finding | None] = {}
        self._moments: set[int] = set()
        self._steps: dict[int, tuple[list[Run], list[Step]]] = {}

    def steps_of(self, life: Life, after: int) -> tuple[list[Run], list[Step]]:
        """Return the runs and the steps of `life` after a position."""
        excerpt, events = self.excerpt, [each for each in life.events if each.position > after]
        if not events:
            return [], []
        if events[0].position not in self._steps:
            self._causes, self._moments, kind = {}, set(), excerpt.ref.kind
            runs = runs_of(excerpt.cluster, events, excerpt.ref.subject)
            if known_kind(kind) is None or kind in (*SCHEDULED_KINDS, WORKLOAD.name):
                is_cut = (
                    excerpt.last == events[-1].position and excerpt.last < excerpt.cluster.log.head().position
                )
                steps = steps_of(runs, self, life.deletion, is_cut=is_cut)
            else:
                steps = [Step(None, [run]) for run in runs]
            self._steps[events[0].position] = runs, steps
        return self._steps[events[0].position]

    def case_at(self, position: int) -> Case | None:
        """None if the log was pruned beyond it, or the object is not there. The next call changes it.

        For a PodGroup that does not exist yet, it is the case of a Pod that waits for it.
        """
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
        members = state.members_of(ref.key).pending if ref.kind == POD_GROUP.name else ()
        return next((Case(cluster, state, state.at, Ref.of(f"Pod/{each}")) for each in members), None)

    def findings_at(self, position: int) -> list[Finding]:
        position = self._only_moment or position
        if position not in self._findings:
            case = self.case_at(position)
            self._findings[position] = [] if case is None else findings_of(case)
        return self._findings[position]

    def cause_at(self, position: int) -> Finding | None:
        self._moments.add(self._only_moment or position)
        return _cause_in(self.findings_at(position)) if len(self._moments) <= _MOST_MOMENTS else None

    def cause_of(self, run: Run) -> Finding | None:
        """What blocks the job at `run`. A cause that blocks is taken to stay while the same is said again."""
        known = self._causes.get(run.likeness)
        if not (known and known.needs_change) and len(self._moments) < _MOST_MOMENTS:
            known = self._causes[run.likeness] = self.cause_at(run.settled)
        return known

    def findings_of(self, step: Step) -> list[Finding]:
        """Those at its beginning, or soon after: a program can say what was true a moment ago."""
        for run in step.runs[:3]:
            cause = _cause_in(found := self.findings_at(run.settled))
            if cause and (cause.code, cause.resource) == step.key:
                return found
        return self.findings_at(step.runs[0].settled)

    def rivals_in(self, wait: Step) -> Rivals:
        until = (self.excerpt.last, self.excerpt.end_time)
        until = until if wait.end is None else (wait.end.position - 1, wait.end.at)
        begin = min(max(wait.runs[0].settled, until[0] - MOST_FOLLOWED), until[0])
        if wait.stage not in _FOLLOWERS or (case := self.case_at(begin)) is None:
            return Rivals()
        is_cut_off = begin > wait.runs[0].settled
        until = (max(until[0], case.state.position), until[1])
        rivals = _FOLLOWERS[wait.stage](case, case.state.at if is_cut_off else wait.first.at, until)
        rivals.is_cut_off |= is_cut_off
        return rivals


def _cause_in(findings: list[Finding]) -> Finding | None:
    return next((each for each in findings if each.is_blocking), None)


def _item(
    step: Step, life: Life, past: _Past, audience: Audience, on_rivals: Callable[[Rivals], None]
) -> StoryItem:
    times, subject = [step, *step.repeats], past.excerpt.ref.subject
    runs = [run for each in times for run in each.runs]
    told = step.told if step.stage is not None else runs[0].joined_by(runs[1:])
    words = past.titles.in_text(told.text(subject, audience.sees), audience.namespace, audience.sees)
    has_findings = step.stage is not None or (told.is_rejection and told.turn is not Turn.EVICTED)
    findings, details = past.findings_of(step) if has_findings else None, ""
    if step.stage is not None:
        cause, rivals = _cause_in(findings or []), Rivals(is_cut_off=len(times) > _MOST_MOMENTS)
        are_in_the_way = cause is not None and cause.is_used_by_others is not False
        for wait in times[:_MOST_MOMENTS] if are_in_the_way or step.ending == STARTED else ():
            rivals.add(past.rivals_in(wait))
        rivals = rivals if are_in_the_way else Rivals(changes=rivals.changes)
        on_rivals(rivals)
        details = _joined(words, [audience.text(each) for each in rivals.names()])
        if cause is not None and cause.summary and (step.attempts or len(words) > _LONGEST_QUOTE):
            words = ": ".join(filter(None, (told.verdict, audience.text(cause.summary))))
        text = _wait_text(times, words, rivals, past.excerpt.end_time, audience)
    else:
        text = words + _repetitions(told, runs, audience)
        if unrefused := [wait for each in times for wait in each.unrefused]:
            lengths = {
                each: (each.end.at if each.end else past.excerpt.end_time) - each.since.at
                for each in unrefused
            }
            main = max(unrefused, key=lambda each: (each.is_last, lengths[each], each.since.position))
            findings = findings or past.findings_at(main.since.position)
            cause = _cause_in(past.findings_at(main.since.position))
            waited = _waited(sum(lengths.values()), has_ended=unrefused[-1].end is not None) or "not started"
            text += f"; {waited}" + (f": {audience.text(cause.summary)}" if cause and cause.summary else "")
    return StoryItem(
        position=step.first.position,
        time=rfc3339_micro(step.first.at),
        type=told.first.type,
        count=sum(len(run.payloads) for run in runs),
        text=text,
        uid=life.uid,
        details=details or UNSET,
        findings=UNSET if findings is None else tuple(shown_finding(each, audience) for each in findings),
    )


def _repetitions(told: Run, runs: list[Run], audience: Audience) -> str:
    """Return how often or how long `runs`, which are `told` as one, went on."""
    length = told.last.at - told.first.at
    if told.is_counted and len(set(told.objects)) > 1:
        return f" (over {exact_duration(length)})" if len(runs) > 1 and length >= SECOND else ""
    times = max(Counter(each for run in runs for each in set(run.objects)).values())
    if times == 1:
        return ""
    by = dict.fromkeys(audience.text((job,)) for run in runs[1:] for job in run.preemptors)
    again = f"{so_many(times - 1, 'more time')} until {rfc3339(runs[-1].first.at)}"
    return f" ({again}{f', by {named(list(by))}' if by else ''})"


def _wait_text(waits: list[Step], cause: str, rivals: Rivals, now: int, audience: Audience) -> str:
    """Return `waited 6m49s: CAUSE; 3 failed attempts; …`, for one wait or for several that are alike."""
    ends = [now if wait.end is None else wait.end.at for wait in waits]
    length = sum(end - wait.first.at for end, wait in zip(ends, waits, strict=True))
    attempts = sum(wait.attempts for wait in waits)
    clauses = [so_many(attempts, "failed attempt")] if attempts else []
    clauses += map(audience.text, rivals.clauses())
    if len(waits) > 1:
        waited = f"waited {len(waits)} times until {rfc3339(ends[-1])}, {exact_duration(length)} in all"
    elif (waited := _waited(length, has_ended=waits[0].end is not None)) or attempts:
        clauses += map(audience.text, _ending_of(waits[0], rivals))
    return _joined(f"{waited}: {cause}" if waited else cause, clauses)


def _waited(length: int, *, has_ended: bool) -> str:
    return (
        f"{'waited' if has_ended else 'has waited at least'} {exact_duration(length)}"
        if length >= SECOND
        else ""
    )


def _joined(words: str, clauses: list[str]) -> str:
    return "; ".join((words.removesuffix("."), *clauses)) if clauses else words


def _ending_of(wait: Step, rivals: Rivals) -> Iterator[Phrase]:
    """Yield what ended `wait`, if it has ended. A start has the changes after the last rejection."""
    if wait.end is None:
        return
    refused = max(run.last for run in wait.runs).position
    changes = [each for each in rivals.changes if each.position > refused]
    newest = max((each.at for each in changes), default=0)
    is_related = wait.attempts or wait.end.at - newest <= _LONGEST_REACTION_US
    if wait.ending not in (STARTED, ADMITTED) or not changes or not is_related:
        yield (f"then {wait.ending}",)
        return
    amounts: dict[str, Counter[str]] = {}
    for each in changes:
        if wait.attempts or newest - each.at <= _TOGETHER_US:
            amounts.setdefault(each.what, Counter())[each.subject] += each.amount
    said: list[str | Ref] = []
    for what, subjects in amounts.items():
        more = f" and {len(subjects) - 1} more" if len(subjects) > 1 else ""
        verb = what.replace("was ", "were ") if more else what
        said += (" and " if said else " after ", Ref.of(subjects.most_common(1)[0][0]), f"{more} {verb}")
    yield wait.ending, *said
