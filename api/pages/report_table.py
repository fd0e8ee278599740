"""The table of a report, a page at a time, and the mean wait of each of its rows by parts."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.api.errors import bad_value
from ganger.api.pages.frame import PageFrame
from ganger.api.pages.paging import page_of
from ganger.domain.kube.ages import duration_of_seconds
from ganger.report.summary import readable_hours
from ganger.report.totals import GROUPINGS, GroupBy, Report, ReportGroup

GROUPS: Final = 20
"""Most rows on one page."""


class _Column(NamedTuple):
    head: str
    value: Callable[[ReportGroup], float]
    text: Callable[[float], str] = "{:,}".format


def _mean_of(part: str, group: ReportGroup) -> float:
    """In seconds. The three parts add up to the mean wait."""
    return 3_600 * float(getattr(group.wait_hours, part)) / max(group.jobs, 1)


_PARTS: Final = ("queue", "scheduling", "startup")
_COLUMNS: Final[Mapping[str, _Column]] = {
    "gpuHours": _Column("GPU-hours", attrgetter("gpu_hours"), readable_hours),
    "allocatable": _Column("allocatable", lambda group: group.allocatable_gpu_hours or 0, readable_hours),
    "jobs": _Column("jobs", attrgetter("jobs")),
    "notStarted": _Column("not started", attrgetter("not_started")),
    "preemptions": _Column("preemptions", attrgetter("preemptions")),
    **{
        each: _Column(f"{each} wait", attrgetter(f"wait_seconds.{each}"), duration_of_seconds)
        for each in ("median", "p95", "max", "mean")
    },
    **{each: _Column(f"in {each}", partial(_mean_of, each), duration_of_seconds) for each in _PARTS},
}
"""By their value of `sort`."""

_OF_SEVERAL: Final = ("jobs", "median", "p95", "max")


class _Row(NamedTuple):
    """A part of the `mean` wait is its name, text, left and width, in percent of the longest mean."""

    name: str
    link: str
    cells: Sequence[str]
    mean: str = ""
    parts: Sequence[tuple[str, str, float, float]] = ()


def table_of(report: Report, by: GroupBy, sort: str, after: int, page: PageFrame) -> dict[str, object]:
    """The values for `report.html`. Raises BadRequest."""
    groups: Sequence[ReportGroup] = report.groups
    left_out = () if by == "model" else ("allocatable", *(_OF_SEVERAL if by == "job" else ()))
    columns = {name: each for name, each in _COLUMNS.items() if name not in left_out}
    sort = sort or ("name" if by == "size" else "gpuHours")
    column, is_reversed = sort.removeprefix("-"), sort.startswith("-")
    if column in _COLUMNS:
        groups = sorted(groups, key=_COLUMNS[column].value, reverse=not is_reversed)
    elif column == "name":
        groups = groups if by == "size" else sorted(groups, key=_name)
        groups = groups[::-1] if is_reversed else groups
    else:
        raise bad_value(
            "sort", sort, f"must be one of name, {', '.join(_COLUMNS)}, with or without - before it"
        )
    shown, pages = page_of(groups, after, GROUPS)
    return {
        "groupings": GROUPINGS,
        "heads": [(each.head, name) for name, each in columns.items()],
        "sort": sort,
        "rows": list(_rows(shown, by, columns, page)),
        "total": _Row("total", "", _cells(report.total, columns)),
        "pages": pages,
    }


def _rows(
    groups: Sequence[ReportGroup], by: GroupBy, columns: Mapping[str, _Column], page: PageFrame
) -> Iterator[_Row]:
    longest = max((each.wait_seconds.mean for each in groups), default=0)
    for group in groups:
        parts, left = [], 0.0
        for part in _PARTS:
            if longest and (mean := _mean_of(part, group)):
                parts.append(
                    (part, f"{part}: {duration_of_seconds(mean)}", left, round(100 * mean / longest, 2))
                )
                left = round(left + parts[-1][-1], 2)
        name, link = _name(group), ""
        if by == "job":
            link = page.now.of(f"{group.kind}/{name}")
        elif by == "namespace":
            link = page.changed({"namespace": name, "by": "job"})
        elif by == "size":
            name += " GPU" if name == "1" else " GPUs"
        yield _Row(name, link, _cells(group, columns), duration_of_seconds(group.wait_seconds.mean), parts)


def _name(group: ReportGroup) -> str:
    return f"{group.namespace}/{group.name}" if group.namespace else group.name


def _cells(group: ReportGroup, columns: Mapping[str, _Column]) -> list[str]:
    """A group of older jobs has GPU-hours, but no waits."""
    return [
        each.text(each.value(group)) if group.jobs or each.text is not duration_of_seconds else "-"
        for each in columns.values()
    ]
