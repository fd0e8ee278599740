"""Tells Pods from the Pods that replace them, which can have the same names."""

from ganger.domain.log import events as ev
from ganger.history.history import phase_in


class Generations:
    """A Pod that is created after another one was lost is of the next generation. The first is 0."""

    def __init__(self) -> None:
        self._of_pods: dict[str, int] = {}
        """By subject, for the newest Pod of that name."""
        self._next = self._newest = 0

    def of(self, payload: ev.Payload) -> int:
        """The generation of the Pod that `payload` is about, or else the newest. Needs events in order."""
        if isinstance(payload, ev.PodAdded):
            self._newest = self._of_pods[f"Pod/{payload.key}"] = self._next
        pod = next((each for each in ev.subjects(payload) if each.startswith("Pod/")), None)
        generation = self._newest if pod is None else self._of_pods.get(pod, 0)
        if _is_loss(payload):
            self._next = max(self._next, generation + 1)
        return generation


def _is_loss(payload: ev.Payload) -> bool:
    if isinstance(payload, ev.PodUpdated):
        return payload.deletion is not None or phase_in(payload) == "Failed"
    return isinstance(payload, ev.PodDeleted)
