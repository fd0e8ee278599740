"""How the server answers `live.js`, which keeps an open page up to date."""

from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Final

from fastapi import Request
from fastapi.responses import Response

from ganger.api.pages.templating import PageInParts
from ganger.api.served_cluster import get_existing_cluster
from ganger.domain.errors import GangerError
from ganger.worker.error_status import http_status_code

UPDATE_HEADER: Final = "Ganger-Live-Update"
"""Marks the requests of `live.js`. A page that a user opens never waits for its turn."""


async def answer_load_or_update(
    request: Request, answer: Callable[[Request], Awaitable[Response]]
) -> Response:
    """Return the page, without its slow parts if the client sent `Prefer: return=minimal` (RFC 7240).

    An update is computed whole in its turn, so a client that reads slowly does not hold up the line.
    """
    is_minimal = request.headers.get("prefer") == "return=minimal"
    if UPDATE_HEADER not in request.headers:
        page = await answer(request)
        return _without_parts(page) if is_minimal else page
    served = await get_existing_cluster(request)
    async with served.page_updates.turn(request, (request.scope["endpoint"], is_minimal)):
        page = await answer(request)
        if is_minimal:
            return _without_parts(page)
        return await page.joined() if isinstance(page, PageInParts) else page


def _without_parts(page: Response) -> Response:
    if not isinstance(page, PageInParts):
        return page
    page.minimal.headers.add_vary_header("Prefer")
    return page.minimal


def retry_mark(error: GangerError) -> str:
    """Return the HTML by which an open page loads a failed part again; empty if the error would stay."""
    passes = http_status_code(error) in (HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE)
    return "<span data-behind hidden></span>" if passes else ""
