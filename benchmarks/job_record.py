"""A record of a cluster with a steady load, of any age.

Every 90 seconds a Job with four Pods of one GPU comes. Its scheduler rejects the Pods once, and places them
when the oldest Job has ended.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final
from uuid import NAMESPACE_OID, uuid5

from msgspec import Raw

from benchmarks.harness import sized
from ganger.domain.events import (
    NodeAdded,
    ObjectGone,
    ObjectObserved,
    Payload,
    PodAdded,
    PodDeleted,
    PodPlaced,
    PodUpdated,
    VerdictObserved,
)
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.record.writer import RecordWriter
from ganger.store.append import EventBatch
from ganger.store.log import EventLog
from ganger.testing.manifests import Manifest
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster

JOB_INTERVAL_US: Final = 90 * SECOND
PODS_PER_JOB: Final = 4
_START_EVENTS: Final = 2 + 4 * PODS_PER_JOB
_END_EVENTS: Final = 2 + 2 * PODS_PER_JOB
_GPU: Final = {"nvidia.com/gpu": "1"}
_RESOURCES: Final = {"limits": _GPU, "requests": {"cpu": "1", "memory": "2Gi", **_GPU}}
_POD_SPEC: Final = {
    "containers": [{"name": "main", "image": "app", "resources": _RESOURCES}],
    "restartPolicy": "Never",
    "schedulerName": "default-scheduler",
}
_ALLOCATABLE: Final = {"cpu": "64", "memory": "256Gi", "pods": "110", "nvidia.com/gpu": "4"}


@dataclass(frozen=True)
class JobRecord:
    """A record of about `events` events, whose last Job comes at `end`. Jobs are known by their numbers."""

    events: int
    end: int
    nodes: int = sized(1_000, tiny=10)
    live_jobs: int = sized(750, tiny=7)

    @property
    def jobs(self) -> int:
        """Return the number of all Jobs."""
        later_events = self.events - self.nodes - self.live_jobs * _START_EVENTS
        return self.live_jobs + later_events // (_START_EVENTS + _END_EVENTS)

    def begin(self, log: EventLog, cluster_uid: str) -> None:
        """Write the first event, so that a recorder of this cluster can continue the log."""
        cluster = Cluster.open(log.store, log.stream, clock=VirtualClock(self.created_at(0)))
        RecordWriter(cluster, cluster_uid)

    def write(self, log: EventLog, jobs: range) -> None:
        """Append the events from the arrival of these Jobs."""
        batches = self._batches(jobs)
        while some_batches := list(islice(batches, 200)):
            log.append_all(some_batches)

    def created_at(self, job: int) -> int:
        """Return the time of a Job's creation. The Jobs that fill the cluster come together."""
        later_jobs = self.jobs - max(job + 1, self.live_jobs)
        return self.end - later_jobs * JOB_INTERVAL_US

    def _batches(self, jobs: range) -> Iterator[EventBatch]:
        for job in jobs:
            drafts = [encode_event_for_append(each, actor="observer") for each in self._arrival(job)]
            yield EventBatch(drafts=drafts, at=self.created_at(job))

    def _arrival(self, job: int) -> Iterator[Payload]:
        if job == 0:
            yield from map(self._node_added, range(self.nodes))
        yield from self._submission(job)
        if job >= self.live_jobs:
            yield from self._end(job - self.live_jobs)
        for pod, node in self._placements(job).items():
            yield PodPlaced(node=node, pod=f"default/{pod}", uid=_uid(pod))
            yield self._pod_updated(job, pod, "Running")
        yield self._job_observed(job, active=PODS_PER_JOB, ready=PODS_PER_JOB)

    def _submission(self, job: int) -> Iterator[Payload]:
        yield self._job_observed(job)
        name = job_name(job)
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": _uid(name), "controller": True}
        for pod in self._placements(job):
            metadata = self._metadata(job, pod, namespace="default", ownerReferences=[owner])
            manifest = _raw(apiVersion="v1", kind="Pod", metadata=metadata, spec=_POD_SPEC, status={})
            yield PodAdded(key=f"default/{pod}", object=manifest)
            yield VerdictObserved(
                condition="PodScheduled",
                message=f"0/{self.nodes} nodes are available: {self.nodes} Insufficient nvidia.com/gpu.",
                reason="Unschedulable",
                scheduler="default-scheduler",
                since=self.created_at(job),
                subject=f"Pod/default/{pod}",
                uid=_uid(pod),
            )

    def _end(self, job: int) -> Iterator[Payload]:
        for pod in self._placements(job):
            yield self._pod_updated(job, pod, "Succeeded")
        ended = rfc3339(self.created_at(job + self.live_jobs))
        complete = {"type": "Complete", "status": "True", "lastTransitionTime": ended}
        yield self._job_observed(job, succeeded=PODS_PER_JOB, completionTime=ended, conditions=[complete])
        for pod, node in self._placements(job).items():
            yield PodDeleted(key=f"default/{pod}", node=node, uid=_uid(pod))
        yield ObjectGone(key=f"default/{job_name(job)}", kind="Job.batch", uid=_uid(job_name(job)))

    def _placements(self, job: int) -> dict[str, str]:
        return {
            f"{job_name(job)}-{index}": _node_name((job * PODS_PER_JOB + index) % self.nodes)
            for index in range(PODS_PER_JOB)
        }

    def _node_added(self, number: int) -> NodeAdded:
        name = _node_name(number)
        status = {"allocatable": _ALLOCATABLE, "conditions": [{"type": "Ready", "status": "True"}]}
        manifest = _raw(
            apiVersion="v1", kind="Node", metadata=self._metadata(0, name), spec={}, status=status
        )
        return NodeAdded(key=name, object=manifest)

    def _job_observed(self, job: int, **status: Any) -> ObjectObserved:
        name = job_name(job)
        manifest = _raw(
            apiVersion="batch/v1",
            kind="Job",
            metadata=self._metadata(job, name, namespace="default"),
            spec={"completions": PODS_PER_JOB, "parallelism": PODS_PER_JOB, "template": {"spec": _POD_SPEC}},
            status={"startTime": rfc3339(self.created_at(job)), **status},
        )
        return ObjectObserved(key=f"default/{name}", kind="Job.batch", object=manifest, uid=_uid(name))

    def _pod_updated(self, job: int, pod: str, phase: str) -> PodUpdated:
        status = _raw(phase=phase, startTime=rfc3339(self.created_at(job)))
        return PodUpdated(key=f"default/{pod}", node=self._placements(job)[pod], status=status)

    def _metadata(self, job: int, name: str, **fields: Any) -> Manifest:
        return {"name": name, "uid": _uid(name), "creationTimestamp": rfc3339(self.created_at(job)), **fields}


def job_name(job: int) -> str:
    """Return the name of the Job with this number."""
    return f"job-{job:06}"


def _node_name(number: int) -> str:
    return f"node-{number:04}"


def _uid(name: str) -> str:
    return str(uuid5(NAMESPACE_OID, name))


def _raw(**fields: Any) -> Raw:
    return Raw(canonical_json(fields))
