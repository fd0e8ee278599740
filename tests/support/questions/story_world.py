"""A simulated cluster in which a test plays the life of a gang, and reads its story."""

from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.excerpt import Excerpt
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import node, pod

GANG = "PodGroup/default/g"
HIGH = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "high"},
    "value": 9,
}


class World:
    def __init__(self, store):
        self.clock = VirtualClock(VIRTUAL_START_US)
        self.cluster = Cluster.open(store, "default", clock=self.clock)

    def apply(self, *manifests, wait=0):
        self.cluster.apply(list(manifests))
        self.wait(wait)

    def delete(self, kind, *names, wait=0):
        self.cluster.delete([(kind, f"default/{name}") for name in names], grace=0)
        self.wait(wait)

    def wait(self, seconds):
        Worker(self.cluster).advance(self.clock, self.clock.now() + seconds * SECOND)

    def story(self, subject=GANG):
        self.apply(node("elsewhere", cpu="0"))  # a story ends with the last event of the log
        return build_story_page(Excerpt(self.cluster, Ref.parse(subject)))

    def texts(self, subject=GANG):
        story = self.story(subject)
        return [story.summary.partition("\n")[2], *(each.text for each in story.items)]


def member(name, **spec):
    return pod(name, cpu="1", group="g", **spec)
