"""Replays the requests of a record in a fork, without what followed from the record's own scheduler."""

import heapq
from collections import defaultdict
from collections.abc import Iterable, Mapping
from copy import copy
from dataclasses import dataclass
from itertools import count
from typing import Any, Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.events.envelope import OBSERVER, canonical_json
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP, Kind, kind_named
from ganger.domain.objects import TERMINAL_PHASES, Pod, PodStage
from ganger.domain.state.state import State
from ganger.history.followed_pods import UNREAD_TYPES
from ganger.interpreting.admission.groups import PROTECTION_FINALIZER
from ganger.interpreting.workloads.lives.follower import PodFollower
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.store.log_reader import LogReader
from ganger.whatif.forking.read_object_replay import ReadObjectReplayer
from ganger.whatif.forking.request_replay import RequestReplayer, replay_pod_update
from ganger.whatif.forking.simulated_pods import SimulatedPods, controller_uid_or
from ganger.worker.batch import Batch
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import ClusterView
from ganger.worker.controllers.controller import existing_manifest
from ganger.worker.cycle_worker import earliest_time
from ganger.worker.kubelet import pod_status_of

# Creates and ends the Pods of a record in a fork, which has a scheduler of its own.
#
# A record mixes what users asked for with what followed from the decisions of its scheduler. So its events
# cannot be repeated as they are. Each Pod follows its recorded times instead:
#
# - If it finished, it runs as long as it did, from its start in the fork. It is not removed before.
# - If it was deleted before it finished, it is deleted at the same time.
# - If it was preempted, it is spared unless the fork preempts it, too. A spared Pod stands in for the
#   replacement that its controller made, and ends as that did, but not before the replacement's creation.
#   Without a replacement, it ends when its group is deleted, in the same way as the last other member. If the
#   fork does preempt it, the shutdown takes the recorded time, and the replacement is created.
# - If the change has let its job create Pods earlier, one of these Pods stands in for it in the same way.
#
# A deleted group stays until its Pods have ended. If its last member was deleted unfinished, so are its Pods.


@dataclass(eq=False, slots=True)
class ReplayedPod:
    """A recorded Pod that a fork replays. `manifest` is a log position, `started` its start in the fork."""

    key: str
    uid: str
    manifest: int
    life: PodLife
    ends_like: PodLife
    """The life that decides the Pod's end: its own, its replacement's, or its group's last member's."""
    started: int | None = None
    creation: ev.PodAdded | None = None
    """The pending creation of the Pod. It is delayed while the name is taken, or by a `stand_in`."""
    stand_in: ReplayedPod | None = None
    replacement: ReplayedPod | None = None

    def pod_in_fork(self, state: State) -> Pod | None:
        pod = state.pods.get(self.key)
        return pod if pod is not None and pod.uid == self.uid else None

    def is_active_in_fork(self, state: State) -> bool:
        """Return True if the Pod waits or runs in the fork, and is not being deleted."""
        pod = self.pod_in_fork(state)
        return self.creation is not None or (pod is not None and not pod.terminal and pod.deletion is None)

    def next_step_time(self, state: State) -> int | None:
        """Return when the fork creates, finishes or removes the Pod; None if an event must come first."""
        if self.creation is not None:
            return 0 if self.stand_in is None and self.key not in state.pods else None
        pod, life = self.pod_in_fork(state), self.ends_like
        if pod is None:
            return None
        if pod.terminal:
            return life.removed if pod.deletion is None else self.life.removed
        if pod.deletion_observed:
            return self.life.over
        evicted = None if pod.deletion is None else _shutdown_time(self.life, pod.deletion.at)
        if not _was_cancelled(life):
            return earliest_time(evicted, _finish_time(life, self.started))
        shuts_down = life is self.life and pod.bound_to is not None
        return earliest_time(evicted, life.over if shuts_down else life.ended)


def _has_finished(life: PodLife) -> bool:
    """Return whether a Pod succeeded or failed on its node, before any deletion."""
    return life.phase in TERMINAL_PHASES and life.bound is not None and not life.was_deleted


def _was_cancelled(life: PodLife) -> bool:
    """Return whether a Pod was stopped before it finished, other than by a scheduler."""
    return life.ended is not None and not _has_finished(life) and not life.is_victim


def _finish_time(life: PodLife, start: int | None) -> int | None:
    """Return when a Pod finishes if it gets its node at `start`; None if that is not known."""
    if life.is_victim or not _has_finished(life):
        return None
    return _shifted_end_time(life.over, life.bound, start)


def _shutdown_time(life: PodLife, eviction: int) -> int | None:
    """Return when a Pod has shut down if it is evicted at `eviction`; None if that is not known."""
    if _has_finished(life):
        return None
    return _shifted_end_time(life.left, life.ended, eviction)


def _shifted_end_time(end: int | None, begin: int | None, new_begin: int | None) -> int | None:
    return None if end is None or begin is None or new_begin is None else new_begin + end - begin


class PodReplayer:
    """Replays the creation and the end of recorded Pods in a fork, up to log position `until`.

    A Pod's life is read lazily, at its first event, so a short simulation reads little.
    """

    def __init__(self, log: LogReader, fork: Cluster, until: int) -> None:
        self._log, self._fork, self._after, self._until = log, fork, fork.position, until
        self._begin = fork.state.at
        self._unread = {key: copy(pod) for key, pod in fork.state.pods.items()}
        self._named: defaultdict[str, list[ReplayedPod]] = defaultdict(list)
        self._plans: list[tuple[int, int, ReplayedPod]] = []
        self._order = count()
        self._simulated = SimulatedPods(fork)
        self.stand_ins: list[ReplayedPod] = []
        """The Pods that the fork has created for a job, and that end like recorded Pods."""
        fork.listen(self._reschedule_changed_pods)

    def pods_with_key(self, key: str) -> list[ReplayedPod]:
        """Return the replayed Pods that share this namespace and name, the newest last."""
        if (old := self._unread.pop(key, None)) is not None:
            life = self._read_life(key, self._after, old)
            started = None if old.bound_to is None else life.bound
            self._named[key].append(ReplayedPod(key, old.uid, old.manifest, life, life, started))
        return self._named[key]

    def add(self, added: ev.PodAdded, position: int, victim: ReplayedPod | None) -> None:
        """Add the Pod that the record creates at `position`, as the replacement of `victim` if given."""
        life = self._read_life(added.key, position - 1)
        started = None if added.node is None else life.bound
        new = ReplayedPod(added.key, life.uid, position, life, life, started, creation=added)
        state = self._fork.state
        older = (each for each in self.pods_with_key(new.key) if each.creation or each.pod_in_fork(state))
        self._named[new.key] = [*older, new]
        victim = victim or self._simulated_pod_like(added, life)
        if victim is not None and (spared := victim.stand_in or victim).is_active_in_fork(state):
            new.stand_in, spared.replacement, spared.ends_like = spared, new, life
            self.schedule_next_step(spared)
        self.schedule_next_step(new)

    def _simulated_pod_like(self, added: ev.PodAdded, life: PodLife) -> ReplayedPod | None:
        """Give the `life` of a recorded Pod to a Pod that the fork has created for the same job."""
        pod = self._simulated.pop_pod_like(added)
        if pod is None:
            return None
        made = ReplayedPod(pod.key, pod.uid, pod.manifest, life, life, self._simulated.started.get(pod.key))
        self._named[pod.key].insert(0, made)
        self.stand_ins.append(made)
        return made

    def _read_life(self, key: str, after: int, stored: Pod | None = None) -> PodLife:
        """Follow through the record a Pod that is `stored` at the position `after`, or is added next."""
        follower = PodFollower(self._fork.state.observed)
        if stored is not None:
            follower.add_stored_pod(stored, self._begin)
        for each in self._log.history(f"Pod/{key}", after=after, until=self._until):
            if each.type not in UNREAD_TYPES:
                follower.apply(EVENT_READER.decode_event(each.type, each.line))
            if key not in follower.present:
                break
        return next(iter(follower.by_uid.values()))

    def schedule_next_step(self, recorded: ReplayedPod) -> None:
        """Queue the Pod's next creation, end or removal. Stale heap entries are dropped later."""
        if (due := recorded.next_step_time(self._fork.state)) is not None:
            heapq.heappush(self._plans, (due, next(self._order), recorded))

    def next_due(self) -> int | None:
        """Return the time of the next step of any Pod, in microseconds; None if nothing is planned."""
        while self._plans:
            due, _, recorded = self._plans[0]
            if due == recorded.next_step_time(self._fork.state):
                return due
            heapq.heappop(self._plans)
        return None

    def run_due_step(self, batch: Batch) -> None:
        """Add to `batch` the creation, end or removal of the Pod whose time `next_due` just returned."""
        *_, recorded = heapq.heappop(self._plans)
        if recorded.creation is not None:
            batch.payloads.append(recorded.creation)
            recorded.creation = None
            return
        recorded.replacement = None  # it was not needed
        pod = self._fork.state.pods[recorded.key]
        if _has_finished(recorded.ends_like) and recorded.is_active_in_fork(self._fork.state):
            batch.set_pod_status(pod.key, pod_status_of(pod, recorded.ends_like.phase, batch.now))
        else:
            batch.remove(POD, pod.key)

    def pods_with_unknown_run_time(self) -> list[str]:
        """Return the keys of Pods preempted only in the recording, whose run time is thus unknown."""
        return [
            each.key
            for named in self._named.values()
            for each in named
            if each.ends_like.is_victim
            and (each.ends_like.ended or 0) <= self._fork.clock.now()
            and each.started is not None
            and each.is_active_in_fork(self._fork.state)
        ]

    def _reschedule_changed_pods(self, state: State, events: Iterable[ev.Event]) -> None:
        for event in events:
            if isinstance(event.payload, ev.PodAdded | ev.PodUpdated | ev.PodDeleted):
                self._sync_pod_and_reschedule(state, event.payload.key, event.at)
            elif isinstance(event.payload, ev.PodBound | ev.PodPlaced | ev.PodEvicted):
                self._sync_pod_and_reschedule(state, event.payload.pod, event.at)

    def _sync_pod_and_reschedule(self, state: State, key: str, at: int) -> None:
        named = self.pods_with_key(key)
        if named and key in state.pods and not any(each.pod_in_fork(state) for each in named):
            # The change has created the Pod again, for example with another priority. Its work is the same.
            named[0].uid, named[0].started = state.pods[key].uid, None
        for recorded in named:
            pod = recorded.pod_in_fork(state)
            if recorded.started is None and pod is not None and pod.bound_to is not None:
                recorded.started = at
            if (needed := recorded.replacement) is not None and not recorded.is_active_in_fork(state):
                needed.stand_in = recorded.replacement = None
                self.schedule_next_step(needed)
            self.schedule_next_step(recorded)


_JOB_INDEX: Final = "batch.kubernetes.io/job-completion-index"


class RecordReplayer(RequestReplayer):
    """Replays in a fork the user requests recorded from a real cluster. `PodReplayer` handles Pods."""

    def __init__(self, record: ClusterView, fork: Cluster, until: int) -> None:
        super().__init__(record, fork, until)
        self._record = record
        self._pods = PodReplayer(record.log, fork, until)
        self._read_objects = ReadObjectReplayer(fork.state)
        self._victims: dict[str, dict[str, ReplayedPod]] = {}
        """The Pods that were preempted in the record and not replaced yet, by `_replacement_key` and key."""
        self._stopped: set[ReplayedPod] = set()
        self._last_member: dict[str, PodLife] = {}
        """For each group, the last member that stopped in the record without a preemption."""

    @property
    def next_due(self) -> int | None:
        return earliest_time(self._pods.next_due(), super().next_due)

    @property
    def pods_with_unknown_run_time(self) -> list[str]:
        return self._pods.pods_with_unknown_run_time()

    @property
    def started_stand_ins(self) -> set[str]:
        return {each.key for each in self._pods.stand_ins if each.started is not None}

    @property
    def first_edits(self) -> Mapping[str, int]:
        return self._read_objects.first_edits

    def replay_next(self) -> None:
        due = self._pods.next_due()
        if due is None or due > self._fork.clock.now():
            super().replay_next()
            return
        batch = self._fork.new_batch()
        self._pods.run_due_step(batch)
        self._fork.append(batch.payloads, actor=OBSERVER)

    def _replay_event(self, batch: Batch, event: ev.Event) -> bool:
        match event.payload:
            case ev.PodAdded() as added:
                self._pods.add(added, event.position, self._pop_replaced_victim(added))
                return True
            case ev.PodUpdated() | ev.PodDeleted() as changed:
                return self._replay_pod_change(batch, changed, event.at)
            case ev.PodPlaced() as placed:
                return self._replay_foreign_binding(batch, placed)
            case ev.BindingFailed():
                return False  # the fork has bindings of its own
            case ev.NodeDeleted(key=key) if key in self._fork.state.node_records:
                batch.remove(NODE, key)
                return True
            case ev.PodGroupDeleted(key=key):
                self._delete_group(batch, key)
                return True
            case ev.CompositePodGroupDeleted(key=key) if batch.get(COMPOSITE_POD_GROUP.name, key):
                _delete_group_once_empty(batch, COMPOSITE_POD_GROUP, key)
                return True
            case ev.PodGroupAdded() | ev.CompositePodGroupAdded() as group if self._is_group_terminating(
                group
            ):
                batch.remove(kind_named(ev.kind_of(group)), group.key)
                batch.payloads.append(group)
                return True
            case ev.ObjectObserved() | ev.ObjectGone() as change:
                batch.payloads += self._read_objects.events_for(self._fork.state, change, event.at)
                return False  # no request to the scheduler
            case _:
                return super()._replay_event(batch, event)

    def _replay_foreign_binding(self, batch: Batch, placed: ev.PodPlaced) -> bool:
        """Bind a Pod that ganger does not schedule to its recorded node; return False if impossible."""
        state = self._fork.state
        pod = state.pods.get(placed.pod)
        is_left = pod is not None and pod.uid == placed.uid and state.stage_of(pod) is PodStage.FOREIGN
        if not is_left or placed.node not in state.node_records:
            return False
        batch.payloads.append(placed)
        return True

    def _is_group_terminating(self, added: ev.Added) -> bool:
        """Return True if a group of the same name is still terminating in the fork.

        The new group then takes over its Pods.
        """
        old = self._fork.state.groups_of_kind(ev.kind_of(added)).get(added.key)
        return old is not None and old.deletion is not None

    def _pop_replaced_victim(self, added: ev.PodAdded) -> ReplayedPod | None:
        """Pop the preempted Pod of the same controller that a new Pod replaces, preferring its name."""
        victims = self._victims.get(_replacement_key(added.key, msgspec.json.decode(added.object)))
        return victims.pop(added.key if added.key in victims else next(iter(victims))) if victims else None

    def _replay_pod_change(self, batch: Batch, changed: ev.PodUpdated | ev.PodDeleted, at: int) -> bool:
        recorded = self._pods.pods_with_key(changed.key)[-1]
        self._pods.schedule_next_step(recorded)
        life, pod = recorded.life, recorded.pod_in_fork(self._fork.state)
        if life.ended is not None and life.ended <= at:
            self._record_pod_stop(recorded, changed.group)
        if isinstance(changed, ev.PodDeleted):
            return not life.is_victim
        if changed.status is not UNSET:
            return False  # a report of a kubelet
        if recorded.creation is not None:
            recorded.creation = _merge_update_into_pod_added(recorded.creation, changed)
            return True
        if pod is None or (life.over is not None and life.over < at):
            return False
        if changed.object is not UNSET:
            keeps_deletion = _was_cancelled(life) and pod.bound_to is not None and pod.deletion is None
            changed = replace(changed, object=_strip_runtime_fields(changed.object, deleted=keeps_deletion))
        return replay_pod_update(batch, self._fork.state, pod, changed)

    def _record_pod_stop(self, recorded: ReplayedPod, group: str | None) -> None:
        if recorded in self._stopped:
            return
        self._stopped.add(recorded)
        if recorded.life.is_victim:
            maker = _replacement_key(recorded.key, self._record.manifest_at(recorded.manifest))
            self._victims.setdefault(maker, {})[recorded.key] = recorded
        elif group is not None:
            self._last_member[group] = recorded.life

    def _delete_group(self, batch: Batch, key: str) -> None:
        """Delete a PodGroup; it stays terminating while the fork runs Pods that the recording has stopped.

        Pods preempted only in the recording end as the group's last member did. If that member was deleted,
        the job was cancelled, so all its Pods are deleted.
        """
        state, last = self._fork.state, self._last_member.pop(key, None)
        if key not in state.groups:
            return
        members = state.members_of(key)
        left = [
            each
            for name in (*members.pending, *members.bound)
            for each in self._pods.pods_with_key(name)
            if each in self._stopped
        ]
        for each in left:
            if last and (
                each.ends_like.is_victim or (_was_cancelled(last) and not _was_cancelled(each.ends_like))
            ):
                each.ends_like = last
                self._pods.schedule_next_step(each)
        if left:
            _delete_group_once_empty(batch, POD_GROUP, key)
        else:
            batch.remove(POD_GROUP, key)


def _replacement_key(key: str, pod: Mapping[str, Any]) -> str:
    """Return the key that a Pod shares with its replacement: controller and Job index, or its own key."""
    labels = pod["metadata"].get("labels") or {}
    return f"{controller_uid_or(pod, key)}/{labels.get(_JOB_INDEX, '')}"


def _merge_update_into_pod_added(creation: ev.PodAdded, changed: ev.PodUpdated) -> ev.PodAdded:
    """Return the PodAdded event with an update folded in, such as a removed gate; unchanged once bound."""
    if changed.node is not None:
        return creation
    manifest = (
        creation.object if changed.object is UNSET else _strip_runtime_fields(changed.object, deleted=False)
    )
    return replace(creation, group=changed.group, object=manifest)


def _strip_runtime_fields(pod: msgspec.Raw, *, deleted: bool) -> msgspec.Raw:
    """Return the Pod without phase, start time, nominated node and, unless `deleted`, deletion fields."""
    manifest = msgspec.json.decode(pod)
    for field in ("phase", "startTime", "nominatedNodeName"):
        manifest.get("status", {}).pop(field, None)
    for field in () if deleted else ("deletionTimestamp", "deletionGracePeriodSeconds"):
        manifest["metadata"].pop(field, None)
    return msgspec.Raw(canonical_json(manifest))


def _delete_group_once_empty(batch: Batch, kind: Kind, key: str) -> None:
    """Delete a group, retaining only the finalizer that waits for its Pods: a fork removes no others."""
    group = existing_manifest(batch, kind, key)
    metadata = {**group["metadata"], "finalizers": [PROTECTION_FINALIZER] if kind is POD_GROUP else []}
    metadata.pop("deletionTimestamp", None)
    batch.replace_without_admission(kind, key, {**group, "metadata": metadata})
    batch.delete(kind, key)
