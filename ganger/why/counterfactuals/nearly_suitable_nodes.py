"""Make nearly suitable nodes suitable: uncordon some, and repair others."""

from collections.abc import Iterator, Sequence

from ganger.domain.describing.figures import CauseKind
from ganger.domain.errors import PluginError
from ganger.domain.findings.finding import Remedy
from ganger.domain.state.objects import Pod
from ganger.why.counterfactuals.changes import together
from ganger.why.counterfactuals.cordons import can_reopen, reopen_some, uncordon_some
from ganger.why.counterfactuals.search_context import SearchContext
from ganger.why.counterfactuals.trials import Prover
from ganger.why.explaining.misfits.nearly_suitable import NearNode, Suitability

_MOST_NODES = 16


def clear_nodes(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Make as few nearly suitable nodes suitable as are enough, those with the smallest change first."""
    nearest = {near.node: near for near in _nodes(context)[:_MOST_NODES]}
    proved = prover.fewest(list(nearest), lambda names: _clear(context, [nearest[name] for name in names]))
    if proved is not None:
        yield proved


def _nodes(context: SearchContext) -> list[NearNode]:
    """The nodes that one of the changes can make suitable for a waiting Pod, each once."""
    found: dict[str, NearNode] = {}
    first_of_shape = {pod.spec.shape: pod for pod in reversed(context.waiting)}
    try:
        for pod in first_of_shape.values():
            for near in Suitability(context.state, pod, context.state.at).near:
                if not near.pods and _can_clear(context, near, pod):
                    found.setdefault(near.node, near)
    except PluginError:
        return []
    return sorted(found.values(), key=lambda near: near.effort)


def _can_clear(context: SearchContext, near: NearNode, pod: Pod) -> bool:
    if near.kind is CauseKind.TAINTS:
        return can_reopen(context.state.nodes.facts(near.node), pod.spec.shape.tolerations)
    return near.kind is CauseKind.CORDONS


def _clear(context: SearchContext, nodes: Sequence[NearNode]) -> Remedy:
    """One change for all of `nodes`."""
    changes = []
    if cordoned := [near.node for near in nodes if near.kind is CauseKind.CORDONS]:
        changes.append(uncordon_some(cordoned))
    if tainted := [near.node for near in nodes if near.kind is CauseKind.TAINTS]:
        changes.append(reopen_some([context.state.nodes.facts(name) for name in tainted]))
    return together(*changes)
