"""The questions that a Python program can ask. Each is that of the command with the same name.

A question imports its code when it is asked, since most tests with a MemoryCluster ask none.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from datetime import timedelta
from typing import Literal, overload

from ganger.domain.events import PAYLOADS
from ganger.history.times.moments import parse_duration_us
from ganger.library.arguments import (
    ManifestSource,
    When,
    as_name_tuple,
    silence_cli_output,
    to_configuration,
    to_manifest_inputs,
    to_moment_argument,
)
from ganger.library.habits import NamesRightForm
from ganger.questions.errors import CannotDo
from ganger.questions.local_questions import LocalQuestions
from ganger.questions.moments import parse_moment_option
from ganger.questions.notes import collect_notes
from ganger.questions.settings import DEFAULT_CLUSTER, DEFAULT_NAMESPACE, DEFAULT_STORE, Settings
from ganger.questions.targets import NameQuery, PeriodQuery, parse_named_targets
from ganger.worker.cluster_view import ClusterView
lazy from ganger.audit.all_periods.items import PeriodPage
lazy from ganger.audit.all_periods.pages import PeriodFilter
lazy from ganger.audit.rejection_items import RejectionCounts, RejectionPage
lazy from ganger.audit.rejections import WHOLE_LIST, RejectionFilter
lazy from ganger.audit.story.items import StoryPage
lazy from ganger.changes.items import Changes
lazy from ganger.history.log_pages import LogPage
lazy from ganger.questions.history_question import HistoryQuestion
lazy from ganger.questions.replaying import replay_under, require_log, start_replay
lazy from ganger.questions.requested_changes import (
    RequestedChanges,
    WhatIfOptions,
    parse_node_changes,
    read_change_manifests,
)
lazy from ganger.replay.replay import replay
lazy from ganger.replay.result import ReplayResult
lazy from ganger.replay.snapshot_checker import snapshot_store_of
lazy from ganger.replay.sources import StoredLog
lazy from ganger.replay.steps import Step
lazy from ganger.report.totals import GroupBy, Report, grouping_error_message
lazy from ganger.reproduce.reproduce import Reproduction
lazy from ganger.whatif.answer import WhatIf
lazy from ganger.whatif.configured_replay import ConfiguredReplay
lazy from ganger.whatif.deleted_jobs import parse_kind_to_delete
lazy from ganger.whatif.whatif import DEADLINE_S
lazy from ganger.why.answer.explanation import LEVELS, Explanation


class ClusterQuestions(NamesRightForm, ABC):
    """The questions of every cluster in Python: that of `ganger.open`, and those of `ganger.testing`.

    A name is `KIND/NAME` or a name alone, as on the command line. A point in time is a position of the log, a
    `datetime`, an age as a `timedelta`, or a text as for `--at`. Each question raises GangerError.
    """

    _settings = Settings(DEFAULT_STORE, DEFAULT_CLUSTER)
    _namespace = DEFAULT_NAMESPACE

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
            period = _parse_period(since, until)
            return questions.events(
                target, HistoryQuestion(since=period.since, until=period.until, types=types)
            )

    def story(
        self,
        name: str,
        *,
        namespace: str | None = None,
        since: When | None = None,
        until: When | None = None,
        uid: str | None = None,
    ) -> StoryPage:
        """Return a job's condensed history: one item for each wait, with its length and cause.

        If the name was used again, `uid` selects one of its jobs.
        """
        with self._locked_backend_and_query(name, namespace) as (questions, target):
            period = _parse_period(since, until)
            question = HistoryQuestion(since=period.since, until=period.until, uid=uid)
            _, story = questions.story(target, question)
        return story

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
        stage: str | None = None,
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
        stage: str | None = None,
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
        stage: str | None = None,
        explain: bool = False,
        deadline: float | None = None,
    ) -> RejectionPage | RejectionCounts:
        """List the rejections of all namespaces, of one, or of a job, a group or a Pod, oldest first.

        `stage` is `queue`, `creation` or `scheduling`. With `by`, which is `cause`, `reason`, `stage`,
        `namespace`, `job` or `gang`, count them instead. With `explain`, each item has the `cause` that `why`
        finds, or None after `deadline` seconds.
        """
        with silence_cli_output():
            period = _parse_period(since, until)
        wanted = RejectionFilter(
            since=period.since,
            until=period.until,
            namespace=namespace,
            reason=reason,
            cause=cause,
            stage=stage,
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

    def periods(
        self,
        *,
        namespace: str | None = None,
        since: When | None = None,
        until: When | None = None,
        label_selector: str | None = None,
    ) -> PeriodPage:
        """List the waits, runs and ends of all jobs, or of those in `namespace`, in the order of the log.

        `since` also lists the periods that were under way then. `label_selector` is as in `kubectl get -l`.
        The page's `rows()` has the periods as a table.
        """
        with silence_cli_output():
            period = _parse_period(since, until)
        wanted = PeriodFilter(
            since=period.since,
            until=period.until,
            namespace=namespace,
            label_selector=label_selector,
            wide=True,
        )
        with self._locked_backend() as questions:
            return questions.periods(wanted)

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
        deadline: float | None = None,
        dry_run: Literal["none", "server"] = "none",
    ) -> WhatIf:
        """Simulate a change on a copy, for `span` or until nothing happens, and return the affected jobs.

        `manifests` are dicts, models, paths, or YAML text. `add_nodes` maps a node's name to the number of
        copies to add. The answer is not `complete` if the simulation takes more than `deadline` seconds. With
        `dry_run="server"`, the API server checks and completes the manifests, and stores nothing.
        """
        _validate_choice("dry_run", dry_run, ("none", "server"))
        if deadline is None:
            deadline = DEADLINE_S
        home, added = namespace or self._namespace, add_nodes or {}
        with self._locked_backend() as questions:
            applied, deleted = to_manifest_inputs(manifests, "manifests"), as_name_tuple(delete)
            changes = RequestedChanges(
                namespace=home,
                config=None if configuration is None else to_configuration(configuration),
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

    @overload
    def replay(self, *, against_current: bool = False, until: When | None = None) -> ReplayResult: ...

    @overload
    def replay(
        self, *, configuration: ManifestSource, since: When | None = None, until: When | None = None
    ) -> ConfiguredReplay: ...

    def replay(
        self,
        *,
        against_current: bool = False,
        configuration: ManifestSource | None = None,
        since: When | None = None,
        until: When | None = None,
    ) -> ReplayResult | ConfiguredReplay:
        """Recompute each logged scheduling decision. The result is `same`, or has the first `divergence`.

        With a `configuration`, which applies from `since` on, it has the first `difference` that this makes.
        """
        if configuration is None and since is not None:
            raise CannotDo(f"since: {since!r} needs a configuration")
        if configuration is not None and against_current:
            raise CannotDo("against_current does not go with a configuration")
        with self._locked_backend() as questions:
            if configuration is not None:
                config = to_configuration(configuration)
                return replay_under(questions.cluster, config, _parse_period(since, until))
            require_log(questions.cluster)
            log = questions.cluster.log
            end = parse_moment_option(questions.cluster, to_moment_argument(until, "until"), "until")
            return replay(
                StoredLog(log),
                snapshots=snapshot_store_of(log),
                against_current=against_current,
                until=end and end.position,
            )

    def steps(
        self,
        name: str | None = None,
        *,
        namespace: str | None = None,
        since: When | None = None,
        until: When | None = None,
        against_current: bool = False,
    ) -> list[Step]:
        """Replay the log, and return each batch in words, with its effect on the queue and the quorums.

        `name` and `since` choose the steps. If a decision differs, its step is the last, and is always there.
        """
        if namespace is not None and name is None:
            raise CannotDo(f"namespace: {namespace!r} needs a name")
        with self._locked_backend() as questions:
            target = None if name is None else self._parse_name(name, namespace)
            period = _parse_period(since, until)
            _, steps = start_replay(questions.cluster, target, period, against_current=against_current)
            return list(steps)

    @abstractmethod
    def _open_for_question(self) -> AbstractContextManager[ClusterView]:
        """Return a context with the cluster as it is now."""

    @abstractmethod
    def _keep_notes(self, notes: Iterable[str]) -> None:
        """Set `notes` to those of the question that has just ended."""

    def _prepare_for_name(self, target: NameQuery) -> NameQuery:
        """Return the name to look up. A source that reads only a part of a cluster adds the name's part."""
        return target

    @contextmanager
    def _locked_backend(self) -> Iterator[LocalQuestions]:
        with silence_cli_output(), self._open_for_question() as cluster, collect_notes() as notes:
            try:
                yield LocalQuestions(cluster)
            finally:
                self._keep_notes(dict.fromkeys((*notes, *cluster.notes)))

    @contextmanager
    def _locked_backend_and_query(
        self, name: str, namespace: str | None
    ) -> Iterator[tuple[LocalQuestions, NameQuery]]:
        target = self._prepare_for_name(self._parse_name(name, namespace))
        with self._locked_backend() as questions:
            yield questions, target

    def _parse_name(self, name: str, namespace: str | None) -> NameQuery:
        words = tuple(name.split()) or ("",)
        return NameQuery(words, namespace or self._namespace, only=namespace is not None)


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
