"""Names the taints, labels and Pods that keep a Pod off nodes. Kubernetes' text has only the kind of rule.

Each filter plugin has its own sentences.
"""

from collections.abc import Iterator

from ganger.domain.explaining.devices.obstacles import device_obstacles
from ganger.domain.explaining.explanation import Explanation
from ganger.domain.explaining.volumes.obstacles import volume_obstacles
from ganger.domain.findings.phrase import Phrase, Private, Ref
from ganger.domain.kube.kinds import VOLUME_ATTACHMENT
from ganger.domain.kube.node_selectors import selector_text
from ganger.domain.kube.wording import HIDDEN, named
from ganger.domain.log.events import ShapeFinding
from ganger.domain.nodes.plugins.inter_pod_affinity import InterPodAffinity, repelling
from ganger.domain.nodes.plugins.plugin import ClusterFacts, PodOnNode
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.scheduling.pod_rules import shaped
from ganger.domain.state.state import State


def obstacles(state: State, found: ShapeFinding) -> tuple[str, ...]:
    """A sentence for each rule that ruled out nodes for Pods of one shape, with the current rules and
    nodes."""
    filters = dict.fromkeys(reason.filter for reason in found.nodes)
    of_filters = (sentence for name in filters for sentence in of_filter(state, found, name))
    of_claims = (*volume_obstacles(state, found), *device_obstacles(state, found))
    return (*of_filters, *(each.text for each in of_claims))


def of_filter(state: State, found: ShapeFinding, name: str) -> tuple[str, ...]:
    """The sentences of the filter `name`; none if its reasons are complete, as those for resources."""
    plugin = filter_named(name)
    pod = next((state.pods[key] for key in found.pods if key in state.pods), None)
    if plugin is None or pod is None:
        return ()
    ((_, shape),) = shaped(state, [pod])
    return tuple(plugin.explain(shape, _cluster_facts(state)))


def private_clauses(state: State, told: Explanation) -> Iterator[Phrase]:
    """The details of a cause that not every reader may see, and that its texts therefore lack."""
    if told.cause is None:
        return
    refs = map(Ref.of, told.cause.objects)
    if left := [ref for ref in refs if ref.kind == VOLUME_ATTACHMENT.name]:
        yield ("not in use: VolumeAttachment ", Private(left[0], named(ref.name for ref in left), HIDDEN))
    for refused in told.shapes:
        pod = state.pods.get(f"{told.object.namespace}/{refused.pods[0]}")
        if pod is None or all(reason.filter != InterPodAffinity.name for reason in refused.nodes):
            continue
        ((_, shape),) = shaped(state, [pod])
        found = None if shape.peer is None else repelling(shape.peer, _cluster_facts(state))
        if found is not None and (other := Ref.of(f"Pod/{found[0].pod}")).namespace != pod.namespace:
            selected = Private(other, f"Pods with {selector_text(found[1].selector)}", "this Pod")
            yield ("the anti-affinity of ", other, " selects ", selected)
            return


def _cluster_facts(state: State) -> ClusterFacts:
    nodes = [state.nodes.facts(name) for name in sorted(state.node_records)]
    return ClusterFacts(nodes, _pods_with_rules(state), state.nodes.pods_on_nodes.namespaces)


def _pods_with_rules(state: State) -> Iterator[PodOnNode]:
    for pod in state.pods.values():
        peer = pod.spec.shape.peer
        if pod.node is not None and not pod.terminal and peer is not None and peer.terms is not None:
            yield PodOnNode(str(pod.key), pod.node, peer)
