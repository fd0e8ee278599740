"""A group of an alpha version need not have a priority. Then it takes its oldest member's priority."""

from msgspec.structs import replace

from ganger.domain.objects import Group
from ganger.domain.state.state import State


def with_member_priority(state: State, group: Group) -> Group:
    """Return `group` with its oldest member's priority and preemption policy, if it has none."""
    if group.alpha is None or group.alpha.has_priority:
        return group
    members = state.members_of(group.key)
    pods = [state.pods[key] for key in (*members.pending, *members.bound)]
    if not pods:
        return group
    spec = min(pods, key=lambda pod: pod.arrival).spec
    return replace(group, priority=spec.priority, preemption_policy=spec.preemption_policy)


def new_member_sets_priority(state: State, key: str) -> bool:
    """Whether an alpha PodGroup has just got its first Pod, whose priority it may inherit."""
    group = state.groups.get(key)
    return group is not None and group.alpha is not None and state.members_of(key).created_count == 1
