"""One run of a failing cluster: the code of `ganger schedule --policy gpu`, in virtual time, by one seed."""

import heapq
from collections.abc import Callable
from contextlib import closing
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from failing_cluster.faults import Faults
from failing_cluster.jobs import Job, JobController
from failing_cluster.kubelets import Kubelets
from failing_cluster.load import RUN_END, Scenario, arrivals
from failing_cluster.objects import DAY, Objects
from failing_cluster.other_scheduler import OtherScheduler
from failing_cluster.progress import ProgressJudge
from failing_cluster.safety import SafetyJudge, Violation
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import NotUnderstood, SchedulerConfigured
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from support.objects.build import START
from support.running.binding_world import BindingWorld

DAYS = RUN_END // DAY


def simulate(seed: int) -> "Run":
    """The finished run. Any error that is raised has a note with the seed."""
    with (
        TemporaryDirectory(prefix="ganger-failures-") as folder,
        closing(open_store(Path(folder, "ganger.db"), create=True, durable=False)) as store,
    ):
        run = Run(seed, EventLog(store, "failing"))
        try:
            run.to_the_end()
        except Exception as error:
            error.add_note(run.description())
            raise
    return run


class Run:
    def __init__(self, seed: int, log: EventLog) -> None:
        self.seed, random = seed, Random(seed)
        self.scenario = scenario = Scenario.draw(random)
        self.world = BindingWorld(log, {}, evicts_others=scenario.has_other_scheduler)
        self.world.commit([SchedulerConfigured(gpu=scenario.policy, scheduler_names=("ganger",))])
        self.objects = objects = Objects(self.world.server)
        self.kubelets = Kubelets(objects, scenario.nodes)
        self.jobs = JobController(objects, self.kubelets)
        self.safety = SafetyJudge(objects)
        self.progress = ProgressJudge(objects, self.kubelets, self.safety, scenario.policy)
        self._other_scheduler = OtherScheduler(objects, self.kubelets)
        self._agenda: list[tuple[int, int, Callable[[], None]]] = []
        self._numbers = count()
        self._retry_pause = SECOND
        for at, job in arrivals(scenario, random):
            self._plan(START + at, partial(self._submit, job))
        for at, fault in Faults(scenario, random, self.kubelets, self.jobs, self.world.restart).plan():
            self._plan(START + at, fault)

    def to_the_end(self) -> None:
        while self.objects.now < START + RUN_END:
            self._step()
            self.world.clock.advance_to(self._next_time())
        if unread := self.world.facts(NotUnderstood):
            raise Violation("an object is not understood", str(unread[0]))

    def description(self) -> str:
        broken = "; ".join(f"{name} {fault}" for name, fault in self.kubelets.faults.items())
        return (
            f"seed {self.seed}, day {(self.objects.now - START) / DAY:.2f}, {broken or 'no node is broken'}. "
            f"To repeat it: make soak ONLY=failures SEED={self.seed} ROUNDS=1"
        )

    def _plan(self, at: int, action: Callable[[], None]) -> None:
        heapq.heappush(self._agenda, (at, next(self._numbers), action))

    def _submit(self, job: Job) -> None:
        self.jobs.submit(job)
        self._plan(self.objects.now + DAY, partial(self._give_up_if_hopeless, job))

    def _give_up_if_hopeless(self, job: Job) -> None:
        """Once a day, an owner looks at its job, and deletes it if it cannot run on the healthy nodes."""
        if job.key not in self.jobs.jobs:
            return
        places = sum(self.objects.gpus_of(node) // job.gpus for node in self.kubelets.healthy())
        pods = self.objects.by_job().get(job.key, ())
        hangs = not job.replaces_terminating and any(each.uses_node and not each.is_active for each in pods)
        if job.runs_since is None and (hangs or places < (job.minimum or 1)):
            self.jobs.delete(job)
        else:
            self._plan(self.objects.now + DAY, partial(self._give_up_if_hopeless, job))

    def _step(self) -> None:
        """Everything that happens at this time. The scheduler and the cluster answer each other at once."""
        server = self.world.server
        while self._agenda and self._agenda[0][0] <= self.objects.now:
            heapq.heappop(self._agenda)[2]()
        self._let_the_cluster_act()
        while True:
            self.world.settle()
            self.safety.judge()
            self._let_the_cluster_act()
            if not server.watch:
                break
        self.progress.judge()

    def _let_the_cluster_act(self) -> None:
        version = None
        while version != self.world.server.version:
            version = self.world.server.version
            self.kubelets.act()
            self.jobs.act()
            self._other_scheduler.act()

    def _next_time(self) -> int:
        now = self.objects.now
        times = [START + RUN_END, self.world.next_due(), self._agenda[0][0] if self._agenda else None]
        times += [*self.kubelets.times(), *self.jobs.times(), *self.progress.times()]
        # The actuators do not tell when they repeat a request, so they get turns after pauses that double.
        if self.world.has_open_work():
            times.append(now + self._retry_pause)
            self._retry_pause = min(2 * self._retry_pause, DAY)
        else:
            self._retry_pause = SECOND
        due = min(at for at in times if at is not None)
        if due <= now:
            raise Violation("busy loop", "something is due, but nothing happens")
        return -(-due // SECOND) * SECOND
