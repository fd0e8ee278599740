"""The jobs that have not started as text: one line each, grouped by cause."""

from itertools import groupby

from rich.text import Text

from ganger.cli.text.lines import LABEL, Cell, TextLines
from ganger.domain.kube.wording import so_many
from ganger.queries.overview_items import UnstartedJob, UnstartedJobs


def render_overview(jobs: UnstartedJobs) -> Text:
    page, count = TextLines(), len(jobs.items)
    where = "" if jobs.namespace is None else f" in namespace {jobs.namespace}"
    if count:
        page.line(f"{so_many(count, 'job')}{where} {jobs.verb} started")
    elif not jobs.has_read_pods:
        page.line(f"Cannot tell whether a job{where} waits: no Pod was read.")
    else:
        page.line(f"No job{where} waits to start.", " `-A` asks about all namespaces." if where else "")
    for code, same in groupby(jobs.items, key=lambda each: each.code):
        rows = [_row(each, is_near=jobs.namespace is not None) for each in same]
        page.gap()
        page.line((code, LABEL), f": {so_many(len(rows), 'job')}")
        page.columns(rows, align="<<")
    return page.text()


def _row(each: UnstartedJob, *, is_near: bool) -> list[Cell]:
    """The name is as `ganger why` takes it."""
    job = each.job
    name = f"{job.kind.lower()}/{job.name if is_near else f'{job.namespace}/{job.name}'}"
    return [name, " ".join(each.findings[0].text.split())]
