"""`why` for a cluster that another scheduler runs: what that says, what ganger finds, whether they agree."""

from collections.abc import Iterator
from functools import cached_property

from msgspec.structs import replace

from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.counterfactuals.would_help import with_help
from ganger.domain.explaining.detail.attempt_again import RepeatedAttempt
from ganger.domain.explaining.detail.levels import decided_again
from ganger.domain.explaining.explain import explain
from ganger.domain.explaining.explanation import (
    FITS_NOW,
    Cause,
    Explanation,
    Gate,
    SchedulerVerdict,
    VerdictKind,
    title,
)
from ganger.domain.explaining.next_try import missing_below, next_step_of
from ganger.domain.explaining.pods import NODE_IS_GONE
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP, WORKLOAD, Kind
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import so_many
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.queue import Lane
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import unread_for_devices
from ganger.live.advising.not_judged import (
    QUOTA,
    UNREAD_GROUP,
    UNREAD_NODES,
    in_words,
    may_decide,
    not_judged_for,
)
from ganger.live.advising.scheduler_verdicts import (
    is_admitted,
    messages_about,
    refusal_of,
    system_of,
)
from ganger.live.advising.unjudged_reasons import kind_of_reason, unjudged_reasons_for, unread_behind
from ganger.live.advising.unread_kinds import about_unread, unread_kinds
from ganger.live.advising.unread_objects import unread_nodes, was_read
from ganger.live.foreign.adapter import Adapter
from ganger.live.foreign.registry import ADAPTERS
from ganger.live.memberships import also_called
from ganger.live.verdicts import GATED
from ganger.queries.lookup.deleted import before_deletion
from ganger.queries.missing_quota import with_missing_quota
from ganger.queries.observed_preemptions import with_preemption, with_preemption_of_pod
from ganger.queries.trials.second_opinion import Opinion, SecondOpinion, entity_of, group_of
from ganger.queries.trials.unknown_room import shortage_in_all, why_unknown
from ganger.queries.waiting.wait import wait_in, with_wait
from ganger.queries.why import HelpSearch, PastCluster, search_with
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import record_of


def why_observed(
    cluster: Cluster,
    state: State,
    kind: Kind,
    key: str,
    *,
    now: int,
    level: int,
    budget: SearchBudget | HelpSearch | None,
) -> Explanation:
    """Why the object is where it is in `state`, which belongs to the caller, at `now` (microseconds).

    Raises NotFound if the log has never held it.
    """
    kind = _kind_in_log(state, kind, key)
    told = PastCluster(cluster, state, now).why(kind, key)
    if kind is POD:
        told = with_preemption_of_pod(cluster, state, told)
    record = record_of(state, kind.name, key)
    if told.before is not None and record is None:
        return replace(told, before=_last_wait(cluster, kind, key, told.before, level))
    if not isinstance(record, Pod | Group):
        return told
    told = _Question(cluster, state, record, now).answered(told, level, budget)
    if isinstance(record, Group):
        told = with_preemption(cluster, state, record, told)
    if level:
        told = with_wait(cluster, told, wait_in(state, record))
    told = _with_unread_nodes(cluster, state, told)
    return replace(told, note="; ".join((told.note, *_namesakes(state, record))))


def _last_wait(cluster: Cluster, kind: Kind, key: str, last: Explanation, level: int) -> Explanation:
    """Why an object waited when its deletion began. If it did not wait then, its `last` explanation."""
    if kind not in (POD, POD_GROUP, COMPOSITE_POD_GROUP) or (kind is POD and last.bound):
        return last
    position = before_deletion(cluster.log, kind, key, last.at.position)
    now = cluster.event(position + 1).at
    then = why_observed(cluster, cluster.state_at(position), kind, key, now=now, level=level, budget=None)
    return last if then.verdict is VerdictKind.SCHEDULED else then


def _with_unread_nodes(cluster: Cluster, state: State, told: Explanation) -> Explanation:
    """`told` without the claim that Nodes are gone which were never read."""
    missing = {place.node for place in told.bound} - state.node_records.keys()
    unread = {node for node in missing if not was_read(cluster, state, f"{NODE.name}/{node}")}
    if not unread:
        return told
    bound = tuple(replace(each, gone=each.gone and each.node not in unread) for each in told.bound)
    return replace(told, bound=bound, note=told.note.replace(NODE_IS_GONE, ""))


def _kind_in_log(state: State, kind: Kind, key: str) -> Kind:
    """The kind of an object in the log. Users call a gang of another system as it is called there."""
    if kind in (POD_GROUP, WORKLOAD) and record_of(state, kind.name, key) is None:
        for other in (POD_GROUP, COMPOSITE_POD_GROUP):
            group = state.groups_of(other.name).get(key)
            if group is not None and group.foreign:
                return other
    return kind


def _namesakes(state: State, record: Pod | Group) -> Iterator[str]:
    """The groups of other systems that are called as `record` is, if that is a group."""
    for adapter in ADAPTERS if isinstance(record, Group) else ():
        key = also_called(record.key, adapter.system)
        if key in state.groups or key in state.composites:
            name = key.rpartition("/")[2]
            yield f"{adapter.system} has a group of this name, too: podgroup/{name}"


class _Question:
    """A Pod or a group of the cluster, and what other systems say of it."""

    def __init__(self, cluster: Cluster, state: State, record: Pod | Group, now: int) -> None:
        self.cluster = cluster
        self.state = state
        self.record = record
        self.now = now
        self.entity = entity_of(state, record)
        self.pods = () if self.entity is None else tuple(state.pending_of(self.entity))
        self.group = group_of(state, record)
        self.refusal = refusal_of(cluster, state, record)
        self.message = "" if self.refusal is None else self.refusal.words.message

    def answered(
        self, told: Explanation, level: int, budget: SearchBudget | HelpSearch | None
    ) -> Explanation:
        """`told` with both voices; from level 1 on and with a `budget` also with what would help."""
        holder = self._holder()
        if self.entity is None and holder is None:
            return told
        pod = self.record if isinstance(self.record, Pod) else None
        if pod is not None and pod.spec.gates and holder is None and self.refusal is None:
            return self._gated(told, pod)
        told = replace(told, scheduler=self._said(), attempts=self._attempts())
        if holder is not None:
            return self._not_admitted(told, holder)
        if (gate := self._claim_gate()) is not None:
            return replace(
                self._with_finding(told, gate.text, agrees=None),
                verdict=VerdictKind.GATED,
                summary=gate.text,
                hold=gate,
            )
        single = self.system is not None and not self.system.schedules
        asked = SecondOpinion(self.cluster, self.record.subject, self.now, single=single)
        opinion = asked.on(self.state)
        refused_then = None if self.refusal is None else asked.refused(self.state, self.refusal)
        if opinion is None:
            return self._incomplete(told, refused_then)
        if not opinion.refuses:
            return self._fits(told, opinion, refused_then)
        unread = unread_nodes(self.cluster, self.state)
        if unread is not None and unread.all_of_them:
            return self._cannot_tell(told, unread.text, (UNREAD_NODES,))
        told = replace(self._refused(told, opinion, level), agrees=refused_then)
        if unread is not None:
            told = replace(
                told,
                agrees=None,
                finding=f"cannot tell: {unread.text}",
                not_judged=(UNREAD_NODES,),
                proof=None,
            )
        if budget is None or not level:
            return told
        kind, key = self.record.subject.split("/", 1)
        return with_help(told, search_with(self.cluster, budget)(opinion.after, kind, key, self.now))

    # What other systems say

    @cached_property
    def system(self) -> Adapter | None:
        """The adapter for the system of the group; None if that is Kubernetes, or there is no group."""
        return system_of(self.cluster, self.group)

    @cached_property
    def admitted(self) -> bool | None:
        """Whether its system has admitted the group; None if that does not say so."""
        return is_admitted(self.cluster, self.state, self.group)

    def _holder(self) -> Adapter | None:
        """The system that does not let it have Pods yet, or does not let these be scheduled."""
        gates = {gate for pod in self.pods for gate in pod.spec.gates}
        if gates:
            return next((each for each in ADAPTERS if all(map(each.owns_gate, gates))), None)
        if self.system is None or self.admitted is not False:
            return None
        if self.entity is not None:
            return None if self.system.schedules else self.system
        return None if self._has_pods() else self.system

    def _has_pods(self) -> bool:
        """Whether the group has Pods, be they on nodes or at their end."""
        assert self.group is not None
        leaves = set(self.state.leaves_of(self.group.kind, self.group.key))
        return any(pod.group in leaves for pod in self.state.pods.values())

    def _said(self) -> SchedulerVerdict | None:
        if self.refusal is None:
            return None
        said = self.refusal.words
        return SchedulerVerdict(
            name=said.scheduler, reason=said.reason, message=said.message, since=rfc3339(said.since)
        )

    def _attempts(self) -> int:
        said = 0 if self.refusal is None else self.refusal.words.attempts
        return said if self.entity is None else max(said, self.entity.attempts)

    # What is not tried

    def _gated(self, told: Explanation, pod: Pod) -> Explanation:
        """What has gates of its own: its condition says so since it was created."""
        said = SchedulerVerdict(
            name=pod.spec.scheduler, reason=GATED, message=told.summary, since=rfc3339(pod.created_us)
        )
        return replace(told, scheduler=said, finding=told.note, agrees=True)

    def _claim_gate(self) -> Gate | None:
        """Why its scheduler holds it without a message: a ResourceClaim is missing, and not only unread."""
        for pod in self.pods if self.refusal is None and self.entity and self.entity.hold is None else ():
            hold = self.state.claims.held.get(pod.key)
            if hold is not None and not any(unread_for_devices(self.state, pod)):
                return Gate(plugin=hold.plugin, text=hold.text)
        return None

    def _incomplete(self, told: Explanation, refused_then: bool | None) -> Explanation:
        """What lacks members or its group, or has gates that users have set."""
        hold = None if self.entity is None else self.entity.hold
        finding = told.note
        if self.entity is not None and hold is not None and hold.lane is Lane.INCOMPLETE:
            if self.refusal is not None and not was_read(self.cluster, self.state, self.entity.name):
                told = replace(told, hold=None, note="")
                text = f"{title(self.entity.name)} was not read. Save the groups, too"
                return self._cannot_tell(told, text, (UNREAD_GROUP,))
            finding = f"{finding}, or it is not among the objects that were read"
        return replace(told, summary=self.message or told.summary, finding=finding, agrees=refused_then)

    def _not_admitted(self, told: Explanation, system: Adapter) -> Explanation:
        """What `system` holds. Only that can change it: its gates are not for users to remove."""
        held = f"{system.not_admitted}: {self.message or f'{system.system} has not said why'}"
        if self.admitted:
            held = f"admitted, but {system.system} has not released its Pods yet"
        finding, agrees, quorum, fits = "", None, told.quorum, False
        if self.group is not None and quorum is not None:
            lacking = missing_below(self.state, self.group) if quorum.created else ()
            quorum = replace(quorum, missing=lacking)
            if lacking:
                finding = f"{quorum.created} of {quorum.min_count} Pods exist"
                agrees = None if self.refusal is None else True
            else:
                finding, agrees, fits = self._if_admitted(system)
        running = sum(len(each.pods) for each in told.bound)
        stands = f"{so_many(running, 'member')} running; " if running else ""
        given_up = self._given_up(system)
        return replace(
            with_missing_quota(told, self.message, fits=fits),
            verdict=VerdictKind.PARTLY_SCHEDULED if running else VerdictKind.GATED,
            summary=held,
            note=f"{stands}{given_up or f'it waits for {system.system}'}",
            hold=Gate(plugin=system.system, text=held),
            woken_by=(),
            quorum=quorum,
            finding=finding,
            agrees=agrees,
            not_judged=() if agrees else (QUOTA,),
        )

    def _given_up(self, system: Adapter) -> str:
        """What users have to do if `system` does not try it again; empty if it does."""
        if self.group is None or self.refusal is None:
            return ""
        return system.given_up(self.group.name, self.refusal.words.reason)

    def _if_admitted(self, system: Adapter) -> tuple[str, bool | None, bool]:
        """Whether there is room for what `system` holds, as text, and at the end as a bool.

        In between is True if there was none when it said so.
        """
        assert self.group is not None
        asked = SecondOpinion(self.cluster, self.group.subject, self.now, admitted=True)
        opinion = asked.on(self.state)
        if unknown := why_unknown(self.cluster, self.state, self.group, opinion):
            return f"cannot tell: {unknown}", None, False
        if opinion is None:
            shortage = shortage_in_all(self.cluster, self.state, self.group)
            return shortage and f"there is no room for it: {shortage}", None, False
        agrees = None if self.refusal is None else asked.refused(self.state, self.refusal) or None
        if not opinion.refuses:
            if agrees and system.schedules:
                since = f"{system.system} has not let it into its queue since"
                return f"{FITS_NOW}: {opinion.room}; {since}", agrees, True
            return f"there is room for it: {opinion.room}", agrees, True
        victims = opinion.decision.attempt.victims
        if victims:
            then = f", but {system.system} evicts none for a gang that it holds" if system.schedules else ""
            lower = so_many(len(victims), "Pod")
            return f"there would be room if {lower} of lower priority made way{then}", agrees, False
        return f"there is no room for it: {self._cause(opinion)}", agrees, False

    # What ganger decides

    def _refused(self, told: Explanation, opinion: Opinion, level: int) -> Explanation:
        """What ganger's own refusal explains, under the words of the scheduler."""
        kind, key = self.record.subject.split("/", 1)
        found = explain(opinion.after, kind, key, now=self.now, attempt=opinion.recorded)
        if level:
            found = decided_again(found, RepeatedAttempt(opinion.recorded, opinion.before), level)
        only_admits = self.admitted and self.system is not None and not self.system.schedules
        finding = f"{'admitted, but it does not fit: ' if only_admits else ''}{self._cause(opinion)}"
        scheduler = self.pods[0].spec.scheduler
        return replace(
            self._left_to_scheduler(found, opinion.after),
            at=told.at,
            attempt=None,
            attempts=told.attempts,
            scheduler=told.scheduler,
            summary=self.message or f"nothing is known of what {scheduler} says. ganger finds: {finding}",
            cause=None if found.cause is None else replace(found.cause, text=finding),
            finding=finding,
        )

    def _cause(self, opinion: Opinion) -> str:
        """What decided ganger's refusal, in a sentence."""
        kind, key = (self.group or self.record).subject.split("/", 1)
        found = explain(opinion.after, kind, key, now=self.now, attempt=opinion.recorded)
        return found.summary if found.cause is None else found.cause.text

    def _fits(self, told: Explanation, opinion: Opinion, refused_then: bool | None) -> Explanation:
        """ganger would start it: the scheduler has refused it, or not tried it since something changed."""
        finding = opinion.room
        if awaited := opinion.awaited:
            told = self._with_finding(told, f"{finding}, but {awaited}", agrees=refused_then or None)
            if told.verdict is VerdictKind.PENDING:
                return replace(told, verdict=VerdictKind.WAITING_ON_BINDING, note=awaited)
            return told
        not_judged = tuple(
            not_judged_for(self.cluster, self.state, self.pods, self.group, refused_then=refused_then)
        )
        messages = messages_about(self.cluster, self.state, self.record)
        reasons = unjudged_reasons_for(self.state, self.pods, messages)
        unread = [*unread_kinds(self.state, self.pods), *unread_behind(self.state, ", ".join(reasons))]
        to_read = f". {about_unread(self.state, unread)}" if unread else ""
        if reasons:
            kind, said = kind_of_reason(reasons[0]), ", ".join(reasons)
            cause = Cause(
                kind=kind,
                path=(self.record.subject,),
                text=f"probably {in_words(kind.value)}: {said}",
                pods=tuple(pod.name for pod in self.pods),
            )
            text = f"{finding} by what ganger judges, but its scheduler says: {said}{to_read}"
            not_judged = tuple(dict.fromkeys((kind.value, *not_judged)))
            return replace(
                self._cannot_tell(told, text, not_judged, agrees=refused_then or None), cause=cause
            )
        if not_judged:
            text = f"{finding} by what ganger judges, but {may_decide(not_judged)}{to_read}"
            return self._cannot_tell(told, text, not_judged, agrees=refused_then or None)
        if refused_then:
            finding = f"{FITS_NOW}: {finding}; {self._scheduler} has not tried it since"
        return self._with_finding(told, finding, agrees=refused_then)

    def _cannot_tell(
        self, told: Explanation, why: str, not_judged: tuple[str, ...], *, agrees: bool | None = None
    ) -> Explanation:
        """`told` where something else may decide than what ganger judged."""
        finding = f"cannot tell: {why}"
        return replace(self._with_finding(told, finding, agrees=agrees), not_judged=not_judged)

    def _with_finding(self, told: Explanation, finding: str, *, agrees: bool | None) -> Explanation:
        """`told` with a finding that is no refusal."""
        verdict = VerdictKind.PENDING if self.refusal is None else VerdictKind.UNSCHEDULABLE
        return replace(
            self._left_to_scheduler(told, self.state),
            verdict=told.verdict if told.verdict is VerdictKind.PARTLY_SCHEDULED else verdict,
            summary=self.message,
            cause=None,
            finding=finding,
            agrees=agrees,
        )

    def _left_to_scheduler(self, told: Explanation, state: State) -> Explanation:
        """`told`, an explanation in `state`, without what would come next if ganger ran the cluster."""
        assert self.entity is not None
        entity = state.queue.entities[self.entity.name]
        stands = told.note.replace(next_step_of(state, entity, self.now), "").split("; ")
        then = f"{self._scheduler} decides when it is tried again"
        note = "; ".join((*filter(None, stands), then))
        return replace(told, note=note, lane=None, line=None, next_try=None, woken_by=())

    @property
    def _scheduler(self) -> str:
        """The name of the scheduler of its Pods."""
        return self.pods[0].spec.scheduler
