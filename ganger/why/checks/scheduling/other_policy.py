"""Whether the policy `gpu` would have left room for a job that ganger refuses under `kube-scheduler`.

It is about the past, so no copy of the cluster can test it.
"""

from bisect import bisect_left, insort
from collections.abc import Iterator

from ganger.domain.describing.contention import Contention, contention_of, started
from ganger.domain.describing.figures import CauseKind
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.harm import USE_POLICY
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.state.objects import POD_GROUP
from ganger.why.case.scheduling_unit import SchedulingUnit


def if_policy_gpu(unit: SchedulingUnit) -> Iterator[Remedy]:
    """For a `unit` that empty nodes would have room for."""
    state, entity, cause = unit.state, unit.entity, unit.analysis.cause
    if state.policy is not None or not unit.is_logged or not unit.level or entity is None:
        return
    if cause is None or cause.kind is not CauseKind.RESOURCES or cause.topology_key is not None:
        return
    if state.has_claims(unit.pods) or (contention := contention_of(state, entity)) is None:
        return
    if is_gpu(contention.resource) and _fits_if_packed(unit, contention):
        why = "with small Pods packed, the free GPUs would be enough"
        yield Remedy(kind=USE_POLICY, phrase=(f"use --policy gpu: {why}",))


def _fits_if_packed(unit: SchedulingUnit, contention: Contention) -> bool:
    """Whether it lacks GPUs now, but not if each Pod had gone to the node with the fewest free."""
    state, resource, group = unit.state, contention.resource, unit.group
    if group is not None and (group.kind != POD_GROUP or group.parent is not None):
        return False
    needed = 1 if group is None else max(group.min_count - len(state.members_of(group.key).bound), 1)
    asked = max(pod.spec.shape.requested(resource) for pod in unit.pods)
    sizes = {node: int(state.nodes.facts(node).allocatable.get(resource, 0)) for node in contention.nodes}
    now = [max(size - state.nodes.used(node).get(resource, 0), 0) for node, size in sizes.items()]
    if sum(each // asked for each in now) >= needed or sum(now) < asked * needed:
        return False
    free = sorted(sizes.values())
    for pod in sorted(
        (pod for pod in state.pods.values() if pod.node in sizes and not pod.terminal), key=started
    ):
        if taken := pod.spec.shape.requested(resource):
            if (index := bisect_left(free, taken)) == len(free):
                return False
            insort(free, free.pop(index) - taken)
    return sum(each // asked for each in free) >= needed
