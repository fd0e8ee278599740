"""Turns a State back into the objects of a dump.

This is the reverse of `ganger/interpreting/observing/`. A log has the status of a Pod, the verdicts of
schedulers and the gangs of other systems in forms of its own, which no reader of files accepts. What only the
history of a log shows is lost, so a caller that needs the same answer must ask the result again.
"""

from collections.abc import Iterator
from typing import Any

import msgspec

from ganger.domain.kube.alpha_groups import V1ALPHA1, alpha_version_of
from ganger.domain.kube.kinds import CLAIM_KINDS, DEVICE_CLASS, KINDS, NODE, PRIORITY_CLASS, WORKLOAD
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import rfc3339_micro, strip_zero_micros
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import OWN_PLUGIN
from ganger.domain.state.gating import BELOW_MINIMUM, is_in_gang_of_its_label
from ganger.domain.state.read_objects import REPORT_KINDS
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.controllers.scale_up import has_single_zone_node_groups
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.read_kinds.published_policy import (
    LEASE,
    LEASE_NAMESPACE,
    POLICY,
    policy_annotation,
)
from ganger.interpreting.workloads.read_scope import scope_of
from ganger.reproduce.foreign_gangs import restore_foreign_gang
from ganger.reproduce.kube_events import (
    Verdicts,
    condition_of,
    events_of_verdicts,
    newest_verdicts,
    restore_event,
)
from ganger.schedule.desired_status import desired_pod_status
from ganger.sources.reading.dump_writer import trim_for_dump
from ganger.sources.saved.dumps import DUMP_FIELD, AskedKind, DumpMetadata
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import Record, as_api_object, records_of


def dump_of(cluster: ClusterView, state: State, now: int) -> dict[str, Any]:
    """Return the List that `ganger dump` would have written for `state` at the time `now`."""
    fields = msgspec.json.decode(msgspec.json.encode(_header_of(state, now)))
    header = {name: value for name, value in fields.items() if value not in (None, "", 0, [])}
    return {"apiVersion": "v1", "kind": "List", DUMP_FIELD: header, "items": _objects_of(cluster, state)}


def _header_of(state: State, now: int) -> DumpMetadata:
    time = strip_zero_micros(rfc3339_micro(now))
    observed = state.observed
    if observed is None:  # a simulated cluster has no objects but those in its log
        needed = CLAIM_KINDS if state.has_claims(state.pods.values()) else (DEVICE_CLASS,)
        names = sorted(kind.name for kind in (NODE, *needed))
        return DumpMetadata(time=time, listed=tuple(map(AskedKind, names)))
    return DumpMetadata(
        time=time,
        cluster=observed.cluster,
        minor_version=observed.minor,
        listed=tuple(AskedKind(*each) for each in sorted(state.listed)),
        lacks=observed.lacks,
        scope=scope_of(state),
    )


def _objects_of(cluster: ClusterView, state: State) -> list[dict[str, Any]]:
    """Return the objects kind by kind, each kind in the order of arrival, which breaks ties in queues."""
    objects = {_identity_of(each): each for each in (*_policy_leases(state), *_read_only_objects(state))}
    events = sorted(state.read_objects.get(KUBE_EVENT.name, {}).values(), key=lambda each: each.revision)
    reports = [restore_event(each.manifest) for each in events]
    verdicts = newest_verdicts(cluster, state)
    for kind in dict.fromkeys((PRIORITY_CLASS, *KINDS)):  # `apply` needs a class before its Pods
        records = records_of(state, kind.name).values()
        manifests = cluster.manifests_at([record.manifest for record in records])
        for record in records:
            own_verdicts = verdicts.get(f"{kind.name}/{record.key}", {})
            restored = _restore_object(state, record, manifests[record.manifest], own_verdicts)
            if restored is not None:
                objects[_identity_of(restored)] = _trim_object(restored)
                reports += events_of_verdicts(restored, own_verdicts)
    return [*objects.values(), *reports]


def _identity_of(manifest: dict[str, Any]) -> tuple[str, ...]:
    metadata = manifest["metadata"]
    return manifest["apiVersion"], manifest["kind"], metadata.get("namespace", ""), metadata["name"]


def _read_only_objects(state: State) -> Iterator[dict[str, Any]]:
    """Yield jobs, queues and the like. Even with `--keep all`, a log has only their declared fields."""
    for kind, objects in state.read_objects.items():
        if kind in REPORT_KINDS:
            continue
        for each in objects.values():
            manifest = each.manifest
            manifest.pop(SUMMARY, None)
            if "kind" in manifest:  # a redacted log has only the name of an object of a user's own kind
                yield manifest


def _policy_leases(state: State) -> Iterator[dict[str, Any]]:
    """Yield the Leases on which `ganger schedule` publishes its policy: a file has no configuration."""
    if state.policy is None:
        return
    for scheduler in state.schedules or state.config.scheduler_names:
        single_zone = has_single_zone_node_groups(state, scheduler)
        annotations = {POLICY: policy_annotation(state.config, "ganger", single_zone_node_groups=single_zone)}
        yield {
            "apiVersion": LEASE.kind.api_version,
            "kind": LEASE.kind.name,
            "metadata": {"name": scheduler, "namespace": LEASE_NAMESPACE, "annotations": annotations},
            "spec": {"holderIdentity": "ganger"},
        }


def _restore_object(
    state: State, record: Record, manifest: dict[str, Any], verdicts: Verdicts
) -> dict[str, Any] | None:
    """Return the object as its cluster has it; None for a group that ganger derives from other objects."""
    if isinstance(record, Group) and record.foreign:
        return restore_foreign_gang(state, record, manifest, verdicts)
    if isinstance(record, Pod) and not state.is_observe_only:
        record = _with_condition_of_gate(state, record)
    restored = as_api_object(record, manifest, is_real=True)
    del restored["metadata"]["resourceVersion"]
    if version := alpha_version_of(manifest["metadata"].get("annotations")):
        if version == V1ALPHA1 and isinstance(record, Group):
            return None
        restored["apiVersion"] = f"{WORKLOAD.group}/{version}"  # the version decides which rules apply
    if isinstance(record, Pod):
        if "schedulingGroup" not in manifest["spec"]:
            restored["spec"].pop("schedulingGroup", None)
        _add_trouble_status(restored, stored_trouble_status(state, record) or {})
    elif verdicts:
        restored.setdefault("status", {})["conditions"] = [condition_of(each) for each in verdicts.values()]
    return restored


def _with_condition_of_gate(state: State, pod: Pod) -> Pod:
    """Give a Pod whose gang is not tried the condition that `ganger schedule` writes, but does not log.

    In a file, that condition shows that the Pod's scheduler runs, and that it obeys the gang labels.
    """
    entity = state.entity_of(pod)
    if entity is None or entity.gate is None:
        return pod
    is_gang_rule = entity.gate == BELOW_MINIMUM or entity.gate.plugin == OWN_PLUGIN
    needs_ganger = pod.spec.scheduler != DEFAULT_SCHEDULER or is_in_gang_of_its_label(pod)
    if is_gang_rule and needs_ganger and (status := desired_pod_status(state, entity, pod)):
        return msgspec.structs.replace(pod, condition=status.condition)
    return pod


def _add_trouble_status(pod: dict[str, Any], trouble: dict[str, Any]) -> None:
    """Merge what the kubelet reports into the status of `pod`."""
    conditions = (*pod["status"].get("conditions", ()), *trouble.get("conditions", ()))
    pod["status"] |= trouble
    if conditions:
        pod["status"]["conditions"] = list({each.get("type"): each for each in conditions}.values())


def _trim_object(manifest: dict[str, Any]) -> dict[str, Any]:
    """Drop what a dump lacks, such as `env`. Simulated clusters and records with `--keep all` have it."""
    api_group, _, version = manifest["apiVersion"].rpartition("/")
    text = msgspec.Raw(msgspec.json.encode(manifest))
    trimmed = trim_for_dump(Observation("ADDED", api_group, manifest["kind"], text, version=version))
    assert trimmed is not None, "only Events are left out"
    return trimmed
