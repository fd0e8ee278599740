"""`why`: builds the Case of a job, a group or a Pod, runs the checks of all stages, and makes the answer."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.errors import PluginError
from ganger.domain.explaining.explanation import AppliedRules, Explanation, VerdictKind
from ganger.domain.findings.finding import Effect
from ganger.domain.findings.phrase import Audience, Ref, sees_all
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, WORKLOAD, Kind
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.queries.lookup.deleted import before_deletion, deletion_of_job
from ganger.queries.observed_preemptions import preemption_of_pod
from ganger.queries.past.gaps import naming_gaps, not_watched_at
from ganger.queries.past.past_cluster import PastCluster
from ganger.queries.stages.case import SCHEDULED_KINDS, Case
from ganger.queries.stages.explanation_fields import explanation_of
from ganger.queries.stages.queue.kueue.stored import needs_no_room
from ganger.queries.stages.remedies import HelpKeeper, Remedied, with_remedies
from ganger.queries.stages.runner import findings_of
from ganger.queries.stages.waiter import Standing
from ganger.queries.trials.second_opinion import entity_of
from ganger.queries.waiting.wait import wait_in, with_wait
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import record_of


def why(
    cluster: Cluster,
    kind: Kind,
    key: str,
    *,
    position: int | None = None,
    now: int | None = None,
    level: int = 1,
    budget: SearchBudget | HelpKeeper | None = None,
    sees: Callable[[str], bool] = sees_all,
) -> Explanation:
    """Why the object is placed, waits or is deleted, as of `position` (None: the newest).

    `level` is the level of detail; from 2 on the attempt is repeated. With a `budget`, from level 1 on,
    remedies are tested and searched for. Queue states and backoffs are those at `now` in microseconds; the
    default is the time of the last event, or the current time for the newest position. Findings name only
    subjects that the reader `sees`. Raises NotFound if the log has no such object up to there, Expired if the
    log does not reach `position`, and from level 2 on PluginError if a plugin of another package is enabled
    and cannot be used.
    """

    def takes_long(state: State) -> bool:
        record = record_of(state, kind.name, key)
        waits = isinstance(record, Pod | Group) and entity_of(state, record) is not None
        return level > 1 or (waits and budget is not None)

    with _moment(cluster, position, now, takes_long) as (state, at):
        told = _Asker(cluster, level, sees).about_object(state, at, kind, key, budget)
        return _with_limits(cluster, state, at, told)


def why_job(
    cluster: Cluster,
    ref: Ref,
    *,
    position: int | None = None,
    now: int | None = None,
    level: int = 1,
    budget: SearchBudget | HelpKeeper | None = None,
    sees: Callable[[str], bool] = sees_all,
) -> Explanation:
    """Why the job `ref` has not started; if it is deleted, first why it waited until then.

    The other arguments are those of `why`.
    """
    with _moment(cluster, position, now, lambda state: True) as (state, at):
        told = _Asker(cluster, level, sees).about_job(state, at, ref, budget)
        return _with_limits(cluster, state, at, told)


def decided_now(
    cluster: Cluster, state: State, now: int, told: Explanation, sees: Callable[[str], bool] = sees_all
) -> Explanation:
    """`told` with the findings and the cause of a decision on `state`, in place of those of its last attempt.

    Room can have changed since that attempt. In an observed cluster, ganger always decides anew.
    """
    is_refused = told.verdict in (VerdictKind.UNSCHEDULABLE, VerdictKind.PARTLY_SCHEDULED)
    if state.others_decide or not is_refused or told.attempt is None or told.entity is None:
        return told
    asked = Case(cluster, state, now, Ref.of(told.object.subject), 1)
    case = asked.on(asked.trial())
    try:
        fresh = explanation_of(case, Remedied(findings_of(case)), Audience(case.ref.namespace, sees))
    except PluginError as error:
        return replace(told, plugin_error=str(error))
    is_still_refused = case.waiter is not None and case.waiter.standing is Standing.REFUSED
    if is_still_refused and fresh.cause is None:  # the logged attempt says more
        return told
    return replace(told, findings=fresh.findings, cause=fresh.cause, placements=fresh.placements)


def until(deadline: float | None, unwanted: Callable[[], bool] = lambda: False) -> SearchBudget | None:
    """A budget with a `deadline` in seconds, which also ends when it is `unwanted`; None for 0 seconds.

    Without a deadline it is a number of tries, so that the answer is the same on every machine.
    """
    if deadline is None:
        return SearchBudget(None, unwanted)
    if deadline <= 0:
        return None
    end = time.monotonic() + deadline
    return SearchBudget(stop=lambda: time.monotonic() >= end or unwanted())


@contextmanager
def _moment(
    cluster: Cluster, position: int | None, now: int | None, takes_long: Callable[[State], bool]
) -> Iterator[tuple[State, int]]:
    """A State and the time. A quick answer is made under the lock, and any other on a copy."""
    cluster.read_beginning()
    if position is not None:
        state = cluster.state_at(position)
        at = state.at if now is None else now
    else:
        with cluster.lock:
            cluster.refresh()
            at = cluster.clock.now() if now is None else now
            if cluster.state.observed is None and not takes_long(cluster.state):
                yield cluster.state, at
                return
            state = cluster.state.fork(share_pods=False)
    if state.observed is None and cluster.state.observed is None:
        yield state, at
        return
    with naming_gaps(cluster.log, at):
        yield state, at


def _with_limits(cluster: Cluster, state: State, now: int, told: Explanation) -> Explanation:
    """`told` with the gaps of a record, and the rules that it was judged by."""
    if state.observed is None:
        return told
    gaps = not_watched_at(cluster.log, now) or UNSET
    return replace(told, not_watched=gaps, rules=AppliedRules.of(state.observed.version))


@dataclass(frozen=True)
class _Asker:
    cluster: Cluster
    level: int
    sees: Callable[[str], bool]

    def about_job(
        self, state: State, now: int, ref: Ref, budget: SearchBudget | HelpKeeper | None
    ) -> Explanation:
        case = Case(self.cluster, state, now, ref, self.level)
        told = self._answer(case, budget)
        deleted = [each for each in told.findings if each.code == "controller.deleted"]
        began = deletion_of_job(self.cluster.log, ref, state.position) if deleted else None
        if began is None or began.position <= self.cluster.log.begins_after():
            return told
        then = Case(self.cluster, self.cluster.state_at(began.position - 1), began.at, ref, self.level)
        before = self._answer(then, None)
        waited = [each for each in before.findings if each.status in (Effect.BLOCKS, Effect.WAITS)]
        told = replace(told, findings=(*waited, *deleted))
        if case.record is not None:
            return told
        return replace(told, verdict=VerdictKind.DELETED, since=rfc3339_micro(began.at), before=before)

    def about_object(
        self,
        state: State,
        now: int,
        kind: Kind,
        key: str,
        budget: SearchBudget | HelpKeeper | None = None,
    ) -> Explanation:
        kind = _kind_in_log(state, kind, key)
        record, past = record_of(state, kind.name, key), PastCluster(self.cluster, state, now)
        if kind.name not in SCHEDULED_KINDS:
            return past.why(kind, key)
        if record is None:
            return self._gone(past, kind, key)
        case = Case(self.cluster, state, now, Ref.of(f"{kind.name}/{key}"), self.level)
        return self._answer(case, budget)

    def _answer(self, case: Case, budget: SearchBudget | HelpKeeper | None) -> Explanation:
        case = case.for_its_scheduler()
        findings, failure = findings_of(case), ""
        if isinstance(budget, SearchBudget):
            budget.fit_to(case.state)
        try:
            found = with_remedies(case, findings, budget if self.level else None)
        except PluginError as error:
            if self.level > 1:
                raise
            found, failure = Remedied(findings), str(error)
        told = explanation_of(case, found, Audience(case.ref.namespace, self.sees))
        if self.level and case.record is not None and not needs_no_room(case):
            told = with_wait(self.cluster, told, wait_in(case.state, case.record))
        return replace(told, plugin_error=failure) if failure else told

    def _gone(self, past: PastCluster, kind: Kind, key: str) -> Explanation:
        """A deleted Pod or group, with the findings of its last wait."""
        told = past.gone(kind, key, lambda last: self._last_wait(last, kind, key))
        assert told.before is not None
        note = told.note
        if kind is POD and past.state.observed is not None:
            lost = preemption_of_pod(self.cluster, past.state, told.object.subject, told.object.uid)
            note = note if lost is None else f"{note}; {lost.text}"
        return replace(told, note=note, started=False, findings=told.before.findings)

    def _last_wait(self, last: PastCluster, kind: Kind, key: str) -> Explanation:
        """Why an object waited when its deletion began. If it did not wait then, its `last` explanation."""
        if last.state.observed is None:
            return self.about_object(last.state, last.now, kind, key)
        position = before_deletion(self.cluster.log, kind, key, last.state.position)
        now = self.cluster.event(position + 1).at
        then = self.about_object(self.cluster.state_at(position), now, kind, key)
        if then.verdict is not VerdictKind.SCHEDULED:
            return then
        return replace(last.with_wait(kind, key), findings=then.findings, started=then.started)


def _kind_in_log(state: State, kind: Kind, key: str) -> Kind:
    """The kind of an object in the log. Users call a gang of another system as it is called there."""
    if kind in (POD_GROUP, WORKLOAD) and record_of(state, kind.name, key) is None:
        for other in (POD_GROUP, COMPOSITE_POD_GROUP):
            group = state.groups_of(other.name).get(key)
            if group is not None and group.foreign:
                return other
    return kind
