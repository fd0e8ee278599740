"""The goal of a change: when it counts as helpful."""

from collections.abc import Collection
from typing import NamedTuple

from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import unread_device_kinds


class StartGoal(NamedTuple):
    """The success criterion of a trial: the waiting Pod or group starts.

    `bound` counts its Pods that were on nodes before. `devices_were_read` is True in an observed cluster if
    ganger has read all the DRA objects that these Pods need. `siblings` are the keys of the PodGroups in its
    tree that were not asked about: their Pods do not count as a start.
    """

    kind: str
    key: str
    bound: int
    devices_were_read: bool
    siblings: Collection[str] = ()

    def is_reached(self, state: State) -> bool:
        """Whether the Pod is bound, or the group has its minimum and more bound Pods than before.

        A member that is terminating, or still waits for a volume or a device, does not count. Neither does a
        new Pod whose ResourceClaimTemplate was not read: the trial ignores its devices.
        """
        return self._is_pod_or_gang_bound(state) and (
            not self.devices_were_read or _are_device_objects_read(state, self.kind, self.key)
        )

    def _is_pod_or_gang_bound(self, state: State) -> bool:
        if self.kind == "Pod":
            pod = state.pods.get(self.key)
            return pod is not None and pod.bound_to is not None and not pod.terminal
        group = state.groups_of_kind(self.kind).get(self.key)
        counts, leaves = state.member_counts(), state.leaf_group_keys(self.kind, self.key) if group else ()
        bound = sum(counts.staying(leaf) for leaf in leaves if leaf not in self.siblings)
        if group is None or bound <= self.bound:
            return False
        return state.forest.tree(group).has_minimum(
            lambda leaf: counts.staying(leaf) + counts.lasting_with_followers(leaf) - counts.lasting(leaf)
        )


def start_goal_for(state: State, kind: str, key: str, siblings: Collection[str] = ()) -> StartGoal:
    placed = () if kind == "Pod" else state.bound_pods_below(kind, key)
    bound = sum(pod.group not in siblings and pod.deletion is None for pod in placed)
    return StartGoal(
        kind, key, bound, state.observed is not None and _are_device_objects_read(state, kind, key), siblings
    )


def _are_device_objects_read(state: State, kind: str, key: str) -> bool:
    if kind == "Pod":
        pods = [state.pods[key]] if key in state.pods else []
    else:
        entity = state.entity_of_group(kind, key)
        pods = [
            *state.bound_pods_below(kind, key),
            *(() if entity is None else state.pending_pods_of(entity)),
        ]
    return not any(any(unread_device_kinds(state, pod)) for pod in pods if pod.spec.entries)
