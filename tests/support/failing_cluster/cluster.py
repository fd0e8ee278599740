"""The code of `ganger schedule --policy gpu` in a simulated cluster, in virtual time, with its judges."""

import heapq
from collections.abc import Callable
from itertools import count

from ganger.domain.events import NotUnderstood, SchedulerConfigured
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.store.log import EventLog
from support.failing_cluster.choices import ChoiceJudge
from support.failing_cluster.job_records import JobRecords
from support.failing_cluster.jobs import JobController
from support.failing_cluster.kubelets import Kubelets
from support.failing_cluster.objects import DAY, Objects
from support.failing_cluster.other_scheduler import OtherScheduler
from support.failing_cluster.progress import ProgressJudge
from support.failing_cluster.refusals import Refusals
from support.failing_cluster.reservations import Reservations
from support.failing_cluster.safety import SafetyJudge, Violation
from support.running.binding_world import BindingWorld


class FailingCluster:
    def __init__(self, log: EventLog, nodes: int, policy: GpuPolicy, *, evicts_others: bool = False) -> None:
        self.world = BindingWorld(log, {}, evicts_others=evicts_others)
        self.world.commit([SchedulerConfigured(gpu=policy, scheduler_names=("ganger",))])
        self.objects = objects = Objects(self.world.server)
        self.kubelets = Kubelets(objects, nodes)
        self.jobs = JobController(objects, self.kubelets)
        self.safety = SafetyJudge(objects)
        self.records = records = JobRecords(objects, policy)
        self.refusals = refusals = Refusals(objects, self.kubelets)
        self.reservations = reservations = Reservations(objects, records, refusals, policy)
        self._choices = ChoiceJudge(objects, records, refusals, reservations, policy)
        self.progress = ProgressJudge(
            objects, self.kubelets, records, refusals, reservations, self.safety, policy
        )
        self._other_scheduler = OtherScheduler(objects, self.kubelets)
        self._agenda: list[tuple[int, int, Callable[[], None]]] = []
        self._numbers = count()
        self._retry_pause = SECOND

    def plan(self, at: int, action: Callable[[], None]) -> None:
        heapq.heappush(self._agenda, (at, next(self._numbers), action))

    def run_until(self, end: int, is_done: Callable[[], object] = lambda: False) -> None:
        """Raises Violation as soon as a judge sees one."""
        self._step()
        while self.objects.now < end and not is_done():
            self.world.clock.advance_to(min(self._next_time(), end))
            self._step()
        if unread := self.world.facts(NotUnderstood):
            raise Violation("an object is not understood", str(unread[0]))

    def _step(self) -> None:
        """Everything that happens at this time. The scheduler and the cluster answer each other at once."""
        server = self.world.server
        self.safety.forget_evictions()
        while self._agenda and self._agenda[0][0] <= self.objects.now:
            heapq.heappop(self._agenda)[2]()
        self._let_the_cluster_act()
        while True:
            self._let_the_scheduler_act()
            self._let_the_cluster_act()
            if not server.watch:
                break
        self.progress.judge()

    def _let_the_scheduler_act(self) -> None:
        self._choices.begin_turn()
        self.world.settle()
        turn = self.safety.judge()
        self.reservations.read(self.world.committed)
        self._choices.judge(turn)
        for request in turn.refused:
            if pod := self.objects.pod(request.pod):
                self.refusals.note(pod, request.node)
                if not request.is_dry:
                    self.records.note_refused_binding(pod, request.node)
        self._update_records()

    def _update_records(self) -> None:
        self.records.update()
        self.refusals.update()
        self.reservations.update()

    def _let_the_cluster_act(self) -> None:
        version = None
        while version != self.world.server.version:
            version = self.world.server.version
            self.kubelets.act()
            self.refusals.update()  # before the garbage collector deletes a rejected Pod
            self.jobs.act()
            self._other_scheduler.act()
        self._update_records()

    def _next_time(self) -> int:
        now = self.objects.now
        times = [now + DAY, self.world.next_due(), self._agenda[0][0] if self._agenda else None]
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
