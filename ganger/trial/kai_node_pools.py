"""KAI's node pools, put into the terms of kube-scheduler: a required node affinity on the Pods of a copy.

Each shard of KAI sees only the nodes, Queues and PodGroups that have its value in one label. The default
shard sees those without that label, and here its pool has the name "". Source: KAI, GetLabelSelector.
"""

from collections.abc import Iterable, Iterator
from copy import deepcopy
from typing import Any, Final

from msgspec import Raw

from ganger.advising.scheduler_verdicts import HasManifests
from ganger.domain.events import PodUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.workloads.gang_systems.kai import Kai
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.queues.kai import NODE_POOL, node_pool_of
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP
from ganger.trial.job_removal import source_objects_of

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


def is_placed_by_kai(state: State, pod: Pod) -> bool:
    scheduler = pod.spec.scheduler
    return state.observed is not None and scheduler in Kai.schedulers and scheduler not in state.schedules


def pool_of_node(state: State, name: str) -> str:
    return state.nodes.facts(name).labels.get(NODE_POOL, "")


@once_per_state
def pools_of_nodes(state: State) -> frozenset[str]:
    """Return the pools that have a node."""
    return frozenset(pool_of_node(state, name) for name in state.nodes.names())


def pool_of_pod(state: State, pod: Pod, of_job: str = "") -> str:
    """Return the pool of the Pod's PodGroup. A PodGroup yet to be made gets that of the job, or the Pod's."""
    root = root_group_of(state, pod)
    for kind, source in () if root is None else source_objects_of(state, root):
        if kind == KAI_POD_GROUP.name:
            return node_pool_of(source.manifest)
    return of_job or dict(pod.labels).get(NODE_POOL, "")


def pool_confinement_events(
    manifests: HasManifests, state: State, pods: Iterable[Pod]
) -> Iterator[PodUpdated]:
    """Yield the events that keep each Pod of KAI off the nodes of other pools, if there are such nodes."""
    for pod in pods:
        if is_placed_by_kai(state, pod) and pools_of_nodes(state) - {pool := pool_of_pod(state, pod)}:
            yield pod_in_pool_event(manifests, pod, pool, instead_of=pool)


def pod_in_pool_event(manifests: HasManifests, pod: Pod, pool: str | None, *, instead_of: str) -> PodUpdated:
    """Return the event that confines a Pod to `pool`, or to no pool for None.

    The Pod may be confined to the pool `instead_of` already, which then ends.
    """
    manifest = deepcopy(dict(manifests.manifest_at(pod.manifest)))
    affinity = manifest["spec"].setdefault("affinity", {}).setdefault("nodeAffinity", {})
    terms = affinity.pop(_REQUIRED, {}).get("nodeSelectorTerms") or [{}]
    for term in terms:
        others = [each for each in term.get("matchExpressions") or () if each != _requirement(instead_of)]
        term["matchExpressions"] = others if pool is None else [*others, _requirement(pool)]
    if any(term["matchExpressions"] or term.get("matchFields") for term in terms):
        affinity[_REQUIRED] = {"nodeSelectorTerms": terms}
    return PodUpdated(key=pod.key, group=pod.group, object=Raw(canonical_json(manifest)))


def _requirement(pool: str) -> dict[str, Any]:
    if pool:
        return {"key": NODE_POOL, "operator": "In", "values": [pool]}
    return {"key": NODE_POOL, "operator": "DoesNotExist"}
