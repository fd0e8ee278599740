"""The sentences about volumes for Pods that fit on no node."""

from collections.abc import Iterable

from ganger.domain.log.events import NodeReason, ShapeFinding
from ganger.domain.nodes.plugins.claims.node_volume_limits import (
    NodeVolumeLimits,
)
from ganger.domain.nodes.plugins.claims.volume_binding import NO_STORAGE, NO_VOLUME, OUT_OF_REACH
from ganger.domain.nodes.plugins.claims.volume_restrictions import CLAIM_IN_USE, DISK_IN_USE
from ganger.domain.nodes.plugins.claims.volume_zone import OTHER_ZONE
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import judged_claimant
from ganger.why.explaining.misfits.claim_obstacle import ClaimObstacle
from ganger.why.explaining.volumes.in_use import claims_in_use, disks_in_use, limits_reached
from ganger.why.explaining.volumes.places import out_of_reach
from ganger.why.explaining.volumes.refused_pod import PodWithVolumes
from ganger.why.explaining.volumes.unbound import unserved_claims, unusable_claims


def volume_obstacles(state: State, found: ShapeFinding, now: int) -> list[ClaimObstacle]:
    """What is in the way for the first Pod of `found` that still waits, the most important first.

    Empty if no volume plugin has refused it. These plugins see only nodes that have room for the Pod.
    """
    pods = (state.pods[key] for key in found.pods if key in state.pods)
    pod = next((pod for pod in pods if pod.node is None and not pod.terminal), None)
    if pod is None or (needs := judged_claimant(state, pod).volumes) is None:
        return []
    waiting = PodWithVolumes(state, pod, needs, now)
    if not found.nodes:
        return list(unusable_claims(waiting))
    said = [each for reason in found.nodes for each in _on_example_node(waiting, reason)]
    if any(reason.reason in (OUT_OF_REACH, OTHER_ZONE, NO_VOLUME) for reason in found.nodes):
        said += out_of_reach(waiting)
    return list(dict.fromkeys(said))


def _on_example_node(waiting: PodWithVolumes, reason: NodeReason) -> Iterable[ClaimObstacle]:
    node = next((name for name in reason.examples if name in waiting.state.nodes), None)
    if node is None:
        return ()
    if reason.reason == CLAIM_IN_USE:
        return claims_in_use(waiting)
    if reason.reason == DISK_IN_USE:
        return disks_in_use(waiting, node)
    if reason.reason in (NO_VOLUME, NO_STORAGE):
        return unserved_claims(waiting, waiting.state.nodes.facts(node))
    return limits_reached(waiting, node) if reason.filter == NodeVolumeLimits.name else ()
