"""The sentences about devices for Pods that fit on no node.

The log has only Kubernetes' text. So the attempt is repeated up to the refused Pod, and the allocator is
asked again. By then, the members before that Pod have their devices.
"""

from collections.abc import Iterable, Iterator
from itertools import compress, islice
from typing import assert_never

from ganger.domain.devices import obstacles as kinds
from ganger.domain.devices.allocator import Unallocatable, UnservedRequest
from ganger.domain.devices.cel.errors import SelectorCompileError
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.obstacles import CapacityShort, DeviceInUse, NotSelected
from ganger.domain.devices.picks import device_view_for_selectors
from ganger.domain.devices.resource_claims import ResourceClaimFacts
from ganger.domain.devices.resource_slices import PublishedDevice
from ganger.domain.events import ShapeFinding
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.phrase import Ref, RefList
from ganger.domain.kube.wording import by_count, compress_names, count_noun, first_few
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.filter import run_filters
from ganger.domain.nodes.plugins.claims.dynamic_resources import (
    DeviceCycle,
    DynamicResources,
    resource_claims_of_pod,
)
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import claims_that_can_be_evaluated
from ganger.explaining.analysis import ClaimObstacle, RootCause
from ganger.explaining.misfits.alternatives import explain_greedy_alternative
from ganger.explaining.misfits.missing_drivers import nodes_without_driver
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.describing.tried_pods import TriedPod, first_unfit_pod
from ganger.interpreting.findings.shortage import NodesWithTrait
from ganger.interpreting.findings.shortage_words.unusable_nodes import describe_nodes

_MAX_COMPARED_NODES = 128
"""No more nodes with matching devices are compared to find the one which lacks least."""

_MAX_REASONS = 2
_MAX_CLAUSES = 3


def device_obstacles(state: State, shape: ShapeFinding, now: int) -> list[ClaimObstacle]:
    """Return the reasons why a refused Pod cannot get its DRA devices; empty if there are none."""
    pods = (state.pods[key] for key in shape.pods if key in state.pods)
    pod = next((pod for pod in pods if state.entity_of(pod) is not None), None)
    if pod is None or (entity := state.entity_of(pod)) is None:
        return []
    claimant = claims_that_can_be_evaluated(state, pod)
    if not (claimant.entries or claimant.extended):
        return []
    if unusable := list(_unusable_claim_obstacles(state, pod)):
        return unusable
    turn = first_unfit_pod(state, entity, now, shape.pods)
    if turn is None or turn.usage.claims is None:
        return []
    cycle = turn.usage.claims.plugin_cycle_state(DynamicResources.name)
    if not isinstance(cycle, DeviceCycle):
        return []
    obstacles = list(dict.fromkeys(_DeviceRefusal(state, turn, cycle).obstacles()))
    return obstacles and [*explain_greedy_alternative(state, entity, now, cycle), *obstacles]


def are_devices_too_few(state: State, entity: Entity, now: int) -> bool:
    """Whether the Pods with claims are equal, and use up the devices of their nodes before all are placed.

    Then no other placement of the Pods without claims would leave them more.
    """
    claimants = ((pod, state.claimant_of(pod)) for pod in state.pending_pods_of(entity))
    users = [pod for pod, claimant in claimants if claimant.entries or claimant.extended]
    if len({(pod.spec.shape, pod.spec.entries) for pod in users}) != 1:
        return False
    if not all(entry.template for entry in users[0].spec.entries):
        return False  # a shared claim ties them to the node of the first Pod
    turn = first_unfit_pod(state, entity, now, [pod.key for pod in users])
    if turn is None or turn.usage.claims is None or len(turn.usage) < len(state.node_records):
        return False
    if run_filters(turn.usage, turn.shape).prefilter is not None:
        return False
    cycle = turn.usage.claims.plugin_cycle_state(DynamicResources.name)
    claimant = claims_that_can_be_evaluated(state, turn.pod)
    if not isinstance(cycle, DeviceCycle) or (demand := cycle.pre_filter(claimant)) is None:
        return False
    allowed = node_eligibility(turn.usage, turn.pod.spec.shape).allowed
    return all(cycle.filter(demand, node).reasons for node in compress(turn.usage.columns.facts, allowed))


class _DeviceRefusal:
    """Explains why no node can allocate a Pod's DRA devices, at the moment when the Pod was tried."""

    def __init__(self, state: State, turn: TriedPod, cycle: DeviceCycle) -> None:
        self._state, self._turn, self._cycle = state, turn, cycle
        self._pod = claims_that_can_be_evaluated(state, turn.pod)
        self._nodes = turn.usage.columns.facts
        self._evaluation = run_filters(turn.usage, turn.shape)

    def obstacles(self) -> Iterator[ClaimObstacle]:
        if self._evaluation.failed:
            yield from self._explain_allocator_error()
        elif self._evaluation.prefilter is None and (refused := self._refused_nodes()):
            yield from self._explain_allocated_claims(refused)
            yield from self._explain_best_failing_node(refused)
            yield from self._explain_nodes_without_slices(refused)
            yield from islice(self._explain_nodes_with_devices(), _MAX_REASONS)

    def _refused_nodes(self) -> list[NodeFacts]:
        """Return the nodes that DynamicResources refused; if none reached it, all if it would refuse all."""
        for verdict in self._evaluation.verdicts:
            if verdict.filter == DynamicResources.name and verdict.refused_nodes.any():
                return list(compress(self._nodes, verdict.refused_nodes))
        demand = self._cycle.pre_filter(self._pod)
        nowhere = demand is not None and all(self._cycle.filter(demand, node).reasons for node in self._nodes)
        return list(self._nodes) if nowhere else []

    def _causes_by_node(self, nodes: list[NodeFacts]) -> Iterator[tuple[str, Unallocatable]]:
        return (
            (node.name, cause)
            for node in nodes
            if (cause := self._cycle.explain_unallocatable(self._pod, node))
        )

    def _explain_allocator_error(self) -> Iterator[ClaimObstacle]:
        reached = compress(
            self._nodes, run_filters(self._turn.usage, self._turn.shape.without_claims).feasible
        )
        demand = self._cycle.pre_filter(self._pod)
        node = next((one for one in reached if demand and self._cycle.filter(demand, one).error), None)
        if node is None:
            return
        cause = self._cycle.explain_unallocatable(self._pod, node)
        if cause is None or cause.error is None:
            yield ClaimObstacle("its selectors and constraints take too many steps on all nodes together")
            return
        (unserved,) = cause.alternatives
        failures = (
            f"for device {device.id.name} on {node.name}, {_describe_selector_result(device, why)}"
            for device, why in unserved.obstacles
            if isinstance(why, NotSelected) and why.error and why.error in cause.error
        )
        text = next(failures, f"on {node.name}, {cause.error}")
        fails = f"(request {unserved.request.name}) makes the scheduling attempt fail with an error"
        yield _obstacle_naming_claim(self._state, cause.claim, fails)._replace(more=(text,))

    def _explain_allocated_claims(self, refused: list[NodeFacts]) -> Iterator[ClaimObstacle]:
        for claim, _, _ in resource_claims_of_pod(self._pod, self._cycle.claims):
            if all(map(claim.is_available_on, refused)):
                continue
            every = self._state.nodes
            nodes = [name for name in sorted(every.names()) if claim.is_available_on(every.facts(name))]
            where = f"only {first_few(compress_names(nodes))}" if nodes else "no node"
            is_stored = self._state.devices.claims[claim.key].allocation is not None
            how = "is already allocated" if is_stored else "is shared with a member that was placed first"
            yield _obstacle_naming_claim(self._state, claim.key, f"{how}, and {where} can use its devices")

    def _explain_best_failing_node(self, refused: list[NodeFacts]) -> Iterator[ClaimObstacle]:
        if not (causes := self._causes_to_compare(refused)):
            return
        node, cause = max(causes, key=lambda each: self._closeness_sort_key(each[1]))
        for found in cause.alternatives:
            text = f"(request {found.request.name}) {_describe_device_shortfall(found, node)}"
            yield _obstacle_naming_claim(self._state, cause.claim, text)._replace(is_about_room=True)
            yield from _explain_devices_in_use(self._state, self._cycle, self._turn.pod, found, node)
            yield from map(ClaimObstacle, _describe_unusable_devices(found, node))
        if not _count_if_too_few(cause):
            yield from _explain_nodes_with_too_few_devices(causes)
        for pools, flaw in ((cause.incomplete_pools, "incomplete"), (cause.invalid_pools, "invalid")):
            for pool in pools:
                yield ClaimObstacle(
                    f"the ResourceSlices of pool {pool} are {flaw}, so its devices do not count"
                )

    def _explain_nodes_without_slices(self, refused: list[NodeFacts]) -> Iterator[ClaimObstacle]:
        """Name the nodes that lack the slices of a driver which serves the Pod on a node of their type."""
        pools = self._state.devices.pools
        for nodes in nodes_without_driver(pools, self._nodes, refused, self._drivers_of_matching_devices):
            yield ClaimObstacle(describe_nodes(nodes), (f"Node/{nodes.names[0]}",), is_about_room=True)

    def _drivers_of_matching_devices(self, node: NodeFacts) -> list[str]:
        devices: list[PublishedDevice] = []
        for _, cause in self._causes_by_node([node]):
            for unserved in cause.alternatives:
                devices += (device for device, why in unserved.obstacles if not isinstance(why, NotSelected))
        return sorted({device.id.driver for device in devices})

    def _causes_to_compare(self, refused: list[NodeFacts]) -> list[tuple[str, Unallocatable]]:
        causes, with_devices = [], 0
        for node, cause in self._causes_by_node(refused):
            causes.append((node, cause))
            with_devices += any(map(_count_matching_devices, cause.alternatives))
            if with_devices == _MAX_COMPARED_NODES:
                break
        return causes

    def _closeness_sort_key(self, cause: Unallocatable) -> tuple[int, ...]:
        """Rank a node by how close it is to serving the claims; ties prefer busy devices."""
        holders = self._state.devices.usage.users_of
        return max(
            (
                cause.served,
                _count_matching_devices(unserved) >= (unserved.request.count or 1),
                len(unserved.usable),
                _count_matching_devices(unserved),
                any(holders(device.id) for device, _ in unserved.obstacles),
                len(cause.incomplete_pools + cause.invalid_pools),
                len(unserved.obstacles),
            )
            for unserved in cause.alternatives
        )

    def _explain_nodes_with_devices(self) -> Iterator[ClaimObstacle]:
        """Yield why other filters reject the nodes that do have the devices, later filters first."""
        demand = self._cycle.pre_filter(self._pod)
        assert demand is not None, "the plugin has refused nodes"
        alike: dict[str, list[str]] = {}
        for verdict in reversed(self._evaluation.verdicts):
            plugin = filter_named(verdict.filter)
            for reason, nodes in verdict.reasons.items():
                for node in compress(self._nodes, nodes):
                    answer = self._cycle.filter(demand, node)
                    if not (answer.reasons or answer.error):
                        own = isinstance(plugin, NodeFilter) and plugin.describe_blocking_trait(
                            node, self._turn.shape
                        )
                        alike.setdefault(str(own or f"is ruled out ({reason})"), []).append(node.name)
        for text, names in alike.items():
            has = by_count(len(names), "has the devices, but", "have the devices, but each")
            nodes_text = first_few(compress_names(sorted(names)))
            yield ClaimObstacle(f"{nodes_text} {has} {text}", (f"Node/{min(names)}",), is_about_room=True)


# The Pods that use the devices that a request could use.


def _explain_devices_in_use(
    state: State, cycle: DeviceCycle, pod: Pod, unserved: UnservedRequest, node: str
) -> Iterator[ClaimObstacle]:
    """Describe who uses the devices of `node`: other Pods, members placed in `cycle`, or `pod` itself."""
    in_use: list[list[str]] = []
    members = own = 0
    for device, why in unserved.obstacles:
        claims = [holder.claim for holder in state.devices.usage.users_of(device.id)]
        if claims and isinstance(why, DeviceInUse | CapacityShort):
            in_use.append(claims)
        elif isinstance(why, DeviceInUse):
            taken = any(key in cycle.claims and cycle.claims[key].allocation for key in why.claims)
            members, own = members + taken, own + (not taken)
    if in_use:
        keys = sorted({key for claims in in_use for key in claims})
        yield from _explain_device_users(state, pod, keys, f"{count_noun(len(in_use), 'device')} on {node}")
    for count, users in ((members, "other members"), (own, "its other requests")):
        if count:
            yield ClaimObstacle(f"{users} need {count_noun(count, 'device')} on {node}", is_about_room=True)


def _explain_device_users(
    state: State, pod: Pod, claims: Iterable[str], devices: str
) -> Iterator[ClaimObstacle]:
    priorities: dict[str, int | None] = {}
    for key in claims:
        users: dict[str, int | None] = {
            user.subject: user.spec.priority if isinstance(user, Pod) else user.priority
            for user in _claim_consumers(state, state.devices.claims[key])
        }
        priorities.update(users or {f"ResourceClaim/{key}": None})
    verb = by_count(len(priorities), "uses", "use")
    yield ClaimObstacle(
        (RefList.of(*priorities), f" {verb} {devices}"), tuple(priorities), is_about_room=True
    )
    if lower := [user for user, each in priorities.items() if each is not None and each < pod.spec.priority]:
        have = f" {by_count(len(lower), 'has', 'have')} a lower priority"
        yield ClaimObstacle((RefList.of(*lower), have, ", but Kubernetes does not evict Pods for devices"))


def _claim_consumers(state: State, claim: ResourceClaimFacts) -> Iterator[Pod | Group]:
    for consumer in claim.reserved_for:
        key = f"{claim.key.partition('/')[0]}/{consumer.name}"
        if consumer.resource == POD.plural and key in state.pods:
            yield state.pods[key]
        elif consumer.resource == POD_GROUP.plural and key in state.groups:
            yield state.groups[key]


# What a request finds among the devices of one node, as clauses of a sentence.


def _count_matching_devices(unserved: UnservedRequest) -> int:
    """Count the devices of the node that the selectors accept, free or not."""
    return len(unserved.usable) + sum(not isinstance(why, kinds.NotSelected) for _, why in unserved.obstacles)


def _count_if_too_few(cause: Unallocatable) -> int:
    """Count the devices that a request could use on the empty node; 0 if they are enough."""
    unserved, *alternatives = cause.alternatives
    in_use = (kinds.DeviceInUse, kinds.CapacityShort, kinds.CounterShort)
    count = len(unserved.usable) + sum(isinstance(why, in_use) for _, why in unserved.obstacles)
    return count if count < (unserved.request.count or 0) and not alternatives else 0


def _explain_nodes_with_too_few_devices(
    causes: Iterable[tuple[str, Unallocatable]],
) -> Iterator[ClaimObstacle]:
    counts = {node: _count_if_too_few(cause) for node, cause in causes}
    if most := max(counts.values()):
        names = sorted(node for node, count in counts.items() if count == most)
        nodes = NodesWithTrait(tuple(names), "has", f"only {count_noun(most, 'usable device')}")
        yield ClaimObstacle(describe_nodes(nodes), (f"Node/{names[0]}",), is_about_room=True)


def _describe_device_shortfall(unserved: UnservedRequest, node: str) -> str:
    request, count = unserved.request, _count_matching_devices(unserved)
    asked = "all matching devices" if request.count is None else count_noun(request.count, "device")
    needs = f"needs {asked} of DeviceClass {request.device_class}"
    if not count:
        return f"{needs}, and {node} has no matching device"
    only_in_use = all(isinstance(why, kinds.NotSelected | kinds.DeviceInUse) for _, why in unserved.obstacles)
    return f"{needs}, and {node} has {len(unserved.usable)} of {count} {'free' if only_in_use else 'usable'}"


def _describe_unusable_devices(unserved: UnservedRequest, node: str) -> Iterator[str]:
    """Describe why devices do not serve the request, apart from those which are in use.

    Devices of other classes are named only if the node has no others.
    """
    of_class = [
        (device, why)
        for device, why in unserved.obstacles
        if not (isinstance(why, kinds.NotSelected) and why.device_class)
    ]
    alike: dict[str, list[str]] = {}
    for device, why in of_class if of_class or unserved.usable else unserved.obstacles:
        if text := _describe_device_obstacle(device, why):
            alike.setdefault(text, []).append(device.id.name)
    for text, names in list(alike.items())[:_MAX_CLAUSES]:
        yield f"for {by_count(len(names), 'device', 'devices')} {first_few(names)} on {node}, {text}"


def _describe_device_obstacle(device: PublishedDevice, why: kinds.DeviceObstacle) -> str | None:
    match why:
        case kinds.DeviceInUse():
            return None
        case kinds.NotSelected():
            return _describe_selector_result(device, why)
        case kinds.CapacityShort():
            has = "missing" if why.free is None else f"{why.free} free"
            return f"capacity {why.capacity} is too small: {why.needed} needed, {has}"
        case kinds.ShareNotAllowed():
            return f"the requestPolicy does not allow so much of capacity {why.capacity}"
        case kinds.CounterShort():
            return f"too little is left of the shared counter {why.counter} of {why.counter_set}"
        case kinds.DeviceTainted():
            source = f"DeviceTaintRule {why.rule}" if why.rule else "the driver"
            return f"the taint {why.taint.key}:{why.taint.effect} of {source} is not tolerated"
        case kinds.ConstraintBroken():
            rule = "distinctAttribute" if why.constraint.distinct else "matchAttribute"
            return f"{rule} is not met: attribute {why.constraint.attribute} is {why.value or 'missing'}"
        case unknown:
            assert_never(unknown)


def _describe_selector_result(device: PublishedDevice, why: kinds.NotSelected) -> str:
    """Describe which part of a CEL selector rejects the device, and the attribute values that it read."""
    owner = f" of DeviceClass {why.device_class}" if why.device_class else ""
    try:
        mismatch = compile_selector(why.expression).explain_mismatch(device_view_for_selectors(device))
    except SelectorCompileError:  # only in an observed cluster, whose objects skip admission
        return f"selector #{why.index}{owner} does not compile"
    assert mismatch is not None, "the selector has not accepted the device"
    result = "is false" if mismatch.error is None else f"fails ({mismatch.error})"
    text = f"the selector `{' '.join(mismatch.part.split())}`{owner} {result}"
    return f"{text}: {first_few(dict.fromkeys(map(str, mismatch.reads)))}" if mismatch.reads else text


# ResourceClaims which exclude a Pod from all nodes: they are missing, or their DeviceClass is.


def cause_of_claim_gate(state: State, entity: Entity) -> RootCause | None:
    """Explain which Pod's missing ResourceClaim gates `entity`; None if no claim gates it."""
    if entity.gate is None or entity.gate.plugin != DynamicResources.name:
        return None
    for pod in state.pending_pods_of(entity):
        for obstacle in missing_claim_obstacles(state, pod):
            groups = (
                () if pod.group is None else state.forest.ancestor_chain(POD_GROUP.name, pod.group).groups
            )
            return RootCause(
                kind=CauseKind.RESOURCE_CLAIMS,
                path=tuple(each.subject for each in reversed(groups)) or (pod.subject,),
                clauses=(*obstacle.facts, *([] if entity.is_pod else [(pod.name, " needs that claim")])),
                objects=obstacle.objects,
                absent=obstacle.absent,
                pods=(pod.name,),
            )
    return None


def missing_claim_obstacles(state: State, pod: Pod) -> Iterator[ClaimObstacle]:
    claimant = claims_that_can_be_evaluated(state, pod)
    names = claimant.claim_names_by_entry()
    for entry in claimant.entries:
        if name := names.get(entry.name):
            if (claim := state.devices.claims.get(f"{pod.namespace}/{name}")) is None:
                yield _missing_object_obstacle("ResourceClaim", name, pod)
            elif claim.deleting:
                yield _obstacle_naming_claim(state, claim.key, "is being deleted")
        elif entry.name not in names and f"{pod.namespace}/{entry.template}" not in state.devices.templates:
            yield _missing_object_obstacle("ResourceClaimTemplate", entry.template or "", pod)


def _missing_object_obstacle(kind: str, name: str, pod: Pod) -> ClaimObstacle:
    text = f"{kind} {name} does not exist in namespace {pod.namespace}"
    return ClaimObstacle(text, absent=(Ref(kind, pod.namespace, name),))


def _unusable_claim_obstacles(state: State, pod: Pod) -> Iterator[ClaimObstacle]:
    yield from missing_claim_obstacles(state, pod)
    for name in filter(None, claims_that_can_be_evaluated(state, pod).claim_names_by_entry().values()):
        claim = state.devices.claims.get(f"{pod.namespace}/{name}")
        if claim is None or claim.allocation is not None:
            continue
        for request in (one for alternatives in claim.spec.requests for one in alternatives):
            if request.device_class not in state.devices.classes:
                absent = Ref("DeviceClass", "", request.device_class)
                needs = f"ResourceClaim {name} (request {request.name}) names that DeviceClass"
                subjects = (f"ResourceClaim/{claim.key}",)
                yield ClaimObstacle(
                    f"{absent.kind_and_name} does not exist", subjects, absent=(absent,), more=(needs,)
                )


def _obstacle_naming_claim(state: State, key: str, text: str) -> ClaimObstacle:
    """Return an obstacle whose text is the ResourceClaim's name, or a stand-in, followed by `text`."""
    if key not in state.devices.claims:
        return ClaimObstacle(f"the claim for its extended resources {text}")
    return ClaimObstacle(f"ResourceClaim {key.partition('/')[2]} {text}", (f"ResourceClaim/{key}",))
