"""The jobs that have not started, as a table. Those with the same cause stand together."""

from typing import Final

from rich.text import Text

from ganger.cli.console import GAP
from ganger.cli.text.lines import LABEL, TextLines, shortened
from ganger.domain.kube.ages import duration
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.wording import gpu_figure, so_many
from ganger.queries.overview_items import UnstartedJob, UnstartedJobs

_WIDTH: Final = 120
_LONGEST_NAME: Final = 60


def render_overview(jobs: UnstartedJobs) -> Text:
    page, count = TextLines(), len(jobs.items)
    where = "" if jobs.namespace is None else f" in namespace {jobs.namespace}"
    if count:
        page.line(f"{so_many(count, 'job')}{where} {jobs.verb} started")
    else:
        has_more = where and jobs.has_read_pods and not jobs.is_restricted
        page.line(jobs.if_empty, " `-A` asks about all namespaces." if has_more else "")
        if jobs.not_looked_at:
            page.line(jobs.not_looked_at)
    if count:
        heads, rows = ["JOB", "AGE", "GPUS", "STAGE"], [_row(each, jobs) for each in jobs.items]
        left = _WIDTH - sum(max(map(len, column)) + len(GAP) for column in zip(heads, *rows, strict=True))
        for row, each in zip(rows, jobs.items, strict=True):
            cause = each.findings[0]
            row.append(shortened(cause.text if len(cause.text) <= left else cause.details, left))
        page.gap()
        page.columns([[(head, LABEL) for head in (*heads, "CAUSE")], *rows], align="<>><<", indent=0)
    if jobs.guessed:
        page.gap()
        page.line(jobs.guessed)
    return page.text()


def _row(each: UnstartedJob, jobs: UnstartedJobs) -> list[str]:
    """The name is as `ganger why` takes it. Of a long one, the end is kept, in which such names differ."""
    job, since = each.job, each.waiting_since
    name = f"{job.kind.lower()}/{job.name if jobs.namespace else f'{job.namespace}/{job.name}'}"
    if len(name) > _LONGEST_NAME:
        name = f"{name[: _LONGEST_NAME // 2 - 1]}…{name[-_LONGEST_NAME // 2 :]}"
    age = "-" if since is None else duration(max(parse_rfc3339(jobs.at.time) - parse_rfc3339(since), 0))
    return [name, age, "-" if each.cards is None else gpu_figure(each.cards), each.findings[0].stage]
