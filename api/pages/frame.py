"""The parts that all pages share: cluster, moment, object names, and error pages."""

import re
from collections.abc import Callable, Coroutine, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Annotated, Any, Final, NamedTuple

from fastapi import APIRouter, Query, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import RedirectResponse, Response
from markupsafe import Markup
from pydantic import BeforeValidator
from starlette.concurrency import run_in_threadpool

from ganger.api.access import CLUSTER_KEY, PathRight, user_access_of
from ganger.api.concurrency_limits import (
    ConcurrencyLimit,
    PastStateRoute,
    concurrency_limits_of,
    run_in_question_slot,
)
from ganger.api.errors import WrongPath, bad_parameter_error, handle_ganger_error
from ganger.api.pages.address import SHOWN, TIME_PARAMETERS, redirect_to_exact_times
from ganger.api.pages.formatting import (
    sentence_html,
    shorten_gpu_amounts,
    split_at_mentions,
    wrap_times_in_html,
)
from ganger.api.pages.links import OR_LATER, ROOT, Links, link_to_requested_page
from ganger.api.pages.lists import LISTED_KINDS
from ganger.api.pages.live_updates import answer_load_or_update, retry_mark
from ganger.api.pages.page_cache import PageCache
from ganger.api.pages.templating import html_response, render_template
from ganger.api.pages.too_early import TooEarly, find_too_early
from ganger.api.served_cluster import get_existing_cluster
from ganger.api.suggestions import with_suggestion
from ganger.api.tenants.answers import redact_page_values
from ganger.api.url_parameters import parse_moment
from ganger.domain.errors import Expired, GangerError, NotFound
from ganger.domain.kube.kinds import NODE, POD_GROUP, WORKLOAD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339
from ganger.domain.state.state import State
from ganger.history.gaps import damage_notes, describe_gaps_at
from ganger.history.group_origins import GroupOrigins
from ganger.history.recent_versions import is_dump
from ganger.history.timeline import TimeWindow
from ganger.history.times.moments import MOMENT_FORMS, Moment
from ganger.history.times.present import simulation_end_time
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE
from ganger.interpreting.workloads.read_scope import scope_of, summarize_missing_rights
from ganger.quota.tree import has_queues
from ganger.store.skipped_damage import skipping_damage
from ganger.why.case.case import SCHEDULED_KINDS
from ganger.worker.cluster_view import ClusterView
from ganger.worker.error_status import http_status_code

At = Annotated[
    str | None, BeforeValidator(lambda text: text or None), Query(description=f"as of {MOMENT_FORMS}")
]
"""An empty form field means now."""

_VIEW_PARAMETERS = ("since", "until", "from", "to", "resource", "namespace", "cause", "sort", "check")
"""The parameters of the chart and of the list of jobs, which stay when the moment changes."""

KINDS_WITH_PAGES: Final = {*SCHEDULED_KINDS, WORKLOAD.name, *(each.declared.kind.name for each in READERS)}

_READ_EVENTS: Final = PathRight("get", "/ganger/v1/log")

_NAME: Final = re.compile(r"\w+(?:[.-]+\w+)*")


class PageRoute(PastStateRoute):
    """A route that renders its errors as HTML. Explanations can be slow, so their concurrency is limited."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        explains = "name" in request.path_params
        return (
            concurrency_limits_of(request).questions if explains else super().concurrency_limit_for(request)
        )

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        answer = super().get_route_handler()

        async def answer_at_exact_times(request: Request) -> Response:
            if redirect := await redirect_to_exact_times(request):
                return redirect
            try:
                return await answer(request)
            except (NotFound, Expired) as error:
                at = request.query_params.get("at")
                if at and "name" in request.path_params and not isinstance(error, WrongPath):
                    cluster = (await get_existing_cluster(request)).cluster
                    early = await run_in_question_slot(request, partial(find_too_early, request, cluster, at))
                    if early is not None and OR_LATER in request.query_params:
                        return RedirectResponse(link_to_requested_page(request, {"at": early.first.logged}))
                    if early is not None:
                        raise early from error
                raise

        async def handle_page_request(request: Request) -> Response:
            try:
                with skipping_damage():  # `PageFrame.render` names it
                    return await answer_load_or_update(request, answer_at_exact_times)
            except RequestValidationError as wrong:
                return await error_page(request, bad_parameter_error(wrong))
            except WrongPath as error:
                return await error_page(request, await with_suggestion(request, error))
            except GangerError as error:
                return await error_page(request, error)

        return handle_page_request


class QuestionPageRoute(PageRoute):
    """A page that is always limited like `why`, since it examines many jobs."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        return concurrency_limits_of(request).questions


def page_router() -> APIRouter:
    return APIRouter(prefix=ROOT, include_in_schema=False, route_class=PageRoute)


class MarkedChange(NamedTuple):
    """A change for the chart, with its time in RFC 3339."""

    time: str
    text: str
    link: str
    is_harmful: bool = True


class PageFrame:
    """Renders one page with the header that all pages share: the cluster and the moment shown."""

    def __init__(
        self, request: Request, cluster: ClusterView, at: str | None, state: State, now: int
    ) -> None:
        self._request = request
        self._cluster = cluster
        self._shown_damage: set[str] = set()
        self._state = state
        self.sees_all = user_access_of(request).sees_all
        self.position = state.position
        self.moment = Moment(state.position, now)
        self.links = Links(request, at)
        self.chosen = _nonempty_parameters(request, "at", "level", *_VIEW_PARAMETERS)
        self._values = _base_template_values(request, at) | {"position": state.position, "time": rfc3339(now)}
        self.marked_changes: Sequence[MarkedChange] = ()
        """The changes for the chart, the oldest first. The chart is rendered after the search for them."""
        self.period: TimeWindow | None = None
        """The time that the page is about, if that is neither the whole log nor the life of a job."""
        self.has_queues = has_queues(state)
        queues = state.read_objects.get(CLUSTER_QUEUE.name, {})
        self.names = ObjectLinker(
            GroupOrigins(cluster), self.links, frozenset(queues if self.sees_all else ())
        )
        self._values |= {
            "changed": self.link_with_parameters,
            "names": self.names,
            **_tab_values(cluster, state),
        }
        self.has_workloads = bool(queues)
        if state.observed is not None and self.sees_all:  # they can quote files and kubectl
            self._values["unread"] = summarize_missing_rights(state.observed.lacks, scope_of(state))
        is_over = at is None and now == simulation_end_time(cluster)
        self._values["ended"] = rfc3339(now) if is_over else None
        self.names.today = self._values["today"] = rfc3339(now)

    def may_read_events(self) -> bool:
        """Return True if the user may follow a link to an event. It can block."""
        return user_access_of(self._request).has_right(_READ_EVENTS)

    def enable_live_updates(self) -> None:
        """Make the browser refresh the page after any event; not for the past or a saved file."""
        if self._values["at"] is None and not self._values["is_saved"]:
            self._values["stream"] = self.links.event_stream_url(after=self.position)

    def add_unredacted_values(self, **parameters: str) -> None:
        """Pass user input to the templates unredacted: redaction would confirm a guessed name."""
        self._values |= parameters

    def carry_parameters_into_links(self, *names: str) -> None:
        """Carry these request parameters into the page's own links, also when the moment changes."""
        self.chosen |= _nonempty_parameters(self._request, *names)
        self._values["of_view"] = _nonempty_parameters(self._request, *_VIEW_PARAMETERS, *names)

    def set_list_offsets(self, offsets: Mapping[str, int]) -> None:
        """Set the paging offset of each of the page's lists, by the name of its URL parameter."""
        self._values["offsets"] = offsets

    def time_budget_s(self, kept: PageCache) -> float | None:
        """Return the time limit for a slow part of the page; None if the URL has `check=all`."""
        return None if self.chosen.get("check") == "all" else kept.patience_s

    def link_with_parameters(self, query: Mapping[str, object]) -> str:
        """Return this page's URL with `query` overriding its current parameters."""
        return link_to_requested_page(self._request, {**self.chosen, **query})

    def render(self, template: str, **values: object) -> Response:
        self._values["may_read_events"] = self.may_read_events()
        gaps = describe_gaps_at(self._cluster, self.moment.now, self._state)
        return html_response(
            template, self._values | redact_page_values(self._request, {**values, "gaps": gaps})
        )

    async def render_slow_part(self, template: str, find: Callable[[], Mapping[str, object]]) -> str:
        """Render a slow part of the page in a thread. The callback `find` computes the template values.

        The HTTP status has already been sent, so a failure is passed to the template as `error`.
        """

        @skipping_damage()
        def render_part() -> str:
            part = render_template(
                template, self._values | redact_page_values(self._request, {"error": "", **find()})
            )
            notes = [each for each in damage_notes() if each not in self._shown_damage]
            self._shown_damage.update(notes)
            return part + render_template("damage_notes.html", {"notes": notes}) if notes else part

        try:
            return await run_in_question_slot(self._request, render_part)
        except GangerError as error:
            return await self.render_failed_part(template, error)

    async def render_failed_part(self, template: str, error: GangerError) -> str:
        await handle_ganger_error(self._request, error)  # logs errors of the server
        values = self._values | await _redacted_error_values(self._request, error)
        return render_template(template, values) + retry_mark(error)


def render_stateless_page(request: Request, template: str, at: str | None, **values: object) -> Response:
    """Render a page that needs no cluster state, such as the list of clusters."""
    return html_response(template, _base_template_values(request, at) | redact_page_values(request, values))


def _base_template_values(request: Request, at: str | None) -> dict[str, object]:
    requested = _nonempty_parameters(request, *request.query_params)
    here = link_to_requested_page(request, {})
    return {
        "cluster": request.app.state.title
        or request.scope.get(CLUSTER_KEY, request.app.state.clusters.default),
        "links": Links(request, at),
        "here": here,
        "requested": requested,
        "retry": lambda query: link_to_requested_page(request, requested | query),
        "time_parameters": TIME_PARAMETERS,
        "user": user_access_of(request).user,
        "searched": requested.get("object", "") if here == Links(request, None).to("/find") else "",
        "at": at,
        "of_view": _nonempty_parameters(request, *_VIEW_PARAMETERS),
        "kinds": LISTED_KINDS,
        "has_history": False,
        "has_queues": False,
        "has_workloads": False,
        "is_saved": request.app.state.clusters.is_saved,
        "position": None,
        "stream": None,
        "unread": (),
    }


def _tab_values(cluster: ClusterView, state: State) -> dict[str, object]:
    return {
        "has_history": not is_dump(cluster, state),
        "has_queues": has_queues(state),
        "has_workloads": bool(state.read_objects.get(CLUSTER_QUEUE.name)),
    }


def _nonempty_parameters(request: Request, *names: str) -> dict[str, str]:
    return {name: value for name in names if (value := request.query_params.get(name))}


async def error_page(request: Request, error: GangerError, **form: object) -> Response:
    """Render an error for a user who may use the pages. `form` has the values of `token_form.html`."""
    reply = await handle_ganger_error(request, error)  # logs errors of the server
    values = (
        await run_in_threadpool(_header_values_of_error, request)
        | {"title": "This page cannot be shown", **form}
        | await _redacted_error_values(request, error)
    )
    page = html_response("error.html", values, code=reply.status_code)
    page.headers.update({name: value for name, value in reply.headers.items() if name == "retry-after"})
    return page


def _header_values_of_error(request: Request) -> dict[str, object]:
    """Return the tabs of the other pages, at the moment of the request if that is valid. It can block."""
    clusters = request.app.state.clusters
    served = clusters.get_if_open(request.scope.get(CLUSTER_KEY, clusters.default))
    if served is None:  # an error must not wait for a cluster to open
        return _base_template_values(request, None)
    at, may_read_events = None, False
    with suppress(GangerError):  # the page already has an error, which is often this one
        may_read_events = user_access_of(request).has_right(_READ_EVENTS)
        if wanted := request.query_params.get(SHOWN) or request.query_params.get("at"):
            parse_moment(served.cluster, wanted)
            at = wanted
    tabs = _tab_values(served.cluster, served.cluster.state) | {"may_read_events": may_read_events}
    return _base_template_values(request, at) | tabs


async def _redacted_error_values(request: Request, error: GangerError) -> dict[str, object]:
    values = {"error": str(error), "first": error.first if isinstance(error, TooEarly) else None}
    try:
        return await run_in_threadpool(redact_page_values, request, values, http_status_code(error))
    except GangerError as outage:  # the filter needs the store and the user's rights
        return {"error": str(outage), "first": None}


# The objects in the sentences of a page: by the kinds that the cluster has, and as links.
#
# Templates call this with values that the filter for tenants has seen. So no hidden name gets here.


@dataclass
class ObjectLinker:
    """Formats object names for a page, and turns them into links.

    `queues` are the ClusterQueues that may be linked. `own` is the object that the page is about.
    """

    titles: GroupOrigins
    links: Links
    queues: frozenset[str]
    own: str = ""
    today: str = ""
    """A time that is far from this one is shown with its year."""

    def title(self, subject: str) -> str:
        """Return a title such as `Workload ml/job-train-5f2c1`."""
        return format_subject(self.titles.real_subject(subject))

    def page_of(self, subject: str) -> str:
        """Return the link to the page of `subject`; for a Workload of Kueue, to that of its group."""
        ref = Ref.parse(subject)
        return self.links.of(f"{POD_GROUP.name}/{ref.key}" if ref.kind == WORKLOAD.name else subject)

    def sentence(self, text: str, subjects: Iterable[str] = (), namespace: str | None = None) -> Markup:
        """Return `text` as HTML with links to `subjects`, and `8 GPUs` for `8 nvidia.com/gpu`."""
        return self.linked(shorten_gpu_amounts(text), subjects, namespace)

    def linked(self, text: str, subjects: Iterable[str] = (), namespace: str | None = None) -> Markup:
        """Return `text` as HTML, with a link at each mention of one of `subjects` or of a ClusterQueue."""
        home = namespace or Ref.parse(self.own).namespace
        targets = {
            words: self.page_of(subject)
            for subject in subjects
            if subject != self.own and subject.rpartition("/")[2] in text
            for words in self._ways_to_mention(subject, home)
        }
        for queue in self.queues.intersection(_NAME.findall(text)):
            targets[f"{CLUSTER_QUEUE.kind.name} {queue}"] = self.links.to("/quota", queue=queue)
        link = Markup('<a class="named" href="{}">{}</a>')

        def with_links(words: str) -> Markup:
            return Markup().join(
                link.format(targets[each], each) if index % 2 else wrap_times_in_html(each, self.today)
                for index, each in enumerate(split_at_mentions(words, targets))
            )

        return sentence_html(text, with_links)

    def _ways_to_mention(self, subject: str, namespace: str) -> Iterator[str]:
        ref, kind = Ref.parse(subject), self.titles.kind_of(subject)
        if kind == NODE.name and not ref.name.isalpha():  # a name of letters can be a word of the sentence
            yield ref.name
        elif kind.partition(".")[0] in KINDS_WITH_PAGES and ref.namespace:
            yield from (f"{kind} {ref.key}", ref.key)
            if ref.namespace == namespace:
                yield f"{kind} {ref.name}"
