"""Names the nominated Pods that keep a refused Pod out of a topology domain, under the policy `gpu`."""

from collections.abc import Sequence

from ganger.domain.events import ShapeFinding
from ganger.domain.kube.phrase import Phrase, Ref, RefList
from ganger.domain.kube.wording import by_count, compress_names, first_few
from ganger.domain.nodes.plugins.registry import TOPOLOGY_FILTERS
from ganger.domain.nodes.topology_counts import TopologyCounts
from ganger.domain.objects import Pod
from ganger.domain.scheduling.nominated_nodes import blocking_preemptors, node_usage_for
from ganger.domain.scheduling.nominee_rules import nominees_with_rules
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.state.state import State


def nominees_in_the_way(state: State, finding: ShapeFinding) -> list[Pod]:
    """Return the nominated Pods that a rule between Pods sets against the refused Pods, sorted by key."""
    by_rules = {each.name for each in TOPOLOGY_FILTERS} & {reason.filter for reason in finding.nodes}
    pod = next((state.pods[key] for key in finding.pods if key in state.pods), None)
    if not (state.policy and state.nominated and by_rules and pod and (entity := state.entity_of(pod))):
        return []
    own = list(state.pending_pods_of(entity))
    ((_, shape),) = pods_with_shapes(state, [pod])
    if shape.peer is None:
        return []
    usage = node_usage_for(state, own)
    counts = TopologyCounts(usage.columns, usage.pods_on_nodes, shape, usage.profile)
    nominees = list(blocking_preemptors(state, entity.priority, own))
    found = [
        nominee
        for nominee, peer in nominees_with_rules(state, nominees, own)
        if counts.count_nominated_pod(peer, usage.columns.row[str(nominee.nominated)])
    ]
    return sorted(found, key=lambda each: each.key)


def describe_nominees_in_the_way(pods: Sequence[Pod]) -> Phrase:
    where = first_few(compress_names(sorted({str(pod.nominated) for pod in pods})))
    verbs = by_count(len(pods), "is nominated to {}, and counts", "are nominated to {}, and count")
    return (
        RefList(tuple(Ref.parse(pod.subject) for pod in pods)),
        f" {verbs.format(where)} there for anti-affinity and spread constraints",
    )
