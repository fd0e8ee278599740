"""The tools. Each asks what a command asks, picks from the answer, and makes the result fit into a limit of
bytes. Agents read their docstrings.
"""

import json
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Annotated, Any, Final, NamedTuple

from mcp.types import CallToolResult, TextContent
from pydantic import Field

from ganger.audit.rejections import LONGEST_SERVER_DEADLINE_S
from ganger.cli.agents import results
from ganger.cli.agents.name_hints import format_closest_names, suggesting_waiting_jobs, waiting_jobs_hint
from ganger.cli.agents.source import ServedSource, ToolCallContext
from ganger.cli.agents.views import (
    changes_result_fields,
    life_fields,
    pending_job_fields,
    quota_queue_fields,
    report_result_fields,
    story_item_fields,
    whatif_result_fields,
    why_result_fields,
)
from ganger.cli.console import staleness_notes
from ganger.cli.source.backends import Questions
from ganger.cli.source.namespace_hints import print_namespace_hints
from ganger.domain.errors import NotFound
from ganger.domain.kube.phrase import Ref
from ganger.questions.errors import CannotDo
from ganger.questions.history_question import HistoryQuestion
from ganger.questions.manifest_files import PastedText
from ganger.questions.requested_changes import (
    RequestedChanges,
    WhatIfOptions,
    parse_node_changes,
    read_change_manifests,
)
from ganger.questions.targets import NameQuery, PeriodQuery, parse_named_targets, split_name
from ganger.quota.listing import QuotaListing
from ganger.quota.tree import filter_listing
from ganger.report.totals import ALL_GROUPINGS, GroupBy
from ganger.tables.unsafe_characters import escape_unsafe_characters
from ganger.whatif.deleted_jobs import parse_kind_to_delete
from ganger.why.waiting.overview_items import UnstartedJob

Answer = dict[str, Any]
NextPage = Callable[[list[Answer]], str]
"""The argument with which a tool goes on after these `items`; empty if no others follow."""

_MIN_ENTRIES: Final = 3
_WHOLE_OR_NONE: Final = ("commands", "flavors", "counts")
"""A part of these would be wrong."""

DEFAULT_MAX_KB: Final = 8
_BYTES_PER_KB: Final = 900
"""A client may write the same JSON with spaces."""
_ITEMS_PER_KB: Final = 5
"""More would hardly fit, so they are not made."""

_ONE_MOMENT: Final = (
    "The source shows one moment, so all steps have the same time. Only a recorded cluster has a past."
)
_NAME: Final = "KIND/NAME, such as job/train, pytorchjob/llama or pod/x. A name or a part of one will do."
_LABEL: Final = r"^([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)?$"

Word = Annotated[str, Field(min_length=1, max_length=600)]
Name = Annotated[Word, Field(description=_NAME)]
Home = Annotated[
    str | None, Field(pattern=_LABEL, description="Default: any namespace, if the name is unique.")
]
Within = Annotated[str | None, Field(pattern=_LABEL, description="Default: all namespaces.")]
At = Annotated[
    str | None,
    Field(
        max_length=64,
        description="A past time of a recorded cluster: 2h (ago), 10:15, a date, RFC 3339, or a log "
        "position.",
    ),
]
Offset = Annotated[int, Field(ge=0, description="How many items to skip.")]
MaxKb = Annotated[int, Field(ge=DEFAULT_MAX_KB, le=512, description="The size limit of the answer, in kB.")]


class _InnerLimits(NamedTuple):
    """Truncation limits in a tool result: items per nested list, bytes per text and per indivisible field."""

    entries: int
    text_bytes: int
    whole_bytes: int


_STEPS: Final = (_InnerLimits(8, 1000, 1500), _InnerLimits(3, 400, 600), _InnerLimits(1, 120, 0))


def to_compact_json(value: object) -> str:
    return escape_unsafe_characters(json.dumps(value, ensure_ascii=False, separators=(",", ":")))


def truncate_to_fit(answer: Answer, most_bytes: int, next_page: NextPage = lambda _: "") -> Answer:
    """Shorten the lists in a tool result to fit `most_bytes`. If too few items fit, shorten those too."""
    if _json_size_in_bytes(whole := _add_truncation_note(answer, Counter(), next_page)) <= most_bytes:
        return whole
    sizes = range(1, max(len(each) for each in (*answer.values(), [0]) if isinstance(each, list)) + 1)

    def truncated_answer(entries: int, inner: _InnerLimits) -> Answer:
        cutter = _Truncator(inner)
        return _add_truncation_note(cutter.truncate_record(answer, entries), cutter.left_out, next_page)

    def max_fitting_entries(inner: _InnerLimits) -> int:
        return bisect_left(
            sizes,
            True,
            key=lambda entries: _json_size_in_bytes(truncated_answer(entries, inner)) > most_bytes,
        )

    inner = next(
        (each for each in _STEPS if max_fitting_entries(each) >= min(len(sizes), _MIN_ENTRIES)), _STEPS[-1]
    )
    return truncated_answer(max(max_fitting_entries(inner), 1), inner)


def _json_size_in_bytes(value: object) -> int:
    return len(to_compact_json(value).encode())


def _add_truncation_note(answer: Answer, left_out: Counter[str], next_page: NextPage) -> Answer:
    sentences = []
    if left_out:
        parts = ", ".join(f"{count} {what}" for what, count in left_out.items())
        sentences.append(f"Left out: {parts}. A larger max_kb gives more.")
    if argument := next_page(answer.get("items", [])):
        sentences.append(f"For the next items, ask again with {argument}.")
    return {**answer, "more": " ".join(sentences)} if sentences else answer


class _Truncator:
    """Truncates the lists and texts of a tool result, and counts per field how much it left out."""

    def __init__(self, limits: _InnerLimits) -> None:
        self.left_out: Counter[str] = Counter()
        self._limits = limits

    def truncate_record(self, fields: Answer, entries: int) -> Answer:
        truncated = {}
        for name, value in fields.items():
            if name not in _WHOLE_OR_NONE:
                truncated[name] = self._truncate_value(name, value, entries)
            elif _json_size_in_bytes(value) <= self._limits.whole_bytes:
                truncated[name] = value
            else:
                self.left_out[f"of `{name}`"] += len(value)
        return truncated

    def _truncate_value(self, name: str, value: Any, entries: int) -> Any:
        if isinstance(value, dict):
            return self.truncate_record(value, self._limits.entries)
        if isinstance(value, list):
            if len(value) > entries and name != "items":  # those are on the next page
                self.left_out[f"of `{name}`"] += len(value) - entries
            return [self._truncate_value(name, each, self._limits.entries) for each in value[:entries]]
        if not isinstance(value, str) or (size := _json_size_in_bytes(value)) <= self._limits.text_bytes:
            return value
        length = len(value) * self._limits.text_bytes // size
        self.left_out[f"characters of `{name}`"] += len(value) - length
        return f"{value[:length]}…"


class Tools:
    """The MCP tools. A name without a namespace is looked for in `namespace` first."""

    def __init__(self, source: ServedSource, namespace: str) -> None:
        self._source, self._namespace = source, namespace

    def why(
        self, name: Name, namespace: Home = None, at: At = None, max_kb: MaxKb = DEFAULT_MAX_KB
    ) -> Annotated[CallToolResult, results.WhyAnswer]:
        """Why a job, a gang or a Pod has not started, and which remedies would start it.

        It checks all stages: controller, queue, creation of Pods, scheduling, binding and startup.
        """
        target = self._build_name_query(name, namespace)
        with self._source.open_for_tool_call() as call, suggesting_waiting_jobs(call.questions, target, at):
            told, _ = call.questions.why(target, at=at, level=1, deadline=None)
        return _build_tool_result(call, results.WhyAnswer, why_result_fields(told), max_kb)

    def pending(
        self,
        name: Annotated[str | None, Field(description="Only jobs with this in their KIND/NAME.")] = None,
        namespace: Within = None,
        at: At = None,
        offset: Offset = 0,
        max_kb: MaxKb = DEFAULT_MAX_KB,
    ) -> Annotated[CallToolResult, results.PendingAnswer]:
        """The jobs that have not started, each with its main cause. The most frequent cause is first."""
        with self._source.open_for_tool_call() as call:
            overview = call.questions.overview(namespace or None, at=at)
            jobs = (
                _filter_jobs_by_name(
                    call.questions, self._build_name_query(name, namespace), at, overview.items
                )
                if name
                else overview.items
            )
            if overview.not_looked_at and not jobs:
                call.notes.append(overview.not_looked_at)
            elif overview.not_looked_at_note:
                call.notes.append(overview.not_looked_at_note)
            if overview.started_with_warnings and not name:
                call.notes.append(overview.started_with_warnings_note)
            if namespace and not jobs:
                call.notes.extend(waiting_jobs_hint(call.questions, name or namespace, at))
        fields = results.PendingAnswer.fields_of(
            overview,
            notes=[*staleness_notes(overview.not_watched), *overview.lacks],
            total=len(jobs),
            causes=Counter(each.code for each in jobs),
            items=map(pending_job_fields, jobs[offset:][: max_kb * _ITEMS_PER_KB]),
        )
        return _build_tool_result(
            call, results.PendingAnswer, fields, max_kb, _make_next_offset_hint(offset, len(jobs))
        )

    def history(
        self,
        name: Name,
        namespace: Home = None,
        before: Annotated[int | None, Field(ge=1, description="Only steps before this position.")] = None,
        since: At = None,
        until: At = None,
        max_kb: MaxKb = DEFAULT_MAX_KB,
    ) -> Annotated[CallToolResult, results.HistoryAnswer]:
        """What happened to a job or an object, even a deleted one, with the cause of each rejection."""
        target = self._build_name_query(name, namespace)
        with (
            self._source.open_for_tool_call() as call,
            suggesting_waiting_jobs(call.questions, target, until),
        ):
            question = HistoryQuestion(
                since=since, until=until, before=before, limit=max_kb * _ITEMS_PER_KB, newest_first=True
            )
            asked, page = call.questions.story(target, question)

        def next_page(items: list[dict[str, Any]]) -> str:
            has_more = page.next is not None or len(items) < len(page.items)
            return f"before={items[-1]['position']}" if has_more else ""

        fields = {
            "notes": [_ONE_MOMENT] if call.has_no_history else list(page.notes or ()),
            "summary": " ".join(page.opening_lines(asked)),
            "life": page.life and life_fields(page.life),
            "items": map(story_item_fields, page.items),
        }
        return _build_tool_result(call, results.HistoryAnswer, fields, max_kb, next_page)

    def changes(
        self,
        name: Annotated[
            str | None, Field(description="Only affected jobs with this in their KIND/NAME.")
        ] = None,
        namespace: Within = None,
        since: At = None,
        until: At = None,
        position: Annotated[
            int | None, Field(ge=1, description="Only this change, with its causes and remedies.")
        ] = None,
        all: Annotated[bool, Field(description="Also list changes that affected no job.")] = False,  # noqa: A002
        offset: Offset = 0,
        max_kb: MaxKb = DEFAULT_MAX_KB,
    ) -> Annotated[CallToolResult, results.ChangesAnswer]:
        """Which changes to a recorded cluster affected which jobs, and which next runs cannot start.

        Default: the last 24 hours.
        """
        with self._source.open_for_tool_call() as call:
            answer = call.questions.changes(
                PeriodQuery(since, until),
                position=position,
                with_harmless=all,
                deadline=LONGEST_SERVER_DEADLINE_S,
            )
        is_wanted = partial(_is_wanted_job, name or "", namespace or "") if name or namespace else None
        fields = changes_result_fields(answer, is_wanted, in_full=position is not None)
        next_page = _make_next_offset_hint(offset, len(fields["items"]))
        fields["items"] = fields["items"][offset:][: max_kb * _ITEMS_PER_KB]
        return _build_tool_result(call, results.ChangesAnswer, fields, max_kb, next_page)

    def quota(
        self,
        name: Annotated[
            str | None, Field(description="A queue or cohort, with those above and below it.")
        ] = None,
        namespace: Annotated[Within, Field(description="Only the queues of this namespace.")] = None,
        at: At = None,
        offset: Offset = 0,
        max_kb: MaxKb = DEFAULT_MAX_KB,
    ) -> Annotated[CallToolResult, results.QuotaAnswer]:
        """The queues of Kueue, Volcano and KAI: their quota and use, and the jobs that use it or wait.

        ResourceQuotas are not listed. `why` says if one keeps a job from starting.
        """
        with self._source.open_for_tool_call() as call:
            listing = call.questions.quota(at=at, queue=None)
        listing = _filter_queues(listing, name, namespace)
        fields = {
            "notes": [*staleness_notes(listing.not_watched), *listing.notes],
            "total": len(listing.queues),
            "items": map(quota_queue_fields, listing.queues[offset:][: max_kb * _ITEMS_PER_KB]),
        }
        return _build_tool_result(
            call, results.QuotaAnswer, fields, max_kb, _make_next_offset_hint(offset, len(listing.queues))
        )

    def whatif(
        self,
        name: Annotated[str | None, Field(description=f"The job of interest, if any. {_NAME}")] = None,
        namespace: Annotated[
            Home, Field(description="The namespace of `name`, `manifests` and `delete`.")
        ] = None,
        manifests: Annotated[
            str,
            Field(description="YAML or JSON text of whole objects to apply: jobs, quotas, queues, Nodes."),
        ] = "",
        delete: Annotated[tuple[Word, ...], Field(description="Jobs or objects, as KIND/NAME.")] = (),
        cordon: Annotated[tuple[Word, ...], Field(description="Names of nodes.")] = (),
        drain: Annotated[tuple[Word, ...], Field(description="Names of nodes.")] = (),
        add_nodes: Annotated[int | None, Field(description="How many copies of the node `like`.")] = None,
        like: Word | None = None,
        at: At = None,
        max_kb: MaxKb = DEFAULT_MAX_KB,
    ) -> Annotated[CallToolResult, results.WhatIfAnswer]:
        """Which jobs a change would start, stop or move. This is a simulation, and changes nothing."""
        if not (manifests or delete or cordon or drain or add_nodes is not None or like):
            raise CannotDo("give a change: manifests, delete, cordon, drain, or add_nodes with like")
        if (add_nodes is None) != (like is None):
            raise CannotDo("give add_nodes and like together")
        with self._source.open_for_tool_call() as call:
            target, about = self._build_name_query(name or "", namespace), None
            pasted = (
                read_change_manifests(self._source.settings, [PastedText("manifests", manifests)])
                if manifests
                else None
            )
            if name and not _is_name_in_manifests(target, pasted or ()):
                with suggesting_waiting_jobs(call.questions, target, at):
                    about, _ = call.questions.why(target, at=at, level=0, deadline=0)
            home = (about and about.object.namespace) or target.namespace
            changes = RequestedChanges(
                namespace=home,
                config=None,
                delete=parse_named_targets(delete, home, parse_kind_to_delete) if delete else (),
                apply=pasted,
                nodes=parse_node_changes(
                    [add_nodes or 0] if like else [], [like] if like else [], cordon, drain
                ),
            )
            found = call.questions.whatif(WhatIfOptions(changes, at))
        return _build_tool_result(call, results.WhatIfAnswer, whatif_result_fields(found, about), max_kb)

    def report(
        self,
        name: Annotated[str | None, Field(description="Only `items` with this in their name.")] = None,
        namespace: Within = None,
        since: At = None,
        until: At = None,
        by: Annotated[GroupBy, Field(description=f"{ALL_GROUPINGS}.")] = "namespace",
        offset: Offset = 0,
        max_kb: MaxKb = DEFAULT_MAX_KB,
    ) -> Annotated[CallToolResult, results.ReportAnswer]:
        """Who used the GPUs in a period, how long jobs waited, and how many GPUs were idle meanwhile.

        A wait lasts from the creation of a job to its first start. Default: all recorded time.
        """
        with self._source.open_for_tool_call() as call:
            ask = partial(call.questions.report, PeriodQuery(since, until))
            totals = ask(by=by, namespace=namespace or None)
            if namespace and not (totals.total.jobs or totals.total.gpu_hours):
                print_namespace_hints(
                    call.questions.source,
                    namespace,
                    lambda: (each.name for each in ask(by="namespace", namespace=None).groups),
                    advice="give another namespace, or none",
                )
        groups = [each for each in totals.groups if (name or "") in each.name]
        if by == "job":
            groups.sort(key=lambda job: -job.wait_seconds.max)
        fields = report_result_fields(totals, groups[offset:][: max_kb * _ITEMS_PER_KB])
        return _build_tool_result(
            call, results.ReportAnswer, fields, max_kb, _make_next_offset_hint(offset, len(groups))
        )

    def _build_name_query(self, name: str, namespace: str | None) -> NameQuery:
        return NameQuery(tuple(name.split()), namespace or self._namespace, only=bool(namespace))


def _build_tool_result(
    call: ToolCallContext,
    model: type[results.ToolAnswer],
    fields: dict[str, Any],
    max_kb: int,
    next_page: NextPage = lambda _: "",
) -> CallToolResult:
    """Build an MCP tool result from `fields`, validated by `model` and truncated to `max_kb`.

    The newest notes come first, since truncation drops the last ones.
    """
    notes = [*fields.get("notes", ()), *reversed(dict.fromkeys(call.notes))]
    whole = model.model_validate({**fields, "source": call.age, "notes": notes})
    data = whole.model_dump(mode="json", by_alias=True, exclude_defaults=True)
    data = truncate_to_fit(data, max_kb * _BYTES_PER_KB, next_page)
    return CallToolResult(
        content=[TextContent(type="text", text=to_compact_json(data))], structured_content=data
    )


def _make_next_offset_hint(offset: int, total: int) -> NextPage:
    return lambda items: f"offset={offset + len(items)}" if offset + len(items) < total else ""


def _filter_jobs_by_name(
    questions: Questions, target: NameQuery, at: str | None, jobs: Sequence[UnstartedJob]
) -> list[UnstartedJob]:
    """Return the jobs whose `kind/name` contains the query, or else the job that the query resolves to.

    Raises CannotDo for an unknown name.
    """
    text = "/".join(target.words).lower()
    if found := [each for each in jobs if text in f"{each.job.kind}/{each.job.name}".lower()]:
        return found
    with suggesting_waiting_jobs(questions, target, at):
        told, _ = questions.why(target, at=at, level=0, deadline=0)
    return [each for each in jobs if each.job == told.job or each.object == told.object]


def _is_wanted_job(name: str, namespace: str, subject: str) -> bool:
    job = Ref.parse(subject)
    text = "/".join(name.lower().split())
    has_name = any(text in each.lower() for each in (subject, f"{job.kind}/{job.name}"))
    return has_name and namespace in ("", job.namespace)


def _filter_queues(listing: QuotaListing, name: str | None, namespace: str | None) -> QuotaListing:
    """Filter the queues to those that a namespace uses, and to a named one with those above and below it.

    Raises CannotDo if no queue has that name.
    """
    if namespace:
        own = f"Namespace/{namespace}"
        listing = filter_listing(
            listing, sees=lambda subject: subject == own or not subject.startswith("Namespace/")
        )
    try:
        return filter_listing(listing, queue=name or None)
    except NotFound as error:
        others = format_closest_names(name or "", [each.name for each in listing.queues])
        hints = [f"There are: {others}"] if others else listing.notes
        raise CannotDo(". ".join((str(error), *hints))) from error


def _is_name_in_manifests(target: NameQuery, manifests: Iterable[Mapping[str, Any]]) -> bool:
    name, metadata = split_name(target.words).name, (each.get("metadata") for each in manifests)
    return any(isinstance(each, dict) and each.get("name") == name for each in metadata)
