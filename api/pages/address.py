"""The times in the address of a page. Each is made exact, so that a shared link shows the same tomorrow."""

from typing import Final

from fastapi import Request
from fastapi.responses import RedirectResponse, Response
from starlette.concurrency import run_in_threadpool

from ganger.api.errors import bad_value_error
from ganger.api.pages.formatting import format_url_time
from ganger.api.pages.links import link_to_requested_page
from ganger.api.served_cluster import get_existing_cluster
from ganger.history.selection import parse_time_field
from ganger.history.timeline import DAY
from ganger.history.times.moments import is_relative_time
from ganger.history.times.written_times import is_age_or_written_time, is_now, is_time_without_day
from ganger.worker.cluster_view import ClusterView

TIME_PARAMETERS: Final = ("at", "since", "from", "until", "to")
_ENDS: Final = ("at", "until", "to")
"""Without them a page goes up to the present, and an open page follows it."""

SHOWN: Final = "shown"
"""The parameter in which a form with the field `at` sends the moment of its own page."""

_FORMS: Final = (
    "a time (14:30, Tuesday 10:00, 14 Jan 06:43, 2026-01-14T06:43:00Z), an age (2h), a position (120) or now"
)


async def redirect_to_exact_times(request: Request) -> Response | None:
    """Redirect an address with a time such as `since=3d`; None if all its times are exact.

    So a page only gets positions and RFC 3339 times. Raises BadRequest for a text that is no time.
    """
    query = dict(request.query_params)
    shown = query.pop(SHOWN, None)
    typed = {name: text for name in TIME_PARAMETERS if (text := query.get(name)) and is_relative_time(text)}
    if not typed and shown is None:
        return None
    cluster = (await get_existing_cluster(request)).cluster
    for name, text in typed.items():
        moment = shown if name == "at" else query.get("at")  # `at` comes first, so it is exact by now
        query[name] = await run_in_threadpool(exact_time, cluster, name, text, moment)
    return RedirectResponse(link_to_requested_page(request, query))


def exact_time(cluster: ClusterView, field: str, typed: str, moment: str | None) -> str:
    """Return a position or an RFC 3339 time; empty for `now` as an end. Raises BadRequest or Expired.

    A time such as `10:00` is on the day of the page's `moment`. As a start, it is not after that moment.
    """
    text = typed.strip()
    if not text or (field in _ENDS and is_now(text)):
        return ""
    if not is_relative_time(text):
        return text
    if not is_age_or_written_time(text):
        raise bad_value_error(field, text, f"must be {_FORMS}")
    meant = parse_time_field(cluster, field, text)
    if moment and is_time_without_day(text):
        latest = parse_time_field(cluster, "at", moment)
        if field in _ENDS:
            latest += DAY - 1 - latest % DAY
        meant = min(meant, latest - (latest - meant) % DAY)
    return format_url_time(meant)
