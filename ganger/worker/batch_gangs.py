"""Chooses the events of a batch that concern labelled gangs, and passes them to `SimulatedGangs`.

Most batches concern no such gang, and `SimulatedGangs` cannot undo a change. So the changes are kept in a
list, from which it is built when it is first needed, and again after a rollback.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ganger.domain import events as ev
from ganger.domain.objects import Group, Pod
from ganger.domain.state.gating import GANG_NAME, gang_label_of, is_in_gang_of_its_label
from ganger.domain.state.state import State
lazy from ganger.interpreting.observing.gangs.simulated_gangs import SimulatedGangs

type _Change = Callable[[SimulatedGangs], Iterable[ev.Payload]]


class BatchGangs:
    """The labelled gangs of one batch on `state`. `manifest_of` returns an object of that State."""

    def __init__(self, state: State, manifest_of: Callable[[Pod | Group], Mapping[str, Any]]) -> None:
        self._state = state
        self._manifest_of = manifest_of
        self._changes: list[_Change] = []
        self._gangs: SimulatedGangs | None = None
        self._labelled: set[str] = set()
        """The Pods that had the gang label at some point of this batch."""

    def savepoint(self) -> int:
        return len(self._changes)

    def roll_back_to(self, mark: int) -> None:
        if len(self._changes) > mark:
            del self._changes[mark:]
            self._gangs = None

    def with_gang_events(self, event: ev.Payload, manifest: Mapping[str, Any]) -> list[ev.Payload]:
        """Return `event` among the events that follow for gangs. `manifest` is its object's last state."""
        match event:
            case ev.PodAdded() | ev.PodUpdated() as put if self._has_or_had_label(put.key, manifest):
                self._labelled.add(put.key)
                return self._apply(lambda gangs: gangs.put_pod(put, manifest))
            case ev.PodDeleted() as deleted if self._has_or_had_label(deleted.key, manifest):
                return self._apply(lambda gangs: gangs.drop_pod(deleted))
            case ev.PodGroupAdded():
                return [*self.free_key(event.key), event]
            case _:
                return [event]

    def free_key(self, key: str) -> list[ev.Payload]:
        """Reserve a key for a user's PodGroup. Return the events that rename a gang which has this key."""
        state = self._state
        members = state.members.get(key)
        is_named = members is not None and is_in_gang_of_its_label(state.pods[members.any_pod_key])
        if is_named or key in state.groups or self._labelled or self._gangs is not None:
            return self._apply(lambda gangs: gangs.rename_gang(key))
        self._changes.append(lambda gangs: gangs.reserve_key(key))
        return []

    def missing_events(self, pod: str) -> list[ev.Payload]:
        """Return the events that the log lacks for the gang of a Pod."""
        return self._apply(lambda gangs: gangs.resume_gang_of(pod))

    def _has_or_had_label(self, key: str, pod: Mapping[str, Any]) -> bool:
        if pod["spec"].get("schedulingGroup"):
            return False
        if key in self._labelled or (pod["metadata"].get("labels") or {}).get(GANG_NAME):
            return True
        before = self._state.pods.get(key)
        return before is not None and bool(gang_label_of(before))

    def _apply(self, change: _Change) -> list[ev.Payload]:
        if self._gangs is None:
            self._gangs = SimulatedGangs(self._state, self._manifest_of)
            for earlier in self._changes:
                list(earlier(self._gangs))  # the batch has these events already
        self._changes.append(change)
        return list(change(self._gangs))
