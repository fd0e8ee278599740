"""Which Pod had room on which node, and when. All waits that are followed through one log share this."""

from bisect import bisect
from dataclasses import dataclass, field
from operator import attrgetter
from typing import NamedTuple

from ganger.domain import events as ev
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.lives.follower import PodFollower
from ganger.interpreting.workloads.lives.pod_life import PodLife


class PodVersion(NamedTuple):
    """A Pod from `position` on. `gang` and `uid` are those of its root group, or else its own."""

    position: int
    gang: str
    uid: str
    shape: PodShape
    manifest: int


@dataclass
class NodeUse:
    """A time in which a Pod had room on `node`. The log shows that from the position `began` on."""

    node: str
    began: int
    assigned: int
    arrival: int
    created_us: int
    priority: int
    versions: list[PodVersion] = field(default_factory=list)
    end: tuple[int, int] | None = None
    """A position and its time."""

    def version_at(self, position: int) -> PodVersion:
        """Return the Pod as it was at a position, or when the use began."""
        return self.versions[max(bisect(self.versions, position, key=attrgetter("position")) - 1, 0)]


class NodeUses:
    """Follows the uses from the position of `state` on, while the caller folds that State.

    A Pod's life says when it had room, and the State what it requests.
    """

    def __init__(self, state: State) -> None:
        self._state = state
        self._open: dict[str, NodeUse] = {}
        self._ended: list[NodeUse] = []
        self._follower = PodFollower(state.observed)
        for pod in state.pods.values():
            if not pod.terminal:
                self._note(self._follower.add_stored_pod(pod, state.at))

    def follow(self, event: ev.Event) -> None:
        """Follow an event that the State already has."""
        life = self._follower.apply(event)
        if life is None:
            return
        self._note(life)
        if life.left is not None or life.removed is not None:
            self._follower.forget(life)

    def since(self, position: int) -> list[NodeUse]:
        """Return the uses that had not ended by a position. Those that had begun come first."""
        first = bisect(self._ended, (position + 1,), key=attrgetter("end"))
        uses = [*self._open.values(), *self._ended[first:]]
        return sorted(uses, key=lambda use: (max(use.began, position), use.arrival))

    def _note(self, life: PodLife) -> None:
        state = self._state
        use = self._open.get(life.uid)
        if life.has_room:
            pod = state.pods[life.key]
            if use is None:
                use = self._open[life.uid] = NodeUse(
                    life.node,
                    state.position,
                    life.assigned or 0,
                    pod.arrival,
                    pod.created_us,
                    pod.spec.priority,
                )
            if not use.versions or use.versions[-1].manifest != pod.manifest:
                use.versions.append(_version_of(pod, state))
        elif use is not None:
            use.end = state.position, life.left or state.at
            self._ended.append(self._open.pop(life.uid))


def _version_of(pod: Pod, state: State) -> PodVersion:
    gang = pod.subject if pod.group is None else state.entity_name(pod)
    root = None if pod.group is None else state.group_of(gang)
    return PodVersion(state.position, gang, (root or pod).uid, pod.spec.shape, pod.manifest)
