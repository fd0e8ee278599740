"""The fold from events to the rows of a report.

`filing` knows the job of each Pod, group and object. `tracked_pods`, `tracked_parts` and `tracked_nodes` note
what their events do. A row is closed when its job has no member left, or has run and ended for good.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec

from ganger.domain.gpus.fractions import fraction_in, may_have_fraction
from ganger.domain.kube.kinds import POD
from ganger.domain.log import events as ev
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.reducer import fold
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import moment, read_metadata
from ganger.domain.workloads.jobs.makers import Makers
from ganger.domain.workloads.read_kinds.kueue import LOCAL_QUEUE
from ganger.domain.workloads.read_kinds.pod_status import POD_STATUS
from ganger.history.observed_preemptions import PREEMPTION_REASONS
from ganger.report.filing import Filing, OpenJobs, is_job_kind
from ganger.report.pod_life import Seen
from ganger.report.rows import Capacity, JobRow
from ganger.report.tracked_job import TrackedJob
from ganger.report.tracked_nodes import NodeSteps, TrackedNodes
from ganger.report.tracked_parts import TrackedParts
from ganger.report.tracked_pods import TrackedPods
from ganger.worker.cluster import Cluster

FORMAT: Final = 4
"""Of the rows and of what `save` gives. Raise it when the same log gives others."""


class _Saved(msgspec.Struct):
    open: OpenJobs = msgspec.field(default_factory=OpenJobs)
    nodes: NodeSteps = msgspec.field(default_factory=NodeSteps)
    closed: list[JobRow] = []


class JobTracker:
    """Begins at `state`, which it then changes. `saved` is what `save` gave at the position of `state`."""

    FORMAT: Final = FORMAT

    def __init__(self, cluster: Cluster, state: State, saved: bytes | None = None) -> None:
        self.state = state
        self._kept = kept = _Saved() if saved is None else msgspec.json.decode(saved, type=_Saved)
        self._filing = Filing(state, kept.open)
        self._nodes = TrackedNodes(state, kept.nodes)
        self._pods = TrackedPods(state, self._filing, self._nodes, self._seen_at(state.at))
        self._parts = TrackedParts(state, self._filing, self._nodes, self._pods)
        self._notes = self._notes_by_type()
        if saved is None and state.position:
            self._begin(cluster)

    def follow(self, events: Iterable[ev.Event]) -> None:
        """Fold `events` into the State, and note what they do. Raises CorruptLog as `fold` does."""
        fold(self.state, self._noting(events))

    def take_closed(self) -> tuple[list[JobRow], list[Capacity]]:
        """The rows that can never change again, and the new steps of the nodes. Both are forgotten."""
        kept = self._kept
        taken, kept.closed, kept.nodes.steps = (kept.closed, kept.nodes.steps), [], []
        return taken

    def open_rows(self) -> list[JobRow]:
        """The rows of all jobs that are not closed."""
        copies = [job.unsettled_copy() for job in self._filing.jobs if job.is_run]
        for job in copies:
            if job.id in self._kept.open.unsettled:
                job.settle()
        return list(map(self._row, copies))

    def id_of(self, record: Pod | Group) -> str | None:
        """The id of the row of its job; None once that is closed."""
        job = self._filing.job_of.get(record.subject)
        return None if job is None else job.id

    def save(self) -> bytes:
        return msgspec.json.encode(self._kept)

    def _row(self, job: TrackedJob) -> JobRow:
        state, queue, namespace = self.state, job.queue, job.subject.split("/")[1]
        if not queue and job.local_queue:
            key = f"{namespace}/{job.local_queue}"
            if (found := state.read_objects.get(LOCAL_QUEUE.name, {}).get(key)) is not None:
                queue = found.manifest.get("spec", {}).get("clusterQueue", "")
        return job.row(queue, self._namespace_labels(job))

    def _namespace_labels(self, job: TrackedJob) -> Mapping[str, str]:
        return self.state.nodes.pods_on_nodes.namespaces.get(job.subject.split("/")[1], {})

    def _seen_at(self, at: int) -> Seen:
        is_list = self.state.observed is not None and self.state.observed.source == "objects"
        return Seen(at, 0) if is_list else Seen(at)

    def _begin(self, cluster: Cluster) -> None:
        """Take what the State has as a list."""
        state = self.state
        groups = sorted([*state.composites.values(), *state.groups.values()], key=lambda each: each.arrival)
        pods = sorted(state.pods.values(), key=lambda each: each.arrival)
        annotated = [pod for pod in pods if may_have_fraction(pod.spec) and not pod.spec.extended]
        positions = [each.manifest for each in state.node_records.values()]
        positions += [each.manifest for each in groups] + [each.manifest for each in annotated]
        manifests = cluster.manifests_at(positions) if positions else {}
        for name, node in state.node_records.items():
            self._nodes.read_readiness(name, msgspec.json.encode(manifests[node.manifest]))
        self._nodes.count(sorted(state.node_records), state.at, is_late=True)
        for kind, objects in sorted(state.read_objects.items()):
            for key in sorted(objects) if is_job_kind(kind) else ():
                self._parts.add_object(kind, objects[key])
        for group in groups:
            self._parts.add_group(group, manifests[group.manifest])
        for pod, maker in Makers(cluster.manifests_at, {}).each(pods):
            assert isinstance(pod, Pod)
            annotations = manifests.get(pod.manifest, {}).get("metadata", {}).get("annotations")
            life = self._pods.add(pod, maker, fraction_in(annotations))
            if (said := pod.disruption) and said.status == "True" and said.reason in PREEMPTION_REASONS:
                life.preempted = said.since
        for key, found in sorted(state.read_objects.get(POD_STATUS.name, {}).items()):
            self._pods.in_trouble(key, found)

    def _noting(self, events: Iterable[ev.Event]) -> Iterator[ev.Event]:
        """`events`. When the next one is asked for, `fold` has taken the last one, which is then noted."""
        pods, notes = self._pods, self._notes
        for event in events:
            if event.at != pods.seen.at:
                self._settle()
                pods.seen = self._seen_at(event.at)
            yield event
            if (note := notes.get(type(event.payload))) is not None:
                note(event.payload)

    def _settle(self) -> None:
        kept = self._kept.open
        for job in [kept.jobs[each] for each in kept.unsettled]:
            job.settle()
            if job.life.bound is not None and not job.namespace_labels:
                job.namespace_labels = self._namespace_labels(job)
            if job.life.ended is not None and (not (job.pods or job.parts) or self._is_final(job)):
                if job.is_run:
                    self._kept.closed.append(self._row(job))
                self._filing.forget(job)
        kept.unsettled.clear()

    def _is_final(self, job: TrackedJob) -> bool:
        """The rest of a list can still bring Pods of a job that ended earlier."""
        if job.life.started is None or job.life.ended != self._pods.seen.at:
            return False
        if job.subject.startswith(f"{POD.name}/"):
            return True
        return any(part.is_top and part.ended and not part.is_group for part in job.parts.values())

    # The events

    def _notes_by_type(self) -> dict[type, Callable[[Any], object]]:
        pods, parts = self._pods, self._parts
        notes: dict[tuple[type, ...], Callable[[Any], object]] = {
            (ev.PodAdded,): pods.added,
            (ev.PodUpdated,): pods.updated,
            (ev.PodEvicted,): pods.evicted,
            (ev.PodBound, ev.PodPlaced, ev.PodAssumed, ev.BindingCompleted, ev.BindingFailed): (
                lambda changed: pods.changed(changed.pod)
            ),
            (ev.PodGroupAdded, ev.PodGroupUpdated): parts.group_seen,
            (ev.CompositePodGroupAdded, ev.CompositePodGroupUpdated): parts.group_seen,
            (ev.PodDeleted,): lambda gone: self._gone(POD.name, gone.key),
            (ev.PodGroupDeleted, ev.CompositePodGroupDeleted): lambda gone: self._gone(
                ev.kind_of(gone), gone.key
            ),
            (ev.ObjectGone,): lambda gone: self._gone(gone.kind, gone.key),
            (ev.ObjectObserved,): self._object_seen,
            (ev.VerdictObserved,): self._verdict,
            (ev.ClusterObserved,): self._source_seen,
            (ev.NodeAdded, ev.NodeUpdated, ev.NodeDeleted): self._node_seen,
            (ev.ResourceSliceAdded, ev.ResourceSliceUpdated, ev.ResourceSliceDeleted): self._slice_seen,
            (ev.ResourceClaimAdded, ev.ResourceClaimUpdated): self._claim_seen,
            (ev.ResourceClaimTemplateAdded,): lambda added: parts.claim_added(added.key),
            (ev.SchedulerConfigured, ev.DeviceClassAdded, ev.DeviceClassUpdated, ev.DeviceClassDeleted): (
                lambda seen: self._count_nodes(sorted(self.state.node_records), seen)
            ),
        }
        return {each: note for types, note in notes.items() for each in types}

    def _gone(self, kind: str, key: str) -> None:
        if kind == POD_STATUS.name:
            self._pods.in_trouble(key, None)
        else:
            self._filing.gone(f"{kind}/{key}", self._pods.seen.at)

    def _object_seen(self, seen: ev.ObjectObserved) -> None:
        if seen.kind == POD_STATUS.name:
            self._pods.in_trouble(seen.key, self.state.read_objects[seen.kind][seen.key])
        else:
            self._parts.object_seen(seen)

    def _verdict(self, verdict: ev.VerdictObserved) -> None:
        if (job := self._filing.job_of.get(verdict.subject)) is None:
            return
        if verdict.subject in job.pods:
            self._pods.verdict(job, job.pods[verdict.subject], verdict)
        else:
            self._parts.verdict(job, job.parts[verdict.subject], verdict)

    def _source_seen(self, _: ev.ClusterObserved) -> None:
        self._pods.seen = self._seen_at(self._pods.seen.at)

    def _node_seen(self, seen: ev.Added | ev.Updated | ev.Deleted) -> None:
        if isinstance(manifest := getattr(seen, "object", None), msgspec.Raw):
            self._nodes.read_readiness(seen.key, manifest)
        self._count_nodes([seen.key], seen if isinstance(seen, ev.Added) else None)

    def _slice_seen(self, seen: ev.Added | ev.Updated | ev.Deleted) -> None:
        known, found = self._kept.nodes.node_of_slice, self.state.devices.pools.slices.get(seen.key)
        if found is not None and found.reach is not None and found.reach.node_name:
            known[seen.key] = found.reach.node_name
        node = known.pop(seen.key, None) if found is None else known.get(seen.key)
        self._count_nodes([node] if node else sorted(self.state.node_records), seen)

    def _claim_seen(self, seen: ev.Added | ev.Updated) -> None:
        claim, namespace = self.state.devices.claims[seen.key], seen.key.partition("/")[0]
        if isinstance(seen, ev.Added):
            self._parts.claim_added(seen.key)
        for user in claim.reserved_for:
            self._pods.recount(f"{namespace}/{user.name}")

    def _count_nodes(self, nodes: list[str], cause: object) -> None:
        """The object in the event `cause` tells whether the log has seen it late."""
        seen, is_late, manifest = self._pods.seen, False, getattr(cause, "object", None)
        if isinstance(manifest, msgspec.Raw) and self._kept.nodes.in_first_list:
            created = moment(read_metadata(manifest).creation_timestamp, seen.at)
            is_late = not seen.slack or seen.when(created) < seen.at
        changed = self._nodes.count(nodes, seen.at, is_late=is_late)
        if in_use := {node for node in changed if self.state.nodes.pods(node)}:
            self._pods.recount_on(in_use)
