"""What goes wrong, and what the operators and owners do, from the start of a run until its end."""

from collections.abc import Callable
from functools import partial
from random import Random

from support.failing_cluster.cluster import FailingCluster
from support.failing_cluster.jobs import Job
from support.failing_cluster.kubelets import Fault
from support.failing_cluster.load import Scenario, random_times, whole_seconds
from support.failing_cluster.objects import HOUR, MINUTE


class Faults:
    def __init__(self, scenario: Scenario, random: Random, cluster: FailingCluster) -> None:
        self._random, self._cluster, self._nodes = random, cluster, scenario.nodes
        self._kubelets, self._jobs = cluster.kubelets, cluster.jobs
        self._kinds = [fault for fault in Fault if fault != Fault.REFILLED]
        self._kinds += (
            [Fault.REJECTS_LARGE] * 4
            + [Fault.HANGS] * 3
            + [Fault.REFILLED] * 2 * scenario.has_other_scheduler
        )

    def plan(self) -> None:
        for action, mean_gap in (
            (self._break_a_node, 4 * HOUR),
            (self._drain_a_node, 10 * HOUR),
            (self._replace_a_node, 16 * HOUR),
            (self._lend_a_node, 30 * HOUR),
            (partial(self._fail_members, together=True), 2 * HOUR),
            (partial(self._fail_members, together=False), 6 * HOUR),
            (self._suspend_a_job, 8 * HOUR),
            (self._cluster.world.restart, 30 * HOUR),
        ):
            for at in random_times(self._random, mean_gap):
                self._cluster.plan(self._cluster.objects.now + at, action)

    def _plan_later(
        self, shortest: int, longest: int, action: Callable[..., object], *arguments: object
    ) -> None:
        delay = whole_seconds(self._random.uniform(shortest, longest))
        self._cluster.plan(self._cluster.objects.now + delay, partial(action, *arguments))

    def _intact_node(self) -> str | None:
        """Return a node that is neither broken nor cordoned; None if too few such nodes would be left."""
        kubelets = self._kubelets
        intact = [name for name in kubelets.names if name not in kubelets.faults.keys() | kubelets.cordoned]
        return self._random.choice(intact) if len(intact) > self._nodes - 2 else None

    def _break_a_node(self) -> None:
        if name := self._intact_node():
            self._kubelets.break_node(name, self._random.choice(self._kinds))
            self._plan_later(HOUR, 12 * HOUR, self._repair, name)

    def _repair(self, name: str) -> None:
        self._kubelets.repair(name)
        if self._random.random() < 0.7:
            self._drain(name)

    def _drain_a_node(self) -> None:
        if name := self._intact_node():
            self._drain(name)

    def _drain(self, name: str) -> None:
        self._kubelets.drain(name)
        self._plan_later(MINUTE, self._random.choice([5, 90]) * MINUTE, self._kubelets.uncordon, name)

    def _replace_a_node(self) -> None:
        if name := self._intact_node():
            self._kubelets.delete_node(name)
            self._plan_later(MINUTE, 20 * MINUTE, self._kubelets.add_node)

    def _lend_a_node(self) -> None:
        self._kubelets.add_node()
        self._plan_later(HOUR, 6 * HOUR, self._remove_a_node)

    def _remove_a_node(self) -> None:
        if name := self._intact_node():
            self._kubelets.delete_node(name)

    def _fail_members(self, *, together: bool) -> None:
        running = [job for job in self._jobs.jobs.values() if job.runs_since is not None]
        if running:
            (job,) = self._random.choices(running, [job.size for job in running])
            if members := self._jobs.working(job):
                self._jobs.fail(members if together else [self._random.choice(members)])

    def _suspend_a_job(self) -> None:
        if jobs := [job for job in self._jobs.jobs.values() if not (job.is_service or job.is_suspended)]:
            self._jobs.suspend(job := self._random.choice(jobs))
            self._plan_later(MINUTE, 2 * HOUR, self._resume, job)

    def _resume(self, job: Job) -> None:
        if job.key in self._jobs.jobs:
            self._jobs.resume(job)
