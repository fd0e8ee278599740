"""The part of a page that shows which jobs had the nodes while a gang or a Pod waited."""

from collections.abc import Mapping
from typing import Final

from ganger.api.pages.bars import BarChart, BarRow, Period
from ganger.api.pages.frame import PageFrame
from ganger.api.pages.words import amount_with_unit, name_of
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.history.holding import SCHEDULED, NodesHeld, next_start
from ganger.history.timeline import LEAST_POINTS, timeline
from ganger.history.times.moments import Moment
from ganger.why.answer.explanation import Explanation
from ganger.worker.cluster import Cluster

ROWS: Final = 12
"""Jobs that are drawn at first. The others are folded."""

_BEFORE: Final = 2 * 3_600 * SECOND
"""How much of the time before a short wait is drawn at most."""


async def gantt_part(cluster: Cluster, page: PageFrame, answer: Explanation) -> str:
    """The wait at the moment of the page, up to its end. If the object does not wait then, its last wait."""
    return await page.later_part("gantt.html", lambda: _gantt(cluster, page, answer))


def _gantt(cluster: Cluster, page: PageFrame, answer: Explanation) -> Mapping[str, object]:
    own = answer.object
    about = kind_named(own.kind), own.subject.partition("/")[2]
    if answer.entity is not None:
        until = next_start(cluster, *about, after=page.position)
    elif answer.before is not None and answer.since is not None:  # it is deleted
        until = Moment(page.position, parse_rfc3339(answer.since))
    else:
        until = page.moment
    found = timeline(cluster, until=until, points=LEAST_POINTS, about=about)
    if found.waiting_since is None or not found.held:
        return {"chart": None}
    since, last = parse_rfc3339(found.waiting_since), found.attempts[-1] if found.attempts else None
    started = parse_rfc3339(last.time) if last and last.outcome == SCHEDULED else None
    end = parse_rfc3339(found.moments[-1].time) if started is None else started
    first = min(since, *(parse_rfc3339(each.since) for each in found.held))
    begin = max(first, since - max((end - since) // 16, _BEFORE))
    most = sorted(found.held, key=lambda each: -_use(each, since, end))[:ROWS]
    rows = {each: _row(page, each, own.namespace) for each in found.held}
    job = own.subject if answer.job is None else answer.job.subject
    own_row = BarRow(
        name_of(job, own.namespace),
        page.now.of(job),
        "this job",
        [Period("waits", since, None if until is None else end)],
        own=True,
    )
    chart = BarChart(
        [], begin, end + max((end - begin) // 50, 1), min(page.moment.now, end) if answer.entity else None
    )
    return {
        "chart": chart._replace(rows=[own_row, *(row for each, row in rows.items() if each in most)]),
        "others": chart._replace(rows=[row for each, row in rows.items() if each not in most]),
        "later": sum(parse_rfc3339(each.created) > since for each in found.held),
        "left_out": found.more_held,
        "waited": None if started is None else started - since,
        "started": last and last.time,
        "refusals": [] if answer.entity else [each for each in found.attempts if each.outcome != SCHEDULED],
        "subject": job,
        "is_job": job != own.subject,
    }


def _use(held: NodesHeld, since: int, end: int) -> float:
    """How much a job had between two times: its amount, multiplied by the time."""
    until = end if held.until is None else min(parse_rfc3339(held.until), end)
    return float(parse_quantity(held.amount)) * max(until - max(parse_rfc3339(held.since), since), 1)


def _row(page: PageFrame, held: NodesHeld, namespace: str | None) -> BarRow:
    started = parse_rfc3339(held.since)
    return BarRow(
        name=name_of(held.workload or held.object, namespace),
        link=page.now.of(page.names.titles.job_of(held.object)),
        note=amount_with_unit(held.amount, held.resource),
        periods=[
            Period("waits", parse_rfc3339(held.created), started),
            Period("runs", started, None if held.until is None else parse_rfc3339(held.until)),
        ],
    )
