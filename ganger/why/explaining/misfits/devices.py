"""The sentences about devices for Pods that fit on no node.

The log has only Kubernetes' text. So the attempt is repeated up to the refused Pod, and the allocator is
asked again. By then, the members before that Pod have their devices.
"""

from collections.abc import Iterator
from itertools import compress, islice

from ganger.domain.describing.turns import TriedPod, refused_turn
from ganger.domain.devices.obstacles import NotSelected
from ganger.domain.devices.unallocatable import Unallocatable
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_names import compressed
from ganger.domain.kube.wording import named, number_of
from ganger.domain.log.events import ShapeFinding
from ganger.domain.nodes.filter import evaluate
from ganger.domain.nodes.plugins.claims.dynamic_resources import DeviceCycle, DynamicResources
from ganger.domain.nodes.plugins.claims.pod_claims import used_claims
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import judged_claimant
from ganger.why.explaining.devices.holders import devices_in_use
from ganger.why.explaining.devices.sentences import (
    matching,
    needs_and_has,
    selector_result,
    unsuitable_devices,
)
from ganger.why.explaining.devices.unusable_claims import about_claim, unusable_device_claims
from ganger.why.explaining.misfits.claim_obstacle import ClaimObstacle

_COMPARED = 128
"""No more nodes with matching devices are compared to find the one which lacks least."""

_MOST_REASONS = 2


def device_obstacles(state: State, found: ShapeFinding, now: int) -> list[ClaimObstacle]:
    """What is in the way for the first Pod of `found` that still waits; empty if devices are not."""
    pods = (state.pods[key] for key in found.pods if key in state.pods)
    pod = next((pod for pod in pods if state.entity_of(pod) is not None), None)
    if pod is None or (entity := state.entity_of(pod)) is None:
        return []
    claimant = judged_claimant(state, pod)
    if not (claimant.entries or claimant.extended):
        return []
    if unusable := list(unusable_device_claims(state, pod)):
        return unusable
    turn = refused_turn(state, entity, now, found.pods)
    if turn is None or turn.usage.claims is None:
        return []
    cycle = turn.usage.claims.cycle_of(DynamicResources.name)
    if not isinstance(cycle, DeviceCycle):
        return []
    return list(dict.fromkeys(_DeviceRefusal(state, turn, cycle).obstacles()))


class _DeviceRefusal:
    """The devices as they are in the `turn` of a Pod which fits on no node."""

    def __init__(self, state: State, turn: TriedPod, cycle: DeviceCycle) -> None:
        self._state, self._turn, self._cycle = state, turn, cycle
        self._pod = judged_claimant(state, turn.pod)
        self._nodes = turn.usage.columns.facts
        self._evaluation = evaluate(turn.usage, turn.shape)

    def obstacles(self) -> Iterator[ClaimObstacle]:
        if self._evaluation.failed:
            yield from self._first_error()
        elif self._evaluation.prefilter is None and (refused := self._refused()):
            yield from self._allocated_elsewhere(refused)
            yield from self._unallocatable(refused)
            yield from islice(self._refused_by_other_filters(), _MOST_REASONS)

    def _refused(self) -> list[NodeFacts]:
        """The nodes which the plugin has refused. If it saw none: all nodes, if it would refuse them all."""
        for verdict in self._evaluation.verdicts:
            if verdict.filter == DynamicResources.name and verdict.refused.any():
                return list(compress(self._nodes, verdict.refused))
        demand = self._cycle.pre_filter(self._pod)
        nowhere = demand is not None and all(self._cycle.filter(demand, node).reasons for node in self._nodes)
        return list(self._nodes) if nowhere else []

    def _causes(self, nodes: list[NodeFacts]) -> Iterator[tuple[str, Unallocatable]]:
        return ((node.name, cause) for node in nodes if (cause := self._cycle.why_not(self._pod, node)))

    def _first_error(self) -> Iterator[ClaimObstacle]:
        reached = compress(self._nodes, evaluate(self._turn.usage, self._turn.shape.without_claims).feasible)
        demand = self._cycle.pre_filter(self._pod)
        node = next((one for one in reached if demand and self._cycle.filter(demand, one).error), None)
        if node is None:
            return
        cause = self._cycle.why_not(self._pod, node)
        if cause is None or cause.error is None:
            yield ClaimObstacle("its selectors and constraints take too many steps on all nodes together")
            return
        (found,) = cause.alternatives
        failures = (
            f"for device {device.id.name} on {node.name}, {selector_result(device, why)}"
            for device, why in found.obstacles
            if isinstance(why, NotSelected) and why.error and why.error in cause.error
        )
        text = next(failures, f"on {node.name}, {cause.error}")
        yield about_claim(
            self._state, cause.claim, f"(request {found.request.name}) stops the attempt: {text}"
        )

    def _allocated_elsewhere(self, refused: list[NodeFacts]) -> Iterator[ClaimObstacle]:
        for claim, _, _ in used_claims(self._pod, self._cycle.claims):
            if all(map(claim.is_available_on, refused)):
                continue
            every = self._state.nodes
            nodes = [name for name in sorted(every.names()) if claim.is_available_on(every.facts(name))]
            where = f"only {named(compressed(nodes))}" if nodes else "no node"
            is_stored = self._state.devices.claims[claim.key].allocation is not None
            how = "is already allocated" if is_stored else "is shared with a member which was placed first"
            yield about_claim(self._state, claim.key, f"{how}, and {where} can use its devices")

    def _unallocatable(self, refused: list[NodeFacts]) -> Iterator[ClaimObstacle]:
        if (closest := self._closest(refused)) is None:
            return
        node, cause = closest
        for found in cause.alternatives:
            text = f"(request {found.request.name}) {needs_and_has(found, node)}"
            yield about_claim(self._state, cause.claim, text)
            yield from devices_in_use(self._state, self._cycle, self._turn.pod, found, node)
            yield from map(ClaimObstacle, unsuitable_devices(found, node))
        for pools, flaw in ((cause.incomplete_pools, "incomplete"), (cause.invalid_pools, "invalid")):
            for pool in pools:
                yield ClaimObstacle(
                    f"the ResourceSlices of pool {pool} are {flaw}, so its devices do not count"
                )

    def _closest(self, refused: list[NodeFacts]) -> tuple[str, Unallocatable] | None:
        """The node which lacks least. Of equals, one on which other Pods hold devices."""
        causes, with_devices = [], 0
        for node, cause in self._causes(refused):
            causes.append((node, cause))
            with_devices += any(map(matching, cause.alternatives))
            if with_devices == _COMPARED:
                break
        return max(causes, key=lambda each: self._closeness(each[1]), default=None)

    def _closeness(self, cause: Unallocatable) -> tuple[int, ...]:
        holders = self._state.devices.usage.holders
        return max(
            (
                cause.served,
                matching(found) >= (found.request.count or 1),
                len(found.usable),
                matching(found),
                any(holders(device.id) for device, _ in found.obstacles),
                len(cause.incomplete_pools + cause.invalid_pools),
                len(found.obstacles),
            )
            for found in cause.alternatives
        )

    def _refused_by_other_filters(self) -> Iterator[ClaimObstacle]:
        """The nodes which have the devices, with what is in the way there. Later filters come first."""
        demand = self._cycle.pre_filter(self._pod)
        assert demand is not None, "the plugin has refused nodes"
        alike: dict[str, list[str]] = {}
        for verdict in reversed(self._evaluation.verdicts):
            plugin = filter_named(verdict.filter)
            for reason, nodes in verdict.reasons.items():
                for node in compress(self._nodes, nodes):
                    answer = self._cycle.filter(demand, node)
                    if not (answer.reasons or answer.error):
                        own = isinstance(plugin, NodeFilter) and plugin.obstacle(node, self._turn.shape)
                        alike.setdefault(str(own or f"is ruled out: {reason}"), []).append(node.name)
        for text, names in alike.items():
            has = number_of(len(names), "has the devices, but", "have the devices, but each")
            yield ClaimObstacle(f"{named(compressed(sorted(names)))} {has} {text}", (f"Node/{min(names)}",))
