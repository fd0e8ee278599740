"""Says why a job needs more new nodes than the sum of its GPUs suggests.

The Pods are packed, largest first, with one new node less than the trial needed: by their GPUs alone, and
then by one more resource at a time. The first packing that fails gives the reason. If all succeed, the room
is there, and the reason is a rule of the Pods or the scheduler's way to place them.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np

from ganger.counterfactuals.rivals import needs_only_resources
from ganger.counterfactuals.search_context import SearchContext
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.eligibility import fits_if_empty, node_eligibility
from ganger.domain.nodes.node_columns import AmountArray, Mask, amount_array
from ganger.domain.nodes.pods_that_fit import count_pods_that_fit_per_node
from ganger.domain.scheduling.policies import policy_of
from ganger.explaining.topology_domains import domain_noun

_MAX_SHAPES: Final = 16


def explain_extra_nodes(
    context: SearchContext, node: NodeFacts, daemons: Counter[str], number: int
) -> Phrase:
    """Return the clause for the advice to add `number` nodes like `node`; empty if the GPUs need as many.

    `daemons` is what DaemonSets take of each new node.
    """
    shapes = Counter(pod.spec.shape for pod in context.pods_to_place)
    if len(shapes) > _MAX_SHAPES:
        return ()
    pods = {shape: count for shape, count in shapes.items() if fits_if_empty(node, shape)}
    gpus = [name for name in _requested_resources(pods) if is_gpu(name)]
    size = Counter({name: int(amount) for name, amount in node.allocatable.items()}) - daemons
    if len(gpus) != 1 or not size[gpus[0]]:
        return ()
    (gpu,) = gpus
    packing = _Packing(context, pods, node, size, number - 1)
    by_gpus = number - 1 - packing.spare_amount(gpu) // size[gpu]
    if not 0 < by_gpus < number or not (reason := _find_reason(context, packing, gpu)):
        return ()
    return (f" ({by_gpus} would have enough GPUs, but {reason})",)


def _requested_resources(pods: Mapping[PodShape, int]) -> list[str]:
    return sorted({PODS, *(name for shape in pods for name, _ in shape.requests)})


class _Packing:
    """The room for `pods` in the topology domain of `node`, after `added` such nodes of `size` have come."""

    def __init__(
        self,
        context: SearchContext,
        pods: Mapping[PodShape, int],
        node: NodeFacts,
        size: Counter[str],
        added: int,
    ) -> None:
        self.pods = pods
        usage = policy_of(context.state).node_usage_for(
            context.entity, context.waiting_pods, context.state.at
        )
        key = (context.groups[0].topology_key if context.groups else None) or ""
        in_domain = np.array([each.labels.get(key) == node.labels.get(key) for each in usage.columns.facts])
        self._allowed: dict[PodShape, Mask] = {
            shape: np.append(node_eligibility(usage, shape).allowed & in_domain, [True] * added)
            for shape in pods
        }
        self._free: dict[str, AmountArray] = {}
        for name in _requested_resources(pods):
            if name in usage.columns.column:
                free = np.maximum(usage.free(usage.columns.column[name]), 0)
                self._free[name] = amount_array([*free.tolist(), *[size[name]] * added])

    @property
    def resources(self) -> list[str]:
        return list(self._free)

    def spare_amount(self, resource: str) -> int:
        """Return what the Pods would leave of `resource` in sum; negative if they lack some."""
        usable = np.logical_or.reduce([self._allowed[each] for each in self.pods if each.requested(resource)])
        requested = sum(shape.requested(resource) * count for shape, count in self.pods.items())
        return int(self._free[resource][usable].sum()) - requested

    def fits_by(self, resources: Sequence[str]) -> bool:
        """Return True if each Pod finds a node when only `resources` count, and large Pods come first."""
        free = {name: self._free[name] for name in resources}
        for shape in sorted(self.pods, key=lambda each: [-each.requested(name) for name in resources]):
            count = self.pods[shape]
            requests = {name: 1 if name == PODS else shape.requested(name) for name in resources}
            limits = [(free[name], request) for name, request in requests.items() if request]
            room = count_pods_that_fit_per_node(limits, self._allowed[shape] * count)
            if room.sum() < count:
                return False
            placed = np.diff(np.minimum(room.cumsum(), count), prepend=0)
            free = {name: free[name] - placed * request for name, request in requests.items()}
        return True


def _find_reason(context: SearchContext, packing: _Packing, gpu: str) -> str:
    """Return why the Pods get no nodes in `packing`; empty if that is unknown, or the cause says it."""
    if not packing.fits_by([gpu]):
        has_one_size = len({shape.requested(gpu) for shape in packing.pods} - {0}) == 1
        return "" if has_one_size else "some nodes have too few free GPUs for a whole Pod"
    resources = [gpu, *(name for name in packing.resources if name != gpu)]
    for count, name in enumerate(resources[1:], 2):
        if not packing.fits_by(resources[:count]):
            return f"its Pods also need more {'Pod slots' if name == PODS else name}"
    state = context.state
    pods = list({pod.spec: pod for pod in context.waiting_pods}.values())
    if state.has_claims(pods) or not all(needs_only_resources(state, pod) for pod in pods):
        return "rules such as anti-affinity, host ports or claims also limit where its Pods can run"
    if len({shape.requests for shape in packing.pods}) == 1:
        return ""
    if key := next(filter(None, (group.topology_key for group in context.groups[1:])), None):
        return f"the scheduler places its groups one by one, and some must fit in one {domain_noun(key)}"
    return "the scheduler spreads the small Pods first, which leaves no node for a large Pod"
