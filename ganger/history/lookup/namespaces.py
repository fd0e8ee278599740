"""The namespaces that a cluster has, or has had. A simulated cluster needs no Namespace objects."""

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NAMESPACE, POD, POD_GROUP
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.ownership import namespaces_in
from ganger.interpreting.workloads.read_scope import recorded_namespaces
from ganger.interpreting.workloads.undeclared_kinds import job_kinds_in
from ganger.store.log_reader import PAGE
from ganger.worker.cluster_view import ClusterView


def current_namespaces(state: State) -> set[str]:
    namespaces = {"default", *namespaces_in(state), *state.other_objects.get(NAMESPACE.name, ())}
    namespaces.update(recorded_namespaces(state) or ())
    for keys in state.other_objects.values():
        namespaces.update(key.partition("/")[0] for key in keys if "/" in key)
    return namespaces


def has_had_namespace(cluster: ClusterView, state: State, namespace: str) -> bool:
    """Return True if the namespace exists, or the log has a job, a group or a Pod of it."""
    if namespace in current_namespaces(state):
        return True
    search = cluster.log.search_object_keys
    return any(any(search(kind, "", page=1, namespace=namespace)) for kind in _job_and_gang_kinds(state))


def logged_namespaces_with(cluster: ClusterView, state: State, part: str) -> set[str]:
    """Return the namespaces that have had a job, a group or a Pod with `part` in its key."""
    return {
        key.partition("/")[0]
        for kind in _job_and_gang_kinds(state)
        for key in cluster.log.search_object_keys(kind, part, page=PAGE)
    }


def _job_and_gang_kinds(state: State) -> list[str]:
    job_kinds = (each.partition(".")[0] for each in job_kinds_in(state) if each in state.read_objects)
    return [POD.name, POD_GROUP.name, COMPOSITE_POD_GROUP.name, *job_kinds]
