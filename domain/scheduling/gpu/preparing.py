"""How the policy `gpu` prepares a group for an attempt."""

from ganger.domain.scheduling.gpu.followers import leader_subgroups
from ganger.domain.scheduling.gpu.rack import with_rack
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.state.gpu.minimum import leaders_are_enough
from ganger.domain.state.state import State


def prepared(state: State, branch: GroupToTry) -> GroupToTry:
    """`branch` with the rack that it asks for, and with stand-ins for the Pods that will follow its own."""
    branch = with_rack(state, branch)
    if branch.is_leaf and leaders_are_enough(state, branch.group):
        return branch._replace(leader_subgroups=leader_subgroups(state, branch.group, branch.members))
    return branch
