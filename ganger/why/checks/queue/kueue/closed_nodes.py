"""The tainted or cordoned nodes for lack of which Kueue finds no topology domain, and how to reopen them."""

from msgspec.structs import replace

from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Phrase
from ganger.domain.quota.objects import KueuePodSet
from ganger.why.case.edit_commands import kubectl_commands_for
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.counterfactuals.cordons import can_reopen, reopen_nodes_remedy
from ganger.why.explaining.misfits.closed_nodes import closed_domains, closed_node_clauses


def explain_closed_nodes(
    queued: QueuedWorkload, pods: KueuePodSet, flavor: str
) -> tuple[list[Phrase], list[Remedy]]:
    """The clauses and the remedy for one domain. A domain with a remedy is preferred."""
    tolerations = (*pods.tolerations, *queued.objects.flavors[flavor].tolerations)
    domains = closed_domains(queued.room.room_by_node(queued.workload, pods, flavor), pods.count)
    for domain in domains:
        if nodes := domain.fewest_nodes_to_open(lambda node: can_reopen(node, tolerations)):
            remedy = reopen_nodes_remedy(nodes)
            remedy = replace(remedy, commands=kubectl_commands_for(queued.case, remedy.edits))
            return closed_node_clauses(domain, pods.required_topology, tolerations), [remedy]
    return closed_node_clauses(domains[0], pods.required_topology, tolerations) if domains else [], []
