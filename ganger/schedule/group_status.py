"""The desired status of a built-in PodGroup or CompositePodGroup. Source: KEP-4671, KEP-6012."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from ganger.domain.kube.kinds import kind_named
from ganger.domain.state.objects import DISRUPTION_TARGET, Condition, Group
from ganger.domain.state.state import State
from ganger.schedule.disruptions import is_disrupted, is_own
from ganger.schedule.status_patches import changed_conditions, condition_in


class WantedOfGroup(NamedTuple):
    """`scheduled` is the condition PodGroupInitiallyScheduled or CompositePodGroupInitiallyScheduled."""

    kind: str
    key: str
    uid: str
    scheduled: Condition | None
    disruption: Condition | None

    @property
    def paths(self) -> list[str]:
        kind, (namespace, _, name) = kind_named(self.kind), self.key.partition("/")
        return [
            f"/apis/{kind.group}/{version}/namespaces/{namespace}/{kind.plural}/{name}"
            for version in (*kind.versions, *kind.converted)
        ]

    def changes(self, found: Mapping[str, Any]) -> dict[str, Any]:
        wanted, scheduled = {}, f"{self.kind}InitiallyScheduled"
        if self.scheduled is not None and condition_in(found, scheduled).get("status") != "True":
            wanted[scheduled] = self.scheduled  # once it is True, it stays so
        if self.disruption is not None and not is_disrupted(found):
            wanted[DISRUPTION_TARGET] = self.disruption
        conditions = changed_conditions(found, wanted)
        return {"conditions": conditions} if conditions else {}


def wanted_of_group(state: State, group: Group) -> WantedOfGroup | None:
    """The desired status of `group`; None if there is nothing to write, or it is no object on the server.

    The State counts a group as scheduled from the decision on. The condition is written only once a quorum is
    bound.
    """
    if group.foreign or (group.alpha is not None and group.alpha.version == "v1alpha1"):
        return None
    scheduled = group.condition
    if scheduled is not None and scheduled.status == "True" and not _is_bound(state, group):
        scheduled = None
    disruption = group.disruption
    if disruption is not None and not is_own(disruption.reason, disruption.message, state.schedules):
        disruption = None
    if scheduled is None and disruption is None:
        return None
    return WantedOfGroup(group.kind, group.key, group.uid, scheduled, disruption)


def _is_bound(state: State, group: Group) -> bool:
    """Whether the quorum of `group` is on nodes."""
    if group.kind == "PodGroup":
        return sum(key not in state.assumed for key in state.members_of(group.key).bound) >= group.min_count
    children = state.forest.tree(group).children
    return sum(_is_bound(state, child.group) for child in children) >= group.min_count
