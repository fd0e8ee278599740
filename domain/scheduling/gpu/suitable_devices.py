"""Which nodes have the right GPUs for a claim. A hold counts devices, and their number does not tell that."""

from collections.abc import Iterable
from copy import copy

import numpy as np

from ganger.domain.devices.device_usage import DeviceUsage
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import GPU_DEVICES
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.claims.claim_plugin import PodRefused
from ganger.domain.nodes.plugins.claims.dynamic_resources import DeviceCycle
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import judged_claimant

_ONE_DEVICE = PodShape(requests=((GPU_DEVICES, 1),))


def with_wrong_gpus(state: State, usage: NodeUsage, pods: Iterable[Pod]) -> Mask:
    """The nodes whose GPU devices would serve none of the claiming `pods`, even if all were free."""
    claiming = [pod for pod in pods if GPU_DEVICES in state.shape_of(pod).from_devices]
    wrong = usage.columns.mask(state.nodes.gpu_devices if claiming else ())
    objects = copy(state.devices)
    objects.usage = DeviceUsage()
    cycle = DeviceCycle(objects)
    try:
        demands = dict.fromkeys(cycle.pre_filter(judged_claimant(state, pod)) for pod in claiming)
    except PodRefused:
        return wrong
    for demand in demands:
        for row in np.flatnonzero(wrong).tolist():
            answer = None if demand is None else cycle.filter(demand, usage.columns.facts[row])
            wrong[row] = answer is not None and bool(answer.reasons or answer.error)
    return wrong


def leave_out_gpus(usage: NodeUsage, nodes: Mask) -> None:
    """Count no GPU device of `nodes` as free, whichever Pods end there."""
    if rows := np.flatnonzero(nodes).tolist():
        has = usage.allocatable[usage.columns.column[GPU_DEVICES]]
        usage.reserve_all({row: int(has[row]) for row in rows}, _ONE_DEVICE)
