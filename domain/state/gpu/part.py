"""What a State remembers for the policy `gpu`. Under another policy, all of it is empty."""

from collections.abc import Callable, Iterable
from copy import copy

from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.state.gpu.holds import Holds
from ganger.domain.state.gpu.residents import Residents
from ganger.domain.state.objects import Pod, Vacancies, Vacancy


class GpuPart:
    """`gpu.fold` changes the fields. Their values are frozen, so a copy can share them."""

    def __init__(self) -> None:
        self.policy: GpuPolicy | None = None
        """The settings; None if the policy does not decide here."""
        self.holds: Holds = {}
        """The nodes that are reserved for refused entities."""
        self.vacancies: dict[str, Vacancies] = {}
        """What running gangs lack, by the subject of their root."""
        self.lost_replicas: dict[str, tuple[Vacancy, ...]] = {}
        """The vacancies of services, by the subject of the service."""
        # Derived from the Pods:
        self.in_use: dict[str, int] = {}
        """The GPUs of the Pods on nodes, by namespace."""
        self.replicas: dict[str, tuple[set[str], set[str]]] | None = None
        """The index behind `services.replicas_of`, which makes it when it is first needed."""
        self._residents: Residents | None = None

    def copy(self) -> "GpuPart":
        other = copy(self)
        for name, value in vars(self).items():
            if isinstance(value, dict):
                setattr(other, name, value.copy())
        other.replicas = other._residents = None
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
        if self.policy is not None and (gpus := gpus_of(pod)):
            total = self.in_use.pop(pod.namespace, 0) + count * gpus
            if total:
                self.in_use[pod.namespace] = total

    def note_change(self, node: str) -> None:
        """A Pod on `node` is expected to end at another time now."""
        if self._residents is not None:
            self._residents.note(node)
