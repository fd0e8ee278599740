"""The lives of the Pods in a fork."""

from copy import copy

from ganger.domain.events import Event
from ganger.domain.state.state import State
from ganger.history.followed_pods import pod_subjects_in
from ganger.interpreting.workloads.lives.follower import PodFollower
from ganger.interpreting.workloads.lives.pod_life import PodLife


class ForkLives:
    """Follows Pods from `state` on. A life begins when it is needed, since a fork changes few Pods."""

    def __init__(self, state: State) -> None:
        self._follower = PodFollower(state.observed)
        self._unfollowed = {key: copy(pod) for key, pod in state.pods.items()}
        self._begin = state.at

    def life_of(self, key: str) -> PodLife | None:
        """Return the life of the Pod that has this key now."""
        if (pod := self._unfollowed.pop(key, None)) is not None:
            self._follower.add_stored_pod(pod, self._begin)
        return self._follower.present.get(key)

    def apply(self, event: Event) -> PodLife | None:
        """Follow one event. Return the life that it is about, if any."""
        for subject in sorted(pod_subjects_in([event])):
            self.life_of(subject.partition("/")[2])
        return self._follower.apply(event)
