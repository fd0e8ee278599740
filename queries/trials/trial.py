"""Tests changes on forks: they are admitted like requests, scheduled in virtual time, and checked in the
State.

These forks are States in memory without a log. They cost a tenth of those in `replay.forks`.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import deepcopy
from functools import cache
from itertools import count
from typing import Any, TypeAlias

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.counterfactuals.changes import as_asked
from ganger.domain.counterfactuals.goal import Goal, goal_for
from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.counterfactuals.would_help import HelpfulChanges, what_helps
from ganger.domain.errors import Refused
from ganger.domain.findings.edits import (
    ChangeObject,
    Configure,
    DeleteObject,
    Edit,
    Manifest,
    PutObject,
    RecreateObjects,
    Rewrite,
)
from ganger.domain.kube.kinds import kind_named, not_found
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import Added, Event, Payload, PodAdded, PodEvicted, PodUpdated, Updated
from ganger.domain.scheduling.cycle import decide
from ganger.domain.state.objects import Pod
from ganger.domain.state.reducer import fold
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.state import State
from ganger.queries.lookup.find import owner_of
from ganger.worker.batch import Batch
from ganger.worker.cluster import Cluster
from ganger.worker.controllers.manager import ControllerManager
from ganger.worker.kubelet import Kubelet
from ganger.worker.loop import earliest
from ganger.worker.object_views import SystemClass, as_stored, visible_of

ManifestAt: TypeAlias = Callable[[int], Mapping[str, Any]]

LONGEST = 3_600 * SECOND
"""How long a fork runs at most: longer than any backoff."""


def help_for(
    cluster: Cluster, state: State, kind: str, key: str, *, now: int, budget: SearchBudget
) -> HelpfulChanges:
    """Changes that would start the object, which waits in `state` at `now`, within `budget`.

    `state` is not changed; manifests are read from the log of `cluster`.
    """
    manifest_at = cache(cluster.manifest_at)

    def stored(of: str, name: str) -> Mapping[str, Any]:
        record = visible_of(state, of, name)
        assert record is not None, "the search asks for existing objects only"
        assert not isinstance(record, SystemClass), (
            "the search does not ask for PriorityClasses of the system"
        )
        return as_stored(record, manifest_at(record.manifest))

    if not state.queue.entities:
        return HelpfulChanges()
    image, goal = encode_state(state), goal_for(state, kind, key)

    def fork(edits: Sequence[Edit]) -> tuple[str, ...] | None:
        budget.spend()
        return _Fork(image, manifest_at, now, budget).after(edits, goal)

    def workload_of(pod: Pod) -> str | None:
        return owner_of(manifest_at(pod.manifest)["metadata"])

    return what_helps(state, kind, key, stored=stored, workload_of=workload_of, fork=fork)


def written_out(cluster: Cluster, state: State, found: HelpfulChanges, *, now: int) -> HelpfulChanges:
    """`found` with whole manifests in place of each Rewrite. They can be shown, and refer to no State."""
    changes = []
    for tried in found.changes:
        batch = Batch(state, cluster.manifest_at, now=now, new_uid=_uids().__next__)
        edits = tuple(plain for edit in tried.candidate.edits for plain in make(batch, edit))
        changes.append(replace(tried, candidate=replace(tried.candidate, edits=edits)))
    return found._replace(changes=tuple(changes))


def _uids() -> Iterator[str]:
    return (f"00000000-0000-4000-9000-{number:012x}" for number in count(1))


class _Fork:
    """A State that runs in virtual time. Running Pods do not end by themselves.

    So an object never starts on it only because another Pod has finished.
    """

    def __init__(self, image: bytes, manifest_at: ManifestAt, now: int, budget: SearchBudget) -> None:
        self._state = decode_state(image)
        self._now = max(now, self._state.at)
        self._manifest_at = manifest_at
        self._budget = budget
        self._made: dict[int, Mapping[str, Any]] = {}
        self._evicted: list[str] = []
        self._uids = _uids()
        for pod in self._state.pods.values():
            pod.run_us = None
        self._kubelet = Kubelet(self._state)
        self._controllers = ControllerManager(self._state)

    def after(self, edits: Sequence[Edit], goal: Goal) -> tuple[str, ...] | None:
        """Make `edits` and run until `goal` is reached; return the evicted Pods, None if it is never
        reached."""
        batch = self._batch()
        try:
            for edit in edits:
                make(batch, edit)
        except Refused:
            return None
        self._append(batch.payloads)
        end = self._now + LONGEST
        while not goal.reached(self._state):
            if not self._step():
                due = self._next_due()
                if due is None or due > end:
                    return None
                self._now = max(self._now, due)
        return tuple(self._evicted)

    def _step(self) -> bool:
        """Do the next thing that is due; False if there is none. Nodes and controllers act before the
        scheduler, as in the worker."""
        due = self._kubelet.next_due(self._state)
        if due is not None and due <= self._now:
            batch = self._batch()
            self._kubelet.act(self._state, batch, self._now)
            self._append(batch.payloads)
            return True
        if self._controllers.has_work:
            batch = self._batch()
            self._controllers.act(self._state, batch)
            self._append(batch.payloads)
            return True
        self._budget.spend()
        decision = decide(self._state, self._now)
        if decision is None:
            return False
        self._evicted += [payload.pod for payload in decision.payloads if isinstance(payload, PodEvicted)]
        self._append(decision.payloads)
        return True

    def _next_due(self) -> int | None:
        return earliest(self._kubelet.next_due(self._state), self._state.queue.next_due())

    def _batch(self) -> Batch:
        return Batch(self._state, self._manifest, now=self._now, new_uid=self._uids.__next__)

    def _manifest(self, position: int) -> Mapping[str, Any]:
        return self._made[position] if position in self._made else self._manifest_at(position)

    def _append(self, payloads: Sequence[Payload]) -> None:
        first = self._state.position + 1
        events = [Event(position, self._now, payload) for position, payload in enumerate(payloads, first)]
        fold(self._state, events)
        for event in events:
            payload = event.payload
            if isinstance(payload, Added | Updated | PodAdded | PodUpdated) and payload.object is not UNSET:
                self._made[event.position] = msgspec.json.decode(payload.object)
            if isinstance(payload, PodAdded | PodUpdated) and payload.key in self._state.pods:
                self._state.pods[payload.key].run_us = None
        self._kubelet.observe(self._state, events)
        self._controllers.observe(self._state, events)


def make(batch: Batch, edit: Edit) -> list[Edit]:
    """Make an edit on `batch` like a request of a user. Raises a Refused if it is not admitted.

    Returns edits that do the same without a Rewrite.
    """
    match edit:
        case PutObject(manifest):
            batch.apply(manifest, namespace=None)
        case Configure(document):
            batch.configure(document)
        case DeleteObject(kind, key):
            batch.delete(kind_named(kind), key)
        case ChangeObject(kind, key, rewrite):
            return [_apply(batch, deepcopy(_stored(batch, kind, key)), rewrite)]
        case RecreateObjects(pods, others, rewrite):
            members = [("Pod", key) for key in pods]
            made = [as_asked(_stored(batch, *each)) for each in (*others, *members)]
            deletions = [DeleteObject(*each) for each in (*members, *reversed(others))]
            for deletion in deletions:
                make(batch, deletion)
            return [*deletions, *(_apply(batch, manifest, rewrite) for manifest in made)]
    return [edit]


def _stored(batch: Batch, kind: str, key: str) -> Manifest:
    stored = batch.get(kind, key)
    if stored is None:
        raise not_found(kind_named(kind), key.rpartition("/")[2])
    return dict(stored)


def _apply(batch: Batch, manifest: Manifest, rewrite: Rewrite) -> PutObject:
    rewrite(manifest)
    batch.apply(manifest, namespace=None)
    return PutObject(manifest)
