"""Repeats an attempt on its snapshot, for details that are not in the log.

Decisions are deterministic, so under the same rules the result is the same as then.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ganger.domain.cycle import decide, shape_findings, with_scheduler_version
from ganger.domain.events import GroupAttempted, Payload, ShapeFinding
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.diagnosis import Diagnosis, diagnose_unschedulable
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.group_tree import GroupOutcome
from ganger.domain.scheduling.nominated_nodes import nominated_row_if_fits
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.scheduling.policies import group_to_try_for, policy_of
from ganger.domain.scheduling.tree_fit import fit_tree, try_to_fit_tree
from ganger.domain.state.state import State
from ganger.explaining.analysis import Analysis
from ganger.explaining.recorded_attempt import RecordedAttempt
from ganger.interpreting.describing.figures.groups import TreeNode
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.tried_pods import TriedPod, replay_placed_pods, replay_refused_tree

_REFUSED = (VerdictKind.UNSCHEDULABLE, VerdictKind.WAITING_ON_PREEMPTION, VerdictKind.PARTLY_SCHEDULED)


class RepeatedAttempt(NamedTuple):
    """A logged scheduling attempt with the cluster state that it saw, so that it can be replayed."""

    recorded: RecordedAttempt
    state: State

    @property
    def attempt(self) -> GroupAttempted:
        return self.recorded.attempt

    @property
    def entity(self) -> Entity:
        return self.state.queue.entities[self.attempt.entity]

    def reproduces_events(self, batch: Sequence[Payload]) -> bool:
        """Return True if replaying the attempt produces exactly the logged events in `batch`."""
        decision = decide(self.state, self.attempt.at)
        return decision is not None and with_scheduler_version(
            self.attempt.scheduler, decision.payloads
        ) == tuple(batch)

    def tried_pods(self) -> Iterator[TriedPod]:
        """All Pods in the order in which they were tried.

        Equal Pods of a PodGroup that do not fit are represented by the first one. Each item is valid
        until the next one is read.
        """
        if self.attempt.outcome == "error":
            return iter(())
        if self.entity.is_pod:
            return iter((self._try_single_pod(),))
        outcome, usage = self._schedule_tree_again(), self._node_usage()
        placed = outcome.succeeded and outcome.placed
        return replay_placed_pods(outcome, usage) if placed else replay_refused_tree(outcome, usage, None)

    def unfit_shapes(self) -> tuple[ShapeFinding, ...]:
        """The members of a tree that do not fit on any node, including those of groups that were given up."""
        return shape_findings(self._schedule_tree_again())

    def starts_with_siblings_lean(self) -> bool:
        outcome = fit_tree(
            self.state, group_to_try_for(self.state, self.entity), self._node_usage(), lean=True
        )
        return outcome.succeeded and outcome.lean

    def diagnose_single_pod(self) -> Diagnosis:
        turn = self._try_single_pod()
        return diagnose_unschedulable(turn.usage, turn.shape)

    def single_pod(self) -> Pod:
        return self.state.pods[self.entity.key]

    def _try_single_pod(self) -> TriedPod:
        pod = self.single_pod()
        ((_, shape),) = pods_with_shapes(self.state, [pod])
        usage = self._node_usage()
        row = nominated_row_if_fits(usage, pod, shape)
        if row is None:
            rows = place_pods(usage, shape, 1)
            row = rows[0] if rows else None
            for each in rows:
                usage.forget(each, shape)
        return TriedPod(pod, shape, usage, None, None if row is None else usage.names[row])

    def _schedule_tree_again(self) -> GroupOutcome:
        return try_to_fit_tree(self.state, group_to_try_for(self.state, self.entity), self._node_usage())

    def _node_usage(self) -> NodeUsage:
        return policy_of(self.state).node_usage_for(
            self.entity, pods_to_try(self.state, self.entity), self.attempt.at
        )


def is_attempt_worth_replaying(analysis: Analysis) -> bool:
    """Return True if repeating the scheduling attempt adds something even at detail level 1."""
    return siblings_lean_could_help(analysis) or only_extra_members_refused(analysis)


def only_extra_members_refused(analysis: Analysis) -> bool:
    """Whether a tree was refused although all groups that it needs have their minimum.

    Then members beyond the minimum do not fit, and the log does not say why.
    """
    root = analysis.tree
    return root is not None and root.placeable is not None and root.placeable >= root.min_count


def siblings_lean_could_help(analysis: Analysis) -> bool:
    """Whether `siblings: lean` could change the result of a refused tree.

    That is so if groups below the root may have more members than their minimum.
    """
    return (
        analysis.tree is not None
        and analysis.attempt is not None
        and analysis.attempt.outcome in ("unschedulable", "waitingOnPreemption")
        and analysis.verdict in _REFUSED
        and _has_extra_members(analysis.tree)
    )


def _has_extra_members(node: TreeNode) -> bool:
    return any(child.created > child.min_count or _has_extra_members(child) for child in node.children)
