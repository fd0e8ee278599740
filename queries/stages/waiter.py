"""A Pod or a group on its way to nodes: what others say of it, and what ganger decides.

These are facts. The checks of the stages `queue` and `scheduling` make findings of them. In a cluster that
ganger runs, the decision is the logged attempt. In an observed cluster and on a copy it is made afresh.
"""

import enum
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from msgspec.structs import replace

from ganger.domain.errors import PluginError
from ganger.domain.explaining.analysis import Analysis
from ganger.domain.explaining.detail.attempt_again import RepeatedAttempt
from ganger.domain.explaining.detail.levels import decided_again
from ganger.domain.explaining.explain import explain
from ganger.domain.explaining.explanation import CauseKind, Gate, VerdictKind, title
from ganger.domain.findings.finding import Quoted
from ganger.domain.kube.kinds import kind_named
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.queue import Entity, Lane, LastOutcome
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import unread_for_devices
from ganger.live.advising.not_judged import UNREAD_GROUP, UNREAD_NODES
from ganger.live.advising.same_cause import causes_in, is_same_cause
from ganger.live.advising.scheduler_verdicts import (
    Refusal,
    is_admitted,
    messages_about,
    refusal_of,
    system_of,
)
from ganger.live.advising.unjudged_reasons import unjudged_reasons_for
from ganger.live.advising.unread_fields import topology_alias, unread_fields
from ganger.live.advising.unread_objects import unread_nodes, was_read
from ganger.queries.past.past_cluster import PastCluster, with_details
from ganger.queries.trials.second_opinion import Opinion, SecondOpinion, SharedCopy, entity_of, group_of
from ganger.queries.trials.trial import Trial
from ganger.worker.cluster import Cluster

if TYPE_CHECKING:
    from ganger.live.foreign.adapter import Adapter


class Standing(enum.Enum):
    """Where a Waiter stands."""

    DONE = enum.auto()
    """None of its Pods waits for a node."""
    HELD = enum.auto()
    """Kueue or Volcano does not let it go on."""
    GATED = enum.auto()
    """It is not tried: it has scheduling gates, or lacks members, its group or a claim."""
    UNTRIED = enum.auto()
    """It waits for its turn in ganger's own queue."""
    UNKNOWN = enum.auto()
    """What decides was not read."""
    FITS = enum.auto()
    REFUSED = enum.auto()


class Doubt(NamedTuple):
    """Why ganger cannot tell, and the `names` for `notJudged`."""

    text: str
    names: tuple[str, ...]


@dataclass(frozen=True)
class Waiter:
    """`record` at `now`, in the State of `trial`. `is_fork` if that is a changed copy."""

    trial: Trial
    record: Pod | Group
    now: int
    level: int
    is_fork: bool = False
    shared: SharedCopy | None = None

    @property
    def cluster(self) -> Cluster:
        return self.trial.cluster

    @property
    def state(self) -> State:
        return self.trial.state

    @cached_property
    def entity(self) -> Entity | None:
        return entity_of(self.state, self.record)

    @cached_property
    def pods(self) -> tuple[Pod, ...]:
        """The Pods that wait with it."""
        return () if self.entity is None else tuple(self.state.pending_of(self.entity))

    @cached_property
    def group(self) -> Group | None:
        return group_of(self.state, self.record)

    @property
    def scheduler(self) -> str:
        return self.pods[0].spec.scheduler

    @property
    def is_logged(self) -> bool:
        """Whether ganger has decided about it itself, so that the log has the attempt."""
        if self.state.schedules and self.holder is not None:
            return False
        return not (self.state.others_decide or self.is_fork)

    def manifest_of(self, record: Pod | Group) -> Mapping[str, Any]:
        return self.trial.manifest_at(record.manifest)

    @cached_property
    def standing(self) -> Standing:
        if self.holder is not None:
            return Standing.HELD
        if self.entity is None:
            return Standing.DONE
        if self.is_logged:
            if self.entity.hold is not None:
                return Standing.GATED
            is_new = self.entity.verdict is LastOutcome.UNTRIED or self.logged.verdict is VerdictKind.PENDING
            return Standing.UNTRIED if is_new else Standing.REFUSED
        if self.has_own_gates or self.claim_gate is not None:
            return Standing.GATED
        if self.opinion is not None and not self.opinion.refuses:
            return Standing.FITS
        if self.unread is not None:
            return Standing.UNKNOWN
        return Standing.GATED if self.opinion is None else Standing.REFUSED

    # What others say

    @cached_property
    def last_refusal(self) -> Refusal | None:
        """What the log has. On a copy, it is about the cluster without the change."""
        return refusal_of(self.cluster, self.state, self.record) if self.state.others_decide else None

    @property
    def refusal(self) -> Refusal | None:
        return None if self.is_fork else self.last_refusal

    @property
    def message(self) -> str:
        return "" if self.refusal is None else self.refusal.words.message

    @cached_property
    def messages(self) -> list[str]:
        """All that is said now of why it, or a member, does not start."""
        return [] if self.refusal is None else messages_about(self.cluster, self.state, self.record)

    @property
    def said(self) -> Quoted | None:
        if self.refusal is None or not self.message:
            return None
        words = self.refusal.words
        return Quoted(
            by=words.scheduler,
            reason=words.reason,
            message=words.message,
            since=words.since,
            last=self.refusal.at,
        )

    @cached_property
    def system(self) -> "Adapter | None":
        """The adapter for the system of the group; None if that is Kubernetes, or there is no group."""
        return system_of(self.trial, self.group)

    @cached_property
    def admitted(self) -> bool | None:
        """Whether its system has admitted the group; None if that does not say so."""
        return is_admitted(self.cluster, self.state, self.group)

    @cached_property
    def holder(self) -> "Adapter | None":
        """The system that does not let it have Pods yet, or does not let these be scheduled."""
        if self.state.observed is None:
            return None
        from ganger.live.foreign.registry import ADAPTERS

        gates = {gate for pod in self.pods for gate in pod.spec.gates}
        if gates:
            return next((each for each in ADAPTERS if all(map(each.owns_gate, gates))), None)
        if self.system is None or self.group is None or self.admitted is not False:
            return None
        if self.entity is not None:
            return None if self.system.schedules or self.state.schedules else self.system
        leaves = set(self.state.leaves_of(self.group.kind, self.group.key))
        return None if any(pod.group in leaves for pod in self.state.pods.values()) else self.system

    @property
    def is_held_for_room(self) -> bool:
        """Whether a system holds it because the cluster is full, so that room alone lets it go on."""
        if self.holder is None or self.group is None:
            return False
        messages = messages_about(self.cluster, self.state, self.group)
        if self.holder.schedules:
            return causes_in(messages) == {CauseKind.RESOURCES}
        sign = self.holder.no_room
        return (
            sign is not None
            and any(map(sign.search, messages))
            and CauseKind.QUOTA not in causes_in(messages)
        )

    @cached_property
    def unjudged_reasons(self) -> tuple[str, ...]:
        """The reasons of its scheduler that ganger does not judge."""
        return unjudged_reasons_for(self.state, self.pods, self.messages)

    @property
    def has_own_gates(self) -> bool:
        """Whether it is a Pod with scheduling gates, of which nothing else is said."""
        return isinstance(self.record, Pod) and bool(self.record.spec.gates) and self.refusal is None

    @cached_property
    def claim_gate(self) -> Gate | None:
        """Why its scheduler holds it without a message: a ResourceClaim is missing, and not only unread."""
        for pod in self.pods if self.refusal is None and self.entity and self.entity.hold is None else ():
            hold = self.state.claims.held.get(pod.key)
            if hold is not None and not any(unread_for_devices(self.state, pod)):
                return Gate(plugin=hold.plugin, text=hold.text)
        return None

    # What ganger decides

    @cached_property
    def _asked(self) -> SecondOpinion:
        if self.holder is not None and self.group is not None:
            return SecondOpinion(
                self.cluster, self.group.subject, self.now, admitted=True, made=self.trial.made
            )
        single = self.state.others_decide and self.system is not None and not self.system.schedules
        return SecondOpinion(
            self.cluster,
            self.record.subject,
            self.now,
            single=single,
            shared=self.shared,
            made=self.trial.made,
        )

    @cached_property
    def opinion(self) -> Opinion | None:
        """A fresh decision, as if it were admitted. None if it cannot be tried."""
        return self._asked.on(self.state)

    @cached_property
    def _then(self) -> tuple[bool | None, Opinion | None]:
        now = self.opinion
        if self.refusal is None:
            return None, now
        return self._asked.refused(self.state, self.refusal), self._asked.last

    @property
    def refused_then(self) -> bool | None:
        """Whether ganger refuses it on what there was at the refusal; None if there is none."""
        return self._then[0]

    @cached_property
    def agrees(self) -> bool | None:
        """Whether ganger refuses it on what there was at the refusal, and for the same cause."""
        refused, opinion = self._then
        if not refused or opinion is None or not opinion.refuses:
            return refused
        found = self.decided if opinion is self.opinion else self._explained(opinion)
        messages = [
            *self.messages,
            *(messages_about(self.cluster, self.state, self.group) if self.group else ()),
        ]
        is_word_for_word = bool(found.summary) and any(each.startswith(found.summary) for each in messages)
        return is_word_for_word or is_same_cause(found.cause, messages)

    @cached_property
    def unread(self) -> Doubt | None:
        """What was not read, so that it means nothing that ganger cannot try it or refuses it."""
        cluster, state, entity = self.cluster, self.state, self.entity
        if state.observed is None:
            return None
        if self.opinion is None:
            lacks_group = (
                entity is not None and entity.hold is not None and entity.hold.lane is Lane.INCOMPLETE
            )
            if entity and lacks_group and self.refusal and not was_read(cluster, state, entity.name):
                return Doubt(f"{title(entity.name)} was not read. Save the groups, too", (UNREAD_GROUP,))
            return None
        if (nodes := unread_nodes(cluster, state)) is not None and nodes.all_of_them:
            return Doubt(nodes.text, (UNREAD_NODES,))
        if self.opinion.judged or self.system is None:
            return None
        if level := topology_alias(state, self.system, self.group):
            kind = self.system.topology_aliases
            text = f"no node has the label {level}, but a {kind}, which is not read, may have it as an alias"
            return Doubt(text, (kind,))
        return None

    @property
    def has_own_rules(self) -> bool:
        """Whether its scheduler follows fields that the search for remedies does not."""
        if not self.state.others_decide:
            return False
        return bool(unread_fields(self.state, self.manifest_of, self.group, self.pods, all_fit=False))

    @property
    def unread_fields(self) -> Doubt | None:
        """The fields that may refuse it although `opinion` has found room."""
        if not self.state.others_decide:
            return None
        all_fit = self.opinion is not None and self.opinion.decision.binds_all
        names = unread_fields(self.state, self.manifest_of, self.group, self.pods, all_fit=all_fit)
        names = [each for each in names if self.opinion is None or each not in self.opinion.judged]
        return (
            Doubt(f"it does not judge {' and '.join(names)}, which may decide", tuple(names))
            if names
            else None
        )

    @cached_property
    def decided(self) -> Analysis:
        """The analysis of `opinion`, which is a refusal."""
        assert self.opinion is not None
        found = self._explained(self.opinion)
        if not self.level or self.holder is not None:
            return found
        return decided_again(found, RepeatedAttempt(self.opinion.recorded, self.opinion.before), self.level)

    def _explained(self, opinion: Opinion) -> Analysis:
        kind, key = self._asked.subject.split("/", 1)
        unread = PastCluster(self.cluster, self.state, self.now).unread_nodes_of(self.record)
        told = explain(opinion.after, kind, key, now=self.now, attempt=opinion.recorded, unread_nodes=unread)
        if not opinion.rule or (cause := told.cause) is None:
            return told
        return replace(told, cause=replace(cause, clauses=((opinion.rule,), *cause.clauses)))

    @cached_property
    def logged(self) -> Analysis:
        """What the State and the log say of it, without a fresh decision."""
        kind, key = self.record.subject.split("/", 1)
        if self.is_fork:
            return explain(self.state, kind, key, now=self.now)
        past = PastCluster(self.cluster, self.state, self.now)
        if not self.is_logged:
            is_left = self.standing in (Standing.FITS, Standing.UNKNOWN)
            is_left |= self.standing is Standing.GATED and self.claim_gate is not None
            then = f"{self.scheduler} decides when it is tried again" if is_left else ""
            return past.analysis(kind_named(kind), self.record, next_step=then)
        told = past.analysis(kind_named(kind), self.record)
        try:
            return with_details(self.cluster, told, self.level)
        except PluginError as error:
            if self.level > 1:
                raise
            return replace(told, plugin_error=str(error))

    @property
    def analysis(self) -> Analysis:
        """Its explanation with the cause and the tables of a refusal, if there is one."""
        return self.decided if self.standing is Standing.REFUSED and not self.is_logged else self.logged
