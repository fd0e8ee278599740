"""Rejections and their counts, as a table and as CSV."""

from msgspec.structs import asdict, astuple
from rich.text import Text

from ganger.cli.console import PIPE, Screen
from ganger.cli.text.csv_table import format_csv
from ganger.cli.text.lines import FAINT, Cell, TextLines
from ganger.cli.text.tables import add_listing_table
from ganger.domain.kube.times import truncate_to_seconds
from ganger.domain.kube.wording import count_noun
from ganger.history.rejections import Rejection, RejectionCounts, RejectionPage


def render_rejections(answer: RejectionPage | RejectionCounts, screen: Screen = PIPE) -> Text:
    """Format a table with a row for each rejection, or for each count."""
    page = TextLines(screen)
    if isinstance(answer, RejectionCounts):
        counts = [[str(count.rejections), str(count.gangs), count.name] for count in answer.items]
        add_listing_table(page, ("REJECTIONS", "GANGS", answer.by.upper()), counts, align=">>~")
        page.add_line(_describe_total(answer))
    else:
        headers = ("POSITION", "TIME", "GANG", "SCHEDULER", "REASONS")
        rows = [_rejection_row(rejection) for rejection in answer.items]
        add_listing_table(page, headers, rows, align="><<<~", spare=("SCHEDULER",))
    return page.text()


def _describe_total(counts: RejectionCounts) -> str:
    total = f"Total: {count_noun(counts.rejections, 'rejection')} of {count_noun(counts.gangs, 'gang')}."
    if sum(count.rejections for count in counts.items) > counts.rejections:
        return f"{total} A rejection can have several reasons."
    return total


def _rejection_row(rejection: Rejection) -> list[Cell]:
    reasons = "; ".join(rejection.reasons)
    if rejection.outcome == "waitingOnPreemption":
        reasons += " (waits for preemption)"
    scheduler_without_version = rejection.scheduler.partition(" ")[0]
    time = truncate_to_seconds(rejection.time)
    return [str(rejection.position), (time, FAINT), rejection.gang, scheduler_without_version, reasons]


def rejections_csv(answer: RejectionPage | RejectionCounts) -> str:
    """Format as CSV, with a line for each rejection or count. Semicolons separate the reasons."""
    if isinstance(answer, RejectionCounts):
        return format_csv((answer.by, "rejections", "gangs"), map(astuple, answer.items))
    rows = (asdict(rejection) | {"reasons": "; ".join(rejection.reasons)} for rejection in answer.items)
    return format_csv(Rejection.__struct_fields__, (row.values() for row in rows))
