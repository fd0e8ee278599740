"""What the judges remember of each job: how long it has waited, and which Pods it has lost.

All of it follows from the objects. Where the manual leaves a time open, a record has both bounds.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from math import inf

from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.state.gating import GANG_MINIMUM
from support.failing_cluster.jobs import backoff_after
from support.failing_cluster.kubelets import QUARANTINE
from support.failing_cluster.objects import HOUR, LONG_RUN, Objects, Pod, read_pod

RETURN_TIME = HOUR


@dataclass
class Loss:
    """`pod` stopped working `at`. It left its node, or became stuck there, at `ended_at`."""

    pod: Pod
    at: int
    is_preempted: bool
    ended_at: int | None = None
    may_be_replaced: bool = False
    """Whether a later Pod was bound to another node. No object tells which Pod it replaces.

    Also true for a spare member that was evicted alone. In both cases, no capacity must be kept.
    """


@dataclass(eq=False)
class JobRecord:
    """A Job or a Deployment. `sample` is its template, and `bound` has no terminating Pods."""

    key: str
    size: int
    sample: Pod
    is_gang: bool
    pending: list[Pod] = field(default_factory=list)
    bound: list[Pod] = field(default_factory=list)
    bindings: int = 0
    losses: list[Loss] = field(default_factory=list)
    held_by_others: set[str] = field(default_factory=set)
    """The nodes that other jobs held while it was losing a Pod, since it last got its minimum."""
    whole_since: int | None = None
    was_evicted: bool = False
    """Whether a gang has lost a Pod to an eviction or with its node since it last started."""
    has_failed: bool = False
    """Whether a Pod has failed by itself since then."""
    earliest_return_end: int | None = None
    latest_return_end: int | None = None
    """The end of the hour in which the job keeps its place."""
    least_wait: int = 0
    """The time in which all Pods of a gang were pending. For other jobs: see `JobRecords.least_wait`."""
    most_wait: int = 0
    """The time in which the job lacked any Pod."""
    failed: int = 0
    """The Job's `status.failed`. It can count more Pods than the job has `lost` since its record began."""
    lost: int = 0
    backoff_end: int = 0
    """By the smaller of both counts."""

    @property
    def namespace(self) -> str:
        return self.key.partition("/")[0]

    @property
    def priority(self) -> int:
        return self.sample.priority

    @property
    def gpus(self) -> int:
        return self.sample.gpus

    @property
    def needed(self) -> int:
        """How many Pods must fit for the next binding."""
        return max(self.sample.minimum - len(self.bound), 1)

    @property
    def demand(self) -> tuple[int, int, int]:
        """The priority, the GPUs of a Pod, and the number of Pods that are tried together."""
        return self.priority, self.gpus, len(self.pending) if self.is_gang else 1

    @property
    def waits(self) -> bool:
        return len(self.pending) >= self.needed

    @property
    def waits_whole(self) -> bool:
        """Whether the job waits, and is no gang that has started."""
        return self.waits and not (self.is_gang and self.bound)

    def may_be_returning(self, now: int) -> bool:
        return bool(self.losses) and now <= (self.latest_return_end or 0)

    def is_returning(self, now: int) -> bool:
        return bool(self.losses) and now < (self.earliest_return_end or 0)


class JobRecords:
    def __init__(self, objects: Objects, policy: GpuPolicy) -> None:
        self._objects, self._policy = objects, policy
        self.by_key: dict[str, JobRecord] = {}
        """The jobs that are not suspended."""
        self._at = objects.now

    def __iter__(self) -> Iterator[JobRecord]:
        return iter(self.by_key.values())

    def update(self) -> None:
        """Follow the objects. Call this after each turn of the scheduler, and after each of the cluster."""
        objects, before = self._objects, self.by_key
        passed, self._at, self.by_key = objects.now - self._at, objects.now, {}
        for key, body in objects.owners():
            if not body["spec"].get("suspend"):
                job = self.by_key[key] = before.get(key) or _new_record(key, body)
                job.least_wait += passed * (job.is_gang and job.waits_whole)
                job.most_wait += passed * (len(job.bound) < job.size)
                self._follow_pods(job)
                if (failed := body["status"].get("failed", 0)) != job.failed:
                    job.failed, job.backoff_end = failed, objects.now + backoff_after(min(failed, job.lost))

    def least_wait(self, job: JobRecord) -> int:
        """Return the wait that the first pending Pod of `job` has for certain."""
        return max(job.least_wait, self._objects.now - job.pending[0 if not job.is_gang else -1].created)

    def stuck_at(self, pod: Pod) -> int | None:
        """Return from when on `pod` is stuck, if it is terminating."""
        if pod.grace_end is None or self._policy.stuck_after_us is None:
            return None
        return 0 if self._objects.is_unreachable(pod.node) else pod.grace_end + self._policy.stuck_after_us

    def is_stuck(self, pod: Pod) -> bool:
        return (at := self.stuck_at(pod)) is not None and at <= self._objects.now

    def note_refused_binding(self, pod: Pod, node: str) -> None:
        """Count the Pod as lost, since other members may have been bound."""
        if (job := self.by_key.get(pod.job)) and job.is_gang:
            now = self._objects.now
            if any(each.is_active and each.node for each in self._objects.by_job()[pod.job]):
                for each in job.losses:  # the refused member has left one of these places
                    each.may_be_replaced = True
            job.losses = [each for each in job.losses if (each.pod.key, each.pod.node) != (pod.key, node)]
            job.losses.append(Loss(pod._replace(node=node), now, False, now, may_be_replaced=True))

    def _follow_pods(self, job: JobRecord) -> None:
        objects, now = self._objects, self._objects.now
        pods = {pod.key: pod for pod in objects.by_job().get(job.key, ())}
        were_bound, were_pending = {pod.key: pod for pod in job.bound}, {pod.key for pod in job.pending}
        job.pending = [pod for pod in pods.values() if pod.is_active and pod.node is None]
        job.bound = [pod for pod in pods.values() if pod.is_active and pod.node in objects.nodes()]
        for pod in job.bound:
            if were_bound.pop(pod.key, None) is None:
                job.bindings += 1
                _replace_lost_pod(job, pod.node)
        for key, pod in were_bound.items():
            is_preempted = key in pods and pods[key].is_preempted
            is_spare = is_preempted and job.is_gang and len(job.bound) >= job.sample.minimum
            self._note_loss(job, Loss(pod, now, is_preempted, may_be_replaced=is_spare))
            has_failed = key in pods and pods[key].has_ended
            job.was_evicted |= job.is_gang and not has_failed
            job.has_failed |= has_failed
        for loss in job.losses:
            pod = pods.get(loss.pod.key)
            if loss.ended_at is None and (pod is None or pod.has_ended or self.is_stuck(pod)):
                loss.ended_at = now
        # New Pods keep the wait only for an hour, unless the gang was evicted.
        if any(pod.key not in were_pending for pod in job.pending):
            job.least_wait *= job.is_returning(now) or (job.was_evicted and not job.has_failed)
            job.most_wait *= job.may_be_returning(now) or job.was_evicted or bool(were_pending or job.bound)
        is_whole = len(job.bound) >= job.sample.minimum
        if is_whole and job.whole_since is None:
            job.was_evicted = job.has_failed = False
        if is_whole and job.whole_since is None:
            job.held_by_others.clear()
        job.whole_since = (job.whole_since or now) if is_whole else None
        if len(job.bound) >= job.size:
            job.losses.clear()

    def _note_loss(self, job: JobRecord, loss: Loss) -> None:
        job.losses.append(loss)
        job.lost += 1
        began = max(loss.pod.started or inf, (job.whole_since or inf) if job.is_gang else 0)
        if job.earliest_return_end is None or loss.at - began >= LONG_RUN:
            job.earliest_return_end = loss.at + RETURN_TIME
        # The Pod of a deleted node may count as lost only when it is collected.
        latest = loss.at + QUARANTINE * (loss.pod.node not in self._objects.nodes())
        if job.latest_return_end is None or latest - began >= LONG_RUN:
            job.latest_return_end = latest + RETURN_TIME


def _new_record(key: str, body: dict) -> JobRecord:
    template = body["spec"]["template"]
    metadata = body["metadata"] | template["metadata"]
    sample = read_pod({"metadata": metadata, "spec": template["spec"], "status": {"phase": "Pending"}})
    size = body["spec"].get("parallelism") or body["spec"]["replicas"]
    return JobRecord(key, size, sample, is_gang=GANG_MINIMUM in metadata["labels"])


def _replace_lost_pod(job: JobRecord, node: str) -> None:
    if own := next((each for each in job.losses if each.pod.node == node and each.ended_at), None):
        job.losses.remove(own)
    else:
        for each in job.losses:
            each.may_be_replaced = True
