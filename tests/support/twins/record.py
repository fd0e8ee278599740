"""A recorder in memory. Most twins are never asked a question, so they need no store."""

from ganger.domain.events import ClusterObserved, KindListed
from ganger.domain.kube.kinds import EVENT
from ganger.interpreting.observing.observer import Observer
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.needed_kinds import listed_kind_name
from ganger.record.writer import RecordWriter
from ganger.testing.memory_log import MemoryLog
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.twins.samples import RECORDED_KINDS

_LISTS = [
    KindListed(kind=name)
    for each in (*RECORDED_KINDS, EVENT)
    if (name := listed_kind_name(each.group, each.name))
]


class MemoryRecord:
    """`batches` has the time and the observations of each write."""

    def __init__(self, clock):
        self.batches = []
        self._clock = clock
        self._folded = 0
        self._log = MemoryLog().append(ClusterObserved(source="watch"), *_LISTS)
        self._observer = Observer(readers=lambda: readers_in(self._log.state))

    def write(self, observations, _versions):
        if observations:
            self.batches.append((self._clock.now(), observations))

    def state(self):
        for now, observations in self.batches[self._folded :]:
            self._log.now = now
            self._log.append(*(one for each in observations for one in self._observer.observe(each, now)))
        self._folded = len(self.batches)
        return self._log.state


def write_record(store, batches):
    """Give the batches to the real recorder's writer, and return its cluster as a reader finds it."""
    clock = VirtualClock(batches[0][0])
    writer = RecordWriter(Cluster.open(store, "default", clock=clock), "uid-cluster")
    writer.write([], {}, _LISTS)
    for now, observations in batches:
        clock.advance_to(now)
        writer.write(observations, {})
    return Cluster.open(store, "default", clock=clock)
