"""The fold from events to the rows of a report.

`job_index` knows the job of each Pod, group and object. `tracked_pods`, `tracked_parts` and `tracked_nodes`
note what their events do. A row is closed when its job has no member left, or has run and ended for good.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from hashlib import sha256
from itertools import filterfalse, takewhile
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.objects import Group, Pod
from ganger.domain.reducer import fold
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import parse_time_or, read_metadata
from ganger.history.followed_pods import read_events_of
from ganger.history.gaps import has_lost_pods
from ganger.interpreting.gpus.fractions import parse_gpu_fraction, scheduler_allows_fractions
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.lives.follower import PodFollower, set_owner
from ganger.interpreting.workloads.lives.node_trouble import NodeTrouble, note_deleted_node
from ganger.interpreting.workloads.read_kinds.kueue import LOCAL_QUEUE
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.interpreting.workloads.stops.signs import SubjectSign
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.report.job_index import JobIndex, OpenJobs
from ganger.report.job_stops import stops_of, with_stops
from ganger.report.rows import CapacityStep, JobRow, MissingPast
from ganger.report.rows_across_damage import RowBeforeSpan
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracked_nodes import NodeSteps, TrackedNodes
from ganger.report.tracked_parts import TrackedParts
from ganger.report.tracked_pods import TrackedPods
from ganger.report.tracked_signs import TrackedSigns, may_bring_signs
from ganger.worker.cluster_view import ClusterView

FORMAT: Final = 22
"""The version of the rows and of the result of `serialize_checkpoint`.

Raise it when the same log gives others.
"""

_STRAY_US: Final = 60 * SECOND
"""So long a sign and its object wait for each other, since each kind has its own list and watch."""


class _Checkpoint(msgspec.Struct):
    open: OpenJobs = msgspec.field(default_factory=OpenJobs)
    nodes: NodeSteps = msgspec.field(default_factory=NodeSteps)
    closed: list[JobRow] = []
    begins: int = 0
    """The time from which the log has all events of Pods."""
    pod_gap: ev.NotWatched | None = None
    node_troubles: dict[str, NodeTrouble] = {}
    strays: list[SubjectSign] = []
    """The signs about unknown objects, since the time `strays_since`."""
    strays_since: int = 0
    closing: dict[str, int] = {}
    """By id, when jobs have ended just after a stop. A late Event can still give its cause."""


def drop_periods_from_checkpoint(saved: bytes, ended_by: int) -> bytes:
    """Return a JobTracker's checkpoint without old GPU periods, and without the names of old nodes."""
    kept = msgspec.json.decode(saved, type=_Checkpoint)
    for job in kept.open.jobs.values():
        job.accounts.drop_periods(ended_by)
    in_use = {pod.life.node for job in kept.open.jobs.values() for pod in job.all_pods}
    for name, node in list(kept.node_troubles.items()):
        if node.deleted is not None and node.deleted <= ended_by and name not in in_use:
            del kept.node_troubles[name]
    return msgspec.json.encode(kept)


class JobTracker:
    """Applies log events to a State, and builds the report's job and capacity rows from them.

    To resume, pass as `saved` the checkpoint that was serialized at the same log position as `state`.
    Without `counts_stops`, the rows have no stops. Of the nodes, Pods and jobs' objects that `state` has
    already, it tracks those for whose subjects `is_wanted` is true.
    """

    FORMAT: Final = FORMAT

    def __init__(
        self,
        cluster: ClusterView,
        state: State,
        saved: bytes | None = None,
        *,
        counts_stops: bool = True,
        is_wanted: Callable[[str], bool] = lambda _: True,
    ) -> None:
        self.state = state
        self._kept = kept = _Checkpoint() if saved is None else msgspec.json.decode(saved, type=_Checkpoint)
        self.follower = PodFollower(state.observed, kept.node_troubles)
        self.follower.move_to(state.at)
        self.follower.pod_gap = kept.pod_gap
        self._filing = JobIndex(state, kept.open, self.follower)
        self._nodes = TrackedNodes(state, kept.nodes)
        self._pods = TrackedPods(state, self._filing, self._nodes, self.follower)
        self._parts = TrackedParts(state, self._filing, self._nodes, self._pods)
        self._notes = self._handlers_by_type()
        self._signs = TrackedSigns(cluster, state, self._filing, self.follower)
        self._counts_stops = counts_stops
        self._rows_before_span: dict[tuple[str, str], RowBeforeSpan] = {}
        """By subject and uid, the rows that open jobs had before an unreadable span."""
        self._open_rows: dict[bytes, JobRow] = {}
        """The last rows of the open jobs, by `_digest_of_inputs`. A server asks for them at every scrape."""
        if saved is None and state.position:
            kept.begins = state.at
            self._load_initial_state(cluster, is_wanted)

    @property
    def index(self) -> JobIndex:
        return self._filing

    def fold_events(self, events: Iterable[ev.Event]) -> None:
        """Apply events to the State and to the tracked jobs. Raises CorruptLog for an invalid event."""
        fold(self.state, self._yield_then_handle_events(events))

    def pop_closed_rows(self) -> tuple[list[JobRow], list[CapacityStep]]:
        """Remove and return the rows of finished jobs, and the new changes of node capacity."""
        kept = self._kept
        taken, kept.closed, kept.nodes.steps = (kept.closed, kept.nodes.steps), [], []
        return taken

    def rows_of_open_jobs(self) -> list[JobRow]:
        self._place_strays(self._filing.jobs)
        copies = [job.mutable_copy() for job in self._filing.jobs if job.counts_in_report]
        for job in copies:
            if job.id in self._kept.open.unsettled:
                job.recompute_stage_and_demand(self.follower.seen.at)
        jobs, known = {self._digest_of_inputs(job): job for job in copies}, self._open_rows
        self._open_rows = {digest: known.get(digest) or self._build_row(job) for digest, job in jobs.items()}
        return list(self._open_rows.values())

    def take_over_from(self, earlier: JobTracker) -> None:
        """Continue the rows of a tracker that damage has stopped. This tracker must be new.

        Afterwards it must not be saved as a checkpoint, which would lack these rows.
        """
        at = self.state.at
        rows = {row.id: RowBeforeSpan(row, earlier.state.at, at) for row in earlier.rows_of_open_jobs()}
        before = {(job.subject, job.uid): rows[job.id] for job in earlier._filing.jobs if job.id in rows}
        old_uids = _uids_in(earlier.state) - {job.uid for job in earlier._filing.jobs}
        for job in list(self._filing.jobs):
            if (row := before.pop((job.subject, job.uid), None)) is not None:
                self._rows_before_span[job.subject, job.uid] = row
            elif job.uid and job.uid in old_uids:  # its row is closed, but its objects still exist
                self._filing.remove_job(job)
                self._kept.open.unsettled.pop(job.id, None)
        self._kept.closed = [*earlier._kept.closed, *(row.ended_in_span() for row in before.values())]
        if earlier._kept.nodes.latest:
            self._nodes.continue_from(earlier._kept.nodes, at)

    def row_id_of(self, record: Pod | Group) -> str | None:
        """Return the report row id of a Pod's or group's job; None if that job is no longer tracked."""
        job = self._filing.job_of.get(record.subject)
        return None if job is None else job.id

    def serialize_checkpoint(self) -> bytes:
        return msgspec.json.encode(self._kept)

    def _digest_of_inputs(self, job: TrackedJob) -> bytes:
        """Return a digest of all that the job's row follows from."""
        surroundings = self._queue_of(job), self._namespace_labels(job), self.follower.seen.slack
        return sha256(msgspec.json.encode((job, surroundings, self._kept.begins))).digest()

    def _build_row(self, job: TrackedJob) -> JobRow:
        row = self._build_own_row(job)
        earlier = self._rows_before_span.get((job.subject, job.uid))
        return row if earlier is None else earlier.joined_with(row)

    def _build_own_row(self, job: TrackedJob) -> JobRow:
        state, queue = self.state, self._queue_of(job)
        if not self._counts_stops:
            return job.build_row(queue, self._namespace_labels(job), ())
        job.infer_start_from_status()
        is_watched = bool(self._pods.seen.slack)
        # Objects do not tell whether an earlier eviction hit any Pods, or whether it was a drain.
        cut = job.missing_past.until if is_watched and job.missing_past is not None else None
        stops = stops_of(job, is_complete=cut is not None or self._has_all_pods(job), after=cut)
        row = job.build_row(queue, self._namespace_labels(job), stops.stops)
        if job.missing_past is None and job.may_have_run_unseen(self._kept.begins if is_watched else LATEST):
            row = replace(row, missing_past=MissingPast(job.over or state.at, may_have_run=True))
        return with_stops(row, job, stops, cut or 0)

    def _queue_of(self, job: TrackedJob) -> str:
        if job.queue or not job.local_queue:
            return job.queue
        namespace = job.subject.split("/")[1]
        found = self.state.read_objects.get(LOCAL_QUEUE.name, {}).get(f"{namespace}/{job.local_queue}")
        queue: str = "" if found is None else found.manifest.get("spec", {}).get("clusterQueue", "")
        return queue

    def _namespace_labels(self, job: TrackedJob) -> Mapping[str, str]:
        return self.state.nodes.pods_on_nodes.namespaces.get(job.subject.split("/")[1], {})

    def _load_initial_state(self, cluster: ClusterView, is_wanted: Callable[[str], bool]) -> None:
        """Start tracking the nodes, jobs, groups and Pods that exist where the log begins."""
        state = self.state
        nodes = {name: node for name, node in state.node_records.items() if is_wanted(f"Node/{name}")}
        groups = sorted([*state.composites.values(), *state.groups.values()], key=lambda each: each.arrival)
        pods = [pod for pod in state.pods.values() if is_wanted(pod.subject)]
        pods.sort(key=lambda each: each.arrival)
        annotated = [pod for pod in pods if scheduler_allows_fractions(pod.spec) and not pod.spec.extended]
        positions = [each.manifest for each in nodes.values()]
        positions += [each.manifest for each in groups] + [each.manifest for each in annotated]
        manifests = cluster.manifests_at(positions) if positions else {}
        for name, node in nodes.items():
            manifest = msgspec.json.encode(manifests[node.manifest])
            self._nodes.record_node_readiness(name, manifest)
            self.follower.read_node(name, manifest)
        for name, absence in sorted(state.absent.items()):
            note_deleted_node(self.follower.nodes, name, absence.at)
        self._nodes.record_capacity(sorted(nodes), state.at, is_late=True)
        self._kept.nodes.in_first_list = not self.follower.seen.slack  # a watch has listed before the cut
        for kind, objects in sorted(state.read_objects.items()):
            for key in sorted(objects) if is_job_kind(kind) else ():
                if is_wanted(f"{kind}/{key}"):
                    self._parts.add_job_object(kind, objects[key])
        for group in groups:
            self._parts.add_group(group, manifests[group.manifest])
        if state.position == cluster.log.position_before_start():  # a prune keeps the steps of these Pods
            for event in read_events_of(cluster.log, (pod.subject for pod in pods), state.position):
                self.follower.apply(event)
        for pod, maker in OwnerLookup(cluster.manifests_at, {}).pair_with_owners(pods):
            assert isinstance(pod, Pod)
            annotations = manifests.get(pod.manifest, {}).get("metadata", {}).get("annotations")
            life = self.follower.add_stored_pod(pod, state.at)
            for owner in maker.owners[:1]:
                set_owner(life, owner.kind, owner.name)
            if (trouble := state.read_objects.get(POD_STATUS.name, {}).get(pod.key)) is not None:
                self.follower.read_containers(pod.key, trouble.manifest["status"])
            self._pods.add_pod(pod, life, maker, parse_gpu_fraction(annotations))
        if self._counts_stops:
            self._signs.read_stored_objects()
        self._mark_missing_past(groups)

    def _mark_missing_past(self, groups: Iterable[Group]) -> None:
        never_scheduled = {
            group.subject
            for group in groups
            if not group.foreign and group.condition is not None and group.condition.status == "False"
        }
        for job in self._filing.jobs:
            if job.counts_in_report:
                is_first_run = job.subject in never_scheduled or job.has_first_pods()
                job.missing_past = MissingPast(self.state.at, may_have_run=not is_first_run)

    def _yield_then_handle_events(self, events: Iterable[ev.Event]) -> Iterator[ev.Event]:
        """Yield `events`, and call the handler of each after `fold` has applied it."""
        follower = self.follower
        for event in events:
            if event.at != follower.seen.at:
                if self._kept.strays and event.at - self._kept.strays_since > _STRAY_US:
                    self._place_strays(self._filing.jobs)
                    self._kept.strays = []
                self._update_and_close_changed_jobs()
                if self._kept.closing:
                    self._close_jobs_that_ended_before(event.at - _STRAY_US)
                follower.move_to(event.at)
                self._kept.begins = self._kept.begins or event.at
            yield event
            self._pods.follow(event)
            if (note := self._notes.get(type(event.payload))) is not None:
                note(event.payload)
            if self._counts_stops and may_bring_signs(event):
                self._keep_strays(self._signs.read_event(event))

    def _keep_strays(self, strays: list[SubjectSign]) -> None:
        if not self._kept.strays:
            self._kept.strays_since = self.follower.seen.at
        self._kept.strays += strays

    def _place_strays(self, jobs: Iterable[TrackedJob]) -> None:
        self._kept.strays = self._signs.add_signs(self._kept.strays)
        self._signs.add_unseen_pods(filterfalse(self._has_all_pods, jobs), self._kept.strays)

    def _has_all_pods(self, job: TrackedJob) -> bool:
        """Whether the log has watched the Pods since the job's creation."""
        return bool(self.follower.seen.slack) and job.created + SECOND > self._kept.begins

    def _update_and_close_changed_jobs(self) -> None:
        kept = self._kept.open
        for job in [kept.jobs[each] for each in kept.unsettled]:
            job.recompute_stage_and_demand(self.follower.seen.at)
            if job.life.bound is not None and not job.namespace_labels:
                job.namespace_labels = self._namespace_labels(job)
            if job.life.ended is not None:
                self._close_if_final(job)
        kept.unsettled.clear()

    def _close_if_final(self, job: TrackedJob) -> None:
        if not (job.pods or job.parts):
            self._close(job)
        elif self._has_ended_for_good(job):
            signs = (sign for pod in job.all_pods for sign in pod.life.signs)
            if any(sign.at >= self.follower.seen.at - _STRAY_US for sign in signs):
                self._kept.closing.setdefault(job.id, self.follower.seen.at)
            else:
                self._close(job)

    def _close_jobs_that_ended_before(self, at: int) -> None:
        closing = self._kept.closing
        for job_id in list(takewhile(lambda each: closing[each] < at, closing)):
            del closing[job_id]
            job = self._kept.open.jobs.get(job_id)
            if job is not None and job.life.ended is not None:
                self._close(job)

    def _close(self, job: TrackedJob) -> None:
        if self._kept.strays:
            self._place_strays([job])
        if job.counts_in_report:
            self._kept.closed.append(self._build_row(job))
        self._rows_before_span.pop((job.subject, job.uid), None)
        self._filing.remove_job(job)

    def _has_ended_for_good(self, job: TrackedJob) -> bool:
        """Whether the job can get no more Pods. False if it ended earlier: its Pods may yet be listed."""
        if job.life.started is None or job.life.ended != self._pods.seen.at:
            return False
        if job.subject.startswith(f"{POD.name}/"):
            return True
        return any(part.is_top and part.ended and not part.is_group for part in job.parts.values())

    # The events

    def _handlers_by_type(self) -> dict[type, Callable[[Any], object]]:
        parts = self._parts
        handlers: dict[tuple[type, ...], Callable[[Any], object]] = {
            (ev.PodGroupAdded, ev.PodGroupUpdated): parts.add_or_update_group,
            (ev.CompositePodGroupAdded, ev.CompositePodGroupUpdated): parts.add_or_update_group,
            (ev.PodGroupDeleted, ev.CompositePodGroupDeleted): lambda gone: self._remove_deleted_object(
                ev.kind_of(gone), gone.key
            ),
            (ev.ObjectGone,): lambda gone: self._remove_deleted_object(gone.kind, gone.key),
            (ev.ObjectObserved,): parts.add_or_update_job_object,
            (ev.VerdictObserved,): parts.update_admission_from_condition,
            (ev.NotWatched,): self._note_gap,
            (ev.NodeAdded, ev.NodeUpdated, ev.NodeDeleted): self._update_node_capacity,
            (
                ev.ResourceSliceAdded,
                ev.ResourceSliceUpdated,
                ev.ResourceSliceDeleted,
            ): self._recount_gpus_for_slice,
            (ev.ResourceClaimAdded, ev.ResourceClaimUpdated): self._recount_gpus_for_claim,
            (ev.ResourceClaimTemplateAdded,): lambda added: parts.recount_jobs_lacking_claims(added.key),
            (ev.SchedulerConfigured, ev.ClusterObserved): self._recount_all_gpus,
            (ev.DeviceClassAdded, ev.DeviceClassUpdated, ev.DeviceClassDeleted): (
                lambda seen: self._recount_node_gpus(sorted(self.state.node_records), seen)
            ),
        }
        return {each: note for types, note in handlers.items() for each in types}

    def _remove_deleted_object(self, kind: str, key: str) -> None:
        self._filing.remove_deleted_part(f"{kind}/{key}", self.follower.seen.at)

    def _note_gap(self, gap: ev.NotWatched) -> None:
        if POD.plural in gap.kinds:
            self._kept.pod_gap = self.follower.pod_gap = gap
        if has_lost_pods(gap):
            self._kept.begins = max(self._kept.begins, gap.until or self.follower.seen.at)

    def _recount_all_gpus(self, cause: ev.ClusterObserved | ev.SchedulerConfigured) -> None:
        """Recount the GPUs of all nodes and Pods, since `cause` may have changed `gpu_resources`."""
        self._recount_node_gpus(sorted(self.state.node_records), cause)
        for key in sorted(self.state.pods):
            self._pods.recount_gpus(key)

    def _update_node_capacity(self, seen: ev.Added | ev.Updated | ev.Deleted) -> None:
        if isinstance(manifest := getattr(seen, "object", None), msgspec.Raw):
            self._nodes.record_node_readiness(seen.key, manifest)
        self._recount_node_gpus([seen.key], seen if isinstance(seen, ev.Added) else None)

    def _recount_gpus_for_slice(self, seen: ev.Added | ev.Updated | ev.Deleted) -> None:
        known, found = self._kept.nodes.node_of_slice, self.state.devices.pools.slices.get(seen.key)
        if found is not None and found.reach is not None and found.reach.node_name:
            known[seen.key] = found.reach.node_name
        node = known.pop(seen.key, None) if found is None else known.get(seen.key)
        self._recount_node_gpus([node] if node else sorted(self.state.node_records), seen)

    def _recount_gpus_for_claim(self, seen: ev.Added | ev.Updated) -> None:
        claim, namespace = self.state.devices.claims[seen.key], seen.key.partition("/")[0]
        if isinstance(seen, ev.Added):
            self._parts.recount_jobs_lacking_claims(seen.key)
        for user in claim.reserved_for:
            self._pods.recount_gpus(f"{namespace}/{user.name}")

    def _recount_node_gpus(self, nodes: list[str], cause: object) -> None:
        """Record the nodes' GPU capacity, and recount their Pods' GPUs. `cause` is the triggering event."""
        seen, is_late, manifest = self._pods.seen, False, getattr(cause, "object", None)
        if isinstance(manifest, msgspec.Raw) and self._kept.nodes.in_first_list:
            created = parse_time_or(read_metadata(manifest).creation_timestamp, seen.at)
            is_late = not seen.slack or seen.log_or_object_time(created) < self._kept.begins
        changed = self._nodes.record_capacity(nodes, seen.at, is_late=is_late)
        if in_use := {node for node in changed if self.state.nodes.pods(node)}:
            self._pods.recount_gpus_on_nodes(in_use)


def _uids_in(state: State) -> set[str]:
    uids = {pod.uid for pod in state.pods.values()}
    uids.update(group.uid for group in (*state.groups.values(), *state.composites.values()))
    uids.update(each.uid for by_key in state.read_objects.values() for each in by_key.values())
    return uids
