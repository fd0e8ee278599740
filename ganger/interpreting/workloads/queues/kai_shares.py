"""The fair shares of KAI's Queues in a State. Source: KAI 0.17, plugin `proportion`, `getNodeResources`."""

from collections import Counter
from typing import Final

from ganger.domain.state.state import State
from ganger.interpreting.quota.gang_queues import GangQueues, sum_by_resource
from ganger.interpreting.quota.kai import GPU, KaiShares, fair_shares
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.queues.kai import KAI_QUEUES, UNITS, to_queue_amounts
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_QUEUE
from ganger.interpreting.workloads.read_kinds.objects import is_kind_read
from ganger.interpreting.workloads.read_scope import lacks_other_namespaces

_NOT_READY: Final = frozenset(
    f"node.kubernetes.io/{each}"
    for each in "not-ready unreachable memory-pressure disk-pressure pid-pressure network-unavailable".split()
)
_OWN_PODS: Final = frozenset(("app", each) for each in ("kai-resource-reservation", "scaling-pod"))


def _compute_fair_shares(state: State, manifests_at: ManifestsAt) -> KaiShares:
    tree = KAI_QUEUES.read(state, manifests_at)
    if tree.cluster is None or lacks_other_namespaces(state) or not is_kind_read(state, KAI_QUEUE):
        return KaiShares.unknown({}, "some Nodes, Pods or Queues were not read")
    if len({each.pool for each in tree.queues.values()}) > 1:
        return KaiShares.unknown({}, "the Queues are in several node pools")
    if any(each.is_uncounted for each in tree.gangs.values()):
        return KaiShares.unknown({}, "ganger does not count gpu-memory, or claims that were not read")
    return fair_shares(tree, _shareable_capacity(state, tree))


def _shareable_capacity(state: State, tree: GangQueues) -> dict[str, int]:
    """Return the allocatable of the ready nodes, less the requests of other schedulers' Pods."""
    nodes = {
        node.name: node
        for node in map(state.nodes.facts, state.nodes.names())
        if not node.unschedulable and _NOT_READY.isdisjoint(each.key for each in node.taints)
    }
    total = Counter(
        to_queue_amounts(
            sum_by_resource({k: int(v) for k, v in n.allocatable.items()} for n in nodes.values())
        )
    )
    total[GPU] += UNITS[GPU] * sum(
        device.reach.node_name == name
        for name in (nodes if state.devices.classes else ())
        for pool in state.devices.pools.candidates_for_node(name)
        if "gpu" in pool.id[0].lower()
        for device in pool.devices
    )
    own = {key for gang in tree.gangs.values() for key, _ in gang.bound}
    others = Counter(
        pod.spec.shape.requests
        for key, pod in state.pods.items()
        if key not in own and pod.node in nodes and not pod.terminal and _OWN_PODS.isdisjoint(pod.labels)
    )
    for requests, number in others.items():
        total.subtract(to_queue_amounts({name: number * int(amount) for name, amount in requests}))
    return {name: max(total[name], 0) for name in UNITS}


fair_shares_in: Final = once_per_state(_compute_fair_shares)
