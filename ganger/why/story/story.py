"""A history as a story: few items, and for each wait its length, its findings and the jobs in the way."""

from collections.abc import Callable, Collection, Iterator

from ganger.domain.findings.phrase import Audience, sees_all
from ganger.domain.kube.kinds import known_kind
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import so_many
from ganger.history.admissions import Turn
from ganger.history.lives import Life
from ganger.why.case.case import SCHEDULED_KINDS
from ganger.why.story.excerpt import Excerpt
from ganger.why.story.item_texts import item_of
from ganger.why.story.items import StoryItem, StoryPage
from ganger.why.story.past_job import PastJob
from ganger.why.story.rivals import Rivals
from ganger.why.story.steps import Step
from ganger.why.story.summary import summary_of_life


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
    past, audience = PastJob(excerpt), Audience(excerpt.ref.namespace, sees)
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
        each if isinstance(each, StoryItem) else item_of(*each, past, audience, on_rivals) for each in page
    )
    following = items[-1].position if len(items) < len(asked()) else None
    return StoryPage(summary=_summary(past), items=items, next=following)


def _gaps(past: PastJob) -> Iterator[StoryItem]:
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


def _summary(past: PastJob) -> str | None:
    lives, kind = past.excerpt.lives, past.excerpt.ref.kind
    if not lives or not (known_kind(kind) is None or kind in SCHEDULED_KINDS):
        return None
    text = summary_of_life(
        lives[-1], *past.steps_of(lives[-1], 0), past.excerpt.end_time, is_gang=kind in SCHEDULED_KINDS
    )
    if lives[-1].events[0].position <= past.first_state and (
        first := past.excerpt.cluster.log.get(past.first_state + 1)
    ):
        text += f"; of the time before {rfc3339(first.at)}, the log has only some events"
    return text if len(lives) == 1 else f"{text} (the last of {len(lives)} with this name)"
