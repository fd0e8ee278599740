"""The Workload of a job, and what the model of Kueue decides about it. All its checks share it."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.phrase import MAX_SHOWN, Phrase, Ref, join_first_few
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.objects import Group, Pod
from ganger.interpreting.creation.limit_ranges import broken_bounds
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.quota.admission import AdmissionPredictor
from ganger.interpreting.quota.answers import (
    Admission,
    FitGrade,
    FlavorGrade,
    QueueStop,
    ResourceGrade,
    Settlement,
)
from ganger.interpreting.quota.cycles import run_until_settled
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    FlavorResource,
    KueuePodSet,
    KueueWorkload,
    QuotaNode,
    QuotaObjects,
)
from ganger.interpreting.quota.stop_reasons import cluster_queue_of
from ganger.interpreting.quota.tree import QuotaTree
from ganger.interpreting.workloads.creation.missing_pods import pending_creation_of
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.reader import JobPart
from ganger.interpreting.workloads.queues.kueue.job_workloads import workload_of
from ganger.interpreting.workloads.queues.kueue.reading import kueue_reading, quota_objects
from ganger.interpreting.workloads.queues.kueue.topology import TopologyRoom
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD, WORKLOAD_PRIORITY_CLASS
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.kueue.dead_workloads import with_overdue_evictions
from ganger.why.case.kueue.stored import (
    condition_of,
    group_of_workload,
    is_finished_or_remote,
    stored_workload_manifest,
)

_RETRY_US: Final = 11 * SECOND
"""Kueue requeues Workloads after 1 s, or 10 s with a feature gate. Source: 0.19, requeueBatchPeriod."""
_OUTSIDE_LIMIT_RANGE: Final = "resources didn't satisfy LimitRange constraints"


class KueueSnapshot:
    """Kueue's queues and quota at one moment, shared by all jobs. Its results must not be mutated."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self.objects = with_overdue_evictions(case, quota_objects(case.state, case.now))
        self._nodes: dict[str, list[NodeFacts]] = {}
        self._jobs: dict[str, Ref] = {}
        self._pods: dict[str, tuple[Pod, ...]] = {}

    @cached_property
    def topology_room(self) -> TopologyRoom:
        return TopologyRoom(self._case.state)

    @cached_property
    def quota_tree(self) -> QuotaTree:
        return QuotaTree(self.objects)

    @cached_property
    def admission_predictor(self) -> AdmissionPredictor:
        return AdmissionPredictor(self.quota_tree, self.topology_room.fits)

    def cohort_root_of(self, queue: ClusterQueue) -> QuotaNode:
        return self.quota_tree.path_to_root(queue.node)[-1]

    def nodes_of_flavor(self, flavor: str) -> list[NodeFacts]:
        if flavor not in self._nodes:
            nodes, known = self._case.state.nodes, self.objects.flavors.get(flavor)
            labels = {} if known is None else known.node_labels
            every = map(nodes.facts, nodes.names())
            self._nodes[flavor] = [each for each in every if labels.items() <= each.labels.items()]
        return self._nodes[flavor]

    def quota_users(self, queue: ClusterQueue, pair: FlavorResource, limit: QuotaNode) -> list[KueueWorkload]:
        """Return the Workloads that use this quota in the queue or borrow in the cohort, largest first."""
        tree = self.quota_tree
        queues = tree.queues_under(limit)
        near = [each for each in queues if each == queue.node or tree.borrowed(each, pair)]
        found = [one for each in near for one in tree.workloads_with_quota(each, pair)]
        found = found or [one for each in queues for one in tree.workloads_with_quota(each, pair)]
        return sorted(found, key=lambda each: -each.reservation.usage[pair] if each.reservation else 0)

    @cached_property
    def last_quota_release_times(self) -> dict[QuotaNode, int]:
        """Return, for each root cohort, when a Workload last released quota, in microseconds."""
        return {root: at for at, root in sorted(self._quota_releases())}

    def _quota_releases(self) -> Iterator[tuple[int, QuotaNode]]:
        for key, each in self.objects.workloads.items():
            if (each.finished or each.evicted) and (queue := cluster_queue_of(self.objects, each)):
                manifest = find_manifest(self._case.state, KUEUE_WORKLOAD, key) or {}
                ended = condition_of(manifest, "Finished" if each.finished else "QuotaReserved")
                if "lastTransitionTime" in ended:
                    yield parse_rfc3339(ended["lastTransitionTime"]), self.cohort_root_of(queue)

    def job_of(self, key: str) -> Ref:
        """Return the job that owns the Workload `key`, or else the Workload itself."""
        if key not in self._jobs:
            case, group = self._case, self.group_of(key)
            ref = None if group is None else case.job_of(group)
            own = Ref.parse(f"{KUEUE_WORKLOAD.kind.name}/{key}")
            self._jobs[key] = own if ref is None or ref.kind in SCHEDULED_KINDS else ref
        return self._jobs[key]

    def pods_of(self, key: str) -> tuple[Pod, ...]:
        if (group := self.group_of(key)) is None:
            return ()
        if key not in self._pods:
            case = self._case
            makers = case.makers
            ref = case.job_of(group)
            self._pods[key] = view_of(case.state, case.manifests_at, ref, makers).pods
        return self._pods[key]

    def group_of(self, key: str) -> Group | None:
        return group_of_workload(self._case.state, key)


@dataclass(frozen=True)
class QueuedWorkload:
    """A job's Kueue Workload with its predicted admission. It is synthesized if the job has none yet."""

    case: Case
    queues: KueueSnapshot
    workload: KueueWorkload
    stops: tuple[QueueStop, ...]
    """The obstacles that the model cannot see in Kueue's objects."""

    @property
    def objects(self) -> QuotaObjects:
        return self.queues.objects

    @property
    def topology_room(self) -> TopologyRoom:
        return self.queues.topology_room

    @property
    def quota_tree(self) -> QuotaTree:
        return self.queues.quota_tree

    @cached_property
    def admission(self) -> Admission:
        predicted = self.queues.admission_predictor.predict(self.workload)
        if not self.stops or (self.workload.reservation and predicted.outcome == "admitted"):
            return predicted
        stops = (*self.stops, *predicted.stops)
        is_open = all(each.cannot_tell for each in stops)
        return Admission(
            outcome="unknown" if is_open else "waits", cluster_queue=predicted.cluster_queue, stops=stops
        )

    @cached_property
    def objects_with_workload(self) -> QuotaObjects:
        """Return Kueue's objects, including this job's possibly edited or synthesized Workload."""
        return replace(self.objects, workloads={**self.objects.workloads, self.workload.key: self.workload})

    @cached_property
    def predictions_for_all_workloads(self) -> Settlement:
        """Return the admissions and evictions that Kueue would make now, among all Workloads."""
        return run_until_settled(self.objects_with_workload, self.topology_room.fits)

    @cached_property
    def predictions_without_workload(self) -> Settlement:
        """Return the admissions and evictions that Kueue would make now without this Workload."""
        others = {key: each for key, each in self.objects.workloads.items() if key != self.workload.key}
        return run_until_settled(replace(self.objects, workloads=others), self.topology_room.fits)

    def would_get_quota(self, **changed: Any) -> bool:
        """Return True if the Workload would get quota with these edits; False if remedy search is off."""
        if not self.should_search_remedies:
            return False
        found = self.queues.admission_predictor.predict(replace(self.workload, **changed))
        return found.outcome in ("admitted", "preempts")

    @property
    def should_search_remedies(self) -> bool:
        return self.is_detailed and not self.case.wants_only_cause

    @property
    def is_detailed(self) -> bool:
        return self.case.level > 0 and self.case.shared is None

    @property
    def queue(self) -> ClusterQueue | None:
        return self.objects.cluster_queues.get(self.admission.cluster_queue or "")

    @property
    def manifest(self) -> dict[str, Any] | None:
        return stored_workload_manifest(self.case)

    @property
    def top_level_part(self) -> JobPart | None:
        """Return the job's top-level object, such as its JobSet; None if that was not read."""
        parts = self.case.job.parts
        return parts[0] if parts and parts[0].manifest is not None and parts[0].declared else None

    @property
    def has_reservation(self) -> bool:
        """Return True if the Workload has reserved quota, and is not evicted."""
        return (
            self.workload.reservation is not None
            and self.admission.outcome == "admitted"
            and not self.workload.evicted
        )

    @property
    def is_explained_by_model(self) -> bool:
        """Return True if the wait is explained from ganger's model, False if from Kueue's message."""
        if self.has_reservation:
            return bool(self.admission.checks) and self.condition("Admitted").get("status") != "True"
        original = self.case.original and self.case.original.cached(build_queued_workload)
        return self.admission.outcome != "unknown" and not (original or self).kueue_contradicts_model

    @property
    def kueue_contradicts_model(self) -> bool:
        """Return True if ganger predicts admission, but the real Kueue has refused the Workload.

        Remedies cannot be tested in that case.
        """
        admission = self.admission
        if (
            admission.outcome not in ("admitted", "preempts")
            or self.kueue_message is None
            or self.workload.evicted
        ):
            return False
        is_preempting = any(self.objects.workloads[each.workload].evicted for each in admission.victims)
        return not (is_preempting or self.awaits_retry or self.is_refused_for_limit_range)

    @cached_property
    def is_refused_for_limit_range(self) -> bool:
        """Whether Kueue has refused the Workload for a LimitRange, and the job's Pods still break one."""
        if self.kueue_message is None or _OUTSIDE_LIMIT_RANGE not in self.kueue_message.message:
            return False
        case = self.case
        specs = [each.spec for each in pending_creation_of(case.state, case.job).pods]
        return any(any(broken_bounds(spec, each)) for each in case.objects(LIMIT_RANGE) for spec in specs)

    @cached_property
    def awaits_retry(self) -> bool:
        """Whether quota was released so recently that Kueue may not have retried the Workload yet."""
        if self.queue is None or (said := self.kueue_message) is None:
            return False
        since = max(said.since, self.case.now - _RETRY_US) // SECOND * SECOND
        last = self.queues.last_quota_release_times.get(self.queues.cohort_root_of(self.queue))
        return last is not None and last >= since

    def usable_flavors(self, workload: KueueWorkload) -> set[str] | None:
        """Return the flavors whose quota can ever serve the waiting `workload`; None if that is not known."""
        grades = self.queues.admission_predictor.predict(workload).grades
        if not grades or any(each.min_count for each in workload.pod_sets):
            return None
        return {each.flavor for each in grades if each.fits_if_quota_is_unused}

    def shares_quota_with(self, other: KueueWorkload) -> bool:
        """Whether `other` is in the same ClusterQueue, or in the same tree of cohorts."""
        own, theirs = self.queue, cluster_queue_of(self.objects, other)
        return bool(own and theirs and self.queues.cohort_root_of(own) == self.queues.cohort_root_of(theirs))

    @property
    def exists_in_real_cluster(self) -> bool:
        """Whether the Workload was read from the cluster, and this Case is not a simulation."""
        return self.manifest is not None and self.case.forked_at is None

    def condition(self, name: str) -> dict[str, Any]:
        return condition_of(self.manifest or {}, name)

    @cached_property
    def kueue_message(self) -> Quoted | None:
        """Return Kueue's message on why the Workload gets no quota, or which check is not ready."""
        if not self.exists_in_real_cluster:
            return None
        unit = self.case.unit
        if unit is not None and unit.reported.gating_system is not None and not self.workload.replaces:
            return unit.reported.refusal_quote
        refusal = self.condition("QuotaReserved")
        if refusal.get("status") != "False" or not refusal.get("message"):
            return None
        at = self._transition_time(refusal)
        return Quoted(
            by="kueue", reason=refusal.get("reason", ""), message=refusal["message"], since=at, last=at
        )

    def admission_check_message(self, name: str) -> Quoted | None:
        for each in ((self.manifest or {}).get("status") or {}).get("admissionChecks") or ():
            if self.exists_in_real_cluster and each.get("name") == name and each.get("message"):
                at = self._transition_time(each)
                by, state = f"AdmissionCheck {name}", each.get("state", "")
                return Quoted(by=by, reason=state, message=each["message"], since=at, last=at)
        return None

    def _transition_time(self, entry: dict[str, Any]) -> int:
        return parse_rfc3339(entry["lastTransitionTime"]) if "lastTransitionTime" in entry else self.case.now

    @cached_property
    def priority_classes(self) -> list[tuple[str, int]]:
        """The WorkloadPriorityClasses, the lowest first."""
        found = (
            (each["metadata"]["name"], each.get("value", 0))
            for each in self.case.objects(WORKLOAD_PRIORITY_CLASS)
        )
        return sorted(found, key=lambda each: each[1])

    @cached_property
    def failed_flavor_attempts(self) -> list[FlavorGrade]:
        """The results of the flavors tried for the first pod set and resource group that got no flavor."""
        groups = self.queue.groups if self.queue else ()
        group_of = {flavor: index for index, each in enumerate(groups) for flavor in each.flavors}
        searches: dict[tuple[str, int | None], list[FlavorGrade]] = {}
        for each in self.admission.grades:
            searches.setdefault((each.pod_set, group_of.get(each.flavor)), []).append(each)
        # Each pair alone may have victims, although all together have none.
        for enough in (
            (FitGrade.PREEMPTS, FitGrade.FITS) if self.admission.protected else (FitGrade.PREEMPTS,)
        ):
            for tried in searches.values():
                if not any(each.chosen and each.grade >= enough for each in tried):
                    return tried
        return []

    @cached_property
    def pod_sets_without_domain(self) -> list[tuple[KueuePodSet, str, dict[str, int]]]:
        """The pod sets that fit no topology domain, each with its flavor and its room by domain."""
        sets = {each.name: each for each in self.workload.pod_sets}
        refused = []
        for grade in self.admission.grades:
            if not grade.chosen or self.objects.flavors[grade.flavor].topology is None:
                continue
            pods = sets[grade.pod_set]
            domains = self.topology_room.room_by_domain(self.workload, pods, grade.flavor)
            if max(domains.values(), default=0) < pods.count:
                refused.append((pods, grade.flavor, domains))
        return refused

    @property
    def lacks_quota(self) -> bool:
        """Whether the Workload would get no quota even if it were first in its queue."""
        admission = self.admission
        return admission.outcome == "waits" and bool(self.failed_flavor_attempts or admission.no_topology)

    # Other Workloads

    def for_other_workload(self, workload: KueueWorkload) -> QueuedWorkload:
        return QueuedWorkload(self.case, self.queues, workload, ())

    @cached_property
    def waiting_siblings(self) -> list[KueueWorkload]:
        """The other Workloads of its job that wait: a LeaderWorkerSet has one for each group."""
        uid = self.top_level_part and self.top_level_part.uid
        own = (each.workload for each in kueue_reading(self.case.state).stored.values() if uid in each.owners)
        return [
            each for each in own if each.key != self.workload.key and not (each.reservation or each.finished)
        ]

    def other_quota_users(self, short: ResourceGrade) -> list[KueueWorkload]:
        """Return other jobs' Workloads that use the quota which this job lacks, the largest first."""
        assert self.queue is not None
        found = self.queues.quota_users(
            self.queue, short.pair, short.limit.node if short.limit else self.queue.node
        )
        return [each for each in found if each.key not in self.own_reserved_workloads]

    @cached_property
    def own_reserved_workloads(self) -> tuple[str, ...]:
        """Return the keys of the job's own Workloads with quota: this one, and the slice it replaces."""
        stored = (
            self.objects.workloads.get(key or "") for key in (self.workload.key, self.workload.replaces)
        )
        return tuple(each.key for each in stored if each and each.reservation)

    @property
    def victim_jobs(self) -> list[Ref]:
        return [self.job_of(each.workload) for each in self.admission.victims]

    def job_of(self, key: str) -> Ref:
        return self.queues.job_of(key)

    def describe_first_jobs(self, keys: Sequence[str]) -> Phrase:
        """Return a phrase that names the jobs of the first few given Workloads, and counts the rest."""
        return join_first_few((self.job_of(key),) if n < MAX_SHOWN else () for n, key in enumerate(keys))


def build_queued_workload(case: Case) -> QueuedWorkload | None:
    of_job = workload_of(case.state, case.job)
    if of_job is None or of_job.workload.finished or is_finished_or_remote(case):
        return None
    facts = case.job.parts[0].facts if case.job.parts else None
    if facts is not None and facts.has_ended:
        return None
    return QueuedWorkload(case, case.cached_for_all_jobs(KueueSnapshot), of_job.workload, of_job.stops)
