"""Chooses the capacity that one gang would hold, and turns a logged hold into reservations on nodes.

`holds.py` decides whether a gang holds. This module only finds where: on the nodes that are expected to have
room first, if no new Pod starts there. The choice is for the gang's minimum, and is whole or empty
(`NO_ROOM`). It leaves out the capacity for lost Pods that the caller passes as `kept`. Its end is the time at
which the last Pod in its way is expected to end, or `HAS_ROOM` if no Pod is in its way.

For example, three nodes of 8 GPUs each have one job of 1 GPU. These jobs have run for 30, 20 and 10 minutes.
A gang needs two whole nodes. A job is expected to run as long again as it has run, so the choice is the two
nodes with the younger jobs. It ends in 20 minutes.

A hold that moved with every new estimate would drain no node. So `capacity_free_soonest` can be limited to
the held nodes and to capacity that is free now.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import copy
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.devices.device_objects import DeviceUsage
from ganger.domain.events import HeldRoom
from ganger.domain.kube.resources import GPU_DEVICES
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.claims.claim_cycle import PodRefused
from ganger.domain.nodes.plugins.claims.dynamic_resources import DeviceCycle, DynamicResources
from ganger.domain.nodes.topology_counts import relevant_topology_counts
from ganger.domain.objects import PREEMPT_LOWER, Group, Pod
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.gpu import avoided_nodes
from ganger.domain.scheduling.gpu.contested_nodes import nodes_fitting_if_empty
from ganger.domain.scheduling.gpu.draining import (
    WantedPods,
    soonest_reservations_and_end,
    soonest_tree_placement,
    with_plain_gpu_request,
)
from ganger.domain.scheduling.gpu.expected_ends import HAS_ROOM, NEVER, EndingPod, Forecast
from ganger.domain.scheduling.gpu.group_preparation import prepare_group_for_attempt
from ganger.domain.scheduling.gpu.reservation import NodeReservation, apply_reservations
from ganger.domain.scheduling.group_to_try import GroupToTry, build_group_to_try, pods_to_try
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.pod_rules import inter_pod_rules_apply, pods_with_shapes
from ganger.domain.state.gpu.minimum import lacks_members
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import claims_that_can_be_evaluated


class HoldChoice(NamedTuple):
    """The capacity to hold. `room` is sorted by node, and is expected to be free at `end_us`."""

    room: tuple[HeldRoom, ...]
    end_us: int


NO_ROOM: Final = HoldChoice((), NEVER)


class HoldCandidate:
    """Finds the nodes that one unschedulable gang could hold, apart from the capacity kept for lost Pods.

    `eligible` marks the nodes that could take one of its Pods if they were empty. `contested` marks those on
    which it competes with other holders: if it has GPU Pods, only their nodes. Devices on nodes with device
    errors are never held. A node that refused the gang is held only if the gang needs it and the refusal has
    expired.
    """

    def __init__(self, forecast: Forecast, entity: Entity, kept: Sequence[NodeReservation] = ()) -> None:
        state = forecast.state
        self._forecast, self._entity, self._kept = forecast, entity, kept
        self._choices: dict[tuple[HeldRoom, ...] | None, HoldChoice] = {}
        self._pods = pods_to_try(state, entity) if len(state.nodes) else []
        self._members = _members_with_plain_gpus(state, self._pods)
        self._shapes = {shape for _, shape in self._members}
        usage = state.nodes.usage_for_cycle(state.profile_for(self._pods))
        self._config = state.config if self._has_stable_shapes() else None
        self._wrong_gpus = _nodes_with_unsuitable_gpus(state, usage, self._pods)
        self.eligible: Mask = np.zeros(len(usage), dtype=np.bool_)
        with_gpus = self.eligible.copy()
        for shape in {shape.without_claims for shape in self._shapes}:
            mask = nodes_fitting_if_empty(usage, shape)
            mask = mask & ~self._wrong_gpus if shape.requested(GPU_DEVICES) else mask
            self.eligible |= mask
            with_gpus |= mask & bool(usage.request_vector(shape).gpus)
        self.contested = with_gpus if with_gpus.any() else self.eligible
        self._closed = avoided_nodes.nodes_closed_by_device_errors(state, entity.namespace, forecast.now)
        refusals = avoided_nodes.node_refusals_of_job(state, entity)
        self._avoided = [each.node for each in refusals]
        # The gang cannot do without the nodes that have refused it, so only current refusals count.
        if refusals and not self._choose_capacity_to_hold(None).room:
            self._avoided = [each.node for each in refusals if forecast.now < each.until_us]

    def copy_with_new_forecast(
        self, forecast: Forecast, kept: Sequence[NodeReservation]
    ) -> HoldCandidate | None:
        """Return a copy that uses a new forecast; None if the gang's Pod shapes may have changed."""
        if self._config is not forecast.state.config or not self._has_stable_shapes():
            return None
        other = copy(self)
        other._forecast, other._kept, other._choices = forecast, kept, {}
        return other

    def _has_stable_shapes(self) -> bool:
        state = self._forecast.state
        if state.gpu.setbacks.has_refusing_nodes:
            return False
        return not (state.has_claims(self._pods) or inter_pod_rules_apply(state, self._pods))

    def capacity_free_soonest(self, held: tuple[HeldRoom, ...] | None = None) -> HoldChoice:
        """Return the capacity for the gang that is expected to be free first.

        If the current hold is passed as `held`, capacity outside it counts only if it is free now.
        """
        if held not in self._choices:
            nodes = None if held is None else Counter(each.node for each in held for _ in range(each.pods))
            self._choices[held] = self._choose_capacity_to_hold(nodes)
        return self._choices[held]

    def _choose_capacity_to_hold(self, held: Mapping[str, int] | None) -> HoldChoice:
        forecast, entity, pods, state = self._forecast, self._entity, self._pods, self._forecast.state
        if not self.eligible.any():
            return NO_ROOM
        if not entity.is_pod and lacks_members(state, state.tree_of(entity).group):
            return NO_ROOM
        # 1. Leave out nominated and kept capacity, avoided nodes, and GPUs that do not match the claims.
        usage = usage_with_nominated(state, entity.priority, pods)
        apply_reservations(usage, self._kept)
        avoided_nodes.exclude_nodes(usage, self._avoided)
        avoided_nodes.exclude_node_devices(usage, self._closed)
        avoided_nodes.exclude_dra_gpus(usage, map(usage.names.__getitem__, np.flatnonzero(self._wrong_gpus)))
        root = _group_tree_at_minimum(state, entity, self._members)
        plain, key = {replace(shape, peer=None) for shape in self._shapes}, root.group.topology_key
        is_pinned = key and root.running
        is_plain = root.is_leaf and len(plain) == 1 and not root.leader_subgroups and not is_pinned
        # 2. Where resources alone decide, count the Pods that fit on each node. That is far faster.
        if is_plain and not any(
            s.claimant or s.host_ports or relevant_topology_counts(usage, s) for s in self._shapes
        ):
            domains = None if key is None else usage.columns.domains(key)
            rows = None if domains is None else map(domains.rows_of, range(len(domains)))
            wanted = WantedPods(entity.name, plain.pop(), root.group.min_count - root.bound, entity.timestamp)
            shares, end = soonest_reservations_and_end(forecast, usage, wanted, rows, held)
            counts, like = sorted((each.node, each.pods) for each in shares), min(pod.key for pod in pods)
            return HoldChoice(tuple(HeldRoom(node=node, pod=like, pods=count) for node, count in counts), end)
        # 3. Otherwise, try the gang with the filters, without the Pods that are expected to end first.
        if usage.claims is not None and any(_pod_claims_dra_gpus(state, pod) for pod in pods):
            usage.claims.disable_plugin(DynamicResources.name)
        rules = inter_pod_rules_apply(state, pods)
        among = usage.names if rules else [usage.names[row] for row in np.flatnonzero(self.eligible)]
        among = among if held is None else sorted(held)
        greedy_tree = _tree_with_greedy_children(state, entity, root, self._members)
        if greedy_tree is not None and held is not None:
            # The held nodes have room only for the minimum, so the greedy tree is judged on all nodes.
            if not self.capacity_free_soonest().room:
                return NO_ROOM
            greedy_tree = None
        placed, end = soonest_tree_placement(
            forecast, usage, entity.name, root, among, rules=rules, greedy_tree=greedy_tree
        )
        # 4. Count the placed Pods by node and shape. The log names a shape by the first Pod that has it.
        first = {state.shape_of(pod): pod.key for pod in sorted(pods, key=lambda pod: pod.key, reverse=True)}
        # The stand-in for a follower has the key of its leader, and a number.
        places = Counter(
            (node, first[state.shape_of(pod)], False)
            if pod.key in state.pods
            else (node, pod.key.partition("+")[0], True)
            for pod, _, node in placed
        )
        room = (
            HeldRoom(node=n, pod=pod, followers=f, pods=count)
            for (n, pod, f), count in sorted(places.items())
        )
        return HoldChoice(tuple(room), end)

    def is_current_hold_as_good(self, held: Sequence[HeldRoom], choice: HoldChoice) -> bool:
        """Whether the `held` capacity serves as well as `choice`. If so, the hold does not move."""
        forecast, name, rows = (
            self._forecast,
            self._entity.name,
            self._forecast.state.nodes.current_columns().row,
        )
        return (
            _count_held_pods(held) == _count_held_pods(choice.room)
            and all(each.node in rows and self.eligible[rows[each.node]] for each in held)
            and all(
                each.node not in (*self._avoided, *self._closed) for each in held if each not in choice.room
            )
            and forecast.will_have_room(name, hold_reservations(forecast.state, held))
            and expected_free_time(forecast, name, held) <= choice.end_us
        )


def fits_when_others_end(state: State, entity: Entity) -> bool:
    """Whether there are nodes that `entity` could hold if no other gang had a reservation."""
    known = state.cached(fits_when_others_end, state.position, dict[str, bool])
    if entity.name not in known:
        known[entity.name] = bool(
            HoldCandidate(Forecast(state, state.at, entity.name), entity).capacity_free_soonest().room
        )
    return known[entity.name]


def _count_held_pods(room: Iterable[HeldRoom]) -> Counter[tuple[str, bool]]:
    return Counter((each.pod, each.followers) for each in room for _ in range(each.pods))


def pods_blocking_hold(forecast: Forecast, gang: str, room: Iterable[HeldRoom]) -> list[EndingPod]:
    by_node = forecast.blockers_by_node(gang, hold_reservations(forecast.state, room))
    return [each for endings in by_node.values() for each in endings]


def expected_free_time(forecast: Forecast, gang: str, room: Iterable[HeldRoom]) -> int:
    ends = (each.expected_end(forecast.now) for each in pods_blocking_hold(forecast, gang, room))
    return max(ends, default=HAS_ROOM)


def hold_reservations(state: State, room: Iterable[HeldRoom]) -> Iterator[NodeReservation]:
    """The reservations on nodes for a logged hold. Nodes and Pods that no longer exist are left out."""
    for each in room:
        if (pod := state.pods.get(each.pod)) is not None and each.node in state.nodes:
            group = state.groups.get(pod.group or "") if each.followers else None
            followers = None if group is None else group.followers_of(pod)
            shape = followers.spec.shape if followers and followers.spec else state.shape_of(pod)
            yield NodeReservation(
                each.node, shape if shape.peer is None else replace(shape, peer=None), each.pods
            )


def _pod_claims_dra_gpus(state: State, pod: Pod) -> bool:
    return GPU_DEVICES in state.shape_of(pod).from_devices and bool(state.nodes.gpu_devices)


def _members_with_plain_gpus(state: State, pods: Sequence[Pod]) -> list[Member]:
    """Pair each Pod with its shape, counting DRA GPUs as ordinary requests. Volume claims still apply."""
    return [
        (
            pod,
            with_plain_gpu_request(state, shape if pod.spec.volumes else shape.without_claims)
            if shape.claimant and _pod_claims_dra_gpus(state, pod)
            else shape,
        )
        for pod, shape in pods_with_shapes(state, pods)
    ]


def _group_tree_at_minimum(state: State, entity: Entity, members: Sequence[Member]) -> GroupToTry:
    """Return a job's group tree, limited to the Pods it needs to start. A single Pod is a gang of one."""
    if not entity.is_pod:
        return (
            build_group_to_try(state, state.tree_of(entity), members, prepare_group_for_attempt)
            .limited_to_minimum()
            ._replace(prefers=None)
        )
    alone = Group(entity.key, entity.uid, "gang", 1, entity.priority, PREEMPT_LOWER, None, None, 0, 0, 0, 0)
    return GroupToTry(alone, members=tuple(members))


def _tree_with_greedy_children(
    state: State, entity: Entity, minimal: GroupToTry, members: Sequence[Member]
) -> GroupToTry | None:
    """Return the tree with all its Pods, if a child may take the room of its siblings; otherwise None."""
    if minimal.is_leaf or state.config.siblings == "lean":
        return None
    return build_group_to_try(state, state.tree_of(entity), members, prepare_group_for_attempt)


def _nodes_with_unsuitable_gpus(state: State, usage: NodeUsage, pods: Iterable[Pod]) -> Mask:
    """The nodes whose GPU devices would serve none of the claiming `pods`, even if all were free.

    A hold only counts devices, and their number does not show whether they suit a claim.
    """
    claiming = [pod for pod in pods if GPU_DEVICES in state.shape_of(pod).from_devices]
    wrong = usage.columns.mask_of_names(state.nodes.gpu_devices if claiming else ())
    objects = copy(state.devices)
    objects.usage = DeviceUsage()
    cycle = DeviceCycle(objects)
    claimants = [claims_that_can_be_evaluated(state, pod) for pod in claiming]
    try:
        demands = dict.fromkeys(cycle.pre_filter(each) for each in claimants if each.refusal is None)
    except PodRefused:
        return wrong
    for demand in demands:
        for row in np.flatnonzero(wrong).tolist():
            answer = None if demand is None else cycle.filter(demand, usage.columns.facts[row])
            wrong[row] = answer is not None and bool(answer.reasons or answer.error)
    return wrong


# What is true of the hold of any gang in a class of demands, so that a review need not look at each gang.


def are_hold_bounds_valid(state: State) -> bool:
    """Whether `HoldBounds` can be trusted: not with DRA devices or third-party plugins, which it ignores."""
    return not (state.devices.classes or state.gpu_claims.pods or state.config.added_plugins)


class HoldBounds:
    """Optimistic bounds on where and how soon any gang that requests at least `least` could get room.

    The capacity in `kept` is reserved for lost Pods, and counts as used.
    """

    def __init__(self, state: State, now: int, least: MinimumDemand, kept: Sequence[NodeReservation]) -> None:
        self._state, self._now, self._least = state, now, least
        self._usage = state.nodes.usage_for_cycle(state.profile_of(least.scheduler))
        apply_reservations(self._usage, kept)

    @cached_property
    def eligible_nodes(self) -> Mask:
        """Return a mask of the nodes that, if empty, could take a Pod of the minimal demand."""
        masks = [nodes_fitting_if_empty(self._usage, shape) for shape, _ in self._least.counts]
        return np.asarray(np.any(masks, axis=0), dtype=np.bool_)

    @cached_property
    def earliest_free_time(self) -> int:
        """Return a lower bound on when the minimal demand has room, checking each Pod shape separately."""
        least, usage, end = self._least, self._usage, HAS_ROOM
        if not usage.profile.checks_resources:
            return end
        forecast = Forecast(self._state, self._now, priority=least.priority)
        domains = None if least.topology_key is None else usage.columns.domains(least.topology_key)
        # The gang can start without `spare` Pods. At best, all of these have the shape that is checked.
        spare = sum(count for _, count in least.counts) - least.needed
        for shape, count in least.counts:
            if count > spare:
                wanted = WantedPods("", replace(shape, host_ports=()), count - spare, self._now)
                rows = None if domains is None else map(domains.rows_of, range(len(domains)))
                end = max(end, soonest_reservations_and_end(forecast, usage, wanted, rows)[1])
        return end
