"""How the policy `gpu` prepares a PodGroup for an attempt."""

from ganger.domain.scheduling.gpu.followers import crews_of
from ganger.domain.scheduling.gpu.rack import with_rack
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.state.gating import leaders_are_enough
from ganger.domain.state.state import State


def prepared(state: State, leaf: GroupToTry) -> GroupToTry:
    """`leaf` with the rack that its Pods ask for, and with stand-ins for the Pods that will follow them."""
    pods = [pod for pod, _ in leaf.members]
    group, prefers = with_rack(leaf.group, pods, is_observed=state.observed is not None)
    crews = crews_of(state, group, leaf.members) if leaders_are_enough(state, group) else ()
    return leaf._replace(group=group, prefers=prefers, crews=crews)
