"""Whether Pods fit on the nodes of a flavor with a Topology, in one domain if they require that.

Source: Kueue 0.17, topology-aware scheduling. It counts resources alone, on nodes that are ready and have the
labels of the flavor and of all levels. Taints and selectors count only if the last level is the node itself.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Final

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import selects_node
from ganger.domain.kube.resources import PODS
from ganger.domain.kube.taints import (
    NO_EXECUTE,
    NO_SCHEDULE,
    NOT_READY_TAINTS,
    untolerated_among,
)
from ganger.domain.nodes.pods_that_fit import NodeRoom, count_pods_that_fit
from ganger.domain.state.state import State
from ganger.interpreting.quota.answers import TopologyQuestion
from ganger.interpreting.quota.objects import KueuePodSet, KueueWorkload, ResourceFlavor
from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading

_HOSTNAME: Final = "kubernetes.io/hostname"

_Freed = dict[str, Counter[str]]
"""What nodes have free beyond what the State says, by node and resource. It can be negative."""


class TopologyRoom:
    """Counts how many Pods fit into the topology domains of a flavor, for Kueue's quota model."""

    def __init__(self, state: State) -> None:
        self._state, self._reading = state, kueue_reading(state)
        self._nodes: dict[str, list[NodeFacts]] = {}

    def fits(self, question: TopologyQuestion) -> bool:
        freed, workload = self._capacity_adjustments(question), question.workload
        return all(
            self._place_pod_set(
                pods, question.flavors[pods.name], question.counts.get(pods.name, pods.count), freed
            )
            for pods in workload.pod_sets
            if pods.name in question.flavors
        )

    def room_by_domain(self, workload: KueueWorkload, pods: KueuePodSet, flavor: str) -> dict[str, int]:
        """Count how many Pods of a PodSet fit now into each domain of its required topology level."""
        freed = self._capacity_adjustments(TopologyQuestion(workload=workload, flavors={}, counts={}))
        return {
            name: sum(nodes.values())
            for name, nodes in self._node_room_by_domain(pods, flavor, freed).items()
        }

    def room_by_domain_if_empty(self, pods: KueuePodSet, flavor: str) -> Counter[str]:
        """Count how many of `pods` fit into each domain if no other Pod runs there."""
        room: Counter[str] = Counter()
        for node, domain, is_open in self._selected_nodes(pods, flavor):
            room[domain] += _room_if_empty(node, pods) if is_open else 0
        return room

    def room_by_node(self, workload: KueueWorkload, pods: KueuePodSet, flavor: str) -> Iterator[NodeRoom]:
        """Yield how many Pods of a PodSet fit on each matching node, even an unready or tainted one."""
        freed = self._capacity_adjustments(TopologyQuestion(workload=workload, flavors={}, counts={}))
        for node, domain, is_open in self._selected_nodes(pods, flavor):
            yield NodeRoom(
                node, domain, self._room_on_node(node, pods, freed), _room_if_empty(node, pods), not is_open
            )

    def _capacity_adjustments(self, question: TopologyQuestion) -> _Freed:
        """Return corrections to each node's free resources for a what-if question about topology.

        Add what the Workloads assumed gone use. Subtract what Workloads with quota but no bound Pods will
        use.
        """
        members = self._state.members
        gone = {question.workload.key, *question.without, *(each.key for each in question.beside)}
        freed: _Freed = {}
        for key in self._workload_keys_with_bound_pods if question.emptied else gone:
            for pod in (self._state.pods[each] for each in (members[key].bound if key in members else ())):
                amounts = {name: int(amount) for name, amount in pod.spec.shape.requests}
                freed.setdefault(str(pod.node), Counter()).update({**amounts, PODS: 1})
        with_quota = (each for each in self._workloads_with_quota if each.key not in gone)
        for each in () if question.emptied else (*with_quota, *question.beside):
            has_pods = each.key not in gone and each.key in members and members[each.key].bound
            for pods, flavor, count in () if has_pods else self._reserved_pod_sets(each):
                self._place_pod_set(pods, flavor, count, freed)
        return freed

    @cached_property
    def _workloads_with_quota(self) -> list[KueueWorkload]:
        return [
            each
            for each in self._reading.objects.workloads.values()
            if each.reservation and not each.finished
        ]

    @cached_property
    def _workload_keys_with_bound_pods(self) -> list[str]:
        members = self._state.members
        return [key for key in self._reading.objects.workloads if key in members and members[key].bound]

    def _reserved_pod_sets(self, workload: KueueWorkload) -> Iterator[tuple[KueuePodSet, str, int]]:
        if (reservation := workload.reservation) is None:
            return
        flavors = self._reading.objects.flavors
        for pods in workload.pod_sets:
            chosen = sorted(set(reservation.flavors.get(pods.name, {}).values()))
            if name := next((each for each in chosen if each in flavors and flavors[each].topology), None):
                yield pods, name, min(pods.count, reservation.counts.get(pods.name, pods.count))

    def _place_pod_set(self, pods: KueuePodSet, flavor: str, count: int, freed: _Freed) -> bool:
        """Simulate packing Pods into the smallest domain that fits them all; False if there is none."""
        room = self._node_room_by_domain(pods, flavor, freed)
        enough = [(total, name) for name, nodes in room.items() if (total := sum(nodes.values())) >= count]
        if not enough:
            return count == 0
        for node, free in sorted(room[min(enough)[1]].items(), key=lambda each: (-each[1], each[0])):
            taken = min(free, count)
            count -= taken
            amounts = {name: amount * taken for name, amount in {**pods.requests, PODS: 1}.items()}
            freed.setdefault(node, Counter()).subtract(amounts)
        return True

    def _node_room_by_domain(
        self, pods: KueuePodSet, name: str, freed: _Freed
    ) -> Mapping[str, Mapping[str, int]]:
        """Count the Pods that fit on each node, by domain. With no required level, there is one domain."""
        room: dict[str, dict[str, int]] = {}
        for node, domain, is_open in self._selected_nodes(pods, name):
            if is_open:
                room.setdefault(domain, {})[node.name] = self._room_on_node(node, pods, freed)
        return room

    def _room_on_node(self, node: NodeFacts, pods: KueuePodSet, freed: _Freed) -> int:
        used, more = self._state.nodes.used(node.name), freed.get(node.name, Counter())
        return count_pods_that_fit(
            (int(node.allocatable.get(each, 0)) - used.get(each, 0) + more[each], amount)
            for each, amount in {**pods.requests, PODS: 1}.items()
        )

    def _selected_nodes(self, pods: KueuePodSet, name: str) -> Iterator[tuple[NodeFacts, str, bool]]:
        """Yield (node, domain, is ready and tolerated) for each node of a flavor that a PodSet selects."""
        flavor, level = self._reading.objects.flavors[name], pods.required_topology
        levels = self._reading.levels.get(flavor.topology or "", ())
        if level is not None and level not in levels:
            return
        if name not in self._nodes:
            self._nodes[name] = list(self._nodes_of_flavor(flavor, levels))
        by_node = levels[-1:] == (_HOSTNAME,)
        for node in self._nodes[name]:
            if not by_node or _matches_node_selector(node, pods):
                is_open = _is_node_ready(node) and (not by_node or _tolerates_node_taints(node, pods, flavor))
                yield node, node.labels[level] if level else "", is_open

    def _nodes_of_flavor(self, flavor: ResourceFlavor, levels: tuple[str, ...]) -> Iterator[NodeFacts]:
        for node in map(self._state.nodes.facts, self._state.nodes.names()):
            is_labelled = flavor.node_labels.items() <= node.labels.items()
            if is_labelled and all(each in node.labels for each in levels):
                yield node


def _room_if_empty(node: NodeFacts, pods: KueuePodSet) -> int:
    asked = {**pods.requests, PODS: 1}.items()
    return count_pods_that_fit((int(node.allocatable.get(each, 0)), amount) for each, amount in asked)


def _is_node_ready(node: NodeFacts) -> bool:
    return not node.unschedulable and not any(each.key in NOT_READY_TAINTS for each in node.taints)


def _tolerates_node_taints(node: NodeFacts, pods: KueuePodSet, flavor: ResourceFlavor) -> bool:
    tolerations = (*pods.tolerations, *flavor.tolerations)
    return not any(
        each.effect in (NO_SCHEDULE, NO_EXECUTE) for each in untolerated_among(node.taints, tolerations)
    )


def _matches_node_selector(node: NodeFacts, pods: KueuePodSet) -> bool:
    has_labels = pods.node_selector.items() <= node.labels.items()
    return has_labels and (not pods.affinity or selects_node(pods.affinity, node.name, node.labels))
