"""What ganger decides about pending Pods that it does not schedule, and whether their scheduler agrees."""

from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from ganger.advising.not_judged import UNREAD_GROUP, UNREAD_NODES, topology_alias, unread_fields
from ganger.advising.scheduler_verdicts import (
    messages_about,
)
from ganger.advising.unread_objects import unread_nodes, was_read
from ganger.domain.describing.figures import title
from ganger.domain.state.queue import Lane
from ganger.why.case.past_cluster import PastCluster
from ganger.why.case.pending_pods import PendingPods
from ganger.why.case.reported import Reported
from ganger.why.case.same_cause import is_same_cause
from ganger.why.explaining.analysis import Analysis
from ganger.why.explaining.attempt_again import RepeatedAttempt
from ganger.why.explaining.explain import explain
from ganger.why.explaining.levels import decided_again
from ganger.why.trial.dry_run_scheduler import DryRunScheduler, Opinion, SharedCopy


class Doubt(NamedTuple):
    """Why ganger cannot tell, and the `names` for `notJudged`."""

    text: str
    names: tuple[str, ...]


class DryRun:
    """A scheduling cycle for `unit` that binds nothing. Its analysis has the details of `level`."""

    def __init__(self, unit: PendingPods, reported: Reported, level: int, shared: SharedCopy | None) -> None:
        self.unit, self.reported, self._level, self._shared = unit, reported, level, shared
        self.cluster, self.state, self.group = unit.cluster, unit.state, unit.group

    @cached_property
    def _asked(self) -> DryRunScheduler:
        if self.reported.holder is not None and self.group is not None:
            return DryRunScheduler(
                self.cluster, self.group.subject, self.unit.now, admitted=True, made=self.unit.trial.made
            )
        single = (
            self.state.others_decide
            and self.reported.system is not None
            and not self.reported.system.schedules
        )
        return DryRunScheduler(
            self.cluster,
            self.unit.record.subject,
            self.unit.now,
            single=single,
            shared=self._shared,
            made=self.unit.trial.made,
        )

    @cached_property
    def opinion(self) -> Opinion | None:
        """A fresh decision, as if it were admitted. None if it cannot be tried."""
        return self._asked.on(self.state)

    @cached_property
    def _then(self) -> tuple[bool | None, Opinion | None]:
        now = self.opinion
        if self.reported.refusal is None:
            return None, now
        return self._asked.refused(self.state, self.reported.refusal), self._asked.last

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
            *self.reported.messages,
            *(messages_about(self.cluster, self.state, self.group) if self.group else ()),
        ]
        is_word_for_word = bool(found.summary) and any(each.startswith(found.summary) for each in messages)
        return is_word_for_word or is_same_cause(found.cause, messages)

    @cached_property
    def unread(self) -> Doubt | None:
        """What was not read, so that it means nothing that ganger cannot try it or refuses it."""
        cluster, state, entity = self.cluster, self.state, self.unit.entity
        if state.observed is None:
            return None
        if self.opinion is None:
            lacks_group = (
                entity is not None and entity.gate is not None and entity.gate.lane is Lane.INCOMPLETE
            )
            if entity and lacks_group and self.reported.refusal and not was_read(cluster, state, entity.name):
                return Doubt(f"{title(entity.name)} was not read. Save the groups, too", (UNREAD_GROUP,))
            return None
        if (nodes := unread_nodes(cluster, state)) is not None and nodes.all_of_them:
            return Doubt(nodes.text, (UNREAD_NODES,))
        if self.opinion.judged or self.reported.system is None:
            return None
        if level := topology_alias(state, self.reported.system, self.group):
            kind = self.reported.system.topology_aliases
            text = f"no node has the label {level}, but a {kind}, which is not read, may have it as an alias"
            return Doubt(text, (kind,))
        return None

    @property
    def has_own_rules(self) -> bool:
        """Whether its scheduler follows fields that the search for remedies does not."""
        if not self.state.others_decide:
            return False
        return bool(
            unread_fields(self.state, self.unit.manifest_of, self.group, self.unit.pods, all_fit=False)
        )

    @property
    def unread_fields(self) -> Doubt | None:
        """The fields that may refuse it although `opinion` has found room."""
        if not self.state.others_decide:
            return None
        all_fit = self.opinion is not None and self.opinion.decision.binds_all
        names = unread_fields(self.state, self.unit.manifest_of, self.group, self.unit.pods, all_fit=all_fit)
        names = [each for each in names if self.opinion is None or each not in self.opinion.judged]
        return (
            Doubt(f"it does not model {' and '.join(names)}, which may decide", tuple(names))
            if names
            else None
        )

    @cached_property
    def decided(self) -> Analysis:
        """The analysis of `opinion`, which is a refusal."""
        assert self.opinion is not None
        found = self._explained(self.opinion)
        if not self._level or self.reported.holder is not None:
            return found
        return decided_again(found, RepeatedAttempt(self.opinion.recorded, self.opinion.before), self._level)

    def _explained(self, opinion: Opinion) -> Analysis:
        kind, key = self._asked.subject.split("/", 1)
        unread = PastCluster(self.cluster, self.state, self.unit.now).unread_nodes_of(self.unit.record)
        told = explain(
            opinion.after, kind, key, now=self.unit.now, attempt=opinion.recorded, unread_nodes=unread
        )
        if not opinion.rule or (cause := told.cause) is None:
            return told
        return replace(told, cause=replace(cause, clauses=((opinion.rule,), *cause.clauses)))
