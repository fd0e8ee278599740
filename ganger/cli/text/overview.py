"""The jobs that have not started, as a table. Jobs with the same cause are adjacent, and idle jobs last."""

from rich.text import Text

from ganger.cli.console import PIPE, Screen
from ganger.cli.text.lines import TextLines
from ganger.cli.text.tables import add_listing_table
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.wording import count_noun, format_gpus
from ganger.interpreting.findings.finding import Outlook
from ganger.text.ages import format_duration
from ganger.why.waiting.overview_items import UnstartedJob, UnstartedJobs


def render_unstarted_jobs(jobs: UnstartedJobs, screen: Screen = PIPE) -> Text:
    page, count = TextLines(screen), len(jobs.items)
    where = "" if jobs.namespace is None else f" in namespace {jobs.namespace}"
    if count:
        page.add_line(f"{count_noun(count, 'job')}{where} {jobs.state_text}")
    else:
        has_more = where and jobs.has_read_pods and not jobs.is_restricted
        page.add_line(jobs.empty_message, " `-A` asks about all namespaces." if has_more else "")
        if jobs.not_looked_at:
            page.add_line(jobs.not_looked_at)
    if count:
        items = sorted(jobs.items, key=lambda each: each.outlook is Outlook.IDLE)
        rows = [_job_row(each, jobs) for each in items]
        page.add_blank_line()
        add_listing_table(page, ("JOB", "AGE", "GPUS", "OUTLOOK", "STAGE", "CAUSE"), rows, align="<>><<~")
        if jobs.not_looked_at_note:
            page.add_blank_line()
            page.add_line(jobs.not_looked_at_note)
    for note in filter(None, (jobs.started_with_warnings_note, jobs.guessed_shares_note)):
        page.add_blank_line()
        page.add_line(note)
    return page.text()


def _job_row(each: UnstartedJob, jobs: UnstartedJobs) -> list[str]:
    """Return the cells of a job, with its name as `ganger why` accepts it."""
    job, since = each.job, each.waiting_since
    name = f"{job.kind.lower()}/{job.name if jobs.namespace else f'{job.namespace}/{job.name}'}"
    age = (
        "-" if since is None else format_duration(max(parse_rfc3339(jobs.at.time) - parse_rfc3339(since), 0))
    )
    return [
        name,
        age,
        "-" if each.exact_gpus is None else format_gpus(each.exact_gpus),
        each.outlook,
        each.findings[0].stage,
        each.findings[0].summary,
    ]
