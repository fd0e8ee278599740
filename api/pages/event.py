"""The page of one event, to which the positions on all other pages lead."""

from functools import partial
from typing import Any, NamedTuple

from fastapi import APIRouter, Request
from fastapi.responses import Response

from ganger.api.access import user_access_of
from ganger.api.pages.decisions import outcome_label
from ganger.api.pages.frame import KINDS_WITH_PAGES, At, PageFrame, QuestionPageRoute
from ganger.api.pages.links import ROOT
from ganger.api.routers.rejections import make_examiner
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.tenants.answers import visible_event
from ganger.api.url_parameters import Position, state_as_of
from ganger.audit.rejections import rejection_of_event
from ganger.domain.errors import Expired
from ganger.domain.events.envelope import decode_line
from ganger.domain.kube.kinds import NODE, find_kind
from ganger.domain.kube.times import rfc3339_micro
from ganger.history.group_origins import GroupOrigins
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.one_event import DescribedEvent, describe_event
from ganger.interpreting.describing.change_words import field_name, format_whole_value
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.findings.finding import Outlook
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import left_out_if_unreadable

router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=QuestionPageRoute)


class _FieldRow(NamedTuple):
    """A changed field. An absent value is empty."""

    name: str
    values: tuple[str, str]
    by: str | None


class _PlainCause(NamedTuple):
    """A rejection in the words of the list of decisions."""

    gang: str
    outcome: str
    is_stuck: bool
    text: str
    further_fact: str


@router.get("/log/{position}")
def event(request: Request, served: ExistingCluster, position: Position, at: At = None) -> Response:
    """Show an event in words. The page is made of what `/ganger/v1/log` sends to the same user."""
    cluster = served.cluster
    stored = cluster.log.get(position)
    if stored is None:
        raise Expired(f"there is no event at position {position}")
    begin = cluster.log.position_before_start()  # a pruned log keeps single events from before it
    with state_as_of(cluster, at) as (state, now):
        page = PageFrame(request, cluster, at, state, now)
    render = partial(
        page.render,
        "event.html",
        title=f"Event {position}",
        event_position=position,
        event_time=rfc3339_micro(stored.at),
        type=stored.type,
        has_previous=position - 1 > begin,
        has_next=begin <= position < cluster.log.head().position,
        step=decode_line(stored.line).batch if position > begin else None,
    )
    visible = visible_event(request, stored)
    if visible is None:
        return render(summary=None, rejection=None)
    described = describe_event(cluster, visible, partial(visible_event, request))
    envelope = decode_line(visible.line)
    return render(
        summary=described.summary,
        rejection=_explain_rejection(request, served, stored),
        writer=described.writer,
        earlier=described.earlier,
        rows=_field_rows(described),
        cause=envelope.cause,
        objects=[(each, _has_page(request, each)) for each in envelope.subjects if "/" in each],
    )


def _explain_rejection(request: Request, served: ServedCluster, stored: StoredEvent) -> _PlainCause | None:
    """Return None if the event is no rejection, or if ganger cannot tell this user its cause in time."""
    examiner = make_examiner(request, served, served.pages.patience_s)
    rejection = None
    with left_out_if_unreadable():
        rejection = rejection_of_event(served.cluster, stored, examiner)
    if rejection is None or not (cause := rejection.cause):
        return None
    return _PlainCause(
        gang=format_subject(GroupOrigins(served.cluster).real_subject(rejection.gang)),
        outcome=outcome_label(rejection),
        is_stuck=cause.outlook is Outlook.STUCK,
        text=rejection.cause_text,
        further_fact=cause.further_fact or "",
    )


def _field_rows(described: DescribedEvent) -> list[_FieldRow]:
    return [
        _FieldRow(field_name(field.path), (_format_side(field.before), _format_side(field.after)), writer)
        for field, writer in described.fields
    ]


def _format_side(value: Any) -> str:
    return "" if value is None else format_whole_value(value)


def _has_page(request: Request, subject: str) -> bool:
    """Return whether the object has a page. A tenant may lack the right to open that of another kind."""
    kind = subject.partition("/")[0]
    if kind in KINDS_WITH_PAGES or kind == NODE.name:
        return True
    return user_access_of(request).sees_all and bool(find_kind(kind) or find_recorded_kind(kind))
