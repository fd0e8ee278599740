"""A Case: one job at one moment, as every check sees it."""

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import chain
from typing import Any, Final, cast

from ganger.advising.scheduler_verdicts import SchedulerRefusal
from ganger.domain.errors import Refused
from ganger.domain.handlers.observed import fork_as_observed_only
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NAMESPACE, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.explaining.analysis import Analysis
from ganger.history.lookup.jobs import top_level_job_of
from ganger.interpreting.findings.edits import Edit
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.findings.stops import JobStops
from ganger.interpreting.workloads.creation.missing_pods import events_of_job
from ganger.interpreting.workloads.jobs.daemon_pods import daemon_pods_among
from ganger.interpreting.workloads.jobs.job_view import JobView, root_group_of, view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.read_kinds.objects import find_manifest, is_kind_read, manifests_of_kind
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.trial.dry_run_scheduler import SharedStateCopy
from ganger.trial.trial import Trial
from ganger.why.case.scheduling_unit import SchedulingUnit
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of
lazy from ganger.history.stops import stops_of_job
lazy from ganger.trial.admitted_gangs import assume_basic_policy

SCHEDULED_KINDS: Final = (POD.name, POD_GROUP.name, COMPOSITE_POD_GROUP.name)

NO_JOB: Final = Ref("", "", "")
"""The `ref` of a Case that serves only for questions about all jobs."""


@dataclass(frozen=True)
class Case:
    """The input of all checks: one job in one cluster state at one time (`now`, in microseconds).

    It caches results. In a simulation, `forked_at` is the log position at which the copy began, `cluster`
    has the events since then, too, and `original` is the unchanged Case, which cluster messages refer to.
    """

    cluster: ClusterView
    state: State
    now: int
    ref: Ref
    level: int = 1
    forked_at: int | None = None
    original: Case | None = None
    shared: SharedStateCopy | None = None
    """Set where all jobs are asked about. Then no check may need a State of its own."""
    common: dict[object, object] = field(default_factory=dict, compare=False, repr=False)
    """The cache of `cached_for_all_jobs`."""
    tests_next_pod: bool = False
    """Whether one more Pod is enough for a job whose Pods are not known to need each other."""
    has_run_before: bool = False
    """Set for a next run: its scheduler exists, and its unmodelled rules have let the last run start."""
    has_passed_dry_run: bool = False
    """Set if the real API server has completed the new Pods of a submitted job, so it adds nothing more."""
    wants_only_cause: bool = False
    """Set if no remedies and no details beside the cause are needed: see `answer/only_cause.py`."""

    @cached_property
    def job(self) -> JobView:
        job = view_of(self.state, self.manifests_at, self.ref, self.makers)
        if self.tests_next_pod and job.pods_need_each_other is None and job.needed:
            return job._replace(needed=min(job.needed, len(job.bound) + 1))
        return job

    @cached_property
    def gangs(self) -> tuple[Group, ...]:
        """The root groups that decide about the job. A Pod that is asked about shares the fate of its own."""
        if self.ref.kind != POD.name:
            return self.job.groups
        return tuple(filter(None, (root_group_of(self.state, pod) for pod in self.job.pods)))

    @cached_property
    def stops(self) -> JobStops:
        """The job's stops. They are not looked up in a simulation, or where all jobs are asked about."""
        return self.read_stops() if self.shared is None else JobStops()

    def read_stops(self) -> JobStops:
        """Return the job's stops even where all jobs are asked about, for a cause that depends on them."""
        if self.forked_at is not None:
            return JobStops()
        return stops_of_job(self.cluster, self.state, self.ref)

    @property
    def makers(self) -> OwnerLookup:
        return OwnerLookup.for_cluster(self.cluster)

    @property
    def daemon_pods(self) -> list[Pod]:
        """The DaemonSet Pods and static Pods of all nodes."""
        return self.cached_for_all_jobs(
            lambda _: daemon_pods_among(self.state.bound_pods(), self.makers), daemon_pods_among
        )

    def job_of(self, record: Pod | Group) -> Ref:
        return top_level_job_of(self.cluster, self.state, record)

    @cached_property
    def record(self) -> Pod | Group | None:
        """The Pod or group to explain: the one asked about, else the job's first, waiting ones preferred."""
        state, job = self.state, self.job
        if self.ref.kind in SCHEDULED_KINDS:
            return state.pods[self.ref.key] if self.ref.kind == POD.name else state.group_of(self.ref.subject)
        waiting = (group for group in job.groups if state.entity_of_group(group.kind, group.key) is not None)
        refused_first = sorted(job.pending, key=lambda pod: (pod.deletion is not None, pod.condition is None))
        records: Iterator[Pod | Group] = chain(waiting, refused_first, job.groups, job.bound, job.pods)
        return next(records, None)

    @cached_property
    def unit(self) -> SchedulingUnit | None:
        """Return what the scheduler tries as a whole for this job; None if it has no Pod or group."""
        if (record := self.record) is None:
            return None
        trial = self.trial()
        if self.needs_one_pod and isinstance(record, Group) and record.min_count > 1 and self.job.pending:
            trial = assume_basic_policy(trial.fork(), record)  # it is a Workload of Kueue
            record = trial.state.groups[record.key]
        return SchedulingUnit(
            trial, record, self.now, self.forked_at is not None, self.level, self.shared, self.sibling_groups
        )

    @cached_property
    def sibling_groups(self) -> frozenset[str]:
        """The keys of the PodGroups in the job's tree that have none of the Pods asked about."""
        root = None if self.record is None else root_group_of(self.state, self.record)
        if root is None or root.foreign or root.kind == POD_GROUP.name or not self.job.pending:
            return frozenset()
        own = {pod.group for pod in self.job.pods}
        return frozenset(key for key in self.state.leaf_group_keys(root.kind, root.key) if key not in own)

    @property
    def is_job_edited(self) -> bool:
        """Whether an object of the job was created or changed in this simulation."""
        if self.forked_at is None:
            return False
        parts = ((part.declared.name, part.ref.key) for part in self.job.parts if part.declared)
        stored = (self.state.read_objects.get(kind, {}).get(key) for kind, key in parts)
        return any(each.revision > self.forked_at for each in stored if each)

    @property
    def needs_one_pod(self) -> bool:
        return self.tests_next_pod and self.job.pods_need_each_other is None

    @property
    def refusal(self) -> SchedulerRefusal | None:
        """Return the refusal that another scheduler or a queue reports for the job, or None."""
        return None if self.unit is None else self.unit.reported.refusal

    @property
    def placement(self) -> Analysis | None:
        """The analysis of why the job's Pods have no nodes; None if none waits in the scheduling queue."""
        return None if self.unit is None or self.unit.entity is None else self.unit.analysis

    @property
    def waits_for_other_schedulers(self) -> bool:
        """Whether ganger is a scheduler here, but all the job's unbound Pods name other schedulers."""
        if not self.state.schedules:
            return False
        waiting = {pod.spec.scheduler for pod in self.job.pods if pod.bound_to is None and not pod.terminal}
        return bool(waiting) and waiting.isdisjoint(self.state.schedules)

    def with_foreign_pods_queued(self) -> Case:
        """Return a Case in which ganger also evaluates other schedulers' Pods, if only such Pods wait."""
        return (
            replace(self, state=fork_as_observed_only(self.state))
            if self.waits_for_other_schedulers
            else self
        )

    def for_other_job(self, ref: Ref) -> Case:
        """Return the Case of another job of the same State, without details."""

        def other_case(_: Case) -> Case:
            before = self.original
            is_new = before is None or (
                ref.kind in SCHEDULED_KINDS and not record_of(before.state, ref.kind, ref.key)
            )
            original = None if before is None or is_new else before.for_other_job(ref)
            return replace(
                self,
                ref=ref,
                level=0,
                shared=None,
                original=original,
                tests_next_pod=False,
                has_run_before=False,
                has_passed_dry_run=False,
            )

        return self.cached_for_all_jobs(other_case, (Case.for_other_job, ref))

    def for_whole_job(self) -> Case:
        """Return the Case of the job that owns the Pod asked about; this Case if it is about no Pod."""
        is_of_pod = self.ref.kind == POD.name and self.job.pods
        return self.for_other_job(self.job_of(self.job.pods[0])) if is_of_pod else self

    def cached[T](self, compute: Callable[[Case], T], key: Hashable = None) -> T:
        """Return `compute(self)`, computed once for this Case, or once for each `key`."""
        if (key := compute if key is None else key) not in self._cache:
            self._cache[key] = compute(self)
        return cast(T, self._cache[key])

    def cached_for_all_jobs[T](self, compute: Callable[[Case], T], key: Hashable = None) -> T:
        """Return `compute(self)`, computed once for all jobs of `state`, or for all with the same `key`."""
        if (key := (self.state, compute if key is None else key)) not in self.common:
            self.common[key] = compute(self)
        return cast(T, self.common[key])

    @cached_property
    def _cache(self) -> dict[object, object]:
        return {}

    def trial(self) -> Trial:
        """Return a new copy of the cluster at `state`, on which changes can be tested."""
        return Trial(self.cluster, self.state, self.now)

    def in_trial_state(self, trial: Trial) -> Case:
        """Return the same job's Case in `trial`, a changed copy of this cluster state."""
        forked_at = self.state.position if self.forked_at is None else self.forked_at
        return Case(
            trial.cluster,
            trial.state,
            trial.now,
            self.ref,
            self.level,
            forked_at,
            self.original or self,
            tests_next_pod=self.tests_next_pod,
            has_run_before=self.has_run_before,
            has_passed_dry_run=self.has_passed_dry_run,
            wants_only_cause=self.wants_only_cause,
        )

    def after_edits(self, edits: Sequence[Edit]) -> Case | None:
        """Return the same job's Case on a cluster copy with `edits` applied; deletions are immediate.

        None if an edit is rejected, or deletes the Pod or group that was asked about.
        """
        trial = self.trial()
        try:
            trial.edit(edits, at_once=True)
        except Refused:
            return None
        if self.ref.kind in SCHEDULED_KINDS and record_of(trial.state, self.ref.kind, self.ref.key) is None:
            return None
        return self.in_trial_state(trial)

    def manifests_at(self, positions: Sequence[int]) -> Mapping[int, Mapping[str, Any]]:
        return self.cluster.manifests_at(positions)

    def namespace_metadata(self, namespace: str) -> Mapping[str, Any] | None:
        """Return the metadata of a Namespace as it was logged; None if the State lacks that object."""
        if (record := self.state.other_objects.get(NAMESPACE.name, {}).get(namespace)) is None:
            return None
        position = record.manifest
        metadata: Mapping[str, Any] = self.cached_for_all_jobs(
            lambda _: self.manifests_at([position])[position]["metadata"], (NAMESPACE.name, position)
        )
        return metadata

    def get(self, kind: ReadKind, name: str) -> dict[str, Any] | None:
        """Return the named object in the job's namespace, or a cluster-wide one; None if it is absent."""
        return find_manifest(self.state, kind, kind.kind.key_of(self.ref.namespace, name))

    def objects(self, kind: ReadKind) -> Iterator[dict[str, Any]]:
        """Yield the objects of `kind` in the job's namespace, or the cluster-wide ones, by name."""
        return manifests_of_kind(self.state, kind, self.ref.namespace if kind.kind.namespaced else "")

    def has_read_kind(self, kind: ReadKind) -> bool:
        return is_kind_read(self.state, kind, self.ref.namespace)

    def kube_events_about(self, uid: str) -> Sequence[Quoted]:
        """Return the stored Kubernetes Events about the object with `uid` in this namespace, newest first."""
        return events_of_job(self.state, self.job, uid)
