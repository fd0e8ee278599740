"""The part of a page that shows the cluster over time."""

from functools import partial

from ganger.api.pages.frame import PageFrame
from ganger.api.pages.timeline_chart import chart_of
from ganger.domain.kube.kinds import Kind
from ganger.queries.moments import Moment
from ganger.queries.timeline import timeline
from ganger.worker.cluster import Cluster


async def chart_part(cluster: Cluster, page: PageFrame, about: tuple[Kind, str] | None = None) -> str:
    """The cluster since the log begins, or in the time of a gang. The first one of a long log takes long."""
    since = Moment(0, 0) if about is None else None
    to = page.now.to if about is None else partial(page.now.of, f"{about[0].name}/{about[1]}")
    return await page.later_part(
        "timeline.html",
        lambda: {"chart": chart_of(timeline(cluster, since, about=about), page.moment), "to": to},
    )
