"""One run of a failing cluster, whose jobs and faults come from one seed."""

from contextlib import closing
from functools import partial
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from ganger.store.engine import open_store
from ganger.store.log import EventLog
from support.failing_cluster.cluster import FailingCluster
from support.failing_cluster.faults import Faults
from support.failing_cluster.jobs import Job
from support.failing_cluster.load import RUN_END, Scenario, arrivals
from support.failing_cluster.objects import DAY, HOUR
from support.objects.build import VIRTUAL_START_US

DAYS = RUN_END // DAY


def simulate(seed: int, days: float = DAYS) -> Run:
    """The finished run. Any error that is raised has a note with the seed."""
    with (
        TemporaryDirectory(prefix="ganger-failures-") as folder,
        closing(open_store(Path(folder, "ganger.db"), create=True, durable=False)) as store,
    ):
        run = Run(seed, EventLog(store, "failing"))
        try:
            run.run_until(VIRTUAL_START_US + int(days * DAY))
        except Exception as error:
            error.add_note(run.description())
            raise
    return run


class Run(FailingCluster):
    def __init__(self, seed: int, log: EventLog) -> None:
        self.seed, random = seed, Random(seed)
        self.scenario = scenario = Scenario.draw(random)
        super().__init__(log, scenario.nodes, scenario.policy, evicts_others=scenario.has_other_scheduler)
        for at, job in arrivals(scenario, random):
            self.plan(VIRTUAL_START_US + at, partial(self._submit, job))
        Faults(scenario, random, self).plan()

    def description(self) -> str:
        broken = "; ".join(f"{name} {fault}" for name, fault in self.kubelets.faults.items())
        return (
            f"seed {self.seed}, day {(self.objects.now - VIRTUAL_START_US) / DAY:.2f}, "
            f"{broken or 'no node is broken'}. "
            f"To repeat it: make soak ONLY=failures SEED={self.seed} ROUNDS=1"
        )

    def _submit(self, job: Job) -> None:
        self.jobs.submit(job)
        self.plan(
            self.objects.now + (DAY if job.crashes_after is None else 4 * HOUR), partial(self._give_up, job)
        )

    def _give_up(self, job: Job) -> None:
        """Delete a job that has crashed for hours, or has not finished in a day, as its owner would."""
        if job.key in self.jobs.jobs:
            self.jobs.delete(job)
