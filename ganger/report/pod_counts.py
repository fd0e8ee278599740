"""How many Pods of a job have come how far, and their GPUs."""

import msgspec

from ganger.domain.gpus.cards import Gpus
from ganger.report.pod_life import GATED, ON_NODE, PENDING, STAGES, SUCCEEDED, PodLife


def _by_stage() -> list[int]:
    return [0] * len(STAGES)


class PodCounts(msgspec.Struct, array_like=True, gc=False):
    """`pods` and their `own` GPUs are by stage. `placed` and `ran` count the Pods with these times.

    `shared` has for each shared claim its GPUs, and its users by stage. Some Pods may be `undated`.
    """

    pods: list[int] = msgspec.field(default_factory=_by_stage)
    own: list[Gpus] = msgspec.field(default_factory=_by_stage)
    shared: dict[str, tuple[Gpus, list[int]]] = {}
    placed: int = 0
    ran: int = 0
    running: int = 0
    undated: int = 0

    def add(self, pod: PodLife, sign: int) -> None:
        """Add `pod`, or with -1 take it out before it changes."""
        self.pods[pod.stage] += sign
        self.own[pod.stage] += sign * pod.gpus.own
        for claim, gpus in pod.gpus.shared:
            users = self.shared.pop(claim)[1] if claim in self.shared else _by_stage()
            users[pod.stage] += sign
            if any(users):
                self.shared[claim] = gpus, users
        if pod.bound is not None:
            self.placed += sign
            self.undated |= pod.is_undated
            if pod.started is not None:
                self.ran += sign
                self.running += sign * pod.runs

    @property
    def waiting(self) -> int:
        return self.pods[GATED] + self.pods[PENDING]

    @property
    def active(self) -> int:
        """How many wait or are on nodes."""
        return self.waiting + self.pods[ON_NODE]

    @property
    def on_nodes(self) -> int:
        """With those that have succeeded."""
        return self.pods[ON_NODE] + self.pods[SUCCEEDED]

    @property
    def gpus_present(self) -> Gpus:
        """Of the active Pods."""
        return self._gpus(0, SUCCEEDED)

    @property
    def gpus_waiting(self) -> Gpus:
        """Without the claims that another Pod has already."""
        return self.gpus_present - self._gpus(ON_NODE, SUCCEEDED)

    @property
    def gpus_succeeded(self) -> Gpus:
        return self.own[SUCCEEDED]

    @property
    def gpus_of_all(self) -> Gpus:
        return self._gpus(0, len(STAGES))

    def _gpus(self, first: int, end: int) -> Gpus:
        """Of the Pods whose stage is `first` or later, and before `end`."""
        own = sum(self.own[first:end])
        if not self.shared:
            return own
        return own + sum(gpus for gpus, users in self.shared.values() if any(users[first:end]))
