"""Determines which jobs end by themselves, and whether a waiting job fits once they have ended."""

import enum
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final

from ganger.domain.describing.figures import CauseKind
from ganger.domain.findings.codes import BEFORE_NODES_CODES, Code
from ganger.domain.findings.finding import Effect, Finding, Stage
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.scheduling.gpu.expected_ends import is_expected_to_end
from ganger.domain.scheduling.victims import priority_as_victim
from ganger.domain.state.asks import demand_of
from ganger.domain.state.deadlines import max_run_seconds
from ganger.domain.state.objects import POD_GROUP, Pod
from ganger.domain.state.refused_entities import Demand
from ganger.domain.workloads.jobs.manifests import ManifestSection
from ganger.domain.workloads.jobs.ownership import ownership_index_for
from ganger.domain.workloads.jobs.registry import REPEATING_KINDS, readers_in
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.checks.awaited.future_room import FutureRoom
from ganger.why.checks.awaited.stalled_jobs import diagnose_stalled_job
from ganger.why.checks.common.free_room import can_run_pods_in_turn, is_non_indexed_batch_job
from ganger.why.checks.common.pod_faults import needed_pod_count
from ganger.why.counterfactuals.anti_affinity import AntiAffinityIndex, BarringTerms
from ganger.why.counterfactuals.rivals import needs_only_resources, single_pods_demand
from ganger.worker.object_views import record_of

if TYPE_CHECKING:
    from ganger.domain.quota.answers import FlavorGrade
    from ganger.domain.quota.objects import KueueWorkload
    from ganger.why.case.kueue.queued_workload import QueuedWorkload


_CONTENTION_CODES: Final = frozenset(
    (
        *(f"scheduling.{cause}" for cause in CauseKind),
        Code.SCHEDULING_ROOM,
        Code.SCHEDULING_ROOM_BY_PREEMPTION,
        Code.SCHEDULING_HELD_FOR_ANOTHER,
        *BEFORE_NODES_CODES,
        Code.QUEUE_NO_RECLAIM,
    )
)
"""The causes that pass when other jobs end or start. Other causes pass with time, such as a closed node."""


class WaitOutcome(enum.Enum):
    """The result of a search for other jobs whose end would let the job start."""

    HELPS = enum.auto()
    IN_VAIN = enum.auto()
    UNKNOWN = enum.auto()
    """No jobs were found whose end is enough, but it is not proved that there are none."""
    NOT_TESTED = enum.auto()
    """Only a count can decide: see `fits_when_jobs_end`."""


def pod_will_end(case: Case, pod: Pod) -> bool:
    """Return True if `pod` ends some day: by the kind of its job, its restartPolicy or a deadline."""
    by_kind = case.cached_for_all_jobs(_will_end_by_pod_key).get(pod.key)
    ends = is_expected_to_end(pod) if by_kind is None else by_kind or pod.deletion is not None
    return ends or max_run_seconds(case.state, pod) is not None


def _will_end_by_pod_key(case: Case) -> dict[str, bool]:
    """Map Pod keys to whether the Pod ends by itself, for Pods whose owner's kind decides that.

    The highest such owner decides.
    """
    state, ends = case.state, dict[str, bool]()
    for reader in sorted(
        (each for each in readers_in(state).values() if each.ends is not None),
        key=lambda each: bool(each.ends),
    ):
        for key in state.read_objects.get(reader.declared.name, ()):
            ref = Ref.parse(f"{reader.declared.kind.name}/{key}")
            job = ownership_index_for(state, case.makers, ref.namespace).jobs.get(ref)
            records = (record for part in (job.subtree() if job else ()) for record in part.records)
            ends |= {each.key: bool(reader.ends) for each in records if isinstance(each, Pod)}
    return ends


def running_job_of(case: Case, pod: Pod) -> Ref:
    """Return the job that a running Pod belongs to; for a CronJob, the single run.

    Returns the Pod itself if a system such as KAI has made a group for that Pod alone.
    """
    job = case.job_of(pod)
    if (
        job.kind == POD_GROUP
        and case.state.groups[job.key].foreign
        and len(case.for_other_job(job).job.pods) == 1
    ):
        return Ref.parse(pod.subject)
    if job.kind not in REPEATING_KINDS:
        return job
    *_, run, _ = ownership_index_for(case.state, case.makers, pod.namespace).node_of[pod.subject].owner_chain
    return run.ref


def job_will_end(case: Case, ref: Ref) -> bool:
    """Return True if the job `ref` runs and will end. A half-started or stalled job does not."""
    if ref.kind in SCHEDULED_KINDS and record_of(case.state, ref.kind, ref.key) is None:
        return False
    other = case.for_other_job(ref)
    pods_end = all(pod_will_end(case, pod) for pod in other.job.bound)
    return pods_end and not needs_more_bound_pods(other) and diagnose_stalled_job(case, ref) is None


def job_will_run_later(case: Case, ref: Ref) -> bool:
    """Return True if a pending job will get nodes once running jobs end, and will then finish."""
    other = case.for_other_job(ref)
    if (queued := queued_workload(other)) is not None and not queued.has_reservation:
        return False  # an elastic job can have quota, and wait for more
    pods_end = other.job.pending and all(pod_will_end(case, pod) for pod in other.job.pods)
    return bool(pods_end and (fits_when_jobs_end(other) or can_run_pods_sequentially(other)))


def can_run_pods_sequentially(case: Case) -> bool:
    """Return True for a batch Job with independent Pods, if one Pod fits once running jobs end."""
    job, queued = case.job, queued_workload(case)
    if not (job.parts and is_non_indexed_batch_job(job.parts[0]) and can_bind_pods_one_by_one(case)):
        return False
    if queued is not None and not queued.has_reservation:
        return bool(fits_when_jobs_end(case))
    return any(
        room_when_jobs_end(case).fits_pods(single_pods_demand(pod.spec.shape, 1, 0, ""), [pod])
        for pod in job.pending[:1]
        if needs_only_resources(case.state, pod)
    )


def needs_more_bound_pods(case: Case) -> bool:
    """Return True if the job does no work until more of its Pods have nodes."""
    job = case.job
    is_short = bool(job.pending) and len(job.bound) < (needed_pod_count(job) or 0)
    return is_short and not (job.bound and can_bind_pods_one_by_one(case))


def waits_only_for_other_jobs(findings: Sequence[Finding]) -> bool:
    """Return True if the job lacks what other jobs use, and nothing is under way for it."""
    is_under_way = any(each.status is Effect.WAITS and not each.is_used_by_others for each in findings)
    return (
        bool(findings)
        and findings[0].code in _CONTENTION_CODES
        and findings[0].is_blocking
        and findings[0].lacks_what_others_use
        and not is_under_way
    )


def cause_that_outlasts_other_jobs(findings: Sequence[Finding]) -> Finding | None:
    """Return a secondary finding that would still block the job after other jobs end, or None."""
    for each in findings[1:]:
        is_own = each.stage not in (findings[0].stage, Stage.SCHEDULING) and not each.results_from
        is_lasting = each.never or (is_own and each.is_used_by_others is False)
        if is_lasting and each.needs_change and each.agrees is not False:
            return each
    return None


def fits_when_jobs_end(case: Case) -> bool | None:
    """Return whether the job would get nodes and Kueue quota once all jobs that can end have ended.

    It counts resources, on the nodes that the anti-affinity of the remaining Pods allows. False is certain.
    None means that too little is known, or that other rules may exclude the job.
    """
    queued = queued_workload(case)
    if queued is not None and not queued.has_reservation:
        has_quota = _has_quota_when_jobs_end(queued, queued.failed_flavor_attempts)
        return has_quota and strict_fifo_blocker(queued)[1] and fits_flavor_nodes_when_jobs_end(queued)
    state, unit = case.state, case.unit
    entity = None if unit is None else unit.entity
    if case.shared is None and (case.job.missing or entity is None or entity.gate is not None):
        from ganger.why.case.planned_pods import plan_job_with_all_pods

        state, entity = (plan := plan_job_with_all_pods(case)).trial.state, plan.entity
    if entity is None or (demand := demand_of(state, entity)) is None:
        return None
    pods = list(state.pending_pods_of(entity))
    if state.has_claims(pods):  # devices are not among the resources of a node
        return None
    if entity.is_pod and (waiting := case.job.pending):
        lacking = min((needed_pod_count(case.job) or 0) - len(case.job.bound), len(waiting))
        counts = Counter(pod.spec.shape for pod in waiting)
        demand = demand._replace(counts=tuple(counts.items()), needed=max(lacking, 1))
        pods = waiting
    if not room_when_jobs_end(case).fits_pods(demand, pods):
        least = demand._replace(needed=1, topology_key=None) if can_bind_pods_one_by_one(case) else demand
        room = _room_after_preemption(case, demand.priority, pods[0])
        return False if room.fits_pods(least, pods) is False else None
    if (group := state.group_of(entity.name)) and group.topology_key and demand.topology_key is None:
        return None  # its running members have chosen a domain, which the count does not know
    is_plain = entity.is_pod or entity.kind == POD_GROUP
    return (is_plain and all(needs_only_resources(state, pod) for pod in pods)) or None


def can_bind_pods_one_by_one(case: Case) -> bool:
    """Return True if the job's Pods are bound one by one, and each that ends makes room for the next."""
    schedulers = {pod.spec.scheduler for pod in case.job.pods}
    is_gang = any(not group.foreign or schedulers - {DEFAULT_SCHEDULER} for group in case.job.groups)
    return can_run_pods_in_turn(case) and not is_gang


def may_fit_later_or_preempt(case: Case, demand: Demand, pod: Pod) -> bool:
    """Return True if the Pods may fit once other jobs end, or may be able to preempt."""
    return _room_after_preemption(case, demand.priority, pod).may_fit_demand(demand)


def _room_after_preemption(case: Case, priority: int, preemptor: Pod) -> FutureRoom:
    """Return the room without the Pods that end, and without all that `preemptor` might preempt."""
    state = case.state
    lower = (each for each in (*state.bound_priorities, *state.group_priorities) if each < priority)
    if (highest := max(lower, default=None)) is None or preemptor.spec.preemption_policy == "Never":
        return room_when_jobs_end(case)

    def may_leave(pod: Pod) -> bool:
        return min(pod.spec.priority, priority_as_victim(state, pod)) < priority or pod_will_end(case, pod)

    return case.cached_for_all_jobs(
        lambda _: FutureRoom(state, list(filter(may_leave, state.bound_pods()))),
        (_room_after_preemption, highest),
    )


def bound_pods_that_will_end(case: Case) -> list[Pod]:
    return [pod for pod in case.state.bound_pods() if pod_will_end(case, pod)]


def room_when_jobs_end(case: Case) -> FutureRoom:
    return case.cached_for_all_jobs(
        lambda _: FutureRoom(case.state, case.cached_for_all_jobs(bound_pods_that_will_end)), FutureRoom
    )


def strict_fifo_blocker(queued: "QueuedWorkload") -> tuple[str | None, bool | None]:
    """Return the key of a Workload ahead in a StrictFIFO queue that may never get quota, and a flag.

    The flag is False if it never will, and None if that is unknown. Without such a Workload, the result is
    `(None, True)`.
    """
    from ganger.domain.quota.order import queue_sort_key
    from ganger.domain.quota.stop_reasons import cluster_queue_of

    objects, queue = queued.objects, queued.queue
    if queue is None or queue.queueing_strategy != "StrictFIFO":
        return None, True

    def first_without_quota(_: Case) -> tuple["KueueWorkload | None", bool | None]:
        waiting = (each for each in objects.workloads.values() if not (each.reservation or each.finished))
        for each in sorted(
            (each for each in waiting if cluster_queue_of(objects, each) is queue), key=queue_sort_key
        ):
            admission, flavors = queued.queues.admission_predictor.predict(each), queued.usable_flavors(each)
            if flavors is None or admission.outcome != "waits":
                continue
            if not (has_quota := bool(flavors) and _has_quota_when_jobs_end(queued, admission.grades)):
                return each, has_quota
        return None, True

    first, has_quota = queued.case.cached_for_all_jobs(first_without_quota, (strict_fifo_blocker, queue.name))
    is_ahead = (
        first and first.key != queued.workload.key and queue_sort_key(first) < queue_sort_key(queued.workload)
    )
    return (first.key, has_quota) if first and is_ahead else (None, True)


def _has_quota_when_jobs_end(queued: "QueuedWorkload", grades: Sequence["FlavorGrade"]) -> bool | None:
    """Return whether ending jobs free enough quota; None if that depends on a job that may never run."""
    case, tree, queue = queued.case, queued.quota_tree, queued.queue
    if queue is None:
        return None

    def will_end(workload: str, with_idle: bool) -> bool:
        members = case.state.members_of(workload)
        if members.created_count and not members.bound:
            return with_idle or job_will_run_later(case, queued.job_of(workload))
        return all(pod_will_end(case, case.state.pods[key]) for key in members.bound)

    def free_quota(with_idle: bool) -> Mapping[object, int]:
        holders = tree.workloads_with_quota(tree.path_to_root(queue.node)[-1])
        with tree.without_usage_of([each for each in holders if will_end(each.key, with_idle)]):
            return {pair: tree.free(queue.node, pair) for pair in queue.quotas}

    def has_enough_quota(*, with_idle: bool) -> bool:
        free = case.cached_for_all_jobs(
            lambda _: free_quota(with_idle), (_has_quota_when_jobs_end, queue.name, with_idle)
        )
        return any(all(one.request <= free.get(one.pair, 0) for one in each.resources) for each in grades)

    grades = [each for each in grades if each.out is None]
    if not grades or has_enough_quota(with_idle=False):
        return True
    return None if has_enough_quota(with_idle=True) else False


def fits_flavor_nodes_when_jobs_end(queued: "QueuedWorkload") -> bool | None:
    """Return True if the Pods fit their flavors' nodes once jobs end; else None, as nodes may be added."""
    room = room_when_jobs_end(queued.case)
    barring = _terms_barring_pod_sets(queued, room.anti_affinity)
    demands = zip(queued.workload.pod_sets, _pod_set_demands(queued), strict=True)
    return (
        all(room.may_fit_demand(need, barring.get(pods.name, frozenset())) for pods, need in demands) or None
    )


def _terms_barring_pod_sets(queued: "QueuedWorkload", index: AntiAffinityIndex) -> dict[str, BarringTerms]:
    """Return the terms by pod set: for the job's templates if these are known, else for its Workload's."""
    if not index.pods_by_term:
        return {}
    templates = {role.name.lower(): role.template for role in queued.case.job.missing if role.template}
    if any(each.name not in templates for each in queued.workload.pod_sets):
        for each in ManifestSection(queued.manifest or {}).at("spec").items_of("podSets"):
            templates.setdefault(each.text("name") or "main", each.at("template").fields)
    namespace = queued.workload.namespace
    return {name: index.terms_barring_template(namespace, each) for name, each in templates.items()}


def may_lack_nodes_after_admission(case: Case) -> bool:
    """Return True if the job waits in Kueue, and the known nodes of its flavor may never have room for it."""
    queued = queued_workload(case)
    if queued is None or queued.has_reservation or not case.state.node_records or case.state.devices.classes:
        return False
    return not fits_flavor_nodes_when_jobs_end(queued)


def _pod_set_demands(queued: "QueuedWorkload") -> Iterator[Demand]:
    """Yield each pod set's node requirements under the first flavor that has enough quota for it."""
    from ganger.why.case.kueue.placing import pod_shape_with_flavors

    for pods in queued.workload.pod_sets:
        grades = (
            each
            for each in queued.admission.grades
            if each.pod_set == pods.name and each.fits_if_quota_is_unused
        )
        shape = pod_shape_with_flavors(pods, [queued.objects.flavors[each.flavor] for each in grades][:1])
        needed = 1 if can_bind_pods_one_by_one(queued.case) else pods.min_count or pods.count
        yield Demand(((shape, needed),), needed, 0, "", pods.required_topology)
