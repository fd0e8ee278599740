"""Deletes the victims of the State, for as long as their preemptor is nominated.

A victim first gets the condition DisruptionTarget, by which a Job can tell a preemption from a failure. If
the preemptor no longer needs the room, the condition is taken back. That also voids a DELETE on its way.
"""

from collections.abc import Sequence
from typing import Final

from ganger.domain.kube.messages import PREEMPTED
from ganger.domain.log.events import Payload, PodEvicted, PodUpdated
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Lane
from ganger.live.scheduling.carrier import Scene
from ganger.live.scheduling.last_check import decision_about
from ganger.live.scheduling.pod_requests import PodRequests

_MARK, _DELETE, _SPARE = "mark the victim", "delete the victim", "spare the victim"
_SPARED: Final = {
    "type": "DisruptionTarget",
    "status": "False",
    "reason": "PreemptionCanceled",
    "message": "the preemptor no longer needs the room",
}


class Evictor:
    """The carrier of PodEvicted."""

    def __init__(self) -> None:
        self._victims: dict[tuple[str, int], _Victim] = {}
        """By uid and time of the eviction."""

    def turn(self, scene: Scene) -> Sequence[Payload]:
        if scene.is_first:
            self.close()
        state = scene.cluster.state
        pods = {
            (pod.uid, pod.disruption.since): pod
            for pod in map(state.pods.__getitem__, state.evicted)
            if pod.disruption is not None and not pod.deletion_observed
        }
        for name in [name for name in self._victims if name not in pods]:
            self._victims.pop(name).requests.cancel()
        if not pods:
            return ()
        waiting = _nominated_entities(scene)
        spared = []
        for name, pod in pods.items():
            if name not in self._victims:
                self._victims[name] = _Victim(scene, pod)
            victim = self._victims[name]
            if victim.turn(scene, pod, is_needed=victim.preemptor in waiting):
                del self._victims[name]
                spared.append(PodUpdated(key=pod.key, group=pod.group, node=pod.bound_to, spared=True))
        return spared

    def close(self) -> None:
        for victim in self._victims.values():
            victim.requests.cancel()
        self._victims = {}


def _nominated_entities(scene: Scene) -> set[str]:
    """Those that could start if their victims were gone."""
    state = scene.cluster.state
    return {
        state.entity_name(pod)
        for pod in map(state.pods.__getitem__, state.nominated)
        if pod.deletion is None and state.lane_of(pod, scene.now) not in (None, Lane.GATED)
    }


class _Victim:
    def __init__(self, scene: Scene, pod: Pod) -> None:
        decided = decision_about(scene.cluster, pod, PodEvicted)
        evicted = None if decided is None else decided.payload
        self.preemptor = evicted.preemptor if isinstance(evicted, PodEvicted) else ""
        self.requests = PodRequests(scene, pod, self.preemptor)
        self._is_marked = False

    def turn(self, scene: Scene, pod: Pod, *, is_needed: bool) -> bool:
        """Take the answer and send the next request. Returns whether the Pod is spared for certain."""
        requests = self.requests
        if (taken := requests.answer(scene.now)) is not None:
            purpose, answer = taken
            self._is_marked = answer.ok and purpose == _MARK
            requests.is_leaving |= answer.ok and purpose == _DELETE
            if requests.is_leaving:
                requests.await_watch(scene.now)
            elif answer.ok and purpose == _SPARE:
                return True
        if not is_needed and requests.under_way in (_MARK, _DELETE):
            requests.cancel()
        if requests.may_ask(scene.now):
            self._ask(scene, pod, is_needed=is_needed)
        return False

    def _ask(self, scene: Scene, pod: Pod, *, is_needed: bool) -> None:
        requests = self.requests
        if not requests.version:
            requests.read(scene)
        elif not is_needed:
            requests.void_earlier(scene, _SPARE, _SPARED)
        elif self._is_marked:
            preconditions = {"uid": requests.uid, "resourceVersion": requests.version}
            options = {"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": preconditions}
            requests.ask(scene, _DELETE, "DELETE", body=options)
        else:
            assert pod.disruption is not None, "it is a victim"
            condition = {"type": "DisruptionTarget", "status": "True", "reason": PREEMPTED}
            requests.set_condition(scene, _MARK, {**condition, "message": pod.disruption.message})
