"""The load of a store: its nodes, Kueue's queues, and the jobs of `ganger report` with their Pods."""

from collections import Counter
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain import objects
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.profile import DEFAULT_PROFILE, DEFAULT_SCHEDULER
from ganger.domain.kube.taints import is_safe_to_tolerate
from ganger.domain.kube.times import LATEST
from ganger.domain.state.deadlines import max_run_seconds
from ganger.domain.state.pod_ends import ends_by_itself
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import (
    FOLLOWERS,
    KAI_PREFERRED,
    PREFERRED_TOPOLOGY,
    REQUIRED_TOPOLOGY,
    SYSTEM_ANNOTATION,
    creation_time_or,
)
from ganger.domain.state.totals import is_extended_resource
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.jobs.lasting_kinds import PER_NODE_KINDS
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata, is_daemon_or_mirror_pod
from ganger.interpreting.workloads.jobs.pods_of_jobs import MAX_PODS
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE, KUEUE_KINDS, KUEUE_WORKLOAD
from ganger.plan.load import KueueChange, Load, LoadJob, LoadNode, NodeChange, TemplateIndex
from ganger.plan.recorded_jobs import (
    CLAIM_DEVICES,
    INCOMPLETE,
    OMITTED_POD_FIELDS,
    SEEN_LATE,
    TOO_LARGE,
    RecordedJobs,
    RecordedPod,
)
from ganger.plan.recorded_workloads import RecordedWorkload, RecordedWorkloads
from ganger.report.rows import JobRow
from ganger.report.tracker import JobTracker
from ganger.worker.cluster_view import ClusterView
from ganger.worker.folded_log import first_state

_OMITTED_GROUP_FIELDS: Final = (FOLLOWERS, "parentCompositePodGroupName", "resourceClaims")
_QUEUE_SYSTEMS: Final = {"kueue.x-k8s.io": "Kueue", "volcano.sh": "Volcano", "run.ai": "KAI"}
"""The names of queueing systems, by the suffix of their API groups."""


def read_load_from_store(cluster: ClusterView, since: Moment | None, until: Moment | None) -> Load:
    """Build a load of the jobs that ran or waited at `since`, or were submitted up to `until`."""
    state = first_state(cluster.log) if since is None else cluster.state_at(since.position)
    reading = LoadBuilder(cluster, state, None if until is None else until.now)
    begin = since.now if since is not None and since.position else state.at
    for stored in cluster.log.read(state.position, cluster.state.position):
        event = EVENT_READER.decode_event(stored.type, stored.line)
        begin = begin or event.at
        reading.apply_event(event)
    return reading.build_load(begin)


class LoadBuilder:
    """Builds the nodes and jobs to simulate from log events. Jobs submitted after `until` are ignored."""

    def __init__(self, cluster: ClusterView, state: State, until: int | None) -> None:
        self._cluster, self._state = cluster, state
        self._until = LATEST if until is None else until
        self._tracker, self._templates = JobTracker(cluster, state, counts_stops=False), TemplateIndex()
        self._group_templates: dict[int, int] = {}
        self._active: dict[str, RecordedPod] = {}
        """The Pods that have not ended, by key."""
        self._waiting: set[RecordedPod] = set()
        """The Pods whose template and groups can still change, since they have no node yet."""
        self.of_jobs: list[RecordedPod] = []
        """All Pods but those that come with a node."""
        self._complete: set[str] = set()
        """The uids of the root groups that have had their quorum."""
        self._nodes = RecordedNodes(state)
        self._has_volumes = self._has_domains = self._has_estimates = False
        self._with_fractions: set[str] = set()
        self._queues = RecordedQueues(state)
        self._workloads = RecordedWorkloads(self._tracker, self._templates, self._group_template_number)
        alive = [pod for pod in state.pods.values() if not pod.terminal]
        manifests = cluster.manifests_at([pod.manifest for pod in alive])
        for pod in sorted(alive, key=lambda pod: pod.arrival):
            self._add_pod(pod, manifests[pod.manifest])

    def apply_event(self, event: ev.Event) -> None:
        payload, state = event.payload, self._state
        if isinstance(payload, ev.PodDeleted) and payload.key in self._active:
            self._refresh_pod_job_and_deadline(self._active[payload.key])
        self._tracker.fold_events((event,))
        self._queues.apply_event(payload)
        self._workloads.apply_event(payload)
        match payload:
            case ev.PodAdded() if not state.pods[payload.key].terminal:
                self._add_pod(state.pods[payload.key], msgspec.json.decode(payload.object))
            case ev.PodUpdated(key=key):
                self._refresh_pod(key, payload.object)
            case (
                ev.PodDeleted(key=key) | ev.PodBound(pod=key) | ev.PodPlaced(pod=key) | ev.PodEvicted(pod=key)
            ):
                self._refresh_pod(key)
            case ev.Added() | ev.Updated() if (kind := ev.kind_of(payload)).endswith("PodGroup"):
                for leaf in state.leaf_group_keys(kind, payload.key):
                    members = state.members_of(leaf)
                    for key in (*members.bound, *members.pending, *members.foreign):
                        self._refresh_pod(key)
            case ev.NodeAdded(key=key) | ev.NodeUpdated(key=key) | ev.NodeDeleted(key=key):
                self._nodes.record_node_change(key)
            case _:
                pass

    def _add_pod(self, stored: objects.Pod, manifest: dict[str, Any]) -> None:
        life = self._tracker.follower.present[stored.key]
        template = self._pod_template_number(stored, manifest)
        pod = RecordedPod(life, stored, template, life.bound is not None, _daemon_of(stored, manifest))
        self._active[stored.key] = pod
        if not pod.was_found:
            self._waiting.add(pod)
        if pod.daemon is None:
            self.of_jobs.append(pod)
        self._has_volumes |= stored.spec.volumes is not None
        self._refresh_pod(stored.key)

    def _pod_template_number(self, pod: objects.Pod, manifest: dict[str, Any]) -> int | None:
        notes = (KAI_PREFERRED, PREFERRED_TOPOLOGY, REQUIRED_TOPOLOGY)
        return (
            None
            if pod.spec.entries
            else self._templates.template_number_for(manifest, without=OMITTED_POD_FIELDS, notes=notes)
        )

    def _refresh_pod(self, key: str, manifest: object = None) -> None:
        """Look up a Pod's job, template and groups again after a change."""
        pod = self._active.get(key)
        if pod is None:
            return
        life = pod.life
        self._refresh_pod_job_and_deadline(pod)
        if pod.daemon is not None and pod.template is not None and life.node:
            self._nodes.record_daemon_pod(life.node, pod.daemon, pod.template if life.ended is None else None)
        stored = self._state.pods.get(key)
        if stored is None or stored.terminal:
            del self._active[key]
            return
        pod.stored = stored
        has_waited = pod in self._waiting
        if has_waited and isinstance(manifest, msgspec.Raw):  # such as a selector from a queue
            pod.template = self._pod_template_number(stored, msgspec.json.decode(manifest))
        if stored.group is not None and (has_waited or not pod.groups):
            self._update_pod_groups(pod, stored.group)
        if has_waited and life.bound is not None:
            self._waiting.remove(pod)
            self._pin_leader_to_domain(pod, life.node)

    def _refresh_pod_job_and_deadline(self, pod: RecordedPod) -> None:
        """Look up a Pod's job and deadline again: objects arrive in any order, so they can change."""
        pod.job = self._tracker.row_id_of(pod.stored) or pod.job
        pod.limit_s = max_run_seconds(self._state, pod.stored) or pod.limit_s
        if pod.stored.deletion is None:
            pod.ends = ends_by_itself(self._state, pod.stored)

    def _update_pod_groups(self, pod: RecordedPod, key: str) -> None:
        chain = self._state.chain_to_root(key)
        if chain.root is not None:
            pod.groups = tuple((each, self._group_template_number(each)) for each in reversed(chain.groups))
            if self._state.forest.has_quorum(root := chain.groups[-1]):
                self._complete.add(root.uid)
            if (followers := chain.groups[0].followers_of(pod.stored)) is not None:
                pod.leads_in = followers.topology_key

    def _pin_leader_to_domain(self, pod: RecordedPod, node: str) -> None:
        """Make a leader select its node's topology domain, since its followers select that domain."""
        key, nodes = pod.leads_in, self._state.nodes
        if key is not None and node in nodes and (domain := nodes.facts(node).labels.get(key)) is not None:
            manifest = self._cluster.manifest_at(pod.stored.manifest)
            selector = {**(manifest["spec"].get("nodeSelector") or {}), key: domain}
            spec = {**manifest["spec"], "nodeSelector": selector}
            pod.template = self._pod_template_number(pod.stored, {**manifest, "spec": spec})
            self._has_domains = True

    def _group_template_number(self, group: objects.Group) -> int:
        if group.manifest not in self._group_templates:
            manifest = self._cluster.manifest_at(group.manifest)
            manifest["metadata"].pop("labels", None)
            self._group_templates[group.manifest] = self._templates.template_number_for(
                manifest, without=_OMITTED_GROUP_FIELDS, notes=(SYSTEM_ANNOTATION,)
            )
        return self._group_templates[group.manifest]

    def build_load(self, begin: int) -> Load:
        for pod in self._active.values():
            self._refresh_pod_job_and_deadline(pod)
        jobs, left_out, without_gpus = self._build_jobs(begin)
        # After the window, nodes matter only to the jobs that still wait.
        starts = (job.submitted_us + (job.waited_us or 0) for job in jobs)
        last = max(self._until, *starts, 0)
        return Load(
            begin_us=begin,
            nodes=self._nodes.build_nodes(self._cluster, begin, last),
            templates=tuple(self._templates),
            jobs=tuple(sorted(jobs, key=lambda job: job.submitted_us)),
            is_recorded=True,
            left_out=left_out,
            left_out_without_gpus=without_gpus,
            with_fractions=len(self._with_fractions),
            end_us=self._state.at,
            limits=tuple(self._unmodelled_feature_notes()),
            queues=self._queues.changes_by_time(begin),
            fair_sharing=self._queues.fair_sharing,
            delays=self._workloads.median_delays(),
            gpu_resources=self._state.gpu_resources,
        )

    def _build_jobs(self, begin: int) -> tuple[list[LoadJob], Counter[str], Counter[str]]:
        """Return the jobs, the excluded jobs counted by reason, and the same counts for non-GPU jobs."""
        pods_of: dict[str | None, list[RecordedPod]] = {}
        for pod in self.of_jobs:
            pods_of.setdefault(pod.job, []).append(pod)
        rows = self._rows_in_period(begin, pods_of)
        queued = self._workloads.workloads_by_job(pods_of) if self._queues.has_queues else {}
        recorded = RecordedJobs(self.of_jobs, self._templates, begin, self._state.at)
        jobs = []
        unsure = Counter[str]()
        without_gpus = Counter[str]()
        for row in rows:
            pods = pods_of.get(row.id, [])
            may_ask_for_gpus = _may_ask_for_gpus(pods)
            if row.gpus and not may_ask_for_gpus:
                self._with_fractions.add(row.id)
            left_out = unsure if row.gpus or may_ask_for_gpus else without_gpus
            for made in self._jobs_of_row(row, pods, queued.get(row.id, []), recorded):
                if isinstance(made, str):
                    left_out[made] += 1
                elif made.submitted_us <= self._until:
                    jobs.append(made)
        self._has_estimates = recorded.has_estimates
        return jobs, unsure + without_gpus, without_gpus

    def _rows_in_period(self, begin: int, pods_of: Mapping[str | None, list[RecordedPod]]) -> list[JobRow]:
        """Return the rows of the jobs that wait or have Pods in the period, in the order of their Pods."""
        closed, _ = self._tracker.pop_closed_rows()
        rows = {row.id: row for row in (*closed, *self._tracker.rows_of_open_jobs())}
        with_pods = [rows.pop(each) for each in pods_of if each in rows]
        waiting = [row for row in rows.values() if row.bound is None and (row.ended or LATEST) >= begin]
        return [
            row
            for row in (*with_pods, *waiting)
            if row.created <= self._until and row.kind not in PER_NODE_KINDS
        ]

    def _jobs_of_row(
        self, row: JobRow, pods: list[RecordedPod], workloads: list[RecordedWorkload], recorded: RecordedJobs
    ) -> list[LoadJob | str]:
        """Return the jobs to simulate for a row, with a reason in place of each job that is left out."""
        if orphans := sum(pod.life.group is not None and not pod.groups for pod in pods):
            return ["are Pods of a group that does not exist"] * orphans
        if any(pod.template is None for pod in pods):
            return [CLAIM_DEVICES]
        if workloads:
            labels = self._queues.node_labels
            return [self._workloads.build_job(each, row, recorded, labels) for each in workloads]
        if not pods and row.needs > MAX_PODS:
            return [TOO_LARGE]
        if row.bound is None and not self._have_had_quorum(pods):
            return [INCOMPLETE]
        return [recorded.build_job(row, pods) or INCOMPLETE]

    def _have_had_quorum(self, pods: list[RecordedPod]) -> bool:
        return all(pod.groups[0][0].uid in self._complete for pod in pods if pod.groups)

    def _unmodelled_feature_notes(self) -> list[str]:
        kinds = [kind for kind, some in self._state.read_objects.items() if some and "Queue." in kind]
        systems = sorted(
            {name for end, name in _QUEUE_SYSTEMS.items() if any(kind.endswith(end) for kind in kinds)}
        )
        unknown = [name for name in systems if name != "Kueue" or not self._queues.has_queues]
        estimated = "the run times of unfinished jobs (they run as long as similar jobs did, or else an hour)"
        return [
            *(f"the queues of {name} (jobs wait only for nodes)" for name in unknown),
            *sorted(self._workloads.limits),
            *(["volumes (they do not restrict a Pod's nodes)"] if self._has_volumes else []),
            *(["exclusive topology (jobs keep their recorded racks)"] if self._has_domains else []),
            *([estimated] if self._has_estimates else []),
        ]


def _daemon_of(pod: objects.Pod, manifest: dict[str, Any]) -> str | None:
    """Return the key of a Pod's DaemonSet, or that of a static Pod itself; None for other Pods."""
    if not is_daemon_or_mirror_pod(manifest["metadata"]):
        return None
    owners = OwnerMetadata.from_metadata(manifest["metadata"]).owners
    return f"{pod.namespace}/{owners[0].name}" if owners else pod.key


def _may_ask_for_gpus(pods: list[RecordedPod]) -> bool:
    return not pods or any(pod.stored.spec.extended or pod.stored.spec.entries for pod in pods)


def scheduler_config_of_store(state: State) -> ev.SchedulerConfigured:
    """Return the stored scheduler config, renamed to the default scheduler; defaults if only observed."""
    if state.is_observe_only:
        return ev.SchedulerConfigured()
    profile = state.config.profile_of((state.schedules or state.config.scheduler_names)[0])
    profiles = () if profile == DEFAULT_PROFILE else (profile,)
    return msgspec.structs.replace(state.config, scheduler_names=(DEFAULT_SCHEDULER,), profiles=profiles)


# The nodes of a log, each with its history and its daemons.


class _NodeVersion(NamedTuple):
    """A node as of time `at`, with its number of Pods. `facts` is None if the node was deleted."""

    at: int
    facts: NodeFacts | None
    position: int
    pods: int


class RecordedNodes:
    def __init__(self, state: State) -> None:
        self._state = state
        self._versions: dict[str, list[_NodeVersion]] = {}
        self._created: dict[str, int] = {}
        self._daemons: dict[str, dict[str, int]] = {}
        self._most_daemons: dict[str, tuple[int, ...]] = {}
        for name in state.node_records:
            self.record_node_change(name)

    def record_node_change(self, name: str) -> None:
        """Record that a node was added, updated or deleted. A heartbeat or a new image is no change."""
        state, versions = self._state, self._versions.setdefault(name, [])
        at, pods = state.at, sum(state.nodes.pods(name).values())
        if (record := state.node_records.get(name)) is None:
            versions.append(_NodeVersion(at, None, 0, pods))
            return
        facts, last = replace(state.nodes.facts(name), images={}), versions[-1] if versions else None
        self._created.setdefault(name, record.created_us)
        if (last is None or last.facts is None) and record.created_us < at - SEEN_LATE:
            at = max(record.created_us, last.at if last else 0)
        if last is None or last.facts != facts:
            versions.append(_NodeVersion(at, facts, record.manifest, pods))

    def record_daemon_pod(self, node: str, owner: str, template: int | None) -> None:
        """Record that the DaemonSet `owner` has a Pod on `node`. A `template` of None removes that Pod."""
        daemons = self._daemons.setdefault(node, {})
        if template is None:
            daemons.pop(owner, None)
            return
        daemons[owner] = template
        if len(daemons) >= len(self._most_daemons.get(node, ())):
            self._most_daemons[node] = tuple(daemons.values())

    def build_nodes(self, cluster: ClusterView, begin: int, last: int) -> tuple[LoadNode, ...]:
        """Return the nodes with their changes up to time `last`. Those older than `begin` start at once."""
        kept = {name: [x for x in versions if x.at <= last] for name, versions in self._versions.items()}
        found = cluster.manifests_at([x.position for versions in kept.values() for x in versions if x.facts])
        manifests = {position: canonical_json(manifest) for position, manifest in found.items()}
        nodes = []
        for name, versions in kept.items():
            if not versions:
                continue
            history = [NodeChange(x.at, manifests[x.position] if x.facts else None, x.pods) for x in versions]
            if min(self._created[name], versions[0].at) <= begin:
                history[0] = replace(history[0], at_us=0)
            usual = manifests[_typical_node_version(versions, min(last, self._state.at)).position]
            is_constant = len(history) == 1 and not history[0].at_us
            nodes.append(
                LoadNode(name, usual, self._most_daemons.get(name, ()), () if is_constant else tuple(history))
            )
        return tuple(nodes)


def _typical_node_version(versions: list[_NodeVersion], end: int) -> _NodeVersion:
    """The version that lasted longest among those in which the node was in service and had its devices."""

    def typicality_key(version: _NodeVersion, until: int) -> tuple[object, ...]:
        if (facts := version.facts) is None:
            return ()
        in_service = not facts.unschedulable and all(map(is_safe_to_tolerate, facts.taints))
        has_devices = any(amount and is_extended_resource(name) for name, amount in facts.allocatable.items())
        is_wanted = all(each.effect != "PreferNoSchedule" for each in facts.taints)  # as by an autoscaler
        return in_service, has_devices, is_wanted, until - version.at

    ends = [*(each.at for each in versions[1:]), end]
    return max(zip(versions, ends, strict=True), key=lambda each: typicality_key(*each))[0]


# Kueue's queues in a log, and the labels of namespaces, which queues select.


_KINDS: Final = {each.name: each.kind.name for each in KUEUE_KINDS if each is not KUEUE_WORKLOAD}


class RecordedQueues:
    """Tracks changes of Kueue's objects. `node_labels` are keys that Kueue may add to a nodeSelector."""

    def __init__(self, state: State) -> None:
        self.node_labels: set[str] = set()
        self.fair_sharing = self.has_queues = False
        self._state = state
        self._changes: list[tuple[int, KueueChange]] = []
        """With each change, the creation of its object if the log sees that for the first time."""
        self._last: dict[tuple[str, str], bytes | None] = {}
        for kind in _KINDS:
            for key in sorted(state.read_objects.get(kind, ())):
                self._record_kueue_object(kind, key)
        for name in sorted(state.other_objects.get(NAMESPACE.name, ())):
            self._record_namespace(name)

    def apply_event(self, payload: ev.Payload) -> None:
        match payload:
            case ev.ObjectObserved(kind=kind) | ev.ObjectGone(kind=kind) if kind in _KINDS:
                self._record_kueue_object(kind, payload.key)
            case ev.NamespaceAdded() | ev.NamespaceUpdated():
                self._record_namespace(payload.key)
            case _:
                pass

    def changes_by_time(self, begin: int) -> tuple[KueueChange, ...]:
        """Return the changes in time order. Objects created before `begin` are backdated to `begin`."""
        dated = (
            KueueChange(begin if created <= begin else each.at_us, each.kind, each.key, each.manifest)
            for created, each in self._changes
        )
        return tuple(sorted(dated, key=lambda each: each.at_us)) if self.has_queues else ()

    def _record_kueue_object(self, kind: str, key: str) -> None:
        if (found := self._state.read_objects[kind].get(key)) is None:
            self._append_if_changed(_KINDS[kind], key, None, self._state.at)
            return
        manifest = found.manifest
        spec, status, metadata = manifest.get("spec", {}), manifest.pop("status", {}), manifest["metadata"]
        self.has_queues |= kind == CLUSTER_QUEUE.name
        self.fair_sharing |= "fairSharing" in status
        self.node_labels.update(
            spec.get("nodeLabels", ()), (x.get("nodeLabel") for x in spec.get("levels", ()))
        )
        manifest["metadata"] = {name: metadata[name] for name in ("name", "namespace") if name in metadata}
        self._append_if_changed(_KINDS[kind], key, manifest, creation_time_or(metadata, 0))

    def _record_namespace(self, name: str) -> None:
        labels = {
            **self._state.nodes.pods_on_nodes.namespaces.get(name, {}),
            "kubernetes.io/metadata.name": name,
        }
        self._append_if_changed(NAMESPACE.name, name, {"metadata": {"name": name, "labels": labels}}, 0)

    def _append_if_changed(self, kind: str, key: str, manifest: dict[str, Any] | None, created: int) -> None:
        body, at = None if manifest is None else canonical_json(manifest), self._state.at
        if body != self._last.get((kind, key)):
            self._changes.append(
                (at if (kind, key) in self._last else created, KueueChange(at, kind, key, body))
            )
            self._last[kind, key] = body
