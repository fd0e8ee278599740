"""The PodGroups that ganger makes itself: for a Job that asks for none (KEP-5547), and for 1.35.

The default group of a Job requires nothing, so it yields to any gang that they declare in another way. A Pod
can be seen before its PodGroup, and only the PodGroup shows which kind it is.
"""

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import msgspec

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.alpha_groups import V1ALPHA1, WorkloadRef, alpha_version_of, group_from_template
from ganger.interpreting.observing.gangs.gang_members import owner_and_uid_of
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    TrimmedPod,
    TrimmedPodSpec,
    TrimmedPodStatus,
)


def pod_group_key_of_job_pod(pod: TrimmedPod) -> str | None:
    """The key of the PodGroup that the Pod of a Job names; None for any other Pod."""
    own = pod.spec.scheduling_group
    if own is None or not own.pod_group_name or pod.spec.workload_ref is not None:
        return None
    is_of_job = (owner_and_uid_of(pod)[0] or "").startswith("Job/")
    return f"{pod.metadata.namespace}/{own.pod_group_name}" if is_of_job else None


class DefaultGroups:
    """Tracks the PodGroups that Jobs get by default, and Job Pods seen before their PodGroup."""

    def __init__(self, journal: Journal, groups: Iterable[tuple[str, bytes]]) -> None:
        self._keys = {key for key, body in groups if _is_default_group_of_job(body)}
        self._early = journal.open_dict("podsBeforeGroup", str, TrimmedPod)
        """The Pods of Jobs whose PodGroup is not there."""
        self._early_in: dict[str | None, set[str]] = {}
        for key, pod in self._early.items():
            self._early_in.setdefault(pod_group_key_of_job_pod(pod), set()).add(key)

    def __contains__(self, key: str | None) -> bool:
        return key in self._keys

    def put_group(self, key: str, body: bytes) -> list[TrimmedPod]:
        """Record a PodGroup. If it is a Job's default group, return the Pods observed before it."""
        early = [pod for name in sorted(self._early_in.pop(key, ())) if (pod := self._early.pop(name))]
        if not _is_default_group_of_job(body):
            self._keys.discard(key)
            return []
        self._keys.add(key)
        return early

    def drop_group(self, key: str) -> None:
        self._keys.discard(key)

    def store_pod_seen_before_group(self, key: str, pod: TrimmedPod) -> None:
        spec = TrimmedPodSpec(
            node_name=pod.spec.node_name,
            node_selector=pod.spec.node_selector,
            priority=pod.spec.priority,
            scheduler_name=pod.spec.scheduler_name,
            scheduling_group=pod.spec.scheduling_group,
        )
        trimmed = TrimmedPod(
            metadata=pod.metadata, spec=spec, status=TrimmedPodStatus(phase=pod.status.phase)
        )
        if self._early.get(key) != trimmed:
            self.forget_early_pod(key)
            self._early[key] = trimmed
            self._early_in.setdefault(pod_group_key_of_job_pod(pod), set()).add(key)

    def forget_early_pod(self, key: str) -> None:
        if (pod := self._early.pop(key)) is not None:
            group = pod_group_key_of_job_pod(pod)
            self._early_in[group].remove(key)
            if not self._early_in[group]:
                del self._early_in[group]


def _is_default_group_of_job(body: bytes) -> bool:
    """Whether a Job controls this PodGroup, and it has the basic policy and asks for nothing else."""
    if b'"basic"' not in body:
        return False
    manifest: dict[str, Any] = msgspec.json.decode(body)
    spec = manifest.get("spec") or {}
    return (
        (spec.get("schedulingPolicy") or {}).get("basic") is not None
        and not (spec.get("schedulingConstraints") or {}).get("topology")
        and not spec.get("resourceClaims")
        and not spec.get("parentCompositePodGroupName")
        and any(
            each.get("controller") and (each.get("apiVersion"), each.get("kind")) == ("batch/v1", "Job")
            for each in manifest["metadata"].get("ownerReferences") or ()
        )
    )


# The PodGroups that ganger makes for the gangs of an observed Kubernetes 1.35.
#
# One exists while its Workload and a Pod that names it exist. Either can be seen first.


class GroupChange(NamedTuple):
    """The new state of a derived PodGroup. `body` is its manifest; None if the group does not exist."""

    key: str
    uid: str = ""
    body: msgspec.Raw | None = None


class _NamedGang(NamedTuple):
    """A gang that Pods name by `workloadRef`. `created` is the creationTimestamp of its first Pod."""

    workload: str
    reference: WorkloadRef
    created: str | None


class WorkloadGroups:
    """Derives PodGroups from the Workloads of Kubernetes 1.35, and from the Pods that refer to them."""

    def __init__(self, journal: Journal) -> None:
        self._workloads = journal.open_dict("alphaWorkloads", str, dict[str, Any])
        self._gangs = journal.open_dict("alphaGangs", str, _NamedGang)
        """The gangs that Pods name, by the key of their PodGroup."""
        self._gang_of = journal.open_dict("alphaGangOf", str, str)
        self._pods: dict[str, set[str]] = {}
        for pod, gang in self._gang_of.items():
            self._pods.setdefault(gang, set()).add(pod)

    def __contains__(self, key: str) -> bool:
        """Whether Pods name the PodGroup `key` by their `workloadRef`."""
        return key in self._gangs

    def add_pod(self, pod: TrimmedPod) -> Iterator[GroupChange]:
        reference, metadata = pod.spec.workload_ref, pod.metadata
        if reference is None or metadata.key in self._gang_of:
            return
        key = self._gang_of[metadata.key] = f"{metadata.namespace}/{reference.group_name}"
        self._pods.setdefault(key, set()).add(metadata.key)
        if key not in self._gangs:
            workload = f"{metadata.namespace}/{reference.name}"
            self._gangs[key] = _NamedGang(workload, reference, metadata.creation_timestamp)
            yield self._derive_group(key)

    def drop_pod(self, pod: str) -> Iterator[GroupChange]:
        key = self._gang_of.pop(pod)
        if key is not None:
            self._pods[key].remove(pod)
            if not self._pods[key]:
                del self._pods[key]
                self._gangs.pop(key)
                yield GroupChange(key)

    def put_workload(self, key: str, body: msgspec.Raw | None) -> list[GroupChange]:
        """Record a Workload's manifest (None if deleted), and return the changes to its PodGroups."""
        workload = None if body is None else msgspec.json.decode(body)
        if workload is not None and alpha_version_of(workload["metadata"].get("annotations")) == V1ALPHA1:
            self._workloads[key] = workload
        elif self._workloads.pop(key) is None:
            return []
        named = sorted(group for group, gang in self._gangs.items() if gang.workload == key)
        return list(map(self._derive_group, named))

    def _derive_group(self, key: str) -> GroupChange:
        gang = self._gangs[key]
        workload, name = self._workloads.get(gang.workload), gang.reference.group_name
        group = None if workload is None else group_from_template(workload, name, gang.reference.pod_group)
        if workload is None or group is None:
            return GroupChange(key)
        uid = group["metadata"]["uid"] = f"{workload['metadata']['uid']}.{name}"
        if gang.created is not None:
            group["metadata"]["creationTimestamp"] = gang.created
        return GroupChange(key, uid, msgspec.Raw(canonical_json(group)))
