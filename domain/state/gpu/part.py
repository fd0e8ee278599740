"""What a State remembers for the policy `gpu`. Under another policy, only the indexes are filled."""

from collections.abc import Callable, Iterable
from copy import copy
from typing import ClassVar

import msgspec

from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.log.events import HeldRoom
from ganger.domain.state.gpu.residents import Residents
from ganger.domain.state.gpu.setbacks import Setbacks
from ganger.domain.state.objects import Pod, Vacancies, Vacancy


class HeldNodes(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A gang has held nodes without a break since `since_us`. `room` is what is reserved for it now."""

    room: tuple[HeldRoom, ...]
    since_us: int
    turn_us: int = 0
    """The entry of its namespace in `GpuPart.turns` when the hold began."""
    passed_by: tuple[str, ...] = ()
    """The last entities of higher priority that have started on its nodes since another Pod ended there."""
    FUTILE_AFTER: ClassVar[int] = 3


class GpuPart:
    """`gpu.fold` changes the fields. Their values are frozen, so a copy can share them."""

    def __init__(self) -> None:
        self.policy: GpuPolicy | None = None
        """The settings; None if the policy does not decide here."""
        self.holds: dict[str, HeldNodes] = {}
        """The nodes that are reserved for refused entities, by their names."""
        self.turns: dict[str, int] = {}
        """By namespace: when its last holder got its nodes."""
        self.setbacks = Setbacks()
        self.vacancies: dict[str, Vacancies] = {}
        """What gangs lack, by the subject of their root."""
        self.lost_replicas: dict[str, tuple[Vacancy, ...]] = {}
        """The vacancies of services, by the subject of the service."""
        # Derived from the Pods:
        self.in_use: dict[str, int] = {}
        """The GPUs of the Pods on nodes, by namespace."""
        self.terminating: dict[str, None] = {}
        """The keys of the Pods on nodes that are being deleted, in no fixed order."""
        self.replicas: dict[str, tuple[set[str], set[str]]] | None = None
        """The index behind `services.replicas_of`, which makes it when it is first needed."""
        self._residents: Residents | None = None

    def copy(self) -> "GpuPart":
        other = copy(self)
        for name, value in vars(self).items():
            if isinstance(value, dict):
                setattr(other, name, value.copy())
        other.setbacks, other.replicas, other._residents = self.setbacks.copy(), None, None
        return other

    def residents(self, pods: Iterable[Pod]) -> Residents:
        """The Pods on each node. `pods` are all Pods of the State."""
        if self._residents is None:
            self._residents = Residents(pods)
        return self._residents

    def count(self, node: str, pod: Pod, count: int, gpus_of: Callable[[Pod], int]) -> None:
        """`count` Pods like `pod` have come to `node`. With -1, `pod` has left it."""
        if self._residents is not None:
            (self._residents.add if count > 0 else self._residents.remove)(node, pod.key)
        if count < 0:
            self.terminating.pop(pod.key, None)
        elif pod.deletion is not None:
            self.terminating[pod.key] = None
        if self.policy is not None and (gpus := gpus_of(pod)):
            total = self.in_use.pop(pod.namespace, 0) + count * gpus
            if total:
                self.in_use[pod.namespace] = total

    def note_change(self, node: str) -> None:
        """A Pod on `node` is expected to end at another time now."""
        if self._residents is not None:
            self._residents.note(node)
