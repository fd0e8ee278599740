"""Each node with its state, and how many of its GPU cards are in use, free or failed."""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.node_facts import NodeFacts, is_node_ready
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.resources import PODS, parse_amounts
from ganger.domain.kube.taints import CORDON_KEY, PREFER_NO_SCHEDULE
from ganger.domain.state.state import State
from ganger.interpreting.gpus.cards import Gpus, node_cards
from ganger.why.case.case import Case
from ganger.why.case.job_gpus import gpu_counter_for, total_gpus_of_pods
from ganger.worker.cluster_view import ClusterView

NOT_READY, CORDONED, TAINTED, OPEN = STATES = ("NotReady", "cordoned", "tainted", "open")
"""Why a node refuses Pods, the gravest reason first."""

_CLOSED: Final = (NOT_READY, CORDONED)


class NodeUse(NamedTuple):
    """A node's state and GPU use. `gpus` is allocatable; `failed` is capacity minus allocatable.

    `left` is the unrequested amount of each resource, in base units.
    """

    name: str
    state: str
    model: str
    gpus: Gpus
    used: Gpus
    failed: Gpus
    pods: int
    left: Mapping[str, int]

    @property
    def idle_gpus(self) -> Gpus:
        """The unused GPUs; never negative, although a Pod can go on using a failed GPU."""
        return max(self.gpus - self.used, 0)

    @property
    def free_gpus(self) -> Gpus:
        """The idle GPUs that a Pod can get, if it tolerates the node's taints."""
        return 0 if self.state in _CLOSED else self.idle_gpus


def gpu_use_of_nodes(cluster: ClusterView, state: State, now: int) -> list[NodeUse]:
    """Return each node's GPU use, sorted by name. Scans all Pods, so call it without the cluster's lock."""
    on_node = defaultdict(list, state.bound_pods_by_node())
    records, counts, uses = state.node_records, gpu_counter_for(state), []
    manifests = cluster.manifests_at([each.manifest for each in records.values()])
    for name in sorted(records):
        facts, used, cards = state.nodes.facts(name), state.nodes.used(name), counts.of_node(name)
        status = manifests[records[name].manifest].get("status") or {}
        conditions = status.get("conditions") if state.observed else None  # a simulated kubelet never fails
        uses.append(
            NodeUse(
                name=name,
                state=_node_availability_label(facts, conditions or []),
                model=cards.model,
                gpus=cards.total,
                used=total_gpus_of_pods(Case(cluster, state, now, Ref(NODE.name, "", name)), on_node[name]),
                failed=max(_gpus_in_capacity(state, facts, status) - cards.total, 0),
                pods=used[PODS],
                left={each: int(has) - used.get(each, 0) for each, has in facts.allocatable.items()},
            )
        )
    return uses


def _node_availability_label(facts: NodeFacts, conditions: list[Mapping[str, Any]]) -> str:
    refusing = {taint.key for taint in facts.taints if taint.effect != PREFER_NO_SCHEDULE}
    if not is_node_ready(conditions, facts.taints):
        return NOT_READY
    if facts.unschedulable or CORDON_KEY in refusing:
        return CORDONED
    return TAINTED if refusing else OPEN


def _gpus_in_capacity(state: State, facts: NodeFacts, status: Mapping[str, Any]) -> Gpus:
    """Count the GPUs in `status.capacity`, which unlike allocatable includes unhealthy devices."""
    return node_cards(facts.labels, parse_amounts(status.get("capacity") or {}), state.gpu_resources).total
