"""Prepares a group for an attempt under the policy `gpu`.

Within a priority, the Pods with the most GPUs are placed first, unless a member has a required Pod affinity.
"""

from msgspec.structs import replace

from ganger.domain.scheduling.gpu.followers import leader_subgroups
from ganger.domain.scheduling.gpu.rack import with_topology_constraints
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.state.gpu.minimum import irreplaceable_members, is_tried_with_followers
from ganger.domain.state.state import State


def prepare_group_for_attempt(state: State, branch: GroupToTry) -> GroupToTry:
    """Return the group with topology constraints, and follower placeholders or required members first."""
    branch = with_topology_constraints(state, branch)
    if not branch.is_leaf:
        return branch
    # A Job replaces a Pod as soon as it is terminating. If that Pod counted, one replacement could start
    # beside it, and would be left alone with its GPUs.
    branch = branch._replace(bound=state.member_counts().lasting(branch.group.key))
    if is_tried_with_followers(state, branch.group):
        return branch._replace(leader_subgroups=leader_subgroups(branch.group, branch.members))
    return _with_needed_members_first(state, branch)


def _with_needed_members_first(state: State, leaf: GroupToTry) -> GroupToTry:
    """Reorder a PodGroup's Pods so that those making up its minimum, required ones included, come first."""
    needed = irreplaceable_members(state, leaf.group)
    if not (needed := needed and needed.intersection(pod.key for pod, _ in leaf.members)):
        return leaf
    minimum = max(leaf.group.min_count, leaf.bound + len(needed))
    others = [pod.key for pod, _ in leaf.members if pod.key not in needed]
    later = set(others[minimum - leaf.bound - len(needed) :])
    members = tuple(sorted(leaf.members, key=lambda member: member[0].key in later))
    return leaf._replace(group=replace(leaf.group, min_count=minimum), members=members, needed=needed)
