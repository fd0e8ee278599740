"""The list on the first page: the jobs of `why -A`, which wait or are idle, and then those that run."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Annotated, Final, Literal, NamedTuple

from fastapi import Request
from pydantic import BaseModel, Field, StringConstraints

from ganger.api.access import user_access_of
from ganger.api.pages.frame import At, PageFrame
from ganger.api.pages.gantt import longest_waits_template_values
from ganger.api.pages.key_figures import KeyFigure, cluster_usage_figures
from ganger.api.pages.paging import paginate, sort_rows
from ganger.api.routers.why import visible_unstarted_jobs
from ganger.api.served_cluster import ServedCluster
from ganger.api.shared_results import MAX_AGE_US, Computed, SharedQuestion, SharedResults
from ganger.domain.errors import GangerError
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.wording import by_count, format_gpus, gpu_noun
from ganger.domain.state.state import State
from ganger.interpreting.describing.contention import pod_start_time
from ganger.interpreting.findings.cause_titles import cause_title
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Outlook, Stage
from ganger.interpreting.findings.shown import JobCounts, ShownFinding
from ganger.interpreting.gpus.cards import to_card_count
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.checks.started import job_pod_counts
from ganger.why.waiting.many_jobs import gpu_split_of
from ganger.why.waiting.overview_items import UnstartedJob, UnstartedJobs

JOBS_PER_PAGE: Final = 50

RUNNING: Final = "running"
"""The value of `cause` for the jobs that have none."""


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

    def after(self, length_us: int) -> _JobListRow:
        return self if self.age is None else self._replace(age=self.age + length_us)

    @property
    def is_idle(self) -> bool:
        return self.outlook is Outlook.IDLE

    @property
    def waits(self) -> bool:
        return self.cause is not None and not self.is_idle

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


ORDERS: Final[Mapping[str, Callable[[_JobListRow], tuple[float | str, ...]]]] = {
    "job": lambda row: (row.job.namespace, row.job.name),
    "age": lambda row: (row.age is None, -(row.age or 0)),
    "gpus": lambda row: (-row.gpus,),
    "outlook": lambda row: (list(Outlook).index(row.outlook),) if row.outlook else (),
    "stage": lambda row: (list(Stage).index(row.cause.stage),) if row.cause else (),
    "cause": lambda row: (cause_title(row.cause.code),) if row.cause else (),
}


class _CheckedJobs(NamedTuple):
    """The diagnosis of all jobs, with their table rows. The rows' ages are as of the diagnosis."""

    jobs: UnstartedJobs
    rows: Sequence[_JobListRow]
    usage: Sequence[KeyFigure]


class JobListPage:
    """Computes the template values of the home page: the job list first, then the longest waits."""

    def __init__(
        self,
        request: Request,
        served: ServedCluster,
        results: SharedResults,
        page: PageFrame,
        query: JobsQuery,
        state: State,
    ) -> None:
        self._request, self._served, self._page, self._query = request, served, page, query
        self._results = results
        self._state = state
        self._nothing_waits = False
        past = None if query.at is None else page.moment
        parameters = "first page", query.namespace, past
        self._question = SharedQuestion(served.cluster.log, parameters, user_access_of(request), page.moment)

    async def render_job_list(self) -> str:
        """Render `job_list.html`. A reader with a time limit does not wait for a reader without one."""
        line = self._question.key, self._query.check
        try:
            async with self._results.turn(self._request, line):
                return await self._page.render_slow_part("job_list.html", self._job_list_values)
        except GangerError as error:
            return await self._page.render_failed_part("job_list.html", error)

    def _job_list_values(self) -> dict[str, object]:
        """Return the template values of `job_list.html`. The totals ignore the filter by cause."""
        query = self._query
        jobs, checked, usage = self._find_or_diagnose_jobs()
        since_check = max(self._page.moment.now - parse_rfc3339(jobs.at.time), 0)
        every = [row.after(since_check) for row in checked]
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
            "checked_at": jobs.at.time,
            "later_events": max(self._page.position - jobs.at.position, 0),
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

        The chart is shown only if an earlier call of `render_job_list` found no waiting job.
        """
        if not self._nothing_waits:
            return {"longest": None}
        only = self._query.namespace  # the route's rule has checked that one
        is_shown = only.__eq__ if only else user_access_of(self._request).can_see_namespace
        return longest_waits_template_values(self._served.cluster, self._served.pages, self._page, is_shown)

    def _find_or_diagnose_jobs(self) -> _CheckedJobs:
        """Reuse a recent diagnosis. With `check=all`, it must have all jobs and all events."""
        within_s = self._page.time_budget_s(self._served.pages)
        wants_all = within_s is None
        found = self._results.find(self._question, may_be_behind=not wants_all, quiet_us=MAX_AGE_US)
        if found is None or (wants_all and found.value.jobs.unchecked):
            found = self._results.compute(self._question, partial(self._diagnose_all_jobs, within_s))
        checked: _CheckedJobs = found.value
        return checked

    def _diagnose_all_jobs(self, within_s: float | None) -> Computed[_CheckedJobs]:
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
        rows = [*(_unstarted_job_row(each, now) for each in jobs.items), *running]
        checked = _CheckedJobs(jobs, rows, cluster_usage_figures(cluster, self._state))
        return Computed(checked, self._page.moment, len(rows))


def _headline_job_figures(rows: Sequence[_JobListRow], *, is_partial: bool) -> Iterator[KeyFigure]:
    """Yield waiting GPUs, longest wait and running jobs, each with a `+` if some jobs went unchecked."""
    more = "+" if is_partial else ""
    if gpus := sum(row.waiting_gpus for row in rows):
        yield KeyFigure(format_gpus(gpus) + more, f"{gpu_noun(gpus)} requested and waiting")
    if ages := [row.age for row in rows if row.waits and row.age is not None]:
        yield KeyFigure(format_duration(max(ages)) + more, "is the longest wait")
    running = sum(row.cause is None for row in rows)
    yield KeyFigure(f"{running}{more}", by_count(running, "job is running", "jobs are running"))


def _unstarted_job_row(job: UnstartedJob, now: int) -> _JobListRow:
    age = None if job.waiting_since is None else now - parse_rfc3339(job.waiting_since)
    in_use, waiting = job.gpus_in_use or 0, job.waiting_gpus or 0
    return _JobListRow(
        job.job,
        age,
        max(job.exact_gpus or 0, in_use + waiting),  # a Pod that terminates requests no GPUs, but has some
        job.findings[0],
        job.outlook,
        gpus_in_use=in_use,
        waiting_gpus=waiting,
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
