"""The times in the address of a page. Each is made exact, so that a shared link shows the same tomorrow."""

from typing import Final

from fastapi import Request
from fastapi.responses import RedirectResponse, Response
from starlette.concurrency import run_in_threadpool

from ganger.api.errors import bad_value_error
from ganger.api.pages.formatting import format_url_time
from ganger.api.pages.links import link_to_requested_page
from ganger.api.served_cluster import get_existing_cluster
from ganger.api.url_parameters import parse_moment
from ganger.history.selection import parse_time_field
from ganger.history.timeline import DAY
from ganger.history.times.moments import is_relative_time, parse_age_us
from ganger.history.times.written_times import (
    is_age_or_written_time,
    is_now,
    is_time_without_day,
)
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
    exact = await run_in_threadpool(_with_exact_times, cluster, query, typed, shown)
    return RedirectResponse(link_to_requested_page(request, exact))


def _with_exact_times(
    cluster: ClusterView, query: dict[str, str], typed: dict[str, str], shown: str | None
) -> dict[str, str]:
    exact = dict(query)
    if "at" in typed:
        exact["at"] = exact_time(cluster, "at", typed["at"], shown)
    at = exact.get("at")
    if at and shown:
        parse_moment(cluster, at)  # after the redirect, its error could no longer lead back to `shown`
    for name in sorted(typed.keys() - {"at"}, key=lambda name: (name not in _ENDS, name)):
        end = None if name in _ENDS else exact.get("until") or exact.get("to")
        exact[name] = exact_time(cluster, name, typed[name], end or at)  # it also refuses too great an age
        if at and (age := parse_age_us(typed[name].strip())):
            exact[name] = format_url_time(max(parse_time_field(cluster, "at", at) - age, 0))
    return exact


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
