"""Followers: members that an operator creates only once their leader has a node, as for exclusive topology.

The whole gang would never arrive. So each leader is tried with stand-ins for the Pods that follow, and the
leaders are bound if all stand-ins fit. The capacity for the stand-ins is then reserved (`kept_capacity`).
"""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.objects import Followers, Group, Pod, RarePodFields
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.state.gpu.minimum import is_tried_with_followers
from ganger.domain.state.state import State


def leader_subgroups(group: Group, members: Sequence[Member]) -> tuple[GroupToTry, ...]:
    """Return one sub-gang for each pending leader Pod, with placeholders for its future follower Pods."""
    subgroups = []
    for leader, seen in members:
        followers = group.followers_of(leader) or Followers(leader.name, 0)
        stand_ins = [
            _make_follower_placeholder(leader, followers, number) for number in range(followers.count)
        ]
        shape = replace(stand_ins[0].spec.shape, peer=seen.peer) if stand_ins else seen
        subgroup = replace(group, min_count=1 + followers.count, topology_key=followers.topology_key)
        subgroups.append(
            GroupToTry(subgroup, members=((leader, seen), *((each, shape) for each in stand_ins)))
        )
    return tuple(subgroups)


def with_follower_placeholders(state: State, group: Group | None, pending: Sequence[Pod]) -> list[Pod]:
    """Return the `pending` Pods, plus stand-ins for the Pods that an operator creates after them."""
    if group is None or not is_tried_with_followers(state, group):
        return list(pending)
    return [
        pod
        for subgroup in leader_subgroups(group, pods_with_shapes(state, pending))
        for pod, _ in subgroup.members
    ]


def _make_follower_placeholder(leader: Pod, followers: Followers, number: int) -> Pod:
    """Build a placeholder Pod for a follower that does not exist yet.

    It has its leader's labels and inter-Pod rules, no claims, and a key that no real Pod has.
    """
    spec = leader.spec
    if followers.spec is not None:
        spec = replace(spec, shape=replace(followers.spec.shape, peer=spec.shape.peer, spread=()))
    spec = replace(spec, volumes=None, entries=(), extended=())
    return replace(leader, key=f"{leader.key}+{number + 1}", spec=spec, exceptions=RarePodFields())
