"""What the chart of a cluster over time shows: a resource, GPU cards, or the number of jobs.

The totals of the log have only the requests of Pods. Cards and jobs come from the projection of `report`,
which also has the jobs that wait in a queue. So in a cluster with queues they come first.
"""

from collections.abc import Iterator, Sequence
from functools import cache
from typing import NamedTuple

from fastapi import Request

from ganger.api.auth.access import access_of
from ganger.api.clusters import Served
from ganger.api.pages.frame import PageFrame
from ganger.api.pages.timeline_chart import levels_of, resources_in
from ganger.api.pages.words import CARDS, JOBS
from ganger.domain.kube.resources import CPU
from ganger.history.timeline import TimelineMoment
from ganger.report.gpus_in_time import Level, cards_at, guessed_in, jobs_at, moments_with_gpus
from ganger.report.projection import Unfinished
from ganger.report.rows import Projection


class ChartView(NamedTuple):
    """The `levels` of one of `resources`. It `is_unfinished` if jobs in queues were not counted in time."""

    resources: Sequence[str]
    resource: str
    levels: Sequence[Level]
    note: str = ""
    is_unfinished: bool = False

    def for_template(self) -> dict[str, object]:
        keys = list(self._keys())
        return {
            "resources": self.resources,
            "keys": keys,
            "note": self.note,
            "is_unfinished": self.is_unfinished,
        }

    def _keys(self) -> Iterator[tuple[str, str]]:
        """The style and the meaning of each colour."""
        yield "key runs", "started" if self.resource == JOBS else "in use"
        if self.resource == JOBS or any(each.queued for each in self.levels):
            yield from (
                ("key waits", "waiting: admitted or evicted"),
                ("key queued", "waiting: not yet admitted"),
            )
        else:
            yield "key waits", f"requested by {'waiting jobs' if self.resource == CARDS else 'pending Pods'}"
        if self.resource != JOBS:
            yield "allocatable", "allocatable"


def view_of(
    request: Request, served: Served, page: PageFrame, times: Sequence[int], moments: Sequence[TimelineMoment]
) -> ChartView:
    """The view that the user chose, or else the first. `moments` are the totals at `times`."""
    resources, chosen = resources_in(moments), page.chosen.get("resource")
    if page.has_queues:
        try:
            projection = served.pages.projection(times[0], page.within_s(served.pages))
        except Unfinished:
            chosen = None if chosen in (CARDS, JOBS) else chosen
            return _of_totals(moments, resources, chosen)._replace(is_unfinished=True)
        view = view_of_backlog(request, page, projection, times)
        every = [*view.resources, *resources]
        if chosen in (None, *view.resources):
            return view._replace(resources=every)
        note = "This counts the requests of Pods. A job that waits in a queue mostly has none."
        return _of_totals(moments, every, chosen)._replace(note=note)
    if not page.sees_all:
        return _of_totals(moments, resources, chosen)
    counted = moments_with_gpus(served.cluster, moments, is_asked=chosen == CARDS)
    if counted is None:  # it takes long, so the cards come last
        return _of_totals(moments, [*resources, CARDS] if resources else [], chosen)
    if chosen == CARDS or any(each.has_other_gpus for each in counted.moments):
        view = _of_totals(counted.moments, [CARDS, *resources], chosen)
        return view._replace(note=counted.guessed if view.resource == CARDS else "")
    return _of_totals(moments, resources, chosen)


def view_of_backlog(
    request: Request, page: PageFrame, projection: Projection, times: Sequence[int]
) -> ChartView:
    """The cards if there are any, unless the user chose the jobs. Only jobs that the user sees wait in it."""
    is_shown = cache(access_of(request).sees)
    cards = cards_at(projection, times, is_shown)
    resources = [CARDS, JOBS] if any(map(any, cards)) else [JOBS]
    if CARDS not in resources or page.chosen.get("resource") == JOBS:
        note = "" if page.sees_all else "Only the jobs of your namespaces are counted."
        return ChartView(resources, JOBS, jobs_at(projection, times, is_shown), note)
    if page.sees_all:
        return ChartView(resources, CARDS, cards, guessed_in(projection, times[0], times[-1]))
    return ChartView(
        resources, CARDS, cards, "Of the jobs that wait, only those of your namespaces are counted."
    )


def _of_totals(moments: Sequence[TimelineMoment], resources: Sequence[str], chosen: str | None) -> ChartView:
    resource = chosen or next(iter(resources), CPU)
    if resource not in (*resources, CPU):
        resource = ""  # any word of the user: to hide a name in it would confirm a guess
    return ChartView(resources, resource, levels_of(moments, resource))
