"""Query parameters that several routes take, and the refusal of unknown parameters."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Annotated

from fastapi import Path, Query, Request, params
from fastapi.dependencies.utils import get_flat_params
from fastapi.routing import APIRoute
from pydantic.fields import FieldInfo

from ganger.api.access import user_access_of
from ganger.api.errors import bad_value_error
from ganger.domain.errors import BadRequest, Expired
from ganger.domain.events import PAYLOADS
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.history.cursors import position_of_cursor
from ganger.history.times.moments import MOMENT_FORMS, Moment, parse_time_us, resolve_moment
from ganger.history.times.present import present_time
from ganger.worker.cluster_view import ClusterView

DRY_RUN_HELP = "`All`: validate, and change nothing"
AT_HELP = f"as of {MOMENT_FORMS}; now if left out"

TYPES_HELP = "only events of this type, such as `GroupAttempted`; can be repeated"

MAX_INT64 = 2**63 - 1
"""The largest number in Kubernetes' API."""

At = Annotated[str | None, Query(description=AT_HELP)]
From = Annotated[str | None, Query(alias="from", description="the same as `since`")]
To = Annotated[str | None, Query(description="the same as `until`")]
Position = Annotated[int, Path(ge=0, description="a position of the event log")]


def parse_moment(cluster: ClusterView, at: str, field: str = "at", *, may_precede: bool = False) -> Moment:
    """Parse a URL parameter that is a time, an age or a log position. Raises BadRequest or Expired.

    Expired is raised for the future, and for a time before the start of the log unless `may_precede` is set.
    """
    try:
        return resolve_moment(cluster, at, may_precede=may_precede)
    except ValueError as error:
        raise bad_value_error(field, at, str(error)) from error


def pick_aliased_parameter(
    field: str, text: str | None, other: str, other_text: str | None
) -> tuple[str, str | None]:
    """The name and the value of a parameter that has two names. Raises BadRequest if both are given."""
    if other_text is None:
        return field, text
    if text is not None:
        raise bad_value_error(other, other_text, f"cannot be used together with {field}")
    return other, other_text


def parse_optional_moment(
    cluster: ClusterView, field: str, text: str | None, *, may_precede: bool = False
) -> Moment | None:
    return None if text is None else parse_moment(cluster, text, field, may_precede=may_precede)


def check_event_types(types: Iterable[str]) -> None:
    """Raise BadRequest if a value of the parameter `type` is no type of event."""
    for each in types:
        if each not in PAYLOADS:
            raise bad_value_error("type", each, f"must be one of {', '.join(sorted(PAYLOADS))}")


def check_not_future(cluster: ClusterView, position: int, field: str) -> None:
    """Raise Expired if the parameter `field` is a position in the future."""
    head = cluster.log.head().position
    if position > head:
        raise Expired(f"{field} {position} is in the future: the log ends at {head}")


def start_of_page(cluster: ClusterView, after: int, cursor: str | None) -> int:
    """Return the position after which a page begins. Raises BadRequest or Expired."""
    if not cursor:
        check_not_future(cluster, after, "after")
        return after
    if after:
        raise bad_value_error("after", after, "cannot be used together with cursor")
    return position_of_cursor(cluster.log, cursor)


@contextmanager
def state_as_of(cluster: ClusterView, at: str | None) -> Iterator[tuple[State, int]]:
    """Yield the cluster's State and the time (µs) as of `at`, or of now if that is None.

    The State does not change inside the context. Raises the errors of `parse_moment`.
    """
    if at is not None:
        then = parse_moment(cluster, at)
        yield cluster.state_at(then.position), then.now
        return
    with cluster.lock:
        cluster.refresh()
        yield cluster.state, present_time(cluster)


def copy_of_state_as_of(cluster: ClusterView, at: str | None) -> tuple[State, int]:
    """Return the State and time as of `at`, copied if live, so that slow work cannot block the scheduler."""
    with state_as_of(cluster, at) as (state, now):
        return state.fork(share_pods=False) if at is None else state, now


@contextmanager
def state_for_user(request: Request, cluster: ClusterView, at: str | None) -> Iterator[tuple[State, int]]:
    """Yield the State and time as of `at`; a copy for restricted users, whose access checks can block."""
    with state_as_of(cluster, at) as (state, now):
        if user_access_of(request).sees_all:
            yield state, now
            return
        unlocked = copy_state(state)
    yield unlocked, now


def parse_time(cluster: ClusterView, field: str, text: str | None) -> int | None:
    """Parse a URL parameter to a time in µs; None if it is absent. Raises BadRequest or Expired."""
    if text is None:
        return None
    try:
        return parse_time_us(cluster, text)
    except ValueError as error:
        raise bad_value_error(field, text, str(error)) from error


# ganger's own routes refuse unknown query parameters.
#
# Kubernetes ignores them, and so do its paths here. But if a mistyped `at` were ignored, an answer about the
# present would be taken for one about the past.


async def reject_unknown_parameters(request: Request) -> None:
    if not request.query_params:
        return
    names = query_parameter_names(request.scope["route"])
    for name in request.query_params:
        if name not in names:
            known = f"the parameters are {', '.join(names)}" if names else "there are none here"
            raise BadRequest(f"{name}: unknown parameter: {known}")


def query_parameter_names(route: APIRoute) -> tuple[str, ...]:
    return tuple(_query_parameters(route))


def required_parameter_names(route: APIRoute) -> list[str]:
    return [name for name, field in _query_parameters(route).items() if field.is_required()]


def _query_parameters(route: APIRoute) -> dict[str, FieldInfo]:
    others = (params.Path, params.Header, params.Cookie)
    found = get_flat_params(route.dependant)
    return {field.alias: field.field_info for field in found if not isinstance(field.field_info, others)}
