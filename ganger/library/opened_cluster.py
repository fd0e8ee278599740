"""The questions that a Python program can ask. Each is that of the command with the same name."""

import weakref
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Literal, Self, overload

from ganger.domain.log.events import PAYLOADS
from ganger.history.log_pages import LogPage
from ganger.history.rejection_items import RejectionCounts, RejectionPage
from ganger.history.rejections import WHOLE_LIST, RejectionFilter
from ganger.history.times.moments import parse_duration_us
from ganger.library.arguments import (
    ManifestSource,
    When,
    as_name_tuple,
    silence_cli_output,
    to_manifest_inputs,
    to_moment_argument,
)
from ganger.questions.errors import CannotDo
from ganger.questions.local_questions import LocalQuestions
from ganger.questions.manifest_files import read_configuration
from ganger.questions.moments import parse_moment_option
from ganger.questions.requested_changes import (
    RequestedChanges,
    WhatIfOptions,
    parse_node_changes,
    read_change_manifests,
)
from ganger.questions.settings import Settings
from ganger.questions.source import CachedSource, open_source
from ganger.questions.targets import NameQuery, PeriodQuery, parse_named_targets, scope_cluster_read_to_target
from ganger.replay.replay import ReplayResult, StoredLog, replay, snapshot_store_of
from ganger.report.totals import GroupBy, Report, grouping_error_message
from ganger.reproduce.reproduce import Reproduction
from ganger.sources.api_server.opening import needs_kind_discovery
from ganger.whatif.deleted_jobs import parse_kind_to_delete
from ganger.whatif.whatif import DEADLINE_S, WhatIf
from ganger.why.answer.explanation import LEVELS, Explanation
from ganger.why.operations.items import Changes
from ganger.why.story.items import StoryPage
from ganger.worker.listed_cluster import ListedCluster


class OpenedCluster:
    """A cluster from `ganger.open`. It is closed by `with`, by `close`, or when it is no longer used.

    A name is `KIND/NAME` or a name alone, as on the command line. A point in time is a position of the log, a
    `datetime`, an age as a `timedelta`, or a text as for `--at`. Each question raises GangerError.
    """

    def __init__(self, settings: Settings, namespace: str) -> None:
        self._settings, self._namespace = settings, namespace
        self._source = CachedSource(settings, open_source)
        self._source.open()
        self._finalizer = weakref.finalize(self, self._source.close)
        self.notes: tuple[str, ...] = tuple(self._source.notes)
        """What the command would print to standard error for the last question, such as what was not read."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the source, and remove its temporary files. The answers stay usable."""
        self._finalizer()

    def why(
        self,
        name: str,
        *,
        namespace: str | None = None,
        at: When | None = None,
        level: int = 1,
        deadline: float | None = None,
    ) -> Explanation:
        """Explain why a job, a group or a Pod has not started, and what would start it.

        The search for remedies ends after a number of tries, or after `deadline` seconds.
        """
        _validate_choice("level", level, LEVELS)
        with self._locked_backend_and_query(name, namespace) as (questions, target):
            deadline = deadline if level else 0.0
            found, _ = questions.why(target, at=to_moment_argument(at, "at"), level=level, deadline=deadline)
        return found

    def history(
        self,
        name: str,
        *,
        namespace: str | None = None,
        since: When | None = None,
        until: When | None = None,
        types: str | Iterable[str] = (),
    ) -> LogPage:
        """The events of a job or an object, oldest first. `types`, such as `GroupAttempted`, select some."""
        for each in (types := as_name_tuple(types)):
            _validate_choice("types", each, sorted(PAYLOADS))
        with self._locked_backend_and_query(name, namespace) as (questions, target):
            return questions.events(target, _parse_period(since, until), types)

    def story(
        self, name: str, *, namespace: str | None = None, since: When | None = None, until: When | None = None
    ) -> StoryPage:
        """Return a job's condensed history: one item for each wait, with its length and cause."""
        with self._locked_backend_and_query(name, namespace) as (questions, target):
            return questions.story(target, _parse_period(since, until), newest_first=False, limit=None)

    @overload
    def rejections(
        self,
        name: str | None = None,
        *,
        by: None = None,
        namespace: str | None = None,
        since: When | None = None,
        until: When | None = None,
        reason: str | None = None,
        cause: str | None = None,
        explain: bool = False,
        deadline: float | None = None,
    ) -> RejectionPage: ...

    @overload
    def rejections(
        self,
        name: str | None = None,
        *,
        by: str,
        namespace: str | None = None,
        since: When | None = None,
        until: When | None = None,
        reason: str | None = None,
        cause: str | None = None,
        explain: bool = False,
        deadline: float | None = None,
    ) -> RejectionCounts: ...

    def rejections(
        self,
        name: str | None = None,
        *,
        by: str | None = None,
        namespace: str | None = None,
        since: When | None = None,
        until: When | None = None,
        reason: str | None = None,
        cause: str | None = None,
        explain: bool = False,
        deadline: float | None = None,
    ) -> RejectionPage | RejectionCounts:
        """List the rejections of all namespaces, of one, or of a job, a group or a Pod, oldest first.

        With `by`, which is `cause`, `reason`, `namespace`, `job` or `gang`, count them instead. With
        `explain`, each item has the `cause` that `why` finds, or None after `deadline` seconds.
        """
        with silence_cli_output():
            period = _parse_period(since, until)
        wanted = RejectionFilter(
            since=period.since, until=period.until, namespace=namespace, reason=reason, cause=cause
        )
        if name is None:
            with self._locked_backend() as questions:
                return questions.rejections(
                    None, wanted, by=by, paging=WHOLE_LIST, explain=explain, deadline=deadline
                )
        with self._locked_backend_and_query(name, namespace) as (questions, target):
            return questions.rejections(
                target, wanted, by=by, paging=WHOLE_LIST, explain=explain, deadline=deadline
            )

    def report(
        self,
        *,
        by: GroupBy = "namespace",
        namespace: str | None = None,
        since: When | None = None,
        until: When | None = None,
    ) -> Report:
        """The GPU-hours and waits of all jobs, or of those in `namespace`. `rows()` has them as a table."""
        if fault := grouping_error_message(by):
            raise CannotDo(f"by: {by!r} {fault}")
        with self._locked_backend() as questions:
            return questions.report(_parse_period(since, until), by=by, namespace=namespace)

    def changes(
        self,
        position: int | None = None,
        *,
        since: When | None = None,
        until: When | None = None,
        all: bool = False,  # noqa: A002 - the option of the command
        deadline: float | None = None,
    ) -> Changes:
        """List the operations that hurt a job in the last 24 hours, or from `since` to `until`.

        With `position`, return that operation with its changes and remedies. If `any_hurt` is false, also
        read `unexamined`, which says what a gap, a prune or `deadline` seconds left out.
        """
        if position is not None and (type(position) is not int or position < 1):
            raise CannotDo(f"position: {position!r} must be a whole number, at least 1")
        with self._locked_backend() as questions:
            period = _parse_period(since, until)
            return questions.changes(period, position=position, with_harmless=all, deadline=deadline)

    def whatif(
        self,
        manifests: ManifestSource | Iterable[ManifestSource] = (),
        *,
        namespace: str | None = None,
        at: When | None = None,
        delete: str | Iterable[str] = (),
        add_nodes: Mapping[str, int] | None = None,
        cordon: str | Iterable[str] = (),
        drain: str | Iterable[str] = (),
        configuration: ManifestSource | None = None,
        span: str | timedelta | None = None,
        deadline: float = DEADLINE_S,
        dry_run: Literal["none", "server"] = "none",
    ) -> WhatIf:
        """Simulate a change on a copy, for `span` or until nothing happens, and return the affected jobs.

        `manifests` are dicts, paths, or YAML text. `add_nodes` maps a node's name to the number of copies to
        add. The answer is not `complete` if the simulation takes more than `deadline` seconds. With
        `dry_run="server"`, the API server checks and completes the manifests, and stores nothing.
        """
        _validate_choice("dry_run", dry_run, ("none", "server"))
        home, added = namespace or self._namespace, add_nodes or {}
        with self._locked_backend() as questions:
            applied, deleted = to_manifest_inputs(manifests, "manifests"), as_name_tuple(delete)
            config = None if configuration is None else to_manifest_inputs(configuration, "configuration")[0]
            changes = RequestedChanges(
                namespace=home,
                config=None if config is None else read_configuration(config),
                delete=parse_named_targets(deleted, home, parse_kind_to_delete) if deleted else (),
                apply=read_change_manifests(self._settings, applied)
                if applied and dry_run == "none"
                else None,
                nodes=parse_node_changes(
                    list(added.values()), list(added), as_name_tuple(cordon), as_name_tuple(drain)
                ),
            )
            if dry_run == "server":
                if (observed := self._settings.observed) is None or observed.files or not applied:
                    raise CannotDo(
                        "dry_run: 'server' needs manifests, and context= or kubeconfig= in ganger.open"
                    )
                changes = changes.with_server_dry_run(self._settings, applied)
            return questions.whatif(
                WhatIfOptions(changes, to_moment_argument(at, "at"), _validated_duration_text(span), deadline)
            )

    def reproduce(
        self,
        name: str,
        *,
        namespace: str | None = None,
        at: When | None = None,
        redact: bool = False,
        deadline: float | None = None,
    ) -> Reproduction:
        """Find the fewest objects that still give the answer of `why`. The result's `dump` is their List.

        After `deadline` seconds, return the smallest List so far. With `redact`, `job` is the pseudonym.
        """
        with self._locked_backend_and_query(name, namespace) as (questions, target):
            return questions.reproduce(
                target, at=to_moment_argument(at, "at"), redact=redact, deadline=deadline
            )

    def replay(self, *, against_current: bool = False, until: When | None = None) -> ReplayResult:
        """Recompute each logged scheduling decision. The result is `same`, or has the first `divergence`."""
        with self._locked_backend() as questions:
            if isinstance(questions.cluster, ListedCluster):
                raise CannotDo("a saved or running cluster has no decisions to replay: open a log or a store")
            log = questions.cluster.log
            end = parse_moment_option(questions.cluster, to_moment_argument(until, "until"), "until")
            return replay(
                StoredLog(log),
                snapshots=snapshot_store_of(log),
                against_current=against_current,
                until=end and end.position,
            )

    @contextmanager
    def _locked_backend(self) -> Iterator[LocalQuestions]:
        if not self._finalizer.alive:
            raise CannotDo("the cluster is closed: call ganger.open again")
        with silence_cli_output(), self._source.locked_backend(self._settings) as (cluster, notes):
            if self._source.is_store:
                cluster.refresh()
            try:
                yield LocalQuestions(cluster)
            finally:
                self.notes = tuple(dict.fromkeys((*notes, *cluster.notes)))

    @contextmanager
    def _locked_backend_and_query(
        self, name: str, namespace: str | None
    ) -> Iterator[tuple[LocalQuestions, NameQuery]]:
        """Yield the query backend and the parsed name, rereading the cluster for a new kind or namespace."""
        words: tuple[str, ...] = tuple(name.split()) or ("",)
        if (before := self._settings.observed) is not None:
            with silence_cli_output():
                place = before.namespace if before.files else namespace or self._namespace
                words, observed = scope_cluster_read_to_target(words, replace(before, namespace=place))
            kind = observed.kind if needs_kind_discovery(observed.kind) else before.kind
            self._settings = replace(self._settings, observed=replace(observed, kind=kind))
        with self._locked_backend() as questions:
            yield questions, NameQuery(words, namespace or self._namespace, only=namespace is not None)


def _validate_choice(name: str, value: object, choices: Iterable[object]) -> None:
    if value not in (known := list(choices)):
        raise CannotDo(f"{name}: {value!r} must be one of {', '.join(map(str, known))}")


def _parse_period(since: When | None, until: When | None) -> PeriodQuery:
    return PeriodQuery(
        to_moment_argument(since, "since"),
        to_moment_argument(until, "until"),
    )


def _validated_duration_text(span: str | timedelta | None) -> str | None:
    if span is None:
        return None
    text = f"{span // timedelta(seconds=1)}s" if isinstance(span, timedelta) else span
    try:
        parse_duration_us(text)
    except ValueError as error:
        raise CannotDo(f"span: {text!r} {error}") from error
    return text
