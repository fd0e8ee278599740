"""The part of a page that says what would help, and the page on which such a change is tried."""

from collections.abc import Collection, Iterator, Sequence
from functools import partial
from itertools import pairwise
from operator import attrgetter
from typing import Final, NamedTuple

from fastapi import Request
from fastapi.responses import Response

from ganger.api.clusters import Existing, Served
from ganger.api.concurrency_limits import has_left
from ganger.api.pages.bars import BarChart, BarRow, Period
from ganger.api.pages.frame import At, PageFrame, page_router
from ganger.api.pages.links import Links, path_of
from ganger.api.pages.templating import LATER, with_later_parts
from ganger.api.pages.time_axis import percent_of, ticks
from ganger.api.queries import state_in
from ganger.api.subjects import kind_in_path
from ganger.api.tenants.answers import sight_of
from ganger.domain.describing.figures import title
from ganger.domain.findings.finding import WAIT_FOR_JOBS
from ganger.domain.kube.ages import duration
from ganger.domain.kube.readable_amounts import readable
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.kube.wording import named, so_many
from ganger.history.timeline import ResourceInTime
from ganger.tables.dumping import dump
from ganger.whatif.forking.courses import JobCourse, StartInFork
from ganger.whatif.tried_help import AffectedJob, TriedHelp, changes_to_try
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.headline import headline_of, remedies_of
from ganger.why.kept_help import HelpQuestion, change_names
from ganger.why.question import why

router = page_router()

MOST_SHOWN: Final = 10
"""Of the jobs that gain, of those that lose, and of the manifests."""

_NOTHING: Final = ResourceInTime(allocatable=0, in_use=0, waiting=0)


async def help_part(
    request: Request, served: Served, page: PageFrame, question: HelpQuestion, shown: Explanation
) -> str:
    """Return the part with what would help an object, whose page has `shown` an answer without a search."""

    def find() -> dict[str, object]:
        sees = sight_of(request)
        found = served.help.why(question, partial(has_left, request), sees=sees)
        linked = [name for name, each in changes_to_try(found, sees).items() if each.kind != WAIT_FOR_JOBS]
        path = f"{path_of(question.kind, question.key)}/whatif"
        return {**help_values(found.explanation, shown, linked), "path": path}

    return await page.later_part("help.html", find)


def help_values(answer: Explanation, shown: Explanation, linked: Collection[str] = ()) -> dict[str, object]:
    """Return the values of `help.html`. Each remedy has its name if that is `linked` to a comparison.

    The search can find another outlook than the count that is `shown`. Then its headline replaces that one.
    """
    remedies = remedies_of(answer)
    names = (name if name in linked else "" for name in change_names(remedies))
    listed = list(zip(remedies, names, strict=True))
    return {
        "answer": answer,
        "corrects_headline": headline_of(answer).line != headline_of(shown).line,
        "first": [(each, name) for each, name in listed if each.level == 1],
        "further": [(each, name) for each, name in listed if each.level > 1],
    }


@router.get("/namespaces/{namespace}/{kind}/{name}/whatif")
def what_if(
    request: Request, served: Existing, namespace: str, kind: str, name: str, change: str, at: At = None
) -> Response:
    """The cluster without and with a `change` that would help an object."""
    found = kind_in_path(kind, namespaced=True)
    key = found.key_of(namespace, name)
    with state_in(served.cluster, at) as (state, now):
        page = PageFrame(request, served.cluster, at, state, now)
    page.repeat(change=change)
    question = HelpQuestion(found, key, None if at is None else page.moment)
    told = why(served.cluster, found, key, position=None if at is None else page.position, level=0)

    def find() -> dict[str, object]:
        tried = served.trials.tried(question, change, partial(has_left, request), sight_of(request))
        view = TrialView(tried, Links(request, at))
        return {"tried": tried, "view": view, "is_observed": served.cluster.is_observed}

    answer = page.html(
        "whatif.html",
        title=f"What if: {told.object.title}",
        about=f"{found.name}/{key}",
        here=page.now.to(f"{path_of(found, key)}/whatif", change=change),
        later=LATER,
    )
    return with_later_parts(answer, partial(page.later_part, "comparison.html", find))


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
