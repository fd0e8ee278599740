"""What the policy `gpu` counts toward the minimum of a gang, beyond the number of its Pods."""

from ganger.domain.state.objects import Group
from ganger.domain.state.state import State


def leaders_are_enough(state: State, root: Group) -> bool:
    """Whether `root` lacks its minimum, but reaches it with the followers of its pending leaders.

    Followers are created only once their leader has a node. So the policy `gpu` tries such a gang anyway.
    """
    if not root.followers or state.policy is None:
        return False
    members = state.members_of(root.key)
    expected = sum(
        each.count for each in root.followers if f"{root.namespace}/{each.leader}" in members.pending
    )
    return members.created < root.min_count <= members.created + expected
