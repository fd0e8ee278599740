"""The part of a page that lists remedies, and the page that simulates one of them."""

from collections.abc import Collection, Iterator, Sequence
from functools import partial
from itertools import pairwise
from operator import attrgetter
from typing import Final, NamedTuple

from fastapi import Request
from fastapi.responses import Response

from ganger.api.concurrency_limits import has_disconnected
from ganger.api.pages.bars import BarChart, BarPeriod, BarRow
from ganger.api.pages.frame import At, MarkedChange, PageFrame, page_router
from ganger.api.pages.links import Links, object_path
from ganger.api.pages.templating import LATER_MARKER, stream_page_parts
from ganger.api.pages.time_axis import Tick, axis_percent, time_ticks
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.subjects import parse_path_kind
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import state_as_of
from ganger.domain.kube.readable_amounts import format_amount
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.kube.wording import count_noun, first_few
from ganger.history.timeline import ResourceInTime
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.findings.finding import Fix
from ganger.interpreting.findings.stops import PREEMPTIONS
from ganger.tables.object_output import format_json_or_yaml
from ganger.text.ages import format_duration
from ganger.whatif.remedy_simulation import (
    AffectedJob,
    JobCourse,
    RemedySimulator,
    StartInFork,
    TriedHelp,
    proved_remedies_by_name,
)
from ganger.why.answer.explanation import BlamedChange, Explanation
from ganger.why.answer.headline import headline_of, needs_remedies, offered_remedies, remedies_of
from ganger.why.help_cache import HelpCache, HelpQuestion, url_names_of_changes
from ganger.why.question import why

router = page_router()

MAX_SHOWN: Final = 10
"""The limit for each list: jobs that gain, jobs that lose, and manifests."""

_NO_AMOUNTS: Final = ResourceInTime(allocatable=0, in_use=0, waiting=0)


def template_of_search(shown: Explanation) -> str:
    """Return the template for what a search adds to `shown`; empty if it would add nothing."""
    if needs_remedies(shown):
        return "help.html"
    return "cause_of_preemption.html" if shown.stops and shown.stops[-1].cause in PREEMPTIONS else ""


async def render_remedies_part(
    request: Request, served: ServedCluster, page: PageFrame, question: HelpQuestion, shown: Explanation
) -> str:
    """Search for remedies and render them. `shown` is the explanation that the page already has."""

    def search_remedies() -> dict[str, object]:
        sees = make_visibility_predicate(request)
        help_cache = served.tool_cache(HelpCache)
        found = help_cache.explain_with_remedies(question, partial(has_disconnected, request), sees=sees)
        can_simulate = found.explanation.entity is not None  # a simulation follows what the scheduler queues
        linked = [
            name
            for name, each in proved_remedies_by_name(found, sees).items()
            if can_simulate and each.kind != Fix.WAIT_FOR_JOBS
        ]
        path = f"{object_path(question.kind, question.key)}/whatif"
        return {**remedies_template_values(page, found.explanation, shown, linked), "path": path}

    return await page.render_slow_part(template_of_search(shown), search_remedies)


def remedies_template_values(
    page: PageFrame, answer: Explanation, shown: Explanation, linked: Collection[str] = ()
) -> dict[str, object]:
    """Return the template values of `help.html`, and leave the blamed changes in `page` for its chart.

    Remedies named in `linked` get a link to their what-if page. If the search for remedies (`answer`) gives
    another headline than the page's explanation (`shown`), the new headline replaces the old.
    """
    page.marked_changes = [_mark_of(page, each) for each in answer.changes or () if not each.is_new_job]
    every, offered = remedies_of(answer), offered_remedies(answer.would_help)
    url_names = {
        each.change: name if name in linked else ""
        for each, name in zip(every, url_names_of_changes(every), strict=True)
    }
    offered_texts = {each.change for each in offered}
    return {
        "answer": answer,
        "corrects_headline": headline_of(answer) != headline_of(shown),
        "first": [(each, url_names[each.change]) for each in offered],
        "further": [(each, url_names[each.change]) for each in every if each.change not in offered_texts],
    }


def _mark_of(page: PageFrame, change: BlamedChange) -> MarkedChange:
    link = page.links.event(change.position) if change.position and page.may_read_events() else "#changed"
    return MarkedChange(change.time, change.text, link)


@router.get("/namespaces/{namespace}/{kind}/{name}/whatif")
def what_if(
    request: Request,
    served: ExistingCluster,
    namespace: str,
    kind: str,
    name: str,
    change: str,
    at: At = None,
) -> Response:
    """The cluster without and with a `change` that would help an object."""
    found = parse_path_kind(kind, namespaced=True)
    key = found.key_of(namespace, name)
    with state_as_of(served.cluster, at) as (state, now):
        page = PageFrame(request, served.cluster, at, state, now)
    page.add_unredacted_values(change=change)
    page.carry_parameters_into_links("change")
    question = HelpQuestion(found, key, None if at is None else page.moment)
    explanation = why(served.cluster, found, key, position=None if at is None else page.position, level=0)

    def comparison_values() -> dict[str, object]:
        tried = served.tool_cache(RemedySimulator).simulate_remedy(
            question, change, partial(has_disconnected, request), make_visibility_predicate(request)
        )
        view = RemedyComparisonView(tried, page.links)
        return {"tried": tried, "view": view, "is_observed": served.cluster.is_observed}

    answer = page.render(
        "whatif.html",
        title=f"What if: {page.names.title(explanation.object.subject)}",
        about=f"{found.name}/{key}",
        later=LATER_MARKER,
    )
    return stream_page_parts(answer, partial(page.render_slow_part, "comparison.html", comparison_values))


class TwoCurves(NamedTuple):
    """Two SVG paths (100 by 100) of an amount over time, without and with a remedy."""

    label: str
    kind: str
    scale: Sequence[Tick]
    without: str
    changed: str


class RemedyComparisonView:
    """Formats the simulation without and with a remedy, for `comparison.html`."""

    def __init__(self, tried: TriedHelp, links: Links) -> None:
        self._tried = tried
        self._links = links
        self._begin, until = parse_rfc3339(tried.fork.time), parse_rfc3339(tried.until)
        self._length = until - self._begin
        self._end = until
        if tried.complete or not self._length:
            self._end += self._length // 30 or 60 * SECOND  # so that the last State has a width
        self.ticks = time_ticks(self._begin, self._end)

    @property
    def result(self) -> str:
        """A sentence such as `train starts at once instead of after 9.8 days.`"""
        name, start, without = (
            _name_without_namespace(self._tried.object),
            self._tried.start_with,
            self._tried.start_without,
        )
        never = "does not start"
        if not self._tried.complete:
            never += f" within {format_duration(self._length)}"
        if self._tried.change.is_wait_for_jobs:
            return (
                f"If you only wait, "
                f"{name} {never if start is None else f'starts {_start_delay_text(start)}'}."
            )
        if start is None:
            return f"{name} {never} in this simulation, even with the remedy."
        part = f", with {start.pods} of {start.pods + start.pending_pods} Pods" if start.pending_pods else ""
        if without is None:
            return f"{name} starts {_start_delay_text(start)}{part}. Without the remedy, it {never}."
        if _start_delay_text(start) == _start_delay_text(without):
            return f"{name} starts {_start_delay_text(start)}{part}. The remedy makes no difference."
        return f"{name} starts {_start_delay_text(start)} instead of {_start_delay_text(without)}{part}."

    @property
    def deleted(self) -> str:
        """The objects that the change deletes, groups before their Pods."""
        return first_few(
            map(format_subject, sorted(self._tried.delete, key=lambda each: each.startswith("Pod/")))
        )

    @property
    def manifests(self) -> list[str]:
        """Return the first few manifests that the remedy applies, as YAML."""
        documents = filter(None, (self._tried.configuration, *self._tried.apply[:MAX_SHOWN]))
        return [format_json_or_yaml(each, "yaml") for each in documents]

    def curves(self) -> Iterator[TwoCurves]:
        """Yield the curves of the resource in use, and of what pending Pods request."""
        resource, moments = self._tried.resource, self._tried.moments
        without = [each.without.get(resource, _NO_AMOUNTS) for each in moments]
        changed = [each.changed.get(resource, _NO_AMOUNTS) for each in moments]
        for label, kind, amount in (
            ("in use", "runs", attrgetter("in_use")),
            ("requested and waiting", "waits", attrgetter("waiting")),
        ):
            most = max(max(amount(each), each.allocatable) for each in (*without, *changed))
            paths = (self._svg_step_path(list(map(amount, course)), most) for course in (without, changed))
            scale = [Tick(0, format_amount(resource, most))] if most else []
            yield TwoCurves(label, kind, [*scale, Tick(100, "0")], *paths)

    def bars(self, jobs: Sequence[AffectedJob]) -> BarChart:
        """Build a bar chart of the first few affected jobs, each with a row without and with the remedy."""
        rows = []
        for job in jobs[:MAX_SHOWN]:
            first = next(iter(job.without.periods), None)
            comes_later = first is not None and first.begin != self._tried.fork.time
            link = self._links.of_maybe_later(job.job) if comes_later else self._links.of(job.job)
            rows.append(BarRow(_name_without_namespace(job.job), link, "without", _bar_periods(job.without)))
            rows.append(BarRow(_describe_gain_or_loss(job), "", "with", _bar_periods(job.changed)))
        return BarChart(rows, self._begin, self._end)

    def _svg_step_path(self, amounts: Sequence[int], most: int) -> str:
        heights = [round(100 - 100 * amount / max(most, 1), 1) for amount in amounts]
        steps = (
            f"H{axis_percent(parse_rfc3339(moment.time), self._begin, self._end)}V{height}"
            for moment, (before, height) in zip(self._tried.moments[1:], pairwise(heights), strict=True)
            if height != before
        )
        return f"M0 {heights[0]}{''.join(steps)}H100"


def _name_without_namespace(subject: str) -> str:
    return subject.rpartition("/")[2]


def _start_delay_text(start: StartInFork) -> str:
    return "at once" if start.after_us < SECOND else f"after {format_duration(start.after_us)}"


def _describe_gain_or_loss(job: AffectedJob) -> str:
    pods, longer, left_waiting = job.loss
    if job.deleted_pods:
        return f"{count_noun(job.deleted_pods, 'Pod')} deleted"
    if pods:
        return f"{count_noun(abs(pods), 'Pod')} {'preempted' if pods > 0 else 'not preempted'}"
    if abs(longer) >= SECOND:
        least = "over " if left_waiting * longer > 0 else ""
        return f"waits {least}{format_duration(abs(longer))} {'longer' if longer > 0 else 'less'}"
    if left_waiting:
        return "does not start" if left_waiting > 0 else "is no longer waiting"
    return "waits about as long"


def _bar_periods(course: JobCourse) -> list[BarPeriod]:
    return [
        BarPeriod(
            each.state, parse_rfc3339(each.begin), None if each.end is None else parse_rfc3339(each.end)
        )
        for each in course.periods
    ]
