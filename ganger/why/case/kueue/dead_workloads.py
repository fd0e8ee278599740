"""Finds the dead Workloads: they keep their quota, although none of their Pods runs or is about to.

Kueue takes the quota of an evicted Workload back as soon as its job has no active Pods. It keeps the quota of
a group of failed Pods, and waits for replacements. Source: Kueue 0.19, ReconcileGenericJob and Pod.Finished.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.advising.unread_objects import is_pod_list_trustworthy
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.quota.objects import KueueWorkload, QuotaObjects
from ganger.interpreting.workloads.jobs.job_view import JobView, view_of
from ganger.interpreting.workloads.queues.kueue.reading import quota_objects
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.read_scope import has_unreadable
from ganger.interpreting.workloads.reporters.kubelet import container_reports
from ganger.text.ages import format_duration
from ganger.trial.setbacks import is_termination_overdue
from ganger.why.case.case import Case
from ganger.why.case.failed_pods import (
    LONGEST_REPLACEMENT_US,
    describe_failed_pods,
    has_failed_without_survivors,
    has_pod_controller,
)
from ganger.why.case.kueue.stored import condition_of, group_of_workload, worker_cluster

_LONGEST_RELEASE_US: Final = 300 * SECOND
"""The time that Kueue gets to release the quota after an eviction. It is enough for a restart of Kueue."""


class DeadWorkload(NamedTuple):
    """A Workload that keeps its quota in vain. Without `evicted_for_us`, the reason is that Pods failed."""

    workload: KueueWorkload
    job: JobView
    evicted_for_us: int | None = None

    @property
    def ref(self) -> Ref:
        return Ref(KUEUE_WORKLOAD.kind.name, self.workload.namespace, self.workload.name)

    @property
    def is_evicted(self) -> bool:
        return self.evicted_for_us is not None

    @property
    def reason(self) -> str:
        """Return a clause such as `it was evicted 4h ago`. It names no object."""
        if self.evicted_for_us is None:
            return describe_failed_pods(self.job)
        return f"it was evicted {format_duration(self.evicted_for_us)} ago"


def dead_workloads(case: Case) -> Mapping[str, DeadWorkload]:
    """Return the dead Workloads of the whole cluster, by key."""
    return case.cached_for_all_jobs(_find_dead_workloads)


def with_overdue_evictions(case: Case, objects: QuotaObjects) -> QuotaObjects:
    """Tell the model of Kueue which evicted Workloads do not give their quota back."""
    overdue = frozenset(key for key, dead in dead_workloads(case).items() if dead.is_evicted)
    return replace(objects, overdue_evictions=overdue) if overdue else objects


def _find_dead_workloads(case: Case) -> dict[str, DeadWorkload]:
    workloads = quota_objects(case.state).workloads
    if case.original is not None:  # on a copy, Pods end at once, and no Kueue reacts to that
        return {key: dead for key, dead in dead_workloads(case.original).items() if key in workloads}
    holders = (each for each in workloads.values() if each.reservation and not each.finished)
    return {each.key: dead for each in holders if (dead := _diagnose_holder(case, each))}


def _diagnose_holder(case: Case, workload: KueueWorkload) -> DeadWorkload | None:
    state = case.state
    group = group_of_workload(state, workload.key)
    if group is None or (state.members_of(group.key).created_count and not workload.evicted):
        return None
    job = view_of(state, case.manifests_at, Ref.parse(group.subject), case.makers)
    if not job.pods:  # they can be members of another system's gang
        job = view_of(state, case.manifests_at, case.job_of(group), case.makers)
    if workload.evicted:
        return _diagnose_evicted_holder(case, workload, job)
    if has_failed_without_survivors(job) and not _may_get_new_pods(case, workload, job):
        return DeadWorkload(workload, job)
    return None


def _diagnose_evicted_holder(case: Case, workload: KueueWorkload, job: JobView) -> DeadWorkload | None:
    manifest = find_manifest(case.state, KUEUE_WORKLOAD, workload.key) or {}
    evicted_at = condition_of(manifest, "Evicted").get("lastTransitionTime")
    if (
        not evicted_at
        or worker_cluster(manifest)
        or has_unreadable(case.state, POD.name)
        or not is_pod_list_trustworthy(case.cluster, case.state)
    ):
        return None
    if not all(is_termination_overdue(case.state, pod, case.now) for pod in job.bound):
        return None
    age = case.now - parse_rfc3339(evicted_at)
    return DeadWorkload(workload, job, age) if age > _LONGEST_RELEASE_US else None


def _may_get_new_pods(case: Case, workload: KueueWorkload, job: JobView) -> bool:
    """Return True if the failed Pods have a controller, and its backoff may not be over."""
    if not has_pod_controller(case, job):
        return False
    times = [workload.reservation.since_us] if workload.reservation else []
    for pod in job.pods:
        containers = container_reports(stored_trouble_status(case.state, pod) or {})
        times += (each.failure.ended for each in containers if each.failure)
        times.append(pod.created_us)
    return case.now - max(times) <= LONGEST_REPLACEMENT_US
