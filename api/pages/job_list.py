"""The list on the first page: the jobs of `why -A`, and then those that run."""

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from fastapi import Request
from pydantic import BaseModel, Field

from ganger.api.pages.frame import At
from ganger.api.pages.key_figures import KeyFigure
from ganger.api.routers.overview import seen_overview
from ganger.domain.explaining.waiting.contention import started
from ganger.domain.findings.finding import Stage
from ganger.domain.findings.shown import JobCounts, ShownFinding
from ganger.domain.gpus.cards import as_number
from ganger.domain.kube.ages import duration
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.wording import gpu_figure, gpu_noun, number_of
from ganger.queries.overview_items import UnstartedJob
from ganger.queries.times.moments import Moment
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.job_gpus import gpus_of_pods
from ganger.queries.why.checks.started import counts_of
from ganger.worker.cluster import Cluster

JOBS: Final = 50
"""Most jobs on one page."""


class JobsQuery(BaseModel):
    """The parameters of the first page, which leaves out the first `after` jobs."""

    at: At = None
    namespace: str = ""
    cause: str = ""
    sort: str = "age"
    after: int = Field(0, ge=0)


class _Row(NamedTuple):
    """A job that has waited for `age` microseconds, if that is known. Without a `cause`, it runs so long."""

    job: JobCounts
    age: int | None
    gpus: float
    cause: ShownFinding | None = None

    @property
    def gpu_figure(self) -> str:
        return gpu_figure(self.gpus)

    @property
    def first_fact(self) -> str:
        """The cause's summary and first clause. A clause that ends with a colon goes on in the next."""
        if self.cause is None:
            return ""
        text = self.cause.summary
        for index, clause in enumerate(self.cause.clauses):
            text += f" {clause}" if index else f": {clause}"
            if not clause.endswith(":"):
                break
        return text


ORDERS: Final[Mapping[str, Callable[[_Row], tuple[float | str, ...]]]] = {
    "job": lambda row: (row.job.namespace, row.job.name),
    "age": lambda row: (row.age is None, -(row.age or 0)),
    "gpus": lambda row: (-row.gpus,),
    "stage": lambda row: (list(Stage).index(row.cause.stage),) if row.cause else (),
    "cause": lambda row: (row.cause.code,) if row.cause else (),
}


def job_list(
    request: Request, cluster: Cluster, moment: Moment, query: JobsQuery, in_use: list[KeyFigure]
) -> dict[str, object]:
    """The values of `job_list.html`. Its counts are those of the namespace, whichever cause is chosen."""
    running: list[_Row] = []

    def note(case: Case) -> None:
        if case.job.bound:  # it has not ended
            running.append(_running(case))

    jobs = seen_overview(request, cluster, moment if query.at else None, query.namespace or None, note)
    now = parse_rfc3339(jobs.at.time)
    waiting = [_waiting(each, now) for each in jobs.items]
    chosen = [row for row in waiting if row.cause and query.cause in ("", row.cause.code)]
    key, is_reversed = ORDERS[query.sort.removeprefix("-")], query.sort.startswith("-")
    parts = (chosen, [] if query.cause else running)
    rows = [row for part in parts for row in sorted(part, key=key, reverse=is_reversed)]
    shown = rows[query.after : query.after + JOBS]
    figures = [KeyFigure(str(len(running)), number_of(len(running), "job runs", "jobs run")), *in_use]
    if ages := [row.age for row in waiting if row.age is not None]:
        figures.insert(0, KeyFigure(duration(max(ages)), "is the longest wait"))
    if gpus := sum(row.gpus for row in waiting):
        figures.insert(0, KeyFigure(gpu_figure(gpus), f"{gpu_noun(gpus)} requested and waiting"))
    return {
        "total": len(waiting),
        "verb": jobs.verb,
        "has_read_pods": jobs.has_read_pods,
        "if_empty": jobs.if_empty,
        "not_looked_at": jobs.not_looked_at,
        "lacks": jobs.lacks,
        "guessed": jobs.guessed,
        "is_whole": jobs.is_whole,
        "figures": figures,
        "causes": list(Counter(each.code for each in jobs.items).items()),
        "namespaces": sorted({row.job.namespace for row in (*waiting, *running)}),
        "waiting": [row for row in shown if row.cause],
        "running": [row for row in shown if not row.cause],
        "rows": len(rows),
        "after": query.after,
        "step": JOBS,
    }


def _waiting(job: UnstartedJob, now: int) -> _Row:
    age = None if job.waiting_since is None else now - parse_rfc3339(job.waiting_since)
    return _Row(job.job, age, job.cards or 0, job.findings[0])


def _running(case: Case) -> _Row:
    pods = case.job.bound
    gpus = as_number(gpus_of_pods(case, pods))
    return _Row(counts_of(case), case.now - min(map(started, pods)), gpus)
