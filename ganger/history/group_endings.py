"""How a group stands, where only its life shows that, and not the Pods that it has now."""

from collections import Counter

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.worker.cluster_view import ClusterView
lazy from ganger.history.stops import life_of_job


def needs_life_to_tell(state: State, group: Group) -> bool:
    """Whether a group was scheduled, has no Pod on a node, and may have succeeded with Pods that are gone."""
    if group.condition is None or group.condition.status != "True" or state.has_bound_pods(group):
        return False
    succeeded = _succeeded_pods_by_group(state).__getitem__
    entity = state.entity_of_group(group.kind, group.key)
    if entity is None:
        return not state.forest.tree(group).has_minimum(succeeded)
    return entity.gate is not None or any(map(succeeded, state.leaf_group_keys(group.kind, group.key)))


@once_per_state
def _succeeded_pods_by_group(state: State) -> Counter[str | None]:
    return Counter(pod.group for pod in state.pods.values() if pod.phase == "Succeeded")


def state_from_life(cluster: ClusterView, state: State, group: Group) -> LifeState | None:
    """Read the group's life from the log. Return None instead if its Pods or its owner tell how it stands."""
    if not needs_life_to_tell(state, group):
        return None
    ref = Ref.parse(group.subject)
    job = view_of(state, cluster.manifests_at, ref, OwnerLookup.for_cluster(cluster))
    if any(part.facts for part in job.parts):
        return None
    life, _ = life_of_job(cluster, state, ref)
    return life.state
