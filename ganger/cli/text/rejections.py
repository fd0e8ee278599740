"""Rejections and their counts, as a table and as CSV."""

from typing import Final

from msgspec import UNSET, to_builtins
from msgspec.structs import asdict
from rich.text import Text

from ganger.audit.rejection_items import (
    NOT_EXAMINED,
    Rejection,
    RejectionCause,
    RejectionCount,
    RejectionCounts,
    RejectionPage,
)
from ganger.cli.console import PIPE, Screen
from ganger.cli.text.csv_table import format_csv
from ganger.cli.text.lines import FAINT, Cell, TextLines
from ganger.cli.text.tables import add_listing_table
from ganger.domain.kube.ages import format_age
from ganger.domain.kube.times import parse_rfc3339, truncate_to_seconds
from ganger.interpreting.findings.finding import Stage

_CSV_FIELDS: Final = ("position", "time", "namespace", "gang", "scheduler", "outcome", "reasons", "message")
_EXPLAINED_CSV_FIELDS: Final = (
    "fitted",
    "members",
    "minimum",
    "job",
    "cause",
    "outlook",
    "summary",
    "detail",
    "examinedAt",
)


def render_rejections(answer: RejectionPage | RejectionCounts, screen: Screen = PIPE) -> Text:
    """Format a table with a row for each rejection, or for each count."""
    page = TextLines(screen)
    if isinstance(answer, RejectionCounts):
        _add_counts(page, answer)
        page.add_line(_describe_total(answer))
    else:
        _add_rejections(page, answer.items)
    return page.text()


def _add_counts(page: TextLines, counts: RejectionCounts) -> None:
    if counts.by == "cause":
        headers = ("REJECTIONS", "JOBS", "STUCK", "CAUSE", "EXAMPLE")
        add_listing_table(page, headers, list(map(_cause_row, counts.items)), align=">>><~")
    elif counts.by == "job":
        rows = [[str(count.rejections), count.name] for count in counts.items]
        add_listing_table(page, ("REJECTIONS", "JOB"), rows, align=">~")
    else:
        rows = [[str(count.rejections), str(count.gangs), count.name] for count in counts.items]
        add_listing_table(page, ("REJECTIONS", "GANGS", counts.by.upper()), rows, align=">>~")


def _cause_row(count: RejectionCount) -> list[str]:
    if not (count.example and count.example.cause):
        return [str(count.rejections), "-", "-", count.name, "-"]
    cause = count.example.cause
    example = f"{cause.object} at {cause.position}: {cause.text}"
    return [str(count.rejections), str(count.jobs), str(count.stuck), count.name, example]


def _describe_total(counts: RejectionCounts) -> str:
    total = f"Total: {counts.total}."
    if sum(count.rejections for count in counts.items) > counts.rejections:
        return f"{total} A rejection can have several reasons."
    return total


def _add_rejections(page: TextLines, rejections: tuple[Rejection, ...]) -> None:
    """Only a table with refusals by a queue or the API server needs their stage and their duration."""
    is_explained = any(each.cause is not UNSET for each in rejections)
    stages = {each.stage for each in rejections}
    headers = ["POSITION", "TIME", "GANG"]
    headers += ["SCHEDULER"] if stages <= {Stage.SCHEDULING} else ["STAGE", "BY", "STOOD"]
    if is_explained:
        headers += ["FIT", "OUTLOOK", "CAUSE"] if Stage.SCHEDULING in stages else ["OUTLOOK", "CAUSE"]
    headers.append("REASONS")
    rows = []
    told: set[RejectionCause] = set()
    for each in rejections:
        cells = _cells_by_header(each, told)
        rows.append([cells[header] for header in headers])
        if each.cause and not page.screen.is_pipe:  # for grep, each line is complete
            told.add(each.cause)
    alignments = {"POSITION": ">", "CAUSE" if is_explained else "REASONS": "~"}
    spare = ["SCHEDULER", "REASONS", "FIT", "BY", "STOOD", "TIME", "STAGE", "OUTLOOK"]
    if not is_explained:
        spare.remove("REASONS")
    add_listing_table(
        page,
        headers,
        rows,
        align="".join(alignments.get(header, "<") for header in headers),
        spare=spare,
    )


def _cells_by_header(rejection: Rejection, told: set[RejectionCause]) -> dict[str, Cell]:
    name_without_version = rejection.scheduler.partition(" ")[0]
    outlook, cause = _cause_cells(rejection, told)
    return {
        "POSITION": str(rejection.position),
        "TIME": (truncate_to_seconds(rejection.time), FAINT),
        "GANG": rejection.gang,
        "SCHEDULER": name_without_version,
        "STAGE": rejection.stage,
        "BY": name_without_version,
        "STOOD": _describe_duration(rejection),
        "FIT": rejection.fit or "-",
        "OUTLOOK": outlook,
        "CAUSE": cause,
        "REASONS": _describe_reasons(rejection),
    }


def _describe_duration(rejection: Rejection) -> str:
    if rejection.until is UNSET:
        return "-"
    if rejection.until is None:
        return "ongoing"
    return format_age(rejection.time, parse_rfc3339(rejection.until))


def _describe_reasons(rejection: Rejection) -> str:
    reasons = "; ".join(rejection.reasons)
    return f"{reasons} (waits for preemption)" if rejection.outcome == "waitingOnPreemption" else reasons


def _cause_cells(rejection: Rejection, told: set[RejectionCause]) -> list[Cell]:
    cause = rejection.cause
    if not cause:
        return ["-", NOT_EXAMINED]
    outlook = str(cause.outlook or "-")
    if cause in told:
        return [outlook, (f"as at {cause.position}", FAINT)]
    if cause.position == rejection.position or rejection.stage != Stage.SCHEDULING:
        return [outlook, rejection.cause_text]
    return [outlook, f"at {cause.position}: {rejection.cause_text}"]


def rejections_csv(
    answer: RejectionPage | RejectionCounts, *, has_causes: bool = False, has_stages: bool = True
) -> str:
    """Format as CSV, with a line for each rejection or count. Semicolons separate the reasons."""
    if isinstance(answer, RejectionCounts):
        names = ("rejections", "gangs", "jobs", "stuck") if answer.by == "cause" else ("rejections", "gangs")
        counts = map(to_builtins, answer.items)
        return format_csv((answer.by, *names), ([each["name"], *map(each.get, names)] for each in counts))
    fields = [*_CSV_FIELDS, *_EXPLAINED_CSV_FIELDS] if has_causes else [*_CSV_FIELDS]
    if has_stages:
        fields += ["stage", "until"]
    return format_csv(fields, (map(_csv_values(each).get, fields) for each in answer.items))


def _csv_values(rejection: Rejection) -> dict[str, str | int | None]:
    values = asdict(rejection) | {"reasons": "; ".join(rejection.reasons), "cause": NOT_EXAMINED}
    values["until"] = rejection.until or None
    if cause := rejection.cause:
        values.update(
            job=cause.job,
            cause=cause.code,
            outlook=cause.outlook,
            summary=cause.summary,
            detail=cause.detail,
            examinedAt=cause.position,
        )
    return values
