"""Follows Pods through the events of a log, to learn when each got its node, started and ended."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.state.objects import DISRUPTION_TARGET, TERMINAL_PHASES, Pod
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.domain.workloads.stops.merging import PodRun

_WATCH_DELAY_US: Final = 2 * SECOND
_STALE_CONDITION_US: Final = 120 * SECOND
"""After this time, Kubernetes withdraws the condition DisruptionTarget of a Pod that is not deleted."""


class PodRuns:
    """The runs of Pods by uid. The run of a Pod that never had a node has no `node`."""

    def __init__(self) -> None:
        self.by_uid: dict[str, PodRun] = {}
        self._by_key: dict[str, PodRun] = {}
        self._announced: dict[str, int] = {}

    def add_stored_pod(self, pod: Pod) -> None:
        """Add a Pod of a State, whose creation is not among the events."""
        run = self._begin(pod.key, pod.uid)
        if pod.bound_to is not None:
            run.node = pod.bound_to
            run.started = pod.started_us
            run.bound = pod.started_us or pod.created_us
        if pod.phase == "Succeeded" and pod.deletion is None:
            run.end(run.bound or 0, has_succeeded=True)

    def find(self, key: str, uid: str) -> PodRun | None:
        """Return the run of a Pod. Without a uid, that is the newest Pod with the key."""
        return self.by_uid.get(uid) if uid else self._by_key.get(key)

    def apply(self, event: ev.Event) -> None:
        match event.payload:
            case ev.PodAdded() as added:
                manifest = msgspec.json.decode(added.object)
                run = self._begin(added.key, manifest["metadata"].get("uid", ""))
                self._update(run, added, manifest, event.at)
            case ev.PodUpdated() as updated if updated.key in self._by_key:
                self._update(self._by_key[updated.key], updated, _changed_fields(updated), event.at)
            case ev.PodBound(uid=uid, node=node) | ev.PodPlaced(uid=uid, node=node) if uid in self.by_uid:
                self.by_uid[uid].node = node
                self.by_uid[uid].bound = event.at
            case ev.BindingFailed(pod=key) if key in self._by_key:
                self._by_key[key].node = ""
            case ev.PodEvicted(uid=uid, at=at) if uid in self.by_uid:
                self.by_uid[uid].end(at, was_deleted=True)
            case ev.PodDeleted(uid=uid) if uid in self.by_uid:
                self.by_uid[uid].end(self._end_time(uid, event.at), was_deleted=True)
            case ev.VerdictObserved() as said if (
                said.condition == DISRUPTION_TARGET and said.uid in self.by_uid
            ):
                self._note_disruption(self.by_uid[said.uid], said)
            case _:
                pass

    def _begin(self, key: str, uid: str) -> PodRun:
        run = PodRun(name=key.partition("/")[2], uid=uid)
        self.by_uid[uid] = self._by_key[key] = run
        return run

    def _note_disruption(self, run: PodRun, said: ev.VerdictObserved) -> None:
        if said.status != "True":
            self._announced.pop(run.uid, None)
            run.withdraw_disruption()
            return
        self._announced[run.uid] = said.since
        if run.ended is not None:
            run.ended = self._end_time(run.uid, run.ended)

    def _end_time(self, uid: str, seen_at: int) -> int:
        """Date an end that the log saw late by the Pod's disruption, if it has such a condition."""
        announced = self._announced.get(uid, seen_at)
        return announced if seen_at - announced > _STALE_CONDITION_US else seen_at

    def _update(
        self, run: PodRun, change: ev.PodAdded | ev.PodUpdated, fields: Mapping[str, Any], at: int
    ) -> None:
        metadata = fields.get("metadata") or {}
        status = fields.get("status") or {}
        times = change.times or ev.PodTimes()
        if run.started is None and status.get("startTime"):
            run.started = parse_time_or(status["startTime"], at)
        if change.node and not run.node:
            created = metadata.get("creationTimestamp") if isinstance(change, ev.PodAdded) else None
            run.node = change.node
            run.bound = _exact(times.scheduled or run.started or parse_time_or(created, at), at)
        ends: list[tuple[int, bool]] = []
        if isinstance(change, ev.PodUpdated) and change.spared:
            run.spare()
        elif isinstance(change, ev.PodUpdated) and change.deletion:
            ends.append((change.deletion.at, True))
        elif deadline := metadata.get("deletionTimestamp"):
            grace = (metadata.get("deletionGracePeriodSeconds") or 0) * SECOND
            ends.append((_exact(parse_time_or(deadline, at) - grace, at), True))
        if status.get("phase") in TERMINAL_PHASES:
            ends.append((_exact(times.finished or at, at), False))
        if ends:
            ended, was_deleted = min(ends, key=lambda end: end[0])
            has_succeeded = status.get("phase") == "Succeeded" and not (
                was_deleted or run.uid in self._announced
            )
            run.end(self._end_time(run.uid, ended), was_deleted=was_deleted, has_succeeded=has_succeeded)


def _changed_fields(updated: ev.PodUpdated) -> dict[str, Any]:
    if updated.object is not msgspec.UNSET:
        return msgspec.json.decode(updated.object, type=dict[str, Any])
    return {} if updated.status is msgspec.UNSET else {"status": msgspec.json.decode(updated.status)}


def _exact(written: int, seen_at: int) -> int:
    """Prefer the time of the log to a time in whole seconds, unless the log saw the change late."""
    return seen_at if seen_at - written < _WATCH_DELAY_US else written
