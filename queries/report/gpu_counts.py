"""How many GPUs a Pod requests and the nodes have, whichever scheduler decides."""

from functools import lru_cache

import msgspec

from ganger.domain.kube.gpu_names import gpu_devices_in
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.state.claims.gpu_claims import GpuClaims, classes_for_gpus
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.queries.report.rows import Capacity


class GpuCounts(msgspec.Struct):
    """`steps` are those that were not handed over yet. Of several with the same time, the last one counts."""

    on_node: dict[str, int] = {}
    total: int = 0
    most: int = 0
    changed: int = 0
    steps: list[Capacity] = []

    def of_pod(self, state: State, pod: Pod) -> int:
        """Those that it requests, and those that it claims of a DRA driver."""
        spec = pod.spec
        gpus = _requested(spec.shape, state.gpu_claims.named) if spec.extended else 0
        if state.devices.classes and (spec.entries or spec.extended):
            claimed = self._claims(state).count(state.devices, pod)
            gpus += 0 if claimed is None else claimed.gpus
        return gpus

    def count_node(self, state: State, node: str, at: int, *, is_late: bool) -> None:
        """A list does not tell of nodes that are gone. So those of the first list count from the time 0."""
        gpus = 0
        if node in state.node_records:
            gpus = gpu_devices_in(state.nodes.facts(node).allocatable.items(), state.gpu_claims.named)
            if state.devices.classes:
                gpus = max(gpus, self._claims(state).on_node(state.devices, node))
        more = gpus - self.on_node.pop(node, 0)
        if gpus:
            self.on_node[node], self.most = gpus, max(self.most, gpus)
        if more:
            self.total += more
            self.changed = 0 if is_late and not self.changed else at
            self.steps.append(Capacity(self.changed, self.total))

    def _claims(self, state: State) -> GpuClaims:
        """The State has its own only under the policy `gpu`."""
        claims = GpuClaims()
        claims.named, claims.most_on_a_node = state.gpu_claims.named, self.most
        claims.classes = classes_for_gpus(state.devices.classes.values(), claims.named)
        return claims


@lru_cache(maxsize=1024)
def _requested(shape: PodShape, named: tuple[str, ...]) -> int:
    return gpu_devices_in(shape.requests, named)
