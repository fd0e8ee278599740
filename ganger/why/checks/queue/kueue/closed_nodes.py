"""The tainted or cordoned nodes for lack of which Kueue finds no topology domain, and how to reopen them."""

from itertools import product

from msgspec.structs import replace

from ganger.counterfactuals.cordons import is_tolerated_after_repair, repair_and_uncordon_remedy
from ganger.domain.kube.phrase import Phrase
from ganger.explaining.bad_conditions import bad_conditions_by_node
from ganger.explaining.misfits.closed_nodes import describe_closed_nodes, domains_needing_closed_nodes
from ganger.interpreting.findings.finding import Remedy
from ganger.interpreting.quota.objects import KueuePodSet
from ganger.why.case.edit_commands import kubectl_commands_for
from ganger.why.case.kueue.queued_workload import QueuedWorkload


def closed_node_clauses_and_remedy(
    queued: QueuedWorkload, pods: KueuePodSet, flavor: str
) -> tuple[list[Phrase], list[Remedy]]:
    """Describe the tainted or cordoned nodes of one domain, preferring a domain that a remedy reopens."""
    tolerations = (*pods.tolerations, *queued.objects.flavors[flavor].tolerations)
    domains = domains_needing_closed_nodes(
        queued.topology_room.room_by_node(queued.workload, pods, flavor), pods.count
    )
    closed = (each.node for domain in domains for each in domain.nodes)
    usable = {node.name for node in closed if is_tolerated_after_repair(node, tolerations)}
    faulty = bad_conditions_by_node(queued.case.state, queued.case.manifests_at, sorted(usable))
    for allowed, domain in product((usable.difference(faulty), usable), domains):
        if nodes := domain.fewest_nodes_to_open(allowed):
            remedy = repair_and_uncordon_remedy(nodes)
            remedy = replace(remedy, commands=kubectl_commands_for(queued.case, remedy.edits))
            return describe_closed_nodes(domain, pods.required_topology, tolerations), [remedy]
    return describe_closed_nodes(domains[0], pods.required_topology, tolerations) if domains else [], []
