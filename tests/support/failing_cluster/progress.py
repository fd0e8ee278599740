"""The judge of what must happen in time.

A promise is a deadline. It is made when its conditions begin to hold, and is dropped when they end. Each
waiting job is judged by the capacity that is left for it, whichever other jobs wait.

- *Free capacity.* The job fits beside the running Pods and the allowed reservations. It starts at once.
- *Preemption.* It fits if lower priorities are evicted. It starts after their grace periods and its pauses.
- *No wait for a stuck Pod.* A preemptor gives up a node that a stuck Pod blocks.
- *An earned hold.* It has waited long enough, and no job whose turn is earlier holds nodes. It holds at once.
- *No other hold.* A hold that its job has not earned ends at once.
- *Its team's turn.* It has waited longest in its team, and fits once the jobs of its priority have ended. It
  starts within `longest_wait`.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ganger.domain.kube.policy import GpuPolicy
from support.failing_cluster.job_records import JobRecord, JobRecords
from support.failing_cluster.kubelets import Kubelets
from support.failing_cluster.load import LONGEST_RUN, TEAMS
from support.failing_cluster.objects import MINUTE, Objects, Pod
from support.failing_cluster.refusals import LONGEST_RETRY, Refusals
from support.failing_cluster.reservations import (
    SLACK,
    Reservations,
    Rule,
    Share,
    pods_that_fit,
    shares_against,
)
from support.failing_cluster.safety import SafetyJudge, Violation

FREE_CAPACITY = "a job waits beside free capacity"
PREEMPTION = "a preemptor does not start"
STUCK_VICTIM = "a preemptor waits for a stuck Pod"
EARNED_HOLD = "a job does not get the hold that it has earned"
UNEARNED_HOLD = "a job holds nodes that it has not earned"
TEAMS_TURN = "a team starves"

_EVICTION_TIME = 8 * MINUTE
"""The longest grace period of the simulation, `stuckAfter`, and a minute."""


class _Promise(NamedTuple):
    since: int
    deadline: int


def longest_wait(policy: GpuPolicy) -> int:
    """A gang must earn its hold by waiting. Then each team may have its turn, for which the nodes drain."""
    earning = policy.hold_after_us + int(policy.hold_factor * LONGEST_RUN)
    return earning + (len(TEAMS) + 1) * LONGEST_RUN


class ProgressJudge:
    def __init__(
        self,
        objects: Objects,
        kubelets: Kubelets,
        jobs: JobRecords,
        refusals: Refusals,
        reservations: Reservations,
        safety: SafetyJudge,
        policy: GpuPolicy,
    ) -> None:
        self._objects, self._kubelets, self._jobs, self._refusals = objects, kubelets, jobs, refusals
        self._reservations, self._safety, self._policy = reservations, safety, policy
        self._promises: dict[tuple[str, str, int], _Promise] = {}
        """By name, job, and the number of its bindings. So a binding fulfils a promise."""
        self.made: Counter[str] = Counter()
        """How many promises of each name there have been."""

    def judge(self) -> None:
        """Call this at each time at which something has changed, once the cluster has settled."""
        now, before, self._promises = self._objects.now, self._promises, {}
        for name, job, bound in self._current_promises():
            key = name, job.key, self._bindings_of_equals(job) if name == TEAMS_TURN else job.bindings
            self.made[name] += key not in before
            promise = self._promises[key] = before.get(key) or _Promise(now, now + bound)
            if promise.deadline <= now:
                raise Violation(name, f"{job.key}, for {(now - promise.since) / MINUTE:.1f} minutes")

    def _bindings_of_equals(self, job: JobRecord) -> int:
        """An equal job of its team can take the team's turn. `ChoiceJudge` judges the order among them."""
        of_team = (each for each in self._jobs if each.namespace == job.namespace)
        kind = job.priority, job.gpus, job.size
        return sum(each.bindings for each in of_team if (each.priority, each.gpus, each.size) == kind)

    def times(self) -> list[int]:
        """Return the later times at which a promise may be made or broken without a change of an object."""
        times = [*self._reservations.times(), *self._refusals.times()]
        times += (promise.deadline for promise in self._promises.values())
        times += map(self._jobs.stuck_at, self._objects.on_nodes())
        if (after := self._policy.hold_after_us) is not None:
            overdue = self._objects.now + after + SLACK
            times += (overdue - self._jobs.least_wait(job) for job in self._jobs if job.waits_whole)
        return [at for at in times if at is not None and at > self._objects.now]

    def _current_promises(self) -> Iterator[tuple[str, JobRecord, int]]:
        """Yield the promises whose conditions hold now, each with its job and its bound."""
        reservations, shares = self._reservations, self._reservations.shares()
        holders = [self._jobs.by_key[key] for key in reservations.holds]
        for job in holders:
            if not reservations.hold_is_earned(job):
                yield UNEARNED_HOLD, job, SLACK
        waiting = sorted((job for job in self._jobs if job.waits), key=lambda job: -job.most_wait)
        teams = set()
        for job in waiting:
            retry = LONGEST_RETRY * self._refusals.backs_off(job)
            reserved = shares_against(job, shares)
            if nominated := reservations.nominated_nodes(job):
                beside_stuck = reservations.free_gpus(
                    set(nominated) & self._objects.nodes().keys(), self._jobs.is_stuck
                )
                if any(
                    gpus < min(job.gpus, self._objects.gpus_of(node)) for node, gpus in beside_stuck.items()
                ):
                    yield STUCK_VICTIM, job, _EVICTION_TIME
            if self._fits_free_capacity(job, reserved):
                yield FREE_CAPACITY, job, SLACK + retry
            elif self._fits_by_preemption(job, reserved):
                # Each broken node can cost an eviction in vain, which doubles the pause before the next.
                broken = len(self._kubelets.faults)
                pause = MINUTE << (self._safety.evictions_since_run[job.key] + broken)
                yield PREEMPTION, job, (1 + broken) * (_EVICTION_TIME + retry) + pause
            elif job.waits_whole and self._policy.hold_after_us is not None:
                has_turn = not any(each is job or reservations.may_hold_before(each, job) for each in holders)
                if (
                    has_turn
                    and all(each.job is not job for each in shares)
                    and reservations.must_hold(job, shares)
                ):
                    yield EARNED_HOLD, job, SLACK + retry
                if (job.namespace, job.priority) not in teams and self._fits_when_peers_end(job, reserved):
                    yield TEAMS_TURN, job, longest_wait(self._policy)
            teams.add((job.namespace, job.priority))

    def _fits_free_capacity(self, job: JobRecord, reserved: Sequence[Share]) -> bool:
        has_other_nodes = job.key in self._reservations.holds or self._reservations.nominated_nodes(job)
        nodes = self._refusals.good_nodes(job, with_retries=not has_other_nodes)
        return pods_that_fit(self._reservations.free_gpus(nodes), job, reserved) >= job.needed

    def _fits_by_preemption(self, job: JobRecord, reserved: Sequence[Share]) -> bool:
        def stays(pod: Pod) -> bool:
            return pod.priority >= job.priority or self._jobs.is_stuck(pod)

        return (
            pods_that_fit(self._reservations.free_gpus(self._fault_free_nodes(job), stays), job, reserved)
            >= job.needed
        )

    def _fits_when_peers_end(self, job: JobRecord, reserved: Sequence[Share]) -> bool:
        def stays(pod: Pod) -> bool:
            """A service does not end, and neither does a gang below its minimum."""
            owner = self._jobs.by_key.get(pod.job)
            is_endless = pod.is_service or (owner is not None and len(owner.bound) < pod.minimum)
            return pod.priority > job.priority or is_endless or self._jobs.is_stuck(pod)

        higher = [each for each in reserved if each.job.priority > job.priority]
        if any(each.rule is Rule.HOLD for each in higher):  # only one job can hold nodes of this pool
            return False
        return (
            pods_that_fit(self._reservations.free_gpus(self._fault_free_nodes(job), stays), job, higher)
            >= job.needed
        )

    def _fault_free_nodes(self, job: JobRecord) -> list[str]:
        return [node for node in self._refusals.good_nodes(job) if node not in self._kubelets.faults]
