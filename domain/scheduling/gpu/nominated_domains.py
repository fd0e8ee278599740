"""While its victims end, each PodGroup of a tree stays in the topology domain of its nominated nodes.

A tree that needs only some of its groups starts as soon as these fit. Its first group would take whichever
domain is cleared first. The group that this domain was cleared for would then have to evict again.
"""

from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.placements import Running
from ganger.domain.state.state import State


def in_nominated_domains(state: State, root: GroupToTry) -> GroupToTry:
    if all(each.group.min_count >= len(each.children) for each in root.each() if each.children):
        return root
    nominated = {pod.nominated for pod, _ in root.all_members() if pod.nominated is not None}
    if nominated and any(pod.deletion is not None and pod.node in nominated for pod in state.pods.values()):
        return _pinned(state, root)
    return root


def _pinned(state: State, group: GroupToTry) -> GroupToTry:
    """A nominated member counts as running, which decides the domain."""
    if group.children or group.running:
        return group._replace(children=tuple(_pinned(state, child) for child in group.children))
    for pod, _ in group.members:
        if pod.nominated is not None and pod.nominated in state.node_records:
            return group._replace(running=(Running(pod.name, state.nodes.facts(pod.nominated).labels),))
    return group
