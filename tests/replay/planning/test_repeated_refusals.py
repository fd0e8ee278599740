"""A worker that skips repeated refusals does all else that the plain one does, at the same times."""

from itertools import count
from random import Random

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import GroupAttempted
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.replay.planning.repeated_refusals import SkippingWorker
from ganger.replay.planning.unlogged import UnloggedCluster
from ganger.testing.actions import Apply, perform
from ganger.testing.manifests import leaf, pod, within
from ganger.worker.clocks import START, VirtualClock
from ganger.worker.loop import Limits, Worker
from support.objects.claiming import ZONE, random_changes
from support.suite.rounds import rounds

TERMS = {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": ZONE, "labelSelector": {}}]}
RULES = ({}, {}, {}, {}, {"affinity": {"podAffinity": TERMS}}, {"affinity": {"podAntiAffinity": TERMS}})


class Played:
    """Random jobs with volumes and devices, among many plain ones that end. `events` are all but attempts."""

    def __init__(self, kind, seed, limits):
        random, clock, uids = Random(seed), VirtualClock(START), count()
        self.cluster = UnloggedCluster(clock, lambda: f"uid-{next(uids)}")
        self.events, self.attempts = [], 0
        self.cluster.listen(self._observe)
        self.worker = kind(self.cluster, limits=limits, pod_gc=False)
        for number, action in enumerate(random_changes(random, 12)):
            perform(action, self)
            for name in "ab" if number else "":
                perform(Apply(tuple(plain_job(random, f"{name}{number}"))), self)
            self.worker.advance(clock, clock.now() + random.choice([0, 1, 3, 12]) * SECOND)
        self.worker.advance(clock, clock.now() + 100 * SECOND)

    def _observe(self, _, events):
        for event in events:
            if manifest := getattr(event.payload, "object", None):
                self.cluster.manifests[event.position] = manifest
            if isinstance(event.payload, GroupAttempted):
                self.attempts += 1
            else:
                self.events.append((event.at, event.payload))

    def _request(self, write):
        write(batch := self.cluster.new_batch())
        self.cluster.append(batch.payloads)

    def apply(self, manifests):
        self._request(lambda batch: [batch.apply(each, namespace=None) for each in manifests])

    def delete(self, kind, key, *, grace=None):
        self._request(lambda batch: batch.delete(kind_named(kind), key, grace=grace))

    def configure(self, document):
        self._request(lambda batch: batch.configure(document))

    def stored(self, kind, key):
        return self.cluster.new_batch().get(kind, key)

    def queue(self):
        entities = self.cluster.state.queue.entities.values()
        return [(each.name, each.attempts, each.timestamp, each.due_us, each.verdict) for each in entities]


def plain_job(random, name):
    rank = random.choice([{}, {}, {"priorityClassName": "high"}])
    spec = rank | random.choice(RULES) | {"annotations": {RUN_SECONDS: random.choice(["0", "2", "9", "30"])}}
    spec["terminationGracePeriodSeconds"] = random.choice([0, 5, 20])
    cpus = random.choices([1, 2, 4], k=random.randint(1, 4))
    if len(cpus) == 1:
        return [pod(name, cpu=1000 * cpus[0], **spec)]
    where = random.choice([{}, within(ZONE)])
    return leaf(name, random.randint(1, len(cpus)), cpus, pods=spec, **rank, **where)


@pytest.mark.slow
@settings(max_examples=rounds(3, ci=6), phases=[Phase.generate])  # a smaller seed is no simpler
@given(st.integers(0, 2**32), st.sampled_from([Limits(3), Limits(events=4), Limits()]))
def test_skipping_changes_no_event_but_the_attempts(seed, limits):
    plain, fast = Played(Worker, seed, limits), Played(SkippingWorker, seed, limits)
    assert fast.events == plain.events
    assert fast.queue() == plain.queue()
    assert fast.attempts + fast.worker.skipped == plain.attempts
