"""The list on the first page: the jobs of `why -A`, which wait or are idle, and then those that run."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Annotated, Final, Literal, NamedTuple

from fastapi import Request
from pydantic import BaseModel, Field, StringConstraints

from ganger.api.access import Right, user_access_of
from ganger.api.clusters import ServedCluster
from ganger.api.pages.frame import At, PageFrame
from ganger.api.pages.gantt import longest_waits_template_values
from ganger.api.pages.key_figures import KeyFigure, cluster_usage_figures
from ganger.api.pages.paging import paginate, sort_rows
from ganger.api.routers.why import visible_unstarted_jobs
from ganger.domain.describing.contention import pod_start_time
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Outlook, Stage
from ganger.domain.findings.shown import JobCounts, ShownFinding
from ganger.domain.gpus.cards import to_card_count
from ganger.domain.kube.ages import format_duration
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.kube.wording import by_count, format_gpus, gpu_noun
from ganger.domain.state.state import State
from ganger.why.case.case import Case
from ganger.why.checks.started import job_pod_counts
from ganger.why.waiting.many_jobs import gpu_split_of
from ganger.why.waiting.overview_items import UnstartedJob, UnstartedJobs

JOBS_PER_PAGE: Final = 50

RUNNING: Final = "running"
"""The value of `cause` for the jobs that have none."""

_CACHE_TTL_US: Final = 120 * SECOND
"""For so long, other pages and orders of the list use the last check."""


class JobsQuery(BaseModel):
    """The parameters of the first page, which leaves out the first `after` jobs."""

    at: At = None
    namespace: Annotated[str, StringConstraints(strip_whitespace=True)] = ""
    cause: str = ""
    sort: str = "age"
    check: Literal["", "all"] = ""
    after: int = Field(0, ge=0)


class _JobListRow(NamedTuple):
    """A row of the job list. `age` is the wait time in µs, or the run time if `cause` is None."""

    job: JobCounts
    age: int | None
    gpus: float
    cause: ShownFinding | None = None
    outlook: Outlook | None = None
    gpus_in_use: float = 0
    waiting_gpus: float = 0

    @property
    def is_idle(self) -> bool:
        return self.outlook is Outlook.IDLE

    @property
    def waits(self) -> bool:
        return self.cause is not None and not self.is_idle

    def with_age_increased(self, time: int) -> "_JobListRow":
        return self if self.age is None else self._replace(age=self.age + time)

    @property
    def gpu_figure(self) -> str:
        if self.cause and self.cause.code == Code.CONTROLLER_CHECK_FAILED:
            return "not known"
        return format_gpus(self.gpus)

    @property
    def gpu_notes(self) -> list[str]:
        """Return how many GPUs are in use and waiting, unless the heading of the row's table says that."""
        all_wait = self.waits and self.waiting_gpus == self.gpus
        all_run = self.cause is None and not self.waiting_gpus
        if all_wait or all_run:
            return []
        notes = []
        if self.gpus_in_use:
            notes.append(f"{format_gpus(self.gpus_in_use)} in use")
        if not self.is_idle:
            notes.append(f"{format_gpus(self.waiting_gpus)} waiting")
        return notes

    @property
    def first_fact(self) -> str:
        """Return why the job waits: the summary and first detail, plus the next after a colon."""
        if self.cause is None:
            return ""
        text = self.cause.summary_with_standing
        if self.cause.summary in self.cause.clauses:
            return text
        for index, clause in enumerate(self.cause.clauses):
            text += f" {clause}" if index else f": {clause}"
            if not clause.endswith(":"):
                break
        return text


ORDERS: Final[Mapping[str, Callable[[_JobListRow], tuple[float | str, ...]]]] = {
    "job": lambda row: (row.job.namespace, row.job.name),
    "age": lambda row: (row.age is None, -(row.age or 0)),
    "gpus": lambda row: (-row.gpus,),
    "outlook": lambda row: (list(Outlook).index(row.outlook),) if row.outlook else (),
    "stage": lambda row: (list(Stage).index(row.cause.stage),) if row.cause else (),
    "cause": lambda row: (row.cause.code,) if row.cause else (),
}


class _CheckedJobs(NamedTuple):
    """The cached diagnosis of all jobs, with their table rows.

    The rows' ages are as of the diagnosis. The result is valid only for users with the same access rights.
    """

    jobs: UnstartedJobs
    rows: Sequence[_JobListRow]
    usage: Sequence[KeyFigure]
    rights: Mapping[Right, bool]


class JobListPage:
    """Computes the template values of the home page: the job list first, then the longest waits."""

    def __init__(
        self, request: Request, served: ServedCluster, page: PageFrame, query: JobsQuery, state: State
    ) -> None:
        self._request, self._served, self._page, self._query = request, served, page, query
        self._state = state
        self._nothing_waits = False

    def job_list_values(self) -> dict[str, object]:
        """Return the template values of `job_list.html`. The totals ignore the filter by cause."""
        query = self._query
        jobs, every, usage, _ = self._diagnose_jobs_with_cache()
        unstarted = [row for row in every if row.cause]
        running = [row for row in every if not row.cause]
        self._nothing_waits = not (any(row.waits for row in unstarted) or jobs.unchecked)
        chosen = [row for row in unstarted if row.cause and query.cause in ("", row.cause.code)]
        parts = (
            [row for row in chosen if row.waits],
            [row for row in chosen if row.is_idle],
            running if query.cause in ("", RUNNING) else [],
        )
        rows = [row for part in parts for row in sort_rows(part, ORDERS, query.sort)]
        shown, pages = paginate(rows, query.after, JOBS_PER_PAGE)
        return {
            "total": len(unstarted),
            "total_idle": sum(row.is_idle for row in unstarted),
            "unchecked": jobs.unchecked,
            "state_text": jobs.state_text,
            "has_read_pods": jobs.has_read_pods,
            "if_empty": jobs.empty_message,
            "not_looked_at": jobs.not_looked_at_note,
            "started_with_warnings": jobs.started_with_warnings_note,
            "lacks": jobs.lacks,
            "guessed": jobs.guessed_shares_note,
            "is_whole": jobs.is_complete,
            "figures": [*_headline_job_figures(every, is_partial=jobs.unchecked > 0), *usage],
            "causes": list(Counter(row.cause.code for row in unstarted if row.cause).items()),
            "runs": len(running),
            "namespaces": sorted({row.job.namespace for row in every}),
            "waiting": [row for row in shown if row.waits],
            "idle": [row for row in shown if row.is_idle],
            "running": [row for row in shown if not row.cause],
            "pages": pages,
        }

    def longest_waits_values(self) -> dict[str, object]:
        """Return the template values of `longest_waits.html`.

        The chart is shown only if an earlier call of `job_list_values` found no waiting job.
        """
        if not self._nothing_waits:
            return {"longest": None}
        only = self._query.namespace  # the route's rule has checked that one
        is_shown = only.__eq__ if only else user_access_of(self._request).can_see_namespace
        return longest_waits_template_values(self._served.cluster, self._served.pages, self._page, is_shown)

    def _diagnose_jobs_with_cache(self) -> _CheckedJobs:
        """Diagnose all jobs, or reuse a recent result if the log is unchanged: causes change slowly."""
        query, page, page_cache = self._query, self._page, self._served.pages
        access, within_s = user_access_of(self._request), page.time_budget_s(page_cache)
        key = access.user, query.namespace, query.at is None
        is_browsing = bool(self._request.query_params.keys() & {"after", "sort", "cause"})
        last: _CheckedJobs | None = page_cache.job_lists.get((*key, page.position))
        if last is not None and all(access.has_right(right) == has for right, has in last.rights.items()):
            is_enough = within_s is not None or not last.jobs.unchecked
            age = page.moment.now - parse_rfc3339(last.jobs.at.time)
            if is_enough and (age == 0 or (is_browsing and query.at is None and 0 < age <= _CACHE_TTL_US)):
                return last._replace(rows=[row.with_age_increased(age) for row in last.rows])
        checked = self._diagnose_all_jobs(within_s)
        page_cache.job_lists.put((*key, checked.jobs.at.position), checked)
        return checked

    def _diagnose_all_jobs(self, within_s: float | None) -> _CheckedJobs:
        running: list[_JobListRow] = []

        def collect_running_job(case: Case) -> None:
            if case.job.bound:  # it has not ended
                running.append(_running_job_row(case))

        cluster = self._served.cluster
        only = self._query.namespace or None
        jobs = visible_unstarted_jobs(
            self._request, cluster, self._page.moment, only, collect_running_job, within_s, self._state
        )
        now = parse_rfc3339(jobs.at.time)
        return _CheckedJobs(
            jobs,
            [*(_unstarted_job_row(each, now) for each in jobs.items), *running],
            cluster_usage_figures(cluster, self._state),
            user_access_of(self._request).right_checks_so_far(),
        )


def _headline_job_figures(rows: Sequence[_JobListRow], *, is_partial: bool) -> Iterator[KeyFigure]:
    """Yield waiting GPUs, longest wait and running jobs, each with a `+` if some jobs went unchecked."""
    more = "+" if is_partial else ""
    if gpus := sum(row.waiting_gpus for row in rows):
        yield KeyFigure(format_gpus(gpus) + more, f"{gpu_noun(gpus)} requested and waiting")
    if ages := [row.age for row in rows if row.waits and row.age is not None]:
        yield KeyFigure(format_duration(max(ages)) + more, "is the longest wait")
    running = sum(row.cause is None for row in rows)
    yield KeyFigure(f"{running}{more}", by_count(running, "job runs", "jobs run"))


def _unstarted_job_row(job: UnstartedJob, now: int) -> _JobListRow:
    age = None if job.waiting_since is None else now - parse_rfc3339(job.waiting_since)
    return _JobListRow(
        job.job,
        age,
        job.cards or 0,
        job.findings[0],
        job.outlook or Outlook.UNKNOWN,
        gpus_in_use=job.gpus_in_use or 0,
        waiting_gpus=job.waiting_gpus or 0,
    )


def _running_job_row(case: Case) -> _JobListRow:
    split = gpu_split_of(case, awaits_missing_pods=False)
    return _JobListRow(
        job_pod_counts(case),
        case.now - min(map(pod_start_time, case.job.bound)),
        to_card_count(split.in_use + split.waiting),
        gpus_in_use=to_card_count(split.in_use),
        waiting_gpus=to_card_count(split.waiting),
    )
