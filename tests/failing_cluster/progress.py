"""The judge of what must happen in time. It reads the Pods and Nodes, and knows which nodes are broken.

A promise is a deadline for a job to run. It is made when its conditions begin to hold, and is dropped when
they end. No deadline depends on the length of the run or of a backlog.

- *First in line.* No other job of its priority or above lacks Pods, and the job fits on the healthy nodes if
  lower priorities are evicted. It runs within an hour.
- *Its team's turn.* The job has waited longest in its team, no higher priority waits, and it fits on the
  healthy nodes once the running jobs of its priority have ended. It runs within `longest_wait`.
- *Its nodes back.* Members of a running gang have failed on healthy nodes, and no higher priority waits. The
  gang runs again within `holdForLostMember`, if its Job replaces the Pods in that time.
"""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from failing_cluster.kubelets import Kubelets
from failing_cluster.load import LONGEST_RUN, TEAMS
from failing_cluster.objects import HOUR, MINUTE, Objects, Pod
from failing_cluster.safety import SafetyJudge, Violation
from ganger.domain.kube.policy import GpuPolicy

FIRST_IN_LINE = "the first in line does not start"
TEAMS_TURN = "a team starves"
NODES_BACK = "a gang does not get its nodes back"


class _Job(NamedTuple):
    """A Job as its objects show it. `active` and `working` count Pods."""

    key: str
    size: int
    sample: Pod
    active: int
    working: int

    @property
    def runs(self) -> bool:
        return self.working >= self.sample.minimum


class _Promise(NamedTuple):
    since: int
    deadline: int


def longest_wait(policy: GpuPolicy) -> int:
    """A gang must earn its hold by waiting. Then each team may have its turn, for which the nodes drain."""
    earning = policy.hold_after_us + int(policy.hold_factor * LONGEST_RUN)
    return earning + (len(TEAMS) + 1) * LONGEST_RUN


class ProgressJudge:
    def __init__(self, objects: Objects, kubelets: Kubelets, safety: SafetyJudge, policy: GpuPolicy) -> None:
        self._objects, self._kubelets, self._safety, self._policy = objects, kubelets, safety, policy
        self._promises: dict[tuple[str, str], _Promise] = {}
        """By name and job."""
        self._samples: dict[str, Pod] = {}
        """A Pod of each Job, since a Job can be without Pods during its backoff."""
        self._waiting: dict[str, None] = {}
        """The jobs that do not run, the longest wait first. A wait begins again with a job's new Pods."""
        self._newest: dict[str, str] = {}
        self._nodes_of_running: dict[str, set[str]] = {}
        self._lost_nodes: dict[str, set[str]] = {}
        self._have_all_pods: set[str] = set()
        self.kept = dict.fromkeys((FIRST_IN_LINE, TEAMS_TURN, NODES_BACK), 0)
        """How many promises of each name have ended with the start of their job."""

    def judge(self) -> None:
        """Call this at each time at which something has changed, once the cluster has settled."""
        now, jobs = self._objects.now, {job.key: job for job in self._jobs()}
        for (name, key), promise in self._promises.items():
            if promise.deadline < now and (name != NODES_BACK or key in self._have_all_pods):
                waited = (promise.deadline - promise.since) / MINUTE
                raise Violation(name, f"{key} could have run for more than {waited:.0f} minutes")
            self.kept[name] += key in jobs and jobs[key].runs
        waiting = {key: None for key, job in jobs.items() if not job.runs}
        created = {key: self._objects.by_job().get(key, [job.sample])[-1].key for key, job in jobs.items()}
        unchanged = (key for key in self._waiting if key in waiting and created[key] == self._newest[key])
        self._waiting, self._newest = dict.fromkeys(unchanged) | waiting, created
        self._promises = {
            (name, job.key): self._promises.get((name, job.key)) or _Promise(now, now + bound)
            for name, job, bound in self._due(jobs)
        }
        self._have_all_pods = {key for key, job in jobs.items() if job.active == job.size}
        self._nodes_of_running = {
            key: {pod.node for pod in self._objects.by_job()[key] if self._kubelets.works(pod)}
            for key, job in jobs.items()
            if job.runs
        }

    def times(self) -> list[int]:
        return [promise.deadline + MINUTE for promise in self._promises.values()]

    def _jobs(self) -> Iterator[_Job]:
        by_job = self._objects.by_job()
        for (kind, key), body in self._objects.server.objects.items():
            if kind == "Job":
                pods = by_job.get(key, ())
                sample = self._samples.get(key) or self._samples.setdefault(key, pods[0])
                active, working = sum(pod.is_active for pod in pods), sum(map(self._kubelets.works, pods))
                yield _Job(key, body["spec"]["parallelism"], sample, active, working)

    def _due(self, jobs: dict[str, _Job]) -> Iterator[tuple[str, _Job, int]]:
        """The promises whose conditions hold now, each with its job and its bound."""
        lacking = [job for job in jobs.values() if job.working < job.size]
        top = max((job.sample.priority for job in lacking), default=0)
        rivals = [job for job in lacking if job.sample.priority == top]
        waiting = [jobs[key] for key in self._waiting if jobs[key].sample.priority == top]

        def stays(pod: Pod) -> bool:
            """A gang below its minimum keeps its nodes from jobs of the same priority, and does not end."""
            return pod.priority > top or (
                pod.priority == top and (pod.job in self._waiting or not pod.is_gangers)
            )

        if len(rivals) == 1 and waiting and self._fits(waiting[0], lambda pod: pod.priority >= top):
            # Each eviction that was in vain doubles the pause before the next eviction.
            pause = MINUTE << len(self._safety.evictions_for[waiting[0].key])
            yield FIRST_IN_LINE, waiting[0], HOUR + pause
        for team in TEAMS:
            first = next((job for job in waiting if job.key.startswith(f"{team}/")), None)
            if first is not None and self._fits(first, stays):
                yield TEAMS_TURN, first, longest_wait(self._policy)
        for job in waiting:
            if self._may_return(job):
                yield NODES_BACK, job, self._policy.hold_for_lost_member_us

    def _fits(self, job: _Job, is_in_the_way: Callable[[Pod], bool]) -> bool:
        free = {node: self._objects.gpus_of(node) for node in self._kubelets.healthy()}
        for pod in self._objects.on_nodes():
            if pod.node in free and pod.job != job.key and is_in_the_way(pod):
                free[pod.node] -= pod.gpus
        has_pods = job.active >= job.sample.minimum or not self._awaits_an_end(job)
        return (
            has_pods and sum(max(gpus, 0) // job.sample.gpus for gpus in free.values()) >= job.sample.minimum
        )

    def _awaits_an_end(self, job: _Job) -> bool:
        """Whether a Pod of `job` is terminating. Its Job may not replace the Pod until it has ended."""
        return any(pod.uses_node and not pod.is_active for pod in self._objects.by_job().get(job.key, ()))

    def _may_return(self, job: _Job) -> bool:
        """Whether the gang `job` has just lost members, and the nodes on which it ran are still usable."""
        if (promise := self._promises.get((NODES_BACK, job.key))) is None:
            if job.sample.minimum < 2 or job.key not in self._nodes_of_running:
                return False
            self._lost_nodes[job.key] = self._nodes_of_running[job.key]
        elif self._objects.now >= promise.deadline:
            return job.key in self._have_all_pods
        nodes = self._lost_nodes[job.key]
        is_intact = all(name not in self._kubelets.faults for name in nodes)
        on_them = (pod for pod in self._objects.on_nodes() if pod.node in nodes)
        is_taken = any(pod.priority > job.sample.priority for pod in on_them)
        return is_intact and not is_taken and not self._awaits_an_end(job)
