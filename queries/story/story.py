"""A history as a story: few items, and the findings of each rejection."""

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Final

from msgspec import UNSET

from ganger.domain.findings.phrase import Audience, sees_all
from ganger.domain.findings.shown import ShownFinding, shown_finding
from ganger.domain.kube.kinds import known_kind
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.objects import Group, Pod
from ganger.live.advising.unread_objects import is_list
from ganger.queries.story.excerpt import Excerpt
from ganger.queries.story.items import StoryItem, StoryPage
from ganger.queries.story.runs import Run, runs_of
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.runner import findings_of
from ganger.worker.object_views import record_of

MOST_REJECTIONS: Final = 25
"""A page ends after so many, since the findings of each need the State of its moment."""


def story_of(
    excerpt: Excerpt,
    *,
    after: int = 0,
    before: int | None = None,
    limit: int | None = None,
    most_rejections: int | None = MOST_REJECTIONS,
    types: Collection[str] = (),
    newest_first: bool = False,
    sees: Callable[[str], bool] = sees_all,
) -> StoryPage:
    """The items between two positions, up to both limits, of which None is none; with `types` only those.

    Runs are made of the whole excerpt, so an item is the same on whichever page it is.
    """
    subject = excerpt.ref.subject
    every: dict[int, Run | StoryItem] = {
        gap.position: StoryItem(position=gap.position, time=gap.at, type=gap.type, count=1, text=gap.summary)
        for gap in excerpt.gaps()
        if not types or gap.type in types
    }
    for run in runs_of(excerpt.cluster, excerpt.events(), subject):
        if not types or run.first.type in types:
            every[run.first.position] = run
    asked = [each for each in every if each > after and (before is None or each < before)]
    page: list[Run | StoryItem] = []
    rejections: list[Run] = []
    for position in sorted(asked, reverse=newest_first)[:limit]:
        each = every[position]
        if isinstance(each, Run) and each.is_rejection:
            if len(rejections) == most_rejections:
                break
            rejections.append(each)
        page.append(each)
    findings = dict(_findings(excerpt, rejections, sees))
    items = tuple(
        each
        if isinstance(each, StoryItem)
        else StoryItem(
            position=each.first.position,
            time=rfc3339_micro(each.first.at),
            type=each.first.type,
            count=len(each.payloads),
            text=each.text(subject, sees),
            findings=findings.get(each.first.position, UNSET),
        )
        for each in page
    )
    return StoryPage(items=items, next=items[-1].position if len(items) < len(asked) else None)


def _findings(
    excerpt: Excerpt, rejections: Iterable[Run], sees: Callable[[str], bool]
) -> Iterator[tuple[int, tuple[ShownFinding, ...]]]:
    """The findings by the first position of each run. One State moves through their moments."""
    cluster, ref, state = excerpt.cluster, excerpt.ref, None
    audience, found = Audience(ref.namespace, sees), dict[int, tuple[ShownFinding, ...]]()
    only_moment = cluster.state.position if cluster.is_observed and is_list(cluster.state) else None
    for run in sorted(rejections, key=lambda each: each.settled):
        position = only_moment or run.settled
        if position not in found and position >= cluster.log.begins_after():
            state = cluster.state_at(position) if state is None else cluster.moved_on(state, position)
            if known_kind(ref.kind) is None or isinstance(record_of(state, ref.kind, ref.key), Pod | Group):
                case = Case(cluster, state, state.at, ref).for_its_scheduler()
                found[position] = tuple(shown_finding(each, audience) for each in findings_of(case))
        yield run.first.position, found.get(position, ())
