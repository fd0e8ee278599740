"""Finds the gangs that are short: some members are bound, but fewer than the minimum.

If no member is pending, members that have succeeded count too. Stuck members do not. A gang is not evaluated
while other members are being bound or deleted, or while capacity is reserved for followers.
"""

from collections import Counter
from functools import cache
from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.gpu.reservation import Purpose
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.state.gpu.vacancies import stuck_members
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP
from ganger.domain.state.state import State

LOOK_AFTER_US: Final = SECOND
"""Changes are collected for this long, since counting the Pods that have succeeded looks at all Pods."""


class ShortGangs:
    """`sentences` has a message for each short gang, by the subject of its root group."""

    def __init__(self) -> None:
        self.sentences: dict[str, str] = {}
        self._uids: dict[str, str] = {}
        """Of the groups in `sentences`, since a new gang can have the name and the sentence of an old one."""
        self._suspects: dict[str, None] = {}
        self._due_us = 0

    def suspect(self, state: State, group: str, now: int) -> None:
        """Plan a check of the gang of the PodGroup `group`, since the group or a member has changed."""
        if not self._suspects:
            self._due_us = now + LOOK_AFTER_US
        self._suspects[state.forest.entity_name(group)] = None

    def changes(self, state: State, now: int) -> list[str]:
        """The gangs whose sentence is new or gone."""
        if not self._suspects or now < self._due_us:
            return []
        names, self._suspects = list(self._suspects | dict.fromkeys(self.sentences)), {}
        succeeded = cache(
            lambda: Counter(pod.group for pod in state.pods.values() if pod.phase == "Succeeded")
        )
        awaiting_followers = {
            each.entity for each in reservations(state, now) if each.purpose is Purpose.FOLLOWERS
        }
        changed = []
        for name in names:
            if name in awaiting_followers:  # the reservation can expire without an event, so check again
                self._suspects[name], self._due_us = None, now + LOOK_AFTER_US
                continue
            root, sentence = state.group_of(name), ""
            pods = [] if root is None or root.parent else state.bound_below(root.kind, root.key)
            pods = [pod for pod in pods if pod.key not in state.gpu.setbacks.stuck]
            if any(pod.assumed is not None or pod.deletion is not None for pod in pods):
                continue
            if root is not None and any(pod.spec.scheduler in state.schedules for pod in pods):
                tree = state.forest.tree(root)
                count = _count(state, tree, Counter())
                if count < root.min_count and name not in state.queue.entities:  # it may be finishing
                    count = _count(state, tree, succeeded())
                if count < root.min_count:
                    parts = "Pods" if root.kind == POD_GROUP else "groups"
                    sentence = f"the gang is below its minimum: {count} of {root.min_count} {parts} are bound"
            uid = root.uid if root is not None and sentence else ""
            if (sentence, uid) != (self.sentences.pop(name, ""), self._uids.pop(name, "")):
                changed.append(name)
            if sentence:
                self.sentences[name], self._uids[name] = sentence, uid
        return changed


def _count(state: State, tree: Tree, succeeded: Counter[str | None]) -> int:
    stuck = stuck_members(state)
    return tree.toward_minimum(lambda leaf: len(state.members_of(leaf).bound) + succeeded[leaf] - stuck[leaf])
