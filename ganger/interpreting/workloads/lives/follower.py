"""Turns the events of a log into the lives of Pods. No other reader of the past interprets these events.

The follower needs no State. So it gives a Pod the same life from the whole log as from the events that an
index has for that Pod and its node. Only a Pod that was already terminating when a gap of a record began
needs more: `pod_gap` dates its end.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, Final

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.kube.job_indexes import COMPLETION_INDEX
from ganger.domain.kube.messages import PREEMPTION_REASONS
from ganger.domain.kube.taints import NO_EXECUTE, Toleration, parse_toleration
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import DISRUPTION_TARGET, TERMINAL_PHASES, Pod
from ganger.domain.state.stored_manifests import ObservedStatus, parse_time_or, read_status
from ganger.interpreting.findings.stops import FAILURES, StopCause, StopDetail, StopSign
from ganger.interpreting.workloads.jobs.lasting_kinds import PER_NODE_KINDS
from ganger.interpreting.workloads.jobs.owners import REVISION_HASH, TEMPLATE_HASH
from ganger.interpreting.workloads.lives.node_trouble import (
    NO_TROUBLE,
    NodeTrouble,
    note_deleted_node,
    read_node_trouble,
)
from ganger.interpreting.workloads.lives.pod_life import LOG_DELAY_US, LifeStage, PodLife, SeenTime
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.interpreting.workloads.reporters.kubelet import ContainerReport, container_reports

_ADMISSION_GATE: Final = "kueue.x-k8s.io/admission"
_NO_TIMES: Final = ev.PodTimes()
_STALE_CONDITION_US: Final = 120 * SECOND
"""After this time, Kubernetes withdraws the condition DisruptionTarget of a Pod that is not deleted."""
_CATCH_UP_US: Final = 10 * SECOND
"""For so long after a gap, a resumed watch may still bring the changes of that gap."""


class _Fields(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """A base for structs that decode some fields of a manifest."""


class _Named(_Fields, frozen=True):
    name: str = ""
    kind: str = ""


class _Labels(_Fields, frozen=True):
    index: str = msgspec.field(default="", name=COMPLETION_INDEX)
    template_hash: str = msgspec.field(default="", name=TEMPLATE_HASH)
    revision_hash: str = msgspec.field(default="", name=REVISION_HASH)


class _Metadata(_Fields, frozen=True):
    uid: str = ""
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    deletion_grace_period_seconds: int | None = None
    labels: _Labels | None = None
    owner_references: list[_Named] | None = None


class _PodSpec(_Fields, frozen=True):
    scheduling_gates: list[_Named] | None = None
    tolerations: msgspec.Raw = msgspec.Raw(b"null")


class _Pod(_Fields, frozen=True):
    metadata: _Metadata
    spec: _PodSpec = _PodSpec()
    status: ObservedStatus = msgspec.field(default_factory=ObservedStatus)


_decode_pod: Final = msgspec.json.Decoder(_Pod).decode


def seen_time_in(observed: ev.ClusterObserved | None, at: int) -> SeenTime:
    """Return the rule for the times in a log. A list of objects has seen no change as it happened."""
    is_list = observed is not None and observed.source == "objects"
    return SeenTime(at, 0) if is_list else SeenTime(at)


class PodFollower:
    """Follows Pods through events in the order of the log. It skips the events of Pods that it has not met.

    `observed` is the log's `State.observed`. `by_uid` has all lives, the oldest first, and `present` those
    of the Pods that exist, by key. To go on from a checkpoint, pass its `nodes`, and `adopt` its lives.
    """

    def __init__(
        self, observed: ev.ClusterObserved | None, nodes: dict[str, NodeTrouble] | None = None
    ) -> None:
        self.by_uid: dict[str, PodLife] = {}
        self.present: dict[str, PodLife] = {}
        self.nodes = {} if nodes is None else nodes
        self.seen = seen_time_in(observed, 0)
        self.pod_gap: ev.NotWatched | None = None
        """The last gap in the watch of Pods. A reader of the whole log sets it."""
        self._position = 0
        self._evicted: dict[str, PodLife] = {}
        """By uid, the evicted Pods whose node's change may still come: nodes have their own watch."""
        self._silent: dict[str, PodLife] = {}

    def apply(self, event: ev.Event) -> PodLife | None:
        """Follow one event. Return the life that it is about, if any."""
        if event.at != self.seen.at:
            self.move_to(event.at)
        self._position = event.position
        follow = _RULES.get(type(event.payload))
        return None if follow is None else follow(self, event.payload)

    def move_to(self, at: int) -> None:
        self.seen = SeenTime(at, self.seen.slack)

    def add_sign(self, key: str, uid: str, sign: StopSign) -> PodLife | None:
        """Give a sign of the last event to its Pod, and return that Pod's life; None for an unknown Pod."""
        life = self.by_uid.get(uid) if uid else self.present.get(key)
        if life is None and uid == key and key in self.present and self.present[key].created < sign.at:
            life = self.present[key]  # the taint manager's Event has only the Pod's name
        if life is None:
            return None
        node = self.nodes.get(life.node, NO_TROUBLE)
        if sign.cause is StopCause.EVICTED or sign.detail == StopDetail.TAINT:
            self._note_eviction(life, node)
        if sign.cause is StopCause.NODE_LOST and sign.is_no_stop:
            life.was_silent = True
            self._silent[life.uid] = life
            self._update_outage(life, node.lost)
        elif sign.cause is StopCause.NODE_LOST:
            life.node_lost = node.lost or life.node_lost
        life.add_sign(sign)
        return life

    def _note_eviction(self, life: PodLife, node: NodeTrouble) -> None:
        if life.eviction_seen is None:
            life.eviction_seen = self.seen.at
            self._evicted[life.uid] = life
            _explain_eviction(life, node)

    def _note_deletion(self, life: PodLife) -> None:
        """Note what the node shows of a deletion that has just begun, unless the Pod itself shows a cause."""
        if life.started is None or life.is_daemon or life.disrupted is not None:
            return
        node = self.nodes.get(life.node, NO_TROUBLE)
        life.deletion_position = self._position
        life.node_lost = life.node_lost or node.lost
        self._note_eviction(life, node)

    def add_stored_pod(self, pod: Pod, at: int) -> PodLife:
        """Begin or complete a life from the State of the time `at`, where the Pod's events are missing."""
        self.move_to(at)
        life = self.by_uid.get(pod.uid)
        if life is None:
            life = PodLife(key=pod.key, uid=pod.uid, group=pod.group, position=pod.arrival)
            life.created = SeenTime(pod.queued_us, self.seen.slack).log_or_object_time(pod.created_us)
            labels = dict(pod.labels)
            life.index = labels.get(COMPLETION_INDEX, "")
            life.revision = labels.get(TEMPLATE_HASH) or labels.get(REVISION_HASH, "")
            life.tolerations = tuple((each, None) for each in pod.spec.shape.tolerations)  # it has no seconds
            self.adopt(life, exists=True)
        elif life.start_position == pod.manifest > pod.arrival:
            life.started = None  # its last manifest shows that it ran, but not since when
        if pod.terminal and life.ended is None:
            life.phase = ""  # no event has shown its end, so `left` stays unknown
        _set_gates(life, pod.spec.gates, life.created)
        if (said := pod.disruption) is not None and said.status == "True":
            life.disrupted = said.since
            life.preempted = said.since if said.reason in PREEMPTION_REASONS else None
        times = _NO_TIMES
        is_starting = life.bound is not None and pod.phase == "Pending"
        if pod.node is not None and pod.assumed is not None:
            _give_room(life, pod.node, pod.assumed, LifeStage.ASSUMED)
        elif pod.node is not None and life.started is None and not is_starting:
            scheduled = life.bound or (pod.condition.since if pod.condition else None)
            times = ev.PodTimes(scheduled=scheduled)
            life.bound = life.assigned = None
        deleted = None if pod.deletion is None else pod.deletion.at
        if pod.deletion is not None and pod.deletion_observed:
            life.deadline = pod.deletion.at + pod.deletion.grace * SECOND
        self._update(life, pod.bound_to, pod.phase, pod.started_us, deleted, times)
        return life

    def adopt(self, life: PodLife, *, exists: bool) -> None:
        self.by_uid[life.uid] = life
        if exists:
            self.present[life.key] = life
        if life.eviction_seen is not None:
            self._evicted[life.uid] = life
        if life.was_silent:
            self._silent[life.uid] = life

    def forget(self, life: PodLife) -> None:
        """Stop following a Pod. A fold of a long log calls this for the Pods that it needs no more."""
        self.by_uid.pop(life.uid, None)
        self._evicted.pop(life.uid, None)
        self._silent.pop(life.uid, None)
        if self.present.get(life.key) is life:
            del self.present[life.key]

    # Manifests and phases

    def _on_added(self, added: ev.PodAdded) -> PodLife:
        manifest = _decode_pod(added.object)
        metadata = manifest.metadata
        created = self.seen.log_or_object_time(parse_time_or(metadata.creation_timestamp, self.seen.at))
        life = PodLife(
            key=added.key, uid=metadata.uid, group=added.group, position=self._position, created=created
        )
        if created < self.seen.at:
            life.seen_late = self.seen.at
        if metadata.labels is not None:
            life.index = metadata.labels.index
            life.revision = metadata.labels.template_hash or metadata.labels.revision_hash
        self.by_uid[life.uid] = self.present[life.key] = life
        self._read_status(life, added, manifest.status, self._read_manifest(life, manifest, created))
        return life

    def _on_updated(self, updated: ev.PodUpdated) -> PodLife | None:
        life = self.present.get(updated.key)
        if life is None:
            return None
        was_deleted = life.was_deleted
        life.group = updated.group or life.group
        deleted = None if updated.deletion is None else updated.deletion.at
        if updated.spared:
            _spare(life)
        elif updated.object is not UNSET:
            manifest = _decode_pod(updated.object)
            marked = self._read_manifest(life, manifest, self.seen.at)
            if marked is not None and marked < self.seen.at and not was_deleted:
                life.deletion_seen_late = self.seen.at
            self._read_status(life, updated, manifest.status, deleted or marked)
        elif updated.status is not UNSET:
            self._read_status(life, updated, read_status(updated.status), deleted)
        elif deleted is not None:
            _begin_deletion(life, deleted)
        if life.was_deleted and not was_deleted:
            self._note_deletion(life)
        return life

    def _read_manifest(self, life: PodLife, manifest: _Pod, at: int) -> int | None:
        """Note a Pod's owner, tolerations and gates. Return when its deletion began, if it has."""
        metadata = manifest.metadata
        if metadata.owner_references:
            owner = metadata.owner_references[0]
            set_owner(life, owner.kind, owner.name)
        life.tolerations = _read_tolerations(bytes(manifest.spec.tolerations))
        gates = manifest.spec.scheduling_gates
        _set_gates(life, tuple(each.name for each in gates) if gates else (), at)
        if metadata.deletion_timestamp is None:
            return None
        grace = (metadata.deletion_grace_period_seconds or 0) * SECOND
        life.deadline = parse_time_or(metadata.deletion_timestamp, at)
        return self.seen.log_or_object_time(life.deadline - grace)

    def _read_status(
        self, life: PodLife, change: ev.PodAdded | ev.PodUpdated, status: ObservedStatus, deleted: int | None
    ) -> None:
        start_time = None
        if status.start_time is not None and life.started is None:
            start_time = parse_time_or(status.start_time, self.seen.at)
        self._update(life, change.node, status.phase, start_time, deleted, change.times or _NO_TIMES)

    def _update(
        self,
        life: PodLife,
        node: str | None,
        phase: str,
        start_time: int | None,
        deleted: int | None,
        times: ev.PodTimes,
    ) -> None:
        was_seen = bool(life.phase)
        life.phase = phase
        if life.stage > LifeStage.LEAVING:
            return
        stays_assumed = life.stage is LifeStage.ASSUMED and phase == "Pending"
        if node is not None and life.started is None and not stays_assumed:
            is_deleted = life.was_deleted or deleted is not None
            has_failed_alone = phase == "Failed" and start_time is not None and not is_deleted
            has_run = phase in ("Running", "Succeeded") or has_failed_alone
            self._date_start(life, node, start_time, times.scheduled, has_run=has_run)
        if phase in TERMINAL_PHASES:
            self._finish(life, times.finished, deleted, was_seen=was_seen)
        elif deleted is not None:
            _begin_deletion(life, deleted)

    def _date_start(
        self, life: PodLife, node: str, start_time: int | None, scheduled: int | None, *, has_run: bool
    ) -> None:
        """Note when a Pod was bound and started. Its own times count if the log has missed its binding."""
        seen = self.seen
        if life.bound is None or life.bound == seen.at:
            is_undated = start_time is None and has_run and life.bound is None
            started = seen.log_or_object_time(life.created if is_undated else start_time)
            _bind(life, node, max(life.created, min(started, seen.log_or_object_time(scheduled))))
        elif life.phase == "Running":
            started = seen.at  # the `startTime` comes before images are pulled
        else:
            started = start_time or 0
        if has_run and life.ended is None and (life.phase == "Succeeded" or not life.cannot_start):
            life.started = max(started, life.bound or 0)
            life.phase_seen, life.start_position = seen.at, self._position

    def _finish(self, life: PodLife, finished: int | None, deleted: int | None, *, was_seen: bool) -> None:
        at = self._leaving_time(life) if finished is None else self.seen.log_or_object_time(finished)
        if deleted is not None and deleted <= at:
            life.end(_end_time(life, deleted), was_deleted=True)
        is_success = life.phase == "Succeeded" and life.disrupted is None and bool(life.node)
        life.end(_end_time(life, at), has_succeeded=is_success)
        if life.node and (was_seen or finished is not None):
            life.left = at
            life.has_finish_time = finished is not None
        life.stage = LifeStage.SUCCEEDED if life.has_succeeded else LifeStage.OVER

    def _on_deleted(self, deleted: ev.PodDeleted) -> PodLife | None:
        life = self.present.pop(deleted.key, None)
        if life is None:
            return None
        life.removed = self.seen.at
        if life.ended is None:
            self._note_deletion(life)
        if life.stage <= LifeStage.LEAVING:
            life.end(_end_time(life, self.seen.at), was_deleted=True)
            life.left = self._leaving_time(life) if life.node else None
            life.stage = LifeStage.OVER
        return life

    def _leaving_time(self, life: PodLife) -> int:
        """Date a Pod's undated end: now, or by its deadline if the log sees it late.

        A Pod can outlive its deadline, so it counts for as long as the log has watched it.
        """
        now, gap = self.seen.at, self.pod_gap
        if life.deadline is None:
            return now
        if gap is not None and (gap.until is None or now <= gap.until + _CATCH_UP_US):
            watched_until = gap.since
        elif life.deletion_seen_late is not None and now <= life.deletion_seen_late + LOG_DELAY_US:
            watched_until = 0
        else:
            return now
        left = self.seen.log_or_object_time(max(life.deadline, watched_until))
        return max(left, life.started or life.assigned or 0)

    # Decisions of schedulers

    def _on_assumed(self, assumed: ev.PodAssumed) -> PodLife | None:
        if (life := self.present.get(assumed.pod)) is not None:
            _give_room(life, assumed.node, self.seen.at, LifeStage.ASSUMED)
        return life

    def _on_bound(self, bound: ev.PodBound | ev.PodPlaced) -> PodLife | None:
        if (life := self.present.get(bound.pod)) is not None and life.bound is None:
            _bind(life, bound.node, self.seen.at)
        return life

    def _on_binding_failed(self, failed: ev.BindingFailed) -> PodLife | None:
        if (life := self.present.get(failed.pod)) is not None:
            life.node = ""
            life.assigned = life.bound = life.started = None
            life.stage = LifeStage.PENDING if life.ended is None else LifeStage.OVER
        return life

    def _on_evicted(self, evicted: ev.PodEvicted) -> PodLife | None:
        if (life := self.present.get(evicted.pod)) is not None:
            life.disrupted = evicted.at
            life.was_released = evicted.released
            if not evicted.released:
                life.preempted = self.seen.log_or_object_time(evicted.at)
            _begin_deletion(life, evicted.at)
        return life

    def _on_verdict(self, said: ev.VerdictObserved) -> PodLife | None:
        life = self.by_uid.get(said.uid) if said.subject.startswith("Pod/") else None
        if life is None:
            return None
        if said.status == "True" and said.reason in PREEMPTION_REASONS and life.preempted is None:
            life.preempted = self.seen.log_or_object_time(said.since)
        if said.condition == DISRUPTION_TARGET and said.status == "True":
            life.disrupted = said.since
            if life.ended is not None:
                life.ended = _end_time(life, life.ended)
        elif said.condition == DISRUPTION_TARGET:
            _withdraw_disruption(life)
        return life

    # Containers

    def _on_object(self, change: ev.ObjectObserved | ev.ObjectGone) -> PodLife | None:
        if change.kind != POD_STATUS.name:
            return None
        if isinstance(change, ev.ObjectGone):
            return self.read_containers(change.key, {})
        return self.read_containers(change.key, msgspec.json.decode(change.object)["status"])

    def read_containers(self, key: str, status: Mapping[str, Any]) -> PodLife | None:
        """Note the trouble in a Pod's status, which is empty once the trouble is over.

        The phase alone does not prove a start. A rejected Pod has the phase Failed, and a Pod whose
        containers the runtime cannot start has the phase Running while the kubelet tries again.
        """
        life = self.present.get(key)
        if life is None:
            return None
        seen = self.seen
        main = [each for each in container_reports(status) if not each.is_init]
        down = [each for each in main if _is_down(each)]
        is_doubted = bool(down) or (life.phase == "Failed" and bool(main or status.get("reason")))
        is_unproved = life.started is None or seen.at - life.phase_seen <= LOG_DELAY_US
        life.cannot_start = is_doubted and is_unproved and not any(map(_has_begun, main))
        if life.cannot_start:
            life.started = None
        elif life.started is None and life.phase == "Running" and life.stage is LifeStage.ON_NODE:
            life.started = seen.at
        life.is_failing = bool(down)
        exits = (each.failure.ended for each in down if each.failure and each.failure.ended)
        starts = (each.began for each in main if each.began)
        self._update_outage(life, min(exits, default=None) if down else max(starts, default=None))
        return life

    def _update_outage(self, life: PodLife, since: int | None) -> None:
        lacks_node = life.was_silent and self.nodes.get(life.node, NO_TROUBLE).lost is not None
        if (
            life.started is not None
            and life.ended is None
            and life.is_down != (life.is_failing or lacks_node)
        ):
            life.outages += (max(self.seen.log_or_object_time(since), life.started, *life.outages[-1:]),)

    # Nodes

    def _on_node(self, change: ev.NodeAdded | ev.NodeUpdated) -> None:
        if change.object is not UNSET:
            self.read_node(change.key, change.object)

    def read_node(self, name: str, manifest: msgspec.Raw | bytes) -> None:
        trouble = read_node_trouble(manifest, self.nodes.get(name, NO_TROUBLE), self.seen.at)
        if trouble == NO_TROUBLE:
            self.nodes.pop(name, None)
        else:
            self.nodes[name] = trouble
        for life in self._silent.values():
            if life.node == name:
                self._update_outage(life, trouble.lost)
        for life in list(self._evicted.values()):
            if self.seen.at - (life.eviction_seen or 0) > LOG_DELAY_US:
                del self._evicted[life.uid]
            elif life.node == name:
                _explain_eviction(life, trouble)

    def _on_node_deleted(self, deleted: ev.NodeDeleted) -> None:
        note_deleted_node(self.nodes, deleted.key, self.seen.at)

    def _on_cluster_observed(self, observed: ev.ClusterObserved) -> None:
        self.seen = seen_time_in(observed, self.seen.at)


_RULES: Final[Mapping[type, Callable[[PodFollower, Any], PodLife | None]]] = {
    ev.PodAdded: PodFollower._on_added,
    ev.PodUpdated: PodFollower._on_updated,
    ev.PodDeleted: PodFollower._on_deleted,
    ev.PodAssumed: PodFollower._on_assumed,
    ev.PodBound: PodFollower._on_bound,
    ev.PodPlaced: PodFollower._on_bound,
    ev.BindingCompleted: PodFollower._on_bound,
    ev.BindingFailed: PodFollower._on_binding_failed,
    ev.PodEvicted: PodFollower._on_evicted,
    ev.VerdictObserved: PodFollower._on_verdict,
    ev.ObjectObserved: PodFollower._on_object,
    ev.ObjectGone: PodFollower._on_object,
    ev.NodeAdded: PodFollower._on_node,
    ev.NodeUpdated: PodFollower._on_node,
    ev.NodeDeleted: PodFollower._on_node_deleted,
    ev.ClusterObserved: PodFollower._on_cluster_observed,
}


def set_owner(life: PodLife, kind: str, name: str) -> None:
    life.owner = name
    life.is_daemon = kind in PER_NODE_KINDS
    life.is_owned_by_pod = kind == "Pod"


@lru_cache(maxsize=256)
def _read_tolerations(listed: bytes) -> tuple[tuple[Toleration, int | None], ...]:
    parsed = (
        (parse_toleration(each), each.get("tolerationSeconds")) for each in msgspec.json.decode(listed) or ()
    )
    return tuple((each, seconds) for each, seconds in parsed if each.effect in ("", NO_EXECUTE))


def _set_gates(life: PodLife, gates: tuple[str, ...], at: int) -> None:
    if life.ungated is None and not gates:
        life.ungated = at
    if life.stage <= LifeStage.PENDING:
        life.stage = LifeStage.GATED if _ADMISSION_GATE in gates else LifeStage.PENDING


def _give_room(life: PodLife, node: str, at: int, stage: LifeStage) -> None:
    if life.assigned is None or at < life.assigned or node != life.node:
        life.assigned = at
    life.node = node
    if life.left is None:
        life.stage = stage if life.ended is None else LifeStage.LEAVING


def _bind(life: PodLife, node: str, at: int) -> None:
    _give_room(life, node, at, LifeStage.ON_NODE)
    life.bound = at


def _begin_deletion(life: PodLife, at: int) -> None:
    life.end(_end_time(life, at), was_deleted=True)
    if life.stage < LifeStage.LEAVING:
        life.stage = LifeStage.LEAVING if life.node else LifeStage.OVER


def _end_time(life: PodLife, seen_at: int) -> int:
    """Date an end that the log saw late by the Pod's disruption, if it has such a condition."""
    if life.disrupted is not None and seen_at - life.disrupted > _STALE_CONDITION_US:
        return life.disrupted
    return seen_at


def _spare(life: PodLife) -> None:
    """Let a life go on, since its eviction was called off."""
    if life.stage is LifeStage.LEAVING:
        life.ended = None
        life.was_deleted = False
        life.deletion_position = 0
        life.stage = LifeStage.ASSUMED if life.bound is None else LifeStage.ON_NODE
    _withdraw_disruption(life)


def _withdraw_disruption(life: PodLife) -> None:
    life.disrupted = life.preempted = None
    life.was_released = False
    if life.ended is None:
        life.signs = tuple(sign for sign in life.signs if sign.cause in FAILURES)
        life.eviction_seen = life.node_lost = None
        life.was_cordoned = False
        life.evicting_taints = life.untolerated_taints = ()


def _explain_eviction(life: PodLife, node: NodeTrouble) -> None:
    life.was_cordoned |= node.is_cordoned
    life.evicting_taints = life.evicting_taints or node.evicting_taints
    latest = (life.eviction_seen or 0) + LOG_DELAY_US
    life.untolerated_taints = life.untolerated_taints or tuple(node.untolerated_keys(life, latest))


def _is_down(container: ContainerReport) -> bool:
    if container.failure is None:
        return bool(container.waits)
    return not container.is_healthy(container.failure.ended)


def _has_begun(container: ContainerReport) -> bool:
    if container.is_running or (container.has_ended and not container.failure):
        return True
    return any(end is not None and end.began for end in (container.failure, container.before))
