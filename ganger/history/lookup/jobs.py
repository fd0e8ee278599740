"""Lists the jobs of a State, and finds the job that owns a Pod or a group."""

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import (
    namespaces_in,
    ownership_index_for,
    pods_and_groups_in,
)
from ganger.worker.cluster_view import ClusterView


def top_level_job_of(cluster: ClusterView, state: State, record: Pod | Group) -> Ref:
    """Return the top owner of a Pod or group; without one, its root group, or else the Pod itself.

    A group without an owner belongs to the job that created all of its Pods.
    """
    ownership = ownership_index_for(state, OwnerLookup.for_cluster(cluster), record.namespace)
    if (node := ownership.node_of.get(record.subject)) is not None:
        return node.owner_chain[-1].ref
    root = root_group_of(state, record)
    if root is None:
        return Ref.parse(record.subject)
    if (node := ownership.node_of.get(root.subject)) is not None:
        return node.owner_chain[-1].ref
    if isinstance(record, Group):
        pods = (
            pod
            for leaf in state.leaf_group_keys(root.kind, root.key)
            for pod in ownership.members.get(leaf, ())
        )
        nodes = {ownership.node_of.get(pod.subject) for pod in pods}
        jobs = {None if each is None else each.owner_chain[-1].ref for each in nodes}
        if len(jobs) == 1 and (job := jobs.pop()) is not None:
            return job
    return Ref.parse(root.subject)


def top_owner_of(cluster: ClusterView, state: State, job: Ref) -> Ref:
    """Return the job under which `all_jobs` lists `job`, such as the CronJob of a Job."""
    node = ownership_index_for(state, OwnerLookup.for_cluster(cluster), job.namespace).jobs.get(job)
    return job if node is None else node.owner_chain[-1].ref


def all_jobs(cluster: ClusterView, state: State, namespace: str | None) -> list[Ref]:
    """Return all top-level jobs, also those without Pods, sorted by namespace and name."""
    jobs: set[Ref] = set()
    for place in namespaces_in(state) if namespace is None else [namespace]:
        ownership = ownership_index_for(state, OwnerLookup.for_cluster(cluster), place)
        jobs.update(ref for ref, node in ownership.jobs.items() if node.parent is None)
        unowned = (each for each in pods_and_groups_in(state, place) if each.subject not in ownership.node_of)
        jobs.update(top_level_job_of(cluster, state, each) for each in unowned)
    return sorted(jobs, key=lambda ref: (ref.namespace, ref.name, ref.kind))
