"""The Pods that ganger has created for jobs in a fork. A record may create them later, too."""

from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from ganger.domain import events as ev
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.pods_of_jobs import MADE_FOR_ROLE
from ganger.worker.cluster_view import ClusterView


class SimulatedPods:
    """Finds the simulated Pod that already does the work of a recorded Pod."""

    def __init__(self, fork: ClusterView) -> None:
        self._fork = fork
        self._by_parent: dict[str, deque[str]] = {}
        """The keys of the Pods, both by the key of their group and by the uid of their controller."""
        self._unmatched: set[str] = set()
        self.started: dict[str, int] = {}
        """When the fork has bound each Pod, by key."""
        fork.listen(self._note_events)

    def pop_pod_like(self, recorded: ev.PodAdded) -> Pod | None:
        """Return a simulated Pod of the same group or controller, each only once; None if none is left."""
        for parent in _group_and_controller(recorded) if self._unmatched else ():
            keys = self._by_parent.get(parent)
            while keys:
                key = keys.popleft()
                if key in self._unmatched and key in self._fork.state.pods:
                    self._unmatched.remove(key)
                    return self._fork.state.pods[key]
        return None

    def _note_events(self, state: State, events: Iterable[ev.Event]) -> None:
        for event in events:
            match event.payload:
                case ev.PodAdded() as added if MADE_FOR_ROLE.encode() in bytes(added.object):
                    self._unmatched.add(added.key)
                    for parent in _group_and_controller(added):
                        self._by_parent.setdefault(parent, deque()).append(added.key)
                case ev.PodBound() | ev.PodPlaced() as bound if bound.pod in self._unmatched:
                    self.started[bound.pod] = event.at
                case _:
                    pass


def controller_uid_or(pod: Mapping[str, Any], default: str) -> str:
    owners = pod["metadata"].get("ownerReferences") or ()
    return next((each["uid"] for each in owners if each.get("controller") and each.get("uid")), default)


def _group_and_controller(added: ev.PodAdded) -> list[str]:
    controller = controller_uid_or(msgspec.json.decode(added.object), "")
    return [each for each in (added.group, controller) if each]
