"""The nominations that no waiting ends: those of a gated gang, under the rules of kube-scheduler.

Only an attempt clears a nomination, and a gated gang is not tried. When a member is deleted, the queue
forgets only that Pod's nomination. Source: kube-scheduler 1.37, PriorityQueue.Delete.
"""

from ganger.domain.objects import Pod
from ganger.domain.state.state import State


def pods_with_lasting_nomination(state: State) -> list[Pod]:
    """Return the nominated Pods of gated gangs. The policy `gpu` has none, since it ends such nominations."""
    if state.policy is not None:
        return []
    nominated = (state.pods[key] for key in state.nominated)
    return [pod for pod in nominated if pod.deletion is None and _is_in_gated_gang(state, pod)]


def _is_in_gated_gang(state: State, pod: Pod) -> bool:
    entity = state.entity_of(pod)
    if entity is None or entity.is_pod or entity.gate is None:
        return False
    root = state.group_of(entity.name)
    return root is None or not root.foreign  # other gang systems try their Pods one by one
