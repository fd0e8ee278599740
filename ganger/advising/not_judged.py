"""The factors that may decide about a Pod of an observed cluster, and that ganger does not judge.

Each has a name, which `why -o json` prints in `notJudged`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from ganger.advising.scheduler_verdicts import HasManifests, gang_system_adapter, is_admitted
from ganger.advising.unread_kinds import unread_kinds_needed_by
from ganger.domain.kube.kinds import VOLUME_KINDS
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy
from ganger.interpreting.workloads.read_scope import lacks_other_namespaces
from ganger.worker.cluster_view import ClusterView
lazy from ganger.interpreting.workloads.gang_systems.adapter import GangSystemAdapter
lazy from ganger.interpreting.workloads.gang_systems.registry import adapter_for_scheduler
lazy from ganger.interpreting.workloads.gang_systems.volcano import MINIMUM_OF_TASKS
lazy from ganger.interpreting.workloads.jobs.job_view import JobView

VOLUMES: Final = CauseKind.VOLUMES.value
RESOURCE_CLAIMS: Final = CauseKind.RESOURCE_CLAIMS.value
QUOTA: Final = "quota"
UNREAD_GROUP: Final = "unreadGroup"
UNREAD_NODES: Final = "unreadNodes"
UNREAD_PODS: Final = "unreadPods"

ASSUMED_VICTIMS: Final = "ganger chose the victims as Kubernetes 1.37 does, and 1.38 may evict other Pods"

_IN_SENTENCES: Final = {
    VOLUMES: "its volumes",
    RESOURCE_CLAIMS: "its resource claims",
    QUOTA: "the quota of its queue",
    UNREAD_PODS: "the Pods of other namespaces, which were not read,",
    "plugins of ganger": "the policy of ganger schedule, not read from the Lease kube-system/ganger,",
}


def unmodelled_factors(
    cluster: ClusterView,
    state: State,
    pods: Sequence[Pod],
    group: Group | None,
    *,
    refused_then: bool | None,
    copy: HasManifests | None = None,
) -> Iterator[str]:
    """Yield the factors that ganger does not model and that may block Pods which otherwise fit.

    `refused_then` is true if ganger also found no room when the scheduler refused the Pods, which rules out
    quota. Pass `copy` if `state` belongs to a copy of the cluster.
    """
    if lacks_other_namespaces(state, for_certain=refused_then is not False):
        yield UNREAD_PODS
    yield from dict.fromkeys(
        VOLUMES if kind in VOLUME_KINDS else RESOURCE_CLAIMS for kind in unread_kinds_needed_by(state, pods)
    )
    has_queues = any(
        each is not None and each.has_queues
        for each in _adapters_by_custom_scheduler(copy or cluster, pods, group).values()
    )
    if has_queues and not refused_then and not is_admitted(cluster, state, group):
        yield QUOTA
    yield from unmodelled_scheduler_factors(copy or cluster, state, pods, group)


def unmodelled_scheduler_factors(
    cluster: HasManifests, state: State, pods: Sequence[Pod], group: Group | None
) -> list[str]:
    """Return the text `plugins of NAME` for each of the Pods' schedulers that ganger does not know.

    A ganger scheduler that published its policy is known, except that non-default profiles give `profiles of
    NAME`.
    """
    found = []
    for name in (
        name
        for name, adapter in _adapters_by_custom_scheduler(cluster, pods, group).items()
        if adapter is None
    ):
        if (policy := published_policy(state, name)) is None:
            found.append(f"plugins of {name}")
        elif not policy.default_profiles:
            found.append(f"profiles of {name}")
    return found


def _adapters_by_custom_scheduler(
    cluster: HasManifests, pods: Sequence[Pod], group: Group | None
) -> dict[str, GangSystemAdapter | None]:
    """Map each non-default scheduler name of the Pods to its adapter, or to None if it is unknown."""
    system = gang_system_adapter(cluster, group)
    own = system if system is not None and system.schedules else None
    names = sorted({pod.spec.scheduler for pod in pods} - {DEFAULT_SCHEDULER})
    return {name: own or adapter_for_scheduler(name) for name in names}


def unmodelled_factors_clause(not_judged: Sequence[str]) -> str:
    """Join the factors that ganger does not model into a clause such as `its volumes may decide`."""
    return f"{' and '.join(_IN_SENTENCES.get(each, f'the {each}') for each in not_judged)} may decide"


def describe_unmodelled_factor(not_judged: str) -> str:
    """Return a phrase such as `its volumes`."""
    return _IN_SENTENCES.get(not_judged, "another plugin")


# Fields of the gangs of other systems that decide where their Pods go, and that ganger does not judge.


type ManifestOf = Callable[[Pod | Group], Mapping[str, Any]]


def unmodelled_gang_fields(
    state: State, manifest_of: ManifestOf, group: Group | None, pods: Sequence[Pod], *, all_fit: bool
) -> list[str]:
    """Return the unmodelled gang fields and annotations that may block `pods` although they fit."""
    root = None if group is None else state.forest.ancestor_chain(group.kind, group.key).root
    found = list(manifest_of(root)["spec"].get("notJudged", ())) if root is not None and root.foreign else []
    for pod in pods:
        system = adapter_for_scheduler(pod.spec.scheduler)
        if system is not None and system.requests_in:
            annotations = manifest_of(pod)["metadata"].get("annotations") or {}
            found += [f"annotation {name}" for name in system.requests_in if name in annotations]
    ignores_tasks = all_fit or (root is not None and is_below_task_minimums(root))
    return [each for each in dict.fromkeys(found) if not (ignores_tasks and each == MINIMUM_OF_TASKS)]


def is_below_task_minimums(group: Group) -> bool:
    """Whether a remedy has lowered the minimum below the sum of its tasks' minimums, which then lapse."""
    return group.min_count < sum(count for _, count in group.task_minimums)


def find_unmatched_topology_key(
    state: State, system: GangSystemAdapter | None, group: Group | None
) -> str | None:
    """Return a topology key of the group's tree that is a label of no node; None if there is none.

    Only gang systems with topology aliases are checked.
    """
    if system is None or group is None or not system.topology_aliases:
        return None
    root = state.forest.ancestor_chain(group.kind, group.key).root or group
    keys = {
        each.topology_key
        for leaf in state.forest.tree(root).leaves()
        for each in state.forest.ancestor_chain(leaf.group.kind, leaf.group.key).groups
        if each.topology_key is not None
    }
    labels = [state.nodes.facts(name).labels for name in state.nodes.names()] if keys else []
    return next((key for key in sorted(keys) if not any(key in each for each in labels)), None)


def may_choose_other_victims(state: State, preemptors: Iterable[Group | None]) -> bool:
    """Return whether kube-scheduler may evict other Pods for these groups than ganger predicts.

    None stands for a single Pod. kube-scheduler also sees the gangs of other systems as single Pods.
    """
    has_native_group = any(group is not None and not group.foreign for group in preemptors)
    return has_native_group and _may_rank_nodes_by_victims(state)


def may_have_other_victims(state: State, job: JobView) -> bool:
    """Return whether kube-scheduler may evict other Pods for a job, whose PodGroup need not exist yet."""
    if job.groups:
        return may_choose_other_victims(state, job.groups)
    if not _may_rank_nodes_by_victims(state):
        return False
    pod_specs = ((role.template or {}).get("spec") or {} for role in job.missing)
    names_group = any(spec.get("schedulingGroup") for spec in pod_specs)
    return names_group or job.asks_for_groups


def _may_rank_nodes_by_victims(state: State) -> bool:
    return not state.schedules and state.kubernetes_version.may_rank_nodes_by_victims
