"""`why`: builds the Case of a job, a group or a Pod, runs the checks of all stages, and makes the answer."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, WORKLOAD, Kind
from ganger.domain.kube.phrase import Audience, Phrase, Ref, RefList, always_visible, phrase
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.explaining.analysis import Analysis
from ganger.history.gaps import add_gaps_to_not_found, asking_about_moment, describe_gaps_at
from ganger.history.group_origins import GroupOrigins
from ganger.history.lookup.deleted import first_job_deletion_event, position_before_deletion
from ganger.history.stops import stops_of_job
from ganger.history.times.present import present_time
from ganger.history.wait import summarize_wait
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.stop_words import describe_last_eviction
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Stage
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.trial.dry_run_scheduler import queue_entity_of
from ganger.why.answer.cause_of_job import job_that_explains, with_cause_of_job
from ganger.why.answer.concluding import conclusions_of
from ganger.why.answer.conclusions import Conclusions, SchedulingStatus, build_explanation
from ganger.why.answer.explanation import AppliedRules, Explanation
from ganger.why.answer.outlook import with_outlook
from ganger.why.answer.status import first_finding_with_code
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.cron_runs import is_cron_job
from ganger.why.case.past_cluster import PastCluster
from ganger.why.checks.runner import findings_of
from ganger.why.next_steps.adding import with_next_steps, with_waiting_advice
from ganger.why.outlook.stalled_in_the_way import with_stalled_jobs_in_the_way
from ganger.why.remedies.proving import RemedyCache, RemedyResults, with_remedies
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of
lazy from ganger.why.checks.scheduling.own_reservation import OwnReservationCheck
lazy from ganger.why.next_runs.between_runs import with_next_run

type _Budget = SearchBudget | RemedyCache | None

_STAGES_ON_NODE = (Stage.BINDING, Stage.STARTUP)


def why(
    cluster: ClusterView,
    kind: Kind,
    key: str,
    *,
    position: int | None = None,
    now: int | None = None,
    level: int = 1,
    budget: _Budget = None,
    sees: Callable[[str], bool] = always_visible,
) -> Explanation:
    """Explain why the object is placed, waits or is deleted, as of `position` (None: the newest).

    `level` is the level of detail; from 2 on the attempt is repeated. With a `budget`, from level 1 on,
    remedies are tested and searched for. Queue states and backoffs are those at `now` in microseconds; the
    default is the time of the last event, or the current time for the newest position. Findings name only
    subjects that the reader `sees`. Raises NotFound if the log has no such object up to there, Expired if the
    log does not reach `position`, and from level 2 on PluginError if a plugin of another package is enabled
    and cannot be used.
    """

    def is_slow_to_answer(state: State) -> bool:
        record = record_of(state, kind.name, key)
        waits = isinstance(record, Pod | Group) and queue_entity_of(state, record) is not None
        return level > 1 or (waits and budget is not None)

    with (
        asking_about_moment(cluster),
        _state_and_time_to_answer(cluster, position, now, is_slow_to_answer) as (state, at),
    ):
        concluded = _object_conclusions(PastCluster(cluster, state, at), kind, key, level, budget)
        return _build_explanation(cluster, state, at, concluded, sees)


def why_job(
    cluster: ClusterView,
    ref: Ref,
    *,
    position: int | None = None,
    now: int | None = None,
    level: int = 1,
    budget: SearchBudget | None = None,
    sees: Callable[[str], bool] = always_visible,
) -> Explanation:
    """Explain why the job `ref` has not started; if it is deleted, first why it waited until then.

    Of a CronJob without an active run, also judge the next run. The other arguments are those of `why`.
    """
    with (
        asking_about_moment(cluster),
        _state_and_time_to_answer(cluster, position, now, lambda state: True) as (state, at),
    ):
        case = Case(cluster, state, at, ref, level)
        concluded = job_conclusions(case, budget)
        if is_cron_job(case):
            concluded = with_next_run(case, concluded, budget)
        return _build_explanation(cluster, state, at, concluded, sees)


def search_budget(
    deadline: float | None, unwanted: Callable[[], bool] = lambda: False
) -> SearchBudget | None:
    """Return a remedy search's budget: `deadline` seconds, or until `unwanted()`; None for 0 seconds.

    Without a deadline it is a number of tries, so that the answer is the same on every machine.
    """
    if deadline is None:
        return SearchBudget(None, unwanted)
    if deadline <= 0:
        return None
    end = time.monotonic() + deadline
    return SearchBudget(stop=lambda: time.monotonic() >= end or unwanted())


@contextmanager
def _state_and_time_to_answer(
    cluster: ClusterView, position: int | None, now: int | None, takes_long: Callable[[State], bool]
) -> Iterator[tuple[State, int]]:
    """Yield the cluster state and the time on which an answer is based.

    A quick question about the newest State of a simulated cluster is answered under the cluster's lock. Any
    other question about the newest State gets a fork, so that the lock is free meanwhile.
    """
    cluster.refresh_if_empty()
    if position is not None:
        state = cluster.state_at(position)
        at = state.at if now is None else now
    else:
        with cluster.lock:
            cluster.refresh()
            at = present_time(cluster) if now is None else now
            if cluster.state.observed is None and not takes_long(cluster.state):
                yield cluster.state, at
                return
            state = cluster.state.fork(share_pods=False)
    if state.observed is None and cluster.state.observed is None:
        yield state, at
        return
    with add_gaps_to_not_found(cluster, at):
        yield state, at


def _build_explanation(
    cluster: ClusterView, state: State, now: int, concluded: Conclusions, sees: Callable[[str], bool]
) -> Explanation:
    origins = GroupOrigins(cluster, sees)
    audience = Audience(concluded.analysis.object.namespace or "", sees, origins.real_subject)
    gaps = describe_gaps_at(cluster, now, state)
    if state.observed is None:
        return build_explanation(concluded, audience, not_watched=gaps)
    rules = AppliedRules.from_cluster_version(state.observed.version)
    return build_explanation(concluded, audience, not_watched=gaps, rules=rules)


def findings_with_remedies(case: Case, budget: _Budget, *, all_pods: bool = False) -> RemedyResults:
    """Return the findings with their remedies. `all_pods`: see `with_remedies`."""
    found = with_remedies(
        case, with_stalled_jobs_in_the_way(case, case.cached(findings_of)), budget, all_pods=all_pods
    )
    findings = with_waiting_advice(case, with_outlook(case, found.findings))
    if budget is not None and not found.plugin_error:
        findings = with_next_steps(case, findings)
    return found._replace(findings=findings)


def _run_checks(case: Case, budget: _Budget = None) -> Conclusions:
    case = case.with_foreign_pods_queued()
    if (job := job_that_explains(case)) is None:
        return conclusions_of(case, findings_with_remedies(case, budget))
    of_pod = conclusions_of(case, findings_with_remedies(case, None))
    return with_cause_of_job(of_pod, job, conclusions_of(job, findings_with_remedies(job, budget)))


def job_conclusions(case: Case, budget: _Budget) -> Conclusions:
    """Run all checks on a job. For a deleted job, first report what blocked it before the deletion."""
    cluster, now = case.cluster, _run_checks(case, budget)
    deleted = first_finding_with_code(now.findings, Code.CONTROLLER_DELETED)
    began = None if deleted is None else first_job_deletion_event(cluster.log, case.ref, case.state.position)
    if deleted is None or began is None or began.position <= cluster.log.position_before_start():
        return now
    before = None
    with left_out_if_unreadable():
        state = cluster.state_at(began.position - 1)
        before = _without_own_reservations(_run_checks(Case(cluster, state, began.at, case.ref, case.level)))
    if before is None:
        return now
    now = replace(now, findings=(*(each for each in before.findings if each.is_blocking), deleted))
    if case.record is not None:
        return now
    status = replace(now.status, verdict=VerdictKind.DELETED, since=rfc3339_micro(began.at))
    return replace(now, status=status, before=before)


def _without_own_reservations(before: Conclusions) -> Conclusions:
    """Drop what was reserved for a deleted object, or would have been. That has ended with the object."""
    findings = tuple(each for each in before.findings if each.code not in OwnReservationCheck.codes)
    clause = before.analysis.reservation_clause
    notes = tuple(
        tuple(part.replace(clause, "") if isinstance(part, str) else part for part in note)
        for note in before.status.notes
    )
    return replace(before, findings=findings, status=replace(before.status, notes=notes))


def _object_conclusions(
    past: PastCluster, kind: Kind, key: str, level: int, budget: _Budget = None
) -> Conclusions:
    kind = resolve_kind_in_log(past.state, kind, key)
    if (record := record_of(past.state, kind.name, key)) is None:
        if kind is POD_GROUP and (
            waiting := past.state.members_of(key).pending
        ):  # the job of a missing group
            return _object_conclusions(past, POD, min(waiting), level, budget)
        return _deleted_object_conclusions(past, _kind_of_deleted(past, kind, key), key, level)
    if kind.name not in SCHEDULED_KINDS:
        return Conclusions.from_analysis(past.analyze_object(kind, record))
    return _run_checks(
        Case(past.cluster, past.state, past.now, Ref.parse(f"{kind.name}/{key}"), level), budget
    )


def _kind_of_deleted(past: PastCluster, kind: Kind, key: str) -> Kind:
    """Return the kind under which the log has deleted an object; a Workload of Kueue was a group."""
    if kind in (POD_GROUP, WORKLOAD) and past.state.observed is not None:
        for each in (kind, POD_GROUP, COMPOSITE_POD_GROUP):
            events = past.cluster.log.history(
                f"{each.name}/{key}", until=past.state.position, newest_first=True
            )
            if any(event.type == f"{each.name}Deleted" for event in events):
                return each
    return kind


def _deleted_object_conclusions(past: PastCluster, kind: Kind, key: str, level: int) -> Conclusions:
    """Return the conclusions about a deleted Pod or group, with the findings of its last wait."""
    analysis, last = past.analyze_absent_object(kind, key)
    if last is not None:
        with left_out_if_unreadable():
            return _with_last_wait(analysis, past, last, kind, key, level)
    return Conclusions.from_analysis(analysis)


def _with_last_wait(
    analysis: Analysis, past: PastCluster, last: PastCluster, kind: Kind, key: str, level: int
) -> Conclusions:
    before = _without_own_reservations(_last_wait_conclusions(last, kind, key, level))
    note = phrase(analysis.note)
    if kind is not POD and any(each.stage in _STAGES_ON_NODE for each in before.findings):
        before = _with_startup_until_deletion(before, past, kind, key, level)
    if (evicted := before.analysis.evicted) is not None:
        note = (*note, ", released for " if evicted.released else ", preempted by ", RefList.of(evicted.by))
    lost: Phrase = ()
    if kind is POD and past.state.observed is not None and not (evicted and evicted.released):
        stops = stops_of_job(past.cluster, past.state, Ref.parse(analysis.object.subject))
        lost = describe_last_eviction(stops, names_pods=False)
    status = replace(SchedulingStatus.from_analysis(analysis), notes=(note, lost))
    started = False if kind.name in SCHEDULED_KINDS else None
    return Conclusions(analysis, status, before.findings, started=started, before=before)


def _with_startup_until_deletion(
    placed: Conclusions, past: PastCluster, kind: Kind, key: str, level: int
) -> Conclusions:
    """Judge the startup of a deleted group by its end. Right after its attempt, no Pod runs yet."""
    cluster = past.cluster
    events = cluster.log.history(f"{kind.name}/{key}", until=past.state.position, newest_first=True)
    gone = next(each for each in events if each.type == f"{kind.name}Deleted")
    end = _object_conclusions(_before_deletion(cluster, kind, key, gone.position - 1), kind, key, level)
    findings = tuple(each for each in end.findings if each.stage in _STAGES_ON_NODE)
    status = SchedulingStatus.from_analysis(placed.analysis)
    return replace(placed, status=status, findings=findings, started=end.started)


def _before_deletion(cluster: ClusterView, kind: Kind, key: str, last: int) -> PastCluster:
    position = position_before_deletion(cluster, kind, key, last)
    return PastCluster(cluster, cluster.state_at(position), cluster.event(position + 1).at)


def _last_wait_conclusions(last: PastCluster, kind: Kind, key: str, level: int) -> Conclusions:
    """Explain why a now deleted object was waiting; if it was scheduled, report its last state."""
    cluster, record = last.cluster, record_of(last.state, kind.name, key)
    was_never_tried = isinstance(record, Group) and last.deciding_attempt(kind, record) is None
    if not isinstance(record, Pod | Group) or (last.state.observed is None and not was_never_tried):
        return _object_conclusions(last, kind, key, level)
    then = _object_conclusions(_before_deletion(cluster, kind, key, last.state.position), kind, key, level)
    if then.status.verdict is not VerdictKind.SCHEDULED:
        return then
    stood, wait = (
        Conclusions.from_analysis(last.analyze_object(kind, record)),
        summarize_wait(cluster, last.state, record),
    )
    return replace(stood, findings=then.findings, started=then.started, wait=wait)


def resolve_kind_in_log(state: State, kind: Kind, key: str) -> Kind:
    """Return the kind under which the log stores a gang that the user calls a PodGroup or Workload."""
    if kind in (POD_GROUP, WORKLOAD) and record_of(state, kind.name, key) is None:
        for other in (POD_GROUP, COMPOSITE_POD_GROUP):
            group = state.groups_of_kind(other.name).get(key)
            if group is not None and group.foreign:
                return other
    return kind
