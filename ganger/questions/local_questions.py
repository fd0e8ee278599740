"""Questions to a cluster that is open in this process. Each imports only what it needs."""

from contextlib import ExitStack
from dataclasses import replace

from ganger.domain.kube.kinds import POD_GROUP
from ganger.history.times.present import present_time
from ganger.questions.moments import parse_moment_option, parse_time_option, resolve_local_time
from ganger.questions.named_objects import Purpose, ResolvedName, resolve_history_target, resolve_name
from ganger.questions.notes import progress_bar
from ganger.questions.targets import NameQuery, PeriodQuery
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView
lazy from ganger.audit.all_periods.items import PeriodPage
lazy from ganger.audit.all_periods.pages import PeriodFilter, list_periods
lazy from ganger.audit.all_periods.rows import PeriodRows
lazy from ganger.audit.all_periods.shared_list import SharedPeriodList
lazy from ganger.audit.rejection_causes.waits import WaitExaminer
lazy from ganger.audit.rejection_items import RejectionCounts, RejectionPage
lazy from ganger.audit.rejections import Paging, RejectionFilter, find_rejections, needs_examiner
lazy from ganger.audit.story.items import StoryPage
lazy from ganger.changes.items import Changes
lazy from ganger.changes.listing import list_changes
lazy from ganger.domain.kube.phrase import Ref
lazy from ganger.history.gaps import asking_about_moment, damage_notes
lazy from ganger.history.history import EntryPage
lazy from ganger.history.log_pages import LogPage, log_page_of
lazy from ganger.history.times.moments import Moment, as_start_of_period, parse_duration_us
lazy from ganger.interpreting.describing.queue_listing import QueueListing
lazy from ganger.questions.history_question import (
    HistoryQuestion,
    read_entry_page,
    read_event_page,
    read_story_page,
)
lazy from ganger.questions.period_question import PeriodQuestion, read_period_rows
lazy from ganger.questions.requested_changes import WhatIfOptions
lazy from ganger.queue.listing import queue_listing_of
lazy from ganger.quota.listing import QuotaListing
lazy from ganger.quota.tree import build_quota_listing, filter_listing
lazy from ganger.report.projection import build_projection
lazy from ganger.report.report import build_report
lazy from ganger.report.totals import GroupBy, Report
lazy from ganger.reproduce.last_rejection import find_past_rejection
lazy from ganger.reproduce.redacting import open_redacted
lazy from ganger.reproduce.reproduce import (
    NothingToReproduce,
    NotReproducible,
    Reproduction,
    reproduce,
    require_pod_or_group,
)
lazy from ganger.whatif.answer import WhatIf
lazy from ganger.whatif.skipped_creators import with_doubts_from_skipped
lazy from ganger.whatif.whatif import whatif
lazy from ganger.why.answer.explanation import Explanation
lazy from ganger.why.question import search_budget, why, why_job
lazy from ganger.why.waiting.overview_items import UnstartedJobs

_HINT_SEARCH_S = 2.0


class LocalQuestions:
    """Answers questions from a cluster in this process. Raises NotFound, Expired and usage errors.

    `at` is a moment as the user wrote it, or None for now. Each answer names the damage that it has skipped.
    """

    def __init__(self, cluster: ClusterView) -> None:
        self.cluster = cluster

    @property
    def source(self) -> ClusterView:
        return self.cluster

    @skipping_damage()
    def why(
        self, target: NameQuery, *, at: str | None, level: int, deadline: float | None
    ) -> tuple[Explanation, bool]:
        """Return why an object or job has not started, and whether the name resolved to a job."""
        cluster = self.cluster
        moment = parse_moment_option(cluster, at)
        asked = resolve_name(cluster, target, Purpose.WHY, moment)
        position, now = moment or (None, None)
        budget = search_budget(deadline)
        if asked.job is not None:
            return why_job(cluster, asked.ref, position=position, now=now, level=level, budget=budget), True
        kind = asked.stored_object.kind
        key = asked.ref.key
        return why(cluster, kind, key, position=position, now=now, level=level, budget=budget), False

    @skipping_damage()
    def reproduce(
        self, target: NameQuery, *, at: str | None, redact: bool, deadline: float | None
    ) -> Reproduction:
        """Return the fewest objects that give the answer for `target`. Shows progress on a terminal.

        Without `at`, a job that no longer waits is taken at its last rejection, and the first note says so.
        """
        cluster = self.cluster
        moment = parse_moment_option(cluster, at) or Moment(cluster.position, present_time(cluster))
        asked = resolve_name(cluster, target, Purpose.WHY, moment)
        past = find_past_rejection(cluster, asked.ref) if at is None else None
        if past is None:
            return self._reproduce_at(moment, asked, redact=redact, deadline=deadline)
        if asked.ref.kind == POD_GROUP.name:  # its job may have been refused before the gang had Pods
            gang = NameQuery((asked.subject,), asked.ref.namespace, only=True)
            asked = resolve_name(cluster, gang, Purpose.WHY, past.moment)
        try:
            reproduction = self._reproduce_at(past.moment, asked, redact=redact, deadline=deadline)
        except (NothingToReproduce, NotReproducible) as error:
            raise type(error)(f"{past.note}; at that position, {error}") from error
        return replace(reproduction, notes=(past.note, *reproduction.notes))

    def _reproduce_at(
        self, moment: Moment, asked: ResolvedName, *, redact: bool, deadline: float | None
    ) -> Reproduction:
        cluster = self.cluster
        now = moment.now
        state = cluster.state_at(moment.position)
        job = asked.ref
        if asked.job is None:
            job = require_pod_or_group(state, asked.stored_object.kind, job.key)
        with asking_about_moment(cluster), ExitStack() as opened:
            culprits = None
            if redact:
                cluster, job, culprits = opened.enter_context(open_redacted(cluster, state, now, job))
                state = cluster.state
            bar = opened.enter_context(progress_bar("reducing"))

            def show_progress(trials: int, objects: int) -> None:
                bar(trials, title=f"reducing: {objects} objects left; simulations")

            found = reproduce(
                cluster, state, now, job, culprits=culprits, deadline=deadline, on_progress=show_progress
            )
            return replace(found, notes=(*found.notes, *damage_notes()))

    @skipping_damage()
    def overview(self, namespace: str | None, *, at: str | None) -> UnstartedJobs:
        """The jobs that have not started, in `namespace` or in all."""
        from ganger.why.waiting.overview import unstarted_jobs_overview

        return unstarted_jobs_overview(self.cluster, parse_moment_option(self.cluster, at), namespace)

    def waiting_namespaces(self, *, at: str | None) -> list[str]:
        """Return the namespaces of the jobs that have not started, as far as a short search finds them."""
        from ganger.why.waiting.overview import unstarted_jobs_overview

        moment = parse_moment_option(self.cluster, at)
        jobs = unstarted_jobs_overview(self.cluster, moment, None, within_s=_HINT_SEARCH_S)
        return [each.job.namespace for each in jobs.items]

    @skipping_damage()
    def queue(self, *, at: str | None, wide: bool) -> QueueListing:
        cluster = self.cluster
        moment = parse_moment_option(cluster, at)
        if moment is None:
            return queue_listing_of(cluster, cluster.state, present_time(cluster), wide=wide)
        return queue_listing_of(cluster, cluster.state_at(moment.position), moment.now, wide=wide)

    @skipping_damage()
    def quota(self, *, at: str | None, queue: str | None) -> QuotaListing:
        """Return the tree of quota queues, or only the part related to `queue`."""
        cluster = self.cluster
        if (moment := parse_moment_option(cluster, at)) is None:
            found = build_quota_listing(cluster, cluster.state, present_time(cluster))
        else:
            found = build_quota_listing(cluster, cluster.state_at(moment.position), moment.now)
        return filter_listing(found, queue=queue)

    @skipping_damage()
    def report(self, period: PeriodQuery, *, by: GroupBy, namespace: str | None) -> Report:
        cluster = self.cluster
        since, until = (
            parse_time_option(cluster, period.since, "--since"),
            parse_time_option(cluster, period.until, "--until"),
        )
        rows = build_projection(cluster, since, until)
        return build_report(
            rows, since=since, until=until, by=by, is_shown=lambda each: namespace in (None, each)
        )

    @skipping_damage()
    def changes(
        self, period: PeriodQuery, *, position: int | None, with_harmless: bool, deadline: float | None
    ) -> Changes:
        """Return the operations of a period, or the operation at `position`. Shows progress on a terminal."""
        since = parse_moment_option(self.cluster, period.since, "--since", may_precede=True)
        until = parse_moment_option(self.cluster, period.until, "--until")
        with progress_bar("reading the changes") as bar:
            return list_changes(
                self.cluster,
                as_start_of_period(self.cluster, period.since, since),
                until,
                position=position,
                with_harmless=with_harmless,
                deadline=deadline,
                on_progress=lambda what, done, total: bar(done, total, title=what),
            )

    @skipping_damage()
    def history(self, target: NameQuery, question: HistoryQuestion) -> EntryPage:
        return read_entry_page(self.cluster, *self._resolve_history(target, question))

    @skipping_damage()
    def events(self, target: NameQuery, question: HistoryQuestion) -> LogPage:
        return log_page_of(read_event_page(self.cluster, *self._resolve_history(target, question)).items)

    @skipping_damage()
    def story(self, target: NameQuery, question: HistoryQuestion) -> tuple[Ref, StoryPage]:
        ref, question = self._resolve_history(target, question)
        return ref, read_story_page(self.cluster, ref, question)

    def _resolve_history(self, target: NameQuery, question: HistoryQuestion) -> tuple[Ref, HistoryQuestion]:
        """Resolve the name, and the times that are in this machine's zone, as a client does for a server."""
        since = resolve_local_time(self.cluster, question.since, "--since")
        until = resolve_local_time(self.cluster, question.until, "--until/--at")
        parse_time_option(self.cluster, since, "--since")  # so that an error names the option
        end = parse_moment_option(self.cluster, until, "--until/--at")
        return resolve_history_target(self.cluster, target, end), replace(question, since=since, until=until)

    @skipping_damage()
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
        """Return the rejections that pass a filter, or their counts. A `target` has its own namespace."""
        since = resolve_local_time(self.cluster, wanted.since, "--since")
        wanted = replace(wanted, since=since, until=resolve_local_time(self.cluster, wanted.until, "--until"))
        if target is not None:
            wanted = replace(wanted, namespace=None, object=resolve_history_target(self.cluster, target))
        examiner = None
        if needs_examiner(wanted, by, explain=explain):
            examiner = WaitExaminer(self.cluster, deadline)
        return find_rejections(self.cluster, wanted, by=by, paging=paging, examiner=examiner)

    def periods(self, wanted: PeriodFilter) -> PeriodPage:
        """Return the whole list. It has no cursor, so it goes to the end of the log, as a story does."""
        since = resolve_local_time(self.cluster, wanted.since, "--since")
        wanted = replace(wanted, since=since, until=resolve_local_time(self.cluster, wanted.until, "--until"))
        return list_periods(SharedPeriodList(self.cluster, is_complete=True), wanted).page

    def period_rows(self, target: NameQuery | None, question: PeriodQuestion) -> PeriodRows:
        """Return the periods as rows. A `target` has its own namespace."""
        since = resolve_local_time(self.cluster, question.since, "--since")
        until = resolve_local_time(self.cluster, question.until, "--until")
        question = replace(question, since=since, until=until)
        if target is not None:
            job = resolve_history_target(self.cluster, target)
            question = replace(question, namespace=job.namespace, job=job)
        return read_period_rows(self.cluster, question)

    @skipping_damage()
    def whatif(self, asked: WhatIfOptions) -> WhatIf:
        """Simulate the changes and return their effects. Writes to the store only with `--save`."""
        moment = parse_moment_option(self.cluster, asked.at)
        changes = asked.changes.with_resolved_deletions(
            lambda target: resolve_name(self.cluster, target, Purpose.WHY, moment)
        )
        result = whatif(
            self.cluster,
            changes.apply_to,
            at=moment,
            configures=changes.config is not None,
            span_us=None if asked.span is None else parse_duration_us(asked.span),
            deadline_s=asked.deadline,
            save=asked.save,
            nodes=changes.nodes,
            all_waiting=asked.all_waiting,
            unknown=changes.jobs_of_unknown_kinds(self.cluster.state),
            dry_run=changes.dry_run,
            pod_dry_run=changes.pod_dry_run,
            skipped=changes.skipped,
        )
        return with_doubts_from_skipped(result, changes.skipped)
