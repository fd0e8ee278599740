"""Determines which running jobs end by themselves."""

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.state.deadlines import latest_deadline
from ganger.domain.state.pod_ends import will_end
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.interpreting.workloads.jobs.ownership import ownership_index_for
from ganger.interpreting.workloads.jobs.registry import REPEATING_KINDS, readers_in
from ganger.why.case.case import Case
from ganger.why.checks.awaited.stalled_jobs import diagnose_stalled_job, job_exists
from ganger.why.checks.common.deadlocks import may_work_with_some_pods
from ganger.why.checks.started import enough_pods_are_bound


def pod_will_end(case: Case, pod: Pod) -> bool:
    """Return True if `pod` ends some day, provided that its job is not stalled."""
    return will_end(case.state, pod, lambda kind: readers_in(case.state)[kind].ends)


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
    owners = ownership_index_for(case.state, case.makers, pod.namespace).node_of[pod.subject].owner_chain
    return owners[-2].ref if owners[1:] else job  # a what-if makes the Pods without a run


def job_will_end(case: Case, ref: Ref) -> bool:
    """Return True if the job `ref` runs and will end. A half-started or stalled job does not."""
    if not job_exists(case, ref):
        return False
    other = case.for_other_job(ref)
    pods_end = all(pod_will_end(case, pod) for pod in other.job.bound)
    return pods_end and not needs_more_bound_pods(other) and diagnose_stalled_job(case, ref) is None


def job_can_end_first(case: Case, ref: Ref) -> bool:
    """Return True if the job `ref` will end, and can do so while the job of `case` waits."""
    return job_will_end(case, ref) and ref not in case.cached(jobs_of_owning_pods)


def jobs_of_owning_pods(case: Case) -> list[Ref]:
    """Return the jobs of the running Pods that own this job or its waiting Pods, as a Spark driver does.

    Such a Pod waits for what it has created, and its deletion deletes that, too.
    """
    pending = case.job.pending
    whole = case.for_other_job(running_job_of(case, pending[0])).job if pending else case.job
    below = [owners for _, owners in case.makers.pair_with_owners(pending)]
    below += (OwnerMetadata.from_metadata(each.manifest["metadata"]) for each in whole.parts if each.manifest)
    owning: dict[str, Pod] = {}
    while below:
        for owner in owning_pods(below.pop(), case.ref.namespace):
            pod = case.state.pods.get(owner.key)
            if pod is not None and pod.key not in owning:
                owning[pod.key] = pod
                below.append(case.makers.owners_of(pod))
    running = (pod for pod in owning.values() if pod.node and not (pod.terminal or pod.deletion))
    return sorted({running_job_of(case, pod) for pod in running})


def owning_pods(metadata: OwnerMetadata, namespace: str) -> list[Ref]:
    """Return the Pods among the direct owners of an object in `namespace`, whether they exist or not."""
    return [Ref(POD.name, namespace, each.name) for each in metadata.owners if each.kind == POD.name]


def latest_end_of(case: Case, ref: Ref) -> int | None:
    """Return when time limits end the Pods of the job `ref`; None if none is known to.

    The deadline of a job that makes other jobs does not count: a RayJob can leave its RayCluster running.
    """
    job = case.for_other_job(ref).job
    ends = [latest_deadline(case.state, (pod for pod in job.pods if not pod.terminal), case.now)]
    ends += (top.facts.deadline for top in job.parts[:1] if top.facts and not top.facts.makes)
    return min((end for end in ends if end is not None and end >= case.now), default=None)


def end_sort_key(case: Case, ref: Ref) -> tuple[bool, bool, int]:
    """Return a key that sorts jobs by their latest end, with the jobs that still have pending Pods last."""
    end = latest_end_of(case, ref)
    return bool(case.for_other_job(ref).job.pending), end is None, end or 0


def needs_more_bound_pods(case: Case) -> bool:
    """Return True if the job does no work until more of its Pods have nodes."""
    job = case.job
    return not job.bound or not (enough_pods_are_bound(case) or may_work_with_some_pods(job))
