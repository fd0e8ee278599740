"""A history as a story: few items, and for each wait its length, its findings and the jobs in the way."""

from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from typing import Final

from msgspec import UNSET

from ganger.audit.periods.blockers import Blockers
from ganger.audit.periods.items import Life
from ganger.audit.periods.wording import render_life
from ganger.audit.story.item_texts import ItemWriter, type_of_step
from ganger.audit.story.items import LineKind, StoryItem, StoryPage
from ganger.audit.story.past_job import PastJob
from ganger.audit.story.standing import describe_standing
from ganger.audit.story.steps import StoryStep, final_event
from ganger.audit.story.summary import summarize_life
from ganger.domain.events import ObjectObserved
from ganger.domain.kube.phrase import Audience, Ref, always_visible
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import count_noun
from ganger.history.excerpt import Excerpt
from ganger.history.followed_pods import decode_in_order
from ganger.history.gaps import damage_notes
from ganger.history.group_origins import GroupOrigins
from ganger.history.lives import ObjectLife
from ganger.interpreting.describing.stop_words import count_by_cause, describe_causes
from ganger.interpreting.findings.stops import JobStops
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS
from ganger.store.read_memory import remembering_reads
from ganger.store.skipped_damage import skipping_damage
from ganger.why.answer.shown_changes import ChangeLine
from ganger.why.doors.audit import render_stops

_JOB: Final = BatchJobReader.declared

type _Entry = tuple[StoryStep, ObjectLife] | StoryItem
"""A step of a life that has yet to be worded, or the item of a gap in the record."""


@skipping_damage()
def build_story_page(
    excerpt: Excerpt,
    *,
    after: int = 0,
    before: int | None = None,
    limit: int | None = None,
    types: Collection[str] = (),
    newest_first: bool = False,
    sees: Callable[[str], bool] = always_visible,
    on_blockers: Callable[[Blockers], None] = lambda _: None,
    on_changes: Callable[[list[ChangeLine]], None] = lambda _: None,
) -> StoryPage:
    """Return one page of a job's summarized history, optionally filtered by event type.

    Items are built from the whole excerpt, so paging does not change them. The callback `on_blockers` gets
    the jobs that were in the way in each period of `life`, including those hidden from the user.
    `on_changes` gets the changes of the cluster that each item of the page blames.
    """
    # The periods, the findings and the blame of a story all fold the same events.
    with remembering_reads(excerpt.cluster.log):
        past = PastJob(excerpt, sees)
        audience = Audience(excerpt.ref.namespace, sees, GroupOrigins(excerpt.cluster, sees).real_subject)
        page, has_more = _select_page(past, after, before, limit, types, newest_first=newest_first)
        has_life = bool(excerpt.object_lifetimes and past.can_run)
        summary = ""
        if has_life:
            summary = _story_summary(past, past.stops_of(excerpt.object_lifetimes[-1]), audience)

        def build_item(step: StoryStep, life: ObjectLife) -> StoryItem:
            writer = ItemWriter(step, life, past, audience)
            item = writer.build_item(summary)
            on_changes(writer.changes)
            return item

        items = tuple(each if isinstance(each, StoryItem) else build_item(*each) for each in page)
        following = items[-1].position if has_more else None
        if not has_life:
            return StoryPage(items=items, next=following, notes=damage_notes() or UNSET)
        stops = past.stops_of(excerpt.object_lifetimes[-1])
        return StoryPage(
            summary=summary,
            life=_life_of_newest(past, audience, on_blockers),
            items=items,
            next=following,
            stops=render_stops(stops, audience),
            notes=damage_notes() or UNSET,
        )


def _select_page(
    past: PastJob,
    after: int,
    before: int | None,
    limit: int | None,
    types: Collection[str],
    *,
    newest_first: bool,
) -> tuple[list[_Entry], bool]:
    """Return the entries of a page in their order, and whether more follow."""
    excerpt = past.excerpt
    every: dict[int, _Entry] = {}

    def page_positions() -> list[int]:
        positions = (each for each in every if each > after and (before is None or each < before))
        return sorted(positions, reverse=newest_first)

    for life in excerpt.object_lifetimes[:: -1 if newest_first else 1]:
        first = life.events[0].position
        last = life.events[-1].position if life.deletion else excerpt.last_position
        beyond = [] if limit is None else page_positions()[limit : limit + 1]
        is_off_page = any(last < each if newest_first else first > each for each in beyond)
        if last > after and (before is None or first < before) and not is_off_page:
            steps = past.runs_and_steps_of(life)[1]
            every |= {
                step.position: (step, life)
                for step in steps
                if not types or type_of_step(step, past) in types
            }
    every |= {gap.position: gap for gap in _recording_gap_items(past) if not types or gap.type in types}
    positions = page_positions()
    page = [every[position] for position in positions[:limit]]
    return page, len(page) < len(positions)


def _life_of_newest(
    past: PastJob, audience: Audience, on_blockers: Callable[[Blockers], None]
) -> Life | None:
    """A CronJob has no life of its own: each of its Jobs has one."""
    if past.excerpt.ref.kind in REPEATING_KINDS:
        return None
    job = past.periods_of(past.excerpt.object_lifetimes[-1])
    for period in job.periods:
        on_blockers(period.blockers)
    return render_life(job, audience)


def _recording_gap_items(past: PastJob) -> Iterator[StoryItem]:
    """Yield one story item for all earlier recording gaps together, then one for the last gap."""
    gaps, lives = past.excerpt.recording_gaps(), past.excerpt.object_lifetimes
    if gaps and lives:
        runs, _ = past.runs_and_steps_of(lives[-1])
        if (end := final_event(runs, lives[-1].deletion)) is not None:
            gaps = [gap for gap in gaps if gap.position <= end.position]
    for alike in filter(None, (gaps[:-1], gaps[-1:])):
        gap, more = alike[0], f" ({count_noun(len(alike) - 1, 'more gap')})" if alike[1:] else ""
        yield StoryItem(
            position=gap.position,
            time=gap.at,
            type=gap.type,
            count=len(alike),
            text=gap.summary + more,
            kinds=(LineKind.NOTE,),
        )


def _story_summary(past: PastJob, stops: JobStops, audience: Audience) -> str:
    lives = past.excerpt.object_lifetimes
    if past.excerpt.ref.kind in REPEATING_KINDS:
        return _summary_of_newest_job(past.excerpt, lives[-1], audience)
    standing = describe_standing(past, lives[-1], audience)
    lines = filter(None, (standing, ". ".join(_sentences_on_life(past, stops))))
    return ".\n".join(" ".join(line.splitlines()) for line in lines)  # a name or a message may have breaks


def _sentences_on_life(past: PastJob, stops: JobStops) -> Iterator[str]:
    lives = past.excerpt.object_lifetimes
    known_since = past.followed(lives[-1]).known_since
    yield from summarize_life(past.periods_of(lives[-1]), past.job_life(lives[-1]), known_since=known_since)
    if counts := count_by_cause(stops):
        yield f"It was {describe_causes(counts, at_least=not stops.is_complete)}"
    if lives[-1].events[0].position <= past.first_state and (
        first := next(past.excerpt.cluster.log.search_positions([past.first_state + 1]), None)
    ):
        yield f"The log has only some of the events before {rfc3339(first.at)}"
    if len(lives) > 1:
        yield f"It is the last of {len(lives)} with this name"


def _summary_of_newest_job(cron_job: Excerpt, life: ObjectLife, audience: Audience) -> str:
    """Return the summary of a CronJob. Each of its Jobs has its own life, and its stops are the newest's."""
    observed = (event.payload for event in decode_in_order(life.events))
    keys = [each.key for each in observed if isinstance(each, ObjectObserved) and each.kind == _JOB.name]
    if not keys:
        return "has no Job in the log"
    *_, newest = dict.fromkeys(keys)
    job = Ref.parse(f"{_JOB.kind.name}/{newest}")
    past = PastJob(replace(cron_job, ref=job, uid=None), audience.sees)
    summary = _story_summary(past, past.stops_of(past.excerpt.object_lifetimes[-1]), audience)
    return f"last created Job {' '.join(job.name.splitlines())}, which {summary}"
