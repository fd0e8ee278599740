"""HTML from templates. All values are escaped."""

import json
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from fastapi.responses import HTMLResponse, Response, StreamingResponse
from jinja2 import Environment, PackageLoader, StrictUndefined, pass_context
from jinja2.runtime import Context
from markupsafe import Markup, escape

from ganger.api.pages import formatting
from ganger.api.pages.links import form_of_link
from ganger.api.pages.paging import paginate
from ganger.api.pages.quota_bars import quota_bar_parts
from ganger.api.pages.stages import build_stage_row, css_tone_of
from ganger.changes import wording as operation_words
from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.wording import HIDDEN, count_noun, format_positions
from ganger.domain.objects import TERMINAL_PHASES
from ganger.history.history import HistoryEntry
from ganger.interpreting.findings.cause_titles import cause_title
from ganger.interpreting.findings.shown import ShownFinding
from ganger.tables.object_output import format_json_or_yaml
from ganger.tables.unsafe_characters import replace_unsafe_characters
from ganger.text.ages import format_duration
from ganger.why.answer import detail_lines
from ganger.why.answer import headline as answer
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.folded_tree import fold_tree, groups_of_headline
from ganger.why.answer.shown_changes import change_lines, describe_search_limits
from ganger.why.answer.wait_lines import describe_retry_triggers, describe_wait_time_and_attempts

STATIC: Final = Path(__file__).with_name("static")
SCRIPTS: Final = sorted(path.name for path in STATIC.glob("*.js"))
"""Every page loads all of them."""

_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; "
    "script-src 'self'; connect-src 'self'; base-uri 'none'; frame-ancestors 'none'",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}
"""A page runs no inline script and loads nothing from other servers."""


_WORD = re.compile(r"^[^A-Z]+|[A-Z]+[^A-Z]*")
_POD_EVENT = re.compile(r"Pod([A-Z][a-z]+)")


def _format_amount(quantity: str, resource: str) -> str:
    return readable_quantity(resource, quantity)


@pass_context
def _subject_title(context: Context, subject: str) -> str:
    return str(context["names"].title(subject))


@pass_context
def _time_element(context: Context, moment: str, *, seconds: bool = False, year: bool = False) -> Markup:
    return formatting.html_time_element(moment, seconds=seconds, year=year, today=context.get("today", ""))


@pass_context
def _sentence_html(context: Context, text: str) -> Markup:
    wrap_times = partial(formatting.wrap_times_in_html, today=context.get("today", ""))
    return formatting.sentence_html(text, wrap_times)


@pass_context
def _link_positions(context: Context, sentence: str, lists: Sequence[Sequence[int]]) -> Markup:
    """Link the `lists` of positions that a sentence names to their events, if the user may read the log."""
    if not (context["may_read_events"] and any(lists)):
        return escape(sentence)

    def link(position: int) -> str:
        return Markup('<a class="named" href="{}">{}</a>').format(context["links"].event(position), position)

    named = {format_positions(each): each for each in lists if each}
    parts = formatting.split_at_mentions(escape(sentence), named)
    return Markup("".join(format_positions(named[each], link) if each in named else each for each in parts))


def _event_summary_text(entry: HistoryEntry) -> str:
    if entry.summary != HIDDEN:
        return entry.summary_with_writer
    if about_pod := _POD_EVENT.fullmatch(entry.type):
        return f"a Pod in another namespace was {about_pod[1].lower()}"
    return "an object in another namespace changed"


def _state_in_heading(shown: Explanation) -> str:
    """Return the verdict, unless the object has ended: that it was scheduled is then no news."""
    if shown.placed and shown.phase in TERMINAL_PHASES:
        return str(shown.phase)
    return "Failed" if shown.placed and shown.is_failed_group else shown.verdict.value


def _other_findings(shown: Explanation) -> list[tuple[str, ShownFinding]]:
    others = answer.secondary_findings(shown)
    return [(label, each) for label, each in others if answer.could_change_answer(each, shown)]


def _insert_word_breaks(name: str) -> Markup:
    """Let a name such as `NodeResourcesFit` wrap before each of its words."""
    return Markup("<wbr>").join(_WORD.findall(name))


_environment = Environment(
    loader=PackageLoader("ganger.api.pages"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)
_environment.globals |= {
    "scripts": SCRIPTS,
    "detail_lines": detail_lines,
    "form_of_link": form_of_link,
    "operation_words": operation_words,
}
_environment.filters |= {
    "headline": answer.headline_of,
    "brief": answer.without_side_remarks,
    "caveat": answer.rival_jobs_caveat,
    "cause_title": cause_title,
    "change_lines": change_lines,
    "search_limits": describe_search_limits,
    "folded_tree": fold_tree,
    "headline_groups": groups_of_headline,
    "tone": css_tone_of,
    "other_findings": _other_findings,
    "no_help": answer.no_remedy_message,
    "pod_counts": answer.format_pod_counts,
    "quotes": answer.agreement_text_by_quote,
    "warnings_beside": answer.warnings_not_yet_shown,
    "result": answer.describe_remedy_test_result,
    "stages": build_stage_row,
    "state": _state_in_heading,
    "subject": _subject_title,
    "page": paginate,
    "time": _time_element,
    "counted": count_noun,
    "indented_json": partial(json.dumps, indent=2, ensure_ascii=False),
    "duration": format_duration,
    "name": formatting.display_name,
    "unit": formatting.resource_display_name,
    "with_code": partial(formatting.sentence_html, words_html=escape),
    "with_event_links": _link_positions,
    "with_gpus": formatting.shorten_gpu_amounts,
    "with_unit": formatting.amount_with_unit,
    "amount": _format_amount,
    "quota_bar": quota_bar_parts,
    "breakable": _insert_word_breaks,
    "tried_when": describe_retry_triggers,
    "waiting": describe_wait_time_and_attempts,
    "what_happened": _event_summary_text,
    "whole_times": _sentence_html,
    "yaml": partial(format_json_or_yaml, output="yaml"),
}


LATER_MARKER: Final = Markup("<!-- later -->")
"""Where the parts of a page belong that are sent later."""


def html_response(template: str, values: Mapping[str, Any], *, code: int = 200) -> Response:
    return HTMLResponse(render_template(template, values), status_code=code, headers=_HEADERS)


def render_template(template: str, values: Mapping[str, Any]) -> str:
    return replace_unsafe_characters(_environment.get_template(template).render(values))


class PageInParts(StreamingResponse):
    """An HTML page that is streamed in chunks. `minimal` is the same page without its slow parts."""

    def __init__(self, minimal: Response, parts: AsyncIterator[bytes]) -> None:
        super().__init__(parts, minimal.status_code, _HEADERS, media_type=minimal.headers["content-type"])
        self.minimal = minimal
        self._parts = parts

    async def joined(self) -> Response:
        """Compute all parts, and return the page in one piece."""
        return HTMLResponse(b"".join([each async for each in self._parts]), self.status_code, _HEADERS)


def stream_page_parts(page: Response, *later: Callable[[], Awaitable[str]]) -> Response:
    """Stream a page: the HTML up to `LATER_MARKER` at once, each slow part when ready, then the rest.

    Browsers display the HTML as it arrives, even without JavaScript.
    """
    before, marker, after = bytes(page.body).partition(LATER_MARKER.encode())

    async def generate_chunks() -> AsyncIterator[bytes]:
        yield before + marker  # live.js waits for the marker
        for each in later:
            yield (await each()).encode()
        yield after

    return PageInParts(page, generate_chunks())
