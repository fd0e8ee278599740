"""The part of a page that shows the story of a job or a gang, and lists the jobs that were in its way."""

from operator import itemgetter
from typing import Final

from fastapi import Request

from ganger.api.pages.frame import PageFrame
from ganger.api.pages.paging import paginate
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.audit.periods.blockers import Blockers
from ganger.audit.story.reading import rows_of_story
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt, ExcerptBound
from ganger.why.answer.shown_changes import ChangeLine
from ganger.worker.cluster_view import ClusterView

ITEMS_PER_PAGE: Final = 100
RIVALS_PER_PAGE: Final = 20
"""Most items of a story, and most jobs in the way, on one page."""


async def render_story_part(
    request: Request, cluster: ClusterView, page: PageFrame, job: Ref, after: int, after_rivals: int
) -> str:
    """Render the job's history and the list of the jobs that delayed it.

    The history starts after log position `after`, and the list at offset `after_rivals`.
    """

    def template_values() -> dict[str, object]:
        page.chosen |= {"story": str(after)} if after else {}
        excerpt = Excerpt(cluster, job, until=ExcerptBound(page.moment.now, page.position))
        blockers, sees = Blockers(), make_visibility_predicate(request)
        changes: list[ChangeLine] = []
        story = build_story_page(
            excerpt,
            after=after,
            limit=ITEMS_PER_PAGE,
            sees=sees,
            on_blockers=blockers.merge,
            on_changes=changes.extend,
        )
        overtakers = {job for job, _ in blockers.rivals.overtakers}
        every = sorted(((each, each in overtakers) for each in blockers.jobs), key=itemgetter(1))
        victims = {each for period in (story.life.periods if story.life else ()) for each in period.victims}
        seen = [(each, came_later) for each, came_later in every if sees(each)]
        shown, pages = paginate(seen, after_rivals, RIVALS_PER_PAGE)
        rows = list(rows_of_story(story))
        jobs = (*blockers.jobs, *sorted(victims))
        texts = " ".join(line.text for _, lines in rows for line in lines)  # to link few of many jobs quickly
        return {
            "story": story,
            "rows": rows,
            "opening": story.opening_lines(job, page.names.title(job.subject)),
            "after": after,
            "named": [each for each in jobs if Ref.parse(each).name in texts and sees(each)],
            "events": [each.positions for each in changes]
            + [[each.first_position] for each in changes if each.first_position],
            "rivals": shown,
            "pages": pages,
            "hidden": len(every) - len(seen),
            "is_cut_off": blockers.rivals.is_cut_off,
        }

    return await page.render_slow_part("story.html", template_values)
