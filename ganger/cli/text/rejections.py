"""Rejections and their counts, as a table and as CSV."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec import UNSET, structs, to_builtins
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
from ganger.cli.text.lines import FAINT, Cell, TextLines
from ganger.cli.text.tables import add_listing_table
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339, truncate_to_seconds
from ganger.interpreting.findings.cause_titles import cause_title
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.creation.refusals import OTHER_CREATION_REASON
from ganger.interpreting.workloads.queues.refusals import OTHER_REASON
from ganger.tables.csv_table import format_csv
from ganger.text.ages import format_age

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
_HEADERS_OF_KINDS: Final = {POD_GROUP.name: "GANG", COMPOSITE_POD_GROUP.name: "GANG", POD.name: "POD"}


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
        headers = ("REJECTIONS", "JOBS", "STUCK", "CAUSE", "EXAMPLE", "CODE")
        rows = [_cause_row(count, is_pipe=page.screen.is_pipe) for count in counts.items]
        add_listing_table(
            page, headers, rows, align=">>>~~<", captions=list(map(_example_lines, counts.items))
        )
    elif counts.by == "job":
        rows = [[str(count.rejections), count.name] for count in counts.items]
        add_listing_table(page, ("REJECTIONS", "JOB"), rows, align=">~")
    else:
        rows = [[str(count.rejections), str(count.gangs), count.name] for count in counts.items]
        add_listing_table(page, ("REJECTIONS", "GANGS", counts.by.upper()), rows, align=">>~")


def _cause_row(count: RejectionCount, *, is_pipe: bool) -> list[str]:
    if not (count.example and count.example.cause):
        return [str(count.rejections), "-", "-", count.name, "-", "-"]
    cause = count.example.cause
    example = f"{cause.object} at position {cause.position}" + (f": {cause.summary}" if is_pipe else "")
    return [
        str(count.rejections),
        str(count.jobs),
        str(count.stuck),
        cause_title(count.name),
        example,
        count.name,
    ]


def _example_lines(count: RejectionCount) -> list[str]:
    cause = count.example.cause if count.example else None
    return [line for line in (cause.summary, cause.further_fact) if line] if cause else []


def _describe_total(counts: RejectionCounts) -> str:
    total = f"Total: {counts.total}."
    if sum(count.rejections for count in counts.items) > counts.rejections:
        return f"{total} A rejection can have several reasons."
    return total


def _add_rejections(page: TextLines, rejections: tuple[Rejection, ...]) -> None:
    """A terminal shows each cause below its row. In a pipe, each line is complete, for grep."""
    is_explained = any(each.cause is not UNSET for each in rejections)
    headers = _headers_for(rejections, is_explained=is_explained, is_pipe=page.screen.is_pipe)
    rows = [[cells[header] for header in headers] for cells in map(_cells_by_header, rejections)]
    headers[headers.index("GANG")] = _header_of_subjects(rejections)
    alignments = {"POSITION": ">", "REASONS": "<" if is_explained else "~"}
    spare = ["SCHEDULER", "REASONS", "FIT", "BY", "LASTED", "STAGE", "OUTLOOK"]
    if not is_explained:
        spare.remove("REASONS")
    add_listing_table(
        page,
        headers,
        rows,
        align="".join(alignments.get(header, "<") for header in headers),
        spare=spare,
        captions=list(_cause_captions(rejections)) if is_explained else (),
    )


def _headers_for(rejections: Sequence[Rejection], *, is_explained: bool, is_pipe: bool) -> list[str]:
    """Only a table with rejections by a queue or the API server needs their stage and their duration."""
    stages = {each.stage for each in rejections}
    headers = ["POSITION", "TIME", "GANG"]
    headers += ["SCHEDULER"] if stages <= {Stage.SCHEDULING} else ["STAGE", "BY", "LASTED"]
    if is_explained:
        headers += ["FIT", "OUTLOOK"] if Stage.SCHEDULING in stages else ["OUTLOOK"]
    if is_explained and is_pipe:
        headers += ["CAUSE", "DETAIL"] if any(map(_further_fact, rejections)) else ["CAUSE"]
    return [*headers, "REASONS"] if any(map(_describe_reasons, rejections)) else headers


def _header_of_subjects(rejections: Iterable[Rejection]) -> str:
    headers = {_HEADERS_OF_KINDS.get(Ref.parse(each.gang).kind, "JOB") for each in rejections}
    return headers.pop() if len(headers) == 1 else "OBJECT"


def _cells_by_header(rejection: Rejection) -> dict[str, Cell]:
    name_without_version = rejection.scheduler.partition(" ")[0]
    return {
        "POSITION": str(rejection.position),
        "TIME": (truncate_to_seconds(rejection.time), FAINT),
        "GANG": rejection.gang,
        "SCHEDULER": name_without_version,
        "STAGE": rejection.stage,
        "BY": name_without_version,
        "LASTED": _describe_duration(rejection),
        "FIT": rejection.fit or "-",
        "OUTLOOK": str(rejection.cause.outlook or "-") if rejection.cause else "-",
        "CAUSE": _describe_cause(rejection),
        "DETAIL": _further_fact(rejection) or "-",
        "REASONS": _describe_reasons(rejection) or "-",
    }


def _describe_duration(rejection: Rejection) -> str:
    if rejection.until is UNSET:
        return "-"
    if rejection.until is None:
        return "ongoing"
    return format_age(rejection.time, parse_rfc3339(rejection.until))


def _describe_reasons(rejection: Rejection) -> str:
    """A reason that says nothing is left out beside a cause."""
    vague = (OTHER_REASON, OTHER_CREATION_REASON) if rejection.cause else ()
    reasons = "; ".join(each for each in rejection.reasons if each not in vague)
    return (
        f"{reasons} (waiting for preemption)".lstrip()
        if rejection.outcome == "waitingOnPreemption"
        else reasons
    )


def _cause_captions(rejections: Iterable[Rejection]) -> Iterator[list[Cell]]:
    """Yield the lines below each row. A cause whose words were shown already refers to that row."""
    first_rows: dict[RejectionCause, int] = {}
    for each in rejections:
        if each.cause:
            first = first_rows.setdefault(structs.replace(each.cause, position=0), each.position)
            if first != each.position:
                yield [(f"same cause as at position {first}", FAINT)]
                continue
        yield [line for line in (_describe_cause(each), _further_fact(each)) if line]


def _describe_cause(rejection: Rejection) -> str:
    cause = rejection.cause
    if not cause or cause.position == rejection.position or rejection.stage != Stage.SCHEDULING:
        return rejection.cause_text
    return f"{rejection.cause_text} (as of position {cause.position})"


def _further_fact(rejection: Rejection) -> str:
    return rejection.cause.further_fact if rejection.cause else ""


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
