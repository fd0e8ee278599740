"""Under the policy `gpu`, a gang that cannot start keeps nodes for at most `holdForLostMember`.

Whether a gang can start is counted in `logged_objects.py`. Its time begins anew with each change that could
be a further loss: of one of its Pods, of any group, of the configuration, or the deletion of a node.
"""

import shlex
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ganger.domain import events as ev
from ganger.domain.kube.times import rfc3339
from ganger.domain.scheduling.gpu.reservation import Reservation, ReservationPurpose
from ganger.testing.differences import Difference, Unequal
from ganger.testing.logged_objects import GROUP_KINDS, LoggedObjects, LoggedPod


class _KeptNodes(NamedTuple):
    """Nodes that other jobs must leave to a gang. `obstacle` says why it cannot start; None if it can."""

    gang: str
    kind: str
    nodes: list[str]
    obstacle: str | None


class BlockedGangs:
    """Finds the nominations, holds and kept capacity that have outlasted their gang's time."""

    def __init__(self, objects: LoggedObjects) -> None:
        self._objects = objects
        self._position = 0
        self._changed_us: dict[str, int] = {}
        self._all_changed_us = 0

    @property
    def limit_us(self) -> int:
        policy = self._objects.config.gpu
        return (policy and policy.hold_for_lost_member_us) or 0

    def note_change(self, event: ev.Event) -> None:
        """Note which gangs `event` changes. Call it before the objects read the event."""
        self._position, key = event.position, ""
        match payload := event.payload:
            case ev.PodUpdated() | ev.PodDeleted():
                key = payload.key
            case ev.PodEvicted() | ev.PodStuck() | ev.BindingFailed():
                key = payload.pod
            case ev.PodAdded():
                leaf = f"PodGroup/{payload.group}"
                self._changed_us[(self._objects.group_and_ancestors(leaf) or [leaf])[-1]] = event.at
            case ev.SchedulerConfigured() | ev.NodeDeleted():
                self._all_changed_us = event.at
            case ev.Added() | ev.Updated() | ev.Deleted() if ev.kind_of(payload) in GROUP_KINDS:
                self._all_changed_us = event.at
            case _:
                pass
        if pod := self._objects.pods.get(key):
            self._changed_us[self._gang_of(pod)] = event.at

    def find_kept_nodes(self, reservations: Iterable[Reservation], now: int) -> Difference | None:
        """Report a gang that has nodes for too long at `now`. `reservations` are the scheduler's own."""
        if not self._objects.config.gpu:
            return None
        for gang, kind, nodes, obstacle in (*self._nominations(), *self._reserved_nodes(reservations)):
            end = max(self._changed_us.get(gang, 0), self._all_changed_us) + self.limit_us
            if obstacle and now >= end:
                what = f"{gang} has {kind} after holdForLostMember, although it cannot start: {obstacle}."
                unequal = Unequal(f"its nodes at {rfc3339(now)}", nodes, f"none since {rfc3339(end)}")
                sides, command = ("found", "the rule needs"), f"ganger why {shlex.quote(gang)} -f {{log}}"
                return Difference(what, self._position, unequal, sides, "rules", command=command)
        return None

    def _nominations(self) -> Iterator[_KeptNodes]:
        for pod in filter(self._objects.is_pending, self._objects.pods.values()):
            if pod.nominated:
                gang = self._gang_of(pod)
                obstacle = (
                    f"Pod {pod.key} is terminating" if pod.is_deleting else self._obstacle_to_start(gang)
                )
                yield _KeptNodes(gang, "a nomination", [pod.nominated], obstacle)

    def _reserved_nodes(self, reservations: Iterable[Reservation]) -> Iterator[_KeptNodes]:
        for each in reservations:
            # The time of a gang that its owner restarts includes that controller's backoff, unknown here.
            is_restarted = each.return_end_us is not None
            if each.nodes and each.entity.partition("/")[0] in GROUP_KINDS and not is_restarted:
                kind = "a hold" if each.purpose is ReservationPurpose.LONG_WAIT else "kept capacity"
                yield _KeptNodes(each.entity, kind, list(each.nodes), self._obstacle_to_start(each.entity))

    def _gang_of(self, pod: LoggedPod) -> str:
        return self._objects.root_entity_of(pod) or str(pod.group)

    def _obstacle_to_start(self, gang: str) -> str | None:
        if gang.startswith("Pod/"):
            return self._objects.gate_reason(gang)
        if not self._objects.group_and_ancestors(gang):
            return "one of its groups does not exist"
        if self._objects.lacks_members(gang):
            return "it has too few members that are neither terminating nor on a deleted node"
        return self._objects.gate_reason(gang) if gang in self._objects.entities else None
