"""The jobs that have not started, as a table. Those with the same cause stand together."""

from typing import Final

from rich.text import Text

from ganger.cli.console import GAP, PIPE, Screen
from ganger.cli.text.lines import TextLines, shortened
from ganger.cli.text.tables import add_listing
from ganger.domain.findings.finding import Outlook
from ganger.domain.kube.ages import format_duration
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.wording import count_noun, format_gpus
from ganger.why.waiting.overview_items import UnstartedJob, UnstartedJobs

_SHORTEST_CAUSE: Final = 40
_LINES_OF_CAUSE: Final = 3
"""A screen shows about so many lines of a cause. A pipe gets one."""


def render_overview(jobs: UnstartedJobs, screen: Screen = PIPE) -> Text:
    page, count = TextLines(screen), len(jobs.items)
    where = "" if jobs.namespace is None else f" in namespace {jobs.namespace}"
    if count:
        page.line(f"{count_noun(count, 'job')}{where} {jobs.verb} started")
    else:
        has_more = where and jobs.has_read_pods and not jobs.is_restricted
        page.line(jobs.empty_message, " `-A` asks about all namespaces." if has_more else "")
        if jobs.not_looked_at:
            page.line(jobs.not_looked_at)
    if count:
        heads, rows = ["JOB", "AGE", "GPUS", "OUTLOOK", "STAGE"], [_row(each, jobs) for each in jobs.items]
        left = page.width - sum(max(map(len, column)) + len(GAP) for column in zip(heads, *rows, strict=True))
        room = max(left, _SHORTEST_CAUSE) * (1 if screen.is_pipe else _LINES_OF_CAUSE)
        for row, each in zip(rows, jobs.items, strict=True):
            cause = each.findings[0]
            words = cause.text if len(cause.text) <= room else cause.details
            is_quote = cause.said is not None and words.startswith(f"{cause.said.by} says: ")
            row.append(words if is_quote and screen.is_pipe else shortened(words, room))
        page.gap()
        add_listing(page, (*heads, "CAUSE"), rows, align="<>><<~")
    if jobs.guessed_shares_note:
        page.gap()
        page.line(jobs.guessed_shares_note)
    return page.text()


def _row(each: UnstartedJob, jobs: UnstartedJobs) -> list[str]:
    """The name is as `ganger why` takes it."""
    job, since = each.job, each.waiting_since
    name = f"{job.kind.lower()}/{job.name if jobs.namespace else f'{job.namespace}/{job.name}'}"
    age = (
        "-" if since is None else format_duration(max(parse_rfc3339(jobs.at.time) - parse_rfc3339(since), 0))
    )
    return [
        name,
        age,
        "-" if each.cards is None else format_gpus(each.cards),
        each.outlook or Outlook.UNKNOWN,
        each.findings[0].stage,
    ]
