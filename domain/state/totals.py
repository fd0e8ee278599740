"""The totals of a cluster at one moment: what its nodes have, what is in use, and what waits."""

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Final

import msgspec

from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.kube.resources import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from ganger.domain.objects import Pod, PodStage, SchedulingSpec
from ganger.domain.state.state import State

MAX_NOT_OFFERED: Final = 16
"""A Pod can request thousands of invented resources."""

_NOT_EXTENDED: Final = (PODS, EPHEMERAL_STORAGE, "storage")
_NOT_EXTENDED_PREFIXES: Final = ("hugepages-", "attachable-volumes-")


class ResourceTotals(msgspec.Struct, frozen=True, array_like=True):
    """Amounts of one resource, in base units: cpu in millicores, memory in bytes, others as counts."""

    allocatable: int = 0
    in_use: int = 0
    waiting: int = 0


class Totals(msgspec.Struct, frozen=True, array_like=True):
    """A cluster's totals: amounts by resource (cpu and memory first), and running and waiting counts.

    A gang runs if it has Pods on nodes, and waits if it has pending Pods; both can be true. `not_offered`
    sums the pending requests for some resources that no node offers yet, GPUs first. Those resource names are
    a tenant's own text, so other tenants must not see them.
    """

    resources: dict[str, ResourceTotals]
    gangs_running: int
    gangs_waiting: int
    pods_running: int
    pods_waiting: int
    not_offered: dict[str, int] = {}


def totals_of(state: State) -> Totals:
    """The totals of `state`, with all extended resources that a node has or a DeviceClass serves."""
    nodes = state.nodes.allocatable_and_used_totals()
    # Beside `ganger schedule`, the Pods of other schedulers are in no queue.
    foreign = [pod for pod in state.pods.values() if _waits_elsewhere(state, pod)] if state.schedules else []
    waiting, pods = _sum_pending_requests(state, foreign)
    gangs = {name for name, entity in state.queue.entities.items() if not entity.is_pod}
    offered = {*nodes, *filter(state.devices.class_for_extended_resource, waiting)}
    names = sorted(filter(is_extended_resource, offered))
    others = sorted(filter(is_extended_resource, waiting.keys() - offered), key=gpus_first_key)
    return Totals(
        resources={
            name: ResourceTotals(*nodes.get(name, (0, 0)), waiting.get(name, 0))
            for name in (CPU, MEMORY, *names)
        },
        gangs_running=_count_running_gangs(state),
        gangs_waiting=len(gangs.union(state.entity_name(pod) for pod in foreign if pod.group)),
        pods_running=sum(state.bound_priorities.values()),
        pods_waiting=pods,
        not_offered={name: waiting[name] for name in others[:MAX_NOT_OFFERED]},
    )


def is_extended_resource(resource: str) -> bool:
    """Whether `resource` is one that devices offer, such as `nvidia.com/gpu`."""
    return resource not in (CPU, MEMORY, *_NOT_EXTENDED) and not resource.startswith(_NOT_EXTENDED_PREFIXES)


def _waits_elsewhere(state: State, pod: Pod) -> bool:
    return pod.node is None and not pod.terminal and state.stage_of(pod) is PodStage.FOREIGN


def _sum_pending_requests(state: State, foreign: Iterable[Pod]) -> tuple[dict[str, int], int]:
    """Return the summed requests of all pending Pods, by resource, and the number of these Pods.

    `foreign` are the pending Pods of other schedulers, which are not in the queue.
    """
    requested: dict[str, int] = {}
    pods = 0
    waiting = (pod.spec for entity in state.queue.entities.values() for pod in state.pending_pods_of(entity))
    for spec, count in _count_consecutive_specs(chain(waiting, (pod.spec for pod in foreign))):
        pods += count
        for resource, amount in spec.shape.requests:
            requested[resource] = requested.get(resource, 0) + count * int(amount)
    return requested, pods


def _count_consecutive_specs(specs: Iterator[SchedulingSpec]) -> Iterator[tuple[SchedulingSpec, int]]:
    """Yield (spec, count) for each run of identical Pod specs. The Pods of a gang share one spec."""
    last, count = None, 0
    for spec in specs:
        if spec is last:
            count += 1
            continue
        if last is not None:
            yield last, count
        last, count = spec, 1
    if last is not None:
        yield last, count


def _count_running_gangs(state: State) -> int:
    """Count the groups that have Pods on nodes. A tree counts once."""
    running = [group for group, members in state.members.items() if members.bound]
    if state.forest.is_flat:
        return len(running)
    return len(set(map(state.forest.root_entity_name, running)))
