"""Names the taints, labels and Pods that exclude nodes. Kubernetes' text has only the kind of rule.

Each filter plugin has its own sentences.
"""

from collections.abc import Iterator

from ganger.domain.findings.phrase import Phrase, phrase
from ganger.domain.log.events import ShapeFinding
from ganger.domain.nodes.plugins.plugin import ClusterFacts, PodOnNode
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.state.state import State
from ganger.why.explaining.misfits.devices import device_obstacles
from ganger.why.explaining.misfits.volumes import volume_obstacles


def describe_obstacles(state: State, shape: ShapeFinding, now: int) -> tuple[Phrase, ...]:
    """Return a sentence for each filter, volume or device that now rules out nodes for the refused Pods."""
    filters = dict.fromkeys(reason.filter for reason in shape.nodes)
    of_filters = (sentence for name in filters for sentence in explain_filter_refusal(state, shape, name))
    of_claims = (*volume_obstacles(state, shape, now), *device_obstacles(state, shape, now))
    return (*of_filters, *(phrase(each.text) for each in of_claims))


def explain_filter_refusal(state: State, finding: ShapeFinding, name: str) -> tuple[Phrase, ...]:
    """Return sentences on why the named filter plugin rejects nodes; empty if it has no details to add."""
    plugin = filter_named(name)
    pod = next((state.pods[key] for key in finding.pods if key in state.pods), None)
    if plugin is None or pod is None:
        return ()
    ((_, shape),) = pods_with_shapes(state, [pod])
    return tuple(map(phrase, plugin.explain(shape, _nodes_and_affinity_pods(state))))


def _nodes_and_affinity_pods(state: State) -> ClusterFacts:
    nodes = [state.nodes.facts(name) for name in sorted(state.node_records)]
    return ClusterFacts(nodes, _bound_pods_with_affinity(state), state.nodes.pods_on_nodes.namespaces)


def _bound_pods_with_affinity(state: State) -> Iterator[PodOnNode]:
    for pod in state.pods.values():
        peer = pod.spec.shape.peer
        if pod.node is not None and not pod.terminal and peer is not None and peer.terms is not None:
            yield PodOnNode(str(pod.key), pod.node, peer)
