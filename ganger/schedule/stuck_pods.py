"""Keeps the last moment of a terminating Pod from counting as stuck.

A kubelet removes a Pod that has stopped by a second delete, with a grace period of 0. The watch can show that
grace period just before the removal. A Pod that has used much of its first grace period then looks overdue.
"""

from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import PodStuck
from ganger.domain.state.gpu.stuck import newly_stuck
from ganger.domain.state.state import State

REMOVED_WITHIN_US: Final = SECOND


class StuckPods:
    def __init__(self) -> None:
        self._since_us: dict[str, int] = {}
        """By uid: since when a Pod has looked stuck."""

    def due(self, state: State, now: int) -> list[PodStuck]:
        """`newly_stuck`, but a Pod without a grace period gets a moment for its removal."""
        stuck = newly_stuck(state, now)
        self._since_us = {each.uid: self._since_us.get(each.uid, now) for each in stuck}
        return [each for each in stuck if not self._may_be_removed(state, each, now)]

    def _may_be_removed(self, state: State, stuck: PodStuck, now: int) -> bool:
        deletion = state.pods[stuck.pod].deletion
        has_no_grace = deletion is not None and deletion.grace == 0
        return has_no_grace and not stuck.unreachable and now < self._since_us[stuck.uid] + REMOVED_WITHIN_US
