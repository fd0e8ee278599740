"""The PodGroup that the Job controller gives a Job which asks for none. Source: KEP-5547.

It says nothing about its Pods, so it yields to any gang that they declare in another way. A Pod can be seen
before its PodGroup, and only the PodGroup tells which kind it is.
"""

from collections.abc import Iterable
from typing import Any

import msgspec

from ganger.domain.observing.gangs.gang_members import maker_of
from ganger.domain.observing.journal import Journal
from ganger.domain.workloads.kept.kept_objects import KeptPod, KeptPodSpec, KeptPodStatus


def group_of_job_pod(pod: KeptPod) -> str | None:
    """The key of the PodGroup that the Pod of a Job names; None for any other Pod."""
    own = pod.spec.scheduling_group
    if own is None or not own.pod_group_name or pod.spec.workload_ref is not None:
        return None
    is_of_job = (maker_of(pod)[0] or "").startswith("Job/")
    return f"{pod.metadata.namespace}/{own.pod_group_name}" if is_of_job else None


class DefaultGroups:
    """The keys of the default groups. `groups` are the keys and manifests of the PodGroups so far."""

    def __init__(self, journal: Journal, groups: Iterable[tuple[str, bytes]]) -> None:
        self._keys = {key for key, body in groups if _is_default(body)}
        self._early = journal.open("podsBeforeGroup", str, KeptPod)
        """The Pods of Jobs whose PodGroup is not there."""
        self._early_in: dict[str | None, set[str]] = {}
        for key, pod in self._early.items():
            self._early_in.setdefault(group_of_job_pod(pod), set()).add(key)

    def __contains__(self, key: str | None) -> bool:
        return key in self._keys

    def put_group(self, key: str, body: bytes) -> list[KeptPod]:
        """A PodGroup is there. If it is a default one, return its Pods that came before it."""
        early = [pod for name in sorted(self._early_in.pop(key, ())) if (pod := self._early.pop(name))]
        if not _is_default(body):
            self._keys.discard(key)
            return []
        self._keys.add(key)
        return early

    def drop_group(self, key: str) -> None:
        self._keys.discard(key)

    def put_early_pod(self, key: str, pod: KeptPod) -> None:
        """Keep what decides the gang of `pod`, and what it adds to one."""
        spec = KeptPodSpec(
            node_name=pod.spec.node_name,
            node_selector=pod.spec.node_selector,
            priority=pod.spec.priority,
            scheduler_name=pod.spec.scheduler_name,
            scheduling_group=pod.spec.scheduling_group,
        )
        kept = KeptPod(metadata=pod.metadata, spec=spec, status=KeptPodStatus(phase=pod.status.phase))
        if self._early.get(key) != kept:
            self.drop_pod(key)
            self._early[key] = kept
            self._early_in.setdefault(group_of_job_pod(pod), set()).add(key)

    def drop_pod(self, key: str) -> None:
        if (pod := self._early.pop(key)) is not None:
            group = group_of_job_pod(pod)
            self._early_in[group].remove(key)
            if not self._early_in[group]:
                del self._early_in[group]


def _is_default(body: bytes) -> bool:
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
