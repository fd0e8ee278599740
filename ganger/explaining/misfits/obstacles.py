"""Names the taints, labels and Pods that exclude nodes. Kubernetes' text has only the kind of rule.

Each filter plugin has its own sentences.
"""

from collections.abc import Iterator

from ganger.domain.events import ShapeFinding
from ganger.domain.kube.phrase import Phrase, phrase
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.plugins.plugin import ClusterFacts, PodOnNode
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.objects import Pod
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.state.pod_ends import ends_by_itself
from ganger.domain.state.state import State
from ganger.explaining.misfits.devices import device_obstacles
from ganger.explaining.misfits.volumes import volume_obstacles


def describe_obstacles(state: State, shape: ShapeFinding, now: int) -> tuple[Phrase, ...]:
    """Return a sentence for each filter, volume or device that now rules out nodes for the refused Pods."""
    filters = dict.fromkeys(reason.filter for reason in shape.nodes)
    of_filters = (sentence for name in filters for sentence in explain_filter_refusal(state, shape, name))
    of_claims = (*volume_obstacles(state, shape, now), *device_obstacles(state, shape, now))
    return (*of_filters, *(fact for each in of_claims for fact in each.facts))


def explain_filter_refusal(state: State, finding: ShapeFinding, name: str) -> tuple[Phrase, ...]:
    """Return sentences on why the named filter plugin rejects nodes; empty if it has no details to add."""
    plugin = filter_named(name)
    pod = next((state.pods[key] for key in finding.pods if key in state.pods), None)
    if plugin is None or pod is None:
        return ()
    ((_, shape),) = pods_with_shapes(state, [pod])
    return tuple(map(phrase, plugin.explain(shape, _nodes_and_affinity_pods(state, shape))))


def _nodes_and_affinity_pods(state: State, shape: PodShape) -> ClusterFacts:
    nodes = [state.nodes.facts(name) for name in sorted(state.node_records)]
    return ClusterFacts(nodes, _bound_pods_with_affinity(state, shape), state.nodes.pods_on_nodes.namespaces)


def _bound_pods_with_affinity(state: State, shape: PodShape) -> Iterator[PodOnNode]:
    """Yield first the Pods on nodes that `shape` could use, and of these first the Pods that never end."""

    def rank(pod: Pod) -> tuple[bool, bool]:
        is_usable = (node := str(pod.node)) in state.nodes and fits_if_empty(state.nodes.facts(node), shape)
        return not is_usable, ends_by_itself(state, pod)

    for pod in sorted((pod for pod in state.bound_pods() if pod.spec.peer.terms), key=rank):
        yield PodOnNode(str(pod.key), str(pod.node), pod.spec.peer)
