"""The operations of a period, and the jobs that they have hurt."""

import time
from functools import cached_property, partial
from typing import Annotated, Final

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from msgspec.structs import replace
from pydantic import BaseModel, Field

from ganger.api.access import user_access_of
from ganger.api.clusters import AllClusters
from ganger.api.concurrency_limits import CLIENT_HAS_LEFT, client_identity, run_in_question_slot
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.shared_searches import Question, SharedSearch, SharedSearches
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import MAX_INT64, parse_optional_moment
from ganger.audit.rejections import LONGEST_SERVER_DEADLINE_S
from ganger.changes.items import Changes, SearchProgress
from ganger.changes.listing import ChangesSearch
from ganger.domain.errors import BadRequest, GangerError
from ganger.domain.kube.times import parse_rfc3339, rfc3339
from ganger.history.times.moments import MOMENT_FORMS, as_start_of_period
from ganger.interpreting.describing.hints import FLAGS, HintWords

_OWN_JOBS_NOTE: Final = "The answer has only the jobs of the namespaces in which you may list Pods."
_GOES_ON_NOTE: Final = "The server is still searching. Ask again within a minute to get the whole answer."

_LOOK_INTERVAL_S: Final = 1.0
"""So often a waiting request keeps its search alive, and checks that its client is still there."""

router = APIRouter(prefix="/ganger/v1", tags=["ganger"])


class ChangesQuery(BaseModel):
    """The parameters that select operations."""

    since: str | None = Field(None, description=f"{MOMENT_FORMS}; 24 hours before `until` if left out")
    until: str | None = Field(None, description=f"{MOMENT_FORMS}; now if left out")
    position: int | None = Field(
        None,
        ge=1,
        le=MAX_INT64,
        description="only the change at this position, with its objects and remedies",
    )
    all: bool = Field(False, description="also the changes that affected no job")
    asked: int | None = Field(
        None, ge=0, le=MAX_INT64, description="to ask again after a partial answer: its `progress.asked`"
    )


class _QueryWithDeadline(ChangesQuery):
    deadline: float = Field(
        LONGEST_SERVER_DEADLINE_S,
        ge=0,
        le=LONGEST_SERVER_DEADLINE_S,
        description="seconds after which you get a partial answer, while the search goes on",
    )


@router.get(
    "/changes",
    summary="Changes, and the jobs that they affected",
    responses=openapi_responses(Changes, 400, 404, 410, 429),
)
async def changes(
    request: Request,
    clusters: AllClusters,
    served: ExistingCluster,
    query: Annotated[_QueryWithDeadline, Query()],
) -> Response:
    """The changes in a period that stopped a job, or that keep a job or its next run from starting."""
    answer = await wait_for_changes(request, clusters.searches, served, query, query.deadline, FLAGS)
    if answer.progress is not None:
        answer = replace(answer, notes=(*answer.notes, _GOES_ON_NOTE))
    return json_reply(answer)


async def wait_for_changes(
    request: Request,
    searches: SharedSearches,
    served: ServedCluster,
    query: ChangesQuery,
    deadline: float,
    hints: HintWords,
) -> Changes:
    """Return the whole answer, or after `deadline` seconds a partial answer with the search's progress.

    The request holds a slot and a thread only while it looks at the search, not while it waits.
    Raises BadRequest, Expired, NotFound, TooManyRequests or ServiceUnavailable.
    """
    ends = time.monotonic() + deadline
    asker = _Asker(request, searches, served, query, hints)
    while True:
        found = await run_in_question_slot(request, partial(asker.look, is_last=time.monotonic() >= ends))
        if isinstance(found, Changes):
            break
        while found.work is not None and (left := ends - time.monotonic()) > 0:
            await searches.wait(found, min(left, _LOOK_INTERVAL_S))
            if await request.is_disconnected():
                raise BadRequest(CLIENT_HAS_LEFT)
    if user_access_of(request).sees_all:
        return found
    return replace(found, notes=(*found.notes, _OWN_JOBS_NOTE))


class _Asker:
    """The looks of one request at its search. They can block."""

    def __init__(
        self,
        request: Request,
        searches: SharedSearches,
        served: ServedCluster,
        query: ChangesQuery,
        hints: HintWords,
    ) -> None:
        self._request = request
        self._searches = searches
        self._served = served
        self._query = query
        self._hints = hints
        self._joined: SharedSearch | None = None
        self._takes_older_answer = False

    def look(self, *, is_last: bool) -> Changes | SharedSearch:
        """Return the answer, or else the search to wait for. The last look always returns an answer."""
        while True:
            search = self._current_search()
            work = search.work
            if work is not None and not is_last:
                return search
            found = self._result_of(search) if work is None else self._partial_answer(search, work)
            # The rights are compared last, since the search may have depended on more rights meanwhile.
            if search.is_for(self._question):
                break
            self._joined = None
        self._served.log.head()  # raises if the store has lost commits since the search began
        if work is None:
            self._searches.note_delivery(self._question)
        else:
            search.owed_readers.add(self._question.reader)
        if isinstance(found, GangerError):
            raise found
        return found

    @cached_property
    def _question(self) -> Question:
        query = self._query
        cluster = self._served.cluster
        until = parse_optional_moment(cluster, "until", query.until)
        with cluster.lock:
            cluster.refresh()
            position = cluster.position if until is None else until.position
        return Question(
            self._served.log,
            (query.since, query.until, query.position, query.all),
            client_identity(self._request),
            user_access_of(self._request),
            position if query.asked is None else min(query.asked, position),
            is_continued=query.asked is not None,
        )

    def _current_search(self) -> SharedSearch:
        """Stay with the joined search, unless its answer turns out to be older than the question."""
        question = self._question
        search = self._joined
        if search is None:
            search = self._searches.join(question, self._prepare)
            self._takes_older_answer = not question.is_continued and question.reader in search.owed_readers
        is_older = search.answer is not None and search.position < question.position
        if is_older and not self._takes_older_answer:
            search = self._searches.join(question._replace(is_continued=True), self._prepare)
        self._joined = search
        return search

    def _prepare(self) -> ChangesSearch:
        query = self._query
        cluster = self._served.cluster
        since = parse_optional_moment(cluster, "since", query.since, may_precede=True)
        return ChangesSearch(
            cluster,
            as_start_of_period(cluster, query.since, since),
            parse_optional_moment(cluster, "until", query.until),
            position=query.position,
            with_harmless=query.all,
            sees=make_visibility_predicate(self._request),
        )

    def _result_of(self, search: SharedSearch) -> Changes | GangerError:
        return search.error or self._whole_answer(search)

    def _partial_answer(self, search: SharedSearch, work: ChangesSearch) -> Changes:
        """The whole answer of the search before, if the reader has waited for it, says more than a part."""
        step = search.step
        progress = SearchProgress(
            step=step.name, done=step.done, total=step.total, asked=self._question.position
        )
        older = self._searches.owed_search(self._question)
        answer = work.answer_so_far().worded(self._hints) if older is None else self._whole_answer(older)
        return replace(answer, progress=progress)

    def _whole_answer(self, search: SharedSearch) -> Changes:
        """Return the answer of a finished search, which says so if it is older than the question."""
        assert search.answer is not None
        answer = search.answer.worded(self._hints)
        if search.position >= self._question.position:
            return answer
        end = rfc3339(parse_rfc3339(answer.until.time))
        sentence = f"The events after {end} came after this search had begun. Ask again to examine them."
        return replace(answer, unexamined=(*answer.unexamined, sentence))
