"""A history as a story: few items, and for each wait its length, its findings and the jobs in the way."""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import groupby, pairwise
from typing import Final

from ganger.domain.findings.finding import Stage
from ganger.domain.findings.phrase import Audience, always_visible
from ganger.domain.kube.ages import format_two_units
from ganger.domain.kube.kinds import find_kind
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import count_noun
from ganger.history.lives import ObjectLife
from ganger.history.read_object_changes import LifecycleChange
from ganger.why.case.case import SCHEDULED_KINDS
from ganger.why.story.event_runs import ON_NODE, PENDING, SUCCEEDED, EventRun
from ganger.why.story.excerpt import Excerpt
from ganger.why.story.item_texts import build_story_item
from ganger.why.story.items import StoryItem, StoryPage
from ganger.why.story.past_job import PastJob
from ganger.why.story.rivals import Rivals
from ganger.why.story.steps import StoryStep

_HELD_BACK, _CANNOT_START, _MINIMUM = "held back", "cannot start", "minimum"
_SEEN_LATE_US: Final = 5 * SECOND
"""An object that is so much older than its first event was created while the log did not follow it."""


def build_story_page(
    excerpt: Excerpt,
    *,
    after: int = 0,
    before: int | None = None,
    limit: int | None = None,
    types: Collection[str] = (),
    newest_first: bool = False,
    sees: Callable[[str], bool] = always_visible,
    on_rivals: Callable[[Rivals], None] = lambda _: None,
) -> StoryPage:
    """Return one page of a job's summarized history, optionally filtered by event type.

    Items are built from the whole excerpt, so paging does not change them. The callback `on_rivals` gets the
    competing jobs of each wait, including those hidden from the user.
    """
    past, audience = PastJob(excerpt), Audience(excerpt.ref.namespace, sees)
    every: dict[int, tuple[StoryStep, ObjectLife] | StoryItem] = {}

    def page_positions() -> list[int]:
        positions = (each for each in every if each > after and (before is None or each < before))
        return sorted(positions, reverse=newest_first)

    for life in excerpt.object_lifetimes[:: -1 if newest_first else 1]:
        first, last = life.events[0].position, life.events[-1].position
        beyond = [] if limit is None else page_positions()[limit : limit + 1]
        is_off_page = any(last < each if newest_first else first > each for each in beyond)
        if last > after and (before is None or first < before) and not is_off_page:
            steps = past.runs_and_steps_of(life, excerpt.position_before_start)[1]
            every |= {
                step.first_event.position: (step, life)
                for step in steps
                if not types or step.main_run.first.type in types
            }
    every |= {gap.position: gap for gap in _recording_gap_items(past) if not types or gap.type in types}
    page = (every[position] for position in page_positions()[:limit])
    items = tuple(
        each if isinstance(each, StoryItem) else build_story_item(*each, past, audience, on_rivals)
        for each in page
    )
    following = items[-1].position if len(items) < len(page_positions()) else None
    return StoryPage(summary=_story_summary(past), items=items, next=following)


def _recording_gap_items(past: PastJob) -> Iterator[StoryItem]:
    """Yield one story item for all earlier recording gaps together, then one for the last gap."""
    gaps, lives = past.excerpt.recording_gaps(), past.excerpt.object_lifetimes
    if gaps and lives:
        runs, steps = past.runs_and_steps_of(lives[-1], past.excerpt.position_before_start)
        if steps and steps[-1].main_run.lifecycle_change is LifecycleChange.ENDED:
            gaps = [gap for gap in gaps if gap.position <= runs[-1].first.position]
    for alike in filter(None, (gaps[:-1], gaps[-1:])):
        gap, more = alike[0], f" ({count_noun(len(alike) - 1, 'more gap')})" if alike[1:] else ""
        yield StoryItem(
            position=gap.position, time=gap.at, type=gap.type, count=len(alike), text=gap.summary + more
        )


def _story_summary(past: PastJob) -> str | None:
    lives, kind = past.excerpt.object_lifetimes, past.excerpt.ref.kind
    if not lives or not (find_kind(kind) is None or kind in SCHEDULED_KINDS):
        return None
    text = _summarize_wait_and_run_time(
        lives[-1],
        *past.runs_and_steps_of(lives[-1], 0),
        past.excerpt.end_time,
        is_gang=kind in SCHEDULED_KINDS,
    )
    if lives[-1].events[0].position <= past.first_state and (
        first := past.excerpt.cluster.log.get(past.first_state + 1)
    ):
        text += f"; of the time before {rfc3339(first.at)}, the log has only some events"
    return text if len(lives) == 1 else f"{text} (the last of {len(lives)} with this name)"


# The sentence that opens a story: how long a job has waited, and how long it has run.
#
# A gang runs while it has Pods on nodes. Another job runs only while none of its Pods is pending, as in a
# report. Neither runs while containers cannot start. It waits if it does not run while it has pending Pods,
# has no Pods yet, or is in a wait of its story. All times are those of the log.


def _summarize_wait_and_run_time(
    life: ObjectLife, runs: Sequence[EventRun], steps: Sequence[StoryStep], now: int, *, is_gang: bool
) -> str:
    """Return a sentence such as `waited 9d19h, and ran for 3m5s`. The story ends at the time `now`."""
    waited = ran = partly = starts = 0
    levels, is_running, is_waiting, is_off_nodes = Counter[str](), False, False, True
    moments = [
        (at, list(changes))
        for at, changes in groupby(sorted(_counter_deltas_over_time(life, runs, steps)), lambda c: c[0])
    ]
    for (at, changes), (until, _) in pairwise([*moments, (now, [])]):
        for _, name, step in changes:
            levels[name] += step
        is_partly_placed = levels[ON_NODE] > 0 and levels[PENDING] > 0
        is_running = levels[ON_NODE] > 0 and not levels[_CANNOT_START] and (is_gang or not is_partly_placed)
        starts += is_running and is_off_nodes
        is_off_nodes = not levels[ON_NODE] or (is_off_nodes and not is_running)
        is_short = levels[ON_NODE] > 0 and levels[ON_NODE] + levels[SUCCEEDED] < levels[_MINIMUM]
        is_waiting = not is_running and any(levels[each] for each in (PENDING, _HELD_BACK, _CANNOT_START))
        length = max(until - at, 0)
        waited += length * is_waiting
        ran += length * is_running
        partly += length * (is_partly_placed or is_short)
    late = life.events[0].at - (life.created or life.events[0].at)
    if late >= _SEEN_LATE_US and waited + ran < SECOND:
        return "waits" if is_waiting else "runs" if is_running else "neither waits nor runs"
    was_bound = any(each.stage == ON_NODE for run in runs for each in run.pod_changes)
    starts = starts or (was_bound and not (partly or is_waiting))
    text = _describe_wait_and_run(waited, ran, starts, is_running=is_running, is_waiting=is_waiting)
    if partly >= max(SECOND, (waited + ran) // 10):
        text += f"; for {format_two_units(partly)}, only some of its Pods had nodes"
    if late >= _SEEN_LATE_US:
        text = text.removeprefix("started at once, and ")
        return f"{text}; the log lacks its first {format_two_units(late)}"
    return text


def _describe_wait_and_run(waited: int, ran: int, starts: int, *, is_running: bool, is_waiting: bool) -> str:
    wait, run = format_two_units(waited), format_two_units(ran)
    if not starts:
        if is_waiting:
            return f"has waited at least {wait}" if waited >= SECOND else "waits"
        return f"waited {wait}, and never started" if waited >= SECOND else "never started"
    first = f"waited {wait}" if waited >= SECOND else "started at once"
    if is_running and ran < SECOND:
        return f"{first}, and runs"
    run = f"at least {run}" if is_running else run
    length = f"for {run}" if starts == 1 else f"{starts} times, for {run} in all"
    if is_waiting:
        return f"ran {length}, and waits again; it has waited at least {wait} in all"
    return f"{first}, and {'has run' if is_running else 'ran'} {length}"


def _counter_deltas_over_time(
    life: ObjectLife, runs: Sequence[EventRun], steps: Sequence[StoryStep]
) -> Iterator[tuple[int, str, int]]:
    """Yield (time, counter, delta) for the numbers of Pods in each state and of waits, and for minCount."""
    stages: dict[str, str | None] = {}
    pods = sorted(change for run in runs for change in run.pod_changes)
    minimum = 0
    for run in runs:
        if run.new_minimum is not None:
            yield run.first.at, _MINIMUM, run.new_minimum - minimum
            minimum = run.new_minimum
    for _, at, pod, stage in pods:
        if stage is None and stages.get(pod) == SUCCEEDED:
            continue
        for name, step in ((stages.get(pod), -1), (stage, 1)):
            if name is not None and stages.get(pod) != stage:
                yield at, name, step
        stages[pod] = stage
    if pods:
        yield from ((life.events[0].at, _HELD_BACK, 1), (pods[0][1], _HELD_BACK, -1))
    for each in (one for step in steps for one in (step, *step.repeats)):
        periods = [(one.since.at, one.end, _HELD_BACK) for one in each.unrefused]
        if each.stage is not None:
            periods.append(
                (each.first_event.at, each.end, _CANNOT_START if each.stage is Stage.STARTUP else _HELD_BACK)
            )
        for since, end, name in periods:
            yield since, name, 1
            if end is not None:
                yield end.at, name, -1
