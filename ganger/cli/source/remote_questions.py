"""The questions of `LocalQuestions`, asked of a server."""

import math
from dataclasses import replace

from ganger.audit.rejection_items import RejectionCounts, RejectionPage
from ganger.audit.rejections import Paging, RejectionFilter
from ganger.audit.story.items import StoryPage
from ganger.changes.items import Changes, SearchProgress
from ganger.cli.source.client import Client, path_parts_of
from ganger.cli.source.remote_history import fetch_entry_page, fetch_story_page
from ganger.cli.source.remote_names import resolve_name_on_server
from ganger.domain.kube.phrase import Ref
from ganger.history.history import EntryPage
from ganger.questions.history_question import HistoryQuestion
from ganger.questions.named_objects import Purpose
from ganger.questions.notes import progress_bar
from ganger.questions.targets import NameQuery, PeriodQuery
from ganger.report.totals import GroupBy, Report
from ganger.whatif.answer import WhatIf
from ganger.whatif.skipped_creators import with_doubts_from_skipped
from ganger.why.answer.explanation import Explanation
lazy from ganger.audit.all_periods.rows import PeriodRows
lazy from ganger.cli.source.remote_periods import fetch_period_rows
lazy from ganger.questions.period_question import PeriodQuestion
lazy from ganger.questions.requested_changes import WhatIfOptions


class RemoteQuestions:
    """Sends queries such as `why` to a server. Raises FromServer, CannotDo."""

    def __init__(self, url: str, cluster: str) -> None:
        self._client = Client(url, cluster)
        self.overview = self._client.overview
        self.queue = self._client.queue
        self.quota = self._client.quota

    @property
    def source(self) -> Client:
        return self._client

    def why(
        self, target: NameQuery, *, at: str | None, level: int, deadline: float | None
    ) -> tuple[Explanation, bool]:
        asked = resolve_name_on_server(self._client, target, Purpose.WHY, at)
        explanation = self._client.why(
            *path_parts_of(asked.ref), at=at, level=max(level, 1), deadline=deadline
        )
        return explanation, asked.job is not None and explanation.job is not None

    def waiting_namespaces(self, *, at: str | None) -> list[str]:
        return [each.job.namespace for each in self.overview(None, at=at).items]

    def report(self, period: PeriodQuery, *, by: GroupBy, namespace: str | None) -> Report:
        return self._client.report({**period._asdict(), "by": by, "namespace": namespace})

    def changes(
        self, period: PeriodQuery, *, position: int | None, with_harmless: bool, deadline: float | None
    ) -> Changes:
        query = {
            "since": period.since,
            "until": period.until,
            "position": None if position is None else str(position),
            "all": "true" if with_harmless else None,
        }
        with progress_bar("reading the changes") as bar:

            def show(progress: SearchProgress) -> None:
                bar(progress.done, progress.total, title=progress.step)

            return self._client.changes(query, math.inf if deadline is None else deadline, show)

    def history(self, target: NameQuery, question: HistoryQuestion) -> EntryPage:
        asked = resolve_name_on_server(self._client, target, Purpose.HISTORY, question.until)
        return fetch_entry_page(self._client, asked.ref, question)

    def story(self, target: NameQuery, question: HistoryQuestion) -> tuple[Ref, StoryPage]:
        asked = resolve_name_on_server(self._client, target, Purpose.HISTORY, question.until)
        return asked.ref, fetch_story_page(self._client, asked.ref, question)

    def rejections(
        self,
        target: NameQuery | None,
        wanted: RejectionFilter,
        *,
        by: str | None,
        paging: Paging,
        explain: bool = False,
        deadline: float | None = None,
    ) -> RejectionPage | RejectionCounts:
        query = {
            "since": wanted.since,
            "until": wanted.until,
            "reason": wanted.reason,
            "cause": wanted.cause,
            "stage": wanted.stage,
            "explain": "true" if explain else None,
        }
        if target is None:
            query["namespace"] = wanted.namespace
        else:
            query["object"] = resolve_name_on_server(self._client, target, Purpose.HISTORY, None).subject
        seconds = math.inf if deadline is None else deadline
        if by is None:
            return self._client.rejections(
                query, seconds, newest_first=paging.newest_first, limit=paging.limit
            )
        return self._client.rejection_counts(query, seconds, by=by, limit=paging.limit)

    def period_rows(self, target: NameQuery | None, question: PeriodQuestion) -> PeriodRows:
        if target is not None:
            job = resolve_name_on_server(self._client, target, Purpose.HISTORY, None).ref
            question = replace(question, namespace=job.namespace, job=job)
        return fetch_period_rows(self._client, question)

    def whatif(self, asked: WhatIfOptions) -> WhatIf:
        changes = asked.changes.with_resolved_deletions(
            lambda target: resolve_name_on_server(self._client, target, Purpose.WHY, asked.at)
        )
        question: dict[str, object] = {
            "at": asked.at,
            "apply": changes.manifests,
            "delete": [
                {"kind": kind.name, "namespace": namespace, "name": name}
                for kind, namespace, name in changes.delete
            ],
            "configuration": None if changes.config is None else changes.config[0],
            "for": asked.span,
            "deadlineSeconds": asked.deadline,
            "save": asked.save,
            "addNodes": [{"count": each.number, "like": each.like} for each in changes.nodes.add],
            "cordon": changes.nodes.cordon,
            "drain": changes.nodes.drain,
            "allWaiting": asked.all_waiting,
            "crds": changes.crds,
        }
        return with_doubts_from_skipped(self._client.whatif(question), changes.skipped)
