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

from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.log import events as ev
from ganger.domain.log.envelope import canonical_json
from ganger.domain.observing.gangs.memberships import suffixed_gang_key
from ganger.domain.quota.objects import KueueWorkload
from ganger.domain.state import objects
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.stored_manifests import parse_pod_template_spec
from ganger.domain.workloads.creation.template_defaults import template_as_created
from ganger.domain.workloads.jobs.manifests import ManifestSection
from ganger.domain.workloads.jobs.registry import READERS, kind_names
from ganger.domain.workloads.lives.pod_life import SeenTime
from ganger.domain.workloads.queues.kueue.reading import ParsedKueueObjects
from ganger.domain.workloads.queues.kueue.workloads import admission_gate_annotation
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.plan.load import KueueDelays, LoadJob, LoadWorkload, TemplateIndex
from ganger.plan.recorded_jobs import OMITTED_POD_FIELDS, SEEN_LATE, ObservedPodLife, RecordedJobs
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
    lives: list[ObservedPodLife] = field(default_factory=list)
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

    def pods_of_last_run(self) -> list[ObservedPodLife]:
        """Return the Pods of the Workload's last run. Sets `is_cut` on Pods that an eviction interrupted."""
        ends = [free for _, free in self.evictions[: -1 if self.is_paused else None]]
        runs: dict[int, list[ObservedPodLife]] = {}
        for life in (each for each in self.lives if each.ready_us < LATEST):
            runs.setdefault(number := bisect_right(ends, life.ready_us), []).append(life)
            life.is_cut = number < len(ends) and not life.has_succeeded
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
        self, lives_of: Mapping[str | None, list[ObservedPodLife]]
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
            by_job[job] = self._assign_pods_to_workloads(some, lives_of.get(job, []) if job else [])
        return by_job

    def _assign_pods_to_workloads(
        self, some: list[RecordedWorkload], lives: list[ObservedPodLife]
    ) -> list[RecordedWorkload]:
        """Assign a job's Pods to its Workloads. Return the Workloads, except obsolete ones without Pods."""
        by_key: dict[str, list[RecordedWorkload]] = {}
        for each in some:
            by_key.setdefault(each.groups[0][0].key if each.groups else "", []).append(each)
        is_elastic = any(self._reading.stored[_workload_id(each)].replaces for each in some)
        if len(some) > 1 and (is_elastic or any(life.group not in by_key for life in lives)):
            self.limits.add("jobs that change their size (they keep the quota of their first Workload)")
            some = [next((each for each in some if each.admitted), some[-1])]
        for life in lives:
            named = some if len(some) == 1 else by_key[life.group or ""]
            next((x for x in reversed(named) if x.created <= life.ready_us), named[0]).lives.append(life)
        waiting = (
            x for x in some if x.groups and x.groups[0][0].key in self._state.groups and not x.finished
        )
        kept = {*waiting, *(each for each in some if each.lives)} or {some[-1]}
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
        workload, begin = self._reading.objects.workloads[_workload_id(queued)], recorded.begin
        counts = workload.reservation.counts if workload.reservation else {}
        sets = tuple(replace(each, count=counts.get(each.name, each.count)) for each in workload.pod_sets)
        if any(each.min_count for each in sets):
            self.limits.add("partial admission (jobs keep their recorded size)")
        if not queued.is_whole_job:
            row = replace(row, created=queued.created, needs=sum(each.count for each in sets))
            row = replace(
                row, name=f"{row.name}/{workload.name}", bound=_time_of_nth_binding(queued.lives, row.needs)
            )
        if row.bound is None and queued.is_paused:
            return "were deactivated and never started"

        # 1. Its Pods, without the flavor and the topology domain that they got.
        lives = queued.pods_of_last_run()
        added = labels.difference(*(each.node_selector for each in sets))
        for life in lives:
            assert life.template is not None
            life.template = self._templates.index_of_copy_without_labels(life.template, added)
        bound = _time_of_nth_binding(lives, min(row.needs, len(lives))) if queued.evictions else row.bound
        # A Pod that got its node early has waited for the others, unless one ended before all had nodes.
        together = all((life.ended_us or LATEST) > (bound or 0) for life in lives)
        for life in lives:
            if together and bound and life.bound_us and not life.was_found:
                life.bound_us = max(life.bound_us, bound)
        job = recorded.build_job(replace(row, admitted=queued.admitted, bound=bound), lives)
        delays = (
            self._measure_delays(queued, row, job, lives) if job is not None and row.created > begin else {}
        )
        if job is None:
            lives = list(self._pods_from_templates(queued, workload))
            if any(life.pod.spec.entries for life in lives):
                return "claim devices"
            job = recorded.build_job(replace(row, bound=None, needs=min(row.needs, len(lives))), lives)
        if job is None:
            return "never had all their Pods, or kept their gates"

        # 2. Its wait. A pause, or a long time without a Workload, is the same in every run: it comes later.
        since = max(row.created, begin)
        pauses = [*queued.pauses, *([[0, queued.created]] if queued.created > since + SEEN_LATE else [])]
        paused = sum(max(min(end, row.bound or LATEST) - max(start, since), 0) for start, end in pauses)
        comes = since + paused if paused else row.created
        owners = {each.get("kind") for each in queued.found.manifest["metadata"].get("ownerReferences") or ()}
        is_deleted = job.deleted_after_us is not None and row.bound is None
        return replace(
            job,
            deleted_after_us=max((row.ended or 0) - comes, 0) if is_deleted else None,
            created_us=comes,
            submitted_us=comes,
            delay_us=paused,
            waited_us=None if row.bound is None or job.is_already_running else max(row.bound - since, 0),
            workload=LoadWorkload(
                workload.queue,
                workload.priority,
                sets,
                together,
                self._state.is_observe_only,
                reclaims=owners <= _RECLAIMING_OWNERS,
                create_us=delays.get("create_us"),
                release_us=delays.get("release_us"),
            ),
        )

    def _pods_from_templates(
        self, queued: RecordedWorkload, workload: KueueWorkload
    ) -> Iterator[ObservedPodLife]:
        """Yield Pods built from a Workload's pod sets, with the tolerations of all flavors."""
        state, flavors = self._state, self._reading.objects.flavors.values()
        tolerations = [{"key": x.key, "operator": "Exists"} for each in flavors for x in each.tolerations]
        for pods, written in zip(workload.pod_sets, queued.found.manifest["spec"]["podSets"], strict=False):
            made: dict[str, Any] = template_as_created(state, workload.namespace, written.get("template", {}))
            spec, priority = made["spec"], state.priority_classes.get(made["spec"].get("priorityClassName"))
            spec |= {"tolerations": [*spec.get("tolerations", ()), *tolerations]}
            spec |= {"priority": priority.value} if priority else {}
            labels = {**made.get("metadata", {}).get("labels", {}), "kueue.x-k8s.io/podset": pods.name}
            metadata = {"namespace": workload.namespace, "labels": labels}
            template = self._templates.template_number_for(
                {"metadata": metadata, "spec": spec}, without=OMITTED_POD_FIELDS
            )
            at = queued.created
            pod = objects.Pod(
                "", "", parse_pod_template_spec(canonical_json(spec)), None, None, "Pending", 0, 0, 0, at, at
            )
            yield from (
                ObservedPodLife(pod, template, None, False, at, groups=queued.groups)
                for _ in range(pods.count)
            )

    def _measure_delays(
        self, queued: RecordedWorkload, row: JobRow, job: LoadJob, lives: list[ObservedPodLife]
    ) -> dict[str, int]:
        """Return one job's controller delays by `KueueDelays` field, and store them for the medians."""
        delays, ended = (
            {"admit_us": queued.created - row.created},
            max(life.ended_us or LATEST for life in lives),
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


def _time_of_nth_binding(lives: list[ObservedPodLife], needs: int) -> int | None:
    """Return the time at which the number of bound Pods reached `needs`; None if it never did."""
    times = sorted(each.bound_us for each in lives if each.bound_us is not None)
    return times[needs - 1] if 0 < needs <= len(times) else None
