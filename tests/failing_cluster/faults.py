"""What goes wrong, and when. After FAULTS_END, no node breaks and no node is repaired."""

from collections.abc import Callable, Iterator
from functools import partial
from random import Random

from failing_cluster.jobs import JobController
from failing_cluster.kubelets import Fault, Kubelets
from failing_cluster.load import FAULTS_END, Scenario, whole_seconds
from failing_cluster.objects import HOUR


class Faults:
    """`restart` replaces the scheduler's process."""

    def __init__(
        self,
        scenario: Scenario,
        random: Random,
        kubelets: Kubelets,
        jobs: JobController,
        restart: Callable[[], None],
    ) -> None:
        self._random, self._kubelets, self._jobs, self._restart = random, kubelets, jobs, restart
        self._kinds = [fault for fault in Fault if fault not in (Fault.REFILLED, Fault.REJECTS_LARGE)]
        self._kinds += [Fault.REFILLED] * 3 * scenario.has_other_scheduler

    def plan(self) -> Iterator[tuple[int, Callable[[], None]]]:
        """The faults, each with its time from the start of the run."""
        for action, mean_gap in (
            (self._break_or_repair_a_node, 16 * HOUR),
            (partial(self._fail_members, together=True), 10 * HOUR),
            (partial(self._fail_members, together=False), 20 * HOUR),
            (self._restart, 100 * HOUR),
        ):
            at = 0
            while (at := at + whole_seconds(self._random.expovariate(1 / mean_gap))) < FAULTS_END:
                yield at, action

    def _break_or_repair_a_node(self) -> None:
        kubelets, random = self._kubelets, self._random
        if len(kubelets.faults) >= len(kubelets.names) // 2 or (kubelets.faults and random.random() < 0.25):
            kubelets.repair(random.choice(list(kubelets.faults)))
        else:
            intact = [name for name in kubelets.names if name not in kubelets.faults]
            kubelets.break_node(random.choice(intact), random.choice(self._kinds))

    def _fail_members(self, *, together: bool) -> None:
        running = [job for job in self._jobs.jobs.values() if job.runs_since is not None]
        if running:
            (job,) = self._random.choices(running, [job.size**2 for job in running])
            if members := self._jobs.working(job):
                self._jobs.fail(members if together else [self._random.choice(members)])
