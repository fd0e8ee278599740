"""The GPUs of each node over time, and whether Pods could use them."""

from collections.abc import Iterable
from typing import Any

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.node_facts import is_node_ready
from ganger.domain.kube.taints import CORDON_KEY, NOT_READY_TAINTS
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.interpreting.gpus.cards import GpuNeed
from ganger.interpreting.gpus.counts import GpuCounts
from ganger.report.rows import CapacityStep, NodeHealth


class NodeSteps(msgspec.Struct):
    """The node capacity changes not yet collected for the report, and each GPU node's latest ones.

    `not_ready` maps nodes to when they became NotReady, 0 if unknown. `selected` has the label keys that jobs
    select by. `in_first_list` is True until a node changes after the initial list.
    """

    steps: list[CapacityStep] = []
    latest: dict[str, list[CapacityStep]] = {}
    not_ready: dict[str, int] = {}
    selected: list[str] = []
    node_of_slice: dict[str, str] = {}
    in_first_list: bool = True


class _Status(msgspec.Struct):
    conditions: list[dict[str, Any]] | None = None


class _Node(msgspec.Struct):
    status: _Status | None = None


class TrackedNodes:
    """Records how each node's GPU capacity changes over time. `counts` has the current GPU counts."""

    def __init__(self, state: State, kept: NodeSteps) -> None:
        self._state, self.kept, self.counts = state, kept, GpuCounts(state)

    def record_node_readiness(self, node: str, manifest: msgspec.Raw | bytes) -> None:
        """Note whether `node` is ready. In a simulated cluster, every node is."""
        state, status = self._state, msgspec.json.decode(manifest, type=_Node).status
        conditions = (status and status.conditions) or []
        if state.observed is None or is_node_ready(conditions, state.nodes.facts(node).taints):
            self.kept.not_ready.pop(node, None)
            return
        times = (each.get("lastTransitionTime") for each in conditions if each.get("type") == "Ready")
        try:
            self.kept.not_ready[node] = parse_time_or(next(times, None), 0)
        except ValueError:  # a file can have any text there, which is then ignored
            self.kept.not_ready[node] = 0

    def record_capacity(self, nodes: list[str], at: int, *, is_late: bool) -> set[str]:
        """Record the nodes' current GPU capacity. Return the nodes whose Pods' GPUs need recounting.

        Nodes of the initial list count from time 0, since that list lacks the nodes deleted earlier.
        """
        kept, changed = self.kept, set()
        self.counts.invalidate(nodes)
        for node in nodes:
            new, old = (
                self._current_capacity_step(node, at),
                kept.latest.get(node, [CapacityStep(at, 0, node)])[-1],
            )
            if new == replace(old, at=at):
                continue
            if new.gpus and (new.gpus, new.model, new.offers) != (old.gpus, old.model, old.offers):
                changed.add(node)
            kept.in_first_list &= is_late
            self._add_capacity_steps(
                node, self._backdated_capacity_steps(new) if kept.in_first_list else [new]
            )
        return changed

    def continue_from(self, earlier: NodeSteps, at: int) -> None:
        """Let the present nodes replace those of an `earlier` State at the time `at`, and not from time 0."""
        kept = self.kept
        kept.in_first_list = False
        kept.latest = {node: [replace(steps[-1], at=at)] for node, steps in kept.latest.items()}
        removed = [CapacityStep(at, 0, node) for node in earlier.latest if node not in kept.latest]
        kept.steps = [*earlier.steps, *removed, *(step for steps in kept.latest.values() for step in steps)]

    def track_selected_labels(self, needs: Iterable[GpuNeed]) -> None:
        """Start recording the node labels that these GPU needs select by. Other labels are not stored."""
        kept = self.kept
        if keys := {key for need in needs for key in need.label_keys() if key not in kept.selected}:
            kept.selected = sorted({*kept.selected, *keys})
            for node, steps in list(kept.latest.items()):
                if (labels := self._labels_used_by_selectors(node)) != steps[-1].labels:
                    self._add_capacity_steps(node, [replace(each, labels=labels) for each in steps])

    def _add_capacity_steps(self, node: str, steps: list[CapacityStep]) -> None:
        self.kept.steps += steps
        self.kept.latest[node] = steps
        if not steps[-1].gpus:
            del self.kept.latest[node]

    def _backdated_capacity_steps(self, step: CapacityStep) -> list[CapacityStep]:
        """Backdate a node's capacity to time 0, but its NotReady state only to when that began."""
        if not (since := min(self.kept.not_ready.get(step.node, 0), step.at)):
            return [replace(step, at=0)]
        taints = tuple(each for each in step.taints if each.key not in NOT_READY_TAINTS)
        health = NodeHealth(self._state.nodes.facts(step.node).unschedulable)
        return [replace(step, at=0, health=health, taints=taints), replace(step, at=since)]

    def _current_capacity_step(self, node: str, at: int) -> CapacityStep:
        if node not in self._state.node_records:
            self.kept.not_ready.pop(node, None)
        if not (cards := self.counts.of_node(node)).total:
            return CapacityStep(at, 0, node)
        facts = self._state.nodes.facts(node)
        is_cordoned = facts.unschedulable or any(each.key == CORDON_KEY for each in facts.taints)
        return CapacityStep(
            *(at, cards.total, node, cards.model),
            health=NodeHealth.NOT_READY if node in self.kept.not_ready else NodeHealth(is_cordoned),
            offers=cards.offers,
            labels=self._labels_used_by_selectors(node),
            taints=facts.taints,
            by_resource=tuple(cards.gpus_by_resource().items()),
            unknown=tuple(name for name, share in cards.shares if share.cards and not share.known),
        )

    def _labels_used_by_selectors(self, node: str) -> tuple[tuple[str, str], ...]:
        labels = self._state.nodes.facts(node).labels
        return tuple((key, labels[key]) for key in self.kept.selected if key in labels)
