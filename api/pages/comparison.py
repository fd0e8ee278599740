"""The sentences and charts that compare a cluster without and with a change."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Final, NamedTuple

from ganger.api.pages.bars import BarChart, BarRow, Period
from ganger.api.pages.links import Links
from ganger.api.pages.time_axis import percent_of, ticks
from ganger.domain.describing.figures import title
from ganger.domain.findings.finding import WAIT_FOR_JOBS
from ganger.domain.kube.ages import duration
from ganger.domain.kube.readable_amounts import readable
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.kube.wording import named, so_many
from ganger.history.timeline import ResourceInTime
from ganger.tables.dumping import dump
from ganger.whatif.forking.courses import JobCourse, StartInFork
from ganger.whatif.tried_help import AffectedJob, TriedHelp

MOST_SHOWN: Final = 10
"""Of the jobs that gain, of those that lose, and of the manifests."""

_NOTHING: Final = ResourceInTime(allocatable=0, in_use=0, waiting=0)


class TwoCurves(NamedTuple):
    """One amount in both forks, as SVG paths in a square of 100. `most` is the amount at its top."""

    label: str
    kind: str
    most: str
    without: str
    changed: str


class TrialView:
    """What `comparison.html` shows of `tried`."""

    def __init__(self, tried: TriedHelp, links: Links) -> None:
        self._tried = tried
        self._links = links
        self._begin, until = parse_rfc3339(tried.fork.time), parse_rfc3339(tried.until)
        self._length = until - self._begin
        self._end = until
        if tried.complete or not self._length:
            self._end += self._length // 30 or 60 * SECOND  # so that the last State has a width
        self.ticks = ticks(self._begin, self._end)

    @property
    def result(self) -> str:
        """`train starts at once instead of after 9.8 days.`"""
        name, start, without = _name(self._tried.object), self._tried.start_with, self._tried.start_without
        never = "does not start"
        if not self._tried.complete:
            never += f" within {duration(self._length)}"
        if self._tried.change.kind == WAIT_FOR_JOBS:
            return f"Waiting changes nothing: {name} {never if start is None else f'starts {_when(start)}'}."
        if start is None:
            return f"{name} {never} in this simulation, even with the change."
        part = f", with {start.pods} of {start.pods + start.pending_pods} Pods" if start.pending_pods else ""
        if without is None:
            return f"{name} starts {_when(start)}{part}. Without the change it {never}."
        if _when(start) == _when(without):
            return f"{name} starts {_when(start)}{part}. It also starts then without the change."
        return f"{name} starts {_when(start)} instead of {_when(without)}{part}."

    @property
    def deleted(self) -> str:
        """The objects that the change deletes, groups before their Pods."""
        return named(map(title, sorted(self._tried.delete, key=lambda each: each.startswith("Pod/"))))

    @property
    def manifests(self) -> list[str]:
        """The first documents of the change, in YAML."""
        documents = filter(None, (self._tried.configuration, *self._tried.apply[:MOST_SHOWN]))
        return [dump(each, "yaml") for each in documents]

    def curves(self) -> Iterator[TwoCurves]:
        """How much of the resource is in use, and how much pending Pods request."""
        resource, moments = self._tried.resource, self._tried.moments
        without = [each.without.get(resource, _NOTHING) for each in moments]
        changed = [each.changed.get(resource, _NOTHING) for each in moments]
        for label, kind, amount in (
            ("in use", "runs", attrgetter("in_use")),
            ("waited for", "waits", attrgetter("waiting")),
        ):
            most = max(max(amount(each), each.allocatable) for each in (*without, *changed))
            paths = (self._steps(list(map(amount, course)), most) for course in (without, changed))
            yield TwoCurves(label, kind, readable(resource, most), *paths)

    def bars(self, jobs: Sequence[AffectedJob]) -> BarChart:
        """Two rows for each of the first `jobs`: without the change, then with it."""
        rows = []
        for job in jobs[:MOST_SHOWN]:
            first = next(iter(job.without.periods), None)
            comes_later = first is not None and first.begin != self._tried.fork.time
            link = self._links.of(job.job, at=None) if comes_later else self._links.of(job.job)
            rows.append(BarRow(_name(job.job), link, "without", _periods(job.without)))
            rows.append(BarRow(_effect(job), "", "with", _periods(job.changed)))
        return BarChart(rows, self._begin, self._end)

    def _steps(self, amounts: Sequence[int], most: int) -> str:
        heights = [round(100 - 100 * amount / max(most, 1), 1) for amount in amounts]
        steps = (
            f"H{percent_of(parse_rfc3339(moment.time), self._begin, self._end)}V{height}"
            for moment, (before, height) in zip(self._tried.moments[1:], pairwise(heights), strict=True)
            if height != before
        )
        return f"M0 {heights[0]}{''.join(steps)}H100"


def _name(subject: str) -> str:
    return subject.rpartition("/")[2]


def _when(start: StartInFork) -> str:
    return "at once" if start.after_us < SECOND else f"after {duration(start.after_us)}"


def _effect(job: AffectedJob) -> str:
    """By how much a job gains or loses."""
    pods, longer, left_waiting = job.loss
    if job.deleted_pods:
        return f"{so_many(job.deleted_pods, 'Pod')} deleted"
    if pods:
        return f"{so_many(abs(pods), 'Pod')} {'preempted' if pods > 0 else 'not preempted'}"
    if abs(longer) >= SECOND:
        least = "over " if left_waiting * longer > 0 else ""
        return f"waits {least}{duration(abs(longer))} {'longer' if longer > 0 else 'less'}"
    if left_waiting:
        return "does not start" if left_waiting > 0 else "no longer waits"
    return "waits about as long"


def _periods(course: JobCourse) -> list[Period]:
    return [
        Period(each.state, parse_rfc3339(each.begin), None if each.end is None else parse_rfc3339(each.end))
        for each in course.periods
    ]
