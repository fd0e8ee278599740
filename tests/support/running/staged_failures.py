"""The parts of `failing_cluster` under a script: a test breaks the nodes and submits the Jobs itself."""

from failing_cluster.jobs import Job, JobController
from failing_cluster.kubelets import Kubelets
from failing_cluster.objects import DAY, Objects
from failing_cluster.other_scheduler import OtherScheduler
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import SchedulerConfigured
from support.running.binding_world import BindingWorld


class StagedFailures:
    """`ganger schedule --policy gpu --preempt-others` on the nodes n0, n1 and so on, each with 8 GPUs."""

    def __init__(self, log, nodes, **policy):
        self.world = BindingWorld(log, {}, evicts_others=True)
        self.world.commit([SchedulerConfigured(gpu=GpuPolicy(**policy), scheduler_names=("ganger",))])
        self.objects = Objects(self.world.server)
        self.kubelets = Kubelets(self.objects, nodes)
        self.jobs = JobController(self.objects, self.kubelets)
        self._other_scheduler = OtherScheduler(self.objects, self.kubelets)

    @property
    def setbacks(self):
        return self.world.state.gpu.setbacks

    def submit(self, key, size=1, *, gpus=8, priority=0, **more):
        """A Job that runs for a day, and is a gang if it has several Pods."""
        self.jobs.submit(Job(*key.split("/"), size, gpus, size if size > 1 else None, priority, DAY, **more))
        return self.run(0)

    def break_node(self, name, fault):
        self.kubelets.break_node(name, fault)
        return self.run(0)

    def delete(self, key):
        self.jobs.delete(self.jobs.jobs[key])
        return self.run(0)

    def run(self, seconds, until=lambda: False):
        """Let so many seconds pass, but stop as soon as `until` is true."""
        world, end = self.world, self.objects.now + seconds * SECOND
        while True:
            self._settle()
            if until() or (now := self.objects.now) >= end:
                return self
            times = [end, world.next_due(), *self.kubelets.times(), *self.jobs.times()]
            times += [now + SECOND] * world.has_open_work()
            world.clock.advance_to(max(min(at for at in times if at is not None), now + SECOND))

    def _settle(self):
        version = None
        while version != self.world.server.version:
            version = self.world.server.version
            self.kubelets.act()
            self.jobs.act()
            self._other_scheduler.act()
            self.world.settle()
