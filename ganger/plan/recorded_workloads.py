"""The jobs of a log that waited in Kueue's queues, and the delays of the controllers.

Kueue admits Workloads, so each one is a job of the load: a LeaderWorkerSet has one for each replica. A run
decides anew what the queues had decided. So a job retains nothing of its admission: not the time, not the
flavor, and of the runs between its evictions only the last.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from statistics import median_low
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain import objects
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.stored_manifests import parse_pod_template_spec
from ganger.interpreting.observing.gangs.memberships import suffixed_gang_key
from ganger.interpreting.quota.objects import KueuePodSet, KueueWorkload
from ganger.interpreting.workloads.creation.template_defaults import template_as_created
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.pods_of_jobs import MAX_PODS
from ganger.interpreting.workloads.jobs.registry import READERS, kind_names
from ganger.interpreting.workloads.lives.demand import DatedDemand
from ganger.interpreting.workloads.lives.pod_life import PodLife, SeenTime
from ganger.interpreting.workloads.lives.runs import job_life
from ganger.interpreting.workloads.queues.kueue.reading import ParsedKueueObjects
from ganger.interpreting.workloads.queues.kueue.workloads import admission_gate_annotation
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.plan.load import KueueDelays, LoadJob, LoadWorkload, TemplateIndex
from ganger.plan.recorded_jobs import (
    CLAIM_DEVICES,
    INCOMPLETE,
    OMITTED_POD_FIELDS,
    SEEN_LATE,
    TOO_LARGE,
    RecordedJobs,
    RecordedPod,
)
from ganger.report.rows import JobRow
from ganger.report.tracker import JobTracker

_KIND: Final = KUEUE_WORKLOAD.name
_RECLAIMING_OWNERS: Final = {"Pod", *kind_names(each for each in READERS if each.returns_quota_early)}
"""The owners of Workloads that can have reclaimable Pods. Source: Kueue 0.19, pkg/controller/jobs."""
_REQUEUE_US: Final = SECOND
"""Source: Kueue 0.19, requeueBatchPeriod."""


@dataclass(eq=False, slots=True)
class RecordedWorkload:
    """A recorded Kueue Workload, as of its first admission, or its last version if it had none.

    `job` is the id of its job's row in the report. `evictions` are [start, quota released] times. `pauses`
    are the [start, end] times during which a user had deactivated or gated it.
    """

    found: ReadObject
    created: int
    job: str | None = None
    groups: tuple[tuple[objects.Group, int], ...] = ()
    admitted: int | None = None
    finished: int | None = None
    is_running: bool = False
    evictions: list[list[int]] = field(default_factory=list)
    pauses: list[list[int]] = field(default_factory=list)
    pods: list[RecordedPod] = field(default_factory=list)
    is_whole_job: bool = True

    def update_from_manifest(self, whole: ManifestSection, seen: SeenTime) -> None:
        """Update the admission, evictions and pauses from a new version. Raises ValueError."""
        names = ("QuotaReserved", "Evicted", "Finished")
        said = (whole.at("status").first_true_condition("", name) for name in names)
        reserved, evicted, finished = (
            seen.log_or_object_time(each.since or None) if each else None for each in said
        )
        if self.is_running and (evicted or not reserved) and not finished:
            self.evictions.append([evicted or seen.at, LATEST])
        self.is_running = bool(reserved and not evicted)
        self.admitted, self.finished = self.admitted or reserved, self.finished or finished
        if self.is_running or not reserved:
            _set_end_of_last_period(self.evictions, seen.at)
        if whole.at("spec").fields.get("active", True) and not admission_gate_annotation(whole):
            _set_end_of_last_period(self.pauses, seen.at)
        elif not self.is_paused:
            self.pauses.append([seen.at, LATEST])

    @property
    def is_paused(self) -> bool:
        return bool(self.pauses) and self.pauses[-1][1] == LATEST

    def pods_of_last_run(self) -> list[RecordedPod]:
        """Return the Pods of the Workload's last run. Sets `is_cut` on Pods that an eviction interrupted."""
        ends = [free for _, free in self.evictions[: -1 if self.is_paused else None]]
        runs: dict[int, list[RecordedPod]] = {}
        for pod in (each for each in self.pods if each.arrives_us < LATEST):
            runs.setdefault(number := bisect_right(ends, pod.arrives_us), []).append(pod)
            pod.is_cut = number < len(ends) and not pod.life.has_succeeded
        return runs.get(len(ends)) or max(reversed(runs.values()), key=len, default=[])


class RecordedWorkloads:
    """Tracks the Kueue Workloads in a log. `limits` collects notes on what cannot be simulated."""

    def __init__(
        self, tracker: JobTracker, templates: TemplateIndex, group_template: Callable[[objects.Group], int]
    ) -> None:
        self.limits: set[str] = set()
        self._tracker, self._state = tracker, tracker.state
        self._templates, self._group_template = templates, group_template
        self._all: dict[str, RecordedWorkload] = {}
        self._samples: dict[str, list[int]] = {name: [] for name in KueueDelays.__struct_fields__}
        for _, found in sorted(self._state.read_objects.get(_KIND, {}).items()):
            self._update_workload(found)

    def apply_event(self, payload: ev.Payload) -> None:
        if isinstance(payload, ev.ObjectObserved) and payload.kind == _KIND:
            self._update_workload(self._state.read_objects[_KIND][payload.key])

    def _update_workload(self, observed: ReadObject) -> None:
        whole, seen = ManifestSection(observed.manifest), SeenTime(self._state.at)
        name = f"{observed.key}/{observed.arrival}"
        with suppress(ValueError):  # `workloads_by_job` reports a Workload that cannot be read
            if name not in self._all:
                self._all[name] = RecordedWorkload(
                    observed, seen.log_or_object_time(whole.at("metadata").time("creationTimestamp"))
                )
            queued = self._all[name]
            queued.found = queued.found if queued.admitted else observed
            self._link_to_job_and_group(queued)
            queued.update_from_manifest(whole, seen)

    def _link_to_job_and_group(self, queued: RecordedWorkload) -> None:
        key, groups = queued.found.key, self._state.groups
        group = groups.get(suffixed_gang_key(key, "Kueue")) or groups.get(key)
        if group is not None and group.uid == queued.found.uid:
            queued.job = self._tracker.row_id_of(group) or queued.job
            queued.groups = ((group, self._group_template(group)),)

    def workloads_by_job(
        self, pods_of: Mapping[str | None, list[RecordedPod]]
    ) -> dict[str | None, list[RecordedWorkload]]:
        """Return the Workloads, with their Pods, by job id. Call it last: it changes the State."""
        self._state.read_objects[_KIND] = {name: each.found for name, each in self._all.items()}
        self._reading = ParsedKueueObjects(self._state)
        by_job: dict[str | None, list[RecordedWorkload]] = {}
        for name, queued in sorted(self._all.items(), key=lambda each: each[1].created):
            self._link_to_job_and_group(queued)
            if name in self._reading.stored:
                by_job.setdefault(queued.job, []).append(queued)
            else:
                self.limits.add("Workloads that cannot be read (their jobs run without quota)")
        for job, some in by_job.items():
            by_job[job] = self._assign_pods_to_workloads(some, pods_of.get(job, []) if job else [])
        return by_job

    def _assign_pods_to_workloads(
        self, some: list[RecordedWorkload], pods: list[RecordedPod]
    ) -> list[RecordedWorkload]:
        """Assign a job's Pods to its Workloads. Return the Workloads, except obsolete ones without Pods."""
        by_key: dict[str, list[RecordedWorkload]] = {}
        for each in some:
            by_key.setdefault(each.groups[0][0].key if each.groups else "", []).append(each)
        is_elastic = any(self._reading.stored[_workload_id(each)].replaces for each in some)
        if len(some) > 1 and (is_elastic or any(pod.life.group not in by_key for pod in pods)):
            self.limits.add("jobs that change their size (they keep the quota of their first Workload)")
            some = [next((each for each in some if each.admitted), some[-1])]
        for pod in pods:
            named = some if len(some) == 1 else by_key[pod.life.group or ""]
            next((x for x in reversed(named) if x.created <= pod.arrives_us), named[0]).pods.append(pod)
        waiting = (
            x for x in some if x.groups and x.groups[0][0].key in self._state.groups and not x.finished
        )
        kept = {*waiting, *(each for each in some if each.pods)} or {some[-1]}
        for each in kept:
            each.is_whole_job = len(kept) == 1
            each.pods_of_last_run()
        return [each for each in some if each in kept]

    def build_job(
        self, queued: RecordedWorkload, row: JobRow, recorded: RecordedJobs, labels: set[str]
    ) -> LoadJob | str:
        """Build the job to simulate for a Workload, or return a text on why it is excluded.

        `labels` are the node labels that Kueue adds to nodeSelectors.
        """
        workload = self._reading.objects.workloads[_workload_id(queued)]
        sets = self._admitted_pod_sets(workload)
        if not queued.is_whole_job:
            row = _row_of_workload(row, queued, workload.name, sets)
        if row.bound is None and queued.is_paused:
            return "were deactivated and never started"

        pods = queued.pods_of_last_run()
        self._remove_admission_from_templates(pods, sets, labels)
        bound = _time_with_nodes(pods, min(row.needs, len(pods))) if queued.evictions else row.bound
        together = _have_waited_for_each_other(pods, bound)
        works_from = bound if together and bound else 0
        job = recorded.build_job(replace(row, admitted=queued.admitted, bound=bound), pods, works_from)
        delays: dict[str, int] = {}
        if job is None:
            from_templates = self._job_from_templates(queued, workload, row, recorded)
            if isinstance(from_templates, str):
                return from_templates
            job = from_templates
        elif row.created > recorded.begin:
            delays = self._measure_delays(queued, row, job, pods)

        in_queue = LoadWorkload(
            workload.queue,
            workload.priority,
            sets,
            together,
            self._state.is_observe_only,
            reclaims=_returns_quota_early(queued),
            create_us=delays.get("create_us"),
            release_us=delays.get("release_us"),
        )
        return replace(_with_wait_from_creation(job, queued, row, recorded.begin), workload=in_queue)

    def _admitted_pod_sets(self, workload: KueueWorkload) -> tuple[KueuePodSet, ...]:
        if any(each.min_count for each in workload.pod_sets):
            self.limits.add("partial admission (jobs keep their recorded size)")
        counts = workload.reservation.counts if workload.reservation else {}
        return tuple(replace(each, count=counts.get(each.name, each.count)) for each in workload.pod_sets)

    def _remove_admission_from_templates(
        self, pods: list[RecordedPod], sets: tuple[KueuePodSet, ...], labels: set[str]
    ) -> None:
        """Remove the flavor and the topology domain that the Pods got."""
        added = labels.difference(*(each.node_selector for each in sets))
        for pod in pods:
            assert pod.template is not None
            pod.template = self._templates.index_of_copy_without_labels(pod.template, added)

    def _job_from_templates(
        self, queued: RecordedWorkload, workload: KueueWorkload, row: JobRow, recorded: RecordedJobs
    ) -> LoadJob | str:
        if sum(max(each.count, 0) for each in workload.pod_sets) > MAX_PODS:
            return TOO_LARGE
        pods = list(self._pods_from_templates(queued, workload))
        if any(pod.stored.spec.entries for pod in pods):
            return CLAIM_DEVICES
        return (
            recorded.build_job(replace(row, bound=None, needs=min(row.needs, len(pods))), pods) or INCOMPLETE
        )

    def _pods_from_templates(
        self, queued: RecordedWorkload, workload: KueueWorkload
    ) -> Iterator[RecordedPod]:
        """Yield Pods built from a Workload's pod sets, with the tolerations of all flavors."""
        state, flavors = self._state, self._reading.objects.flavors.values()
        tolerations = [{"key": x.key, "operator": "Exists"} for each in flavors for x in each.tolerations]
        for pod_set, written in zip(
            workload.pod_sets, queued.found.manifest["spec"]["podSets"], strict=False
        ):
            made: dict[str, Any] = template_as_created(state, workload.namespace, written.get("template", {}))
            spec, priority = made["spec"], state.priority_classes.get(made["spec"].get("priorityClassName"))
            spec |= {"tolerations": [*spec.get("tolerations", ()), *tolerations]}
            spec |= {"priority": priority.value} if priority else {}
            labels = {**made.get("metadata", {}).get("labels", {}), "kueue.x-k8s.io/podset": pod_set.name}
            metadata = {"namespace": workload.namespace, "labels": labels}
            template = self._templates.template_number_for(
                {"metadata": metadata, "spec": spec}, without=OMITTED_POD_FIELDS
            )
            at = queued.created
            pod = objects.Pod(
                "", "", parse_pod_template_spec(canonical_json(spec)), None, None, "Pending", 0, 0, 0, at, at
            )
            for number in range(pod_set.count):
                life = PodLife(key="", uid=f"{pod_set.name}/{number}", created=at, ungated=at)
                yield RecordedPod(life, pod, template, groups=queued.groups)

    def _measure_delays(
        self, queued: RecordedWorkload, row: JobRow, job: LoadJob, pods: list[RecordedPod]
    ) -> dict[str, int]:
        """Return one job's controller delays by `KueueDelays` field, and store them for the medians."""
        delays, ended = (
            {"admit_us": queued.created - row.created},
            max(pod.life.over or LATEST for pod in pods),
        )
        if queued.admitted and not queued.evictions:
            delays["create_us"] = max(job.submitted_us - queued.admitted, 0)
        if queued.finished and ended < LATEST:
            delays["release_us"] = max(queued.finished - ended, 0)
        for name, delay in delays.items():
            self._samples[name].append(delay)
        self._samples["evict_us"] += (free - start for start, free in queued.evictions if free < LATEST)
        return delays

    def median_delays(self) -> KueueDelays:
        """Return the median delay of each Kueue step. The eviction delay defaults to the release delay."""
        known = {name: max(median_low(each), 0) for name, each in self._samples.items() if each}
        return KueueDelays(**{"evict_us": known.get("release_us", 0), **known}, requeue_us=_REQUEUE_US)


def _workload_id(queued: RecordedWorkload) -> str:
    return f"{queued.found.key}/{queued.found.arrival}"


def _set_end_of_last_period(periods: list[list[int]], at: int) -> None:
    if periods:
        periods[-1][1] = min(periods[-1][1], at)


def _row_of_workload(
    row: JobRow, queued: RecordedWorkload, name: str, sets: tuple[KueuePodSet, ...]
) -> JobRow:
    """Return a row for one of a job's several Workloads."""
    needs = sum(each.count for each in sets)
    bound = _time_with_nodes(queued.pods, needs)
    return replace(row, name=f"{row.name}/{name}", created=queued.created, needs=needs, bound=bound)


def _time_with_nodes(pods: list[RecordedPod], needs: int) -> int | None:
    """Return when `needs` of the Pods first had nodes; None if they never had."""
    return job_life([pod.life for pod in pods], [DatedDemand(needs=needs)], created=0).bound


def _have_waited_for_each_other(pods: list[RecordedPod], bound: int | None) -> bool:
    """A Pod that got its node early has waited for the others, unless a Pod ended before all had nodes."""
    return bound is None or all((pod.life.over or LATEST) > bound for pod in pods)


def _returns_quota_early(queued: RecordedWorkload) -> bool:
    owners = queued.found.manifest["metadata"].get("ownerReferences") or ()
    return all(each.get("kind") in _RECLAIMING_OWNERS for each in owners)


def _with_wait_from_creation(job: LoadJob, queued: RecordedWorkload, row: JobRow, begin: int) -> LoadJob:
    """Let a job wait from its creation. Its pauses are the same in every run, so it comes that much later."""
    since = max(row.created, begin)
    paused = _paused_time(queued, since, row.bound or LATEST)
    comes = since + paused if paused else row.created
    waited = deleted_after = None
    if row.bound is not None and not job.is_already_running:
        waited = max(row.bound - since, 0)
    if row.bound is None and job.deleted_after_us is not None:
        deleted_after = max((row.lifecycle.ended or 0) - comes, 0)
    return replace(
        job,
        created_us=comes,
        submitted_us=comes,
        delay_us=paused,
        waited_us=waited,
        deleted_after_us=deleted_after,
    )


def _paused_time(queued: RecordedWorkload, since: int, until: int) -> int:
    """Return the length of the pauses in a period. A long time without a Workload is a pause, too."""
    pauses = list(queued.pauses)
    if queued.created > since + SEEN_LATE:
        pauses.append([since, queued.created])
    return sum(max(min(end, until) - max(start, since), 0) for start, end in pauses)
