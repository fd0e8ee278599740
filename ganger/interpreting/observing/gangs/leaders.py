"""Leaders: the Pods for which an operator waits before it makes the others of their Job or group.

Sources: JobSet 0.12, pod_webhook.go; LeaderWorkerSet 0.10, pod_controller.go.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.errors import GangerError
from ganger.domain.events.envelope import canonical_json
from ganger.interpreting.creation.defaults import with_pod_defaults
from ganger.interpreting.observing.observed_pods import EncodedPod
from ganger.interpreting.workloads.gang_systems.leaderworkerset import LeaderWorkerSet
from ganger.interpreting.workloads.jobs.reader import JobFacts
from ganger.interpreting.workloads.jobs.readers.batch import BY_NODE_SELECTOR, EXCLUSIVE_JOBS
from ganger.interpreting.workloads.jobs.readers.job_set import JOB_SET_NAME
from ganger.interpreting.workloads.jobs.readers.leader_worker_set import LEADER_WORKER_SET_NAME
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedMetadata, TrimmedPod, TrimmedPodSpec

_JOB_INDEX: Final = "batch.kubernetes.io/job-completion-index"
_WORKER_INDEX: Final = "leaderworkerset.sigs.k8s.io/worker-index"


class Leader(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The first Pod of a JobSet's Job or a LeaderWorkerSet group, whose other Pods may be created later.

    For a LeaderWorkerSet, `of_set` is its key and `size` the size of the group.
    """

    name: str
    of_set: str = ""
    size: int = 0


class FollowerSpec(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The template of the Pods that a job creates once its leader Pod is placed.

    `spec` is their Pod spec as JSON; empty if it equals the leader's.
    """

    topology_key: str = ""
    spec: str = ""


def to_leader(pod: TrimmedPod) -> Leader | None:
    """Return a Leader if the Pod has index 0 in a JobSet's Job or a LeaderWorkerSet group; else None."""
    metadata, labels = pod.metadata, pod.metadata.labels or {}
    if labels.get(_WORKER_INDEX) == "0" and (gang := LeaderWorkerSet().gang_implied_by(pod)):
        of_set = f"{metadata.namespace}/{labels.get(LEADER_WORKER_SET_NAME)}"
        return Leader(metadata.name, of_set, gang.minimum or 0)
    return Leader(metadata.name) if labels.get(_JOB_INDEX) == "0" and JOB_SET_NAME in labels else None


def follower_spec_of_job(annotations: Mapping[str, str]) -> FollowerSpec | None:
    """Return the spec of a Job's non-leader Pods if JobSet's exclusive placement delays them; else None."""
    key = annotations.get(EXCLUSIVE_JOBS)
    return FollowerSpec(key) if key and BY_NODE_SELECTOR not in annotations else None


def follower_spec_of_lws(facts: JobFacts) -> FollowerSpec | None:
    """Return the spec of a LeaderWorkerSet's workers; None if invalid or created along with the leader."""
    if facts.order is None:
        return None
    try:
        leader, worker = (decode_as((role.template or {})["spec"], TrimmedPodSpec) for role in facts.roles)
        domains = facts.roles[-1].domains
        return FollowerSpec(
            domains.topology if domains else "", "" if leader == worker else _defaulted_spec_json(worker)
        )
    except GangerError, ValueError:
        return None


def _defaulted_spec_json(template: TrimmedPodSpec) -> str:
    """Return a Pod spec as JSON, with missing requests defaulted to limits. Raises if it is invalid."""
    pod = TrimmedPod(metadata=TrimmedMetadata(name="worker", namespace="any"), spec=template)
    manifest: dict[str, Any] = msgspec.json.decode(EncodedPod(pod).checked_manifest())
    return canonical_json(with_pod_defaults(manifest["spec"], (), None)).decode()
