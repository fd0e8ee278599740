"""A failing cluster under a script: a test breaks the nodes and submits the Jobs itself."""

from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from support.failing_cluster.cluster import FailingCluster
from support.failing_cluster.jobs import Job
from support.failing_cluster.objects import DAY


class StagedFailures(FailingCluster):
    """`ganger schedule --policy gpu --preempt-others` on the nodes n0, n1 and so on, each with 8 GPUs."""

    def __init__(self, log, nodes, **policy):
        super().__init__(log, nodes, GpuPolicy(**policy), evicts_others=True)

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
        self.run_until(self.objects.now + seconds * SECOND, until)
        self.world.commit(())  # the recorder's heartbeat, without which answers end at the last event
        return self
