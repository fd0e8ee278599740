"""Puts the objects of a past run on a copy again, as their user would create them.

A job comes back without Pods, which `job_submission.py` then makes. Bare Pods come back themselves.
"""

from collections.abc import Iterable, Iterator, Sequence
from copy import deepcopy
from typing import Any, Final, NamedTuple

from msgspec import Raw

from ganger.counterfactuals.search_context import as_user_manifest
from ganger.domain.events import PAYLOADS, ObjectObserved, Payload
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, PERSISTENT_VOLUME_CLAIM, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.uids import uid_for_name
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import DeleteObject, Manifest
from ganger.interpreting.workloads.controllers.gangs import with_inqueue_phase
from ganger.interpreting.workloads.controllers.kueue import queue_name_of
from ganger.interpreting.workloads.jobs.job_view import root_group_of
from ganger.interpreting.workloads.jobs.pods_of_jobs import owner_reference, read_job_facts
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.jobs.summaries import with_pod_count_summary
from ganger.interpreting.workloads.queues.kueue.reading import has_cluster_queues, kueue_reading
from ganger.interpreting.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP
from ganger.trial.job_removal import group_deleted_event
from ganger.trial.planned_claims import PlannedClaims, group_claim_events
from ganger.trial.trial import Trial
from ganger.worker.object_views import record_of

GROUP_KINDS: Final = (COMPOSITE_POD_GROUP.name, POD_GROUP.name)


class RunObject(NamedTuple):
    """An object as the log had it at the time `at`. `group` is the key of a Pod's group."""

    kind: str
    key: str
    manifest: Manifest
    group: str | None = None
    at: int = 0

    @property
    def subject(self) -> str:
        return f"{self.kind.partition('.')[0]}/{self.key}"

    @property
    def name(self) -> str:
        return self.key.rpartition("/")[2]

    @property
    def uid(self) -> str:
        return str(self.manifest["metadata"].get("uid", ""))


def create_job_again(trial: Trial, job: RunObject, companions: Sequence[RunObject]) -> None:
    """Replace what is left of a job by a new job without Pods. Raises BadRequest for an invalid job."""
    if job.key in trial.state.read_objects.get(job.kind, {}):
        trial.edit([DeleteObject(job.kind, job.key)], at_once=True)
    reader = readers_in(trial.state)[job.kind]
    manifest = _as_new(trial, job, companions)
    suspended = read_job_facts(reader, manifest).suspended
    is_queued = bool(queue_name_of(manifest)) and has_cluster_queues(trial.state)
    if suspended and not is_queued:
        parent: Any = manifest
        for step in suspended[:-1]:
            parent = parent[step]
        del parent[suspended[-1]]
    manifest = with_pod_count_summary(reader, manifest, read_job_facts(reader, manifest))
    trial.apply_events([_creation_event(job, manifest)])
    _remove_groups(trial, companions)
    for each in _absent(trial.state, companions):
        companion = _as_new(trial, each)
        if each.manifest["metadata"].get("ownerReferences"):
            companion["metadata"]["ownerReferences"] = [
                owner_reference(manifest, manifest["metadata"]["uid"])
            ]
        trial.apply_events([_creation_event(each, companion)])


def create_pods_again(trial: Trial, pods: Sequence[RunObject], companions: Sequence[RunObject]) -> list[Ref]:
    """Create Pods without their owners. Returns their root groups, and the Pods without a group."""
    trial.remove_pods([trial.state.pods[each.key] for each in pods if each.key in trial.state.pods])
    _remove_groups(trial, companions)
    for each in _absent(trial.state, companions):
        manifest = _as_new(trial, each)
        if each.kind == VOLCANO_POD_GROUP.name:
            manifest = with_inqueue_phase(manifest)
        trial.apply_events([_creation_event(each, manifest)])
    groups = {each.group: trial.state.groups[each.group] for each in pods if each.group in trial.state.groups}
    events = [event for group in groups.values() for event in group_claim_events(trial, group)]
    for each in pods:
        pod = _as_new(trial, each, companions)
        of_group = groups[each.group].entries if each.group in groups else ()
        claims = PlannedClaims(trial, each.key.partition("/")[0], pod["spec"], of_group)
        events += claims.events_for_pod(pod["metadata"], pod["spec"], each.group)
    state = trial.apply_events(events).state
    records = (state.pods[each.key] for each in pods)
    return list(dict.fromkeys(Ref.parse((root_group_of(state, pod) or pod).subject) for pod in records))


def without_flavor_labels(state: State, admitted: RunObject) -> RunObject:
    """Return a job or Pod without the node selectors that Kueue may have added for a ResourceFlavor."""
    manifest = deepcopy(admitted.manifest)
    flavors = kueue_reading(state).objects.flavors.values()
    labels = {label for each in flavors for label in each.node_labels.items()}
    for spec in _pod_specs_in(manifest):
        selector = spec.get("nodeSelector") or {}
        spec["nodeSelector"] = dict(each for each in selector.items() if each not in labels)
    return admitted._replace(manifest=manifest)


def _pod_specs_in(manifest: Manifest) -> Iterator[Manifest]:
    parts: list[Any] = [manifest]
    for part in parts:
        if isinstance(part, list):
            parts += part
        elif isinstance(part, dict) and isinstance(part.get("containers"), list):
            yield part
        elif isinstance(part, dict):
            parts += part.values()


def _remove_groups(trial: Trial, objects: Iterable[RunObject]) -> None:
    """Remove the old groups and their Pods: a group that was scheduled once has other rules."""
    groups = list(
        filter(None, (trial.state.group_of(each.subject) for each in objects if each.kind in GROUP_KINDS))
    )
    if keys := {group.key for group in groups}:
        trial.remove_pods([pod for pod in trial.state.pods.values() if pod.group in keys])
        trial.apply_events(map(group_deleted_event, groups))


def _absent(state: State, objects: Iterable[RunObject]) -> list[RunObject]:
    return [each for each in objects if record_of(state, each.kind, each.key) is None]


def _as_new(trial: Trial, old: RunObject, companions: Iterable[RunObject] = ()) -> Manifest:
    """Return a new object. It has no gates, since something has lifted the gates of the last run."""
    manifest = as_user_manifest(old.manifest)
    uid = uid_for_name(f"after {old.uid or old.subject}")  # a foreign group has the uid of its source
    manifest["metadata"] |= {"uid": uid, "creationTimestamp": rfc3339(trial.now)}
    if old.kind == PERSISTENT_VOLUME_CLAIM.name:
        manifest["metadata"].pop("annotations", None)
        manifest["spec"].pop("volumeName", None)
    if old.kind in (POD.name, *GROUP_KINDS):
        _renew_priority(trial.state, manifest["spec"])
    untestable = {each.name for each in companions if _is_bound_before_scheduling(trial.state, each)}
    for spec in _pod_specs_in(manifest):
        spec.pop("schedulingGates", None)
        node = spec.pop("nodeName", None)
        if node and old.kind != POD.name:
            spec |= _rules_for_only(node)
        if untestable and spec.get("volumes"):
            spec["volumes"] = [each for each in spec["volumes"] if _claim_name_of(each) not in untestable]
    return manifest


def _renew_priority(state: State, spec: Manifest) -> None:
    """Replace what the API server copied from the PriorityClass by the values that the class has now."""
    if (named := state.priority_classes.get(spec.get("priorityClassName") or "")) is not None:
        renewed = {"priority": named.value, "preemptionPolicy": named.preemption_policy}
        spec |= {field: value for field, value in renewed.items() if field in spec}


def _rules_for_only(node: str) -> Manifest:
    """Return the fields that stand for the `nodeName` of a template, which no scheduler would see."""
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    return {"affinity": {"nodeAffinity": required}, "tolerations": [{"operator": "Exists"}]}


def _claim_name_of(volume: Manifest) -> str | None:
    return (volume.get("persistentVolumeClaim") or {}).get("claimName")


def _is_bound_before_scheduling(state: State, claim: RunObject) -> bool:
    """Return True for a new claim whose volume can be in any zone. No provisioner runs on a copy."""
    if claim.kind != PERSISTENT_VOLUME_CLAIM.name:
        return False
    name = claim.manifest["spec"].get("storageClassName")
    if not name:
        return True
    return name in state.volumes.classes and not state.volumes.classes[name].waits_for_consumer


def _creation_event(old: RunObject, manifest: Manifest) -> Payload:
    fields: dict[str, Any] = {"key": old.key, "object": Raw(canonical_json(manifest))}
    if (added := PAYLOADS.get(f"{old.kind}Added")) is not None:
        return added(**fields)
    return ObjectObserved(kind=old.kind, uid=manifest["metadata"]["uid"], **fields)
