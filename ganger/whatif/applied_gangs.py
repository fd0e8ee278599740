"""Applies a PodGroup of Volcano, KAI or scheduler-plugins to a fork, and says what was not checked."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ganger.domain.events.envelope import USER
from ganger.domain.kube.kinds import POD, Kind
from ganger.domain.kube.resources import parse_amounts
from ganger.domain.state.state import State
from ganger.interpreting.workloads.gang_systems.kueue import Kueue
from ganger.interpreting.workloads.gang_systems.registry import adapter_for_kind
from ganger.interpreting.workloads.gang_systems.volcano import filter_pod_requests
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.pods_of_jobs import manifest_name
from ganger.interpreting.workloads.jobs.unchecked_fields import unchecked_paths_of_pod_group
from ganger.interpreting.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP
from ganger.trial.as_observed import observed_events_for
from ganger.trial.min_resources import total_requests
from ganger.trial.trial import Trial
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster


def is_third_party_pod_group(manifest: Mapping[str, Any]) -> bool:
    adapter = adapter_for_kind(str(manifest.get("apiVersion")).rpartition("/")[0], str(manifest.get("kind")))
    return adapter is not None and not isinstance(adapter, Kueue)


def apply_pod_group(cluster: Cluster, manifest: dict[str, Any]) -> RequestOutcome:
    """Apply a PodGroup; an existing one retains its uid and status. Raises BadRequest if it is invalid."""
    group, _, version = manifest["apiVersion"].rpartition("/")
    kind = Kind(name=manifest["kind"], group=group, versions=(version,), plural="podgroups")
    name, state = manifest_name(manifest), cluster.state
    namespace = manifest["metadata"].get("namespace") or "default"
    key, trial = f"{namespace}/{name}", Trial(cluster, state, cluster.clock.now())
    existing, read = (
        state.groups.get(key) or state.composites.get(key),
        state.read_objects.get(kind.qualified_name, {}),
    )
    metadata = {
        "name": name,
        "namespace": namespace,
        "uid": trial.new_uid() if existing is None else existing.uid,
    }
    status = read[key].manifest.get("status") if key in read else None
    wanted = {**manifest, "metadata": {**manifest["metadata"], **metadata}, "status": status or {}}
    cluster.append(observed_events_for(trial, [wanted]), actor=USER)
    return RequestOutcome(kind, key, "created" if existing is None else "configured", manifest)


def unchecked_paths_of_applied_group(state: State, applied: RequestOutcome) -> Iterator[str]:
    """Yield a PodGroup's unknown fields, and Volcano's `minResources` for which its Pods prove no room."""
    yield from unchecked_paths_of_pod_group(applied.kind.qualified_name, (applied.object or {}).get("spec"))
    if applied.kind.qualified_name != VOLCANO_POD_GROUP.name:
        return
    group = state.groups.get(applied.key) or state.composites.get(applied.key)
    if group is None or not (pods := state.bound_pods_below(group.kind, group.key)):
        return
    placed = total_requests(pods)
    try:
        written = ManifestSection(applied.object or {}).at("spec", "minResources").fields
        least = parse_amounts(filter_pod_requests(written))
    except ValueError:
        yield "spec.minResources"
    else:
        yield from (f"spec.minResources[{name}]" for name in least if least[name] > placed[name])


def doubts_by_namespace(state: State, outcomes: Iterable[RequestOutcome]) -> dict[str, str]:
    """Return a clause on the first unchecked field of the groups and claims that come with the jobs."""
    doubts: dict[str, str] = {}
    for each in outcomes:
        namespace, _, name = each.key.rpartition("/")
        paths = [path for path in each.unknown_fields if path.startswith("spec.")]
        if is_third_party_pod_group(each.object or {}):
            paths += unchecked_paths_of_applied_group(state, each)
        if paths and each.kind is not POD:
            doubts.setdefault(namespace, f"the field {paths[0]} of {each.kind.name} {name} was not checked")
    return doubts
