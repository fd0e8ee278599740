"""Which nodes have refused which jobs, and so which nodes the judges expect a job to use."""

from collections import defaultdict
from typing import NamedTuple

from support.failing_cluster.job_records import JobRecord
from support.failing_cluster.kubelets import Fault, Kubelets
from support.failing_cluster.objects import MINUTE, Objects, Pod
from support.failing_cluster.safety import Violation

LONGEST_RETRY = 5 * MINUTE
"""The longest backoff of a job after a refusal."""
_REJECTIONS_IN_A_MINUTE = 3


class Refusal(NamedTuple):
    at: int
    is_rejection: bool


class Refusals:
    def __init__(self, objects: Objects, kubelets: Kubelets) -> None:
        self._objects, self._kubelets = objects, kubelets
        self.by_job: dict[str, dict[str, Refusal]] = defaultdict(dict)
        """The last refusal of each node that has not been uncordoned since."""
        self.last_at: dict[str, int] = {}
        """By job: the time of its last refusal."""
        self._first_at: dict[str, int] = {}
        self._skipped_until: dict[str, int] = {}
        self._rejection_times: dict[tuple[str, str], set[int]] = {}
        self._rejected: set[str] = set()
        self._cordoned: set[str] = set()
        self._refilled: set[tuple[str, str]] = set()

    def note(self, pod: Pod, node: str) -> None:
        """Record a refusal. Jobs may then skip the node for as long again as it has refused Pods."""
        now = self.last_at[pod.job] = self._objects.now
        self.by_job[pod.job][node] = Refusal(now, pod.is_rejected)
        self._skipped_until[node] = 2 * now - self._first_at.setdefault(node, now) + LONGEST_RETRY

    def note_nomination(self, job: JobRecord, node: str) -> None:
        """If another scheduler refills the node, the job tries it last, also after that has ended."""
        if self._kubelets.faults.get(node) == Fault.REFILLED:
            self._refilled.add((job.key, node))

    def update(self) -> None:
        rejected = [pod for pods in self._objects.by_job().values() for pod in pods if pod.is_rejected]
        for pod in rejected:
            if pod.key not in self._rejected:
                self.note(pod, pod.node)
                self._judge_rejection(pod)
        self._rejected = {pod.key for pod in rejected}
        cordoned = {name for name, body in self._objects.nodes().items() if body["spec"].get("unschedulable")}
        for node in self._cordoned - cordoned:
            for by_node in (self._first_at, self._skipped_until, *self.by_job.values()):
                by_node.pop(node, None)
        self._cordoned = cordoned

    def _judge_rejection(self, pod: Pod) -> None:
        now, key = self._objects.now, (pod.job, pod.node)
        times = {now, *(at for at in self._rejection_times.get(key, ()) if now - at < MINUTE)}
        self._rejection_times[key] = times
        if len(times) > _REJECTIONS_IN_A_MINUTE:
            raise Violation("rejections do not die down", f"{pod.job} on {pod.node}")

    def may_be_skipped(self, node: str) -> bool:
        return self._objects.now < self._skipped_until.get(node, 0)

    def backs_off(self, job: JobRecord) -> bool:
        return job.key in self.last_at and self._objects.now <= self.last_at[job.key] + LONGEST_RETRY

    def good_nodes(self, job: JobRecord, *, with_retries: bool = False) -> list[str]:
        """Return the nodes that `job` has no reason to avoid. `with_retries` adds those it tries last."""
        refused = () if with_retries else self.by_job.get(job.key, ())
        return [
            name
            for name in self._objects.schedulable_nodes()
            if self._kubelets.faults.get(name) != Fault.REFILLED
            and name not in refused
            and (with_retries or (job.key, name) not in self._refilled)
            and not self.may_be_skipped(name)
        ]

    def times(self) -> list[int]:
        return list(self._skipped_until.values())
