"""The PodGroups that ganger makes for the gangs of an observed Kubernetes 1.35.

One exists while its Workload and a Pod that names it exist. Either can be seen first.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

import msgspec

from ganger.domain.kube.versions.alpha_groups import V1ALPHA1, WorkloadRef, alpha_version_of, group_in
from ganger.domain.log.envelope import canonical
from ganger.domain.observing.journal import Journal
from ganger.domain.workloads.kept.kept_objects import KeptPod


class GroupChange(NamedTuple):
    """The PodGroup `key` as it is now; `body` is None if it does not exist."""

    key: str
    uid: str = ""
    body: msgspec.Raw | None = None


class _NamedGang(NamedTuple):
    """`created` is the creationTimestamp of its first Pod."""

    workload: str
    reference: WorkloadRef
    created: str | None


class WorkloadGroups:
    """Its methods take a change of a Pod or a Workload, and return the groups that this may change."""

    def __init__(self, journal: Journal) -> None:
        self._workloads = journal.open("alphaWorkloads", str, dict[str, Any])
        self._gangs = journal.open("alphaGangs", str, _NamedGang)
        """The gangs that Pods name, by the key of their PodGroup."""
        self._gang_of = journal.open("alphaGangOf", str, str)
        self._pods: dict[str, set[str]] = {}
        for pod, gang in self._gang_of.items():
            self._pods.setdefault(gang, set()).add(pod)

    def __contains__(self, key: str) -> bool:
        """Whether Pods name the PodGroup `key` by their `workloadRef`."""
        return key in self._gangs

    def add_pod(self, pod: KeptPod) -> Iterator[GroupChange]:
        reference, metadata = pod.spec.workload_ref, pod.metadata
        if reference is None or metadata.key in self._gang_of:
            return
        key = self._gang_of[metadata.key] = f"{metadata.namespace}/{reference.group_name}"
        self._pods.setdefault(key, set()).add(metadata.key)
        if key not in self._gangs:
            workload = f"{metadata.namespace}/{reference.name}"
            self._gangs[key] = _NamedGang(workload, reference, metadata.creation_timestamp)
            yield self._group(key)

    def drop_pod(self, pod: str) -> Iterator[GroupChange]:
        key = self._gang_of.pop(pod)
        if key is not None:
            self._pods[key].remove(pod)
            if not self._pods[key]:
                del self._pods[key]
                self._gangs.pop(key)
                yield GroupChange(key)

    def put_workload(self, key: str, body: msgspec.Raw | None) -> list[GroupChange]:
        """`body` is the stored manifest, None if the Workload is gone."""
        workload = None if body is None else msgspec.json.decode(body)
        if workload is not None and alpha_version_of(workload["metadata"].get("annotations")) == V1ALPHA1:
            self._workloads[key] = workload
        elif self._workloads.pop(key) is None:
            return []
        named = sorted(group for group, gang in self._gangs.items() if gang.workload == key)
        return list(map(self._group, named))

    def _group(self, key: str) -> GroupChange:
        gang = self._gangs[key]
        workload, name = self._workloads.get(gang.workload), gang.reference.group_name
        group = None if workload is None else group_in(workload, name, gang.reference.pod_group)
        if workload is None or group is None:
            return GroupChange(key)
        uid = group["metadata"]["uid"] = f"{workload['metadata']['uid']}.{name}"
        if gang.created is not None:
            group["metadata"]["creationTimestamp"] = gang.created
        return GroupChange(key, uid, msgspec.Raw(canonical(group)))
