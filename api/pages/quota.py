"""The page "Quota": the tree of queues, and the jobs of each."""

from typing import Annotated, Final

from fastapi import Query, Request
from fastapi.responses import RedirectResponse, Response
from msgspec.structs import replace
from pydantic import BaseModel, Field

from ganger.api.pages.frame import At, PageFrame, page_router
from ganger.api.pages.links import ROOT, Links
from ganger.api.pages.paging import paginate
from ganger.api.served_cluster import ExistingCluster
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import copy_of_state_as_of
from ganger.domain.kube.phrase import QUEUE_KINDS
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.quota.listing import FEW_JOBS, QuotaQueue, queues_with_tree_depth
from ganger.quota.tree import build_quota_listing, filter_listing

QUEUES_PER_PAGE: Final = 25
JOBS_PER_PAGE: Final = 50
"""Most queues on one page, and most jobs that use or wait for the quota of the chosen one."""


class _Query(BaseModel):
    """The page leaves out the first `after` queues, and so many `holders` and `waiters` of the chosen one."""

    at: At = None
    queue: str | None = None
    after: int = Field(0, ge=0)
    holders: int = Field(0, ge=0)
    waiters: int = Field(0, ge=0)


router = page_router()


@router.get("/quota")
def quota(request: Request, served: ExistingCluster, query: Annotated[_Query, Query()]) -> Response:
    """The tree of queues, or the part around one `queue` with all its jobs."""
    state, now = copy_of_state_as_of(served.cluster, query.at)
    page = PageFrame(request, served.cluster, query.at, state, now)
    page.enable_live_updates()
    page.carry_parameters_into_links("queue")
    every = build_quota_listing(served.cluster, state, now)
    found = filter_listing(
        every, sees=None if page.sees_all else make_visibility_predicate(request), queue=query.queue
    )
    queues, pages = paginate(list(queues_with_tree_depth(found.queues)), query.after, QUEUES_PER_PAGE)
    return page.render(
        "quota.html",
        title="Quota",
        notes=found.notes,
        queues=[
            (depth, replace(queue, holders=(), waiters=()), *_paginate_users_and_waiters(queue, query))
            for depth, queue in queues
        ],
        pages=pages,
    )


def redirect_to_queue(request: Request) -> Response | None:
    """Lead from the page of a queue as an object to its part of *Quota*; None for any other page.

    The first needs cluster-wide rights. The second shows tenants their own queues, and no others.
    """
    match request.scope["path"].removeprefix(ROOT).split("/"):
        case ["", word, name] if (kind := find_recorded_kind(word)) and kind.name in QUEUE_KINDS:
            return RedirectResponse(Links(request, request.query_params.get("at")).to("/quota", queue=name))
    return None


def _paginate_users_and_waiters(queue: QuotaQueue, query: _Query) -> tuple[bool, list[object]]:
    """Return whether the queue is selected, and paged lists of the jobs that use or wait for its quota.

    A queue that is not selected lists only its first few jobs.
    """
    is_chosen = queue.name == query.queue
    parts = ("holders", queue.holders, query.holders), ("waiters", queue.waiters, query.waiters)
    return is_chosen, [
        (name, *(paginate(jobs, after, JOBS_PER_PAGE) if is_chosen else paginate(jobs, 0, FEW_JOBS)))
        for name, jobs, after in parts
        if jobs
    ]
